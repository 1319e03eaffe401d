/** Repeats the start of a node that an unavailable database has interrupted. */
import { setTimeout as sleep } from 'node:timers/promises';
import { errorMessage, SkeinError } from '../../../core/kernel/index.ts';
import { backoffMs } from '../../../core/structures/retry.ts';
import { isOutage } from '../../../runtime/postgres/index.ts';

/** A node that has never connected gives up, because a wrong address looks like an outage. */
const ATTEMPTS = 5;
const RETRY_MS_FIRST = 250;
const RETRY_MS_MAX = 2000;

interface AttemptOptions {
  /** Whether the node has run with these settings. It then outlasts any outage, also of NATS. */
  readonly isReopening: boolean;
  readonly signal: AbortSignal | undefined;
  readonly onWait: (detail: string) => void;
}

export async function startDespiteOutages<T>(
  start: (onConnected: () => void) => Promise<T>,
  { isReopening, signal, onWait }: AttemptOptions,
): Promise<T> {
  let hasConnected = isReopening;
  for (let attempt = 1; ; attempt++) {
    try {
      return await start(() => (hasConnected = true));
    } catch (error) {
      const isUnreachable =
        error instanceof SkeinError && (error.retryable || error.code === 'unreachable');
      const mayRetry = isOutage(error)
        ? hasConnected || attempt < ATTEMPTS
        : isReopening && isUnreachable;
      if (!mayRetry || signal?.aborted === true) throw error;

      onWait(
        `${errorMessage(error)}: starting again${hasConnected ? '' : `, attempt ${attempt + 1} of ${ATTEMPTS}`}`,
      );
      await sleep(backoffMs(attempt - 1, RETRY_MS_FIRST, RETRY_MS_MAX), undefined, {
        signal,
      }).catch(() => Promise.reject(error));
    }
  }
}
