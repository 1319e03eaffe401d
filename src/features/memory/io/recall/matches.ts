/**
 * Looks up the keywords of a recall query in the full-text index, and scores each occurrence with
 * BM25. A *row* is a memory's row id in the index. The row id also encodes the memory's approximate
 * length, as one of `LENGTH_CLASSES` classes.
 */
import { isStopWord } from '../../../../core/structures/stop-words.ts';
import { compoundsWith, splitCompound } from './compounds.ts';
import { FREQUENCIES, hourMark, filterMark, frequencyToken, TOPIC } from './document.ts';
import {
  matchAny,
  type Corpus,
  type IndexFile,
  LENGTH_CLASSES,
  approximateTermCount,
} from './index-file.ts';
import { type Keyword, parseKeywords, plainKeyword } from './keywords.ts';
import { type Period, findPeriod } from './periods.ts';
import { toIndexTerm } from './terms.ts';

/** BM25's term frequency saturation `k1`. */
const K1 = 1.2;
/**
 * BM25's length normalization `b`, which penalizes long texts. It moves from `B_SHORT` to `B_LONG`
 * as the average memory grows from `SHORT_TERMS` to `LONG_TERMS` terms. Among short memories, a
 * longer one usually has more information, so the penalty is mild. Among documents, it is more
 * often just wordy, as the usual value of 0.75 assumes.
 */
const B_SHORT = 0.4;
const B_LONG = 0.75;
const SHORT_TERMS = 40;
const LONG_TERMS = 120;
const COMPOUND_WEIGHT = 0.4;
const FALLBACK_WEIGHT = 0.7;
/**
 * Only this many keywords are also looked up inside compound words and as topics (see
 * `Matches.topics`). A longer query has enough exact matches.
 */
const EXPANDED_MAX = 48;
const HOUR_MS = 3_600_000;

/** Row ids in ascending order, each with a score. */
export interface Postings {
  readonly rows: readonly number[];
  readonly scores: readonly number[];
}

export interface Match extends Postings {
  readonly text: string;
  /** The inverse document frequency. */
  readonly rarity: number;
  /** The rows that have the keyword itself, as opposed to a variant of it. */
  readonly exact: readonly number[];
  /** Whether the keyword combines other keywords, as `e-mail` combines `e` and `mail`. */
  readonly isPhrase: boolean;
}

export interface Matches {
  readonly matches: readonly Match[];
  /** The keywords that no memory has. */
  readonly unknown: readonly string[];
  /** The rarity of a keyword that no memory has. */
  readonly rarityMax: number;
  /**
   * One list of rows for each keyword that is a topic of some memory. A memory's topics are its
   * author's name, its subject, and a leading label such as `postgres:`.
   */
  readonly topics: readonly (readonly number[])[];
  /** The rows that were learned in the period that the query names, such as "last week". */
  readonly dated: readonly number[];
}

export interface MatchRequest {
  readonly text: string;
  readonly scopes: readonly string[];
  readonly tags: readonly string[] | undefined;
  readonly now: number;
}

/** Returns the matches, or null if the query has no keywords. */
export function findMatches(file: IndexFile, request: MatchRequest): Matches | null {
  const keywords = parseKeywords(request.text);
  return keywords.length === 0
    ? null
    : new Lookup(file, request).run(keywords, findPeriod(request.text, request.now));
}

/**
 * Builds an FTS5 expression for the memories that have any of these scopes, tags or link targets.
 * With no names it uses the token `@`, which no memory has.
 */
export function filterExpression(kind: 'scope' | 'tag' | 'link', names: readonly string[]): string {
  return matchAny(names.length === 0 ? ['@'] : names.map((name) => filterMark(kind, name)));
}

/** Binary search for `row` in ascending `rows`. Returns its index, or -1. */
export function findRow(rows: readonly number[], row: number): number {
  for (let low = 0, high = rows.length - 1; low <= high;) {
    const middle = (low + high) >>> 1;
    if (rows[middle] === row) return middle;
    if (rows[middle]! < row) low = middle + 1;
    else high = middle - 1;
  }
  return -1;
}

class Lookup {
  readonly #file: IndexFile;
  readonly #corpus: Corpus;
  readonly #inScope: string;
  readonly #filter: string;

  constructor(file: IndexFile, { scopes, tags }: MatchRequest) {
    this.#file = file;
    this.#corpus = file.corpus(scopes);
    // No scope filter is needed if the searched scopes make up the whole index.
    this.#inScope = this.#corpus.isWhole ? '' : ` AND ${filterExpression('scope', scopes)}`;
    this.#filter =
      this.#inScope + (tags === undefined ? '' : ` AND ${filterExpression('tag', tags)}`);
  }

