/**
 * The daily budget: what all runs of a repository may spend together within 24 hours. A run reserves its share when it starts, by
 * compare-and-swap, so concurrent runs cannot overspend. The unused part is released when the run ends, and the spent part 24
 * hours later. The spending of a deleted run still counts.
 */
import { mkdirSync } from 'node:fs';
import { dirname } from 'node:path';
import { NO_TIME_LIMIT_MS } from '../../../core/kernel/duration.ts';
import type { Millis } from '../../../core/kernel/index.ts';
import type { work } from '../../../core/contracts/index.ts';
import { type Registered, RegisterError } from '../../../core/ports/coordination-store.ts';
import { isAlive, ownIdentity, type ProcessIdentity } from '../../../runtime/embedded/process-identity.ts';
import { SqliteRegister } from '../../../runtime/embedded/register.ts';
import { refuse } from '../../../platform/problem.ts';
import type { Outcome } from '../../../platform/types.ts';
import { withRunningLanes } from '../core/lanes.ts';
import type { RunView } from '../types.ts';

const DAY_MS = 24 * 60 * 60 * 1000;
const STARTING_MS = 10 * 60_000; // a reservation expires if its run has written no record after this long
const KEY = 'day';

/** A run's use of the budget, in micro-USD. */
interface BudgetUse {
  readonly spent: number;
  /** The amount that is reserved but not spent yet, which is 0 once the run has ended. */
  readonly open: number;
  /** The time of the oldest spending that still counts. */
  readonly at: Millis;
  /**
   * Set by a reservation, to keep `open` reserved until the run's records show the new session. `sittings` is the run's number of
   * sessions at the time of the reservation, and `by` is the process that made it.
   */
  readonly taken?: { readonly sittings: number; readonly by: ProcessIdentity; readonly at: Millis };
}
/** The stored state: budget use by run. */
type BudgetState = Readonly<Record<string, BudgetUse>>;

export interface DailyBudgetStore {
  readonly path: string;
  /** Lists every run that has records. */
  readonly runs: () => Promise<readonly { readonly run: string; readonly view: RunView; readonly isLive: boolean }[]>;
}

export interface BudgetRequest {
  readonly run: string;
  /** The amount to reserve, or null for all that is left. */
  readonly amount: number | null;
  /** The smallest useful amount. With less, no attempt could start. */
  readonly least: number;
}

/** Reserves a share of the daily budget `max` and returns it, or returns a refusal if too little is left. */
export async function reserveDailyBudget(
  { path, runs }: DailyBudgetStore,
  { run, amount, least }: BudgetRequest,
  max: number,
): Promise<Outcome<number>> {
  return updateBudgetState<Outcome<number>>(path, async (before) => {
    const now = Date.now();
    const state = { ...withoutExpired(before, now) };
    let sittings = 0;
    for (const { run: other, view, isLive } of await runs()) {
      const { taken, open = 0 } = before[other] ?? {};
      // A live process has just reserved for this run, but its session is not in the records yet. Keep that reservation.
      const isResuming = taken?.sittings === view.run.sittings && taken.at > now - STARTING_MS && isAlive(taken.by);
      state[other] = { ...budgetUseByRun(view, isLive, now), ...(isResuming ? { open, taken } : {}) };
      if (other === run) sittings = view.run.sittings;
    }
    const own = { at: now, ...state[run], spent: state[run]?.spent ?? 0, open: 0 };
    const used = Object.entries({ ...state, [run]: own }).filter(([, { spent, open }]) => spent + open > 0);
    const left = max - used.reduce((sum, [, { spent, open }]) => sum + spent + open, 0);
    if (left < Math.max(1, least)) {
      const details = used.map(([each, { spent, open }]) => {
        const reservedNote = open > 0 ? `, and has reserved ${usd(open)} more` : '';
        return `run ${each} has spent ${usd(spent)}${reservedNote}`;
      });
      const releasedAt = new Date(Math.min(...used.map(([, { at }]) => at)) + DAY_MS);
      const rest = left <= 0 ? 'is spent or reserved' : `has ${usd(left)} left, too little for one attempt`;
      const what = `the daily budget of ${usd(max)} ${rest}`;
      const time = `${String(releasedAt.getHours()).padStart(2, '0')}:${String(releasedAt.getMinutes()).padStart(2, '0')}`;
      return [
        null,
        refuse(
          'policy',
          what,
          details,
          `raise --max-cost-day, or wait: the oldest spending leaves the 24-hour window at ${time}`,
        ),
      ];
    }
    const share = Math.min(amount ?? left, left);
    return [
      { ...state, [run]: { ...own, open: share, taken: { sittings, by: ownIdentity(), at: now } } },
      { ok: true, value: share },
    ];
  }).catch((error: unknown) => {
    if (!(error instanceof RegisterError)) throw error;
    return refuse('missing', `the daily budget cannot be read: ${error.message}`, [], '');
  });
}

/**
 * Preserves a run's spending before its records are deleted. It counts for 24 hours after the run's last activity. The entry gets
 * a new key, because the run's number may be reused. That key is worded to fit the refusal "run <key> has spent …".
 */
