/**
 * The permission lease of a host. It asks what the halt record says, and the answer counts from the moment of the question, by its own
 * monotonic clock alone: on one machine every look at the record's file is such a question. Across machines the holder also says twice
 * a second what it has read; whose clock is good takes that from the air, whose clock is not cannot tell how old such a word is, and
 * goes on asking. Either way a lease ends two seconds after the record had been read, on any network.
 *
 *   holder ──read at T──▶ everybody     until = T + 2 s, by a clock that states a bound of at most 250 ms; the bound is taken off
 *   host   ──asked at M──▶ holder ──▶ answer   until = M + 2 s, by its monotonic clock alone
 *
 * Pure: times come in, the question to send goes out.
 */
import type { Millis, MonotonicMillis } from '../kernel/index.ts';

export interface PermissionLease {
  /** On the clock of the host that holds it. */
  readonly until: MonotonicMillis;
  /** The last epoch its issuer had read: a holder that knows less has missed a halt. */
  readonly epoch: number;
}

export const LEASE_LIFE: Millis = 2000;
export const LEASE_PERIOD: Millis = 500;
/** A stated clock bound above this makes a host ask. */
export const CLOCK_BOUND_MAX: Millis = 250;
const QUESTIONS_MAX = 8; // unanswered ones that are remembered: four seconds of them, twice the life of what they bring

/** What the holder says, to everybody or as an answer. Signed by its key where it is sent. */
export interface LeaseWord {
  /** By the holder's clock, when it had read the record. */
  readonly readAt: Millis;
  /** The last epoch that it had read. */
  readonly epoch: number;
}

export class LeaseKeeper {
  readonly #asked = new Map<number, MonotonicMillis>();
  #lease: PermissionLease | null = null;
  #question = 0;
  #askedAt = -Infinity;

  get lease(): PermissionLease | null {
    return this.#lease;
  }

  /** The number of a question that is due now; null = none is: this clock is good enough, or it asked a moment ago. */
  ask(boundMs: Millis, monotonic: MonotonicMillis): number | null {
    return boundMs <= CLOCK_BOUND_MAX || monotonic - this.#askedAt < LEASE_PERIOD ? null : this.question(monotonic);
  }

  /** Asked now, whatever the clock is worth. */
  question(monotonic: MonotonicMillis): number {
    this.#askedAt = monotonic;
    this.#question += 1;
    this.#asked.set(this.#question, monotonic);
    if (this.#asked.size > QUESTIONS_MAX) this.#asked.delete(this.#asked.keys().next().value!);
    return this.#question;
  }

  answered(question: number, { epoch }: Pick<LeaseWord, 'epoch'>): void {
    const asked = this.#asked.get(question);
    if (asked === undefined) return; // given up, or never asked
    this.#asked.delete(question);
    this.#grant(asked + LEASE_LIFE, epoch);
  }

  /** `now` is this host's clock, which is wrong by at most `boundMs` against the holder's. */
  heard({ readAt, epoch }: LeaseWord, boundMs: Millis, now: Millis, monotonic: MonotonicMillis): void {
    if (boundMs > CLOCK_BOUND_MAX) return;
    this.#grant(monotonic + Math.min(LEASE_LIFE, readAt + LEASE_LIFE - boundMs - now), epoch);
  }

  /** Words may overtake each other: the one that lasts longest and the one that knows most count, each for what it says. */
  #grant(until: MonotonicMillis, epoch: number): void {
    this.#lease = { until: Math.max(until, this.#lease?.until ?? 0), epoch: Math.max(epoch, this.#lease?.epoch ?? 0) };
  }
}
