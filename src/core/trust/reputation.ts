/**
 * Scores the reliability of the authors of memories. In this file, a *claim* is a memory that an
 * author wrote, and a *verdict* (`Evidence`) is another agent's finding that the claim is true or
 * false.
 *
 *   score = initial + sum over verdicts of decay^age x (boost or -penalty)      clamped to 0..1000
 *
 * Age is counted in whole *buckets*: time intervals of a configured length, such as a day. As
 * verdicts age, the score returns to its initial value.
 *
 * A score depends only on the set of verdicts and the time. Replicas with the same verdicts
 * therefore agree, whatever their order of arrival, as long as there are at most `VERDICTS_MAX`.
 */
import type { memory } from '../contracts/index.ts';
import type { Millis } from '../kernel/index.ts';
import { LargeMap } from '../structures/large-map.ts';

/** A verdict: `rater` checked the claim of `author`, and found it true (`holds`) or false. */
export interface Evidence {
  readonly rater: string;
  readonly author: string;
  readonly claim: string;
  /** The claim's scope. The verdict counts only for readers of that scope. */
  readonly scope: string;
  readonly holds: boolean;
  readonly at: Millis;
}

type Rules = Extract<memory.TrustRules, { readonly model: 'reputation' }>;

// Beyond this the oldest verdict is dropped, so scoring takes at most about a millisecond.
const VERDICTS_MAX = 10_000;
// Counters are cached for this many bucket lengths; each federation can configure its own.
const BUCKETS_MAX = 8;

/** The numbers of positive and negative verdicts on one author, in one scope and time bucket. */
interface Counter {
  readonly scope: string;
  /** The index of the time bucket. */
  readonly at: number;
  holds: number;
  fails: number;
}

/**
 * Maintains counters as evidence is added and removed, so that scoring takes one step per time
 * bucket instead of one per verdict. Verdicts on one's own claims are ignored, and only a rater's
 * latest verdict on a claim counts.
 */
export class Reputation {
  /**
   * Groups of verdicts, each a map by verdict id. A group holds one rater's verdicts on one claim
   * of one author.
   */
  readonly #verdicts: LargeMap<string, Map<string, Evidence>> = new LargeMap();
  /**
   * For each verdict id: the key of its group in `#verdicts` (`claim`), and its arrival number
   * (`turn`).
   */
  readonly #groupByVerdict: LargeMap<string, { readonly claim: string; readonly turn: number }> =
    new LargeMap();
  /** Verdict ids by arrival number, for dropping the oldest. No number in it is below `#oldest`. */
  readonly #idsByArrival: LargeMap<number, string> = new LargeMap();
  #oldest = 0;
  #next = 0;
  /** Counters by bucket length, then author, then bucket and scope. */
  readonly #counters: Map<Millis, Map<string, Map<string, Counter>>> = new Map();

  set(id: string, evidence: Evidence): void {
    this.delete(id);
    if (evidence.rater === evidence.author) return;
    const claim = [evidence.rater, evidence.author, evidence.claim].join('\n');
    this.#groupByVerdict.set(id, { claim, turn: this.#next });
    this.#idsByArrival.set(this.#next++, id);
    this.#updateGroup(claim, (verdicts) => verdicts.set(id, evidence));
    if (this.#groupByVerdict.size <= VERDICTS_MAX) return;
    while (!this.#idsByArrival.has(this.#oldest)) this.#oldest += 1;
    this.delete(this.#idsByArrival.get(this.#oldest)!);
  }

  delete(id: string): boolean {
    const known = this.#groupByVerdict.get(id);
    if (known === undefined) return false;
    this.#groupByVerdict.delete(id);
    this.#idsByArrival.delete(known.turn);
    this.#updateGroup(known.claim, (verdicts) => verdicts.delete(id));
    return true;
  }

  /**
   * Returns the score, in thousandths, of each author with evidence in `readable` scopes. All other
   * authors have the score `initial`.
   */
  scores(
    { initial, decay, boost, penalty, bucket }: Rules,
    now: Millis,
    readable: (scope: string) => boolean = () => true,
  ): ReadonlyMap<string, number> {
    const scores = new Map<string, number>();
    const currentBucket = Math.floor(now / bucket);
    for (const [author, buckets] of this.#countersFor(bucket)) {
      const visibleCounters = [...buckets.values()].filter(
        ({ at, scope }) => at <= currentBucket && readable(scope),
      );
      if (visibleCounters.length === 0) continue;
      let score = initial;
      for (const { at, holds, fails } of visibleCounters.toSorted(
        (a, b) => b.at - a.at || (a.scope < b.scope ? -1 : 1),
      )) {
        score += power(decay / 1000, currentBucket - at) * (holds * boost - fails * penalty);
      }
      scores.set(author, Math.round(Math.min(1000, Math.max(0, score))));
    }
    return scores;
  }

  /**
   * Modifies one group of verdicts, and updates the counters for the change in that group's latest
   * verdict.
   */
  #updateGroup(claim: string, change: (verdicts: Map<string, Evidence>) => void): void {
    const groupVerdicts = this.#verdicts.get(claim) ?? new Map<string, Evidence>();
    const before = latest(groupVerdicts.values());
    change(groupVerdicts);
    if (groupVerdicts.size === 0) this.#verdicts.delete(claim);
    else this.#verdicts.set(claim, groupVerdicts);
    const after = latest(groupVerdicts.values());
    for (const [bucket, counters] of this.#counters) {
      if (before !== null) adjustCounter(counters, bucket, before, -1);
      if (after !== null) adjustCounter(counters, bucket, after, 1);
    }
  }

  /** Returns the counters for a bucket length. The first call builds them in O(evidence) time. */
  #countersFor(bucket: Millis): ReadonlyMap<string, ReadonlyMap<string, Counter>> {
    const known = this.#counters.get(bucket);
    if (known !== undefined) return known;
    if (this.#counters.size >= BUCKETS_MAX) this.#counters.clear();
    const counters = new Map<string, Map<string, Counter>>();
    for (const claim of this.#verdicts.keys()) {
      adjustCounter(counters, bucket, latest(this.#verdicts.get(claim)!.values())!, 1);
    }
    this.#counters.set(bucket, counters);
    return counters;
  }
}

function latest(verdicts: Iterable<Evidence>): Evidence | null {
  let last: Evidence | null = null;
  for (const each of verdicts) {
    // On a tie, the negative verdict wins, so that every replica picks the same.
    if (last === null || each.at > last.at || (each.at === last.at && !each.holds)) last = each;
  }
  return last;
}

function adjustCounter(
  counters: Map<string, Map<string, Counter>>,
  bucket: Millis,
  evidence: Evidence,
  by: 1 | -1,
): void {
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

/** Exponentiation by squaring. Unlike `Math.pow`, it gives the same result on every machine. */
export function power(base: number, exponent: number): number {
  let result = 1;
  let square = base;
  for (let rest = exponent; rest > 0; rest = Math.floor(rest / 2)) {
    if (rest % 2 === 1) result *= square;
    square *= square;
  }
  return result;
}
