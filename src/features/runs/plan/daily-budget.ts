/**
 * The daily budget: what all runs of a repository may spend together within 24 hours. A run
 * reserves its share when it starts, by compare-and-swap, so concurrent runs cannot overspend. The
 * unused part is released when the run ends, and the spent part 24 hours later. The spending of a
 * deleted run still counts.
 */
import { NO_TIME_LIMIT_MS } from '../../../core/kernel/duration.ts';
import type { Millis } from '../../../core/kernel/index.ts';
import type { work } from '../contracts/index.ts';
import { RegisterError } from '../../../core/ports/coordination-store.ts';
import { ownIdentity } from '../../../runtime/embedded/process-identity.ts';
import { refuse } from '../../../platform/problem.ts';
import type { Outcome } from '../../../platform/types.ts';
import { withRunningLanes } from '../core/lanes.ts';
import type { RunView } from '../types.ts';
import { costLimit } from '../budget/cost-limit.ts';
import { suggestedUsd } from '../budget/limit-text.ts';
import {
  type BudgetState,
  type BudgetUse,
  DAY_MS,
  updateBothStates,
  updateSharedState,
} from './daily-budget-store.ts';

export interface DailyBudgetStore {
  readonly path: string;
  /** Lists every run that has records. */
  readonly runs: () => Promise<
    readonly { readonly run: string; readonly view: RunView; readonly isLive: boolean }[]
  >;
}

export interface BudgetRequest {
  readonly run: string;
  /** The amount to reserve, or null for all that is left. */
  readonly amount: number | null;
  /** The smallest useful amount. With less, no attempt could start. */
  readonly least: number;
  /**
   * Set under the default daily budget, of which a run takes only half of what is left, so that
   * others can start. It takes this amount if that is more.
   */
  readonly shareMin?: number | undefined;
  /** In a refusal, the words before the flag that raises the budget. */
  readonly again?: string | undefined;
}

/**
 * Reserves a share of the daily budget `max` and returns the most that the run could have taken, or
 * a refusal if that is too little.
 */
export async function reserveDailyBudget(
  { path, runs }: DailyBudgetStore,
  request: BudgetRequest,
  max: number,
): Promise<Outcome<number>> {
  const { run, amount, least, shareMin } = request;
  return updateSharedState<Outcome<number>>(path, async (before) => {
    const now = Date.now();
    const state = { ...before };
    const recorded = new Set<string>();
    let sessions = 0;
    for (const { run: other, view, isLive } of await runs()) {
      Object.assign(state, entriesFromRecords(before, other, view, isLive));
      recorded.add(other);
      if (other === run) sessions = view.run.sittings;
    }

    const own = { at: now, ...state[run], spent: state[run]?.spent ?? 0, open: 0 };
    const stored = Object.entries({ ...state, [run]: own }).filter(
      ([, { spent, open }]) => spent + open > 0,
    );
    const used = shareMin === undefined ? stored : stored.flatMap(withoutDefaultLimit);
    const left = max - used.reduce((sum, [, { spent, open }]) => sum + spent + open, 0);
    if (left < Math.max(1, least)) {
      return [null, refuseReservation(request, { max, left, used, recorded })];
    }

    const available =
      shareMin === undefined ? left : Math.min(left, Math.max(shareMin, Math.ceil(left / 2)));
    const share = Math.min(amount ?? available, available);
    return [
      {
        ...Object.fromEntries(stored),
        [run]: { ...own, open: share, taken: { sittings: sessions, by: ownIdentity(), at: now } },
      },
      { ok: true, value: available },
    ];
  }).catch((error: unknown) => {
    if (!(error instanceof RegisterError)) throw error;
    return refuse({
      kind: 'missing',
      what: `the daily budget cannot be read: ${error.message}`,
      next: '',
    });
  });
}

interface Usage {
  readonly max: number;
  readonly left: number;
  readonly used: readonly [run: string, use: BudgetUse][];
  /** The runs that still have records. */
  readonly recorded: ReadonlySet<string>;
}

/** Says who has used the budget, when some of it is released, and how to raise it. */
function refuseReservation(
  { least, again = 'repeat the command with' }: BudgetRequest,
  { max, left, used, recorded }: Usage,
): Outcome<never> {
  const details = used.map(([run, { spent, open }]) => {
    const reservedNote = open > 0 ? `, and has reserved ${usd(open)} more` : '';
    return `run ${run} has spent ${usd(spent)}${reservedNote}`;
  });
  if (used.length > 0) {
    const spentAt = used.map(([run, { at, lastAt = at }]) => (recorded.has(run) ? at : lastAt));
    const releasedAt = new Date(Math.min(...spentAt) + DAY_MS);
    const hours = String(releasedAt.getHours()).padStart(2, '0');
    const minutes = String(releasedAt.getMinutes()).padStart(2, '0');
    details.push(`the oldest spending leaves the 24-hour window at ${hours}:${minutes}`);
  }

  const tooLittle = `has ${usd(left)} left, too little for one attempt, which needs ${usd(least)}`;
  const state = left <= 0 ? 'is spent or reserved' : tooLittle;
  return refuse({
    kind: 'policy',
    what: `the daily budget of ${usd(max)} ${state}`,
    details,
    next: `${again} --max-cost-day ${suggestedUsd(max, Math.max(1, least) - left)}`,
  });
}

function withoutDefaultLimit([run, use]: [string, BudgetUse]): [string, BudgetUse][] {
  if (use.isDefaultLimit !== true || use.taken !== undefined) return [[run, use]];
  return use.spent > 0 ? [[run, { ...use, open: 0 }]] : [];
}

