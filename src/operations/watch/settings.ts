/** The settings of `skein watch` that can change while it runs, and how a fleet follows them. */
import { UNATTENDED_DAILY_USD } from '../../features/runs/plan/default-limits.ts';
import type { RunSettings } from '../coding/options.ts';

export const WATCH_DEFAULTS = {
  rounds: 5,
  maxCostUsd: 5,
  dailyBudgetUsd: UNATTENDED_DAILY_USD as number,
  intervalMs: 30_000,
  concurrency: 4,
} as const;
const REOPENING_MS = 5000;

export interface TeamRules {
  /**
   * `true` merges after passing CI or an approving review, `'approved'` only after a review, and
   * `false` never.
   */
  readonly merge: boolean | 'approved';
  /** Which plain comments on a pull request go to the agent. */
  readonly comments: 'addressed' | 'all';
  /** The most feedback rounds on a pull request before a person must comment `/skein retry`. */
  readonly rounds: number;
  /** The cost limit of a ticket for which nobody has set one. */
  readonly maxCostUsd: number;
}

/**
 * What a ticket's turn decides by. It is stored with the observation, so that a replay decides the
 * same.
 */
export interface TurnSettings extends TeamRules {
  /** Identifies the checks of the base. Absent if the settings do not come from there. */
  readonly checks?: string;
  /** Why the base's file cannot be used. The other settings are then the last valid ones. */
  readonly error?: string;
}

export interface WatchSettings {
  readonly people: readonly string[];
  readonly intervalMs: number;
  readonly turn: TurnSettings;
  readonly run: RunSettings;
  /** What is fixed while the fleet is open. */
  readonly fleet: {
    readonly dailyBudgetUsd: number;
    readonly concurrency: number;
    readonly label: string;
  };
}

export interface SettingsSource {
  readonly current: WatchSettings;
  /** Reads the settings again. Rejects if the remote cannot be reached. */
  refresh(): Promise<WatchSettings>;
  /**
   * Like `refresh`, but falls back on the last settings that were read, so that a closed ticket
   * stops while git is down.
   */
  latest(): Promise<WatchSettings>;
}

export interface FleetSettings extends SettingsSource {
  /**
   * Runs a session of a coding task under the newest settings, or returns the time at which to ask
   * again.
   */
  admit<T>(session: () => Promise<T>): Promise<T | number>;
}

/**
 * Follows `source` for a fleet that was defined with `fixed`. Once those values have changed, no
 * session starts, and `reopen` is called when the last has ended, so that no paid attempt is
 * interrupted.
 */
export function fleetSettings(
  source: SettingsSource,
  fixed: WatchSettings['fleet'],
  reopen: () => void,
): FleetSettings {
  let sessions = 0;
  const isOutdated = (): boolean => JSON.stringify(source.current.fleet) !== JSON.stringify(fixed);
  const reopenIfDue = (): void => {
    if (sessions === 0 && isOutdated()) reopen();
  };
  const refresh = (): Promise<WatchSettings> => source.refresh().finally(reopenIfDue);
  return {
    get current() {
      return source.current;
    },
    refresh,
    latest: () => source.latest().finally(reopenIfDue),
    async admit(session) {
      await refresh();
      if (isOutdated()) return Date.now() + REOPENING_MS;
      sessions += 1;
      return session().finally(() => {
        sessions -= 1;
        reopenIfDue();
      });
    },
  };
}
