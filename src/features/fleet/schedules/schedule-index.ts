/**
 * The stored schedules of one host, in memory and without their data. It follows the host's
 * commits, answers queries, and has the one timer that reports the time to each schedule that is
 * due.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { MessageFailedError } from '../../../core/kernel/index.ts';
import type { RecordWrite } from '../../../core/ports/index.ts';
import { userHash } from '../../../core/protocol/index.ts';
import type { FlowClient } from '../engine/client/client.ts';
import { SCHEDULES_AGENT, STATE_TABLE, statePrefix } from '../engine/core/index.ts';
import type { AgentCalls } from '../mesh/gather/gather-agents.ts';
import { isErasing } from '../users/erasure-fence.ts';
import { CORRECTION_MS } from './recurrence.ts';
import {
  pageOf,
  type SchedulePage,
  type ScheduleQuery,
  type ScheduleStatus,
  storedStatus,
} from './schedule-pages.ts';
import { SLEEP_MS_MAX } from './schedule-timer.ts';
import { commandSchedule, sharedRecurrence, type StoredSchedule } from './stored-schedules.ts';

const PREFIX = `${SCHEDULES_AGENT}/`;
const REPORTS_MAX = 256;
const RETRY_MS = 1_000;

interface Entry {
  readonly status: ScheduleStatus;
  /** When to report the time next. */
  dueAt: number;
}

export class ScheduleIndex {
  readonly #client: Promise<FlowClient>;
  /** By the owner of the schedule's state. */
  readonly #entries = new Map<string, Entry>();
  /** The owners whose state has changed since it was read, or `all`. */
  #stale: Set<string> | 'all' = 'all';
  #reading: Promise<unknown> = Promise.resolve();
  #latestClock = 0;
  #wake: (() => void) | null = null;

  constructor(client: Promise<FlowClient>) {
    this.#client = client;
  }

  onCommitted(writes: readonly RecordWrite[], loaded: boolean): void {
    if (loaded) {
      this.#stale = 'all';
      this.#wake?.();
    }
    for (const { table, key } of writes) {
      if (table !== STATE_TABLE || !key.startsWith(PREFIX)) continue;
      if (this.#stale !== 'all') this.#stale.add(key.slice(0, key.indexOf('\n')));
      this.#wake?.();
    }
  }

  async list(query: ScheduleQuery): Promise<SchedulePage> {
    await this.#refresh();
    const all = Array.from(this.#entries.values(), ({ status }) => status);
    return pageOf(all, query);
  }

  /**
   * Runs the timer until `signal` is aborted. It awaits each batch of reports, so they do not pile
   * up during a halt. `directory` is this process's directory for the fleet.
   */
  async run(calls: AgentCalls, directory: string, signal: AbortSignal): Promise<void> {
    signal.addEventListener('abort', () => this.#wake?.(), { once: true });
    while (!signal.aborted) {
      // The host may be reloading, or a partition moving.
      const waitMs = await this.#reportDue(calls, directory, signal).catch(() => null);
      if (waitMs === null) {
        await sleep(RETRY_MS, undefined, { signal }).catch(() => {});
      } else if (this.#stale !== 'all' && this.#stale.size === 0 && !signal.aborted) {
        await this.#sleepUntilChange(waitMs);
      }
    }
  }

  /**
   * Reports the time to the schedules that have been due for longest. Returns how long to wait
   * before the next batch.
   */
  async #reportDue(calls: AgentCalls, directory: string, signal: AbortSignal): Promise<number> {
    await this.#refresh();
    const now = Date.now();
    const due: Entry[] = [];
    let earliest = Infinity;
    // A report is a message of the schedule's user, and would outlast an erasure that is running or
    // has just deleted the schedule.
    const mustWait = (owner: string, { user }: ScheduleStatus): boolean =>
      this.#stale === 'all' ||
      this.#stale.has(owner) ||
      (user !== undefined && isErasing(directory, userHash(user)));
    for (const [owner, entry] of this.#entries) {
      if (entry.dueAt > now) earliest = Math.min(earliest, entry.dueAt);
      else if (mustWait(owner, entry.status)) earliest = Math.min(earliest, now + RETRY_MS);
      else due.push(entry);
    }
    if (due.length === 0) {
      return earliest === Infinity ? Infinity : Math.min(earliest - now, SLEEP_MS_MAX);
    }

    const report = async (entry: Entry): Promise<void> => {
      await commandSchedule(calls, entry.status, { do: 'tick', now }, { signal }).catch(
        (error: unknown) => {
          if (!(error instanceof MessageFailedError)) throw error;
        },
      );
      // A failed report is a dead letter and leaves the stored time unchanged, so the report of the
      // next tick covers this one.
      entry.dueAt = sharedRecurrence(entry.status).next(now) ?? Infinity;
    };
    const batch = due.toSorted((a, b) => a.dueAt - b.dueAt).slice(0, REPORTS_MAX);
    const outcomes = await Promise.allSettled(batch.map(report));
    return outcomes.some(({ status }) => status === 'rejected') ? RETRY_MS : 0;
  }

  #sleepUntilChange(ms: number): Promise<void> {
    return new Promise((resolve) => {
      const wake = (): void => {
        clearTimeout(timer);
        this.#wake = null;
        resolve();
      };
      const timer = ms === Infinity ? undefined : setTimeout(wake, ms);
      this.#wake = wake;
    });
  }

  /** Resolves once the index has every change that was committed before the call. */
  #refresh(): Promise<void> {
    const reading = this.#reading.then(() => this.#readStale());
    this.#reading = reading.catch(() => {
      this.#stale = 'all';
    });
    return reading;
  }

  async #readStale(): Promise<void> {
    const client = await this.#client;
    // After a correction of the clock, every due time is computed again.
    const stale = Date.now() < this.#latestClock - CORRECTION_MS ? 'all' : this.#stale;
    this.#latestClock = stale === 'all' ? Date.now() : Math.max(this.#latestClock, Date.now());
    this.#stale = new Set();

    const prefixes = stale === 'all' ? [PREFIX] : Array.from(stale, statePrefix);
    const states = await Promise.all(prefixes.map((prefix) => client.readStates(prefix)));
    for (const owner of stale === 'all' ? this.#entries.keys() : stale) this.#entries.delete(owner);
    for (const [owner, state] of states.flatMap((found) => [...found])) {
      this.#entries.set(owner, toEntry(state as unknown as StoredSchedule));
    }
  }
}

function toEntry(schedule: StoredSchedule): Entry {
  const now = Date.now();
  const status = storedStatus(schedule);
  // A report resets a time that was stored before a correction of the clock.
  const dueAt =
    !schedule.paused && schedule.after - now > CORRECTION_MS ? now : (status.nextAt ?? Infinity);
  return { status, dueAt };
}
