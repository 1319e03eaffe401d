/**
 * Counts how often each input has made its actor throw. Inputs are identified by a name that stays
 * the same when the host reloads its actors. The counts are bounded and not stored. A timer has the
 * same name each time it fires, so a success clears a failure that is old enough. This is modelled
 * on the restart intensity of Erlang/OTP.
 */
import type { Millis } from '../kernel/index.ts';

export const FAILURES_MAX = 2; // an input that throws this often goes to the dead letters
const NAMES_MAX = 8192; // an evicted input gets its attempts again
const ERROR_CHARS_MAX = 500; // the dead letter keeps the full error
// A timer that fails every other time must not keep its host reloading.
const FAILURE_EXPIRY_MS: Millis = 60_000;

export class FailureCounts {
  /** The oldest first. */
  readonly #counts = new Map<
    string,
    { readonly count: number; readonly at: Millis; readonly error: string }
  >();

  /** Lets callers skip building the name of each input. */
  get isEmpty(): boolean {
    return this.#counts.size === 0;
  }

  /** Whether the input may no longer be passed to its actor. */
  isExhausted(name: string): boolean {
    return (this.#counts.get(name)?.count ?? 0) >= FAILURES_MAX;
  }

  /** The last error of an exhausted input, or null. */
  whyExhausted(name: string): string | null {
    return this.isExhausted(name) ? this.#counts.get(name)!.error : null;
  }

  /** Returns the new count. */
  add(name: string, now: Millis, error: string): number {
    const count = (this.#counts.get(name)?.count ?? 0) + 1;
    this.#set(name, count, now, error.slice(0, ERROR_CHARS_MAX));
    return count;
  }

  /** Leaves the input one attempt. */
  allowOneMore(name: string, now: Millis): void {
    this.#set(name, FAILURES_MAX - 1, now, '');
  }

  succeeded(name: string, now: Millis): void {
    const known = this.#counts.get(name);
    if (known !== undefined && now - known.at >= FAILURE_EXPIRY_MS) this.#counts.delete(name);
  }

  #set(name: string, count: number, at: Millis, error: string): void {
    this.#counts.delete(name);
    this.#counts.set(name, { count, at, error });
    if (this.#counts.size > NAMES_MAX) this.#counts.delete(this.#counts.keys().next().value!);
  }
}
