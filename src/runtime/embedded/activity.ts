/**
 * The interface of activity functions, which do the slow or external work that an actor requests,
 * and the errors they can throw. Each function receives its I/O dependencies as an argument.
 */
import type { Json } from '../../core/kernel/index.ts';
import type { Exec } from './exec.ts';
import type { Blobs } from './blobs.ts';

export interface ActivityIo {
  /** The same on every re-run of an idempotent activity. */
  readonly idempotencyKey: string;
  readonly signal: AbortSignal;
  readonly exec: Exec;
  readonly blobs: Blobs;
  /** Moves the deadline to this many milliseconds from now. `Infinity` removes it. */
  readonly renew?: (ms: number) => void;
}

export type ActivityFunction<P, R> = (payload: P, io: ActivityIo) => Promise<R>;

/**
 * An expected failure, which the actor receives as the outcome `failed`. Any other exception counts
 * as not retryable.
 */
export class ActivityError extends Error {
  override readonly name = 'ActivityError';
  readonly retryable: boolean;
  /** Becomes the `data` of the outcome. */
  readonly data: Json | undefined;

  constructor(message: string, options: { retryable: boolean; cause?: unknown; data?: Json }) {
    super(message, { cause: options.cause });
    this.retryable = options.retryable;
    this.data = options.data;
  }
}

/**
 * The program was stopped from outside (by a halt, or because its supervisor was killed), so its
 * result means nothing.
 */
export class InterruptedError extends ActivityError {
  constructor(message: string) {
    super(message, { retryable: true });
  }
}

/**
 * Wraps `exec` so that it rejects when a program was interrupted, or could not start, for an
 * external reason. This keeps callers from mistaking an interrupted check or agent for one that
 * failed.
 */
export function rejectOnInterruption(exec: Exec): Exec {
  return async (argv, options) => {
    const result = await exec(argv, options);
    if (result.retryable !== true) return result;
    const message = `${options.label ?? argv[0] ?? 'a program'}: ${result.error}`;
    if (result.ended === 'not-started') throw new ActivityError(message, { retryable: true });
    throw new InterruptedError(message);
  };
}
