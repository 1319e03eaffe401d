/** Decides what the preview of a task serves: which commit, and with which commands. */
import { posix } from 'node:path';
import type { work } from '../contracts/index.ts';
import { READY } from '../contracts/stored-names.ts';
import { nextStep } from '../../../platform/next-step.ts';
import { ProblemError } from '../../../platform/problem.ts';
import { type GitIo, type ReadTree, readTree } from '../workspace/io/index.ts';
import { gitOk } from '../workspace/io/repository/git.ts';
import { appliesMigrations, projectJob } from '../checks/io/index.ts';
import type { RunView } from '../types.ts';
import { detectIn, HOW_TO_SET, type ServerCommand } from './detect-command.ts';
import { detectServers, type PreviewProcess, type Step } from './detect-processes.ts';
import { previewedChange } from './previewed-change.ts';
import { workspaceBuilds } from './workspace-builds.ts';

interface ProcessSettings {
  readonly command?: string;
  readonly directory?: string;
  readonly port?: number;
}

/** `preview` in `skein.yaml`. */
export interface PreviewSettings extends ProcessSettings {
  readonly processes?: readonly ProcessSettings[];
  readonly 'idle-minutes'?: number;
}

export interface PreviewPlan {
  /** Builds and migrations, which run in order before the processes. */
  readonly steps: readonly Step[];
  /** The first serves the page. */
  readonly processes: readonly PreviewProcess[];
  /** The directory whose language environment all of them get. */
  readonly directory: string;
  readonly spec: RunView['run']['spec'];
  readonly commit: string;
  readonly job: work.CheckJob | undefined;
  /** What the user should know, for the log. */
  readonly notes: readonly string[];
  readonly idleMinutes: number;
  readonly installOnline: boolean;
  readonly isDjango: boolean;
}

/** A command of the user's has no role. */
type Server = Omit<ServerCommand, 'role'> & Partial<Pick<ServerCommand, 'role'>>;

const IDLE_MINUTES = 30;
const PYTHON_MANIFESTS = ['manage.py', 'pyproject.toml', 'requirements.txt'];
const NO_CI_STEPS =
  "without the full sandbox, CI's migrations are not run and the services stay empty; to run them, add them to preview in skein.yaml";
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
  const { task, commit } = previewedChange(view, taskId);
  if (commit === undefined) {
    const what = `task ${task.spec.id} has no ready or held change to preview`;
    throw new ProblemError({ kind: 'refused', what, ...nextStep('show-run', spec.run) });
  }

  const tree = await readTree(io, repository, commit);
  const changedFiles = async (): Promise<string[]> => {
    const listing = ['diff-tree', '-r', '-z', '--name-only', '--no-commit-id', commit];
    return (await gitOk(io, listing, { cwd: repository, asUser: true })).split('\0');
  };
  const servers =
    (await configuredServers(tree, settings)) ??
    (await detectServers(tree, task.spec.directory ?? '', await changedFiles()));
  const processes = asProcesses(servers, settings.port);
  const detectedDirectories = servers
    .filter(({ role }) => role !== undefined && role !== 'workspaces')
    .map(({ directory }) => directory);

  const job = projectJob(spec.checks, spec.access);
  const { migrations, notes } = planMigrations(spec, job, servers);
  if (spec.sandbox === 'none') notes.unshift(NO_SANDBOX);

  const has = ({ directory }: Step, file: string): boolean =>
    tree.treeFiles.includes(posix.join(directory, file));
  const page = processes[0]!;
  const python = processes.find((step) => PYTHON_MANIFESTS.some((file) => has(step, file)));
  const builds = await workspaceBuilds(tree, detectedDirectories);
  return {
    steps: [...builds, ...migrations],
    processes,
    directory: (python ?? page).directory,
    spec,
    commit,
    job: job && withRequiredMigrations(job),
    notes,
    idleMinutes: settings['idle-minutes'] ?? IDLE_MINUTES,
    // As for the checks, only dependencies that a person has approved or allowed are downloaded.
    installOnline:
      task.state === READY && view.tasks.some(({ installOnline }) => installOnline === true),
    isDjango: has(page, 'manage.py'),
  };
}

