/** The actor that stores how far each named subscription has consumed a fleet's output log. */
import type { Millis } from '../../../core/kernel/index.ts';
import type { Context, Actor, ActorInput, StoredRecord } from '../../../core/ports/index.ts';
import { type TableOf, recordValue } from '../../../core/ports/tables.ts';
import { type Contract, defineContract, Type } from '../../../core/protocol/index.ts';
import type { FleetEffects } from './tables.ts';

export const CURSOR_ACTOR = 'subscriptions';
export const CURSOR_TABLE: TableOf<'cursor', number> = 'cursor';
/** Moving a cursor here deletes it. */
export const NO_CURSOR: number = Number.MAX_SAFE_INTEGER;
const CURSORS_MAX = 1_024; // bounded, because every cursor is loaded when the fleet opens
/**
 * A source that reads this fleet keeps its start in a second cursor, which reads nothing. See
 * `topics/fleet-source.ts`.
 */
const START_MARK = /^skein-start-[\da-f]{24}$/;

/**
 * Moves the cursor `name` to the output number `after`. `advance` never moves it back, so a late
 * acknowledgement is harmless; `set` may.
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

type NamedCursor = readonly [name: string, after: number];

/** The subscription that has the oldest unread output. */
export function slowestCursor(cursors: Iterable<NamedCursor>): NamedCursor | undefined {
  return [...cursors].filter(([name]) => !START_MARK.test(name)).toSorted((a, b) => a[1] - b[1])[0];
}

/**
 * Answers a query for a subscription's name with its cursor, or null. A query for null is about the
 * slowest subscription.
 */
export class CursorActor implements Actor<ActorInput, string | null, number | null> {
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
    if (after === NO_CURSOR) {
      this.#cursors.delete(name);
      return out.put(CURSOR_TABLE, name, null);
    }

    const before = this.#cursors.get(name);
    if (before === undefined && this.#cursors.size >= CURSORS_MAX) {
      return out.answer({
        refused: `the fleet already has ${CURSORS_MAX} subscriptions: delete one with skein subscribe NAME --delete`,
      });
    }
    const cursor = how === 'set' ? after : Math.max(after, before ?? 0);
    this.#cursors.set(name, cursor);
    out.put(CURSOR_TABLE, name, cursor);
  }

  query(name: string | null): number | null {
    if (name === null) return slowestCursor(this.#cursors)?.[1] ?? null;
    return this.#cursors.get(name) ?? null;
  }
}
