/**
 * Ranks the memories that match a keyword query. A memory's base score is the sum of its keyword
 * scores. Its context changes the order: it inherits score from its *neighbours*, the memories
 * written just before and after it in the same conversation, and it is boosted if the query names
 * its topic or its time. Context never adds a memory that has none of the keywords, and never lifts
 * a partial match above a memory that has all keywords.
 *
 * A `row` is a memory's row id in the search index, and `rowSerial` turns it into a dense array
 * index. An entry's `content` is a hash that is equal for duplicates.
 */
import type { memory } from '../../../../core/contracts/index.ts';
import { conversationKey } from './document.ts';
import { type Entry, type IndexFile, rowSerial } from './index-file.ts';
import { type Match, type Matches, findRow } from './matches.ts';

/**
 * Pairs of `[distance, share]`. The distance is the neighbour's offset in the author's log, and the
 * share is how much of the neighbour's keyword score a memory inherits. Earlier neighbours weigh
 * more, because a reply follows its topic.
 */
const NEIGHBOURS = [
  [-1, 0.7],
  [1, 0.5],
  [-2, 0.5],
  [2, 0.35],
] as const;
// A memory that has the keyword itself still gains at least this fraction of the inherited score.
const MIN_INHERITED_FRACTION = 0.1;
const NEIGHBOUR_MS = 30 * 60_000;
/** The boost if a keyword is the memory's author, subject or leading label. */
const TOPIC_FACTOR = 1.5;
/** The boost if the memory was learned in the period that the query names. */
const PERIOD_FACTOR = 2;
const BATCH = 64;
const CONTEXT_KEYWORDS_MAX = 32;
/**
 * For fast sorting, a score is quantized to `SCORE_STEPS` and packed into one number, above the 32
 * bits of the row id.
 */
const ROWS = 2 ** 32;
const SCORE_STEPS = 2 ** 19;
/** The raw score that is normalized to 0.5. */
const SCORE_MIDDLE = 16;

/** A matching memory, grouped with its duplicates. */
export interface Candidate {
  /** The best entry comes first. */
  readonly entries: readonly Entry[];
  readonly score: number;
  /**
   * The BM25 score with context. Unlike `score`, it is not bounded, and does not favour a memory
   * that has all keywords.
   */
  readonly evidence: number;
}

export class Ranking {
  readonly #file: IndexFile;
  readonly #matches: Matches;
  readonly #rarest: readonly Match[];
  /**
   * The sum of each memory's keyword scores. Like the next two arrays, it is indexed by
   * `rowSerial`.
   */
  readonly #keywordScores: Float32Array;
  /** Each memory's boost for topic and time. */
  readonly #boosts: Float32Array;
  /**
   * How many keywords each memory matches exactly. A complete match needs `#requiredCount` of them.
   */
  readonly #exactCounts: Uint16Array;
  readonly #rows: number[] = [];
  readonly #requiredCount: number;
  readonly #entries = new Map<string, Entry | null>();
  readonly #read: (id: string) => memory.EngramRecord | null;
  readonly #conversations = new Map<string, string | null>();

