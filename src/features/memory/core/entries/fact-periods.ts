/**
 * Tracks which memories of one scope end which others: by a later value of the same fact
 * (`fact-order.ts`), or by naming them in `replaces`. The periods are derived instead of stored, so
 * that replicas with the same operations agree on them, and so that erasing the later memory makes
 * the earlier one valid again.
 */
import type { memory } from '../../../../core/contracts/index.ts';
import { compareStamps, type HybridStamp } from '../../../../core/structures/hybrid-clock.ts';
import { LargeMap } from '../../../../core/structures/large-map.ts';
import { isInstanceScope, isUserScope } from '../sharing/access.ts';
import { factKey } from './conflicts.ts';
import { hasValue, replacedIds } from './fact-fields.ts';
import { derivePeriods, type Period, type Statement, type Succession } from './fact-order.ts';
import { isTimeOfStatement } from '../../../../migrations/features/memory/core/entries/fact-validity.ts';

const ALL_SEEN: HybridStamp = { ms: Infinity, count: 0 };

type Fact = Pick<
  memory.EngramRecord,
  'scope' | 'author' | 'subject' | 'relation' | 'object' | 'tags'
>;

/**
 * The values that can end each other. `marked` has those with a `succession`, without which nothing
 * is derived.
 */
interface Series {
  readonly statements: Map<string, Statement & { readonly owner: string }>;
  readonly marked: Set<string>;
  periods: ReadonlyMap<string, Period>;
}

/** A memory that replaces others from `start` on. */
interface Replacement {
  readonly targets: readonly string[];
  readonly owner: string;
  readonly start: number;
}

export class FactPeriods {
  readonly #functional: ReadonlySet<string>;
  readonly #series: LargeMap<string, Series> = new LargeMap();
  readonly #seriesKeyById: LargeMap<string, string> = new LargeMap();
  readonly #replacements: LargeMap<string, Replacement> = new LargeMap();
  readonly #replacementsByTarget: LargeMap<string, Set<Replacement>> = new LargeMap();
  readonly #staleSeries = new Set<Series>();
  readonly #changed = new Set<string>();
  /** Whether any memory has a `succession` or replaces another. Otherwise nothing is derived. */
  isInUse = false;

  constructor(functional: ReadonlySet<string>) {
    this.#functional = functional;
  }

