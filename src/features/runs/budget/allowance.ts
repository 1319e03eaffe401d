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

  const spec = agentSpec(run, agent, purpose);
  const costs = completeCosts(tasks, agent, purpose);
  const price = flatPrice(spec);
  const expected = meanCost(costs) ?? spec?.attemptPrice ?? null;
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
  const spec = agentSpec(run, agent, purpose);
  const costs = purpose === 'continuation' ? [] : completeCosts(tasks, agent, purpose);
  return flatPrice(spec) ?? minimumBudget(spec, costs);
}

function agentSpec(run: Spender, agent: string, purpose: Purpose): work.AgentSpec | undefined {
  return purpose === 'review' ? run.spec.reviewer : agentNamed(run.spec, agent);
}

function meanCost(costs: readonly number[]): number | null {
  if (costs.length === 0) return null;
  return Math.ceil(costs.reduce((total, cost) => total + cost) / costs.length);
}

/** An interrupted attempt does not show what a complete one costs. */
function completeCosts(tasks: readonly TaskUsage[], agent: string, purpose: Purpose): number[] {
  const attempts = tasks
    .flatMap((task) => task.attempts)
    .filter(({ outcome }) => outcome !== 'interrupted');
  const costs = attempts.map((attempt) => {
    if (purpose === 'review') return attempt.reviewCost ?? 0;
    return attempt.agent === agent ? (attempt.cost ?? 0) : 0;
  });
  return costs.filter((cost) => cost > 0);
}

/**
 * An agent that stops at its budget needs the cost of its cheapest attempt, or it would finish
 * nothing. Any other needs the cost of its most expensive attempt, or it might overspend.
 */
function minimumBudget(agent: work.AgentSpec | undefined, costs: readonly number[]): number {
  const { budgetMicrosMin } = AGENT_FORMATS[agent?.usage ?? 'none'];
  if (budgetMicrosMin === null) {
    const lowest = Math.max(1, agent?.attemptPrice ?? 0);
    return costs.reduce((most, cost) => Math.max(most, cost), lowest);
  }
  if (costs.length === 0) return budgetMicrosMin;
  return costs.reduce((least, cost) => Math.min(least, cost));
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
  const meanTokens = (name: string): number => {
    const finished = attempts.filter(
      (attempt) => attempt.agent === name && attempt.durationMs !== null,
    );
    return (used[name]?.tokens ?? 0) / Math.max(1, finished.length);
  };

  const agentLimit = limits.agents?.find(({ name }) => name === agent)?.tokens;
  const tokenLimits = [
    { scope: 'agent', who: agent, max: agentLimit },
    { scope: 'run', who: run.spec.run, max: limits.all?.tokens },
  ] as const;
  for (const { scope, who, max } of tokenLimits) {
    if (max === undefined) continue;
    const isInScope = (name: string): boolean => scope === 'run' || name === agent;
    let tokens = 0;
    for (const [name, usage] of Object.entries(used)) {
      if (isInScope(name)) tokens += usage.tokens;
    }
    let reserved = 0;
    for (const attempt of attempts) {
      const isRunning = attempt.endedAt === null && attempt.durationMs === null;
      if (isRunning && isInScope(attempt.agent)) reserved += meanTokens(attempt.agent);
    }

    if (tokens + reserved + meanTokens(agent) <= max) continue;
    if (reserved > 0) return { kind: 'wait' };
    return { kind: 'over', over: { scope, who, what: 'tokens', used: tokens, max } };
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