export async function rememberSpent(path: string, run: string, view: RunView): Promise<void> {
  const used = budgetUseByRun(view, false, Date.now());
  if (used.spent === 0) return;
  const at = lastActive(view, Date.now());
  await updateBudgetState(path, (state) => {
    const { [run]: _, ...others } = withoutExpired(state, Date.now());
    return [{ ...others, [`${run} of ${new Date(at).toISOString()}, dropped,`]: { ...used, at } }, undefined];
  });
}

/**
 * Records spending for work that has no run records. The reserved amount, `open`, gets a separate entry, so that it expires after
 * `STARTING_MS` if the process is killed. The other entry's key is worded to fit the refusal "run <key> has spent …".
 */
export async function recordStandaloneSpending(path: string, name: string, spent: number, open: number): Promise<void> {
  await updateBudgetState(path, (state) => {
    const at = Date.now();
    return [
      { ...withoutExpired(state, at), [name]: { spent: 0, open, at }, [`${name}, so far,`]: { spent, open: 0, at } },
      undefined,
    ];
  });
}

function withoutExpired(state: BudgetState, now: Millis): BudgetState {
  const isCurrent = ({ spent, at }: BudgetUse): boolean => at > now - (spent > 0 ? DAY_MS : STARTING_MS);
  return Object.fromEntries(Object.entries(state).filter(([, used]) => isCurrent(used)));
}

/** Computes a run's spending in the last 24 hours from its records. A live run also keeps the rest of its cost limit reserved. */
export function budgetUseByRun(view: RunView, isLive: boolean, now: Millis): BudgetUse {
  const { run, tasks } = view;
  const since = now - DAY_MS;
  const paid = tasks.flatMap(({ attempts }) => attempts).filter(({ cost }) => cost !== null && cost > 0);
  // Spending outside finished attempts (reviews, queued changes, running agents) is dated at the run's last activity.
  const dated = paid.flatMap(({ cost, endedAt }) => (endedAt === null ? [] : [{ cost: cost!, at: endedAt }]));
  const rest = spentBy(view) - dated.reduce((sum, { cost }) => sum + cost, 0);
  const recent = [...dated, { cost: rest, at: lastActive(view, now) }].filter(({ cost, at }) => cost > 0 && at > since);
  const { agents, reviewer, limits } = run.spec;
  const { costMax, all } = limits;
  const maySpend = isLive && !isFree(reviewer === undefined ? agents : [...agents, reviewer]);
  return {
    spent: recent.reduce((sum, { cost }) => sum + cost, 0),
    open: maySpend ? Math.max(0, (costMax ?? all?.cost ?? 0) - spentBy(view)) : 0,
    at: recent.reduce((first, { at }) => Math.min(first, at), now),
  };
}

/**
 * Returns a run's total cost, including what running agents have reported so far (`metered`). `run.spent` includes an agent's
 * cost only once the agent has ended, or once the run is resumed after a crash.
 */
export function spentBy({ run, tasks }: RunView): number {
  const running = tasks.flatMap(withRunningLanes).filter(({ state }) => state === 'working' || state === 'vetting');
  return running.reduce((sum, { metered }) => sum + (metered?.cost ?? 0), run.spent);
}

/**
 * Estimates when a run was last active. A killed run has no end time, but cannot have worked past its deadline or long after its
 * last recorded attempt.
 */
function lastActive({ run, tasks }: RunView, now: Millis): Millis {
  if (run.endedAt !== null) return run.endedAt;
  const { limits, agents } = run.spec;
  if (limits.wallTime !== NO_TIME_LIMIT_MS) return Math.min(now, run.deadline);
  const recorded = tasks
    .flatMap(({ attempts }) => attempts)
    .reduce((last, { startedAt, endedAt }) => Math.max(last, endedAt ?? startedAt), run.deadline - limits.wallTime);
  return Math.min(now, recorded + Math.max(0, ...agents.map(({ timeout }) => timeout)));
}

/** Whether all agents are declared free, so that the run needs no budget. */
export function isFree(agents: readonly Pick<work.AgentSpec, 'attemptPrice'>[]): boolean {
  return agents.every(({ attemptPrice }) => attemptPrice === 0);
}

const usd = (micros: number): string => `${(micros / 1e6).toFixed(2)} USD`;

/**
 * Updates the stored state by compare-and-swap, and retries if another process changed it first. `change` returns a pair: the new
 * state (or null to keep the old one), and the result for the caller.
 */
async function updateBudgetState<T>(
  path: string,
  change: (state: BudgetState) => readonly [BudgetState | null, T] | Promise<readonly [BudgetState | null, T]>,
): Promise<T> {
  mkdirSync(dirname(path), { recursive: true });
  const store = new SqliteRegister({ path, realm: 'default' });
  try {
    for (;;) {
      // oxlint-disable no-await-in-loop -- each try depends on what the last one found
      const entry = await new Promise<Registered | null>((resolve, reject) =>
        store.read(KEY, (error, found) => (error === null ? resolve(found) : reject(error))),
      );
      const [state, answer] = await change(entry === null ? {} : (JSON.parse(entry.value) as BudgetState));
      if (state === null) return answer;
      const isDone = await new Promise<boolean>((resolve, reject) =>
        store.swap(KEY, entry?.revision ?? 0, JSON.stringify(state), (error, swapped) =>
          error === null ? resolve(swapped!.ok) : reject(error),
        ),
      );
      // oxlint-enable no-await-in-loop
      if (isDone) return answer;
    }
  } finally {
    store.close();
  }
}
