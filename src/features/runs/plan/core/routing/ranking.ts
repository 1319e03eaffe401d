/**
 * Ranks agents for a task by their estimated success rate and cost. Agents that the evidence cannot
 * tell apart take turns. An `Estimate` gives an agent's success `rate` with its pessimistic
 * (`lower`) and optimistic (`upper`) bounds, its `cost` per attempt and its reputation `score`.
 * Here a "verdict" is an attempt that counts as a success or failure, and "stealing" is taking a
 * task whose preferred agent cannot start.
 */
import { type Estimate, SAME_PRICE, verdictCount } from './estimates.ts';

/** No agent is ruled out on fewer verdicts than this. */
const VERDICTS_MIN = 3;
/**
 * An idle agent may steal tasks until it has this many verdicts, however poor they are, because
 * using an idle agent delays nothing.
 */
const STEALING_VERDICTS_MIN = 8;
/**
 * The optimistic success rate that an agent needs to stay "viable", that is, to be considered for
 * tasks.
 */
const VIABLE_RATE_MIN = 0.5;
/** Success rates that differ by less than this count as equal. */
const SAME_RATE = 0.1;
/** Reputation scores that differ by less than this count as equal. Scores are in thousandths. */
const SAME_SCORE = 50;
/**
 * An agent needs this many verdicts before it can lose its turns to an agent with a better score.
 * Verdicts decay with age, so an agent that gets no turns eventually falls below this number and is
 * tried again.
 */
const SCORE_VERDICTS_MIN = 8;
/**
 * Two agents' scores are compared only once both have this many verdicts in this run. The scores
 * come from earlier runs, and an agent may have changed since.
 */
const CONFIRMING_VERDICTS_MIN = 4;

export interface Ranking {
  /** The preferred agent first. */
  readonly order: readonly Estimate[];
  /** Whether the first agent was chosen by rotation among equals. */
  readonly inTurn: boolean;
  /** Whether reputation ruled out an agent that was otherwise its equal. */
  readonly byScore: boolean;
}

/**
 * Returns the agents whose success rate may still prove to be at least 50%, or all agents if there
 * is no such agent.
 */
export function viableAgents(
  estimates: readonly Estimate[],
  verdictsMin: number = VERDICTS_MIN,
): readonly Estimate[] {
  const found = estimates.filter(
    (one) => verdictCount(one) < verdictsMin || one.upper >= VIABLE_RATE_MIN,
  );
  return found.length > 0 ? found : estimates;
}

/**
 * Returns the agents that may steal a task: those in `order`, followed by those with too few
 * verdicts to be ruled out.
 */
export function stealingCandidates(
  estimates: readonly Estimate[],
  order: readonly Estimate[],
): readonly Estimate[] {
  return [...new Set([...order, ...viableAgents(estimates, STEALING_VERDICTS_MIN)])];
}

/**
 * Returns a more expensive agent that should take the task over from `author`, or undefined if
 * `author` should repair its own failed change. The takeover wins if its expected total cost is
 * lower. Both expected costs include the chance of failing again, which then costs an attempt by
 * the most successful agent.
 */
export function cheaperThanRepair(
  author: Estimate,
  estimates: readonly Estimate[],
): Estimate | undefined {
  const fallback = rankBySuccess(estimates, 0).order[0]!.cost;
  if (fallback === null || author.cost === null) return undefined;
  const expected = (cost: number, rate: number): number => cost + (1 - rate) * fallback;
  const takingOver = ({ cost, takeoverRate }: Estimate): number => expected(cost!, takeoverRate);
  const [least] = estimates
    .filter((one) => costsMore(one, author))
    .toSorted((a, b) => takingOver(a) - takingOver(b));
  return least !== undefined && takingOver(least) < expected(author.cost, author.repairRate)
    ? least
    : undefined;
}

/**
 * Ranks by optimistic cost per ready task (cost / success rate). The "equals" come first: agents
 * with about the same price as the best one, unless they are clearly worse than another of them. An
 * unknown cost counts as the same price. `turn` rotates the order among the equals.
 */
export function rankByCost(estimates: readonly Estimate[], turn: number): Ranking {
  const costPerReady = ({ costLower, upper }: Estimate): number =>
    (costLower ?? Number.MAX_SAFE_INTEGER) / upper;
  const sorted = estimates.toSorted(
    (a, b) => costPerReady(a) - costPerReady(b) || b.upper - a.upper,
  );
  const samePrice = estimates.filter((one) => hasSamePrice(one, sorted[0]!));
  const equals = samePrice.filter((one) => !samePrice.some((other) => isClearlyWorse(one, other)));
  return buildRanking(equals, sorted, turn);
}

/**
 * Ranks by expected success rate. It uses no optimistic bound, so an agent gains nothing from
 * having few verdicts. Agents close to the best one in rate and price take turns.
 */
export function rankBySuccess(estimates: readonly Estimate[], turn: number): Ranking {
  const sorted = estimates.toSorted((a, b) => b.rate - a.rate);
  const best = sorted[0]!;
  const isClose = (one: Estimate): boolean =>
    best.rate - one.rate < SAME_RATE || (one.failures === 0 && verdictCount(best) < VERDICTS_MIN);
  return buildRanking(
    estimates.filter((one) => hasSamePrice(one, best) && isClose(one)),
    sorted,
    turn,
  );
}

/** Whether `one` is stronger than `other`, so that handing it the task is an escalation. */
export function isStronger(one: Estimate, other: Estimate): boolean {
  return isClearlyWorse(other, one) || (costsMore(one, other) && one.rate > other.rate);
}

export function costsMore({ cost }: Estimate, other: Estimate): boolean {
  return cost !== null && other.cost !== null && cost > other.cost * SAME_PRICE;
}

function hasSamePrice(a: Estimate, b: Estimate): boolean {
  return !costsMore(a, b) && !costsMore(b, a);
}

function isClearlyWorse(one: Estimate, other: Estimate): boolean {
  return verdictCount(one) >= VERDICTS_MIN && one.upper < other.lower;
}

/**
 * Whether `other` beats `one` on reputation. The score comes from earlier runs and covers all kinds
 * of task. It therefore counts only if `other` also does better in this run, and no worse on this
 * kind of task.
 */
function isOutscored(one: Estimate, other: Estimate): boolean {
  if (one.score === null || other.score === null || verdictCount(one) < SCORE_VERDICTS_MIN) {
    return false;
  }
  if (Math.min(verdictCount(one.recent), verdictCount(other.recent)) < CONFIRMING_VERDICTS_MIN) {
    return false;
  }
  const recentRate = ({ recent }: Estimate): number => recent.successes / verdictCount(recent);
  return (
    other.score - one.score >= SAME_SCORE &&
    other.rate >= one.rate &&
    recentRate(other) > recentRate(one)
  );
}

function buildRanking(
  similar: readonly Estimate[],
  sorted: readonly Estimate[],
  turn: number,
): Ranking {
  const equals = similar.filter((one) => !similar.some((other) => isOutscored(one, other)));
  const at = turn % equals.length;
  const rest = sorted.filter((one) => !equals.includes(one));
  return {
    order: [...equals.slice(at), ...equals.slice(0, at), ...rest],
    inTurn: equals.length > 1,
    byScore: equals.length < similar.length,
  };
}
