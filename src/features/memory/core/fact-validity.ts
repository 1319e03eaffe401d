/**
 * Derives when a fact stops being valid: a different value with a later `validFrom` ends the earlier ones. The end date is
 * derived instead of stored, so that all replicas agree on it and erasing the later value undoes it.
 */
import type { memory } from '../../../core/contracts/index.ts';
import { isInstanceScope } from './access.ts';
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
 * Returns the fact with `validTo` set just before the next different value starts. A fact without `validFrom` counts from when it
 * was learned. One with its own `validTo` is unchanged.
 */
export function withDerivedEnd(starts: readonly DatedValue[], fact: memory.EngramRecord): memory.EngramRecord {
  if (starts.length === 0 || fact.validTo !== null) return fact;
  const [since, series] = [fact.validFrom ?? fact.at, seriesKey(fact)];
  const later = starts.filter((one) => one.from > since && one.object !== fact.object && one.series === series);
  return later.length === 0 ? fact : { ...fact, validTo: Math.min(...later.map(({ from }) => from)) - 1 };
}

/**
 * Returns the key of the facts that can end each other: those with the same tags and, outside an instance scope, the same author.
 * Another author's value is a conflict instead, so that a later date cannot override it.
 */
function seriesKey(fact: memory.EngramRecord): string {
  return (isInstanceScope(fact.scope) ? '' : fact.author) + tagsKey(fact);
}
