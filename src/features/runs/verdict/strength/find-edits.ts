/** Compares two versions of a text by its lines, in this process. */
import { diffArrays } from 'diff/lib/diff/array.js';
import { type Edit, type FileTexts, splitLines } from '../core/strength/hunks.ts';

/**
 * Diffing takes quadratic time in the number of changed lines. A file with more than this many
 * counts as rewritten.
 */
const EDIT_LENGTH_MAX = 2000;

/** Returns the contiguous edits between two versions of a file. */
export function findEdits({ before, after }: FileTexts): Edit[] {
  const oldLines = splitLines(before);
  const lines = splitLines(after);
  const parts =
    before === null || after === null
      ? undefined
      : diffArrays(oldLines, lines, { maxEditLength: EDIT_LENGTH_MAX });
  if (parts === undefined) {
    return [{ oldStart: 0, oldEnd: oldLines.length, start: 0, end: lines.length }];
  }

  const edits: Edit[] = [];
  let oldEnd = 0;
  let end = 0;
  for (const { added, removed, count } of parts) {
    const last = edits.at(-1);
    const isAdjacent = last?.oldEnd === oldEnd && last.end === end;
    const from = { oldStart: oldEnd, start: end };
    if (!added) oldEnd += count;
    if (!removed) end += count;
    if (added || removed) edits.push({ ...(isAdjacent ? edits.pop()! : from), oldEnd, end });
  }
  return edits;
}
