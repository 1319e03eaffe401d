/**
 * What attempts, agents and the whole run may use: who has used up what before the next attempt starts, what that attempt may cost so
 * that no limit on money is passed, and the sentence that says which limit was met, for whom, and how to go on. What is used while a
 * program runs is watched by those who run it. Pure.
 */
import { estimateIn } from '../kernel/cost-estimate.ts';
import type { work } from '../contracts/index.ts';

/** What is read of whoever spends: a run, or the programs of a mesh. */
export interface Spender extends Pick<work.RunRecord, 'used' | 'spent'> {
  readonly spec: Pick<work.RunRecord['spec'], 'run' | 'limits' | 'agents' | 'reviewer'>;
}
type Spent = Pick<work.AttemptRecord, 'agent' | 'budget' | 'cost' | 'endedAt' | 'durationMs'> &
  Partial<Pick<work.AttemptRecord, 'outcome' | 'reviewCost'>>;
/** What is read of a task. */
export interface Attempted {
  readonly state: work.TaskState;
  readonly reviewer?: work.TaskRecord['reviewer'];
  readonly attempts: readonly Spent[];
}

/** The first limit on money or tokens that is used up for whoever would start now; null = go. */
export function usedUp(run: Spender, agent: string): work.Over | null {
  const { limits } = run.spec;
  const used = run.used ?? {};
  const own = limits.agents?.find(({ name }) => name === agent);
  const all = Object.values(used).reduce(sum, NOTHING);
  return over('agent', agent, own, used[agent] ?? NOTHING) ?? over('run', run.spec.run, limits.all, all);
}

/** Its own time in this sitting is over. */
export function timeUsedUp({ deadline, spec: { limits } }: work.RunRecord, agent: string, now: number): work.Over | null {
  const max = limits.agents?.find(({ name }) => name === agent)?.wallTime;
  if (max === undefined || now < deadline - limits.wallTime + max) return null;
  return { scope: 'agent', who: agent, what: 'wallTime', used: max, max };
}

export type Allotment =
  /** Micro-units that are reserved for it until it ends; null = no limit on money was set. */
  | { readonly kind: 'go'; readonly budget: number | null }
  /** What others hold may be left over when they end. */
  | { readonly kind: 'wait' }
  | { readonly kind: 'over'; readonly over: work.Over };

const CENT = 10_000;
const DEARER = 2; // than its dearest attempt so far the next one may be
/** Their programs are told their money and stop at it by themselves; others say afterwards what they took. */
const KEEPS_BUDGET: readonly work.AgentSpec['usage'][] = ['claude-stream-json', 'skein-jsonl'];

/**
 * Money for one more attempt of this agent, reserved from what the limits leave. Who reports no cost takes its declared price. Who
 * does, gets its share of the rest among `places` attempts that may start now, and no less than twice its dearest one so far: then
 * fewer run at once. `reviews`: the agent is the run's reviewer, which may have the name of another agent.
 */
export function allot(run: Spender, tasks: readonly Attempted[], agent: string, places: number, reviews = false): Allotment {
  const lacking = lackOfTokens(run, tasks, agent);
  if (lacking !== null) return lacking;
  const { agents = [], costMax, each } = run.spec.limits;
  const { attemptPrice = null, usage = 'none' } = (reviews ? run.spec.reviewer : agentNamed(run.spec, agent)) ?? {};
  const price = usage === 'none' ? attemptPrice : null;
  let [heldByAgent, heldByAll, dearest, cheapest] = [0, 0, attemptPrice ?? 0, Infinity];
  for (const { state, attempts, reviewer } of tasks) {
    heldByAll += reviewer?.budget ?? 0;
    if (run.spec.reviewer?.name === agent) heldByAgent += reviewer?.budget ?? 0;
    for (const { agent: by, cost: paid, reviewCost = null, outcome } of attempts) {
      const cost = reviews ? reviewCost : by === agent ? paid : null;
      if (cost === null || cost === 0) continue;
      dearest = Math.max(dearest, cost);
      // What continues an interrupted attempt may need much less than that one took.
      if (outcome !== 'interrupted') cheapest = Math.min(cheapest, cost);
    }
    if (state !== 'preparing' && state !== 'working') continue;
    const held = attempts.at(-1)!;
    heldByAll += held.budget ?? 0;
    if (held.agent === agent) heldByAgent += held.budget ?? 0;
  }
  const own = agents.find(({ name }) => name === agent)?.cost ?? null;
  const limits = [
    { scope: 'agent', who: agent, max: own, used: run.used?.[agent]?.cost ?? 0, held: heldByAgent },
    { scope: 'run', who: run.spec.run, max: costMax, used: run.spent, held: heldByAll },
  ] as const;
  const smallest = usage === 'claude-stream-json' ? CENT : 1; // its flag takes whole cents
  // Less than its cheapest would be spent for nothing; less than its dearest could be passed by who stops at nothing.
  const least = price ?? (!KEEPS_BUDGET.includes(usage) ? Math.max(1, dearest) : cheapest === Infinity ? smallest : cheapest);
  let budget = price ?? each?.cost ?? null;
  for (const { scope, who, max, used, held } of limits) {
    if (max === null) continue;
    const rest = max - used - held;
    if (rest < least) return held > 0 ? { kind: 'wait' } : { kind: 'over', over: { scope, who, what: 'cost', used, max } };
    if (price === null) budget = Math.min(budget ?? rest, rest, Math.max(DEARER * dearest, Math.floor(rest / places)));
  }
  return { kind: 'go', budget };
}

