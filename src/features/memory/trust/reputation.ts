/**
 * Reputation as counters of evidence. The evidence is a set, and the score a function of it and of a time: replicas that hold the
 * same evidence agree, in whatever order it came. Old evidence fades, and the score goes back to where everybody begins.
 *
 *   score = initial + sum over evidence of decay^age x (boost, or -penalty)      within 0..1000, age in whole buckets of time
 */
import type { memory } from '../../../core/contracts/index.ts';
import type { Millis } from '../../../core/kernel/index.ts';
import { LargeMap } from '../../../core/structures/index.ts';

/** Somebody checked what somebody said. */
export interface Evidence {
  readonly rater: string;
  readonly author: string;
  readonly claim: string;
  /** Where the claim stands: who may not read it does not hear what was found. */
  readonly scope: string;
  readonly holds: boolean;
  readonly at: Millis;
}

type Rules = Extract<memory.TrustRules, { readonly model: 'reputation' }>;

const VERDICTS_MAX = 10_000; // scored in a millisecond if each has a bucket of its own; the oldest has faded by then
const BUCKETS_MAX = 8; // lengths of buckets, as the federations of a host have them

interface Counter {
  readonly scope: string;
  /** The bucket of time. */
  readonly at: number;
  holds: number;
  fails: number;
}

/** Evidence as it comes and goes, counted as it does: a score costs as many steps as there are buckets of time with evidence, not as many
 *  as there are verdicts. Nobody testifies for himself, and each rater counts once for a claim: with the latest word. */
export class Reputation {
  /** Verdicts by rater, author and claim, each under its id. */
  readonly #words: LargeMap<string, Map<string, Evidence>> = new LargeMap();
  /** The claim that a verdict is about, by its id, and when it came among them. */
  readonly #claims: LargeMap<string, { readonly claim: string; readonly turn: number }> = new LargeMap();
  /** Their ids by that, from `#oldest` on. */
  readonly #came: LargeMap<number, string> = new LargeMap();
  #oldest = 0;
  #next = 0;
  /** By length of a bucket, author, and bucket with scope. */
  readonly #counters: Map<Millis, Map<string, Map<string, Counter>>> = new Map();

  set(id: string, evidence: Evidence): void {
    this.delete(id);
    if (evidence.rater === evidence.author) return;
    const claim = [evidence.rater, evidence.author, evidence.claim].join('\n');
    this.#claims.set(id, { claim, turn: this.#next });
    this.#came.set(this.#next++, id);
    this.#change(claim, (words) => words.set(id, evidence));
    if (this.#claims.size <= VERDICTS_MAX) return;
    while (!this.#came.has(this.#oldest)) this.#oldest += 1;
    this.delete(this.#came.get(this.#oldest)!);
  }

  delete(id: string): boolean {
    const known = this.#claims.get(id);
    if (known === undefined) return false;
    this.#claims.delete(id);
    this.#came.delete(known.turn);
    this.#change(known.claim, (words) => words.delete(id));
    return true;
  }

  /** In thousandths by author, for authors with evidence in scopes that are `readable`; all others are at `initial`. */
  scores(
    { initial, decay, boost, penalty, bucket }: Rules,
    now: Millis,
    readable: (scope: string) => boolean = () => true,
  ): ReadonlyMap<string, number> {
    const scores = new Map<string, number>();
    const today = Math.floor(now / bucket);
    for (const [author, buckets] of this.#countersOf(bucket)) {
      const counted = [...buckets.values()].filter(({ at, scope }) => at <= today && readable(scope));
      if (counted.length === 0) continue;
      let score = initial;
      for (const { at, holds, fails } of counted.toSorted((a, b) => b.at - a.at || (a.scope < b.scope ? -1 : 1))) {
        score += power(decay / 1000, today - at) * (holds * boost - fails * penalty);
      }
      scores.set(author, Math.round(Math.min(1000, Math.max(0, score))));
    }
    return scores;
  }

  #change(claim: string, change: (words: Map<string, Evidence>) => void): void {
    const words = this.#words.get(claim) ?? new Map<string, Evidence>();
    const before = latest(words.values());
    change(words);
    if (words.size === 0) this.#words.delete(claim);
    else this.#words.set(claim, words);
    const after = latest(words.values());
    for (const [bucket, counters] of this.#counters) {
      if (before !== null) count(counters, bucket, before, -1);
      if (after !== null) count(counters, bucket, after, 1);
    }
  }

  /** O(evidence) the first time. */
  #countersOf(bucket: Millis): ReadonlyMap<string, ReadonlyMap<string, Counter>> {
    const known = this.#counters.get(bucket);
    if (known !== undefined) return known;
    if (this.#counters.size >= BUCKETS_MAX) this.#counters.clear();
    const counters = new Map<string, Map<string, Counter>>();
    for (const claim of this.#words.keys()) count(counters, bucket, latest(this.#words.get(claim)!.values())!, 1);
    this.#counters.set(bucket, counters);
    return counters;
  }
}

function latest(words: Iterable<Evidence>): Evidence | null {
  let last: Evidence | null = null;
  for (const each of words) {
    // At the same instant the bad news counts, on every replica.
    if (last === null || each.at > last.at || (each.at === last.at && !each.holds)) last = each;
  }
  return last;
}

function count(counters: Map<string, Map<string, Counter>>, bucket: Millis, evidence: Evidence, by: 1 | -1): void {
  const { author, scope, holds } = evidence;
  const buckets = counters.get(author) ?? new Map<string, Counter>();
  const at = Math.floor(evidence.at / bucket);
  const key = `${at} ${scope}`;
  const counter = buckets.get(key) ?? { scope, at, holds: 0, fails: 0 };
  if (holds) counter.holds += by;
  else counter.fails += by;
  if (counter.holds + counter.fails > 0) buckets.set(key, counter);
  else buckets.delete(key);
  if (buckets.size > 0) counters.set(author, buckets);
  else counters.delete(author);
}

/** By squaring: the same on every machine, which `Math.pow` is not. */
export function power(base: number, exponent: number): number {
  let [result, square] = [1, base];
  for (let rest = exponent; rest > 0; rest = Math.floor(rest / 2)) {
    if (rest % 2 === 1) result *= square;
    square *= square;
  }
  return result;
}
