/** Describes what one side of a merge did to a file, in lines and in words. Layout and separators are part of neither. */
import { type Edit, splitLines } from '../../verdict/core/strength/hunks.ts';
import { findEdits } from '../../verdict/strength/find-edits.ts';

export interface Line {
  readonly text: string;
  readonly words: readonly string[];
  /** Equal for lines that differ only in layout, and empty for a line without words. */
  readonly key: string;
  /** Names the block that holds the line, by the lines above it that are indented less. */
  readonly scope: string;
}

export interface ChangedLine extends Line {
  readonly hunk: Hunk;
  /** The words that it adds, or for a removed line those that are gone. */
  readonly changed: readonly string[];
}

export interface Hunk {
  readonly path: string;
  /** The range of the base's lines that it replaces. */
  readonly oldStart: number;
  readonly oldEnd: number;
  readonly added: ChangedLine[];
  readonly removed: ChangedLine[];
}

/** Scripts without spaces count by the character. An operator is a word, and a bracket, quote or separator is not. */
const WORD = /[\p{sc=Han}\p{sc=Hiragana}\p{sc=Katakana}\p{sc=Thai}]|[\p{L}\p{M}\p{N}_]+|[^\s()[\]{},;:.'"`\\]/gu;
/** In a larger hunk, lines are not paired with their earlier versions, because that takes quadratic time. */
const PAIRS_MAX = 40_000;

export function splitWords(text: string): string[] {
  return text.match(WORD) ?? [];
}

export function toLines(text: string | null): Line[] {
  const open: { readonly indentation: number; readonly scope: string }[] = [];
  return splitLines(text).map((line) => {
    const words = splitWords(line);
    const indentation = line.search(/\S/);
    if (words.length === 0) return { text: line.trimEnd(), words, key: '', scope: '' };

    while (open.length > 0 && open.at(-1)!.indentation >= indentation) open.pop();
    const scope = open.at(-1)?.scope ?? '';
    // A block's name ends at its parameters, so that it is the same on a side that edits those.
    open.push({ indentation, scope: `${scope}\n${splitWords(line.replace(/\((?!['"`]).*/, '')).join(' ')}` });
    return { text: line.trimEnd(), words, key: words.join(' '), scope };
  });
}

export function findHunks(path: string, base: readonly Line[], lines: readonly Line[]): Hunk[] {
  return editsOfText(path, base, lines).map(({ oldStart, oldEnd, start, end }) => {
    const hunk: Hunk = { path, oldStart, oldEnd, added: [], removed: [] };
    const before = base.slice(oldStart, oldEnd).filter(({ key }) => key !== '');
    const after = lines.slice(start, end).filter(({ key }) => key !== '');
    const isRewrapped = allWords(before).join(' ') === allWords(after).join(' ');
    const pairs = isRewrapped ? new Map<Line, Line>() : pairLines(before, after);
    for (const line of withChangedWords(after, before, pairs)) hunk.added.push({ ...line, hunk });
    for (const line of withChangedWords(before, after, pairs)) hunk.removed.push({ ...line, hunk });
    return hunk;
  });
}

/** Maps each line of the base to its later version, edited or not. */
export function alignLines(path: string, base: readonly Line[], lines: readonly Line[]): Map<Line, Line> {
  const aligned = new Map<Line, Line>();
  const last = { oldStart: base.length, oldEnd: base.length, start: lines.length, end: lines.length };
  let at = 0;
  for (const { oldStart, oldEnd, start, end } of [...editsOfText(path, base, lines), last]) {
    for (; at < oldStart; at++) aligned.set(base[at]!, lines[at + start - oldStart]!);
    const before = base.slice(oldStart, oldEnd).filter(({ key }) => key !== '');
    const pairs = pairLines(before, lines.slice(start, end));
    for (const line of before) if (pairs.has(line)) aligned.set(line, pairs.get(line)!);
    at = oldEnd;
  }
  return aligned;
}

function editsOfText(path: string, base: readonly Line[], lines: readonly Line[]): Edit[] {
  const texts = (all: readonly Line[]): string => all.map(({ text }) => `${text.trim()}\n`).join('');
  return findEdits({ path, before: texts(base), after: texts(lines) });
}

export function count(items: Iterable<string>): Map<string, number> {
  const counts = new Map<string, number>();
  for (const item of items) counts.set(item, (counts.get(item) ?? 0) + 1);
  return counts;
}

/** Returns the `words` that remain after as many of each are taken away as `taken` has. */
export function without(words: readonly string[], taken: readonly string[]): string[] {
  const left = count(taken);
  return words.filter((word) => {
    const copies = left.get(word) ?? 0;
    left.set(word, copies - 1);
    return copies <= 0;
  });
}

/** The share of the longer line's words that both have. */
export function similarity({ words }: Line, { words: others }: Line): number {
  return (words.length - without(words, others).length) / Math.max(words.length, others.length);
}

export function allWords(lines: readonly Line[]): string[] {
  return lines.flatMap(({ words }) => words);
}

/** Maps each line to its other version, in both directions. The most similar lines are paired first. */
function pairLines(before: readonly Line[], after: readonly Line[]): Map<Line, Line> {
  const pairs = new Map<Line, Line>();
  if (before.length * after.length > PAIRS_MAX) return pairs;
  const candidates = before.flatMap((old) =>
    after.filter((line) => topBlock(line) === topBlock(old)).map((line) => ({ old, line, score: similarity(old, line) })),
  );
  for (const { old, line } of candidates.filter(({ score }) => score >= 0.5).toSorted((a, b) => b.score - a.score)) {
    if (!pairs.has(old) && !pairs.has(line)) pairs.set(old, line).set(line, old);
  }
  return pairs;
}

/** The lines without another version are compared as a whole with those of their block, and with those outside any. */
function withChangedWords(
  lines: readonly Line[],
  others: readonly Line[],
  pairs: ReadonlyMap<Line, Line>,
): Omit<ChangedLine, 'hunk'>[] {
  const unpaired = (all: readonly Line[]): Map<string, Line[]> =>
    Map.groupBy(
      all.filter((line) => !pairs.has(line)),
      topBlock,
    );
  const earlier = unpaired(others);
  const gained = new Map(
    [...unpaired(lines)].map(([block, group]) => {
      const compared = block === '' ? [...earlier.values()].flat() : [...(earlier.get(block) ?? []), ...(earlier.get('') ?? [])];
      return [block, count(without(allWords(group), allWords(compared)))];
    }),
  );
  return lines.map((line) => {
    if (pairs.has(line)) return { ...line, changed: without(line.words, pairs.get(line)!.words) };
    const inBlock = gained.get(topBlock(line))!;
    const changed = [...count(line.words)].flatMap(([word, copies]) =>
      Array<string>(Math.min(copies, inBlock.get(word) ?? 0)).fill(word),
    );
    return { ...line, changed };
  });
}

/** The name of the outermost block that holds the line, or '' if there is none. */
function topBlock({ scope }: Line): string {
  return scope.split('\n', 2)[1] ?? '';
}