  /**
   * Adds or updates a memory. `entry` must not have derived periods, and `stamp` is the time of its
   * creation.
   */
  set(entry: memory.EngramRecord, stamp: HybridStamp, stored: Succession): void {
    const { id, at, validFrom, validTo, object, relation } = entry;
    this.delete(id);
    if (entry.archived) return;
    const owner = ownerKey(entry);
    const targets = replacedIds(entry).filter((target) => target !== id);
    this.isInUse ||= stored !== null || targets.length > 0;
    if (targets.length > 0) {
      const replacement = { targets, owner, start: validFrom ?? at };
      this.#replacements.set(id, replacement);
      for (const target of targets) {
        this.#replacementsByTarget.set(
          target,
          (this.#replacementsByTarget.get(target) ?? new Set()).add(replacement),
        );
        this.#markChanged(target);
      }
    }
    if (!hasValue(entry) || entry.type === 'procedural') return;
    const key = seriesKey(entry);
    const series: Series = this.#series.get(key) ?? {
      statements: new Map(),
      marked: new Set(),
      periods: new Map(),
    };
    // One user's statements are in sequence, even if they reach different nodes of a cluster.
    const succession =
      stored !== null && typeof stored === 'object' && isUserScope(entry.scope) ? ALL_SEEN : stored;
    const date = stored === null && isTimeOfStatement(entry) ? null : validFrom;
    const isFunctional = this.isFunctional(relation);
    series.statements.set(id, {
      id,
      object: object!,
      at,
      stamp,
      validFrom,
      validTo,
      date,
      isFunctional,
      succession,
      owner,
    });
    if (stored !== null) series.marked.add(id);
    this.#series.set(key, series);
    this.#seriesKeyById.set(id, key);
    this.#staleSeries.add(series);
  }

  delete(id: string): void {
    const replacement = this.#replacements.get(id);
    this.#replacements.delete(id);
    for (const target of replacement?.targets ?? []) {
      const others = this.#replacementsByTarget.get(target);
      others?.delete(replacement!);
      if (others?.size === 0) this.#replacementsByTarget.delete(target);
      this.#markChanged(target);
    }
    const series = this.#findSeries(id);
    if (series === undefined) return;
    series.statements.delete(id);
    series.marked.delete(id);
    if (series.statements.size === 0) this.#series.delete(this.#seriesKeyById.get(id)!);
    this.#seriesKeyById.delete(id);
    this.#staleSeries.add(series);
  }

  /**
   * Derives the periods that `set` and `delete` have made stale, and returns the ids of the
   * memories that this may change.
   */
  update(): readonly string[] {
    for (const series of this.#staleSeries) {
      const before = series.periods;
      const statements = series.marked.size === 0 ? [] : [...series.statements.values()];
      // A value that was replaced before its date never held, so it ends no other.
      series.periods = derivePeriods(
        statements.map((one) =>
          this.#replacedAt(one.id, one.owner) <= (one.date ?? -1)
            ? { ...one, succession: false }
            : one,
        ),
      );
      for (const id of [...before.keys(), ...series.periods.keys()]) {
        const old = before.get(id);
        const current = series.periods.get(id);
        if (old?.from !== current?.from || old?.to !== current?.to) this.#changed.add(id);
      }
    }
    const changed = [...this.#changed];
    this.#staleSeries.clear();
    this.#changed.clear();
    return changed;
  }

  /** Returns the entry with the period that the last `update` derived. */
  apply(entry: memory.EngramRecord): memory.EngramRecord {
    if (!this.isInUse) return entry;
    const { id } = entry;
    const period = this.#findSeries(id)?.periods.get(id);
    const validFrom = entry.validFrom ?? this.#replacements.get(id)?.start ?? period?.from ?? null;
    const replaced = Math.max(0, this.#replacedAt(id, ownerKey(entry)) - 1);
    const end = Math.min(entry.validTo ?? Infinity, period?.to ?? Infinity, replaced);
    const validTo = end === Infinity ? null : end;
    return validFrom === entry.validFrom && validTo === entry.validTo
      ? entry
      : { ...entry, validFrom, validTo };
  }

  /** Whether the relation has one value at a time. */
  isFunctional(relation: string | null): boolean {
    return relation !== null && this.#functional.has(relation);
  }

  /** Whether the fact has a `succession`. */
  isMarked(id: string): boolean {
    return this.#findSeries(id)?.marked.has(id) === true;
  }

  /** Returns the timestamp of the newest value that this fact could end. */
  newestStamp(fact: Fact): HybridStamp {
    let newest: HybridStamp = { ms: 0, count: 0 };
    for (const { stamp } of this.#series.get(seriesKey(fact))?.statements.values() ?? []) {
      if (compareStamps(stamp, newest) > 0) newest = stamp;
    }
    return newest;
  }

  #replacedAt(id: string, owner: string): number {
    let earliest = Infinity;
    for (const each of this.#replacementsByTarget.get(id) ?? []) {
      if (each.owner === owner) earliest = Math.min(earliest, each.start);
    }
    return earliest;
  }

  #markChanged(id: string): void {
    this.#changed.add(id);
    const series = this.#findSeries(id);
    if (series !== undefined) this.#staleSeries.add(series);
  }

  #findSeries(id: string): Series | undefined {
    const key = this.#seriesKeyById.get(id);
    return key === undefined ? undefined : this.#series.get(key);
  }
}

/**
 * Returns a key that is equal for memories of one scope that may end each other. Nobody can end
 * what another author says, except in an instance scope, which belongs to a single conversation or
 * end user.
 */
export function ownerKey({ scope, author }: Pick<Fact, 'scope' | 'author'>): string {
  return isInstanceScope(scope) ? scope : `${scope} ${author}`;
}

/**
 * Tags may tell people or projects apart, so they must be equal. The conversations of one user are
 * about the same person.
 */
function seriesKey(fact: Fact): string {
  const tags = isUserScope(fact.scope)
    ? fact.tags.filter((tag) => !tag.startsWith('conversation:'))
    : fact.tags;
  return JSON.stringify([
    ownerKey(fact),
    factKey(fact.subject ?? '', fact.relation ?? ''),
    [...new Set(tags)].toSorted(),
  ]);
}
