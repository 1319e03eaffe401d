/**
 * Enforces the cost, token and time limits of attempts, agents and whole runs before an attempt starts. It finds exhausted
 * limits, reserves a budget for the next attempt, and words the message for an exceeded limit. Usage during an attempt is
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

/**
 * Describes an exceeded limit and how to continue. For example: "agent claude used 5.2 M tokens, and 5 M is the limit for all of
 * its attempts; continue with skein resume 12 --limit claude.tokens=10M".
 *
 * A spender other than a run passes its own wording: `all` replaces "the run", and `again` replaces the resume command.
 */
export function formatExceededLimit(
  { scope, who, what, used, max, share }: work.Over,
  run: string,
  { all, again }: { readonly all: string; readonly again: string } = { all: 'the run', again: `skein resume ${run}` },
): string {
  // The attempt used up only its allotted share of a limit, so the remedy is fewer parallel agents instead of a higher limit.
  if (share === true)
    return `the agent on task ${who} used ${formatAmount(used, what)}, and ${formatAmount(max, what)} was its share of the remaining limit; for a larger share, continue with ${again} --max-agents 1`;
  const subject = { attempt: `the agent on task ${who}`, agent: `agent ${who}`, run: all === 'the run' ? `run ${who}` : all }[
    scope
  ];
  const allowed = { attempt: 'for each attempt', agent: 'for all of its attempts', run: `for ${all}` }[scope];
  const key = { attempt: 'each', agent: who, run: 'run' }[scope];
  const flag = scope === 'run' && what === 'cost' ? '--max-cost ' : `--limit ${key}.${what === 'wallTime' ? 'minutes' : what}=`;
  const limit =
    what === 'cost' || what === 'wallTime' ? formatAmount(max, what) : `${abbreviate(max)}${what === 'memory' ? 'B' : ''}`;
  // `--yes` is added because `skein resume` asks before it raises a limit, and the command may be run without a terminal.
  const raised = `${flag}${doubledLimit(max, what)}${all === 'the run' ? ' --yes' : ''}`;
  if (used < max)
    return `${subject} has ${formatAmount(max - used, what)} left of ${limit}, too little for one more attempt; continue with ${again} ${raised}`;
  return `${subject} used ${formatAmount(used, what)}, and ${limit} is the limit ${allowed}; continue with ${again} ${raised}`;
}

/** Describes the limit that stopped a program other than an agent. The text is the same for every program that it stops. */
export function formatProgramLimit({ scope, what, max }: work.Over): string {
  const key = `${scope === 'run' ? 'run' : 'each'}.${what}`;
  return `it exceeded the limit ${key} (${formatAmount(max, what)}); raise it under limits: in skein.yaml`;
}

const UNITS = { cost: 'USD', tokens: 'tokens', memory: 'B of memory', processes: 'processes', files: 'open files' } as const;

function formatAmount(value: number, what: work.Over['what']): string {
  if (what === 'wallTime') return `${minutes(value)} minutes`;
  if (what === 'cost') return `${(value / 1e6).toFixed(2)} USD`;
  return `${abbreviate(value)}${what === 'memory' ? '' : ' '}${UNITS[what]}`;
}

/** Twice the limit, in the syntax of `--limit`. */
function doubledLimit(max: number, what: work.Over['what']): string {
  if (what === 'wallTime') return String(minutes(2 * max));
  return what === 'cost' ? String(Math.max(1, Math.ceil((2 * max) / 1e6))) : abbreviate(Math.max(1, 2 * max)).replace(' ', '');
}

function minutes(ms: number): number {
  return Math.ceil(ms / 6_000) / 10;
}

function abbreviate(value: number): string {
  const [size, letter] = value >= 1e9 ? [1e9, 'G'] : value >= 1e6 ? [1e6, 'M'] : value >= 1e4 ? [1e3, 'k'] : [1, ''];
  return `${String(Math.round((value / size) * 10) / 10)}${letter === '' ? '' : ` ${letter}`}`;
}
