/** The working directory of a task: where its agent starts, and how the prompt names it. */
import { lstatSync, mkdirSync } from 'node:fs';
import { join, posix } from 'node:path';
import type { work } from '../../../core/contracts/index.ts';
import { ActivityError } from '../../../runtime/embedded/activity.ts';

type Placed = { readonly directory?: string; readonly startedIn?: string };

/**
 * The directory in which the agent's process starts, relative to the workspace. Model and ACP agents start at the top, because
 * their file access is confined to where they start; a reviewer reads a diff of the whole repository.
 */
export function startDirectory({ agent, role, task }: work.AgentPayload): string {
  const { directory = '' }: Placed & work.TaskSpec = task;
  return agent.kind === 'model' || agent.kind === 'acp' || role === 'reviewer' ? '' : directory;
}

/** The absolute start directory, created if it is missing. A link that an earlier task landed must not lead out of the workspace. */
export function enterDirectory(payload: work.AgentPayload): string {
  const directory = startDirectory(payload);
  let path = payload.workspace;
  for (const name of directory.split('/').filter(Boolean)) {
    path = join(path, name);
    const entry = lstatSync(path, { throwIfNoEntry: false });
    if (name === '..' || entry?.isDirectory() === false)
      throw new ActivityError(`the directory of task ${payload.task.id}, ${directory}, is a file or a link`, {
        retryable: false,
      });
    if (entry === undefined) mkdirSync(path);
  }
  return path;
}

/** The task's claims, relative to the directory in which its agent starts. */
export function claimsFromStart(payload: work.AgentPayload): string[] {
  const directory = startDirectory(payload);
  const { claims } = payload.task;
  return directory === '' ? claims : claims.map((claim) => posix.relative(`/${directory}`, `/${claim}`) || '.');
}

/** The paragraphs of the prompt that say where the task is. None for a task at the top of the repository. */
export function directoryText({ directory, startedIn }: Placed & work.TaskSpec): string[] {
  const lists = 'File patterns and commands that are listed after this paragraph are relative to the top of the repository.';
  if (directory !== undefined)
    return [
      `The working directory of this task is ${directory}/ in the repository, and paths in the task are relative to it. ${lists}`,
    ];
  if (startedIn === undefined) return [];
  return [
    `You start at the top of the repository, but the user gave this task from its directory ${startedIn}/. ` +
      `Look there first for the files that the task names, and follow the instructions for agents that you find there. ${lists}`,
  ];
}
