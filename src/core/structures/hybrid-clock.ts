/**
 * A hybrid logical clock (Kulkarni et al., Logical Physical Clocks, 2014), whose timestamps respect
 * causality and stay close to wall-clock time. The caller passes in the time.
 *
 * If a remote timestamp is too far in the future, the caller postpones its operation until real
 * time catches up. Rejecting the operation would depend on the local clock, so replicas could
 * diverge permanently. Timestamps in the past are always accepted.
 *
 * After a restart, the caller replays the stored timestamps through `receive`. A timestamp that was
 * not stored was never published either, so reusing it is safe.
 */
import { assert } from '../kernel/index.ts';

export interface HybridStamp {
  /** The physical component, in ms since the Unix epoch. 48 bits. */
  readonly ms: number;
  /** The logical counter within one millisecond. 16 bits. */
  readonly count: number;
}

const COUNT_MAX = 65_535;
const MS_MAX = 281_474_976_710_655;

/** Compares two timestamps. Callers break ties by author. */
export function compareStamps(a: HybridStamp, b: HybridStamp): number {
  return a.ms - b.ms || a.count - b.count;
}

export class HybridClock {
  readonly #aheadMsMax: number;
  #last: HybridStamp = { ms: 0, count: COUNT_MAX };

  constructor(aheadMsMax: number) {
    this.#aheadMsMax = aheadMsMax;
  }

  get last(): HybridStamp {
    return this.#last;
  }

  /**
   * Returns the timestamp for a local operation. It is greater than every timestamp issued or
   * received before.
   */
  stamp(now: number): HybridStamp {
    const next = this.#next(now);
    assert(next.ms <= MS_MAX, `a stamp at ${next.ms} does not fit 48 bits`);
    this.#last = next;
    return next;
  }

  /**
   * Merges a remote timestamp and returns 0. If it is too far ahead, changes nothing and returns
   * the number of ms for which the caller should defer it. The caller should also record the clock
   * skew against its author.
   */
  receive(stamp: HybridStamp, now: number): number {
    if (stamp.ms > now + this.#aheadMsMax) return stamp.ms - now - this.#aheadMsMax;
    if (compareStamps(stamp, this.#last) > 0) this.#last = stamp;
    return 0;
  }

  #next(now: number): HybridStamp {
    const { ms, count } = this.#last;
    if (now > ms) return { ms: now, count: 0 };
    return count < COUNT_MAX ? { ms, count: count + 1 } : { ms: ms + 1, count: 0 };
  }
}
