/** One page of a file's patch as side-by-side rows. Only that page is aligned, so a large file costs little more than a small one. */
import { type FileDiff, rowsOf } from './diff.ts';

const PAGE_LINES = 500;
const PAGE_CHARS = 256 * 1024;

/** `from` and `next` count the lines of the patch. */
export function diffPage(patch: string, from: number): { readonly hunks: FileDiff['hunks']; readonly next: number | null } {
  const all = patch.split('\n');
  const hunks: { head: string; oldStart: number; newStart: number; lines: string[] }[] = [];
  let [oldAt, newAt, count, chars] = [0, 0, 0, 0];
  let head: string | null = null;
  let lines: string[] | null = null;
  let next: number | null = null;
  for (const [at, line] of all.entries()) {
    const header = line[0] === '@' ? /^@@ -(\d+)\S* \+(\d+)/.exec(line) : null;
    if (header !== null) [oldAt, newAt, head, lines] = [Number(header[1]), Number(header[2]), line, null];
    else if (line.startsWith('diff --git ')) head = null; // a file that changes its type has two sections
    if (head === null || !/^[ +-]/.test(line)) continue;
    if (at >= from) {
      if (count >= PAGE_LINES || chars >= PAGE_CHARS) {
        next = at;
        break;
      }
      if (lines === null) hunks.push({ head, oldStart: oldAt, newStart: newAt, lines: (lines = []) });
      lines.push(all[at + 1]?.[0] === '\\' ? `${line} [no newline at end of file]` : line);
      [count, chars] = [count + 1, chars + line.length];
    }
    if (line[0] !== '+') oldAt += 1;
    if (line[0] !== '-') newAt += 1;
  }
  return { hunks: hunks.map((hunk) => ({ head: hunk.head, rows: rowsOf(hunk) })), next };
}
