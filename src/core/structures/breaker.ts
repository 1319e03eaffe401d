/**
 * A circuit breaker (Nygard, Release It!, 2007). It blocks calls to a failing dependency, admits a
 * few probe calls after a delay, and closes or reopens according to their results. It only counts
 * and tracks state: the caller makes the calls and passes in the time, and nothing is persisted.
 *
 *   closed ──threshold reached──▶ open ──openMs elapsed──▶ half-open ──enough probes succeed──▶ closed
 *                                  ▲                          │
 *                                  └── a probe fails or times out: openMs doubles, up to openMsMax
 *
 * Each admitted call gets a permit, a number that changes with every state transition. Results with
 * an outdated permit are ignored.
 */
import { assert } from '../kernel/index.ts';
import { SlidingCounts } from './sliding-counts.ts';

export type BreakerState = 'closed' | 'open' | 'half-open';

export interface BreakerRules {
  readonly windowMs: number;
  /** The number of buckets in the sliding window, which advances one bucket at a time. */
  readonly buckets: number;
  /**
   * Opens at this many failures in the window, regardless of the number of calls. Null disables the
   * rule.
   */
  readonly failuresMax: number | null;
  /**
   * Opens at this failure rate per thousand calls, once the window has at least `volumeMin`
   * results. Null disables the rule.
   */
  readonly failurePermilleMax: number | null;
  readonly volumeMin: number;
  /** Opens at this many consecutive failures. Null disables the rule. */
  readonly consecutiveMax: number | null;
  /**
   * How long the breaker stays open at first. The time doubles after each failed probe, up to
   * `openMsMax`.
   */
  readonly openMs: number;
  readonly openMsMax: number;
  /**
   * The number of probe calls admitted while half-open. All must succeed for the breaker to close.
   */
  readonly probes: number;
  /**
   * The probe timeout. A probe without a result counts as failed, so that a lost probe cannot block
   * the breaker forever.
   */
  readonly probeMs: number;
}

export type Admission =
  | { readonly ok: true; readonly permit: number }
  | { readonly ok: false; readonly reason: 'open' | 'probing'; readonly retryAfterMs: number };

const FAILED = 0;
const SUCCEEDED = 1;

export class CircuitBreaker {
  readonly #rules: BreakerRules;
  readonly #counts: SlidingCounts;
  #state: BreakerState = 'closed';
  #permit = 1;
  #since = 0;
  #openMs: number;
  #consecutiveFailures = 0;
  #probesInFlight = 0;
  #probesSucceeded = 0;
  #staleResults = 0;

  constructor(rules: BreakerRules) {
    const {
      windowMs,
      buckets,
      openMs,
      openMsMax,
      probes,
      probeMs,
      failuresMax,
      failurePermilleMax,
      consecutiveMax,
    } = rules;
    assert(
      windowMs % buckets === 0,
      `a window of ${windowMs} ms has no ${buckets} equal buckets of whole milliseconds`,
    );
    assert(
      openMs >= 1 && openMsMax >= openMs && probes >= 1 && probeMs >= 1,
      'open times, probes and their time-out are at least 1',
    );
    assert(
      (failuresMax ?? failurePermilleMax ?? consecutiveMax) !== null,
      'a breaker without a rule never opens',
    );
    this.#rules = rules;
    this.#counts = new SlidingCounts(2, buckets, windowMs / buckets);
    this.#openMs = openMs;
  }

  /**
   * Returns the failed and successful (`done`) calls in the window, the consecutive failures
   * (`inRow`), and the total number of results that were ignored because their permit was outdated
   * (`late`).
   */
  counts(now: number): {
    readonly failed: number;
    readonly done: number;
    readonly inRow: number;
    readonly late: number;
  } {
    return {
      failed: this.#counts.sum(FAILED, now),
      done: this.#counts.sum(SUCCEEDED, now),
      inRow: this.#consecutiveFailures,
      late: this.#staleResults,
    };
  }

  /**
   * Returns the current state. A time-based transition is dated when it became due, not when this
   * method was called.
   */
  state(now: number): BreakerState {
    const { probeMs } = this.#rules;
    if (this.#state === 'half-open' && this.#probesInFlight > 0 && now - this.#since >= probeMs) {
      this.#reopen(this.#since + probeMs);
    }
    if (this.#state === 'open' && now - this.#since >= this.#openMs) {
      this.#enter('half-open', this.#since + this.#openMs);
    }
    return this.#state;
  }

  /** Decides whether a call may start. Pass the returned permit to `report` when the call ends. */
  admit(now: number): Admission {
    const state = this.state(now);
    if (state === 'open') {
      return { ok: false, reason: 'open', retryAfterMs: this.#since + this.#openMs - now };
    }
    if (state === 'half-open') {
      if (this.#probesInFlight + this.#probesSucceeded >= this.#rules.probes) {
        return {
          ok: false,
          reason: 'probing',
          retryAfterMs: this.#since + this.#rules.probeMs - now,
        };
      }
      this.#probesInFlight += 1;
      this.#since = now; // the probe timeout runs from the latest probe
    }
    return { ok: true, permit: this.#permit };
  }

  report(permit: number, ok: boolean, now: number): BreakerState {
    const state = this.state(now);
    if (permit !== this.#permit) {
      this.#staleResults += 1;
      return state;
    }
    if (state === 'half-open') {
      if (!ok) {
        this.#reopen(now);
        return this.#state;
      }
      this.#probesInFlight -= 1;
      this.#probesSucceeded += 1;
      if (this.#probesSucceeded === this.#rules.probes) this.#close(now);
      return this.#state;
    }
    this.#counts.add(ok ? SUCCEEDED : FAILED, now);
    this.#consecutiveFailures = ok ? 0 : this.#consecutiveFailures + 1;
    if (!ok && this.#isOverThreshold(now)) this.#enter('open', now);
    return this.#state;
  }

  /**
   * Call instead of `report` if the call ended without an informative result. If it was a probe,
   * another probe may start.
   */
  withdraw(permit: number, now: number): void {
    if (this.state(now) === 'half-open' && permit === this.#permit) this.#probesInFlight -= 1;
  }

  /** Forces the breaker open for the initial `openMs`, starting now. */
  trip(now: number): void {
    this.#openMs = this.#rules.openMs;
    this.#enter('open', now);
  }

  /** Forces the breaker closed and clears its counts. */
  reset(now: number): void {
    this.#close(now);
  }

  #isOverThreshold(now: number): boolean {
    const { failuresMax, failurePermilleMax, volumeMin, consecutiveMax } = this.#rules;
    const failed = this.#counts.sum(FAILED, now);
    const volume = failed + this.#counts.sum(SUCCEEDED, now);
    return (
      (failuresMax !== null && failed >= failuresMax) ||
      (consecutiveMax !== null && this.#consecutiveFailures >= consecutiveMax) ||
      (failurePermilleMax !== null &&
        volume >= volumeMin &&
        failed * 1000 >= failurePermilleMax * volume)
    );
  }

  #reopen(now: number): void {
    this.#openMs = Math.min(this.#rules.openMsMax, this.#openMs * 2);
    this.#enter('open', now);
  }

  #close(now: number): void {
    this.#openMs = this.#rules.openMs;
    this.#counts.clear();
    this.#consecutiveFailures = 0;
    this.#enter('closed', now);
  }

  #enter(state: BreakerState, now: number): void {
    this.#state = state;
    this.#since = now;
    this.#permit += 1;
    this.#probesInFlight = 0;
    this.#probesSucceeded = 0;
  }
}
