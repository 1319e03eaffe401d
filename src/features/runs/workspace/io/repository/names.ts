/**
 * Names of the directories and git refs that Skein creates for runs and attempts. They are valid on
 * every file system and as refs.
 */
import { createHash } from 'node:crypto';
import { join } from 'node:path';
import type { Places } from '../../../../../runtime/embedded/places.ts';

/**
 * Converts a task id to a single path component. An id that is not a short lowercase word gets a
 * hash suffix, which also prevents collisions on case-insensitive disks.
 */
export function taskSlug(task: string): string {
  if (/^[a-z0-9][a-z0-9_-]{0,39}$/.test(task)) return task;
  const word = task
    .toLowerCase()
    .replaceAll(/[^a-z0-9_-]+/g, '-')
    .slice(0, 32)
    .replaceAll(/^[-_]+|[-_]+$/g, '');
  return `${word === '' ? 'task' : word}-${createHash('sha256').update(task).digest('hex').slice(0, 8)}`;
}

/**
 * The directory of a task's current attempt. It contains the agent's workspace, `tree/`, and
 * Skein's own files. The path is the same for every attempt, because agent programs look up their
 * saved conversations by working directory.
 */
export function taskDirectory(places: Places, run: string, task: string): string {
  return join(places.workspaces(run), 'tasks', taskSlug(task));
}

export const runtimeGitPath = (places: Places, run: string): string =>
  join(places.workspaces(run), 'runtime.git');
/** The ref that keeps the commit with an attempt's change. */
export const changeRef = (run: string, task: string, attemptNumber: number): string =>
  `refs/skein/${run}/${taskSlug(task)}/${attemptNumber}`;
export const composedRef = (run: string, task: string, attemptNumber: number): string =>
  `${changeRef(run, task, attemptNumber)}-composed`;
/** The ref that claims a run's number and points to its base commit. */
export const baseRef = (run: string): string => `refs/skein/base/${run}`;
export const runBranchRef = (run: string): string => `refs/heads/skein/${run}`;
