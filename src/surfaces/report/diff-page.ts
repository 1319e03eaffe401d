/** One page of a file's patch as side-by-side rows. Only that page is aligned, so a large file costs little more than a small one. */
import { WINDOW_LINES } from './diff-pairs.ts';
import { type FileDiff, type Row, hunkRows } from './diff.ts';

const PAGE_LINES = 500;
const PAGE_CHARS = 256 * 1024;

/**
 * The number of lines of each side that earlier pages have shown. With two counts, a page can end inside a block of removed and
 * added lines and still pair them.
 */
export interface DiffPosition {
  readonly before: number;
  readonly after: number;
}

interface Hunk {
  readonly head: string;
  readonly lines: string[];
  oldStart: number;
  newStart: number;
}

export function diffPage(
  patch: string,
  from: DiffPosition = { before: 0, after: 0 },
): { readonly hunks: FileDiff['hunks']; readonly next: DiffPosition | null } {
  const hunks: { head: string; rows: Row[] }[] = [];
  const next = { ...from };
  let [count, chars] = [0, 0];
  for (const hunk of hunksFrom(patch, from))
    for (const [i, row] of hunkRows(hunk).entries()) {
      if (count >= PAGE_LINES || chars >= PAGE_CHARS) return { hunks, next };
      if (i === 0) hunks.push({ head: hunk.head, rows: [] });
      hunks.at(-1)!.rows.push(row);
      const sides = (['before', 'after'] as const).filter((side) => row[side] !== null);
      for (const side of sides) {
        next[side] += 1;
        for (const { text } of row[side]!.parts) chars += text.length;
      }
      count += row.same ? 1 : sides.length;
    }
  return { hunks, next: null };
}

/**
 * The hunks from a position onwards, with more lines of each side than fit on a page, so that the page ends before any omitted
 * line.
 */
function hunksFrom(patch: string, from: DiffPosition): Hunk[] {
  const all = patch.split('\n');
  const hunks: Hunk[] = [];
  let hunk: Hunk | null = null;
  let [before, after] = [-from.before, -from.after];
  for (const [at, line] of all.entries()) {
    const mark = line[0];
    const header = mark === '@' ? /^@@ -(\d+)\S* \+(\d+)/.exec(line) : null;
    if (header !== null) hunks.push((hunk = { head: line, lines: [], oldStart: Number(header[1]), newStart: Number(header[2]) }));
    else if (line.startsWith('diff --git ')) hunk = null; // a file that changes its type has two sections
    if (hunk === null || (mark !== ' ' && mark !== '-' && mark !== '+')) continue;
    if (mark !== '+' && ++before <= 0) hunk.oldStart += 1;
    if (mark !== '-' && ++after <= 0) hunk.newStart += 1;
    const place = mark === '+' ? after : before;
    const isBeyond = place > PAGE_LINES + WINDOW_LINES;
    // Do not stop inside a block of removed lines: the added lines that pair with them come after it.
    if (isBeyond && (mark !== '-' || all[at - 1]![0] === '+')) break;
    if (place > 0 && !isBeyond) hunk.lines.push(all[at + 1]?.[0] === '\\' ? `${line} [no newline at end of file]` : line);
  }
  return hunks;
}
