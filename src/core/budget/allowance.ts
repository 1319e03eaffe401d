/**
 * Enforces the cost, token and time limits of attempts, agents and whole runs before an attempt starts. It finds exhausted
 * limits and reserves a budget for the next attempt. Usage during an attempt is
 * monitored elsewhere. Costs are in micro-units (millionths of a USD).
 */
import { estimateFlag } from '../kernel/cost-estimate.ts';
import { AGENT_FORMATS } from '../protocol/runs/run-options.ts';
import type { work } from '../contracts/index.ts';

/**
 * The party that the limits apply to: a run, or the agent programs of a mesh. `used` has each agent's cost and tokens so far, and
 * `spent` is the total cost. The fields of `spec.limits` apply to:
 * - `each`: one attempt.
 * - `agents`: all attempts of a named agent.
 * - `all` and `costMax`: the whole run.
 */
export interface Spender extends Pick<work.RunRecord, 'used' | 'spent'> {
  readonly spec: Pick<work.RunRecord['spec'], 'run' | 'limits' | 'agents' | 'reviewer'>;
}
type AttemptUsage = Pick<work.AttemptRecord, 'agent' | 'budget' | 'cost' | 'endedAt' | 'durationMs'> &
  Partial<Pick<work.AttemptRecord, 'outcome' | 'reviewCost' | 'lane'>>;
/**
 * The fields needed from a task. A run may have a *reviewer*, an agent that reads each diff. The field `reviewer` is set while
 * this task's change awaits that review.
 */
export interface TaskUsage {
  readonly state: work.TaskState;
  readonly reviewer?: work.TaskRecord['reviewer'];
  readonly attempts: readonly AttemptUsage[];
}

/**
 * The first cost or token limit that is exhausted for this agent or for the run, or null if the agent may start. A `work.Over`
 * describes an exceeded limit: whose it is (`scope` and `who`), the resource (`what`), and the amounts `used` and `max`.
 */
export function findExhaustedLimit(run: Spender, agent: string): work.Over | null {
  const { limits } = run.spec;
  const used = run.used ?? {};
  const agentLimit = limits.agents?.find(({ name }) => name === agent);
  const all = Object.values(used).reduce(sum, NO_USAGE);
  return (
    findExceededLimit('agent', agent, agentLimit, used[agent] ?? NO_USAGE) ??
    findExceededLimit('run', run.spec.run, limits.all, all)
  );
}

/**
 * Returns the agent's time limit if it has expired, and otherwise null. The limit counts from the start of the current session,
 * which is `deadline - limits.wallTime`.
 */
export function findExhaustedTime({ deadline, spec: { limits } }: work.RunRecord, agent: string, now: number): work.Over | null {
  const max = limits.agents?.find(({ name }) => name === agent)?.wallTime;
  if (max === undefined || now < deadline - limits.wallTime + max) return null;
  return { scope: 'agent', who: agent, what: 'wallTime', used: max, max };
}

/**
 * The answer to whether another attempt may start: now (`go`), later (`wait`), or not at all because a limit is reached (`over`).
 */
export type Allotment =
  /** The attempt may start, with `budget` reserved for it until it ends. Null if there is no cost limit. */
  | { readonly kind: 'go'; readonly budget: number | null }
  /** Running attempts have reserved the rest of the limit, and may release some of it when they end. */
  | { readonly kind: 'wait' }
  | { readonly kind: 'over'; readonly over: work.Over };

const COST_HEADROOM = 2; // an attempt may cost this many times the most expensive one so far

/**
 * Decides whether one more attempt of this agent may start, and with which budget.
 * - An agent that reports no cost gets its declared price (`attemptPrice`), if it has one.
 * - Any other agent gets an equal share of what is neither spent nor reserved, divided among the `slots` attempts that may start
 * now. A smaller share than twice the cost of its most expensive attempt is raised to that amount, even if fewer attempts can
 * then run at once.
 *
 * Set `isReviewer` for the run's reviewer, which may have the same name as another agent.
 */
