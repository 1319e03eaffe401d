/**
 * Stores the use of the daily budget. The database is in git's common directory, so that all
 * working trees share it and it outlasts `git clean -fdx`. Entries that no run's records can
 * rebuild are also in `.skein/money.db`, which backups include.
 */
import { existsSync, mkdirSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import type { Millis } from '../../../core/kernel/index.ts';
import type { Registered } from '../../../core/ports/coordination-store.ts';
import { createGitStateDirectory } from '../../../runtime/embedded/git-state.ts';
import { isAlive, type ProcessIdentity } from '../../../runtime/embedded/process-identity.ts';
import { SqliteRegister } from '../../../runtime/embedded/register.ts';

export const DAY_MS: number = 24 * 60 * 60 * 1000;
// A reservation expires if its run has written no record after this long.
const STARTING_MS = 10 * 60_000;
const KEY = 'day';

/** A run's use of the budget, in micro-USD. */
export interface BudgetUse {
  readonly spent: number;
  /** The amount that is reserved but not spent yet, which is 0 once the run has ended. */
  readonly open: number;
  /**
   * Set if `open` is only the rest of a run's default limit, which does not hold up the runs under
   * the default daily budget.
   */
  readonly isDefaultLimit?: true;
  /** The time of the oldest spending that still counts. */
  readonly at: Millis;
  /**
   * The run's last activity, if later than `at`. Without the run's records, all of `spent` counts
   * for 24 hours from then.
   */
  readonly lastAt?: Millis;
  /** Tells the run from a later one with the same number. */
  readonly startedAt?: Millis;
  /** The process of a live run. `open` is released if it dies. */
  readonly host?: ProcessIdentity;
  /**
   * Set by a reservation, to keep `open` reserved until the run's records show the new session.
   * `sittings` is the run's number of sessions at the time of the reservation, and `by` is the
   * process that made it.
   */
  readonly taken?: { readonly sittings: number; readonly by: ProcessIdentity; readonly at: Millis };
}
/** The stored state: budget use by run. */
export type BudgetState = Readonly<Record<string, BudgetUse>>;

type Change<T> = (
  state: BudgetState,
) => readonly [BudgetState | null, T] | Promise<readonly [BudgetState | null, T]>;

/** Updates the state of all working trees. `path` is the database in the state directory. */
export async function updateSharedState<T>(path: string, change: Change<T>): Promise<T> {
  const shared = sharedPath(path);
  const local =
    shared !== path && existsSync(path)
      ? await updateBudgetState(path, (state) => [null, state])
      : {};
  const withoutRecords = Object.fromEntries(
    Object.entries(local).filter(([key]) => !/^\d+$/.test(key)),
  );
  return updateBudgetState(shared, (state) => change({ ...withoutRecords, ...state }));
}

/** Applies a change to the shared database and to the one in the state directory. */
export async function updateBothStates(path: string, change: Change<void>): Promise<void> {
  await Promise.all(
    [...new Set([sharedPath(path), path])].map((file) => updateBudgetState(file, change)),
  );
}

function sharedPath(path: string): string {
  return join(createGitStateDirectory(dirname(path), 'common') ?? dirname(path), basename(path));
}

function withoutExpired(state: BudgetState, now: Millis): BudgetState {
  const isReserved = ({ taken, host, at }: BudgetUse): boolean => {
    if (taken !== undefined) return taken.at > now - STARTING_MS && isAlive(taken.by);
    return host === undefined ? at > now - STARTING_MS : isAlive(host);
  };
  const current = Object.entries(state).flatMap(([key, use]): [string, BudgetUse][] => {
    const spent = (use.lastAt ?? use.at) > now - DAY_MS ? use.spent : 0;
    const open = use.open > 0 && isReserved(use) ? use.open : 0;
    return spent + open === 0 ? [] : [[key, { ...use, spent, open }]];
  });
  return Object.fromEntries(current);
}

/**
 * Updates the stored state by compare-and-swap, and retries if another process changed it first.
 * `change` returns a pair: the new state (or null to keep the old one), and the result for the
 * caller.
 */
async function updateBudgetState<T>(path: string, change: Change<T>): Promise<T> {
  mkdirSync(dirname(path), { recursive: true });
  const store = new SqliteRegister({ path, realm: 'default' });
  try {
    for (;;) {
      const entry = await new Promise<Registered | null>((resolve, reject) =>
        store.read(KEY, (error, found) => (error === null ? resolve(found) : reject(error))),
      );
      const [state, answer] = await change(
        entry === null ? {} : withoutExpired(JSON.parse(entry.value) as BudgetState, Date.now()),
      );
      if (state === null) return answer;
      const isDone = await new Promise<boolean>((resolve, reject) =>
        store.swap(KEY, entry?.revision ?? 0, JSON.stringify(state), (error, swapped) =>
          error === null ? resolve(swapped!.ok) : reject(error),
        ),
      );
      if (isDone) return answer;
    }
  } finally {
    store.close();
  }
}
