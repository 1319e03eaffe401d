/**
 * Chooses the agent for a task's next attempt, and says why. It also lists the agents that may steal the task if that agent cannot start
 * now. Pure: the same records give the same choice.
 */
import type { work } from '../../../../contracts/index.ts';
import { verdictOf } from '../attempt-verdict.ts';
import { nextTry, rivalsOf, type Try } from '../rivals.ts';
import { type Estimate, type Estimates, sizeOf } from './estimates.ts';
import { byCost, bySuccess, costsMore, isStronger, type Ranking, viable } from './ranking.ts';

export interface Route extends Try {
  /** Missing in a run that has nothing to choose from, or that an earlier version started. */
  readonly why?: work.RouteReason;
}

type Run = Pick<work.RunSpec, 'routing' | 'limits'>;

interface Choice extends work.RouteReason {
  readonly first: Estimate;
  readonly thieves: readonly Estimate[];
}

/**
 * The preferred route, then those of the agents that may steal the task, best first. `agents` are those eligible for the task, and at
 * least one of them can take it.
 */
export function routesOf(
  run: Run,
  agents: readonly work.AgentSpec[],
  task: work.TaskRecord,
  estimates: () => Estimates,
): Route[] {
  const next = nextTry(agents, task)!;
  const { routing } = run;
  if (routing === undefined || rivalsOf(agents, task.spec).length > 0) return [next];
  const only = (rule: work.RouteReason['rule'], detail: string): Route[] => [{ ...next, why: { rule, detail } }];
  if (task.spec.agent !== null) return only('pinned', 'the task names this agent');
  if (task.escalated === true) {
    const detail = `escalated to the senior agent after ${task.failures === 1 ? 'a failed attempt' : `${task.failures} failed attempts`}`;
    const again = isRejectedByPerson(next.again) || next.again?.outcome === 'interrupted' ? next.again : null;
    return [{ agent: next.agent, tier: again === null ? 3 : 2, again, why: { rule: 'senior', detail } }];
  }
  const open = agents.filter((agent) => agent.only === null);
  if (open.length === 1) {
    const { capabilities = [] } = task.spec;
    return only('only-agent', `the only available agent${capabilities.length === 0 ? '' : ` with ${capabilities.join(', ')}`}`);
  }
  if (routing.strategy === 'round-robin')
    return next.again?.agent === next.agent ? only('repair', REPAIR) : only('turn', 'round robin');

  const { rule, detail, first, thieves } = choose(run, task, next, estimates().of(open, task.spec));
  const start = rule === 'escalation' ? ({ tier: 3, again: null } as const) : next;
  const routeTo = (one: Estimate, why: work.RouteReason): Route => ({
    ...start,
    agent: one.agent,
    why: { rule: why.rule, detail: `${why.detail}${why.detail === '' ? '' : ' '}(${describe(one)})` },
  });
  const allowed = thieves.filter((one) => one !== first && (routing.strategy !== 'cheapest' || !costsMore(one, first)));
  return [routeTo(first, { rule, detail }), ...allowed.map((one) => routeTo(one, { rule: 'stolen', detail: '' }))];
}

/** Completes the reason of a thief's route, once it is known why the preferred agent cannot start. */
export function stolenFrom(route: Route, preferred: string, obstacle: string): Route {
  return { ...route, why: { rule: 'stolen', detail: `stolen from ${preferred}, which ${obstacle} ${route.why!.detail}` } };
}

const REPAIR = 'continues from its rejected diff and the error';

function choose({ routing, limits }: Run, task: work.TaskRecord, { again, tier }: Try, all: readonly Estimate[]): Choice {
  const able = viable(all);
  const isCritical = task.spec.critical === true && routing!.strategy === 'adaptive';
  const ranking = isCritical ? bySuccess(able, task.order) : byCost(able, task.order);
  const last = task.attempts.at(-1);
  const author = all.find(({ agent }) => agent === (last?.resumable === true ? last : again)?.agent);
  const isLastChance = task.failures > 0 && task.failures + 1 >= limits.attemptsMax;
  if (author !== undefined && last?.resumable === true) {
    const thieves = ranking.order.filter((one) => !(isLastChance || tier === 3) || !isStronger(author, one));
    return { rule: 'continued', detail: 'continues its interrupted attempt', first: author, thieves };
  }
  if (author !== undefined) {
    const isOutclassed = (isLastChance || !able.includes(author)) && able.some((one) => isStronger(one, author));
    if (isOutclassed && !isRejectedByPerson(again)) return escalate(task, all);
    const thieves = ranking.order.filter((one) => !isLastChance || !isStronger(author, one));
    return { rule: 'repair', detail: REPAIR, first: author, thieves };
  }
  if (tier === 3 || isLastChance) return escalate(task, all);
  return { ...firstReason(ranking, isCritical), first: ranking.order[0]!, thieves: ranking.order };
}

function firstReason({ order, inTurn }: Ranking, isCritical: boolean): work.RouteReason {
  if (inTurn) return { rule: 'turn', detail: 'its turn among agents of similar cost and success rate' };
  if (isCritical)
    return { rule: 'critical-path', detail: 'the task is on the critical path, and this agent is the most likely to land it' };
  const first = order[0]!;
  if (first.cost === null) return { rule: 'cost', detail: 'the other agents fail more often' };
  const isBetter = ({ cost, rate }: Estimate): boolean => cost !== null && cost / rate < first.cost! / first.rate;
  return order.some(isBetter)
    ? { rule: 'exploration', detail: 'exploration: its cost per landed task may prove the lowest' }
    : { rule: 'cost', detail: 'lowest expected cost per landed task among the agents that usually succeed' };
}

/** The best of the agents that have failed the task least often, unless another one is stronger. No weaker agent may steal it. */
function escalate(task: work.TaskRecord, all: readonly Estimate[]): Choice {
  const failures = ({ agent }: Estimate): number =>
    task.attempts.filter((attempt) => attempt.agent === agent && verdictOf(attempt) === 'failure').length;
  // Among equals, the next one after the agent that failed last.
  const after = all.findIndex(({ agent }) => agent === task.attempts.at(-1)?.agent) + 1;
  const able = viable([...all.slice(after), ...all.slice(0, after)]);
  const least = Math.min(...able.map(failures));
  const fresh = bySuccess(
    able.filter((one) => failures(one) === least),
    0,
  ).order[0]!;
  const { order } = bySuccess(able, 0);
  const first = order.find((one) => isStronger(one, fresh)) ?? fresh;
  const detail = `most likely to land the task after ${task.failures === 1 ? 'a failed attempt' : `${task.failures} failed attempts`}`;
  const thieves = order.filter((one) => failures(one) <= failures(first) && !isStronger(first, one));
  return { rule: 'escalation', detail, first, thieves };
}

function isRejectedByPerson(attempt: work.AttemptRecord | null): boolean {
  return attempt?.violations[0]?.rule === 'rejected-in-review';
}

function describe(estimate: Estimate): string {
  const { cost, rate } = estimate;
  const verdicts = Math.round(sizeOf(estimate));
  const price = cost === null ? 'cost unknown' : `$${(cost / 1e6).toFixed(cost > 0 && cost < 10_000 ? 4 : 2)} per attempt`;
  const success =
    verdicts === 0
      ? 'no verdicts yet'
      : `${Math.round(rate * 100)} % success estimated from ${verdicts} verdict${verdicts === 1 ? '' : 's'}`;
  return `${price}, ${success}`;
}
