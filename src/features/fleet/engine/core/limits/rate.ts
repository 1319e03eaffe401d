/**
 * The rate limit of one agent of a flow, using the generic cell rate algorithm (GCRA). Its state is
 * stored, so that a restart does not grant a new burst.
 */
import type { Millis } from '../../../../../core/kernel/index.ts';
import type { TableOf } from '../../../../../core/ports/tables.ts';
import { GcraTable } from '../../../../../core/structures/gcra.ts';

export const RATE_TABLE: TableOf<'rate', RateRecord> = 'rate';
export type RateRecord = { readonly at: Millis; readonly left: number };

/** How often an agent may start an attempt. */
export interface RateLimit {
  /** The number of attempts in `perMs`. They are spaced evenly. */
  readonly max: number;
  /** The period, in milliseconds. */
  readonly perMs: number;
  /**
   * The number of attempts that may start at once after a pause. Default: 1, or what 10 ms allow if
   * that is more.
   */
  readonly burst?: number;
}

const BURST_MS = 10; // timers fire late, so a high rate can only be reached in bursts

export function burstSize({ max, perMs, burst }: RateLimit): number {
  return burst ?? Math.max(1, Math.min(max, Math.floor((max * BURST_MS) / perMs)));
}

export class RateAllowance {
  readonly #table: GcraTable;
  readonly #origin: Millis;

  /** `stored` is an earlier result of `record`, or undefined. */
  constructor(limit: RateLimit, now: Millis, stored: RateRecord | undefined) {
    const { max, perMs } = limit;
    const burst = burstSize(limit);
    const { at, left } = stored ?? { at: now, left: burst };
    this.#origin = Math.min(at, now);
    this.#table = new GcraTable(1, [{ count: max, perMs, burst }], this.#origin);
    if (left < burst) this.#table.take(0, this.#origin, burst - left);
  }

  /**
   * Returns 0 and counts the attempt if it may start. Otherwise returns the time to wait, in
   * milliseconds.
   */
  take(now: Millis): number {
    return this.#table.take(0, Math.max(now, this.#origin));
  }

  record(now: Millis): RateRecord {
    return { at: now, left: Math.max(0, this.#table.left(0, Math.max(now, this.#origin))) };
  }
}
