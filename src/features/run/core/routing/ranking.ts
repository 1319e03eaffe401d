/** Compares agents by their estimates. Agents between which the evidence shows no real difference take turns. */
import { type Estimate, SAME_PRICE, sizeOf } from './estimates.ts';

/** No agent is written off on fewer verdicts. */
const VERDICTS_MIN = 3;
/** An idle agent loses nobody time, so it may steal until there are this many. */
const THIEF_VERDICTS_MIN = 8;
const USUALLY = 0.5;
/** Success rates that differ by less do not make one agent the best. */
const SAME_RATE = 0.1;
/** In thousandths. */
const SAME_SCORE = 50;
/** Verdicts decay, so an agent that has lost its turns to a better score falls below this number and gets them back. */
const SCORE_VERDICTS_MIN = 8;
/** Agents may have changed since they were scored, so each first gets this many verdicts in the run. */
const CONFIRMING_VERDICTS_MIN = 4;

export interface Ranking {
  /** The preferred agent first. */
  readonly order: readonly Estimate[];
  /** Whether it is first because it is its turn among equals. */
  readonly inTurn: boolean;
  /** Whether reputation ruled out an agent that was otherwise its equal. */
  readonly byScore: boolean;
}

/** The agents that may yet prove to succeed more often than not; all of them if none may. */
export function viable(estimates: readonly Estimate[], verdictsMin: number = VERDICTS_MIN): readonly Estimate[] {
  const found = estimates.filter((one) => sizeOf(one) < verdictsMin || one.upper >= USUALLY);
  return found.length > 0 ? found : estimates;
}

/** The agents that may steal a task: the viable ones in this order, then those of which little is known. */
export function thievesOf(estimates: readonly Estimate[], order: readonly Estimate[]): readonly Estimate[] {
  return [...new Set([...order, ...viable(estimates, THIEF_VERDICTS_MIN)])];
}

/**
 * A more expensive agent that makes the rest of a task cheaper than a repair by `author` does, because it saves the attempt of the best
 * agent often enough.
 */
export function cheaperThanRepair(author: Estimate, estimates: readonly Estimate[]): Estimate | undefined {
  const fallback = bySuccess(estimates, 0).order[0]!.cost;
  if (fallback === null || author.cost === null) return undefined;
  const expected = (cost: number, rate: number): number => cost + (1 - rate) * fallback;
  const takingOver = ({ cost, takeoverRate }: Estimate): number => expected(cost!, takeoverRate);
  const [least] = estimates.filter((one) => costsMore(one, author)).toSorted((a, b) => takingOver(a) - takingOver(b));
  return least !== undefined && takingOver(least) < expected(author.cost, author.repairRate) ? least : undefined;
}

/** By the optimistic cost per landed task, cost / success rate. An unknown cost cannot be compared, so it counts as the leader's. */
export function byCost(estimates: readonly Estimate[], turn: number): Ranking {
  const perLanded = ({ costLower, upper }: Estimate): number => (costLower ?? Number.MAX_SAFE_INTEGER) / upper;
  const sorted = estimates.toSorted((a, b) => perLanded(a) - perLanded(b) || b.upper - a.upper);
  const samePrice = estimates.filter((one) => hasSamePrice(one, sorted[0]!));
  const equals = samePrice.filter((one) => !samePrice.some((other) => isClearlyWorse(one, other)));
  return ranked(equals, sorted, turn);
}

/** By the expected success rate, without exploration. */
export function bySuccess(estimates: readonly Estimate[], turn: number): Ranking {
  const sorted = estimates.toSorted((a, b) => b.rate - a.rate);
  const best = sorted[0]!;
  const isClose = (one: Estimate): boolean =>
    best.rate - one.rate < SAME_RATE || (one.failures === 0 && sizeOf(best) < VERDICTS_MIN);
  return ranked(
    estimates.filter((one) => hasSamePrice(one, best) && isClose(one)),
    sorted,
    turn,
  );
}

/** Whether giving a task to `one` instead of `other` is an escalation. */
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
  return sizeOf(one) >= VERDICTS_MIN && one.upper < other.lower;
}

/** The score is a snapshot over all kinds of task, so it counts only while this run and the success rate for this kind agree. */
function isOutscored(one: Estimate, other: Estimate): boolean {
  if (one.score === null || other.score === null || sizeOf(one) < SCORE_VERDICTS_MIN) return false;
  if (Math.min(sizeOf(one.recent), sizeOf(other.recent)) < CONFIRMING_VERDICTS_MIN) return false;
  const recentRate = ({ recent }: Estimate): number => recent.successes / sizeOf(recent);
  return other.score - one.score >= SAME_SCORE && other.rate >= one.rate && recentRate(other) > recentRate(one);
}

function ranked(similar: readonly Estimate[], sorted: readonly Estimate[], turn: number): Ranking {
  const equals = similar.filter((one) => !similar.some((other) => isOutscored(one, other)));
  const at = turn % equals.length;
  const rest = sorted.filter((one) => !equals.includes(one));
  return {
    order: [...equals.slice(at), ...equals.slice(0, at), ...rest],
    inTurn: equals.length > 1,
    byScore: equals.length < similar.length,
  };
}
