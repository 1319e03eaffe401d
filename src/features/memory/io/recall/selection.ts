/**
 * Decides which matching memories (`engram`) become recall results: applies the request's filters, merges duplicates, and
 * computes their confidence from the caller's trust in their authors.
 */
import type { memory } from '../../../../core/contracts/index.ts';
import { effectiveConfidence, type Word } from '../../trust/index.ts';

type Engram = memory.EngramRecord;

const COPIES_MAX = 32; // duplicates read per result, to find the authors that agree

export interface Result {
  /** The duplicate with the highest trusted confidence, or the newest of equals. */
  readonly engram: Engram;
  readonly copies: readonly Engram[];
  /** The combined confidence of all authors, weighted by the caller's trust, in thousandths. */
  readonly confidence: number;
  readonly authors: number;
}

export class Selection {
  /** How many memories were excluded, by reason. */
  readonly rejected: Map<string, number> = new Map();
  readonly #search: memory.RecallSearch;
  readonly #scopes: ReadonlySet<string>;

  constructor(search: memory.RecallSearch) {
    this.#search = search;
    this.#scopes = new Set(search.scopes);
  }

  /**
   * Returns one result for a memory and its duplicates, or null if the request excludes them all. `isCounted` adds an exclusion
   * to `rejected`.
   */
  pick(duplicates: Iterable<Engram | null>, isCounted = true): Result | null {
    const words = new Map<string, Word>();
    const copies: Engram[] = [];
    let reason: string | null = null;
    for (const engram of duplicates) {
      if (engram === null || !this.#scopes.has(engram.scope)) continue;
      if (engram.proposed && this.#search.isAgreedOnly === true) {
        reason ??= 'not agreed';
        continue;
      }
      const excluded = this.#exclusion(engram);
      const word = this.#wordOf(engram);
      const isHeard = !engram.archived || excluded === null;
      if (isHeard && word.confidence > (words.get(word.author)?.confidence ?? -1)) words.set(word.author, word);
      if (excluded !== null) reason ??= excluded;
      else if (copies.push(engram) === COPIES_MAX) break;
    }
    if (copies.length > 0) {
      const confidence = effectiveConfidence([...words.values()]);
      const { confidenceMin = 0 } = this.#search.request;
      const worth = (engram: Engram): number => effectiveConfidence([this.#wordOf(engram)]);
      const engram = copies.reduce((best, each) =>
        (worth(each) - worth(best) || each.changed - best.changed) > 0 ? each : best,
      );
      if (confidence >= confidenceMin) return { engram, copies, confidence, authors: words.size };
      reason = `below a confidence of ${confidenceMin}`;
    }
    if (reason !== null && isCounted) this.rejected.set(reason, (this.rejected.get(reason) ?? 0) + 1);
    return null;
  }

  #exclusion(engram: Engram): string | null {
    const { request, now } = this.#search;
    const { validAt = now, since = 0, until = Infinity } = request;
    if (engram.archived && request.archived !== true) return 'archived';
    if (engram.expires !== null && engram.expires <= now) return 'expired';
    if (request.types?.includes(engram.type) === false) return 'of another type';
    if (request.status?.includes(engram.status) === false) return `not ${request.status.join(' or ')}`;
    if (request.authors?.includes(engram.author) === false) return 'by another author';
    if (engram.at < since || engram.at > until) return 'outside the time range';
    return (engram.validFrom ?? 0) > validAt || (engram.validTo ?? Infinity) < validAt ? 'not valid at that time' : null;
  }

  /**
   * Returns the author's assertion: its confidence, capped by the authority of its sources, and the caller's trust in the author.
   */
  #wordOf({ author, confidence, authority }: Engram): Word {
    const { trust } = this.#search;
    return { author, confidence: Math.min(confidence, authority), authority, trust: trust[author] ?? trust['*'] ?? 1000 };
  }
}