/**
 * Preserves a run's spending before its records are deleted. It counts for 24 hours after the run's
 * last activity. The entry gets a new key, because the run's number may be reused. That key is
 * worded to fit the refusal "run <key> has spent …".
 */
export async function rememberSpent(path: string, run: string, view: RunView): Promise<void> {
  const used = budgetUseByRun(view, false, Date.now());
  if (used.spent === 0) return;
  const at = lastActive(view, Date.now());
  await updateBothStates(path, (state) => {
    const { [run]: _, ...others } = state;
    return [{ ...others, [droppedKey(run, at)]: { ...used, at } }, undefined];
  });
}

/**
 * Records spending for work that has no run records. The reserved amount, `open`, gets a separate
 * entry, so that it expires after `STARTING_MS` if the process is killed. The other entry's key is
 * worded to fit the refusal "run <key> has spent …".
 */
export async function recordStandaloneSpending(
  path: string,
  name: string,
  spent: number,
  open: number,
): Promise<void> {
  await updateBothStates(path, (state) => {
    const at = Date.now();
    return [
      { ...state, [name]: { spent: 0, open, at }, [`${name}, so far,`]: { spent, open: 0, at } },
      undefined,
    ];
  });
}

/**
 * Records the spending of a run whose host is in this process. While it is live, the rest of its
 * cost limit stays reserved.
 */
export async function recordRunSpending(
  path: string,
  view: RunView,
  isLive: boolean,
): Promise<void> {
  await updateSharedState(path, (state) => [
    { ...state, ...entriesFromRecords(state, view.run.spec.run, view, isLive, ownIdentity()) },
    undefined,
  ]);
}

function entriesFromRecords(
  state: BudgetState,
  run: string,
  view: RunView,
  isLive: boolean,
  host = state[run]?.host,
): BudgetState {
  const now = Date.now();
  const before = state[run];
  const { startedAt, sittings: sessions } = view.run;
  const use = { ...budgetUseByRun(view, isLive, now), startedAt, lastAt: lastActive(view, now) };

  // A live process has just reserved for this run, but its session is not in the records yet. Keep
  // that reservation.
  if (before?.taken?.sittings === sessions && before.open > 0) {
    return { [run]: { ...use, open: before.open, taken: before.taken } };
  }

  const entry = isLive && host !== undefined ? { ...use, host } : use;
  const isNumberReused = before?.startedAt !== undefined && before.startedAt !== startedAt;
  if (!isNumberReused) return { [run]: entry };
  return { [droppedKey(run, before.at)]: { ...before, open: 0 }, [run]: entry };
}

const droppedKey = (run: string, at: Millis): string =>
  `${run} of ${new Date(at).toISOString()}, dropped,`;

/**
 * Computes a run's spending in the last 24 hours from its records. A live run also keeps the rest
 * of its cost limit reserved.
 */
export function budgetUseByRun(view: RunView, isLive: boolean, now: Millis): BudgetUse {
  const { run, tasks } = view;
  const since = now - DAY_MS;
  const dated: { cost: number; at: Millis }[] = [];
  for (const { cost, endedAt } of tasks.flatMap(({ attempts }) => attempts)) {
    if (cost !== null && cost > 0 && endedAt !== null) dated.push({ cost, at: endedAt });
  }

  // Spending outside finished attempts (reviews, queued changes, running agents) is dated at the
  // run's last activity.
  const rest = spentBy(view) - dated.reduce((sum, { cost }) => sum + cost, 0);
  const recent = [...dated, { cost: rest, at: lastActive(view, now) }].filter(
    ({ cost, at }) => cost > 0 && at > since,
  );

  const { agents, reviewer, limits } = run.spec;
  const maySpend = isLive && !isFree(reviewer === undefined ? agents : [...agents, reviewer]);
  const isDefaultLimit = maySpend && limits.costMax === null && limits.day === undefined;
  return {
    spent: recent.reduce((sum, { cost }) => sum + cost, 0),
    open: maySpend ? Math.max(0, (costLimit(limits) ?? 0) - spentBy(view)) : 0,
    ...(isDefaultLimit && { isDefaultLimit }),
    at: recent.reduce((first, { at }) => Math.min(first, at), now),
  };
}

/**
 * Returns a run's total cost, including what running agents have reported so far (`metered`).
 * `run.spent` includes an agent's cost only once the agent has ended, or once the run is resumed
 * after a crash.
 */
export function spentBy({ run, tasks }: RunView): number {
  const running = tasks
    .flatMap(withRunningLanes)
    .filter(({ state }) => state === 'working' || state === 'vetting');
  return running.reduce((sum, { metered }) => sum + (metered?.cost ?? 0), run.spent);
}

/**
 * Estimates when a run was last active. A killed run has no end time, but cannot have worked past
 * its deadline or long after its last recorded attempt.
 */
function lastActive({ run, tasks }: RunView, now: Millis): Millis {
  if (run.endedAt !== null) return run.endedAt;
  const { limits, agents } = run.spec;
  if (limits.wallTime !== NO_TIME_LIMIT_MS) return Math.min(now, run.deadline);
  const recorded = tasks
    .flatMap(({ attempts }) => attempts)
    .reduce(
      (last, { startedAt, endedAt }) => Math.max(last, endedAt ?? startedAt),
      run.deadline - limits.wallTime,
    );
  return Math.min(now, recorded + Math.max(0, ...agents.map(({ timeout }) => timeout)));
}

/** Whether all agents are declared free, so that the run needs no budget. */
export function isFree(agents: readonly Pick<work.AgentSpec, 'attemptPrice'>[]): boolean {
  return agents.every(({ attemptPrice }) => attemptPrice === 0);
}

const usd = (micros: number): string => `${(micros / 1e6).toFixed(2)} USD`;
