/**
 * Gives a result for each task of a list, so that a service can work on the valid tasks and report
 * the others.
 */
import type { work } from '../../contracts/index.ts';
import { lineage } from './dependencies.ts';
import { clip, Diagnostics, type Draft, type TaskProblem } from './draft.ts';
import { assignIds } from './ids.ts';

export interface ListedTask {
  /** With a problem, only its id can be relied on. */
  readonly spec: work.TaskSpec;
  /** Its file in a folder of tasks, and otherwise ''. */
  readonly file: string;
  readonly problems: readonly TaskProblem[];
}

export interface TaskListing {
  /** The open tasks. One that has a problem is still a dependency of others. */
  readonly tasks: readonly ListedTask[];
  /**
   * The tasks that were read, but are not to be worked on: finished, postponed or divided into
   * sub-tasks.
   */
  readonly inactive: readonly { readonly id: string | null; readonly title: string }[];
  /**
   * The problems of entries that could not be read as they were meant. Such an entry may be a task
   * that seems to be missing.
   */
  readonly misread: readonly TaskProblem[];
  /** The problems that belong to none of `tasks`. */
  readonly unlisted: readonly TaskProblem[];
}

/** Lists drafts whose problems were collected per task. `finalize` turns them into tasks. */
export function listDrafts(
  drafts: readonly Draft[],
  finalize: () => work.TaskSpec[],
  diagnostics: Diagnostics,
): TaskListing {
  const locate = (problem: TaskProblem): TaskProblem => ({
    ...problem,
    ...diagnostics.locate(problem.line),
  });
  const relevant = drafts.filter(
    ({ state, isPlaceholder }) => state === 'open' || (state === 'postponed' && isPlaceholder),
  );
  separateIds(
    drafts.filter(({ state }) => state === 'open'),
    diagnostics,
  );
  const misread = relevant.flatMap(({ problems }) => problems).map(locate);
  const specs = new Map(finalize().map((spec) => [spec.id, spec]));
  const listed = drafts.filter(
    ({ taskId, isPlaceholder }) => taskId !== undefined && isPlaceholder !== true,
  );
  const reported = new Set(listed.flatMap(lineage));
  return {
    tasks: listed.map((draft) => ({
      spec: specs.get(draft.taskId!)!,
      file: diagnostics.locate(draft.line).file ?? '',
      problems: lineage(draft).flatMap(({ problems }) => problems.map(locate)),
    })),
    inactive: drafts
      .filter(({ taskId, isPlaceholder }) => taskId === undefined && isPlaceholder !== true)
      .map(({ fields: { id, title } }) => ({
        id: typeof id === 'string' || typeof id === 'number' ? String(id) : null,
        title: typeof title === 'string' ? title : '',
      })),
    misread,
    unlisted: relevant.flatMap((draft) => (reported.has(draft) ? [] : draft.problems.map(locate))),
  };
}

/**
 * Reports invalid and repeated ids as problems of their tasks, and removes them, so that they do
 * not reject the list. Of the tasks that share an id, the first keeps it and stands for all of
 * them.
 */
function separateIds(open: readonly Draft[], diagnostics: Diagnostics): void {
  const owners = new Map<string, Draft>();
  for (const draft of open.filter(({ fields }) => (fields.id ?? '') !== '')) {
    const validation = new Diagnostics();
    const id = assignIds([draft], [], validation).get(draft)!;
    const [invalid] = validation.problems;
    const owner = owners.get(id.toLowerCase());
    if (invalid !== undefined) {
      diagnostics.taskProblem(draft, invalid.what, invalid.todo);
    } else if (owner === undefined) {
      owners.set(id.toLowerCase(), draft);
      continue;
    } else {
      const what = `the id \`${clip(id)}\` is used twice (${diagnostics.formatPlaces([owner.line, draft.line])})`;
      for (const one of [owner, draft]) {
        diagnostics.taskProblem(one, what, 'change one of the two ids');
      }
    }
    delete draft.fields.id;
    draft.isPlaceholder = true;
  }
}
