/**
 * What a finished or held task would bring to the user's branch, the label of that change, and the
 * text of its messages.
 */
import type { work } from '../../contracts/index.ts';
import { READY } from '../../contracts/stored-names.ts';
import { mergeLeftOut } from '../../contracts/left-out.ts';
import { evidenceLabel } from './evidence-label.ts';
import { uncheckedLines } from './evidence-text.ts';

export interface TaskContent extends work.CommitContent {
  readonly files: readonly (work.FileChange & { readonly isReproduction?: true })[];
}

interface FileList {
  readonly files: readonly { readonly path: string; readonly isReproduction?: true }[];
  readonly filesTotal: number;
}

export interface Labelled {
  /** Null if there is no change that has passed the checks. */
  readonly label: work.EvidenceLabel | null;
  readonly unchecked: string[];
}

/** Describes the commit of a finished or held task, and returns null for any other. */
export function taskContent(task: work.TaskRecord): TaskContent | null {
  const attempt = chosenAttempt(task);
  if (attempt === undefined) return null;
  const paths = reproductionPaths(task);
  const content =
    task.content ??
    contentOfAttempts(attempt, task.state === READY && paths.size > 0 ? authorsFiles(task) : []);
  const files = content.files.map((file) =>
    paths.has(file.path) ? { ...file, isReproduction: true as const } : file,
  );
  return {
    ...content,
    commit: task.merge === undefined ? (task.commit ?? content.commit) : content.commit,
    files,
  };
}

/** The paths of the task's reproduction, if it is part of the task's commit. */
export function reproductionPaths(task: work.TaskRecord): ReadonlySet<string> {
  const result = task.evidence?.reproduction;
  if (result?.status !== 'passes' || chosenAttempt(task)?.withoutReproduction !== undefined) {
    return new Set();
  }
  // The evidence has only the first paths, and an old attempt's record has none.
  return new Set([
    ...result.paths,
    ...authorsFiles(task).map(
      ({ path }) => result.renamed?.find(({ from }) => from === path)?.path ?? path,
    ),
  ]);
}

/**
 * The reproduction of a held change that could not be tested yet. An approval commits it with the
 * change, if it then passes.
 */
export function pendingReproduction({
  state,
  reproduction,
  evidence,
}: work.TaskRecord): work.Reproduction | undefined {
  const isUntried = state === 'held' && evidence?.reproduction === undefined;
  return isUntried && reproduction !== undefined && !('missing' in reproduction)
    ? reproduction
    : undefined;
}

function authorsFiles({ attempts }: work.TaskRecord): readonly work.FileChange[] {
  return attempts.findLast(({ outcome }) => outcome === 'reproduced')?.files ?? [];
}

/** Names the first `max` files, and those of the reproduction in any case. */
export function fileListText({ files, filesTotal }: FileList, max: number = Infinity): string {
  const shown = files.filter(({ isReproduction }, at) => at < max || isReproduction);
  const names = shown.map(({ path, isReproduction }) =>
    isReproduction ? `${path} (reproduction)` : path,
  );
  return (
    names.join(', ') + (filesTotal > shown.length ? ` and ${filesTotal - shown.length} more` : '')
  );
}

/**
 * Only a finished or held task has a label. Without an evidence record, it is at most `verified`.
 */
export function taskLabel({
  state,
  evidence,
  verifiedBy = [],
  merge,
  verdicts,
}: work.TaskRecord): Labelled {
  if (state !== READY && state !== 'held') return { label: null, unchecked: [] };
  const notRun = verdicts
    .filter(({ status }) => status === 'unavailable')
    .map(({ check }) => `the check ${check} could not run`);
  return {
    label: evidence?.label ?? evidenceLabel(verifiedBy, undefined),
    unchecked: [...notRun, ...(merge === undefined ? uncheckedLines(evidence) : [])],
  };
}

function chosenAttempt({ state, attempts }: work.TaskRecord): work.AttemptRecord | undefined {
  return state === READY || state === 'held'
    ? attempts.findLast(({ outcome }) => outcome === state)
    : undefined;
}

/** For a task whose record does not describe its commit, such as a merge. */
function contentOfAttempts(
  attempt: work.AttemptRecord,
  tests: readonly work.FileChange[],
): work.CommitContent {
  const further = tests.filter(({ path }) => !attempt.files.some((file) => file.path === path));
  const all = [...attempt.files, ...tests];
  return {
    commit: attempt.change ?? '',
    files: [...attempt.files, ...further],
    filesTotal: attempt.filesTotal + further.length,
    added: all.reduce((sum, { added }) => sum + added, 0),
    removed: all.reduce((sum, { removed }) => sum + removed, 0),
  };
}

/**
 * Returns what the task's change lacks, or undefined. A retry continues from a commit, so the
 * ignored files of earlier attempts are missing too, unless the change has them by now.
 */
export function taskLeftOut({ attempts, state }: work.TaskRecord): ReturnType<typeof mergeLeftOut> {
  const own = attempts.filter(({ role }) => role === undefined);
  const shown = own.findLast(({ outcome }) => outcome === state) ?? own.at(-1);
  const sources = own.filter((attempt) => attempt === shown || attempt.isCandidate !== true);
  const earlier = sources.map(({ leftOut }) => leftOut && { ...leftOut, refs: [] });
  return mergeLeftOut([shown?.leftOut, ...earlier], shown?.files ?? []);
}

/** A message's text, followed by the names of its images. */
export function textWithImages(message: Pick<work.TaskMessage, 'text' | 'images'>): string {
  return message.images === undefined
    ? message.text
    : `${message.text}\n\nAttached: ${imageNames(message)}`;
}

export function imageNames({ images = [] }: Pick<work.TaskMessage, 'images'> = {}): string {
  return images.map(({ name }) => name).join(', ');
}
