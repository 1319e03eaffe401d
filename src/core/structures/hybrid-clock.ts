/**
 * A hybrid logical clock: stamps that never contradict cause and effect and stay close to real time. Owns the clock's state; time
 * comes in. A stamp from too far ahead is *held* by the caller until real time comes near, never refused: a refusal that depends
 * on local time would let replicas differ for ever. A stamp of the past is always taken.
 * After a restart it hears again what was stamped before: what is not stored was never shown to anybody, so its stamp may come again.
 * Source: Kulkarni et al., Logical Physical Clocks, 2014.
 */
import { assert } from '../kernel/index.ts';

export interface HybridStamp {
  /** 48 bits. */
  readonly ms: number;
  /** 16 bits. */
  readonly count: number;
}

const COUNT_MAX = 65_535;
const MS_MAX = 281_474_976_710_655;

/** Order of stamps; equal ones are told apart by their authors. */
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

  /** For an operation of one's own: greater than all that was stamped or received before. */
  stamp(now: number): HybridStamp {
    const next = this.#next(now);
    assert(next.ms <= MS_MAX, `a stamp at ${next.ms} does not fit 48 bits`);
    this.#last = next;
    return next;
  }

  /** 0 = taken in: the next stamp is greater. Else nothing changed; hold it for so many ms and count it against its author. */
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
