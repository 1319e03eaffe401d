/** Decides which edits of a file can change its behaviour, and reverts them. */
import type { work } from '../../../contracts/index.ts';
import { mixerForPath } from '../screening/mixed-files.ts';
import { joinNormalLines, type NormalForm, normalForm } from './normal-form.ts';

/**
 * A contiguous edit. It replaces the lines `[oldStart, oldEnd)` with the lines `[start, end)`,
 * counted from 0.
 */
export interface Edit {
  readonly oldStart: number;
  readonly oldEnd: number;
  readonly start: number;
  readonly end: number;
}

/** A text is null where the file does not exist. */
export interface FileTexts {
  readonly path: string;
  readonly before: string | null;
  readonly after: string | null;
}

export interface Hunk extends Edit {
  /** The numbers of the changed lines that have code, from 1. */
  readonly lines: readonly number[];
  /** True if it removes no code. */
  readonly isAddition: boolean;
}

export interface ChangedSource extends FileTexts {
  readonly hunks: readonly Hunk[];
  /** The edits that only change imports. */
  readonly imports: readonly Edit[];
}

/**
 * Comparing whole files for each edit takes quadratic time, so beyond this many, doubtful edits
 * count as hunks.
 */
const DOUBTFUL_EDITS_MAX = 30;

/** Splits text into lines that keep their line breaks. */
export function splitLines(text: string | null): string[] {
  return text?.match(/[^\n]*\n|[^\n]+/g) ?? [];
}

export function findHunks(file: FileTexts, edits: readonly Edit[]): ChangedSource {
  const before = normalForm(file.path, file.before ?? '');
  const after = normalForm(file.path, file.after ?? '');
  const isSame = (edit: Edit, view: keyof NormalForm): boolean =>
    joinNormalLines(before[view].slice(edit.oldStart, edit.oldEnd)) ===
    joinNormalLines(after[view].slice(edit.start, edit.end));
  const whole = joinNormalLines(after.withoutImports);
  const haveNoEffect = (some: readonly Edit[]): boolean =>
    joinNormalLines(normalForm(file.path, revertEdits(file, some) ?? '').withoutImports) === whole;

  let ignored =
    joinNormalLines(before.withoutImports) === whole
      ? edits
      : edits.filter((edit) => isSame(edit, 'withoutImports'));
  // An edit that looks empty can still affect other lines, as the start of a block comment does.
  if (ignored.length > 0 && !haveNoEffect(ignored)) {
    ignored =
      ignored.length > DOUBTFUL_EDITS_MAX ? [] : ignored.filter((edit) => haveNoEffect([edit]));
  }

  const isIgnored = new Set(ignored);
  const toHunk = (edit: Edit): Hunk => ({
    ...edit,
    lines: after.withoutImports
      .slice(edit.start, edit.end)
      .flatMap((line, at) => (line === '' ? [] : [edit.start + at + 1])),
    isAddition: before.withoutImports
      .slice(edit.oldStart, edit.oldEnd)
      .every((line) => line === ''),
  });
  return {
    ...file,
    hunks: edits.filter((edit) => !isIgnored.has(edit)).map(toHunk),
    imports: ignored.filter((edit) => !isSame(edit, 'withImports')),
  };
}

/** Returns the changed file without these edits, or null if it then does not exist. */
export function revertEdits({ before, after }: FileTexts, edits: readonly Edit[]): string | null {
  if (edits.length === 0) return after;
  if (before === null || after === null) return before;
  const oldLines = splitLines(before);
  const lines = splitLines(after);
  let text = '';
  let at = 0;
  for (const edit of edits.toSorted((a, b) => a.start - b.start)) {
    text +=
      lines.slice(at, edit.start).join('') + oldLines.slice(edit.oldStart, edit.oldEnd).join('');
    at = edit.end;
  }
  return text + lines.slice(at).join('');
}

/** Like `revertEdits`, but the file keeps its inline tests, which may be the ones that notice. */
export function revertCode(file: FileTexts, edits: readonly Edit[]): string | null {
  const text = revertEdits(file, edits);
  const mixer = mixerForPath(file.path, false);
  return text === null || file.after === null || mixer?.holds !== 'tests'
    ? text
    : mixer.mix(text, file.after);
}

/** Returns the words that only one version of the file has in its edited imports. */
export function changedImportNames(file: ChangedSource): Set<string> {
  const oldLines = splitLines(file.before);
  const lines = splitLines(file.after);
  const words = (texts: readonly string[]): Set<string> =>
    new Set(texts.join(' ').match(/[\w$]+/g));
  const removed = words(file.imports.flatMap((edit) => oldLines.slice(edit.oldStart, edit.oldEnd)));
  const added = words(file.imports.flatMap((edit) => lines.slice(edit.start, edit.end)));
  return new Set([...removed, ...added].filter((word) => removed.has(word) !== added.has(word)));
}

export function hunkRange(path: string, { start, lines }: Hunk): work.LineRange {
  return { path, from: lines[0] ?? start + 1, to: lines.at(-1) ?? start + 1 };
}