  constructor(file: IndexFile, matches: Matches, read: (id: string) => memory.EngramRecord | null) {
    this.#read = read;
    this.#file = file;
    this.#matches = matches;
    this.#rarest = matches.matches
      .toSorted((a, b) => b.rarity - a.rarity)
      .slice(0, CONTEXT_KEYWORDS_MAX);
    const size = rowSerial(file.lastRow) + 1;
    const own = (this.#keywordScores = new Float32Array(size));
    this.#boosts = new Float32Array(size).fill(1);
    this.#exactCounts = new Uint16Array(size);
    for (const { rows, scores, exact, isPhrase } of matches.matches) {
      for (let i = 0; i < rows.length; i++) {
        const serial = rowSerial(rows[i]!);
        if (own[serial] === 0) this.#rows.push(rows[i]!);
        own[serial]! += scores[i]!;
      }
      if (!isPhrase) for (const row of exact) this.#exactCounts[rowSerial(row)]! += 1;
    }
    this.#requiredCount = matches.matches.filter(({ isPhrase }) => !isPhrase).length;
    for (const rows of matches.topics) {
      for (const row of rows) this.#boosts[rowSerial(row)] = TOPIC_FACTOR;
    }
    for (const row of matches.dated) this.#boosts[rowSerial(row)]! *= PERIOD_FACTOR;
  }

  /**
   * Yields the candidates, best first. Context is looked up one batch at a time, so stopping early
   * saves most of the work.
   */
  *candidates(): Generator<Candidate, void> {
    const order = new Float64Array(
      this.#rows.map((row) => Math.floor(this.#score(row, 0) * SCORE_STEPS) * ROWS + row),
    ).toSorted();
    const seen = new Set<number>();
    for (let end = order.length; end > 0;) {
      const groups = new Map<number, Entry[]>();
      const add = (entry: Entry): void => {
        if (seen.has(entry.row) || this.#keywordScores[rowSerial(entry.row)] === 0) return;
        seen.add(entry.row);
        if (groups.get(entry.content)?.push(entry) === undefined) {
          groups.set(entry.content, [entry]);
        }
      };
      for (; end > 0 && groups.size < BATCH; end -= BATCH) {
        const rows = Array.from(
          order.subarray(Math.max(0, end - BATCH), end),
          (key) => key % ROWS,
        ).toReversed();
        for (const entry of this.#file.entriesAt(rows)) add(entry);
      }
      // The first duplicate's neighbours count. The order of rows must not choose it, because a
      // rebuild of the index, which any user's erasure can cause, changes that order.
      for (const entries of groups.values()) {
        entries.sort(
          (a, b) => this.#score(b.row, 0) - this.#score(a.row, 0) || b.changed - a.changed,
        );
      }
      const best = (): readonly Entry[] => Array.from(groups.values(), (entries) => entries[0]!);
      // Add the neighbours to this batch, but only if no complete match (one with all keywords) is
      // left for a later batch. Otherwise a neighbour with a partial match could be yielded before
      // it.
      if (this.#requiredCount > 1 && (end <= 0 || !this.#isComplete(order[end - 1]! % ROWS))) {
        this.#loadNeighbours(best());
        for (const entry of best()) {
          for (const [neighbour] of this.#neighbours(entry)) add(neighbour);
        }
        this.#loadNeighbours(best());
      }
      const scored = Array.from(groups.values(), (entries) => {
        const { row } = entries[0]!;
        const context = this.#inheritedScore(entries[0]!);
        return {
          entries,
          score: this.#score(row, context),
          evidence: this.#evidence(row, context),
        };
      });
      yield* scored.toSorted(
        (a, b) => b.score - a.score || b.entries[0]!.changed - a.entries[0]!.changed,
      );
    }
  }

  /** The keywords that a memory has. */
  keywordsAt(row: number): readonly string[] {
    const found = this.#matches.matches.filter(({ rows }) => findRow(rows, row) >= 0);
    const words = found.filter(({ isPhrase }) => !isPhrase);
    return [...new Set((words.length > 0 ? words : found).map(({ text }) => text))];
  }

  /** The sum of the rarities of the query's keywords, including those that no memory has. */
  get queryWeight(): number {
    const { matches, unknown, rarityMax } = this.#matches;
    return matches.reduce((sum, { rarity }) => sum + rarity, unknown.length * rarityMax);
  }

  /** The share of the query that a memory has, from 0 to 1. Rare keywords count for more. */
  coverageAt(row: number): number {
    const found = this.#matches.matches.filter(({ rows }) => findRow(rows, row) >= 0);
    return found.reduce((sum, { rarity }) => sum + rarity, 0) / this.queryWeight;
  }

  #evidence(row: number, context: number): number {
    return (this.#keywordScores[rowSerial(row)]! + context) * this.#boosts[rowSerial(row)]!;
  }

  /** Returns a score from 0 to 1, or from 1 to 2 for a memory that has all keywords. */
  #score(row: number, context: number): number {
    const score = this.#evidence(row, context);
    return score / (score + SCORE_MIDDLE) + (this.#isComplete(row) ? 1 : 0);
  }

  #isComplete(row: number): boolean {
    return this.#exactCounts[rowSerial(row)] === this.#requiredCount;
  }

  /**
   * Returns the score that a memory inherits from its neighbours. For each keyword, the best
   * neighbour counts.
   */
  #inheritedScore(entry: Entry): number {
    const neighbours = this.#neighbours(entry);
    if (neighbours.length === 0) return 0;
    let sum = 0;
    for (const { rows, scores } of this.#rarest) {
      const at = (row: number): number => scores[findRow(rows, row)] ?? 0;
      const inherited = Math.max(...neighbours.map(([{ row }, share]) => share * at(row)));
      // The inherited score counts as far as it exceeds the memory's own score for that keyword.
      sum += Math.max(inherited - at(entry.row), MIN_INHERITED_FRACTION * inherited);
    }
    return sum;
  }

  /** Returns the neighbours in the same conversation that match a keyword, each with its share. */
  #neighbours(entry: Entry): readonly (readonly [Entry, number])[] {
    return NEIGHBOURS.flatMap(([distance, share]) => {
      const other = this.#entries.get(idAt(entry.id, distance)) ?? null;
      const isNear =
        other !== null &&
        other.content !== entry.content &&
        Math.abs(other.changed - entry.changed) <= NEIGHBOUR_MS;
      if (!isNear || !(this.#keywordScores[rowSerial(other.row)]! > 0)) return [];
      const conversation = this.#cachedConversation(entry);
      return conversation !== null && conversation === this.#cachedConversation(other)
        ? [[other, share] as const]
        : [];
    });
  }

  #cachedConversation({ id }: Entry): string | null {
    if (!this.#conversations.has(id)) {
      const record = this.#read(id);
      this.#conversations.set(id, record && conversationKey(record));
    }
    return this.#conversations.get(id)!;
  }

  #loadNeighbours(entries: readonly Entry[]): void {
    const ids = new Set(
      entries.flatMap(({ id }) => NEIGHBOURS.map(([distance]) => idAt(id, distance))),
    );
    const missing = [...ids].filter((id) => !this.#entries.has(id));
    for (const id of missing) this.#entries.set(id, null);
    for (const entry of this.#file.entriesByIds(missing)) this.#entries.set(entry.id, entry);
  }
}

/** Returns the memory that comes directly before this one in its conversation, or null. */
export function previousTurn(
  record: memory.EngramRecord,
  read: (id: string) => memory.EngramRecord | null,
): memory.EngramRecord | null {
  const conversation = conversationKey(record);
  const other = conversation === null ? null : read(idAt(record.id, -1));
  const isNear =
    other !== null &&
    other.scope === record.scope &&
    Math.abs(other.changed - record.changed) <= NEIGHBOUR_MS;
  return isNear && conversationKey(other) === conversation ? other : null;
}

/**
 * Returns the id at a distance in the same log. An id is a log and a sequence number, so every
 * replica sees the same neighbours.
 */
function idAt(id: string, distance: number): string {
  const start = id.indexOf('.') + 1;
  return id.slice(0, start) + (Number.parseInt(id.slice(start), 36) + distance).toString(36);
}
