/** Waits out a restart or failover of the database. */
import { setTimeout as sleep } from 'node:timers/promises';
import { StoreError } from '../../core/ports/index.ts';
import { fullJitter } from '../../core/structures/retry.ts';

const FIRST_MS = 20;
const LONGEST_MS = 500;

/**
 * Retries `attempt` while the database is unavailable. Once `giveUp` is aborted, rejects with the
 * last error instead.
 */
export async function retryDuringOutage<T>(
  attempt: () => Promise<T>,
  giveUp: AbortSignal,
): Promise<T> {
  for (let failures = 1; ; failures++) {
    try {
      return await attempt();
    } catch (error) {
      if (!(error instanceof StoreError) || error.code !== 'busy') throw error;
      const waitMs = fullJitter(failures, FIRST_MS, LONGEST_MS, Math.random());
      await sleep(waitMs, undefined, { signal: giveUp }).catch(() => Promise.reject(error));
    }
  }
}
