/**
 * Turns a git diff into side-by-side rows: each removed line beside the line that replaced it, with the differing words marked.
 * Never throws: a file whose hunks are malformed has the status `unreadable`. Pure.
 */
import type { StructuredPatch, StructuredPatchHunk } from 'diff';
import { parsePatch } from 'diff/lib/patch/parse.js';

export interface Side {
  readonly number: number;
  /** Parts in order; those that the other side does not have are marked. */
  readonly parts: readonly { readonly text: string; readonly differs: boolean }[];
}

export interface Row {
  readonly before: Side | null;
  readonly after: Side | null;
  readonly same: boolean;
}

export interface FileDiff {
  readonly path: string;
  /** Where it was moved from, or null. */
  readonly from: string | null;
  readonly status: 'added' | 'modified' | 'deleted' | 'moved' | 'binary' | 'unreadable';
  readonly hunks: readonly { readonly head: string; readonly rows: readonly Row[] }[];
  readonly added: number;
  readonly removed: number;
}

const FILE_HEADER = '\ndiff --git ';
const PAIRS_MAX = 2500; // lines compared with lines in one block: a rewritten file is not a changed line
const ALIKE_MIN = 0.4;
const PAIR_CHARS_MAX = 600; // longer lines are compared as wholes: words of minified code tell nobody anything

export function readDiff(text: string): FileDiff[] {
  // Content lines have a prefix, so none can look like a header. Parsing file by file confines an error to its file.
  return `\n${text}`.split(FILE_HEADER).slice(1).map(readFile);
}

