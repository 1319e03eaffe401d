/** A dated value of a fact ends the earlier ones. This is derived, not recorded, so that all replicas agree and an erasure undoes it. */
import type { memory } from '../../../core/contracts/index.ts';
import { isLocal } from './access.ts';
import { tagsOf } from './engram.ts';

/** A value of one fact that holds from a given time. */
export interface Start {
  readonly from: number;
  readonly object: string | null;
  readonly series: string;
}

export function startsOf(facts: readonly memory.EngramRecord[]): readonly Start[] {
  return facts.flatMap((fact) =>
    fact.validFrom === null ? [] : { from: fact.validFrom, object: fact.object, series: seriesOf(fact) },
  );
}

/** A fact without `validFrom` is known to have held when it was learned. One with its own `validTo` keeps it. */
export function endedBy(starts: readonly Start[], fact: memory.EngramRecord): memory.EngramRecord {
  if (starts.length === 0 || fact.validTo !== null) return fact;
  const [since, series] = [fact.validFrom ?? fact.at, seriesOf(fact)];
  const later = starts.filter((one) => one.from > since && one.object !== fact.object && one.series === series);
  return later.length === 0 ? fact : { ...fact, validTo: Math.min(...later.map(({ from }) => from)) - 1 };
}

/** In a shared scope, another author's value is a conflict: nobody may end what others say by giving a later date. */
function seriesOf(fact: memory.EngramRecord): string {
  return (isLocal(fact.scope) ? '' : fact.author) + tagsOf(fact);
}
