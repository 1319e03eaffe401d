/**
 * Estimates how likely an agent is to land a task on its first attempt, and what an attempt costs.
 * The inputs are the agent's `standing` (its reputation from earlier runs, with counts in
 * thousandths) and the records of this run. In this file a "verdict" is not a check result but an
 * attempt that counts as a success or failure. A task's "kind" is a capability that it requires.
 *
 * The success rate is the mean of a Beta posterior. Its bounds widen slowly with the total number
 * of verdicts, as in UCB1 (Auer, Cesa-Bianchi and Fischer, 2002), so an agent that started badly is
 * tried again without any randomness.
 */
import { work } from '../../../contracts/index.ts';
import { attemptVerdict } from '../../../history/core/attempt-verdict.ts';

/**
 * The prior success rate weighs as much as this many verdicts. An agent's verdicts on other kinds
 * of task together weigh at most the same.
 */
const PRIOR_WEIGHT = 2;
/**
 * The prior success rate of the cheapest agent. More expensive agents get a share of
 * `PRIOR_PRICE_BONUS` on top, by price rank, and the most expensive gets all of it.
 */
const PRIOR_RATE = 0.5;
const PRIOR_PRICE_BONUS = 0.3;
/**
 * The weight of failing a task that another agent has already tried. Such a task is probably hard.
 * Without this discount, the agent that takes over failed tasks would look the worst.
 */
const HARD_FAILURE_WEIGHT = 0.25;
/** The mean cost of earlier runs counts as at most this many attempts. */
const HISTORY_COST_WEIGHT = 5;
/**
 * An agent's reputation score is ignored if its success rate in this run is below its earlier rate
 * by more than this.
 */
const DECLINE = 0.05;
/**
 * An agent's history is outdated if its success rate in this run differs from its earlier rate by
 * this many standard deviations. Both rates need at least `CHANGE_VERDICTS_MIN` verdicts.
 */
const CHANGE_DEVIATIONS = 2;
const CHANGE_VERDICTS_MIN = 3;
/** Costs within this factor of each other count as equal. */
export const SAME_PRICE = 1.25;
/** The kind of the tasks that require no capability. */
const NO_CAPABILITY = '';

export interface Tally {
  readonly successes: number;
  readonly failures: number;
}

export interface Estimate extends Tally {
  readonly agent: string;
  /**
   * The agent's reputation score at the start of the session, in thousandths. Null if the agent has
   * none, if this run's results contradict it, or if the routing strategy ignores it.
   */
  readonly score: number | null;
  /** The agent's verdicts in this run, on all kinds of task. */
  readonly recent: Tally;
  /** Probability that a first attempt lands, with its pessimistic and optimistic bounds. */
  readonly rate: number;
  readonly lower: number;
  readonly upper: number;
  /**
   * The probability of landing a task after the agent's own failed attempt (`repairRate`) or
   * another agent's (`takeoverRate`).
   */
  readonly repairRate: number;
  readonly takeoverRate: number;
  /** The optimistic bound of `takeoverRate`; it may exceed 1. */
  readonly takeoverUpper: number;
  /** The cost of one attempt in micro-units, or null if it is unknown. */
  readonly cost: number | null;
  /** An optimistic cost, which approaches `cost` as measurements accumulate. */
  readonly costLower: number | null;
}

interface Experience {
  all: Tally;
  /** Verdicts by capability. */
  readonly kinds: Map<string, Tally>;
  /** Verdicts in this run only. */
  recent: Tally;
  repairs: Tally;
  takeovers: Tally;
  costSum: number;
  costCount: number;
}

const NONE: Tally = { successes: 0, failures: 0 };

/** A snapshot of the estimates. It reads the records once, in the constructor. */
export class Estimates {
  readonly #experience = new Map<string, Experience>();
  readonly #outdated = new Set<string>();
  /** How many standard deviations the bounds lie from the success rate. */
  readonly #deviations: number;

