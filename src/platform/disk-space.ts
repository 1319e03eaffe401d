/**
 * Waiting for a full disk to have space again, for work that can simply be started over, such as
 * opening a fleet.
 */
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { ClosedError, errorMessage } from '../core/kernel/index.ts';
import { storeError } from '../runtime/embedded/store/database.ts';

const FIRST_WAIT_MS = 250;
const WAIT_MS_MAX = 4000;
const CAUSES_MAX = 8;
/** As the operating system, a store, `StorageError` and PostgreSQL report a full disk. */
const FULL_CODES: ReadonlySet<unknown> = new Set([
  'ENOSPC',
  'EDQUOT',
  'full',
  'disk-full',
  '53100',
]);

export interface SpaceWait {
  /** What is waiting, such as `the fleet shop`. */
  readonly owner: string;
  /** The state directory. */
  readonly home: string;
  /** Ends the wait with a `ClosedError`. */
  readonly signal?: AbortSignal | undefined;
  /** Called once, with a sentence that gives the reason for the wait. */
  readonly onWait: (detail: string) => void;
}

/**
 * Calls `attempt` until it no longer fails because a disk is full. A failed attempt must have
 * released what it opened.
 */
export async function untilSpace<T>(
  attempt: () => T | Promise<T>,
  { owner, home, signal, onWait }: SpaceWait,
): Promise<T> {
  for (let waitMs = FIRST_WAIT_MS; ; waitMs = Math.min(2 * waitMs, WAIT_MS_MAX)) {
    try {
      return await attempt();
    } catch (cause) {
      if (!isDiskFull(cause, home)) throw cause;
      if (waitMs === FIRST_WAIT_MS) {
        onWait(
          `${owner} waits for disk space, and starts when there is some: ${errorMessage(cause)}`,
        );
      }
      await sleep(waitMs, null, signal === undefined ? {} : { signal }).catch(() => {
        throw new ClosedError(
          `${owner} was stopped while it waited for disk space: ${errorMessage(cause)}`,
        );
      });
    }
  }
}

/**
 * Whether the error, or one of its causes, reports a full disk. `home` is on the disk of the SQLite
 * files that may have failed.
 */
export function isDiskFull(error: unknown, home: string, depth = 0): boolean {
  if (typeof error !== 'object' || error === null || depth === CAUSES_MAX) return false;
  const { code, cause } = error as { readonly code?: unknown; readonly cause?: unknown };
  if ('errcode' in error) return storeError(join(home, 'store.db'), error).code === 'full';
  return FULL_CODES.has(code) || isDiskFull(cause, home, depth + 1);
}
