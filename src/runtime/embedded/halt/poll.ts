/** One poll of a halt record for everybody in this thread who follows it. Each of them reads the record only when there is news. */
import { joinInterval } from '../shared-interval.ts';
import { HaltRecordError, type HaltRegister } from './register.ts';

export const HALT_POLL_MS = 25; // a look without news reads one counter: 10 us

export interface HaltFollower {
  /** Its connection, if it has one. The poll reads through that of the oldest follower. */
  register(): HaltRegister | null;
  /** `hasNews` is false only if the record was readable and unchanged just now. `at` is by `performance.now()`. */
  polled(hasNews: boolean, at: number): void;
}

/** Polls every `HALT_POLL_MS`. Does not keep the process alive. Returns the function that ends it. */
export function pollHaltRecord(path: string, follower: HaltFollower): () => void {
  return joinInterval(`halt record ${path}`, HALT_POLL_MS, follower, (followers) => {
    let seen: number | null = null;
    return () => {
      const [oldest] = followers;
      const [at, epoch] = [performance.now(), epochOf(oldest!.register())];
      const hasNews = epoch === null || epoch !== seen;
      seen = epoch;
      for (const each of followers) each.polled(hasNews, at);
    };
  });
}

/** Null where each follower has to judge for itself: the record is unreadable or replaced, or depends on another machine's leases. */
function epochOf(register: HaltRegister | null): number | null {
  try {
    const log = register?.read();
    return log?.followed === null ? log.epoch : null;
  } catch (error) {
    if (error instanceof HaltRecordError) return null;
    throw error;
  }
}
