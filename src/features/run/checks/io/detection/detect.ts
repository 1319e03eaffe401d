/**
 * Detects a repository's checks from its files: package scripts, pytest, Django, go, cargo, Maven, Gradle, CMake, make, just and CI
 * workflows. `checks:` in skein.yaml replaces detection. No check is run here, so they can be shown to the user first.
 */
import { existsSync } from 'node:fs';
import { homedir } from 'node:os';
import { delimiter, join } from 'node:path';
import type { work } from '../../../../../core/contracts/index.ts';
import { versionFiles } from '../../../../../shared/workspace/environment/ignored.ts';
import { pythonEnvironment, projectManager } from '../../../../../shared/workspace/environment/python-environment.ts';
import type { Env } from '../../../../../shared/workspace/environment/query-tool.ts';
import { type BuildProject, cmakeProjects, gradleProjects } from './build-projects.ts';
import { packagesToBuild } from './built-packages.ts';
import { djangoProjects } from './django-projects.ts';
import { addFurtherChecks, type DetectionContext, SkippedChecks, withoutLauncher } from './further-checks.ts';
import {
  dependenciesCommand,
  installCommand,
  type PackageManager,
  detectPackageManager,
  findJsPackages,
  findUninstalledPackages,
} from './packages.ts';
import { pathInDirectory, goModules, checkLabel, hasPythonManifest, isWithin, projectRoots, pythonProjects } from './projects.ts';
import { type PytestRun, pytestRuns } from './pytest-directories.ts';
import { hasReporters, scriptChecks } from './script-checks.ts';
import { classifyCommand } from './script.ts';
import { ServiceJobs } from './service-jobs.ts';
import { INSTALL, onPath, type Unavailable } from './tools.ts';
import type { Tree } from './tree.ts';
import { rustNeed, type UntestedSystem, untestedSystems } from './untested-systems.ts';
import { workflowSteps } from './workflows.ts';

/** `run` is the command. The default `source` is `skein.yaml checks`. */
type ConfiguredCheck = Readonly<Partial<Omit<work.CheckSpec, 'command' | 'optional'>>> & { readonly run: string };

export interface ChecksConfig {
  /** Replaces everything that would be detected. */
  readonly checks?: readonly (string | ConfiguredCheck)[];
  /** A shell command that prepares a fresh clone. */
  readonly setup?: string;
  readonly access?: work.Access | undefined;
}

/** `unavailable` lists the checks that cannot run here, each with the cause and what to do about it. */
export interface Detection {
  readonly checks: readonly work.CheckSpec[];
  readonly packageManager: PackageManager | null;
  readonly setup: string | null;
  readonly unavailable: readonly Unavailable[];
  /** The test systems that were recognised and that no check runs. They stop a run. */
  readonly untested: readonly Unavailable[];
  /** CI's jobs with a service that this machine cannot provide, each with the cause. */
  readonly jobsNotRun: readonly string[];
  readonly notes: readonly string[];
}

export const NO_CHECKS = 'no checks found, so nothing is verified until one is added; name commands under checks: in skein.yaml';

/** The default time limit of a check. `minutes:` in skein.yaml sets a longer one. */
const CHECK_TIMEOUT_MS = 600_000;
/** These limits match the schema in which a run stores its checks (`RunSpec`). */
const CHECKS_MAX = 256;
const NAME_MAX = 200;
const COMMAND_MAX = 4096;

/**
 * Detects the checks in `tree`. `top` is the user's working tree, which is consulted only for untracked things such as installed
 * dependencies. `path` is the PATH on which tools are looked for. A check's `kind` says whether it reports `tests`, or `findings`
 * such as a linter's messages.
 */
