/**
 * Decides how a host continues after a failed commit: how long it waits before it reloads its
 * state, and which input caused the failure. A *refusal* means that the store works but rejected
 * the commit's data. After a refusal the host is *isolating* for a while: it commits one input at a
 * time, so that the next refusal identifies the input.
 */
import type { Millis } from '../kernel/index.ts';
import type { StoreError } from '../ports/index.ts';
import { type Input, inputName } from './inputs.ts';
import { FailureCounts } from './failure-counts.ts';

const WAIT_MS = 250; // doubles while commits keep failing
const WAIT_MS_MAX = 4000;
const ISOLATING_MS = 10_000;

export class StoreFailures {
  /** While `isIsolating`: the input of the commit that is in flight. */
  input: Input | null = null;
  readonly #refused = new FailureCounts();
  #wait = { ms: 0, until: -Infinity };
  #isolatesUntil: Millis = 0;

  isIsolating(now: Millis): boolean {
    return now < this.#isolatesUntil;
  }

  /**
   * Counts a failure. `waitMs` is 0 for the first failure of a series, unless the disk is full.
   * `cause` is the input that the store has refused, if that is known.
   */
  add(error: StoreError, now: Millis): { readonly waitMs: number; readonly cause: Input | null } {
    const isRepeated = now < this.#wait.until + WAIT_MS_MAX;
    const firstWaitMs = error.code === 'full' ? WAIT_MS : 0;
    const waitMs = isRepeated
      ? Math.min(Math.max(2 * this.#wait.ms, WAIT_MS), WAIT_MS_MAX)
      : firstWaitMs;
    const cause = error.isRefusal ? this.input : null;

    this.#wait = { ms: waitMs, until: now + waitMs };
    this.input = null;
    if (error.isRefusal) this.#isolatesUntil = now + ISOLATING_MS;
    if (cause?.kind === 'message' || cause?.kind === 'local') {
      this.#refused.add(inputName(cause), now, error.message);
    }
    return { waitMs, cause };
  }

  /** The store's error if it has refused this input repeatedly, or null. */
  whyRefused(name: () => string): string | null {
    return this.#refused.isEmpty ? null : this.#refused.whyExhausted(name());
  }
}
