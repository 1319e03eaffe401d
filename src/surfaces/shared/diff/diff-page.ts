/**
 * Converts one page of a file's patch to side-by-side rows. Only the lines of that page are paired,
 * so a large file costs little more than a small one. The two *sides* are the old file (`before`)
 * and the new file (`after`).
 */
import type { DiffMark } from '../diff-marks.ts';
import { WINDOW_LINES } from './diff-pairs.ts';
import { type FileDiff, type Row, hunkRows } from './diff.ts';

const PAGE_LINES = 500;
const PAGE_CHARS = 256 * 1024;

/**
 * A position in a patch: how many of its old lines and new lines the earlier pages have shown. The
 * two are counted separately, so that a page can end inside a block of removed and added lines, and
 * the next page can continue pairing them.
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

/**
 * Returns the page that starts at `from`, and the position of the next page, or null after the
 * last.
 */
export function diffPage(
  patch: string,
  from: DiffPosition = { before: 0, after: 0 },
  marks: readonly DiffMark[] = [],
): { readonly hunks: FileDiff['hunks']; readonly next: DiffPosition | null } {
  const hunks: { head: string; rows: Row[] }[] = [];
  const next = { ...from };
  let count = 0;
  let chars = 0;
  for (const hunk of hunksFrom(patch, from)) {
    for (const [i, row] of hunkRows(hunk, marks).entries()) {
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
  }
  return { hunks, next: null };
}

/**
 * Parses the hunks of the patch, skipping the lines before `from`. It reads `WINDOW_LINES` more
 * lines of each side than fit on a page, as lookahead for the pairing, so the page is always full
 * before the lines run out.
 */
function hunksFrom(patch: string, from: DiffPosition): Hunk[] {
  const all = patch.split('\n');
  const hunks: Hunk[] = [];
  let hunk: Hunk | null = null;
  // These count the lines of each side relative to `from`, so a line belongs to an earlier page
  // while its count is 0 or less.
  let before = -from.before;
  let after = -from.after;
  for (const [at, line] of all.entries()) {
    const mark = line[0];
    const header = mark === '@' ? /^@@ -(\d+)\S* \+(\d+)/.exec(line) : null;
    if (header !== null) {
      hunks.push(
        (hunk = {
          head: line,
          lines: [],
          oldStart: Number(header[1]),
          newStart: Number(header[2]),
        }),
      );
    }
    // A file that changes its type has two sections.
    else if (line.startsWith('diff --git ')) {
      hunk = null;
    }
    if (hunk === null || (mark !== ' ' && mark !== '-' && mark !== '+')) continue;
    if (mark !== '+' && ++before <= 0) hunk.oldStart += 1;
    if (mark !== '-' && ++after <= 0) hunk.newStart += 1;
    const lineCount = mark === '+' ? after : before;
    const isPastLookahead = lineCount > PAGE_LINES + WINDOW_LINES;
    // Stop after the lookahead, but not inside a block of removed lines, because the added lines
    // that pair with them follow it.
    if (isPastLookahead && (mark !== '-' || all[at - 1]![0] === '+')) break;
    if (lineCount > 0 && !isPastLookahead) {
      hunk.lines.push(all[at + 1]?.[0] === '\\' ? `${line} [no newline at end of file]` : line);
    }
  }
  return hunks;
}
