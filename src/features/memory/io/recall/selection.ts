/**
 * Decides which matching memories (`engram`) become recall results: applies the request's filters,
 * merges duplicates, and computes their confidence from the caller's trust in their authors.
 */
import { type memory, memoryMetadata } from '../../../../core/contracts/index.ts';
import { effectiveConfidence, type Assertion } from '../../../../core/trust/confidence.ts';

type MemoryRecord = memory.EngramRecord;

const COPIES_MAX = 32; // duplicates read per result, to find the authors that agree

export interface Result {
  /**
   * The memory that represents the result: the duplicate with the highest trust-weighted
   * confidence. The newest wins a tie.
   */
  readonly engram: MemoryRecord;
  /** All duplicates that pass the filters, including `engram`. */
  readonly copies: readonly MemoryRecord[];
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
   * Returns one result for a memory and its duplicates, or null if the request excludes them all.
   * If `isCounted` is true, such an exclusion is counted in `rejected`.
   */
  pick(duplicates: Iterable<MemoryRecord | null>, isCounted = true): Result | null {
    const assertions = new Map<string, Assertion>();
    const copies: MemoryRecord[] = [];
    let reason: string | null = null;
    for (const record of duplicates) {
      if (record === null || !this.#scopes.has(record.scope)) continue;
      // A `proposed` memory has not yet been agreed by the memory's consensus group.
      if (record.proposed && this.#search.isAgreedOnly === true) {
        reason ??= 'not agreed';
        continue;
      }
      const excluded = this.#exclusion(record);
      const assertion = this.#assertion(record);
      // Each author counts once, with their most confident duplicate. A duplicate that a filter
      // excludes still adds confidence, unless it is archived.
      const addsConfidence = !record.archived || excluded === null;
      if (
        addsConfidence &&
        assertion.confidence > (assertions.get(assertion.author)?.confidence ?? -1)
      ) {
        assertions.set(assertion.author, assertion);
      }
      if (excluded !== null) reason ??= excluded;
      else if (copies.push(record) === COPIES_MAX) break;
    }
    if (copies.length > 0) {
      const confidence = effectiveConfidence([...assertions.values()]);
      const { confidenceMin = 0 } = this.#search.request;
      const trustedConfidence = (record: MemoryRecord): number =>
        effectiveConfidence([this.#assertion(record)]);
      const engram = copies.reduce((best, each) =>
        (trustedConfidence(each) - trustedConfidence(best) || each.changed - best.changed) > 0
          ? each
          : best,
      );
      if (confidence >= confidenceMin) {
        return { engram, copies, confidence, authors: assertions.size };
      }
      reason = `below a confidence of ${confidenceMin}`;
    }
    if (reason !== null && isCounted) {
      this.rejected.set(reason, (this.rejected.get(reason) ?? 0) + 1);
    }
    return null;
  }

  #exclusion(record: MemoryRecord): string | null {
    const { request, now } = this.#search;
    const { validAt = now, since = 0, until = Infinity } = request;
    if (record.archived && request.archived !== true) return 'archived';
    if (record.expires !== null && record.expires <= now) return 'expired';
    if (request.types?.includes(record.type) === false) return 'of another type';
    if (request.status?.includes(record.status) === false) {
      return `not ${request.status.join(' or ')}`;
    }
    if (request.authors?.includes(record.author) === false) return 'by another author';
    if (request.filter !== undefined && !memoryMetadata.matches(request.filter, record.metadata)) {
      return 'excluded by the filter';
    }
    if (record.at < since || record.at > until) return 'outside the time range';
    const hasEnded = (record.validTo ?? Infinity) < validAt;
    if (!hasEnded && (record.validFrom ?? 0) <= validAt) return null;
    if (request.validAt !== undefined) return 'not valid at the requested time';
    return hasEnded ? 'out of date (replaced or ended)' : 'not valid yet';
  }

  /**
   * Returns what this memory contributes to a result's confidence: the author's own confidence,
   * capped by the reliability of the memory's sources (`authority`), and the caller's trust in the
   * author. All values are in thousandths.
   */
  #assertion({ author, confidence, authority }: MemoryRecord): Assertion {
    const { trust } = this.#search;
    return {
      author,
      confidence: Math.min(confidence, authority),
      authority,
      trust: trust[author] ?? trust['*'] ?? 1000,
    };
  }
}
