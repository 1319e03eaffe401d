/**
 * The rule by which the facts of earlier releases end each other: for a functional relation, a different value (`object`) with a
 * later `validFrom` ends the earlier values. It stays as it was, so that those facts keep their status. `fact-periods.ts` has the
 * rules for all other facts.
 */
import type { memory } from '../../../../core/contracts/index.ts';
import { isInstanceScope } from '../sharing/access.ts';
import { tagsKey } from './entry-derivation.ts';

/** A value of a fact that is valid from a given time. It can end only values of the same `series`. */
export interface DatedValue {
  readonly from: number;
  readonly object: string | null;
  readonly series: string;
}

export function datedValues(facts: readonly memory.EngramRecord[]): readonly DatedValue[] {
  return facts.flatMap((fact) =>
    fact.validFrom === null ? [] : { from: fact.validFrom, object: fact.object, series: seriesKey(fact) },
  );
}

/**
 * Returns the fact with `validTo` set just before the next different value in `starts`. A fact without `validFrom` counts as
 * valid from when it was learned. A fact that has its own `validTo` is returned unchanged.
 */
export function withDerivedEnd(starts: readonly DatedValue[], fact: memory.EngramRecord): memory.EngramRecord {
  if (starts.length === 0 || fact.validTo !== null) return fact;
  const since = fact.validFrom ?? fact.at;
  const series = seriesKey(fact);
  const later = starts.filter((one) => one.from > since && one.object !== fact.object && one.series === series);
  return later.length === 0 ? fact : { ...fact, validTo: Math.min(...later.map(({ from }) => from)) - 1 };
}

/**
 * Returns a key that is equal for facts that can end each other. They must have the same tags and the same author. Another
 * author's value opens a conflict instead, so that nobody can override a fact just by giving a later date. The author is ignored
 * in an instance scope, which belongs to a single conversation or end user.
 */
function seriesKey(fact: memory.EngramRecord): string {
  return (isInstanceScope(fact.scope) ? '' : fact.author) + tagsKey(fact);
}
