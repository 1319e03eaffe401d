/**
 * Decides a run's checks: the steps of the project's jobs, the commands of its manifests if those
 * jobs run no tests, or the list that the user has given. No check is run here, so they can be
 * shown to the user first.
 */
import type { work } from '../../../contracts/index.ts';
import { versionFiles } from '../../../workspace/io/environment/ignored.ts';
import type { Env } from '../../../workspace/io/environment/query-tool.ts';
import type { PlannedJob } from '../jobs/accounts.ts';
import { withoutLauncher } from '../jobs/installs.ts';
import type { JobChecks } from '../jobs/job-checks.ts';
import { isStatic } from '../selection/static-checks.ts';
import { appliesMigrations, composeJob, projectJob, withConfigured } from '../services/jobs.ts';
import { CheckList, type NewCheck, TOO_MANY_CHECKS } from './check-list.ts';
import { manifestChecks, type Project } from './manifest-checks.ts';
import { notRunNotes } from './other-scripts.ts';
import {
  dependenciesCommand,
  installCommand,
  type PackageManager,
  detectPackageManager,
  findJsPackages,
  findUninstalledPackages,
} from './packages.ts';
import { checkLabel } from './projects.ts';
import { classifyCommand, inspectsFiles } from './script.ts';
import type { Unavailable } from './tools.ts';
import type { Tree } from './tree.ts';
import { untestedSystems } from './untested-systems.ts';

/** `run` is the command. The default `source` is `skein.yaml checks`. */
type ConfiguredCheck = Readonly<Partial<Omit<work.CheckSpec, 'command' | 'optional'>>> & {
  readonly run: string;
};

export interface ChecksConfig {
  /** Replaces everything that would be detected. */
  readonly checks?: readonly (string | ConfiguredCheck)[];
  /** The `jobs` of `skein.yaml`. They also run beside `checks`. */
  readonly jobs?: readonly work.Job[] | undefined;
  /** A shell command that prepares a fresh clone. */
  readonly setup?: string;
  readonly access?: work.Access | undefined;
  /** The steps of jobs need the `full` one, which is the default. */
  readonly sandbox?: work.RunSpec['sandbox'] | undefined;
}

/**
 * `unavailable` lists the checks that cannot run here, each with the cause and what to do about it.
 */
export interface Detection {
  readonly checks: readonly work.CheckSpec[];
  readonly packageManager: PackageManager | null;
  readonly setup: string | null;
  readonly unavailable: readonly Unavailable[];
  /** The test systems that were recognised and that no check runs. They stop a run. */
  readonly untested: readonly Unavailable[];
  readonly jobs: readonly PlannedJob[];
  /** The servers of the project's Compose file, if nothing else names any. */
  readonly composeServices: work.PrivateService[];
  readonly notes: readonly string[];
}

export const NO_CHECKS =
  'no checks found, so nothing is verified until one is added; name commands under checks: in skein.yaml';

const BEFORE_MAX = 63;
/** At the top of the repository, or in a directory for such files. */
const COMPOSE_FILE =
  /^(?:(?:\.?docker|\.devcontainer|dev|infra|compose)\/(?:dev\w*\/)?)?(?:docker-)?compose(?:[.-](?:dev\w*|local|test|db|services))?\.ya?ml$/;
/** Matches the path of a file of CI, and the `source` of a check that comes from one. */
export const CI_FILE: RegExp =
  /^(?:\.(?:github|gitea|forgejo)\/workflows\/[^/]+|\.gitlab-ci)\.ya?ml/;

/**
 * Detects the checks in `tree`. `top` is the user's working tree, which is consulted only for
 * untracked things such as installed dependencies. `path` is the PATH on which tools are looked
 * for. A check's `kind` says whether it reports `tests`, or `findings` such as a linter's messages.
 */
