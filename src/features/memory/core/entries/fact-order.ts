/**
 * Orders the values of one fact in time, and derives from that order when each value ends.
 *
 * Only explicit dates reorder values. A value without a date follows everything that was stated
 * before it and had started by then. The order is total, so values cannot end each other in a
 * cycle.
 */
import { compareStamps, type HybridStamp } from '../../../../core/structures/hybrid-clock.ts';
import { placesAfterEndedValues } from '../../../../migrations/features/memory/core/entries/fact-places.ts';

/**
 * Which values a fact may end. It is stored with the fact, so that every replica derives the same
 * result.
 * - `null`: the fact has none, as a copy or an import. Among such facts only `withDerivedEnd`
 *   applies.
 * - `false`: none. If its relation is not functional, no other value ends it either.
 * - `true`: those that its `validFrom` follows.
 * - A timestamp: also, without a date, those written up to then, which its writer had seen.
 *   Concurrent values conflict.
 */
export type Succession = HybridStamp | boolean | null;

/** One stated value of a fact. */
export interface Statement {
  readonly id: string;
  readonly object: string;
  readonly at: number;
  readonly stamp: HybridStamp;
  readonly validFrom: number | null;
  readonly validTo: number | null;
  /** `validFrom`, unless that is only the time of the statement. */
  readonly date: number | null;
  readonly isFunctional: boolean;
  readonly succession: Succession;
}

/** The derived bounds of a value's validity. Null where nothing is derived. */
export interface Period {
  readonly from: number | null;
  readonly to: number | null;
}

/**
 * A value that can end earlier ones, in a list that runs forward in time. `nextDifferent` skips
 * repeats of the value.
 */
interface Successor {
  readonly statement: Statement;
  readonly start: number;
  readonly next: Successor | null;
  readonly nextDifferent: Successor | null;
}

/** Returns the derived periods by id. The result does not depend on the order of `statements`. */
export function derivePeriods(statements: readonly Statement[]): Map<string, Period> {
  const timeline = inTimeOrder(statements);
  const ends = new Map<string, number>();
  let all: Successor | null = null;
  let marked: Successor | null = null;
  for (const one of timeline.toReversed()) {
    if (one.succession === false && !one.isFunctional) continue;
    let later: Successor | null =
      one.validTo !== null ? null : one.succession === null ? marked : all;
    while (later !== null && !canEnd(later.statement, one)) {
      later = later.statement.object === one.object ? later.nextDifferent : later.next;
    }
    if (later !== null) ends.set(one.id, Math.max(0, later.start - 1));
    if (one.succession === false || (one.date === null && !isUndatedSuccessor(one))) continue;
    all = prepend(one, all);
    if (one.succession !== null) marked = prepend(one, marked);
  }
  const periods = new Map<string, Period>();
  const endedValues = new Set<string>();
  for (const one of timeline) {
    // An undated value that follows another one did not hold before it was stated.
    const follows =
      one.validFrom === null &&
      isUndatedSuccessor(one) &&
      endedValues.size > (endedValues.has(one.object) ? 1 : 0);
    const to = ends.get(one.id) ?? null;
    if (follows || to !== null) periods.set(one.id, { from: follows ? one.at : null, to });
    if (to !== null || one.validTo !== null) endedValues.add(one.object);
  }
  return periods;
}

function inTimeOrder(statements: readonly Statement[]): readonly Statement[] {
  const stated = statements.toSorted(
    (a, b) => a.at - b.at || compareStamps(a.stamp, b.stamp) || (a.id < b.id ? -1 : 1),
  );
  const placeAfterEnded = placesAfterEndedValues(stated);
  let latest = -1;
  let future: number[] = [];
  const placed = stated.map((one) => {
    for (const date of future) if (date <= one.at) latest = Math.max(latest, date);
    future = future.filter((date) => date > one.at);
    if (one.date !== null) {
      if (one.succession !== false) future.push(one.date);
      return { one, place: one.date };
    }
    latest = Math.max(latest, placeAfterEnded(one));
    return { one, place: latest };
  });
  return placed.toSorted((a, b) => a.place - b.place).map(({ one }) => one);
}

function isUndatedSuccessor({ isFunctional, succession, validFrom }: Statement): boolean {
  return (
    isFunctional && (succession === null ? validFrom !== null : typeof succession === 'object')
  );
}

function canEnd(later: Statement, earlier: Statement): boolean {
  if (later.object === earlier.object) return false;
  // A period that was already over when it was stated says nothing against a value without a date.
  if (earlier.date === null && later.validTo !== null && later.validTo < later.at) return false;
  if (later.date !== null && later.date !== earlier.date) return true;
  const { succession, isFunctional } = later;
  if (succession === null) return later.date === null;
  return (
    isFunctional && typeof succession === 'object' && compareStamps(earlier.stamp, succession) <= 0
  );
}

function prepend(statement: Statement, next: Successor | null): Successor {
  const start =
    statement.date ?? Math.min(statement.validFrom ?? statement.at, next?.start ?? Infinity);
  return {
    statement,
    start,
    next,
    nextDifferent: next?.statement.object === statement.object ? next.nextDifferent : next,
  };
}
