/**
 * Validates the working directories of a run and its tasks against the base commit, and adds notes
 * that tell the user where the agents will work.
 */
import { realpath } from 'node:fs/promises';
import { isAbsolute, relative, resolve } from 'node:path';
import type { work } from '../contracts/index.ts';
import { refuse } from '../../../platform/problem.ts';
import type { Outcome } from '../../../platform/types.ts';
import { compileGlob } from '../../../core/structures/index.ts';
import type { RunRequest } from '../types.ts';

const DIRECTORY_MAX = 1024;
const SHOWN_MAX = 5;

/** The directories of a run. Both are relative to the top of the repository, which is ''. */
export interface RunDirectories {
  /** The working directory of tasks that name none. */
  readonly directory: string;
  /** The directory in which the user started the run, or '' if they named a working directory. */
  readonly startedIn: string;
}

export async function resolveRunDirectories(
  request: Pick<RunRequest, 'cwd' | 'directory'>,
  top: string,
): Promise<Outcome<RunDirectories>> {
  const { cwd, directory } = request;
  if (directory === undefined) {
    return { ok: true, value: { directory: '', startedIn: (await relativeToTop(top, cwd)) ?? '' } };
  }
  const found =
    typeof directory === 'string' && directory !== ''
      ? await relativeToTop(top, resolve(cwd, directory))
      : null;
  if (found !== null) return { ok: true, value: { directory: found, startedIn: '' } };
  return refuse({
    kind: 'usage',
    what: `the working directory "${directory}" is not inside the repository ${top}`,

    next: 'name a directory of this repository, such as --directory apps/shop',
  });
}

/**
 * Checks that the tasks' directories exist. `files` are the paths of the commit that agents start
 * from. Returns the tasks and the notes. If the run was started in a subdirectory, each task
 * without a directory gets the field `startedIn`, as a hint to its agent.
 */
export function checkTaskDirectories(
  tasks: readonly work.TaskSpec[],
  { directory, startedIn }: RunDirectories,
  files: readonly string[],
): Outcome<{ readonly tasks: work.TaskSpec[]; readonly notes: string[] }> {
  const byDirectory = Map.groupBy(tasks, (task) => task.directory ?? '');
  const notes: string[] = [];

  for (const [name, tasksHere] of byDirectory) {
    if (name === '') continue;
    const isCommitted = files.some((file) => file.startsWith(`${name}/`));
    // A file at this path, or at one of its parents, makes it impossible to create the directory.
    const blockingFile = isCommitted
      ? undefined
      : files.find((file) => `${name}/`.startsWith(`${file}/`));
    // Find a task that cannot work in the missing directory. A task with dependencies (`needs`) is
    // accepted, because one of its dependencies may create the directory.
    const impossibleTask = isCommitted
      ? undefined
      : tasksHere.find(({ needs }) => needs.length === 0 || blockingFile !== undefined);
    if (impossibleTask !== undefined) {
      return refuse({
        kind: 'missing',
        what: `${name}, the working directory of ${name === directory ? 'the run' : `task ${impossibleTask.id}`}, is not a directory in the last commit`,
        details:
          blockingFile === undefined ? [] : [`${blockingFile} is a file, a link or a submodule`],
        next: 'correct the path or commit the directory; in a task file and in skein.yaml it is relative to the top of the repository',
      });
    }

    const subject =
      tasksHere.length === tasks.length
        ? 'the tasks work'
        : tasksHere.length === 1
          ? `${tasksHere[0]!.id} works`
          : `${tasksHere.length} tasks work`;
    notes.push(
      `${subject} in ${name}${isCommitted ? '' : ', which does not exist yet'}; a task's claims and checks are relative to its directory`,
    );
  }

  notes.splice(
    SHOWN_MAX,
    Infinity,
    ...(notes.length > SHOWN_MAX ? [`${notes.length - SHOWN_MAX} more working directories`] : []),
  );

  const atTop = byDirectory.get('') ?? [];
  if (tasks.length === 0 && (directory || startedIn) !== '') {
    notes.push(`checks and goals cover the whole repository, not only ${directory || startedIn}`);
  }

  if (startedIn === '' || atTop.length === 0) {
    return { ok: true, value: { tasks: [...tasks], notes } };
  }
  notes.push(
    `started in ${startedIn}: agents are told so, but they start at the top of the repository, and claims and checks are relative to the top; to work in ${startedIn}, add --directory .`,
    ...misplacedClaims(atTop, startedIn, files),
  );
  return {
    ok: true,
    value: {
      tasks: tasks.map((task) => (task.directory === undefined ? { ...task, startedIn } : task)),
      notes,
    },
  };
}

/**
 * Returns notes about claims that seem to be written relative to `startedIn`: they match a file
 * from there, but none from the top of the repository.
 */
function misplacedClaims(
  tasks: readonly work.TaskSpec[],
  startedIn: string,
  files: readonly string[],
): string[] {
  const nearby = files.flatMap((file) =>
    file.startsWith(`${startedIn}/`) ? file.slice(startedIn.length + 1) : [],
  );
  const notes: string[] = [];
  for (const claim of new Set(tasks.flatMap(({ claims }) => claims).slice(0, 100))) {
    const glob = compileGlob(claim);
    const matches = (path: string): boolean => glob.ok && glob.matches(path);
    if (nearby.some(matches) && !files.some(matches)) {
      notes.push(
        `the claim ${claim} matches no file from the top of the repository; did you mean ${startedIn}/${claim}?`,
      );
    }
  }
  return notes.slice(0, SHOWN_MAX);
}

/** Returns `path` relative to `top`, or null if it is outside the working tree. */
async function relativeToTop(top: string, path: string): Promise<string | null> {
  const real = (one: string): Promise<string> => realpath(one).catch(() => one);
  const found = relative(await real(top), await real(path));
  const isOutside =
    isAbsolute(found) || found.split('/').some((name) => name === '..' || name === '.git');
  return isOutside || found.length > DIRECTORY_MAX ? null : found;
}
