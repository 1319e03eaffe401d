/**
 * The time limit of one attempt of `ctx.transaction`. Waiting for the database ends shortly before
 * that limit, so that it counts as an outage, and not as a timeout that uses up an attempt.
 */
import { TimeoutError } from '../../../../core/kernel/index.ts';
import { asOutage } from '../failures.ts';

/** The longest time that both a timer and a setting of the server can have. */
const LIMIT_MS_MAX = 2 ** 31 - 1;
const MARGIN_MS_MAX = 5000;

export class StepDeadline {
  readonly signal: AbortSignal;
  /** How long before the limit waiting ends, and how long the server gets to roll back. */
  readonly marginMs: number;
  readonly #endsAt: number;

  constructor(limitMs: number, signal: AbortSignal) {
    this.signal = signal;
    this.marginMs = Math.min(limitMs / 4, MARGIN_MS_MAX);
    this.#endsAt = performance.now() + limitMs;
  }

  /** At least 1, because 0 turns a limit of the server off. */
  get remainingMs(): number {
    return wholeMs(this.#endsAt - performance.now());
  }

  /** How long the attempt may still wait for a connection, a lock or its turn. At least 1. */
  get waitMs(): number {
    return wholeMs(this.#endsAt - this.marginMs - performance.now());
  }

  get mayWait(): boolean {
    return this.waitMs > 1 && !this.signal.aborted;
  }

  /**
   * Waits for something that needs a connection. An attempt that has run out of time, or is
   * aborted, leaves it behind.
   */
  async waitFor<T>(pending: Promise<T>): Promise<T> {
    const { signal } = this;
    const { promise, resolve, reject } = Promise.withResolvers<T>();
    const onAbort = (): void => reject(signal.reason);
    const expire = (): void =>
      reject(
        asOutage(new TimeoutError('ctx.transaction got no connection to the database in time')),
      );
    const timer = setTimeout(expire, this.waitMs);
    pending.then(resolve, reject);
    if (signal.aborted) onAbort();
    signal.addEventListener('abort', onAbort);
    try {
      return await promise;
    } finally {
      clearTimeout(timer);
      signal.removeEventListener('abort', onAbort);
    }
  }
}

function wholeMs(ms: number): number {
  return Math.min(Math.max(1, Math.ceil(ms)), LIMIT_MS_MAX);
}
