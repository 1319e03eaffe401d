/**
 * Enforces the cost, token and time limits of attempts, agents and whole runs before an attempt
 * starts. It finds exhausted limits and reserves a budget for the next attempt. Usage during an
 * attempt is monitored elsewhere. Costs are in micro-units (millionths of a USD).
 */
import { estimateFlag } from '../../../core/kernel/cost-estimate.ts';
import { AGENT_FORMATS } from '../contracts/run-options.ts';
import type { work } from '../contracts/index.ts';
import {
  agentNamed,
  costBalances,
  flatPrice,
  runningDraws,
  type Spender,
  type TaskUsage,
} from './draws.ts';

export { agentNamed, type Spender, type TaskUsage };

/**
 * The first cost or token limit of this agent, or token limit of the run, that is exhausted, or
 * null if the agent may start. A `work.Over` describes an exceeded limit: whose it is (`scope` and
 * `who`), the resource (`what`), and the amounts `used` and `max`.
 */
export function findExhaustedLimit(run: Spender, agent: string): work.Over | null {
  const { limits } = run.spec;
  const used = run.used ?? {};
  const agentLimit = limits.agents?.find(({ name }) => name === agent);
  const all = Object.values(used).reduce(sum, NO_USAGE);
  return (
    findExceededLimit('agent', agent, agentLimit, used[agent] ?? NO_USAGE) ??
    findExceededLimit('run', run.spec.run, { tokens: limits.all?.tokens ?? Infinity }, all)
  );
}

/**
 * Returns the agent's time limit if it has expired, and otherwise null. The limit counts from the
 * start of the current session, which is `deadline - limits.wallTime`.
 */
export function findExhaustedTime(
  { deadline, spec: { limits } }: work.RunRecord,
  agent: string,
  now: number,
): work.Over | null {
  const max = limits.agents?.find(({ name }) => name === agent)?.wallTime;
  if (max === undefined || now < deadline - limits.wallTime + max) return null;
  return { scope: 'agent', who: agent, what: 'wallTime', used: max, max };
}

/**
 * The answer to whether another attempt may start: now (`go`), later (`wait`), or not at all
 * because a limit is reached (`over`).
 */
export type Allotment =
  /**
   * The attempt may start, with `budget` reserved for it until it ends. Null if nothing is known of
   * its cost.
   */
  | { readonly kind: 'go'; readonly budget: number | null }
  /**
   * Running attempts have reserved the rest of the limit, and may release some of it when they end.
   */
  | { readonly kind: 'wait' }
  | { readonly kind: 'over'; readonly over: work.Over };

/**
 * A `review` is by the run's reviewer, which may have the name of another agent. A `continuation`
 * finishes interrupted work.
 */
export type Purpose = 'attempt' | 'continuation' | 'review';

/**
 * Decides whether one more attempt of this agent may start. It reserves its flat price, or else the
 * mean cost of the agent's attempts so far. It waits while the running attempts are expected to
 * need that money, so that they can finish.
 */
export function allot(
  run: Spender,
  tasks: readonly TaskUsage[],
  agent: string,
  purpose: Purpose = 'attempt',
): Allotment {
  const tokenVerdict = checkTokenLimits(run, tasks, agent);
  if (tokenVerdict !== null) return tokenVerdict;

  const spec = purpose === 'review' ? run.spec.reviewer : agentNamed(run.spec, agent);
  const costs = completeCosts(tasks, agent, purpose);
  const price = flatPrice(spec);
  const mean =
    costs.length === 0
      ? null
      : Math.ceil(costs.reduce((total, cost) => total + cost) / costs.length);
  const expected = mean ?? spec?.attemptPrice ?? null;
  const needed = requiredBudget(run, tasks, agent, purpose);

  for (const { limit, held, draws } of costBalances(run, runningDraws(run, tasks), agent)) {
    const left = limit.max - limit.used;
    const mayBeReleased = draws.some(({ reserved }) => reserved > 0);
    const isShort = price === 0 ? left < 0 : left - held < Math.max(needed, expected ?? 0);
    if (mayBeReleased && isShort) return { kind: 'wait' };
    if (left < needed) return { kind: 'over', over: limit };
  }
  return { kind: 'go', budget: price ?? expected };
}

/** What a cost limit must have left for one more attempt of this agent to start. */
export function requiredBudget(
  run: Spender,
  tasks: readonly TaskUsage[],
  agent: string,
  purpose: Purpose,
): number {
  const spec = purpose === 'review' ? run.spec.reviewer : agentNamed(run.spec, agent);
  return (
    flatPrice(spec) ??
    minimumBudget(spec, purpose === 'continuation' ? [] : completeCosts(tasks, agent, purpose))
  );
}

/** An interrupted attempt does not show what a complete one costs. */
function completeCosts(tasks: readonly TaskUsage[], agent: string, purpose: Purpose): number[] {
  const attempts = tasks
    .flatMap((task) => task.attempts)
    .filter(({ outcome }) => outcome !== 'interrupted');
  const costs =
    purpose === 'review'
      ? attempts.map(({ reviewCost }) => reviewCost ?? 0)
      : attempts.map((attempt) => (attempt.agent === agent ? (attempt.cost ?? 0) : 0));
  return costs.filter((cost) => cost > 0);
}

/**
 * An agent that stops at its budget needs the cost of its cheapest attempt, or it would finish
 * nothing. Any other needs the cost of its most expensive attempt, or it might overspend.
 */
function minimumBudget(agent: work.AgentSpec | undefined, costs: readonly number[]): number {
  const { budgetMicrosMin } = AGENT_FORMATS[agent?.usage ?? 'none'];
  if (budgetMicrosMin === null) {
    return costs.reduce(
      (most, cost) => Math.max(most, cost),
      Math.max(1, agent?.attemptPrice ?? 0),
    );
  }
  return costs.length === 0
    ? budgetMicrosMin
    : costs.reduce((least, cost) => Math.min(least, cost));
}

/**
 * Checks the token limits, and returns null if the attempt may start. An attempt that is stopped at
 * the limit is wasted, so at least the agent's average usage must remain. Running attempts are
 * counted at their average too.
 */
function checkTokenLimits(
  run: Spender,
  tasks: readonly TaskUsage[],
  agent: string,
): Allotment | null {
  const { limits } = run.spec;
  const used = run.used ?? {};
  const attempts = tasks.flatMap((task) => task.attempts);
  const meanTokens = (by: string): number => {
    const finished = attempts.filter(
      (each) => each.agent === by && each.durationMs !== null,
    ).length;
    return (used[by]?.tokens ?? 0) / Math.max(1, finished);
  };
  const agentLimit = limits.agents?.find(({ name }) => name === agent)?.tokens;
  for (const [scope, who, max] of [
    ['agent', agent, agentLimit] as const,
    ['run', run.spec.run, limits.all?.tokens] as const,
  ]) {
    if (max === undefined) continue;
    const isInScope = (by: string): boolean => scope === 'run' || by === agent;
    const tokens = Object.entries(used).reduce(
      (all, [by, each]) => all + (isInScope(by) ? each.tokens : 0),
      0,
    );
    const running = attempts.filter(
      (each) => each.endedAt === null && each.durationMs === null && isInScope(each.agent),
    );
    const reserved = running.reduce((all, each) => all + meanTokens(each.agent), 0);
    if (tokens + reserved + meanTokens(agent) <= max) continue;
    return reserved > 0
      ? { kind: 'wait' }
      : { kind: 'over', over: { scope, who, what: 'tokens', used: tokens, max } };
  }
  return null;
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
