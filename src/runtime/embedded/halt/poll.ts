/**
 * Polls a halt record (the shared file of halt orders) once for all subscribers in this thread, so that each needs to read it
 * only after a change.
 */
import { joinInterval } from '../shared-interval.ts';
import { HaltRecordError, type HaltRegister } from './register.ts';

export const HALT_POLL_MS = 25; // polling an unchanged record reads one counter, in about 10 us

export interface HaltSubscriber {
  /** The subscriber's connection to the record, if any. The poll uses that of the oldest subscriber. */
  register(): HaltRegister | null;
  /** `hasNews` is false only if the record was readable and unchanged. `at` is the time of the poll, by `performance.now()`. */
  polled(hasNews: boolean, at: number): void;
}

/** Polls every `HALT_POLL_MS`, without keeping the process alive. Returns a function that unsubscribes. */
export function pollHaltRecord(path: string, subscriber: HaltSubscriber): () => void {
  return joinInterval(`halt record ${path}`, HALT_POLL_MS, subscriber, (subscribers) => {
    let seen: number | null = null;
    return () => {
      const [oldest] = subscribers;
      const [at, epoch] = [performance.now(), readLatestEpoch(oldest!.register())];
      const hasNews = epoch === null || epoch !== seen;
      seen = epoch;
      for (const each of subscribers) each.polled(hasNews, at);
    };
  });
}

/**
 * Returns the number of the latest order, or null if each subscriber must check for itself: the record is unreadable, was
 * replaced, or depends on another machine's leases.
 */
function readLatestEpoch(register: HaltRegister | null): number | null {
  try {
    const log = register?.read();
    return log?.followed === null ? log.epoch : null;
  } catch (error) {
    if (error instanceof HaltRecordError) return null;
    throw error;
  }
}