export async function detectChecks(
  top: string,
  tree: Tree,
  config: ChecksConfig = {},
  path: string = process.env.PATH ?? '',
  env: Env = process.env,
): Promise<Detection> {
  const files = new Set(tree.treeFiles);
  const notes: string[] = [];
  const unavailable: Unavailable[] = [];
  const untested: UntestedSystem[] = [];
  const checks: work.CheckSpec[] = [];
  // The outermost Python projects with a pytest check. They count as tested even if the checks run in their members.
  const pytestRoots: string[] = [];
  const skippedChecks = new SkippedChecks();

  // Adds a check under a unique name, unless it is a duplicate or exceeds a limit.
  const add = (check: Omit<work.CheckSpec, 'timeout'> & { timeout?: number }, position = checks.length): void => {
    if (check.command.length > COMMAND_MAX) {
      unavailable.push({
        check: check.name,
        cause: `its command is longer than ${COMMAND_MAX} characters`,
        todo: 'put it in a script file',
      });
      return;
    }

    const at = checks.findIndex((other) => other.command === check.command && other.directory === check.directory);
    if (at >= 0) {
      // In `next typegen && npm run typecheck`, the type check needs what the script has generated so far.
      const later = checks.slice(at + 1);
      const isPrepared = later.some(({ kind, source }) => kind === 'build' && source === check.source);
      if (isPrepared && config.checks === undefined && later.every(({ kind }) => kind !== 'tests')) {
        checks.push(...checks.splice(at, 1));
      }
      return;
    }

    if (checks.length >= CHECKS_MAX) {
      const note = `more than ${CHECKS_MAX} checks: the rest is not run; name the ones that matter under checks: in skein.yaml`;
      if (!notes.includes(note)) notes.push(note);
      return;
    }

    let name = check.name.length > NAME_MAX - 6 ? `${check.name.slice(0, NAME_MAX - 7)}…` : check.name;
    for (let n = 2; checks.some((other) => other.name === name); n += 1) name = `${check.name.slice(0, NAME_MAX - 6)} (${n})`;
    checks.splice(position, 0, { ...check, name, timeout: check.timeout ?? CHECK_TIMEOUT_MS });
  };

  const addTests = (directory: string, label: string, command: string, manifest: string): void =>
    add({ name: checkLabel(directory, label), command, directory, kind: 'tests', source: pathInDirectory(directory, manifest) });

  // Whether the tool is on PATH. If it is not, records the check as unavailable, and its `tests` as not run.
  const requireTool = async (
    tool: string,
    check: string,
    tests?: Pick<UntestedSystem, 'directory' | 'need'>,
    todo: string = INSTALL[tool] ?? `install ${tool}`,
    searchPath: string = path,
  ): Promise<boolean> => {
    if (await onPath(tool, searchPath)) return true;
    const missing = { check, cause: `${tool} is not on PATH`, todo };
    if (tests !== undefined) untested.push({ ...missing, ...tests });
    if (!unavailable.some((other) => other.check === check && other.cause.startsWith(`${tool} `))) unavailable.push(missing);
    return false;
  };

  // A project without test files of this kind stops a run only if nothing else is tested.
  const testsIn = (directory: string, pattern: RegExp): Pick<UntestedSystem, 'directory' | 'need'> => ({
    directory,
    need: tree.treeFiles.some((file) => isWithin(file, directory) && pattern.test(file)) ? 'required' : 'fallback',
  });

  const packages = await findJsPackages(tree, files, notes);
  const packageManager = packages.length === 0 ? null : await detectPackageManager(packages[0]!, files, path, notes);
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
        cause: checkLabel(uninstalled.directory, 'dependencies are declared but not installed (no node_modules)'),
        todo: dependenciesCommand(uninstalled, packages, files),
      });
    }
  }

  // The user's own list does not depend on whether CI's files can be read.
  const ciSteps = await workflowSteps(tree, config.checks === undefined ? notes : [], config.access?.privateServices);
  const jobs = await ServiceJobs.read(ciSteps, { tree, packages, access: config.access, path, notes });
  if (config.checks !== undefined) {
    for (const configured of config.checks) {
      const check: ConfiguredCheck = typeof configured === 'string' ? { run: configured } : configured;
      const directory = (check.directory ?? '').replaceAll(/^\.?\/+|\/+$/g, '').replace(/^\.$/, '');
      const kindFromReport =
        check.junit !== undefined ? 'tests' : (check.sarif ?? check.sarifLevel) === undefined ? null : 'findings';
      add({
        name: check.name ?? check.run,
        command: check.run,
        directory,
        kind: check.kind ?? kindFromReport ?? classifyCommand(withoutLauncher(check.run), check.name ?? guessPurpose(check.run)),
        source: check.source ?? 'skein.yaml checks',
        ...(check.junit === undefined ? {} : { junit: check.junit }),
        ...(check.sarif === undefined ? {} : { sarif: check.sarif }),
        ...(check.sarifLevel === undefined ? {} : { sarifLevel: check.sarifLevel }),
        ...(check.timeout === undefined ? {} : { timeout: check.timeout }),
      });
    }
  } else {
    // Add a check for each standard package script, such as `lint` and `test`. `scripts` can add further ones below.
    const built = await packagesToBuild(top, tree, packages);
    const nameTests = !(await hasReporters(tree));
    const scripts = packageManager && scriptChecks(packages, built, packageManager, files, nameTests, add, unavailable, notes);

    const { steps } = jobs;
    const django = await djangoProjects(tree, files, steps);
    for (const { directory, command } of django) {
      const todo = 'create the virtual environment as .venv';
      if (await requireTool('python', 'manage.py test', { directory, need: 'required' }, todo, await searchPathFor(directory))) {
        addTests(directory, 'manage.py test', command, 'manage.py');
      }
    }

    const otherFiles = tree.treeFiles.filter((file) => !django.some(({ directory }) => isWithin(file, directory)));
    for (const root of pythonProjects(files)) {
      const before = checks.length;
      const runs = await pytestRuns({ treeFiles: otherFiles, readFile: (file) => tree.readFile(file) }, files, root, steps);
      for (const run of runs) await addPytestCheck(run);
      if (checks.length > before) pytestRoots.push(root);
    }

    for (const directory of goModules(files)) {
      if (await requireTool('go', 'go test ./...', testsIn(directory, /_test\.go$/))) {
        addTests(directory, 'go test ./...', 'go test -v ./...', 'go.mod');
      }
    }
    for (const directory of projectRoots(files, ['Cargo.toml'])) {
      if (
        (await onPath('cargo', path)) ||
        (await requireTool('cargo', 'cargo test', { directory, need: await rustNeed(tree, directory) }))
      ) {
        addTests(directory, 'cargo test', 'cargo test --workspace --no-fail-fast', 'Cargo.toml');
      }
    }

    await addJavaChecks();
    for (const project of await cmakeProjects(tree, files)) await addBuildCheck(project);
    await addMakeAndJustChecks();

    const context: DetectionContext = {
      tree,
      steps,
      pytestRoots,
      packages,
      checks,
      notes,
      notRun: skippedChecks,
      add,
      // `true` marks the check as optional: it is skipped if it cannot work on this machine.
      addScript: (pkg, script) => scripts?.add(pkg, script, true),
      runs: (pkg, script) => scripts?.runs(pkg, script) ?? false,
      nameOf: (pkg, script) => checkLabel(pkg.directory, `${packageManager?.name} run ${script}`),
      isInstalled: async (tool, directory) => onPath(tool, await searchPathFor(directory)),
    };
    await addFurtherChecks(context);
    await jobs.addChecks(context);
    notes.push(...skippedChecks.notes());
  }

  // Git-ignored generated files such as `_version.py`, which a fresh checkout would lack.
  const generated = await versionFiles(top);
  if (generated.length > 0) notes.push(`git ignores these version files, so every checkout gets a copy: ${generated.join(', ')}`);
  if (checks.length === 0) notes.push(NO_CHECKS);

  const stops = config.checks === undefined ? await untestedSystems(tree, checks, untested, skippedChecks.tests) : [];
  const attached = jobs.attach(checks, config.checks !== undefined);
  return {
    checks: attached,
    packageManager,
    setup: config.setup ?? null,
    unavailable,
    untested: stops,
    jobsNotRun: jobs.notRun,
    notes,
  };

  async function searchPathFor(directory: string): Promise<string> {
    const venv = await pythonEnvironment(top, directory, { ...env, PATH: path });
    const local = ['node_modules/.bin', '.venv/bin', 'venv/bin'].flatMap((bin) => [join(top, directory, bin), join(top, bin)]);
    return [...(venv === null ? [] : [join(venv, 'bin')]), ...local, path].join(delimiter);
  }

  /**
   * Adds the check of a CMake or Gradle project. If another check already tests that directory, the project is probably a helper,
   * such as the `android` folder of an app. It then does not stop a run on a machine that cannot build it.
   */
  async function addBuildCheck({ directory, label, tool, command, source, problem }: BuildProject): Promise<void> {
    const name = checkLabel(directory, label);
    const isHelper =
      pytestRoots.some((root) => isWithin(directory, root)) ||
      checks.some((check) => check.kind === 'tests' && isWithin(directory, check.directory));
    const need = isHelper ? 'fallback' : /gradle/.test(label) ? testsIn(directory, /(?:^|\/)src\/\w*[Tt]est\//).need : 'required';
    if (problem !== undefined) {
      unavailable.push({ check: name, ...problem });
      untested.push({ check: name, ...problem, directory, need });
    } else if (tool === null || (await requireTool(tool, name, { directory, need }))) {
      add({ name, command, directory, kind: 'tests', source, ...(isHelper ? { optional: true } : {}) });
    }
  }

  async function addJavaChecks(): Promise<void> {
    const maven = projectRoots(files, ['pom.xml']);
    for (const directory of maven) {
      // Use Maven's wrapper script `mvnw` only if it has already downloaded Maven. Otherwise it would try to use the network.
      const isWrapped = files.has(pathInDirectory(directory, 'mvnw')) && existsSync(join(homedir(), '.m2', 'wrapper', 'dists'));
      const name = checkLabel(directory, 'mvn test');
      if (isWrapped || (await requireTool('mvn', name, testsIn(directory, /(?:^|\/)src\/test\//)))) {
        addTests(directory, 'mvn test', `${isWrapped ? './mvnw' : 'mvn'} --batch-mode --offline --fail-at-end test`, 'pom.xml');
      }
    }
    for (const project of await gradleProjects(tree, files, path, env)) {
      if (!maven.includes(project.directory)) await addBuildCheck(project);
    }
  }

  async function addPytestCheck({ directory, command, isConfigured }: PytestRun): Promise<void> {
    const name = checkLabel(directory, 'pytest');
    if (!(await onPath('pytest', await searchPathFor(directory)))) {
      // Test files that belong to no Python project are often the helper scripts of a project in another language.
      const isProject = isConfigured || hasPythonManifest(files, directory);
      const manager = projectManager(top, directory, env);
      const todo = manager === undefined ? undefined : `${directory === '' ? '' : `cd ${directory} && `}${manager.install}`;
      await requireTool('pytest', name, { directory, need: isProject ? 'wrappable' : 'fallback' }, todo);
      return;
    }
    add({ name, command, directory, kind: 'tests', source: isConfigured ? 'pytest settings' : 'test_*.py' });
  }

  /**
   * Adds the `lint`, `check` and `test` targets of make and just. Such targets usually wrap commands that were already detected,
   * so a target is added only if the root has no other check of its kind.
   */
  async function addMakeAndJustChecks(): Promise<void> {
    for (const file of ['GNUmakefile', 'makefile', 'Makefile', 'justfile', 'Justfile', '.justfile']) {
      const tool = /just/i.test(file) ? 'just' : 'make';
      const text = files.has(file) ? await tree.readFile(file) : null;
      if (text === null) continue;
      const targets = ['lint', 'check', 'test'].filter((target) =>
        tool === 'make'
          ? new RegExp(`^(?:[^\\s:=#]+\\s+)*${target}(?:\\s+[^\\s:=#]+)*\\s*::?(?!=)`, 'm').test(text)
          : new RegExp(`^@?${target}(?:\\s[^:\\n]*)?:(?!=)`, 'm').test(text),
      );
      for (const target of targets) {
        const kind = target === 'lint' ? 'findings' : 'tests';
        const name = `${tool} ${target}`;
        const sameKindChecks = checks.filter((check) => check.kind === kind && check.directory === '' && check.source !== file);
        if (sameKindChecks.length > 0 || (kind === 'tests' && pytestRoots.includes(''))) {
          skippedChecks.add(name, `another check ${kind === 'tests' ? 'runs the tests' : 'lints'}`);
        } else if (await requireTool(tool, name, kind === 'tests' ? { directory: '', need: 'fallback' } : undefined)) {
          add({ name, command: name, directory: '', kind, source: file, ...(kind === 'findings' && { optional: true }) });
        }
      }
    }
  }
}

/**
 * Guesses the purpose of an unnamed command. `npm run lint` and `make typecheck` print findings, and anything else is treated as
 * tests.
 */
function guessPurpose(command: string): string {
  if (/^(?:npm|pnpm|yarn|bun) (?:run )?build$/.test(command)) return 'build';
  return /lint|type-?check/i.test(command) && !/test|spec/i.test(command) ? 'lint' : 'test';
}
