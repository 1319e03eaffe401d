/**
 * Turns a git diff into side-by-side rows: each removed line beside the line that replaced it, with
 * the differing words marked. Never throws: a file whose hunks are malformed has the status
 * `unreadable`. Pure.
 */
import type { StructuredPatch, StructuredPatchHunk } from 'diff';
import { parsePatch } from 'diff/lib/patch/parse.js';
import { type DiffMark, lineMark } from '../diff-marks.ts';
import { type Line, pairLines, type Row, type Side, unmarked } from './diff-pairs.ts';

export type { Row, Side };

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

export function readDiff(text: string, marks: readonly DiffMark[] = []): FileDiff[] {
  // Split at the file headers. Every content line starts with a space, `+` or `-`, so none can be
  // mistaken for a header. Parsing each file separately confines an error to that file.
  return `\n${text}`
    .split(FILE_HEADER)
    .slice(1)
    .map((section) => readFile(section, marks));
}

function readFile(section: string, marks: readonly DiffMark[]): FileDiff {
  const lines = section.split('\n');
  const patch = tryParsePatch(`${FILE_HEADER.trimStart()}${section}\n`);
  if (patch === undefined) {
    return { path: lines[0]!, from: null, status: 'unreadable', hunks: [], added: 0, removed: 0 };
  }
  // Git prints the name of the enclosing function after a hunk's line numbers. The parser drops it,
  // so extract it here.
  const heads = lines
    .filter((line) => line.startsWith('@@ '))
    .map((line) => line.slice(line.indexOf('@@', 2) + 2).trim());
  const before = (patch.oldFileName ?? '').replace(/^a\//, '');
  const count = (mark: string): number =>
    patch.hunks.flatMap((hunk) => hunk.lines).filter((line) => line[0] === mark).length;
  const path = patch.isDelete === true ? before : (patch.newFileName ?? '').replace(/^b\//, '');
  const fileMarks = marks.filter((mark) => mark.path === path);
  return {
    path,
    from: patch.isRename === true ? before : null,
    status: fileStatus(patch),
    hunks: patch.hunks.map((hunk, index) => ({
      head: heads[index] ?? '',
      rows: hunkRows(hunk, fileMarks),
    })),
    added: count('+'),
    removed: count('-'),
  };
}

function tryParsePatch(section: string): StructuredPatch | undefined {
  try {
    return parsePatch(section)[0];
  } catch {
    return undefined;
  }
}

function fileStatus({
  isBinary,
  isRename,
  isCreate,
  isDelete,
}: StructuredPatch): FileDiff['status'] {
  if (isBinary === true) return 'binary';
  if (isRename === true) return 'moved';
  if (isCreate === true) return 'added';
  return isDelete === true ? 'deleted' : 'modified';
}

/**
 * Converts a hunk to rows. Each block of removed lines is paired with the added lines that follow
 * it. `marks` are those of its file.
 */
export function hunkRows(
  { oldStart, newStart, lines }: Pick<StructuredPatchHunk, 'oldStart' | 'newStart' | 'lines'>,
  marks: readonly DiffMark[] = [],
): Row[] {
  const rows: Row[] = [];
  let oldAt = oldStart;
  let newAt = newStart;
  let removed: Line[] = [];
  let added: Line[] = [];
  const flush = (): void => {
    // The hunk of a deleted file starts at line 0.
    const removalMark =
      added.length === 0 ? lineMark(marks, Math.max(1, newAt), 'removed') : undefined;
    for (const row of pairLines(removed, added)) {
      const mark = row.after === null ? removalMark : lineMark(marks, row.after.number, 'added');
      rows.push(mark === undefined ? row : { ...row, mark });
    }
    removed = [];
    added = [];
  };
  for (const line of lines) {
    const text = line.slice(1);
    if (line[0] === '+') {
      added.push({ number: newAt++, text });
    } else if (line[0] === '-') {
      if (added.length > 0) flush();
      removed.push({ number: oldAt++, text });
    } else if (line[0] !== '\\') {
      flush();
      rows.push({
        before: unmarked({ number: oldAt++, text }),
        after: unmarked({ number: newAt++, text }),
        same: true,
      });
    }
  }
  flush();
  return rows;
}