/**
 * A program is ended at its limit, and what it did until then was for nothing: nobody starts where less is left than its attempts took
 * on average, those at work counted in the same way.
 */
function lackOfTokens(run: Spender, tasks: readonly Attempted[], agent: string): Allotment | null {
  const { limits } = run.spec;
  const used = run.used ?? {};
  const attempts = tasks.flatMap((task) => task.attempts);
  const mean = (by: string): number => {
    const through = attempts.filter((each) => each.agent === by && each.durationMs !== null).length;
    return (used[by]?.tokens ?? 0) / Math.max(1, through);
  };
  const own = limits.agents?.find(({ name }) => name === agent)?.tokens;
  for (const [scope, who, max] of [['agent', agent, own] as const, ['run', run.spec.run, limits.all?.tokens] as const]) {
    if (max === undefined) continue;
    const isMeant = (by: string): boolean => scope === 'run' || by === agent;
    const tokens = Object.entries(used).reduce((all, [by, each]) => all + (isMeant(by) ? each.tokens : 0), 0);
    const atWork = attempts.filter((each) => each.endedAt === null && each.durationMs === null && isMeant(each.agent));
    const held = atWork.reduce((all, each) => all + mean(each.agent), 0);
    if (tokens + held + mean(agent) <= max) continue;
    return held > 0 ? { kind: 'wait' } : { kind: 'over', over: { scope, who, what: 'tokens', used: tokens, max } };
  }
  return null;
}

export function agentNamed(spec: Spender['spec'], name: string): work.AgentSpec | undefined {
  return spec.agents.find((agent) => agent.name === name);
}

const NOTHING: work.Used = { cost: 0, tokens: 0 };

export function sum(a: work.Used, b: work.Used): work.Used {
  const cachedTokens = (a.cachedTokens ?? 0) + (b.cachedTokens ?? 0);
  const cached = cachedTokens === 0 ? {} : { cachedTokens };
  return { cost: a.cost + b.cost, tokens: a.tokens + b.tokens, ...cached, ...estimateIn([a, b]) };
}

function over(scope: work.Over['scope'], who: string, allowed: work.Allowance | undefined, used: work.Used): work.Over | null {
  for (const what of ['cost', 'tokens'] as const) {
    const max = allowed?.[what];
    if (max !== undefined && used[what] >= max) return { scope, who, what, used: used[what], max };
  }
  return null;
}

/** `agent claude used 5.2 M tokens, and 5 M is the limit for all of its attempts; continue with skein resume 12 --limit claude.tokens=10M`. */
export function wordsOfOver(
  { scope, who, what, used, max, share }: work.Over,
  run: string,
  { all, again }: { readonly all: string; readonly again: string } = { all: 'the run', again: `skein resume ${run}` },
): string {
  if (share === true)
    return `the agent on task ${who} used ${amount(used, what)}, and ${amount(max, what)} was its share of the remaining limit; for a larger share, continue with ${again} --max-agents 1`;
  const whom = { attempt: `the agent on task ${who}`, agent: `agent ${who}`, run: all === 'the run' ? `run ${who}` : all }[scope];
  const allowed = { attempt: 'for each attempt', agent: 'for all of its attempts', run: `for ${all}` }[scope];
  const key = { attempt: 'each', agent: who, run: 'run' }[scope];
  const flag = scope === 'run' && what === 'cost' ? '--max-cost ' : `--limit ${key}.${what === 'wallTime' ? 'minutes' : what}=`;
  const limit = what === 'cost' || what === 'wallTime' ? amount(max, what) : `${short(max)}${what === 'memory' ? 'B' : ''}`;
  // Raising a limit asks for confirmation, and a command that is copied from a log has no terminal to ask on.
  const raised = `${flag}${twice(max, what)}${all === 'the run' ? ' --yes' : ''}`;
  if (used < max)
    return `${whom} has ${amount(max - used, what)} left of ${limit}, too little for one more attempt; continue with ${again} ${raised}`;
  return `${whom} used ${amount(used, what)}, and ${limit} is the limit ${allowed}; continue with ${again} ${raised}`;
}

const UNITS = { cost: 'USD', tokens: 'tokens', memory: 'B of memory', processes: 'processes', files: 'open files' } as const;

function amount(value: number, what: work.Over['what']): string {
  if (what === 'wallTime') return `${minutes(value)} minutes`;
  if (what === 'cost') return `${(value / 1e6).toFixed(2)} USD`;
  return `${short(value)}${what === 'memory' ? '' : ' '}${UNITS[what]}`;
}

/** A limit that would let it go on, as `--limit` reads it. */
function twice(max: number, what: work.Over['what']): string {
  if (what === 'wallTime') return String(minutes(2 * max));
  return what === 'cost' ? String(Math.max(1, Math.ceil((2 * max) / 1e6))) : short(Math.max(1, 2 * max)).replace(' ', '');
}

function minutes(ms: number): number {
  return Math.ceil(ms / 6_000) / 10;
}

function short(value: number): string {
  const [size, letter] = value >= 1e9 ? [1e9, 'G'] : value >= 1e6 ? [1e6, 'M'] : value >= 1e4 ? [1e3, 'k'] : [1, ''];
  return `${String(Math.round((value / size) * 10) / 10)}${letter === '' ? '' : ` ${letter}`}`;
}
