/**
 * Selects among the memories of one end user: those that matter most, and those that are the
 * history of a fact.
 */
import type { memory } from '../../../core/contracts/index.ts';
import { factKey } from '../core/entries/conflicts.ts';
import { hasValue, replacedIds } from '../core/entries/fact-fields.ts';

type Fact = memory.EngramRecord;

/**
 * Puts the important memories first. Within both groups the newest and the oldest alternate,
 * because people tend to state first what matters most.
 */
export function byPriority(records: readonly Fact[]): Fact[] {
  const { important = [], other = [] } = Object.groupBy(
    records.toSorted((a, b) => b.changed - a.changed),
    ({ metadata }) => (metadata?.['important'] === true ? 'important' : 'other'),
  );
  return [important, other].flatMap((group) =>
    group.map((_, i) => group.at(i % 2 === 0 ? i / 2 : -(i + 1) / 2)!),
  );
}

export function isCurrent({ archived, expires, validFrom, validTo }: Fact, now: number): boolean {
  return (
    !archived &&
    (expires ?? Infinity) > now &&
    (validFrom ?? 0) <= now &&
    now <= (validTo ?? Infinity)
  );
}

/**
 * Returns those of `ids` that are in `own`, with their duplicates and the facts that they have
 * ended, which would otherwise become current again. The history comes first, so that an
 * interrupted erasure finds the rest when it is repeated.
 */
export function withHistory(ids: readonly string[], own: readonly Fact[]): string[] {
  const found = new Set(own.filter(({ id }) => ids.includes(id)));
  for (const fact of found) for (const other of own) if (isInHistory(other, fact)) found.add(other);
  return Array.from(found, ({ id }) => id).toReversed();
}

function isInHistory(other: Fact, fact: Fact): boolean {
  if (wording(other) === wording(fact) || replacedIds(fact).includes(other.id)) return true;
  if (!hasValue(fact) || !hasValue(other)) return false;
  if (
    factKey(other.subject!, other.relation ?? '') !== factKey(fact.subject!, fact.relation ?? '')
  ) {
    return false;
  }
  return other.object === fact.object || (other.validTo ?? Infinity) < (fact.validFrom ?? fact.at);
}

function wording({ text }: Fact): string {
  return text.toLowerCase().replaceAll(/\s+/g, ' ').trim();
}
