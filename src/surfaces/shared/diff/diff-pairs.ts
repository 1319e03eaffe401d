/**
 * Builds the rows of a side-by-side diff. It pairs each removed line with the added line that
 * replaced it, and marks the words that differ. The running time is linear in the number of lines.
 * Pure.
 */
import { diffArrays } from 'diff/lib/diff/array.js';
import type { LineMark } from '../diff-marks.ts';

/** The old or the new line of a row, with its line number. */
export interface Side {
  readonly number: number;
  /** The line's text in parts. `differs` marks those that the other side does not have. */
  readonly parts: readonly { readonly text: string; readonly differs: boolean }[];
}

/** One row of the diff. `same` is true if the line is unchanged. */
export interface Row {
  readonly before: Side | null;
  readonly after: Side | null;
  readonly same: boolean;
  /** Set if the tests do not pin down the added line, or the removal if the row has none. */
  readonly mark?: LineMark;
}

export interface Line {
  readonly number: number;
  readonly text: string;
}

/** The number of lines of each side that are aligned at once. */
export const WINDOW_LINES = 50;
/** The share of words that two lines must have in common to be paired. */
const SIMILARITY_MIN = 0.4;
/** Longer lines are not paired: the words of minified code tell a reader nothing. */
const LINE_CHARS_MAX = 4000;
/** A pair of lines that needs more word edits than this is shown without marks. */
const WORD_EDITS_MAX = 60;

type Pair = readonly [removed: number, added: number];

/**
 * Builds the rows for a block of removed and added lines. Lines without a partner fill the rows
 * between the pairs.
 */
export function pairLines(removed: readonly Line[], added: readonly Line[]): Row[] {
  const rows: Row[] = [];
  let i = 0;
  let j = 0;
  // The extra pair just past the end makes the loop emit the remaining unpaired lines.
  for (const [a, b] of [...align(removed, added), [removed.length, added.length] as const]) {
    while (i < a || j < b) {
      rows.push({
        before: i < a ? unmarked(removed[i++]!) : null,
        after: j < b ? unmarked(added[j++]!) : null,
        same: false,
      });
    }
    if (a < removed.length && b < added.length) rows.push(markWords(removed[i++]!, added[j++]!));
  }
  return rows;
}

export function unmarked({ number, text }: Line): Side {
  return { number, parts: [{ text, differs: false }] };
}

/**
 * Pairs removed with added lines, using a sliding window over both sides. At most half a window of
 * pairs is accepted at each step, because the best partner of a later line may lie beyond the
 * window. If a window has no pair, the side with more lines left advances.
 */
function align(removed: readonly Line[], added: readonly Line[]): Pair[] {
  if (removed.length === 0 || added.length === 0) return [];
  const words = new WordTable();
  const oldLines = removed.map(({ text }) => words.encode(text));
  const newLines = added.map(({ text }) => words.encode(text));
  const pairs: Pair[] = [];
  for (let i = 0, j = 0; i < oldLines.length && j < newLines.length;) {
    const candidates = newLines.slice(j, j + WINDOW_LINES);
    const found = bestPairs(
      oldLines.slice(i, i + WINDOW_LINES).map((a) => candidates.map((b) => words.similarity(a, b))),
    );
    const surplus = oldLines.length - i - (newLines.length - j);
    const isLast = Math.max(oldLines.length - i, newLines.length - j) <= WINDOW_LINES;
    for (const [a, b] of isLast ? found : found.slice(0, WINDOW_LINES / 2)) {
      pairs.push([i + a, j + b]);
    }
    if (isLast) break;
    if (found.length > 0) {
      i = pairs.at(-1)![0] + 1;
      j = pairs.at(-1)![1] + 1;
    } else if (surplus > 0) {
      i += WINDOW_LINES / 2;
    } else {
      j += WINDOW_LINES / 2;
    }
  }
  return pairs;
}

/**
 * Chooses the pairs with the greatest total similarity that keep the order of both sides, by
 * dynamic programming. Ties go to the earliest pairs. `best[i][j]` is the best total for the
 * removed lines from `i` on and the added lines from `j` on.
 */
function bestPairs(similarity: readonly (readonly number[])[]): Pair[] {
  const n = similarity.length;
  const m = similarity[0]!.length;
  const best = Array.from({ length: n + 1 }, () => new Float64Array(m + 1));
  const paired = (i: number, j: number): number =>
    similarity[i]![j]! > 0 ? similarity[i]![j]! + best[i + 1]![j + 1]! : -1;
  for (let i = n - 1; i >= 0; i--) {
    for (let j = m - 1; j >= 0; j--) {
      best[i]![j] = Math.max(paired(i, j), best[i + 1]![j]!, best[i]![j + 1]!);
    }
  }
  const pairs: Pair[] = [];
  for (let i = 0, j = 0; i < n && j < m;) {
    if (best[i]![j] === paired(i, j)) pairs.push([i++, j++]);
    else if (best[i]![j] === best[i + 1]![j]) i += 1;
    else j += 1;
  }
  return pairs;
}

const splitWords = (text: string): string[] =>
  text.match(/[\p{L}\p{N}_$]+|\s+|[=!<>&|+*/%^?~-]+|./gsu) ?? [];

/**
 * Encodes each line as the sorted ids of its words, so that two lines can be compared in one pass.
 */
class WordTable {
  readonly #ids = new Map<string, number>();

  encode(text: string): Int32Array {
    const words =
      text.length > LINE_CHARS_MAX ? [] : splitWords(text).filter((word) => word.trim() !== '');
    for (const word of words) if (!this.#ids.has(word)) this.#ids.set(word, this.#ids.size);
    return Int32Array.from(words, (word) => this.#ids.get(word)!).toSorted();
  }

  /**
   * Scores two encoded lines, or returns 0 if they are unrelated. The score grows steeply with the
   * share of common words, so that a few close pairs outweigh many loose ones.
   */
  similarity(a: Int32Array, b: Int32Array): number {
    let shared = 0;
    for (let i = 0, j = 0; i < a.length && j < b.length;) {
      const order = a[i]! - b[j]!;
      if (order === 0) shared += 1;
      if (order <= 0) i += 1;
      if (order >= 0) j += 1;
    }
    const share = (2 * shared) / Math.max(1, a.length + b.length);
    return share >= SIMILARITY_MIN ? 1 / (1.01 - share) : 0;
  }
}

/** Builds the row for a pair of lines, with the differing words marked. */
function markWords(before: Line, after: Line): Row {
  const changes = diffArrays(splitWords(before.text), splitWords(after.text), {
    maxEditLength: WORD_EDITS_MAX,
  });
  if (changes === undefined) {
    return { before: unmarked(before), after: unmarked(after), same: false };
  }
  // Builds one side of the row from all changes except those that belong only to the `other` side.
  const side = ({ number }: Line, other: 'added' | 'removed'): Side => ({
    number,
    parts: changes
      .filter((one) => !one[other])
      .map(({ value, added, removed }) => ({ text: value.join(''), differs: added || removed })),
  });
  return { before: side(before, 'added'), after: side(after, 'removed'), same: false };
}
