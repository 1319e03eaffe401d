/**
 * The notes that are shown beside a ready or held change: what screening flagged in it, its
 * conflicts, the work that it lacks, and the files that were regenerated with it.
 */
import type { work } from '../../features/runs/contracts/index.ts';
import {
  accountedHunks,
  describeAccounted,
} from '../../features/runs/contracts/accounted-hunks.ts';
import { comparisonNotes, skipNotes } from '../../features/runs/contracts/completion.ts';
import { describeLeftOut } from '../../features/runs/contracts/left-out.ts';
import type { RunSummary } from './schema.ts';
import { READY } from '../../features/runs/contracts/stored-names.ts';

type Task = RunSummary['tasks'][number];

const NAMES_SHOWN = 5;
export const PENDING_TESTS_NOTE =
  'the reproduction has not run yet; after an approval, it is committed with the change if it passes';

/**
 * Returns one line for each note, except for what the caller shows elsewhere:
 * - the flags in `listedReasons`, which it lists as reasons for review;
 * - a note on a check that was not compared, if the task's `completion` text includes it;
 * - the agent's explanation of a resolution, if a reason for review quotes it.
 */
export function changeNotes(
  task: Task,
  listedReasons: Task['flagged'] = task.needsReview,
): string[] {
  const { flagged = [], regenerated } = task;
  const notes = flagged
    .filter(
      ({ kind, detail }) =>
        !(listedReasons ?? []).some((other) => other.kind === kind && other.detail === detail),
    )
    .map(({ kind, detail }) => `${kind}: ${detail}`);

  // A check that passed has a cause only if it ran twice or could not verify the change.
  notes.push(
    ...task.verdicts.flatMap(({ status, cause }) =>
      status === 'green' && cause !== '' ? [cause] : [],
    ),
  );
  notes.push(
    ...comparisonNotes(task.verdicts).filter((note) => !task.completion?.includes(note)),
    ...conflictNotes(task),
  );
  notes.push(...skipNotes(task.verdicts), ...describeLeftOut(task.leftOut));

  return regenerated === undefined
    ? notes
    : [...notes, `regenerated: ${formatList(regenerated.files, regenerated.filesTotal)}`];
}

/** One line for each conflict of the task, with what became of it. Equal lines appear once. */
export function conflictNotes({ attempts, combined = [], needsReview = [] }: Task): string[] {
  const notes = attempts
    .filter(({ outcome }) => outcome === 'conflict')
    .map((attempt) => {
      const resolutions = attempts.filter(({ resolves }) => resolves === attempt.fence);
      const passed = resolutions.find(({ outcome }) =>
        [READY, 'held', 'continued'].includes(outcome),
      );
      return (
        conflictText(attempt) +
        (passed === undefined ? '' : `; resolved by ${passed.agent} in attempt ${passed.fence}`)
      );
    });

  // If a resolution may have lost work, a reason for review already ends with the explanation.
  const explanation = attempts.at(-1)?.explanation?.replaceAll(/\s+/g, ' ');
  const omitsExplanation =
    explanation === undefined || needsReview.some(({ detail }) => detail.endsWith(explanation));
  return [
    ...new Set(notes),
    ...accountedHunks(attempts).map(describeAccounted),
    ...(omitsExplanation ? [] : [`on the resolution, its agent says: ${explanation}`]),
    ...combinedNotes(combined),
  ];
}

/** For example `conflict with parser in CHANGELOG.md`. */
export function conflictText({ conflict }: Pick<work.AttemptRecord, 'conflict'>): string {
  const { files = [], filesTotal = 0, with: others = [] } = conflict ?? {};
  // A conflict with other tasks but in no file means that the changes merge, and fail together.
  const failedChecksClause =
    conflict === undefined || others.length === 0 ? '' : ', with which it fails the checks';
  const place = files.length === 0 ? failedChecksClause : ` in ${formatList(files, filesTotal)}`;
  return `conflict with ${others.length === 0 ? 'another change' : formatList(others)}${place}`;
}

export function combinedNotes(files: readonly string[] = []): string[] {
  return files.length === 0
    ? []
    : [`combined with other changes, keeping the lines of both: ${formatList(files)}`];
}

function formatList(names: readonly string[], total = names.length): string {
  const shown = names.slice(0, NAMES_SHOWN);
  return shown.join(', ') + (total > shown.length ? ` and ${total - shown.length} more` : '');
}
