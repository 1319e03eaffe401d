/**
 * Retries the writes that follow an effect of the mesh, such as its spending, and fails an
 * operation whose writes are missing.
 */
import { setMaxListeners } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { errorMessage, SkeinError, StorageError } from '../../../core/kernel/index.ts';
import { backoffMs } from '../../../core/structures/retry.ts';

const RETRY_MS = 50;
const RETRY_MS_MAX = 2_000;
/** The oldest failures beyond this belong to operations that have ended. */
const FAILURES_MAX = 10_000;

interface Failure {
  readonly id: string;
  readonly what: string;
  cause?: unknown;
}

export class KeptWrites {
  readonly #warn: (detail: string) => void;
  readonly #closed = new AbortController();
  /** The writes whose last attempt has failed. */
  readonly #failures = new Set<Failure>();

  constructor(warn: (detail: string) => void) {
    this.#warn = warn;
    setMaxListeners(0, this.#closed.signal);
  }

  /**
   * Resolves with whether the idempotent `write` of the operation `id` has succeeded. It never
   * rejects.
   */
  async write(id: string, what: string, write: () => Promise<unknown>): Promise<boolean> {
    const failure: Failure = { id, what };
    const attempt = (): Promise<unknown> =>
      write().catch((error: unknown) => {
        failure.cause = error;
        this.#failures.add(failure);
        if (this.#failures.size > FAILURES_MAX) {
          this.#failures.delete(this.#failures.values().next().value!);
        }
        throw error;
      });

    try {
      await writeWithRetries(attempt, this.#closed.signal);
      this.#failures.delete(failure);
      return true;
    } catch {
      // A member may report after its operation has returned, and then no caller gets an error.
      this.#warn(describeFailure(failure));
      return false;
    }
  }

  throwIfFailed(id: string): void {
    const failure = [...this.#failures].find((each) => each.id === id);
    if (failure === undefined) return;
    // The error is not retryable, because a repeat without an idempotency key would repeat the
    // effect.
    throw new StorageError(`the operation has run, but ${describeFailure(failure)}`, {
      cause: failure.cause,
      code: 'storage',
    });
  }

  close(): void {
    this.#closed.abort();
  }
}

/**
 * Repeats an idempotent `write` until it succeeds, fails permanently, or `giveUp` is aborted.
 * Rejects with its last error.
 */
export async function writeWithRetries(
  write: () => Promise<unknown>,
  giveUp: AbortSignal,
): Promise<void> {
  for (let failures = 0; ; failures++) {
    try {
      await write();
      return;
    } catch (error) {
      const isPermanent = error instanceof SkeinError && !error.retryable;
      if (isPermanent || giveUp.aborted) throw error;
      await sleep(backoffMs(failures, RETRY_MS, RETRY_MS_MAX), undefined, { signal: giveUp }).catch(
        () => {},
      );
    }
  }
}

function describeFailure({ id, what, cause }: Failure): string {
  return `${what} of ${id} could not be recorded: ${errorMessage(cause)}`;
}