  run(keywords: readonly Keyword[], period: Period | null): Matches {
    const dated = period === null ? [] : this.#rows(hourFilter(period));
    const dateWords = new Set(
      dated.length === 0 ? [] : parseKeywords(period!.text).map(({ text }) => text),
    );
    const matches: Match[] = [];
    const unknown: string[] = [];
    const topics: (readonly number[])[] = [];
    for (const [i, keyword] of keywords.entries()) {
      const { text, word, isPhrase } = keyword;
      const found = this.#find(keyword, i < EXPANDED_MAX, 1);
      const topic =
        word === undefined || i >= EXPANDED_MAX
          ? []
          : this.#rows(matchAny([TOPIC + toIndexTerm(word)]));
      matches.push(...found);
      if (topic.length > 0) topics.push(topic);
      if (
        found.length + topic.length > 0 ||
        isPhrase === true ||
        dateWords.has(text) ||
        isStopWord(text)
      ) {
        continue;
      }
      if (!this.#isExcludedByTags(keyword)) unknown.push(text);
    }
    // If the query is only a date, every memory from that period matches.
    if (keywords.every(({ text }) => dateWords.has(text))) {
      matches.push({
        text: period!.text,
        rarity: 1,
        ...this.#postings(dated, 1, 1),
        exact: dated,
        isPhrase: false,
      });
    }
    // If `e-mail` matched `email`, do not report its pieces as unknown.
    const pieces = new Set(
      matches.flatMap(({ text, isPhrase }) => (isPhrase ? text.split(/['’.-]/) : [])),
    );
    return {
      matches,
      unknown: unknown.filter((text) => !pieces.has(text)),
      rarityMax: this.#rarity(0),
      topics,
      dated,
    };
  }

  /**
   * Returns the matches for one keyword, from the first of these that finds any:
   * 1. Its spellings (`forms`), and the compound words that contain it.
   * 2. Its `fallback` keywords.
   * 3. Its parts, if it is a compound word itself.
   *
   * Compound words are considered only if `isExpanded` is set.
   */
  #find(keyword: Keyword, isExpanded: boolean, weight: number): readonly Match[] {
    const { text, word, forms, fallback = [], isPhrase = false } = keyword;
    const lists = forms.map((form) => ({
      rows: this.#rows(form.match),
      weight: form.weight,
      count: 1,
    }));
    const exact = lists[0]!.rows;
    // The index stores no term counts. Instead it has a token for "at least `count` times", for
    // each count in `FREQUENCIES`.
    for (const count of word === undefined || exact.length === 0 ? [] : FREQUENCIES) {
      const rows = this.#rows(matchAny([frequencyToken(toIndexTerm(word!), count)]));
      if (rows.length === 0) break;
      lists.push({ rows, weight: 1, count });
    }
    const isSearched = (term: string): boolean =>
      this.#corpus.isWhole || this.#file.rows(matchAny([term]) + this.#inScope).length > 0;
    const compounds =
      word !== undefined && isExpanded ? compoundsWith(word, this.#file.longTerms, isSearched) : [];
    if (compounds.length > 0) {
      lists.push({ rows: this.#rows(matchAny(compounds)), weight: COMPOUND_WEIGHT, count: 1 });
    }
    const found = lists.filter(({ rows }) => rows.length > 0);
    if (found.length > 0) {
      const rarity = this.#rarity(found[0]!.rows.length);
      const postings = found.map((list) =>
        this.#postings(list.rows, rarity * weight * list.weight, list.count),
      );
      return [{ text, rarity, exact, isPhrase, ...postings.reduce(union) }];
    }
    const findAll = (others: readonly Keyword[]): readonly Match[] =>
      others.flatMap((other) => this.#find(other, isExpanded, weight * FALLBACK_WEIGHT));
    const fallbackMatches = findAll(fallback);
    if (fallbackMatches.length > 0 || word === undefined || !isExpanded) return fallbackMatches;
    const isKnown = (part: string): boolean =>
      !isStopWord(part) && this.#rows(matchAny([toIndexTerm(part)])).length > 0;
    return findAll(splitCompound(word, isKnown).map((part) => plainKeyword(part, part)));
  }

  /** Whether the keyword would match if the request had no tag filter. */
  #isExcludedByTags({ forms }: Keyword): boolean {
    return (
      this.#filter !== this.#inScope && this.#file.rows(forms[0]!.match + this.#inScope).length > 0
    );
  }

  #rows(match: string): readonly number[] {
    return this.#file.rows(match + this.#filter);
  }

  #rarity(count: number): number {
    return Math.log(1 + (Math.max(0, this.#corpus.entries - count) + 0.5) / (count + 0.5));
  }

  /** Computes the BM25 score of each row, for a term that occurs `count` times. */
  #postings(rows: readonly number[], weight: number, count: number): Postings {
    const { averageLength } = this.#corpus;
    const b =
      B_SHORT +
      (B_LONG - B_SHORT) *
        Math.min(1, Math.max(0, (averageLength - SHORT_TERMS) / (LONG_TERMS - SHORT_TERMS)));
    const byLength = Array.from({ length: LENGTH_CLASSES }, (_, row) => {
      const norm = 1 - b + (b * approximateTermCount(row)) / averageLength;
      return (weight * count * (K1 + 1)) / (count + K1 * norm);
    });
    return { rows, scores: rows.map((row) => byLength[row % LENGTH_CLASSES]!) };
  }
}

function hourFilter({ from, to }: Period): string {
  const first = Math.floor(from / HOUR_MS);
  return matchAny(
    Array.from({ length: Math.max(1, Math.ceil(to / HOUR_MS) - first) }, (_, i) =>
      hourMark(first + i),
    ),
  );
}

/** Merges two posting lists. A row that is in both keeps its higher score. */
function union(a: Postings, b: Postings): Postings {
  const rows: number[] = [];
  const scores: number[] = [];
  for (let i = 0, j = 0; i < a.rows.length || j < b.rows.length;) {
    const row = Math.min(a.rows[i] ?? Infinity, b.rows[j] ?? Infinity);
    rows.push(row);
    scores.push(
      Math.max(a.rows[i] === row ? a.scores[i++]! : 0, b.rows[j] === row ? b.scores[j++]! : 0),
    );
  }
  return { rows, scores };
}
