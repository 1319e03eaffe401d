/**
 * Finds out before a session starts whether the cost limits can pay for its first attempt. It uses
 * the scheduler's own choice of agent and its price. Amounts are in millionths of a USD.
 */
import { type Purpose, requiredBudget } from '../../budget/allowance.ts';
import { costBalances } from '../../budget/draws.ts';
import type { work } from '../../contracts/index.ts';
import { READY, RUNNABLE } from '../../contracts/stored-names.ts';
import { isBusy } from '../../core/records.ts';
import { conflictedTasks } from '../../delivery/core/conflicts.ts';
import { Estimates } from './routing/estimates.ts';
import { nextAgents } from './routing/task-agents.ts';

/** A cost limit that is too low for the next attempt. */
export interface Shortfall {
  /** The run's own limit, or that of `agent`, with what is spent of it. */
  readonly limit: work.Over;
  readonly agent: string;
  /** What the attempt needs. */
  readonly cost: number;
  /** The lowest limit that pays for it. */
  readonly costMin: number;
}

const STARTABLE: ReadonlySet<work.TaskState> = new Set(['waiting', RUNNABLE, 'open', 'blocked']);

/**
 * Returns null if a new session could do something: pay for an attempt, or finish work that costs
 * nothing. The daily budget is not considered, because the session has yet to reserve its share.
 */
export function findShortfall(
  {
    run: stored,
    tasks,
  }: { readonly run: work.RunRecord; readonly tasks: readonly work.TaskRecord[] },
  dismissed: ReadonlySet<string> = new Set(),
): Shortfall | null {
  if (tasks.some((task) => isBusy(task) || task.landing !== null)) return null;

  const { day: _daily, ...limits } = stored.spec.limits;
  const run = { ...stored, held: [], spec: { ...stored.spec, limits } };
  const byId = new Map(tasks.map((task) => [task.spec.id, task]));
  const startable = [...new Set([...conflictedTasks(byId), ...tasks])]
    .filter(({ spec, state }) => STARTABLE.has(state) && !dismissed.has(spec.id))
    .filter(({ spec }) => spec.needs.every((id) => byId.get(id)?.state === READY));
  if (startable[0] === undefined) return null;

  // A resume gives a task that was given up its attempts again.
  const task = startable[0].state === 'open' ? { ...startable[0], failures: 0 } : startable[0];
  const [agent] = nextAgents(
    run,
    tasks,
    task,
    () => new Estimates(run.spec.agents, tasks, run.spec.routing?.strategy),
  );
  if (agent === undefined) return null;

  const cost = requiredBudget(run, tasks, agent, nextPurpose(task));
  const limit = costBalances(run, [], agent).findLast(
    (balance) => balance.limit.max - balance.limit.used < cost,
  )?.limit;
  return limit === undefined ? null : { limit, agent, cost, costMin: limit.used + cost };
}

export function nextPurpose({ reviewer, attempts, state }: work.TaskRecord): Purpose {
  if (reviewer != null) return 'review';
  const last = attempts.at(-1);
  return state === RUNNABLE && last?.outcome === 'interrupted' && last.resumable === true
    ? 'continuation'
    : 'attempt';
}
