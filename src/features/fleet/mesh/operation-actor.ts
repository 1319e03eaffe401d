/**
 * The actor that stores the operations (coordinated actions) of an embedded fleet's mesh. Each part
 * of an operation (begin, decision, result) is written once, with a ledger entry. The oldest
 * operations are evicted.
 */
import type { Json, Millis } from '../../../core/kernel/index.ts';
import type { Context, Actor, ActorInput, StoredRecord } from '../../../core/ports/index.ts';
import { type TableEffects, type TableOf, recordValue } from '../../../core/ports/tables.ts';
import { type Contract, defineContract, Type } from '../../../core/protocol/index.ts';

export const OPERATION_ACTOR = 'operations';
/** Keyed by `<part>/<id>`. */
export const PART_TABLE = 'part';
/**
 * The key in `PART_TABLE` of the record that lists the quarantined members, which are excluded from
 * operations. Unlike a part, this record is overwritten and is never evicted.
 */
export const SECTOR_KEY = 'sector';
/**
 * Starts the keys in `PART_TABLE` of the current values. They are overwritten or deleted, and never
 * evicted.
 */
export const VALUE_PREFIX = 'current/';
const INDEX_TABLE: TableOf<'index', Indexed> = 'index';
// Bounded, because every operation has an index record that is loaded when the store opens.
const OPERATIONS_MAX = 10_000;

/**
 * A request to store `record` as one part of the operation `id`, and to append `entry` to the
 * ledger.
 */
interface PartWrite {
  readonly id: string;
  readonly part: string;
  readonly record: unknown;
  readonly entry: unknown;
}

type Indexed = { readonly order: number; readonly parts: readonly string[] };

export const StorePart: Contract<PartWrite> = defineContract(
  'skein.intent.store-operation.v1',
  Type.Object({
    id: Type.String(),
    part: Type.String(),
    record: Type.Unknown(),
    entry: Type.Unknown(),
  }),
);

export class OperationActor implements Actor {
  readonly name: string = OPERATION_ACTOR;
  readonly recordVersion = 1;
  readonly contracts: readonly Contract[] = [StorePart];
  readonly coldTables: readonly string[] = [PART_TABLE];
  /** The names of the stored parts, by operation id. The oldest operation comes first. */
  readonly #index = new Map<string, Indexed>();
  #order = 0;

  load(records: Iterable<StoredRecord>, _now: Millis, _out: TableEffects): void {
    const all = [...records].map(
      ({ key, value }) => [key, recordValue(INDEX_TABLE, value)] as const,
    );
    for (const [id, indexed] of all.toSorted((a, b) => a[1].order - b[1].order)) {
      this.#index.set(id, indexed);
      this.#order = indexed.order;
    }
  }

  handle(input: ActorInput, _context: Context, out: TableEffects): void {
    if (input.kind !== 'message') return;
    const { id, part, record, entry } = input.envelope.data as PartWrite;
    if (part === VALUE_PREFIX) return out.put(PART_TABLE, VALUE_PREFIX + id, record as Json);
    if (part === SECTOR_KEY) {
      out.put(PART_TABLE, SECTOR_KEY, record as Json);
      out.audit({ kind: 'decision', body: entry as Json });
      return;
    }
    const { order, parts } = this.#index.get(id) ?? { order: ++this.#order, parts: [] };
    if (parts.includes(part)) return;
    const indexed = { order, parts: [...parts, part] };
    this.#index.set(id, indexed);
    out.put(INDEX_TABLE, id, indexed);
    out.put(PART_TABLE, `${part}/${id}`, record as Json);
    out.audit({ kind: 'decision', body: entry as Json });
    if (this.#index.size <= OPERATIONS_MAX) return;
    const [oldest, { parts: expired }] = this.#index.entries().next().value!;
    this.#index.delete(oldest);
    out.put(INDEX_TABLE, oldest, null);
    for (const one of expired) out.put(PART_TABLE, `${one}/${oldest}`, null);
  }

  query(): null {
    return null;
  }
}