/** The frameworks' migrations that the preview runs, and a note for each one that is left out. */
function planMigrations(
  spec: PreviewPlan['spec'],
  job: work.CheckJob | undefined,
  servers: readonly Server[],
): { migrations: Step[]; notes: string[] } {
  const migrations: Step[] = [];
  const notes: string[] = [];
  const isMigratedByCi = job?.before.some(({ command }) => appliesMigrations(command)) === true;
  if (isMigratedByCi) return { migrations, notes };
  if (spec.sandbox !== 'full' && job !== undefined) notes.push(NO_CI_STEPS);

  // The framework's migrations run only where every database that they can reach is the preview's
  // own.
  const isIsolated = spec.sandbox === 'full' && (spec.access?.services.length ?? 0) === 0;
  for (const { migrate: command, directory } of servers) {
    if (!command) continue;
    if (isIsolated) {
      migrations.push({ command, directory });
    } else {
      notes.push(
        `\`${command}\` is not run, because it could reach your own database; to run it, add it to preview in skein.yaml`,
      );
    }
  }
  return { migrations, notes };
}

/** An application on a half-migrated database would misrepresent the change. */
function withRequiredMigrations(job: work.CheckJob): work.CheckJob {
  return {
    ...job,
    before: job.before.map((step) =>
      appliesMigrations(step.command) ? { ...step, isRequired: true } : step,
    ),
  };
}

/**
 * Several servers take their usual ports, where they expect each other. Of two with the same, the
 * second takes the next.
 */
function asProcesses(servers: readonly Server[], pagePort: number | undefined): PreviewProcess[] {
  const taken = new Set<number | undefined>([pagePort, ...servers.map(({ port }) => port)]);
  return servers.map(({ command, directory, role, usualPort, port: ownPort }, index) => {
    const servesPage = index === 0;
    let port = servesPage ? (pagePort ?? ownPort) : ownPort;
    if (port === undefined && usualPort !== undefined && servers.length > 1) {
      port = usualPort;
      while (taken.has(port)) port += 1;
      taken.add(port);
    }

    const isServer = servesPage || port !== undefined || role === 'api';
    return { command, directory, port, isServer };
  });
}

/** Returns null if the settings leave the choice to detection. */
async function configuredServers(
  tree: ReadTree,
  settings: PreviewSettings,
): Promise<Server[] | null> {
  const { processes, command, directory, port } = settings;
  if (processes === undefined) {
    if ((command ?? directory) === undefined) return null;
    return [await configuredServer(tree, settings)];
  }
  if ((command ?? directory ?? port) !== undefined) {
    throw new ProblemError({
      kind: 'missing',
      what: 'preview in skein.yaml has processes, and also a command, directory or port of its own',
      next: 'move that into the list, whose first process serves the page',
    });
  }

  const servers: Server[] = [];
  for (const configured of processes) {
    const server = await configuredServer(tree, configured);
    servers.push({ ...server, port: configured.port ?? server.port });
  }
  return servers;
}

async function configuredServer(tree: ReadTree, settings: ProcessSettings): Promise<Server> {
  const { command } = settings;
  const directory = posix.join('.', settings.directory ?? '').replace(/^\.\/?$|\/$/, '');
  if (directory !== '' && !tree.treeFiles.some((path) => path.startsWith(`${directory}/`))) {
    throw new ProblemError({
      kind: 'missing',
      what: `the change has no directory ${settings.directory}`,
      next: 'correct that directory under preview in skein.yaml',
    });
  }
  if (command !== undefined) return { command, directory };

  const found = await detectIn(tree, directory);
  if (found === null) {
    throw new ProblemError({
      kind: 'missing',
      what: `found no application to preview in ${settings.directory ?? 'the top directory'}`,
      next: HOW_TO_SET,
    });
  }
  return found;
}
