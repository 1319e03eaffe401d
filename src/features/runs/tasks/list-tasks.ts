/**
 * Reads a task file or folder for a service, which needs a result for each task and cannot refuse
 * the whole list.
 */
import { shellWord } from '../../../core/kernel/shell-quote.ts';
import type { ReadOptions, TaskOrigin } from './core/draft.ts';
import type { ListedTask, TaskListing } from './core/listing.ts';
import type { TaskProblem } from './core/task-file.ts';
import { formatProblem, parseSource } from './read-tasks.ts';

/** How to interpret a task list. */
export type ReadingOptions = Pick<ReadOptions, 'readAs' | 'columns' | 'statuses'>;

export interface ListedTasks {
  readonly tasks: readonly (Omit<ListedTask, 'problems'> & {
    readonly problem: string | null;
    readonly origin: TaskOrigin;
  })[];
  readonly inactive: TaskListing['inactive'];
  /**
   * The parts that could not be read. `file` is a file or subfolder of a folder, or '' for the list
   * itself. `cause` stays the same when lines move.
   */
  readonly misread: readonly {
    readonly file: string;
    readonly cause: string;
    readonly problem: string;
  }[];
  /** The notes, and the problems that belong to none of `tasks`. */
  readonly notes: readonly string[];
}

/**
 * Matches the problems that only mean that the list has no tasks. An empty file is not one of them:
 * it may be half saved.
 */
const NO_TASKS = /^the file (?:contains|has) no task|^no Markdown file in the folder/;

/**
 * Lists the tasks, with stable ids. `shown` is the path in messages, and a dependency on one of
 * `doneIds` is always valid.
 */
export async function listTasks(
  path: string,
  shown: string,
  doneIds: readonly string[],
  options: ReadingOptions,
): Promise<ListedTasks> {
  const format = (problem: TaskProblem): string =>
    formatProblem(problem, shown) +
    (problem.isProse ? `, or have an agent draft them: skein plan --from ${shellWord(shown)}` : '');
  const origins = new Map<string, TaskOrigin>();
  const onOrigin = origins.set.bind(origins);
  const read = await parseSource(path, shown, doneIds, {
    ...options,
    hasStableIds: true,
    isPerTask: true,
    onOrigin,
  });
  if (!read.ok) return unreadable([read.problem.what]);
  if (!read.value.ok) {
    const { problems } = read.value;
    const list = unreadable(problems.map(format));
    return problems.every(({ what }) => NO_TASKS.test(what)) ? { ...list, misread: [] } : list;
  }
  const { tasks, inactive, misread, unlisted } = read.value.listing!;
  return {
    tasks: tasks.map(({ spec, file, problems }) => ({
      spec,
      file,
      origin: origins.get(spec.id)!,
      problem: problems.map(format).join('\n') || null,
    })),
    inactive,
    misread: misread.map((one) => ({
      file: one.file ?? '',
      cause: one.what,
      problem: format(one),
    })),
    notes: [...unlisted.map(format), ...read.value.notes.map((note) => `${shown}: ${note}`)],
  };
}

function unreadable(problems: readonly string[]): ListedTasks {
  return {
    tasks: [],
    inactive: [],
    misread: problems.map((problem) => ({ file: '', cause: problem, problem })),
    notes: problems,
  };
}
