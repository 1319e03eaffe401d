/**
 * Chooses the agent for a task's next attempt, and records why. It also lists the agents that may
 * "steal" the task, which means to take it if the chosen agent cannot start now. The same records
 * always give the same choice.
 *
 * A route is an agent with a starting point, its `tier`:
 * - 1 is a first attempt;
 * - 2 is a repair, which starts from the diff of the failed attempt in `again`;
 * - 3 is a fresh start after failures.
 *
 * An "escalation" hands a failed task to the agent most likely to finish it. Separately, a task
 * that has used up its attempts gets a last one by the run's senior agent, if there is one.
 * `task.escalated` marks that case.
 */
import type { work } from '../../../contracts/index.ts';
import { attemptVerdict } from '../../../history/core/attempt-verdict.ts';
import { chooseNextAttempt, taskRivals, type AttemptChoice } from '../../../agents/core/rivals.ts';
import { type Estimate, type Estimates, verdictCount } from './estimates.ts';
import {
  rankByCost,
  rankBySuccess,
  cheaperThanRepair,
  costsMore,
  isStronger,
  type Ranking,
  stealingCandidates,
  viableAgents,
} from './ranking.ts';

export interface Route extends AttemptChoice {
  /**
   * Why this agent was chosen. Missing if there was no choice to make, or the run has no `routing`.
   */
  readonly why?: work.RouteReason;
}

type RoutingSpec = Pick<work.RunSpec, 'routing' | 'limits'>;

interface Choice extends work.RouteReason {
  readonly first: Estimate;
  /** The agents that may steal the task if `first` cannot start. */
  readonly thieves: readonly Estimate[];
}

/**
 * Returns the preferred route, followed by those of the agents that may steal the task, best first.
 * `agents` are the eligible agents, of which at least one must be able to take the task.
 */
export function chooseRoutes(
  run: RoutingSpec,
  agents: readonly work.AgentSpec[],
  task: work.TaskRecord,
  estimates: () => Estimates,
): Route[] {
  const next = chooseNextAttempt(agents, task)!;
  const { routing } = run;
  if (routing === undefined || taskRivals(agents, task.spec).length > 0) return [next];

  const singleRoute = (rule: work.RouteReason['rule'], detail: string): Route[] => [
    { ...next, why: { rule, detail } },
  ];
  if (task.spec.agent !== null) return singleRoute('pinned', 'the task names this agent');
  if (task.escalated === true) {
    const detail = `escalated to the senior agent after ${formatFailedAttempts(task)}`;
    const again =
      isRejectedByPerson(next.again) || next.again?.outcome === 'interrupted' ? next.again : null;
    return [
      { agent: next.agent, tier: again === null ? 3 : 2, again, why: { rule: 'senior', detail } },
    ];
  }

  // Leave out the agents that work only for one goal.
  const generalAgents = agents.filter((agent) => agent.only === null);
  if (generalAgents.length === 1) {
    const { capabilities = [] } = task.spec;
    const having = capabilities.length === 0 ? '' : ` with ${capabilities.join(', ')}`;
    return singleRoute('only-agent', `the only available agent${having}`);
  }
  if (routing.strategy === 'round-robin') {
    if (next.again?.agent === next.agent) return singleRoute('repair', REPAIR_DETAIL);
    return singleRoute('turn', 'round robin');
  }

  const known = estimates().forTask(generalAgents, task.spec);
  const usesScores = routing.strategy === 'reputation';
  const all = usesScores ? known : known.map((estimate) => ({ ...estimate, score: null }));
  const { rule, detail, first, thieves } = chooseAgent(routing, run.limits, task, next, all);

  // An escalation starts from a clean tree, with the errors of the earlier attempts.
  const startingPoint = ({ agent }: Estimate): Omit<AttemptChoice, 'agent'> =>
    rule === 'escalation' && agent !== next.again?.agent ? { tier: 3, again: null } : next;
  const routeTo = (estimate: Estimate, why: work.RouteReason): Route => {
    const figures = `(${formatEstimate(estimate)})`;
    const explained = why.detail === '' ? figures : `${why.detail} ${figures}`;
    return {
      ...startingPoint(estimate),
      agent: estimate.agent,
      why: { rule: why.rule, detail: explained },
    };
  };

  const allowed = thieves.filter(
    (estimate) =>
      estimate !== first && (routing.strategy !== 'cheapest' || !costsMore(estimate, first)),
  );
  return [
    routeTo(first, { rule, detail }),
    ...allowed.map((estimate) => routeTo(estimate, { rule: 'stolen', detail: '' })),
  ];
}

/** Completes the reason of a stealing agent's route with why the preferred agent cannot start. */
export function stolenFrom(route: Route, preferred: string, obstacle: string): Route {
  return {
    ...route,
    why: {
      rule: 'stolen',
      detail: `stolen from ${preferred}, which ${obstacle} ${route.why!.detail}`,
    },
  };
}

const REPAIR_DETAIL = 'continues from its rejected diff and the error';

/**
 * Picks the agent from the estimates. `author` is the agent whose rejected or interrupted attempt
 * could be continued.
 *
 * Without an author, the best-ranked agent starts, unless the task keeps failing and is escalated.
 * An author always continues after an interruption or a person's rejection. Otherwise it repairs
 * its change, except in two cases:
 * - A stronger agent exists, and this is the last attempt or the author rarely succeeds.
 * - Another agent's takeover is expected to cost less than the repair.
 */
