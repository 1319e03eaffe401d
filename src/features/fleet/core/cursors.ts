/** The actor that stores how far each named subscription has consumed a fleet's output log. */
import type { Millis } from '../../../core/kernel/index.ts';
import type { Context, Actor, ActorInput, StoredRecord } from '../../../core/ports/index.ts';
import { type TableOf, recordValue } from '../../../core/ports/tables.ts';
import { type Contract, defineContract, Type } from '../../../core/protocol/index.ts';
import type { FleetEffects } from './tables.ts';

export const CURSOR_ACTOR = 'subscriptions';
const CURSOR_TABLE: TableOf<'cursor', number> = 'cursor';
const CURSORS_MAX = 1_024; // bounded, because every cursor is loaded when the fleet opens

/**
 * Moves the cursor `name` to the output number `after`. `advance` never moves it back, so a late acknowledgement is harmless;
 * `set` may.
 */
export interface CursorMove {
  readonly name: string;
  readonly after: number;
  readonly how: 'advance' | 'set';
}

export const MoveCursor: Contract<CursorMove> = defineContract(
  'skein.intent.move-cursor.v1',
  Type.Object({
    name: Type.String({ minLength: 1, maxLength: 128 }),
    after: Type.Integer({ minimum: 0 }),
    how: Type.Union([Type.Literal('advance'), Type.Literal('set')]),
  }),
);

/** Answers a query for a subscription's name with its cursor, or null. */
export class CursorActor implements Actor<ActorInput, string, number | null> {
  readonly name: string = CURSOR_ACTOR;
  readonly recordVersion = 1;
  readonly contracts: readonly Contract[] = [MoveCursor];
  readonly #cursors = new Map<string, number>();

  load(records: Iterable<StoredRecord>, _now: Millis, _out: FleetEffects): void {
    for (const { key, value } of records) this.#cursors.set(key, recordValue(CURSOR_TABLE, value));
  }

  handle(input: ActorInput, _context: Context, out: FleetEffects): void {
    if (input.kind !== 'message') return;
    const { name, after, how } = input.envelope.data as CursorMove;
    const before = this.#cursors.get(name);
    if (before === undefined && this.#cursors.size >= CURSORS_MAX) {
      return out.answer({ refused: `the fleet already has ${CURSORS_MAX} subscriptions: reuse one of their names` });
    }
    const cursor = how === 'set' ? after : Math.max(after, before ?? 0);
    this.#cursors.set(name, cursor);
    out.put(CURSOR_TABLE, name, cursor);
  }

  query(name: string): number | null {
    return this.#cursors.get(name) ?? null;
  }
}
