/** Decides what the preview of a task serves: which commit, and with which command. */
import { posix } from 'node:path';
import type { work } from '../../../core/contracts/index.ts';
import { shellWord } from '../../../core/kernel/shell-quote.ts';
import { failure } from '../../../platform/problem.ts';
import { type GitIo, type ReadTree, readTree } from '../../../shared/workspace/index.ts';
import { findTask } from '../delivery/reply-to-task.ts';
import type { RunView } from '../types.ts';
import { taskContent } from '../verdict/core/task-content.ts';
import { detectCommand, detectIn, HOW_TO_SET, type ServerCommand } from './detect-command.ts';

/** `preview` in `skein.yaml`. */
export interface PreviewSettings {
  readonly command?: string;
  readonly directory?: string;
  readonly port?: number;
  readonly 'idle-minutes'?: number;
}

export interface PreviewPlan extends Omit<ServerCommand, 'migrate'> {
  readonly spec: work.RunSpec;
  readonly commit: string;
  readonly idleMinutes: number;
  readonly installOnline: boolean;
  readonly isDjango: boolean;
}

const IDLE_MINUTES = 30;
const DEPENDENCY_KINDS: ReadonlySet<string> = new Set(['lock-file', 'dependency', 'new-dependency']);

/** @throws ProblemError if the task has no change to show, or the project has no command. */
export async function planPreview(
  { io, repository }: { readonly io: GitIo; readonly repository: string },
  view: RunView,
  taskId: string,
  settings: PreviewSettings,
): Promise<PreviewPlan> {
  const { spec } = view.run;
  const task = findTask(view, taskId);
  const commit = shownCommit(view, task);
  const tree = await readTree(io, repository, commit);
  const { migrate, ...server } = await findCommand(tree, settings, task.spec.directory ?? '');
  // The framework's migrations run only where every database that they can reach is the preview's own.
  const isIsolated = spec.sandbox === 'full' && (spec.access?.services.length ?? 0) === 0;
  return {
    ...server,
    command: migrate !== undefined && isIsolated ? `(${migrate}) && ${server.command}` : server.command,
    port: settings.port ?? server.port,
    spec,
    commit,
    idleMinutes: settings['idle-minutes'] ?? IDLE_MINUTES,
    // As for the checks, only dependencies that a person has approved or allowed are downloaded.
    installOnline: task.state === 'landed' && view.tasks.some(({ installOnline }) => installOnline === true),
    isDjango: tree.treeFiles.includes(posix.join(server.directory, 'manage.py')),
  };
}

function shownCommit({ run }: RunView, task: work.TaskRecord): string {
  if (task.state === 'landed') return task.commit ?? run.tip;
  const { id } = task.spec;
  const commit = task.state === 'held' ? taskContent(task)?.commit : undefined;
  if (commit === undefined) {
    throw failure('refused', `task ${id} has no ready or held change to preview`, `skein status ${run.spec.run}`);
  }
  if (run.spec.setup !== null && task.needsReview?.some(({ kind }) => DEPENDENCY_KINDS.has(kind)) === true) {
    const what = `task ${id} changes dependencies that nobody has approved, and the setup command would download them`;
    throw failure('refused', what, `skein review ${run.spec.run} ${shellWord(id)}`);
  }
  return commit;
}

async function findCommand(tree: ReadTree, settings: PreviewSettings, taskDirectory: string): Promise<ServerCommand> {
  const { command } = settings;
  if (command === undefined && settings.directory === undefined) return detectCommand(tree, [...new Set([taskDirectory, ''])]);

  const directory = posix.join('.', settings.directory ?? '').replace(/^\.\/?$|\/$/, '');
  if (directory !== '' && !tree.treeFiles.some((path) => path.startsWith(`${directory}/`))) {
    throw failure('missing', `the change has no directory ${settings.directory}`, 'correct preview.directory in skein.yaml');
  }
  const found = command === undefined ? await detectIn(tree, directory) : { command, directory };
  if (found === null) throw failure('missing', `found no application to preview in ${settings.directory}`, HOW_TO_SET);
  return found;
}
