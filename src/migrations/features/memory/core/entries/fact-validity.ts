/**
 * Reads facts without a `succession`, as releases up to 0.3.0 signed them. For a functional
 * relation, a different value (`object`) with a later `validFrom` ends the earlier values. Copies
 * and imports store facts in the same form, so that they keep their status. `fact-periods.ts` has
 * the rules for all other facts.
 */
import type { memory } from '../../../../../core/contracts/index.ts';
import { isInstanceScope } from '../../../../../features/memory/core/sharing/access.ts';
import { tagsKey } from '../../../../../features/memory/core/entries/entry-derivation.ts';

const DAY_MS = 86_400_000;

/**
 * A value of a fact that is valid from a given time. It can end only values of the same `series`.
 */
export interface DatedValue {
  readonly from: number;
  readonly object: string | null;
  readonly series: string;
}

export function datedValues(facts: readonly memory.EngramRecord[]): readonly DatedValue[] {
  return facts.flatMap((fact) =>
    fact.validFrom === null
      ? []
      : { from: fact.validFrom, object: fact.object, series: seriesKey(fact) },
  );
}

/**
 * Returns the fact with `validTo` set just before the next different value in `starts`. A fact
 * without `validFrom` counts as valid from when it was learned. A fact that has its own `validTo`
 * is returned unchanged.
 */
export function withDerivedEnd(
  starts: readonly DatedValue[],
  fact: memory.EngramRecord,
): memory.EngramRecord {
  if (starts.length === 0 || fact.validTo !== null) return fact;
  const since = fact.validFrom ?? fact.at;
  const series = seriesKey(fact);
  const later = starts.filter(
    (one) => one.from > since && one.object !== fact.object && one.series === series,
  );
  return later.length === 0
    ? fact
    : { ...fact, validTo: Math.min(...later.map(({ from }) => from)) - 1 };
}

/**
 * Returns a key that is equal for facts that can end each other. They must have the same tags and
 * the same author. Another author's value opens a conflict instead, so that nobody can override a
 * fact just by giving a later date. The author is ignored in an instance scope, which belongs to a
 * single conversation or end user.
 */
function seriesKey(fact: memory.EngramRecord): string {
  return (isInstanceScope(fact.scope) ? '' : fact.author) + tagsKey(fact);
}

/**
 * Whether `validFrom` is only the time at which the fact was stated. An export writes the derived
 * start of an undated value there. `learnFacts` of earlier releases wrote the time of the message,
 * and a date from the model as midnight.
 */
export function isTimeOfStatement({
  validFrom,
  at,
  status,
  relation,
}: memory.EngramRecord): boolean {
  if (validFrom === null || validFrom % DAY_MS === 0) return false;
  return (
    validFrom === at ||
    (status === 'inferred' && relation === 'is' && Math.abs(at - validFrom) < DAY_MS)
  );
}
