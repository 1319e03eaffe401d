/** Decides what the preview of a task serves: which commit, and with which command. */
import { posix } from 'node:path';
import type { work } from '../../../core/contracts/index.ts';
import { ProblemError } from '../../../platform/problem.ts';
import { type GitIo, type ReadTree, readTree } from '../../../shared/workspace/index.ts';
import { appliesMigrations, projectJob } from '../checks/io/index.ts';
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
  readonly spec: RunView['run']['spec'];
  readonly commit: string;
  readonly job: work.CheckJob | undefined;
  /** What the user should know, for the log. */
  readonly notes: readonly string[];
  readonly idleMinutes: number;
  readonly installOnline: boolean;
  readonly isDjango: boolean;
}

const IDLE_MINUTES = 30;
const NO_SANDBOX =
  'the run has no sandbox, so the application can use your files and your network, and may listen on any address';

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
  const { migrate: detected, ...server } = await findCommand(tree, settings, task.spec.directory ?? '');
  const job = projectJob(spec.checks, spec.access);
  const migrate = job?.before.some(({ command }) => appliesMigrations(command)) === true ? undefined : detected;
  // The framework's migrations run only where every database that they can reach is the preview's own.
  const isIsolated = spec.sandbox === 'full' && (spec.access?.services.length ?? 0) === 0;
  const notes = spec.sandbox === 'none' ? [NO_SANDBOX] : [];
  if (migrate !== undefined && !isIsolated) {
    notes.push(`\`${migrate}\` is not run, because it could reach your own database; to run it, add it to preview in skein.yaml`);
  }
  return {
    ...server,
    command: migrate !== undefined && isIsolated ? `(${migrate}) && ${server.command}` : server.command,
    port: settings.port ?? server.port,
    spec,
    commit,
    job: job && withRequiredMigrations(job),
    notes,
    idleMinutes: settings['idle-minutes'] ?? IDLE_MINUTES,
    // As for the checks, only dependencies that a person has approved or allowed are downloaded.
    installOnline: task.state === 'landed' && view.tasks.some(({ installOnline }) => installOnline === true),
    isDjango: tree.treeFiles.includes(posix.join(server.directory, 'manage.py')),
  };
}

/** An application on a half-migrated database would misrepresent the change. */
function withRequiredMigrations(job: work.CheckJob): work.CheckJob {
  return { ...job, before: job.before.map((step) => (appliesMigrations(step.command) ? { ...step, isRequired: true } : step)) };
}

function shownCommit({ run }: RunView, task: work.TaskRecord): string {
  if (task.state === 'landed') return task.commit ?? run.tip;
  const { id } = task.spec;
  const commit = task.state === 'held' ? taskContent(task)?.commit : undefined;
  if (commit === undefined) {
    throw new ProblemError({
      kind: 'refused',
      what: `task ${id} has no ready or held change to preview`,
      next: `skein status ${run.spec.run}`,
    });
  }
  return commit;
}

async function findCommand(tree: ReadTree, settings: PreviewSettings, taskDirectory: string): Promise<ServerCommand> {
  const { command } = settings;
  if (command === undefined && settings.directory === undefined) return detectCommand(tree, [...new Set([taskDirectory, ''])]);

  const directory = posix.join('.', settings.directory ?? '').replace(/^\.\/?$|\/$/, '');
  if (directory !== '' && !tree.treeFiles.some((path) => path.startsWith(`${directory}/`))) {
    throw new ProblemError({
      kind: 'missing',
      what: `the change has no directory ${settings.directory}`,
      next: 'correct preview.directory in skein.yaml',
    });
  }
  const found = command === undefined ? await detectIn(tree, directory) : { command, directory };
  if (found === null) {
    throw new ProblemError({
      kind: 'missing',
      what: `found no application to preview in ${settings.directory}`,
      next: HOW_TO_SET,
    });
  }
  return found;
}
