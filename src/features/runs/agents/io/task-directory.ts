/**
 * Determines a task's working directory: where its agent starts, and how the prompt describes that.
 */
import { lstatSync, mkdirSync } from 'node:fs';
import { join, posix } from 'node:path';
import type { work } from '../../contracts/index.ts';
import { ActivityError } from '../../../../runtime/embedded/activity.ts';

/**
 * `directory` is the task's working directory in the repository. `startedIn` is the directory from
 * which the user gave the task, and is only a hint for the agent.
 */
type TaskLocation = { readonly directory?: string; readonly startedIn?: string };

/**
 * Returns the directory where the agent's process starts, relative to the workspace. Skein's own
 * model agent and Agent Client Protocol (`acp`) agents start at the root, because their file access
 * is confined to the start directory. A reviewer starts at the root too, because it reads a diff of
 * the whole repository.
 */
export function startDirectory({ agent, role, task }: work.AgentPayload): string {
  const { directory = '' }: TaskLocation & work.TaskSpec = task;
  return agent.kind === 'model' || agent.kind === 'acp' || role === 'reviewer' ? '' : directory;
}

/**
 * Returns the absolute start directory, creating it if needed. Throws if the path has a symbolic
 * link, because an earlier task could have committed a link that leads out of the workspace.
 */
export function enterDirectory(payload: work.AgentPayload): string {
  const directory = startDirectory(payload);
  let path = payload.workspace;
  for (const name of directory.split('/').filter(Boolean)) {
    path = join(path, name);
    const entry = lstatSync(path, { throwIfNoEntry: false });
    if (name === '..' || entry?.isDirectory() === false) {
      throw new ActivityError(
        `the directory of task ${payload.task.id}, ${directory}, is a file or a link`,
        {
          retryable: false,
        },
      );
    }
    if (entry === undefined) mkdirSync(path);
  }
  return path;
}

/**
 * Returns the task's claims (globs of the paths that it may change), relative to the start
 * directory.
 */
export function claimsFromStart(payload: work.AgentPayload): string[] {
  const directory = startDirectory(payload);
  const { claims } = payload.task;
  return directory === ''
    ? claims
    : claims.map((claim) => posix.relative(`/${directory}`, `/${claim}`) || '.');
}

/**
 * Returns the prompt paragraphs that describe the task's directory. Returns none for a task at the
 * repository root.
 */
export function directoryText({ directory, startedIn }: TaskLocation & work.TaskSpec): string[] {
  const lists =
    'File patterns and commands that are listed after this paragraph are relative to the top of the repository.';
  if (directory !== undefined) {
    return [
      `The working directory of this task is ${directory}/ in the repository, and paths in the task are relative to it. ${lists}`,
    ];
  }
  if (startedIn === undefined) return [];
  return [
    `You start at the top of the repository, but the user gave this task from its directory ${startedIn}/. ` +
      `Look there first for the files that the task names, and follow the instructions for agents that you find there. ${lists}`,
  ];
}
