/**
 * Ranks agents for a task by their estimated success rate and cost. Agents that the evidence cannot tell apart take turns. A
 * "verdict" is an attempt that counts as a success or failure, and "stealing" is taking a task whose preferred agent cannot
 * start.
 */
import { type Estimate, SAME_PRICE, verdictCount } from './estimates.ts';

/** No agent is ruled out on fewer verdicts than this. */
const VERDICTS_MIN = 3;
/** Using an idle agent delays nothing, so it may steal tasks until it has this many verdicts, however poor they are. */
const STEALING_VERDICTS_MIN = 8;
/** The optimistic success rate that an agent needs to stay viable. */
const VIABLE_RATE_MIN = 0.5;
/** Success rates that differ by less than this count as equal. */
const SAME_RATE = 0.1;
/** Reputation scores that differ by less than this count as equal. Scores are in thousandths. */
const SAME_SCORE = 50;
/**
 * The verdicts that an agent needs before a better score can displace it. Verdicts decay, so a displaced agent eventually falls
 * below this number and gets turns again.
 */
const SCORE_VERDICTS_MIN = 8;
/** The verdicts that both agents need in this run before their scores are compared, because an agent may have changed since. */
const CONFIRMING_VERDICTS_MIN = 4;

export interface Ranking {
  /** The preferred agent first. */
  readonly order: readonly Estimate[];
  /** Whether the first agent was chosen by rotation among equals. */
  readonly inTurn: boolean;
  /** Whether reputation ruled out an agent that was otherwise its equal. */
  readonly byScore: boolean;
}

/** Returns the agents whose success rate may still prove to be at least 50%, or all agents if there is no such agent. */
export function viableAgents(estimates: readonly Estimate[], verdictsMin: number = VERDICTS_MIN): readonly Estimate[] {
  const found = estimates.filter((one) => verdictCount(one) < verdictsMin || one.upper >= VIABLE_RATE_MIN);
  return found.length > 0 ? found : estimates;
}

/** Returns the agents that may steal a task: those in `order`, followed by those with too few verdicts to be ruled out. */
export function stealingCandidates(estimates: readonly Estimate[], order: readonly Estimate[]): readonly Estimate[] {
  return [...new Set([...order, ...viableAgents(estimates, STEALING_VERDICTS_MIN)])];
}

/**
 * Returns a more expensive agent whose takeover has a lower expected total cost than a repair by `author`, or undefined. The
 * expected cost includes a further attempt by the best agent if this one fails.
 */
export function cheaperThanRepair(author: Estimate, estimates: readonly Estimate[]): Estimate | undefined {
  const fallback = rankBySuccess(estimates, 0).order[0]!.cost;
  if (fallback === null || author.cost === null) return undefined;
  const expected = (cost: number, rate: number): number => cost + (1 - rate) * fallback;
  const takingOver = ({ cost, takeoverRate }: Estimate): number => expected(cost!, takeoverRate);
  const [least] = estimates.filter((one) => costsMore(one, author)).toSorted((a, b) => takingOver(a) - takingOver(b));
  return least !== undefined && takingOver(least) < expected(author.cost, author.repairRate) ? least : undefined;
}

/**
 * Ranks by optimistic cost per landed task (cost / success rate). An unknown cost counts as equal to that of the leader. `turn`
 * rotates the order among equals.
 */
export function rankByCost(estimates: readonly Estimate[], turn: number): Ranking {
  const perLanded = ({ costLower, upper }: Estimate): number => (costLower ?? Number.MAX_SAFE_INTEGER) / upper;
  const sorted = estimates.toSorted((a, b) => perLanded(a) - perLanded(b) || b.upper - a.upper);
  const samePrice = estimates.filter((one) => hasSamePrice(one, sorted[0]!));
  const equals = samePrice.filter((one) => !samePrice.some((other) => isClearlyWorse(one, other)));
  return buildRanking(equals, sorted, turn);
}

/** Ranks by expected success rate, without exploration. */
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
 * Whether `other` beats `one` on reputation. The score is a snapshot over all kinds of task, so it counts only if the results of
 * this run and the success rates for this kind of task agree with it.
 */
function isOutscored(one: Estimate, other: Estimate): boolean {
  if (one.score === null || other.score === null || verdictCount(one) < SCORE_VERDICTS_MIN) return false;
  if (Math.min(verdictCount(one.recent), verdictCount(other.recent)) < CONFIRMING_VERDICTS_MIN) return false;
  const recentRate = ({ recent }: Estimate): number => recent.successes / verdictCount(recent);
  return other.score - one.score >= SAME_SCORE && other.rate >= one.rate && recentRate(other) > recentRate(one);
}

function buildRanking(similar: readonly Estimate[], sorted: readonly Estimate[], turn: number): Ranking {
  const equals = similar.filter((one) => !similar.some((other) => isOutscored(one, other)));
  const at = turn % equals.length;
  const rest = sorted.filter((one) => !equals.includes(one));
  return {
    order: [...equals.slice(at), ...equals.slice(0, at), ...rest],
    inTurn: equals.length > 1,
    byScore: equals.length < similar.length,
  };
}
