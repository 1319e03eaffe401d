/**
 * The activity `memory.recall`: finds memories by keywords, semantic similarity and links, and
 * explains each result. The answer includes `gaps`: notes that say what was not found or not
 * searched, and why. The activity reads committed memories (`engram`) and writes none.
 *
 * `Ranking` orders the keyword matches, and `Selection` applies the request's filters and merges
 * duplicates. Duplicates have the same `content` hash.
 */
import type { memory } from '../../../../core/contracts/index.ts';
import { truncate } from '../../../../core/kernel/truncate.ts';
import { duplicateHash } from './document.ts';
import {
  type Explained,
  type Scored,
  formatWordList,
  formatResult,
  WHY_CHARS_MAX,
} from './explain.ts';
import { fuseRanks, fuseScores } from './fusion.ts';
import type { Entry, IndexFile } from './index-file.ts';
import { findMatches, filterExpression } from './matches.ts';
import type { MemoryIndex } from './memory-index.ts';
import { type Ranked, type Rerank, RERANK_COUNT, rerankResults } from './rerank.ts';
import { type Candidate, previousTurn, Ranking } from './scoring.ts';
import { Selection } from './selection.ts';
import { askSimilar, type Similar, type SimilarResult } from './similar.ts';

const RESULTS_MAX = 100;
const READ_MAX = 5000; // the most records read while looking for results that pass the filters
// The most results to keep when several tie with the last one; confidence then decides their order.
const TIED_MAX = 64;
const FUSED_MIN = 60; // at least this many keyword matches are merged with the semantic ranking
/**
 * Similarities, in standard deviations above that of unrelated text. Below the first, a memory is a
 * result only if it matches a keyword. Below the second, `why` calls it weakly similar.
 */
const SIMILAR_MIN = 2.5;
const CLEARLY_SIMILAR_MIN = 3.5;
const LINKED_MAX = 200;
const NEWEST_PAGE = 128;
const GAPS_MAX = 16;

interface WordResult extends Scored {
  readonly evidence: number;
  readonly row: number;
}

/**
 * Runs a recall. `similar` is the optional semantic search, and `rerank` an optional model that
 * reorders the best results.
 */
export async function recall(
  index: MemoryIndex,
  search: memory.RecallSearch,
  similar?: Similar,
  rerank?: Rerank,
): Promise<memory.Recalled> {
  const { text = '', limit = 20 } = search.request;
  const isSemantic = similar !== undefined && text.trim() !== '';
  const semantic = isSemantic
    ? await askSimilar(similar, text, search.scopes, limit, await buildFilter(index, search))
    : { ids: [], gaps: [] };
  const read = <T>(use: (search: Search) => T): Promise<T> =>
    index.read((file) => use(new Search(index, file, search)));
  if (rerank === undefined || text.trim() === '') {
    return read((searcher) => searcher.answer(searcher.rank(semantic, limit)));
  }
  const [ranked, previous] = await read((searcher) => {
    const first = searcher.rank(semantic, Math.max(limit, RERANK_COUNT));
    return [
      first,
      first.results.slice(0, RERANK_COUNT).map(({ engram }) => searcher.previousText(engram)),
    ] as const;
  });
  const { results, gaps } = await rerankResults(rerank, text, ranked, previous);
  // Filter again, because a memory may have been erased while the reranker ran.
  return read((searcher) =>
    searcher.answer({
      results: results.filter(({ engram }) => index.readRecord(engram.id) !== null),
      gaps,
    }),
  );
}

/**
 * Returns a predicate for whether a memory passes the request's filters. The tag filter usually
 * excludes the most memories, so it is checked first, using the index alone.
 */
async function buildFilter(
  index: MemoryIndex,
  search: memory.RecallSearch,
): Promise<(id: string) => boolean> {
  const { tags } = search.request;
  const withTags = (file: IndexFile): readonly Entry[] =>
    file.entriesAt(
      file.rows(
        `${filterExpression('tag', tags!)} AND ${filterExpression('scope', search.scopes)}`,
      ),
    );
  const tagged =
    tags === undefined ? null : new Set((await index.read(withTags)).map(({ id }) => id));
  const selection = new Selection(search);
  return (id) =>
    tagged?.has(id) !== false && selection.pick([index.readRecord(id)], false) !== null;
}

class Search {
  readonly #index: MemoryIndex;
  readonly #file: IndexFile;
  readonly #search: memory.RecallSearch;
  readonly #selection: Selection;
  #recordsRead = 0;

  constructor(index: MemoryIndex, file: IndexFile, search: memory.RecallSearch) {
    this.#index = index;
    this.#file = file;
    this.#search = search;
    this.#selection = new Selection(search);
  }