function chooseAgent(
  routing: work.Routing,
  limits: work.Limits,
  task: work.TaskRecord,
  { again, tier }: AttemptChoice,
  all: readonly Estimate[],
): Choice {
  const viable = viableAgents(all);
  // A task on the plan's critical path goes to the most successful agent instead of the cheapest.
  const isCritical = task.spec.critical === true && routing.strategy !== 'cheapest';
  const ranking = isCritical ? rankBySuccess(viable, task.order) : rankByCost(viable, task.order);

  const last = task.attempts.at(-1);
  const isInterrupted = last?.resumable === true;
  const continued = isInterrupted ? last : again;
  const author = all.find(({ agent }) => agent === continued?.agent);
  const isLastChance = task.failures > 0 && task.failures + 1 >= limits.attemptsMax;

  const choice = (first: Estimate, rule: Choice['rule'], detail: string): Choice => {
    // On a task's last attempt, only an agent that is as strong as `first` and has not failed the
    // task more often may steal it.
    const isAsGood = (estimate: Estimate): boolean =>
      !isStronger(first, estimate) &&
      agentFailureCount(task, estimate) <= agentFailureCount(task, first);
    const { order } = ranking;
    const thieves = isLastChance ? order.filter(isAsGood) : stealingCandidates(all, order);
    return { rule, detail, first, thieves };
  };
  const escalation = (): Choice =>
    choice(
      chooseEscalationAgent(task, all),
      'escalation',
      `most likely to finish the task after ${formatFailedAttempts(task)}`,
    );

  if (author === undefined) {
    if (tier === 3 || isLastChance) return escalation();
    const { rule, detail } = explainFirstChoice(ranking, isCritical);
    return choice(ranking.order[0]!, rule, detail);
  }
  if (isInterrupted) return choice(author, 'continued', 'continues its interrupted attempt');
  if (isRejectedByPerson(again)) return choice(author, 'repair', REPAIR_DETAIL);

  const needsStronger = isLastChance || !viable.includes(author);
  if (needsStronger && viable.some((other) => isStronger(other, author))) return escalation();

  const instead = isLastChance ? undefined : cheaperThanRepair(author, viable);
  if (instead === undefined) return choice(author, 'repair', REPAIR_DETAIL);
  const detail = `expected to cost less in the end than a repair by ${author.agent}`;
  return choice(instead, 'escalation', detail);
}

function explainFirstChoice(
  { order, inTurn, byScore }: Ranking,
  isCritical: boolean,
): work.RouteReason {
  if (inTurn) {
    return { rule: 'turn', detail: 'its turn among agents of similar cost and success rate' };
  }

  const first = order[0]!;
  if (byScore) {
    return {
      rule: 'reputation',
      detail: `its score of ${(first.score! / 1000).toFixed(2)} is the best among agents of similar cost and success rate`,
    };
  }
  if (isCritical) {
    return {
      rule: 'critical-path',
      detail: 'the task is on the critical path, and this agent is the most likely to finish it',
    };
  }
  if (first.cost === null) return { rule: 'cost', detail: 'the other agents fail more often' };

  const costPerTask = first.cost / first.rate;
  const isBetter = ({ cost, rate }: Estimate): boolean =>
    cost !== null && cost / rate < costPerTask;
  if (order.some(isBetter)) {
    return {
      rule: 'exploration',
      detail: 'exploration: its cost per finished task may prove the lowest',
    };
  }
  return {
    rule: 'cost',
    detail: 'lowest expected cost per finished task among the agents that usually succeed',
  };
}

/**
 * Picks the agent for an escalation. It starts from the most successful agent among those that have
 * failed this task least often, and switches to a stronger agent if there is one.
 */
function chooseEscalationAgent(task: work.TaskRecord, all: readonly Estimate[]): Estimate {
  // Break ties in favour of the agent listed after the one that failed last.
  const after = all.findIndex(({ agent }) => agent === task.attempts.at(-1)?.agent) + 1;
  const viable = viableAgents([...all.slice(after), ...all.slice(0, after)]);

  const least = Math.min(...viable.map((estimate) => agentFailureCount(task, estimate)));
  const leastFailed = viable.filter((estimate) => agentFailureCount(task, estimate) === least);
  const fresh = rankBySuccess(leastFailed, 0).order[0]!;
  const best =
    rankBySuccess(viable, 0).order.find((estimate) => isStronger(estimate, fresh)) ?? fresh;

  // Give a more expensive agent a chance if its optimistic success rate at takeovers is higher.
  // Such agents often get only escalations, and one early failure would otherwise exclude them for
  // good.
  const promising = leastFailed.filter(
    (estimate) => costsMore(estimate, best) && estimate.takeoverUpper > best.takeoverUpper,
  );
  return promising.length === 0 ? best : rankBySuccess(promising, 0).order[0]!;
}

function agentFailureCount({ attempts }: work.TaskRecord, { agent }: Estimate): number {
  return attempts.filter(
    (attempt) => attempt.agent === agent && attemptVerdict(attempt) === 'failure',
  ).length;
}

function formatFailedAttempts({ failures }: work.TaskRecord): string {
  return failures === 1 ? 'a failed attempt' : `${failures} failed attempts`;
}

function isRejectedByPerson(attempt: work.AttemptRecord | null): boolean {
  return attempt?.violations[0]?.rule === 'rejected-in-review';
}

function formatEstimate(estimate: Estimate): string {
  const { cost, rate } = estimate;
  let price = 'cost unknown';
  if (cost !== null) {
    const decimals = cost > 0 && cost < 10_000 ? 4 : 2;
    price = `$${(cost / 1e6).toFixed(decimals)} per attempt`;
  }

  const verdicts = Math.round(verdictCount(estimate));
  if (verdicts === 0) return `${price}, no verdicts yet`;
  const noun = verdicts === 1 ? 'verdict' : 'verdicts';
  return `${price}, ${Math.round(rate * 100)} % success estimated from ${verdicts} ${noun}`;
}
