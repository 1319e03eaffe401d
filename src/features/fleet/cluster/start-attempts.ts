/** Repeats the start of a node that an unavailable database has interrupted. */
import { setTimeout as sleep } from 'node:timers/promises';
import { errorMessage, SkeinError } from '../../../core/kernel/index.ts';
import { backoffMs } from '../../../core/structures/retry.ts';
import { isOutage } from '../../../runtime/postgres/index.ts';

/** A first start gives up, because a wrong address looks like an outage. */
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
  start: () => Promise<T>,
  { isReopening, signal, onWait }: AttemptOptions,
): Promise<T> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await start();
    } catch (error) {
      const isUnreachable = error instanceof SkeinError && (error.retryable || error.code === 'unreachable');
      const mayRetry = isReopening ? isOutage(error) || isUnreachable : isOutage(error) && attempt < ATTEMPTS;
      if (!mayRetry || signal?.aborted === true) throw error;

      onWait(`${errorMessage(error)}: starting again${isReopening ? '' : `, attempt ${attempt + 1} of ${ATTEMPTS}`}`);
      await sleep(backoffMs(attempt - 1, RETRY_MS_FIRST, RETRY_MS_MAX), undefined, { signal }).catch(() => Promise.reject(error));
    }
  }
}