  /**
   * Ranks the keyword matches, merges them with the result of the semantic search (`near`), and
   * collects the gaps.
   */
  rank(near: SimilarResult, limit: number): Ranked {
    const { request, scopes, now } = this.#search;
    const { text = '', tags } = request;
    const matches = findMatches(this.#file, { text, scopes, tags, now });
    const ranking =
      matches === null
        ? null
        : new Ranking(this.#file, matches, (id) => this.#index.readRecord(id));
    const byWords = this.#select(
      ranking,
      near.ids.length === 0 ? limit : Math.max(limit, FUSED_MIN),
    );
    const isTruncated = this.#recordsRead >= READ_MAX && byWords.length < limit;
    const results = (near.ids.length === 0 ? byWords : this.#fused(byWords, near, ranking)).slice(
      0,
      limit,
    );
    const gaps = [...near.gaps];
    // If there are semantic results, say "contains", because a memory without the word may still
    // match by meaning.
    const gapPrefix =
      near.ids.length === 0 || results.length === 0 ? 'no memory matches' : 'no memory contains';
    if (matches !== null && matches.unknown.length > 0) {
      gaps.push(`${gapPrefix} ${formatWordList(matches.unknown)}`);
    }
    for (const [reason, count] of this.#selection.rejected) {
      gaps.push(
        `${count} more ${count === 1 ? 'memory matches but is' : 'memories match but are'} ${reason}`,
      );
    }
    if (isTruncated) {
      gaps.push(
        `only the best ${READ_MAX} matches were checked against the filters: add a more specific word`,
      );
    }
    if (gaps.length === 0 && results.length === 0) gaps.push(this.#nothingFound());
    return { results, gaps };
  }

  /**
   * The text of the turn before this one in its conversation. It is empty if there is none, or if
   * the request excludes it.
   */
  previousText(record: memory.EngramRecord): string {
    return (
      this.#selection.pick([previousTurn(record, (id) => this.#readIfTagged(id))], false)?.engram
        .text ?? ''
    );
  }

  /** Formats the best results, followed by the memories that are linked to them. */
  answer({ results, gaps }: Ranked): memory.Recalled {
    const { limit = 20, hops = 0 } = this.#search.request;
    const best = results.slice(0, limit);
    const linked = this.#linked(best, hops).slice(
      0,
      Math.max(limit - best.length, Math.ceil(limit / 4)),
    );
    const found = [...best, ...linked]
      .slice(0, RESULTS_MAX)
      .map((each) => formatResult(each, this.#search.now));
    return { found, gaps: gaps.slice(0, GAPS_MAX).map((gap) => truncate(gap, WHY_CHARS_MAX)) };
  }

  /**
   * Returns the best matches that pass the filters or, if the query has no keywords, the newest
   * memories.
   */
  #select(ranking: Ranking | null, wanted: number): readonly WordResult[] {
    const results = new Map<number, WordResult>();
    let lowest = Infinity;
    for (const { entries, score, evidence } of ranking?.candidates() ?? this.#newest()) {
      const isFull = results.size >= wanted && (score < lowest || results.size >= TIED_MAX);
      if (isFull || this.#recordsRead >= READ_MAX) break;
      const { content, row } = entries[0]!;
      const result = results.has(content) ? null : this.#selection.pick(this.#records(entries));
      if (result === null) continue;
      const why =
        ranking === null ? 'newest' : `matches ${formatWordList(ranking.keywordsAt(row))}`;
      results.set(content, { ...result, score, evidence, row, why: [why] });
      lowest = Math.min(lowest, score);
    }
    return [...results.values()].toSorted(
      (a, b) =>
        b.score - a.score || b.confidence - a.confidence || b.engram.changed - a.engram.changed,
    );
  }

  *#newest(): Generator<Candidate, void> {
    const { request, scopes } = this.#search;
    const tagged = request.tags === undefined ? null : filterExpression('tag', request.tags);
    for (let after: Entry | null = null, score = 0; ;) {
      const page = this.#file.newest(scopes, tagged, after, NEWEST_PAGE);
      const groups = new Map<number, Entry[]>();
      for (const entry of page) {
        groups.set(entry.content, [...(groups.get(entry.content) ?? []), entry]);
      }
      for (const entries of groups.values()) yield { entries, score: score--, evidence: 0 };
      if (page.length < NEWEST_PAGE) return;
      after = page.at(-1)!;
    }
  }

  *#records(entries: readonly Entry[]): Generator<memory.EngramRecord | null, void> {
    for (const { id } of entries) {
      // A metadata filter must miss no match, so it has no limit.
      if (this.#search.request.filter === undefined && this.#recordsRead++ >= READ_MAX) return;
      yield this.#readIfTagged(id);
    }
  }

  #readIfTagged(id: string): memory.EngramRecord | null {
    const entry = this.#index.readRecord(id);
    return this.#search.request.tags?.some((tag) => entry?.tags.includes(tag)) === false
      ? null
      : entry;
  }

  /** Merges the keyword results with those of the semantic search into one ranking. */
  #fused(
    byWords: readonly WordResult[],
    { ids, scores }: SimilarResult,
    ranking: Ranking | null,
  ): readonly Scored[] {
    const matches = new Map(byWords.map((each) => [duplicateHash(each.engram), each]));
    const results = new Map<number, Explained>(matches);
    const similarities = new Map<number, number>();
    for (const [i, id] of ids.entries()) {
      const entry = this.#readIfTagged(id);
      if (entry === null || !this.#search.scopes.includes(entry.scope)) continue;
      const content = duplicateHash(entry);
      const similarity = scores?.[i] ?? CLEARLY_SIMILAR_MIN;
      const known = matches.get(content);
      const result =
        known ?? (similarity < SIMILAR_MIN ? null : this.#selection.pick([entry], false));
      if (result === null || similarities.has(content)) continue;
      similarities.set(content, similarity);
      if (similarity < SIMILAR_MIN) continue;
      const why =
        similarity < CLEARLY_SIMILAR_MIN ? 'semantically similar (weakly)' : 'semantically similar';
      results.set(content, { ...result, why: [...(known?.why ?? []), why] });
    }
    const evidence = new Map(Array.from(matches, ([content, match]) => [content, match.evidence]));
    const coverage = byWords[0] === undefined ? 0 : (ranking?.coverageAt(byWords[0].row) ?? 0);
    // A match that the semantic search did not return is less similar than all that it did, or has
    // no vector yet.
    const fused =
      scores === undefined
        ? fuseRanks([...matches.keys()], [...similarities.keys()], coverage)
        : fuseScores(evidence, similarities, Math.min(...scores), ranking?.queryWeight || 1);
    return Array.from(fused, ([content, score]) => ({ ...results.get(content)!, score })).toSorted(
      (a, b) => b.score - a.score,
    );
  }

  /** Follows links from the results in both directions for up to `hops` steps, nearest first. */
  #linked(from: readonly Explained[], hops: number): readonly Explained[] {
    const seen = new Set(hops === 0 ? [] : from.map(({ engram }) => duplicateHash(engram)));
    const linked: Explained[] = [];
    let frontier = from;
    for (let hop = 0; hop < hops && frontier.length > 0; hop++) {
      const start = linked.length;
      for (const [entry, why] of this.#linkedRecords(frontier.flatMap(({ copies }) => copies))) {
        const result = seen.has(duplicateHash(entry)) ? null : this.#selection.pick([entry], false);
        if (result === null) continue;
        seen.add(duplicateHash(entry));
        if (linked.push({ ...result, why: [why] }) >= RESULTS_MAX) return linked;
      }
      frontier = linked.slice(start);
    }
    return linked;
  }

  *#linkedRecords(
    records: readonly memory.EngramRecord[],
  ): Generator<readonly [memory.EngramRecord, string], void> {
    for (const { text, links } of records) {
      for (const { kind, to } of links) {
        const target = this.#readIfTagged(to);
        if (target !== null) yield [target, `is pointed to by "${truncate(text, 60)}" (${kind})`];
      }
    }
    const texts = new Map(records.map(({ id, text }) => [id, text]));
    const rows = this.#file.rows(
      `${filterExpression('link', [...texts.keys()])} AND ${filterExpression('scope', this.#search.scopes)}`,
    );
    for (const { id } of this.#file.entriesAt(rows.slice(-LINKED_MAX).toReversed())) {
      const source = this.#readIfTagged(id);
      const link = source?.links.find(({ to }) => texts.has(to));
      if (link !== undefined) {
        yield [source!, `points to "${truncate(texts.get(link.to)!, 60)}" (${link.kind})`];
      }
    }
  }

  #nothingFound(): string {
    const { request, scopes } = this.#search;
    const where = scopes.join(', ');
    if (request.tags !== undefined) {
      return `no memory in ${where} with the tag ${formatWordList(request.tags)} matches`;
    }
    return this.#file.corpus(scopes).entries === 0
      ? `there are no memories in ${where}`
      : `no memory in ${where} matches`;
  }
}