  constructor(
    agents: readonly work.AgentSpec[],
    tasks: Iterable<work.TaskRecord>,
    strategy?: work.RoutingStrategy,
  ) {
    for (const agent of agents) this.#experience.set(agent.name, earlierExperience(agent));
    for (const task of tasks) {
      if (task.attempts.length > 0 && task.spec.rivals.length === 0) this.#addAttempts(task);
    }
    if (strategy === 'reputation') for (const agent of agents) this.#dropIfOutdated(agent, agents);
    const verdicts = [...this.#experience.values()].reduce(
      (sum, { all }) => sum + verdictCount(all),
      0,
    );
    // An integer logarithm of the number of verdicts, so that the bounds widen slowly.
    const log2 = 32 - Math.clz32(Math.min(Math.floor(verdicts), 1e9) + 3);
    this.#deviations = Math.sqrt(log2 / 2);
  }

  /** Returns an estimate of each agent for this task, in the order of `agents`. */
  forTask(agents: readonly work.AgentSpec[], task: work.TaskSpec): Estimate[] {
    const costs = agents.map((agent) => this.#estimateCost(agent));
    const prices = [...new Set(costs.flatMap(({ cost }) => cost ?? []))].toSorted((a, b) => a - b);
    return agents.map(({ name, standing }, i) => {
      const { cost, costLower } = costs[i]!;
      const priceRank =
        cost === null || prices.length < 2 ? 0 : prices.indexOf(cost) / (prices.length - 1);
      const experience = this.#experience.get(name)!;
      const tally = tallyFor(experience, taskKinds(task));
      const rate = posterior(tally, PRIOR_RATE + PRIOR_PRICE_BONUS * priceRank);
      const margin = this.#margin(rate, tally);
      const retries = {
        repairRate: posterior(experience.repairs, rate),
        takeoverRate: posterior(experience.takeovers, rate),
      };
      return {
        agent: name,
        score:
          standing === undefined || this.#outdated.has(name) || hasDeclined(standing, experience)
            ? null
            : standing.score,
        recent: experience.recent,
        ...tally,
        rate,
        lower: rate - margin,
        upper: Math.min(1, rate + margin),
        ...retries,
        takeoverUpper:
          retries.takeoverRate + this.#margin(retries.takeoverRate, experience.takeovers),
        cost,
        costLower,
      };
    });
  }

  /**
   * Forgets an agent's earlier verdicts and its score if its results in this run differ
   * significantly from them.
   */
  #dropIfOutdated(agent: work.AgentSpec, agents: readonly work.AgentSpec[]): void {
    const earlier = earlierExperience(agent);
    const experience = this.#experience.get(agent.name)!;
    const { recent } = experience;
    if (!ratesDiffer(earlier.all, recent)) return;
    // Forget them only if another agent has a similar or unknown price. Otherwise a false alarm
    // would move work to a more expensive agent.
    const own = this.#estimateCost(agent).cost;
    const costs = agents
      .filter((other) => other !== agent)
      .map((other) => this.#estimateCost(other).cost);
    if (
      !costs.some(
        (cost) =>
          cost === null || own === null || Math.max(cost, own) <= Math.min(cost, own) * SAME_PRICE,
      )
    ) {
      return;
    }
    this.#outdated.add(agent.name);
    experience.all = recent;
    for (const [kind, tally] of earlier.kinds) {
      experience.kinds.set(kind, minus(experience.kinds.get(kind)!, tally));
    }
  }

  #margin(rate: number, tally: Tally): number {
    return (
      this.#deviations * Math.sqrt((rate * (1 - rate)) / (verdictCount(tally) + PRIOR_WEIGHT + 1))
    );
  }