function readFile(section: string): FileDiff {
  const lines = section.split('\n');
  const patch = parsed(`${FILE_HEADER.trimStart()}${section}\n`);
  if (patch === undefined) return { path: lines[0]!, from: null, status: 'unreadable', hunks: [], added: 0, removed: 0 };
  // The parser drops the name of the enclosing function, which follows the line numbers of a hunk.
  const heads = lines.filter((line) => line.startsWith('@@ ')).map((line) => line.slice(line.indexOf('@@', 2) + 2).trim());
  const before = (patch.oldFileName ?? '').replace(/^a\//, '');
  const count = (mark: string): number => patch.hunks.flatMap((hunk) => hunk.lines).filter((line) => line[0] === mark).length;
  return {
    path: patch.isDelete === true ? before : (patch.newFileName ?? '').replace(/^b\//, ''),
    from: patch.isRename === true ? before : null,
    status: statusOf(patch),
    hunks: patch.hunks.map((hunk, index) => ({ head: heads[index] ?? '', rows: rowsOf(hunk) })),
    added: count('+'),
    removed: count('-'),
  };
}

function parsed(section: string): StructuredPatch | undefined {
  try {
    return parsePatch(section)[0];
  } catch {
    return undefined;
  }
}

function statusOf({ isBinary, isRename, isCreate, isDelete }: StructuredPatch): FileDiff['status'] {
  if (isBinary === true) return 'binary';
  if (isRename === true) return 'moved';
  if (isCreate === true) return 'added';
  return isDelete === true ? 'deleted' : 'modified';
}

export function rowsOf({ oldStart, newStart, lines }: Pick<StructuredPatchHunk, 'oldStart' | 'newStart' | 'lines'>): Row[] {
  const rows: Row[] = [];
  let [oldAt, newAt] = [oldStart, newStart];
  let removed: Line[] = [];
  let added: Line[] = [];
  const flush = (): void => {
    for (const row of block(removed, added)) rows.push(row); // a spread of a large block would overflow the stack
    [removed, added] = [[], []];
  };
  for (const line of lines) {
    const text = line.slice(1);
    if (line[0] === '+') added.push({ number: newAt++, text });
    else if (line[0] === '-') {
      if (added.length > 0) flush();
      removed.push({ number: oldAt++, text });
    } else if (line[0] !== '\\') {
      flush();
      rows.push({ before: whole({ number: oldAt++, text }), after: whole({ number: newAt++, text }), same: true });
    }
  }
  flush();
  return rows;
}

interface Line {
  readonly number: number;
  readonly text: string;
}

/** Lines that became others stand beside them, as much as their order allows; the rest fills the rows between. */
function block(removed: readonly Line[], added: readonly Line[]): Row[] {
  const rows: Row[] = [];
  let [i, j] = [0, 0];
  for (const [a, b] of [...alignment(removed, added), [removed.length, added.length] as const]) {
    for (; i < a || j < b; i += i < a ? 1 : 0, j += j < b ? 1 : 0) {
      rows.push({ before: whole(i < a ? removed[i] : undefined), after: whole(j < b ? added[j] : undefined), same: false });
    }
    if (a < removed.length && b < added.length) rows.push(changed(removed[i++]!, added[j++]!));
  }
  return rows;
}

/** Pairs of places in both lists, in order, with the most words in common together. */
function alignment(removed: readonly Line[], added: readonly Line[]): (readonly [number, number])[] {
  const [n, m] = [removed.length, added.length];
  if (n * m === 0 || n * m > PAIRS_MAX) return [];
  const likeness = removed.map((before) => added.map((after) => alike(before.text, after.text)));
  const best = Array.from({ length: n + 1 }, () => new Float64Array(m + 1));
  for (let i = n - 1; i >= 0; i--)
    for (let j = m - 1; j >= 0; j--) {
      const one = likeness[i]![j]! > 0 ? likeness[i]![j]! + best[i + 1]![j + 1]! : 0;
      best[i]![j] = Math.max(one, best[i + 1]![j]!, best[i]![j + 1]!);
    }
  const pairs: (readonly [number, number])[] = [];
  for (let [i, j] = [0, 0]; i < n && j < m;) {
    if (best[i]![j] === best[i + 1]![j]) i += 1;
    else if (best[i]![j] === best[i]![j + 1]) j += 1;
    else pairs.push([i++, j++]);
  }
  return pairs;
}

const wordsOf = (text: string): string[] => text.match(/[\p{L}\p{N}_$]+|\s+|[=!<>&|+*/%^?~-]+|./gsu) ?? [];

/** The words that both begin and end with, as counts. */
function frame(old: readonly string[], now: readonly string[]): { readonly head: number; readonly tail: number } {
  let head = 0;
  while (head < old.length && head < now.length && old[head] === now[head]) head += 1;
  let tail = 0;
  while (tail < old.length - head && tail < now.length - head && old.at(-1 - tail) === now.at(-1 - tail)) tail += 1;
  return { head, tail };
}

/** Share of the longer line that both have in common; 0 where it is too little to call it the same line. */
function alike(before: string, after: string): number {
  if (before.length + after.length > PAIR_CHARS_MAX) return 0;
  const old = wordsOf(before);
  const { head, tail } = frame(old, wordsOf(after));
  const kept = [...old.slice(0, head), ...old.slice(old.length - tail)].join('').trim().length;
  const share = kept / Math.max(1, before.trim().length, after.trim().length);
  return share >= ALIKE_MIN ? share : 0;
}

function whole(line: Line | undefined): Side | null {
  return line === undefined ? null : { number: line.number, parts: [{ text: line.text, differs: false }] };
}

function changed(before: Line, after: Line): Row {
  const [old, now] = [wordsOf(before.text), wordsOf(after.text)];
  const { head, tail } = frame(old, now);
  const side = ({ number }: Line, all: readonly string[]): Side => ({
    number,
    parts: [
      { text: all.slice(0, head).join(''), differs: false },
      { text: all.slice(head, all.length - tail).join(''), differs: true },
      { text: all.slice(all.length - tail).join(''), differs: false },
    ].filter((part) => part.text !== ''),
  });
  return { before: side(before, old), after: side(after, now), same: false };
}
