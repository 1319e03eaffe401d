/** The actor that stores the coordinated operations of a fleet's mesh, and writes their ledger entries. */
import type { Json, Millis } from '../../../kernel/index.ts';
import type { Context, Effects, Room, RoomInput, StoredRecord } from '../../../ports/index.ts';
import { type Contract, defineContract, Type } from '../../../protocol/index.ts';

export const OPERATION_ROOM = 'operations';
export const OPERATION_TABLE = 'operation';
const INDEX_TABLE = 'index';
const FINISHED_MAX = 10_000; // each has a small index record that is read when the store opens

export interface OperationWrite {
  readonly id: string;
  readonly record: unknown;
  readonly isFinished: boolean;
  readonly entry?: unknown;
}

export const StoreOperation: Contract<OperationWrite> = defineContract(
  'skein.intent.store-operation.v1',
  Type.Object({ id: Type.String(), record: Type.Unknown(), isFinished: Type.Boolean(), entry: Type.Optional(Type.Unknown()) }),
);

/** Answers any query with the ids of the unfinished operations. */
export class OperationRoom implements Room<RoomInput, unknown, readonly string[]> {
  readonly name: string = OPERATION_ROOM;
  readonly recordVersion = 1;
  readonly contracts: readonly Contract[] = [StoreOperation];
  readonly coldTables: readonly string[] = [OPERATION_TABLE];
  readonly #unfinished = new Set<string>();
  /** Oldest first. */
  readonly #finished = new Set<string>();
  #sequence = 0;

  /** An index record holds the position of a finished operation, or 0. */
  load(records: Iterable<StoredRecord>, _now: Millis, _out: Effects): void {
    for (const { key, value } of [...records].toSorted((a, b) => (a.value as number) - (b.value as number))) {
      (value === 0 ? this.#unfinished : this.#finished).add(key);
      this.#sequence = value as number;
    }
  }

  handle(input: RoomInput, _context: Context, out: Effects): void {
    if (input.kind !== 'message') return;
    const { id, record, isFinished, entry } = input.envelope.data as OperationWrite;
    if (this.#finished.has(id)) return;
    out.put(OPERATION_TABLE, id, record as Json);
    out.put(INDEX_TABLE, id, isFinished ? ++this.#sequence : 0);
    if (entry !== undefined) out.audit({ kind: 'decision', body: entry as Json });
    this.#unfinished.delete(id);
    (isFinished ? this.#finished : this.#unfinished).add(id);
    if (this.#finished.size <= FINISHED_MAX) return;
    const oldest = this.#finished.values().next().value!;
    this.#finished.delete(oldest);
    for (const table of [OPERATION_TABLE, INDEX_TABLE]) out.put(table, oldest, null);
  }

  query(): readonly string[] {
    return [...this.#unfinished];
  }
}