export function allot(run: Spender, tasks: readonly TaskUsage[], agent: string, slots: number, isReviewer = false): Allotment {
  const tokenVerdict = checkTokenLimits(run, tasks, agent);
  if (tokenVerdict !== null) return tokenVerdict;
  const { agents = [], costMax, each } = run.spec.limits;
  const { attemptPrice = null, usage = 'none' } = (isReviewer ? run.spec.reviewer : agentNamed(run.spec, agent)) ?? {};
  const price = usage === 'none' ? attemptPrice : null;
  let reservedByAgent = 0;
  let reservedByAll = 0;
  let highestCost = attemptPrice ?? 0;
  let lowestCost = Infinity;
  // Add up the budgets that running attempts and reviews have reserved, and find this agent's highest and lowest cost so far.
  for (const { state, attempts, reviewer } of tasks) {
    reservedByAll += reviewer?.budget ?? 0;
    if (run.spec.reviewer?.name === agent) reservedByAgent += reviewer?.budget ?? 0;
    for (const { agent: by, cost: paid, reviewCost = null, outcome } of attempts) {
      const cost = isReviewer ? reviewCost : by === agent ? paid : null;
      if (cost === null || cost === 0) continue;
      highestCost = Math.max(highestCost, cost);
      // An interrupted attempt does not show what a complete one costs.
      if (outcome !== 'interrupted') lowestCost = Math.min(lowestCost, cost);
    }
    // The budget of an attempt is reserved until its agent has ended. Only an early attempt has a state of its own.
    for (const attempt of attempts) {
      const progress = attempt === attempts.at(-1) ? state : attempt.lane?.state;
      if (progress !== 'preparing' && progress !== 'working') continue;
      reservedByAll += attempt.budget ?? 0;
      if (attempt.agent === agent) reservedByAgent += attempt.budget ?? 0;
    }
  }
  const agentLimit = agents.find(({ name }) => name === agent)?.cost ?? null;
  const limits = [
    { scope: 'agent', who: agent, max: agentLimit, used: run.used?.[agent]?.cost ?? 0, held: reservedByAgent },
    { scope: 'run', who: run.spec.run, max: costMax, used: run.spent, held: reservedByAll },
  ] as const;
  const { budgetMicrosMin } = AGENT_FORMATS[usage];
  // The smallest useful budget:
  // - An agent with a fixed `price` needs that price.
  // - An agent that cannot stop at its budget needs the cost of its most expensive attempt, or it might overspend.
  // - An agent that can stop needs the cost of its cheapest attempt, or it would finish nothing.
  const minimumBudget =
    price ?? (budgetMicrosMin === null ? Math.max(1, highestCost) : lowestCost === Infinity ? budgetMicrosMin : lowestCost);
  let budget = price ?? each?.cost ?? null;
  for (const { scope, who, max, used, held } of limits) {
    if (max === null) continue;
    const remaining = max - used - held;
    if (remaining < minimumBudget)
      return held > 0 ? { kind: 'wait' } : { kind: 'over', over: { scope, who, what: 'cost', used, max } };
    if (price === null)
      budget = Math.min(budget ?? remaining, remaining, Math.max(COST_HEADROOM * highestCost, Math.floor(remaining / slots)));
  }
  return { kind: 'go', budget };
}

/**
 * Checks the token limits, and returns null if the attempt may start. An attempt that is stopped at the limit is wasted, so at
 * least the agent's average usage must remain. Running attempts are counted at their average too.
 */
function checkTokenLimits(run: Spender, tasks: readonly TaskUsage[], agent: string): Allotment | null {
  const { limits } = run.spec;
  const used = run.used ?? {};
  const attempts = tasks.flatMap((task) => task.attempts);
  const meanTokens = (by: string): number => {
    const finished = attempts.filter((each) => each.agent === by && each.durationMs !== null).length;
    return (used[by]?.tokens ?? 0) / Math.max(1, finished);
  };
  const agentLimit = limits.agents?.find(({ name }) => name === agent)?.tokens;
  for (const [scope, who, max] of [['agent', agent, agentLimit] as const, ['run', run.spec.run, limits.all?.tokens] as const]) {
    if (max === undefined) continue;
    const isInScope = (by: string): boolean => scope === 'run' || by === agent;
    const tokens = Object.entries(used).reduce((all, [by, each]) => all + (isInScope(by) ? each.tokens : 0), 0);
    const running = attempts.filter((each) => each.endedAt === null && each.durationMs === null && isInScope(each.agent));
    const reserved = running.reduce((all, each) => all + meanTokens(each.agent), 0);
    if (tokens + reserved + meanTokens(agent) <= max) continue;
    return reserved > 0 ? { kind: 'wait' } : { kind: 'over', over: { scope, who, what: 'tokens', used: tokens, max } };
  }
  return null;
}

export function agentNamed(spec: Spender['spec'], name: string): work.AgentSpec | undefined {
  return spec.agents.find((agent) => agent.name === name);
}

const NO_USAGE: work.Used = { cost: 0, tokens: 0 };

export function sum(a: work.Used, b: work.Used): work.Used {
  const cachedTokens = (a.cachedTokens ?? 0) + (b.cachedTokens ?? 0);
  const cached = cachedTokens === 0 ? {} : { cachedTokens };
  return { cost: a.cost + b.cost, tokens: a.tokens + b.tokens, ...cached, ...estimateFlag([a, b]) };
}

function findExceededLimit(
  scope: work.Over['scope'],
  who: string,
  allowed: work.Allowance | undefined,
  used: work.Used,
): work.Over | null {
  for (const what of ['cost', 'tokens'] as const) {
    const max = allowed?.[what];
    if (max !== undefined && used[what] >= max) return { scope, who, what, used: used[what], max };
  }
  return null;
}