export async function detectChecks(
  top: string,
  tree: Tree,
  config: ChecksConfig = {},
  path: string = process.env.PATH ?? '',
  env: Env = process.env,
): Promise<Detection> {
  const files = new Set(tree.treeFiles);
  const list = new CheckList();
  const { add, checks, notes, unavailable } = list;
  const packages = await findJsPackages(tree, files, notes);
  const packageManager =
    packages.length === 0 ? null : await detectPackageManager(packages[0]!, files, path, notes);
  if (packageManager !== null && !packageManager.found) {
    unavailable.push({
      check: packageManager.name,
      cause: `${packageManager.name} is not on PATH (${packageManager.source} asks for it)`,
      todo: installCommand(packageManager),
    });
  }

  if (packageManager !== null && config.setup === undefined) {
    const [uninstalled] = findUninstalledPackages(top, packages, files);
    if (uninstalled !== undefined) {
      unavailable.push({
        check: 'dependencies',
        cause: checkLabel(
          uninstalled.directory,
          'dependencies are declared but not installed (no node_modules)',
        ),
        todo: dependenciesCommand(uninstalled, packages, files),
      });
    }
  }

  const { access, jobs: written = [], sandbox = 'full' } = config;
  const isListed = config.checks !== undefined;
  // Most of the code for jobs is in libraries, which a project without any need not load.
  const hasJobs = written.length > 0 || tree.treeFiles.some((file) => CI_FILE.test(file));
  const site = {
    tree,
    packages,
    written,
    access,
    isIsolated: sandbox === 'full',
    isListed,
    path,
    notes,
  };
  const jobs = hasJobs ? await (await import('../jobs/job-checks.ts')).planJobChecks(site) : null;
  for (const check of jobs?.checks ?? []) add(check);

  for (const check of config.checks ?? []) {
    add(listedCheck(typeof check === 'string' ? { run: check } : check));
  }
  const untested: Unavailable[] = isListed
    ? []
    : await addManifestChecks(list, { top, tree, packages, packageManager, path, env }, jobs);
  if (list.isOverfull) untested.push(TOO_MANY_CHECKS);

  // Git-ignored generated files such as `_version.py`, which a fresh checkout would lack.
  const generated = await versionFiles(top);
  if (generated.length > 0) {
    notes.push(
      `git ignores these version files, so every checkout gets a copy: ${generated.join(', ')}`,
    );
  }
  if (checks.length === 0) notes.push(NO_CHECKS);

  const withJobs = (compose: readonly work.PrivateService[]): work.CheckSpec[] =>
    checks.map((check, at) =>
      withServices(
        check,
        checks.slice(0, at),
        isListed,
        jobs?.jobFor(check) ?? composeJob(compose),
        access,
      ),
    );
  const composeFiles = tree.treeFiles.filter((file) => COMPOSE_FILE.test(file));
  const usesCompose =
    composeFiles.length > 0 &&
    access?.privateServices === undefined &&
    projectJob(withJobs([])) === undefined;
  const composeServices = usesCompose
    ? await (
        await import('../jobs/compose-services.ts')
      ).developmentServices(composeFiles, tree, site)
    : [];

  const found = {
    packageManager,
    setup: config.setup ?? null,
    unavailable,
    untested,
    composeServices,
    notes,
  };
  return { ...found, checks: withJobs(composeServices), jobs: jobs?.jobs ?? [] };
}

function listedCheck({
  run,
  name,
  directory = '',
  kind,
  source,
  ...reports
}: ConfiguredCheck): NewCheck {
  const scanner = (reports.sarif ?? reports.sarifLevel) === undefined ? null : 'findings';
  const kindFromReport = reports.junit === undefined ? scanner : 'tests';
  return {
    ...reports,
    name: name ?? run,
    command: run,
    directory: directory.replaceAll(/^\.?\/+|\/+$/g, '').replace(/^\.$/, ''),
    kind:
      kind ?? kindFromReport ?? classifyCommand(withoutLauncher(run), name ?? guessPurpose(run)),
    source: source ?? 'skein.yaml checks',
  };
}

/** Returns the test systems that no check runs. */
async function addManifestChecks(
  list: CheckList,
  project: Project,
  jobs: JobChecks | null,
): Promise<Unavailable[]> {
  const isTested = list.checks.some(({ kind }) => kind === 'tests');
  if (isTested && jobs?.omittedTests.length === 0) return [];

  const manifest = await manifestChecks(project);
  if (isTested) {
    // These stand in for a job that was left out, and may need what it had.
    const others = manifest.list.checks.filter(
      (check) => check.kind === 'tests' && !jobs!.runsTestsLike(check),
    );
    for (const check of others) list.add({ ...check, optional: true });
    return [];
  }

  const stepNames = new Set(list.checks.map(({ name }) => name));
  for (const check of manifest.list.checks) {
    if (!stepNames.has(check.name) || check.kind === 'build') list.add(check);
  }
  const notRun = manifest.notRun.filter(({ name }) => !stepNames.has(name));
  list.isOverfull ||= manifest.list.isOverfull;
  list.unavailable.push(...manifest.list.unavailable);
  list.notes.push(...manifest.list.notes, ...notRunNotes(notRun));
  const skipped = [...(jobs?.omittedTests ?? []), ...notRun.filter(({ runsTests }) => runsTests)];
  return untestedSystems(project.tree, list.checks, manifest.untested, skipped);
}

/**
 * Gives a check that is not a step the services of `skein.yaml`, and those `lent` by CI's job for
 * such tests or by Compose.
 */
function withServices(
  check: work.CheckSpec,
  earlier: readonly work.CheckSpec[],
  isListed: boolean,
  lent: work.CheckJob | undefined,
  access: work.Access | undefined,
): work.CheckSpec {
  const usesNone =
    inspectsFiles(check.command) ||
    (isStatic(check) && !(isListed && appliesMigrations(check.command)));
  const job = check.step !== undefined || usesNone ? undefined : withConfigured(lent, access);
  if (job === undefined) return check;

  // A script's parts are checks of their own, and each has new services.
  const prepares = (command: string): boolean =>
    classifyCommand(command, '') !== 'tests' &&
    (appliesMigrations(command) || (!isListed && /seed|\bdb\b/i.test(command)));
  const parts = earlier
    .filter(
      (other) =>
        other.source === check.source &&
        !isStatic({ ...other, optional: false }) &&
        prepares(other.command),
    )
    .filter(({ command }) => !job.before.some((step) => step.command === command))
    .map(({ command, directory }) => ({ command, directory }));
  return { ...check, job: { ...job, before: [...job.before, ...parts].slice(0, BEFORE_MAX) } };
}

/**
 * Guesses the purpose of an unnamed command. `npm run lint` and `make typecheck` print findings,
 * and anything else is treated as tests.
 */
function guessPurpose(command: string): string {
  if (/^(?:npm|pnpm|yarn|bun) (?:run )?build$/.test(command)) return 'build';
  return /lint|type-?check/i.test(command) && !/test|spec/i.test(command) ? 'lint' : 'test';
}