  /**
   * Adds a task's attempts. Only an agent's first verdict on a task counts for its success rate.
   * Later ones are repairs, which start from a diff and an error and are tallied separately.
   */
  #addAttempts({ spec, attempts }: work.TaskRecord): void {
    const agentsWithVerdict = new Set<string>();
    for (const attempt of attempts) {
      const experience = this.#experience.get(attempt.agent)!;
      if (
        attempt.cost !== null &&
        attempt.durationMs !== null &&
        attempt.outcome !== 'agent-failed'
      ) {
        experience.costSum += attempt.cost;
        experience.costCount += 1;
      }
      const verdict = attemptVerdict(attempt);
      if (verdict === null) continue;
      const one =
        verdict === 'success' ? { successes: 1, failures: 0 } : { successes: 0, failures: 1 };
      if (agentsWithVerdict.has(attempt.agent)) {
        experience.repairs = plus(experience.repairs, one);
        continue;
      }
      if (agentsWithVerdict.size > 0) experience.takeovers = plus(experience.takeovers, one);
      const weighted =
        agentsWithVerdict.size > 0 && verdict === 'failure'
          ? scaled(one, HARD_FAILURE_WEIGHT)
          : one;
      agentsWithVerdict.add(attempt.agent);
      experience.recent = plus(experience.recent, weighted);
      experience.all = plus(experience.all, weighted);
      for (const kind of taskKinds(spec)) {
        experience.kinds.set(kind, plus(experience.kinds.get(kind) ?? NONE, weighted));
      }
    }
  }

  #estimateCost({
    name,
    usage,
    attemptPrice,
  }: work.AgentSpec): Pick<Estimate, 'cost' | 'costLower'> {
    const { costSum, costCount } = this.#experience.get(name)!;
    if (costCount === 0 || (usage === 'none' && attemptPrice !== null)) {
      return { cost: attemptPrice, costLower: attemptPrice };
    }
    const count = costCount + (attemptPrice === null ? 0 : 1);
    const sum = costSum + (attemptPrice ?? 0);
    return { cost: Math.round(sum / count), costLower: sum / (count + 1) };
  }
}

export function verdictCount({ successes, failures }: Tally): number {
  return successes + failures;
}

function earlierExperience({ standing = work.NEW_STANDING }: work.AgentSpec): Experience {
  const all = scaled(standing, 1 / 1000);
  const kinds = new Map(
    standing.capabilities.map((tally) => [tally.name, scaled(tally, 1 / 1000)]),
  );
  kinds.set(NO_CAPABILITY, [...kinds.values()].reduce(minus, all));
  const costCount =
    standing.meanCost === null ? 0 : Math.max(1, Math.min(HISTORY_COST_WEIGHT, verdictCount(all)));
  return {
    all,
    kinds,
    recent: NONE,
    repairs: NONE,
    takeovers: NONE,
    costSum: (standing.meanCost ?? 0) * costCount,
    costCount,
  };
}

/** Whether the agent succeeds less often in this run than its earlier runs predict. */
function hasDeclined(standing: work.AgentStanding, { recent }: Experience): boolean {
  const earlier = scaled(standing, 1 / 1000);
  const expected = posterior(earlier, PRIOR_RATE);
  return posterior(recent, expected) < expected - DECLINE;
}

/** Whether two success rates differ significantly, by a two-proportion z-test. */
function ratesDiffer(a: Tally, b: Tally): boolean {
  if (Math.min(verdictCount(a), verdictCount(b)) < CHANGE_VERDICTS_MIN) return false;
  const pooled = posterior(plus(a, b), PRIOR_RATE);
  const deviation = Math.sqrt(pooled * (1 - pooled) * (1 / verdictCount(a) + 1 / verdictCount(b)));
  return (
    Math.abs(a.successes / verdictCount(a) - b.successes / verdictCount(b)) >
    CHANGE_DEVIATIONS * deviation
  );
}

/**
 * Returns the verdicts on tasks of these kinds, plus the other verdicts scaled down to at most
 * `PRIOR_WEIGHT`.
 */
function tallyFor({ all, kinds }: Experience, wanted: readonly string[]): Tally {
  const own = scaled(wanted.map((kind) => kinds.get(kind) ?? NONE).reduce(plus), 1 / wanted.length);
  const others = minus(all, own);
  return plus(own, scaled(others, PRIOR_WEIGHT / Math.max(PRIOR_WEIGHT, verdictCount(others))));
}

function posterior(tally: Tally, prior: number): number {
  return (tally.successes + PRIOR_WEIGHT * prior) / (verdictCount(tally) + PRIOR_WEIGHT);
}

function taskKinds({ capabilities = [] }: work.TaskSpec): readonly string[] {
  return capabilities.length === 0 ? [NO_CAPABILITY] : capabilities;
}

function plus(a: Tally, b: Tally): Tally {
  return { successes: a.successes + b.successes, failures: a.failures + b.failures };
}

function minus(a: Tally, b: Tally): Tally {
  return {
    successes: Math.max(0, a.successes - b.successes),
    failures: Math.max(0, a.failures - b.failures),
  };
}

function scaled({ successes, failures }: Tally, factor: number): Tally {
  return { successes: successes * factor, failures: failures * factor };
}
