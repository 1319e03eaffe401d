/**
 * Polls a halt record (the shared file of halt orders) once for all subscribers in this thread, so
 * that each needs to read it only after a change.
 */
import type { HaltLog } from '../../../core/protocol/index.ts';
import { LEASE_LIFE } from '../../../core/protocol/halts/lease-keeper.ts';
import { joinGroup } from '../shared-interval.ts';
import { pollSqliteFile, QUIET_POLL_MS } from '../sqlite-poll.ts';
import { HaltRecordError, type HaltRegister } from './register.ts';

export const HALT_POLL_MS = 25; // polling an unchanged record reads one counter, in about 10 us

export interface HaltSubscriber {
  /**
   * The subscriber's connection to the record, if any. The poll uses that of the oldest subscriber.
   */
  register(): HaltRegister | null;
  /**
   * `hasNews` is false only if the record was readable and unchanged. `at` is the time of the poll,
   * by `performance.now()`. `epoch` is that of the record's last order, or null if it is
   * unreadable.
   */
  polled(hasNews: boolean, at: number, epoch: number | null): void;
}

/**
 * Polls every `HALT_POLL_MS` after a write to the record, and every `QUIET_POLL_MS` while it is
 * quiet. Does not keep the process alive. Returns a function that unsubscribes.
 */
export function pollHaltRecord(path: string, subscriber: HaltSubscriber): () => void {
  return joinGroup(`halt record ${path}`, subscriber, (subscribers) => {
    let seen: number | null = null;
    return pollSqliteFile(path, HALT_POLL_MS, () => {
      const [oldest] = subscribers;
      const at = performance.now();
      const register = oldest!.register();
      const log = readLog(register);
      // No event announces the end of a followed machine's lease, so the polls are frequent while
      // it is near.
      const isActive = log?.epoch !== seen || register!.heardAgo > LEASE_LIFE - 2 * QUIET_POLL_MS;
      seen = log?.epoch ?? null;
      // While the lease from a followed machine or cluster is ageing, each subscriber must check it
      // for itself.
      const hasNews = isActive || register!.heardAgo > 0;
      for (const each of subscribers) each.polled(hasNews, at, seen);
      return isActive;
    });
  });
}

/** Returns null if the record is unreadable or was replaced. */
function readLog(register: HaltRegister | null): HaltLog | null {
  try {
    return register?.read() ?? null;
  } catch (error) {
    if (error instanceof HaltRecordError) return null;
    throw error;
  }
}
