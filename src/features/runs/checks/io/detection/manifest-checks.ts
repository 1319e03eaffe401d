/**
 * Finds the checks of a project whose CI runs no tests that Skein can run: package scripts, pytest,
 * Django, go, cargo, Maven, Gradle, CMake, make and just.
 */
import { existsSync } from 'node:fs';
import { homedir } from 'node:os';
import { delimiter, join } from 'node:path';
import {
  pythonEnvironment,
  projectManager,
} from '../../../workspace/io/environment/python-environment.ts';
import type { Env } from '../../../workspace/io/environment/query-tool.ts';
import { type BuildProject, cmakeProjects, gradleProjects } from './build-projects.ts';
import { packagesToBuild } from './built-packages.ts';
import { CheckList } from './check-list.ts';
import { djangoProjects } from './django-projects.ts';
import { addOtherScripts, type NotRun } from './other-scripts.ts';
import type { Package, PackageManager } from './packages.ts';
import {
  pathInDirectory,
  goModules,
  checkLabel,
  hasPythonManifest,
  isWithin,
  projectRoots,
  pythonProjects,
} from './projects.ts';
import { type PytestRun, pytestRuns } from './pytest-directories.ts';
import { hasReporters, scriptChecks } from './script-checks.ts';
import { INSTALL, onPath } from './tools.ts';
import type { Tree } from './tree.ts';
import { rustNeed, type UntestedSystem } from './untested-systems.ts';

/** `top` is the user's working tree, and `path` the PATH on which tools are looked for. */
export interface Project {
  readonly top: string;
  readonly tree: Tree;
  readonly packages: readonly Package[];
  readonly packageManager: PackageManager | null;
  readonly path: string;
  readonly env: Env;
}

export interface ManifestChecks {
  readonly list: CheckList;
  /** The test systems whose check cannot run. */
  readonly untested: readonly UntestedSystem[];
  readonly notRun: readonly NotRun[];
}

const TASK_FILES = ['GNUmakefile', 'makefile', 'Makefile', 'justfile', 'Justfile', '.justfile'];

export async function manifestChecks({
  top,
  tree,
  packages,
  packageManager,
  path,
  env,
}: Project): Promise<ManifestChecks> {
  const files = new Set(tree.treeFiles);
  const list = new CheckList();
  const { add, checks, notes, unavailable } = list;
  const untested: UntestedSystem[] = [];
  const notRun: NotRun[] = [];
  // The outermost Python projects with a pytest check. They count as tested even if the checks run
  // in their members.
  const pytestRoots: string[] = [];

  const addTests = (directory: string, label: string, command: string, manifest: string): void =>
    add({
      name: checkLabel(directory, label),
      command,
      directory,
      kind: 'tests',
      source: pathInDirectory(directory, manifest),
    });

  // Whether the tool is on PATH. If it is not, records the check as unavailable, and its `tests` as
  // not run.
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
    const isRecorded = unavailable.some(
      (other) => other.check === check && other.cause.startsWith(`${tool} `),
    );
    if (!isRecorded) unavailable.push(missing);
    return false;
  };

  // A project without test files of this kind stops a run only if nothing else is tested.
  const testsIn = (
    directory: string,
    pattern: RegExp,
  ): Pick<UntestedSystem, 'directory' | 'need'> => {
    const hasTests = tree.treeFiles.some((file) => isWithin(file, directory) && pattern.test(file));
    return { directory, need: hasTests ? 'required' : 'fallback' };
  };

  const built = await packagesToBuild(top, tree, packages);
  const nameTests = !(await hasReporters(tree));
  const scripts =
    packageManager &&
    scriptChecks(packages, built, packageManager, files, nameTests, add, unavailable, notes);

  const django = await djangoProjects(tree, files);
  for (const directory of django) {
    const todo = 'create the virtual environment as .venv';
    const tests = { directory, need: 'required' } as const;
    const searchPath = await searchPathFor(directory);
    if (await requireTool('python', 'manage.py test', tests, todo, searchPath)) {
      // At verbosity 2, Django names each test.
      addTests(directory, 'manage.py test', 'python manage.py test --noinput -v 2', 'manage.py');
    }
  }

  const otherFiles = tree.treeFiles.filter(
    (file) => !django.some((directory) => isWithin(file, directory)),
  );
  const withoutDjango: Tree = { treeFiles: otherFiles, readFile: (file) => tree.readFile(file) };
  for (const root of pythonProjects(files)) {
    const before = checks.length;
    for (const run of await pytestRuns(withoutDjango, files, root)) await addPytestCheck(run);
    if (checks.length > before) pytestRoots.push(root);
  }

  for (const directory of goModules(files)) {
    if (await requireTool('go', 'go test ./...', testsIn(directory, /_test\.go$/))) {
      addTests(directory, 'go test ./...', 'go test -v ./...', 'go.mod');
    }
  }
  for (const directory of projectRoots(files, ['Cargo.toml'])) {
    if (!(await onPath('cargo', path))) {
      const need = await rustNeed(tree, directory);
      if (!(await requireTool('cargo', 'cargo test', { directory, need }))) continue;
    }
    addTests(directory, 'cargo test', 'cargo test --workspace --no-fail-fast', 'Cargo.toml');
  }

  await addJavaChecks();
  for (const project of await cmakeProjects(tree, files)) await addBuildCheck(project);
  await addMakeAndJustChecks();

  if (packageManager !== null && scripts !== null) {
    notRun.push(...addOtherScripts(packages, packageManager.name, scripts, checks));
  }
  return { list, untested, notRun };

  async function searchPathFor(directory: string): Promise<string> {
    const venv = await pythonEnvironment(top, directory, { ...env, PATH: path });
    const local = ['node_modules/.bin', '.venv/bin', 'venv/bin'].flatMap((bin) => [
      join(top, directory, bin),
      join(top, bin),
    ]);
    if (venv !== null) local.unshift(join(venv, 'bin'));
    return [...local, path].join(delimiter);
  }

  /**
   * Adds the check of a CMake or Gradle project. If another check already tests that directory, the
   * project is probably a helper, such as the `android` folder of an app. It then does not stop a
   * run on a machine that cannot build it.
   */
  async function addBuildCheck({
    directory,
    label,
    tool,
    command,
    source,
    problem,
  }: BuildProject): Promise<void> {
    const name = checkLabel(directory, label);
    const isHelper =
      pytestRoots.some((root) => isWithin(directory, root)) ||
      checks.some((check) => check.kind === 'tests' && isWithin(directory, check.directory));
    let need: UntestedSystem['need'] = 'required';
    if (isHelper) need = 'fallback';
    else if (/gradle/.test(label)) need = testsIn(directory, /(?:^|\/)src\/\w*[Tt]est\//).need;

    if (problem !== undefined) {
      unavailable.push({ check: name, ...problem });
      untested.push({ check: name, ...problem, directory, need });
    } else if (tool === null || (await requireTool(tool, name, { directory, need }))) {
      const check = { name, command, directory, kind: 'tests', source } as const;
      add(isHelper ? { ...check, optional: true } : check);
    }
  }

  async function addJavaChecks(): Promise<void> {
    const maven = projectRoots(files, ['pom.xml']);
    for (const directory of maven) {
      // Use Maven's wrapper script `mvnw` only if it has already downloaded Maven. Otherwise it
      // would try to use the network.
      const isWrapped =
        files.has(pathInDirectory(directory, 'mvnw')) &&
        existsSync(join(homedir(), '.m2', 'wrapper', 'dists'));
      const name = checkLabel(directory, 'mvn test');
      const tests = testsIn(directory, /(?:^|\/)src\/test\//);
      if (!isWrapped && !(await requireTool('mvn', name, tests))) continue;

      const program = isWrapped ? './mvnw' : 'mvn';
      addTests(
        directory,
        'mvn test',
        `${program} --batch-mode --offline --fail-at-end test`,
        'pom.xml',
      );
    }

    for (const project of await gradleProjects(tree, files, path, env)) {
      if (!maven.includes(project.directory)) await addBuildCheck(project);
    }
  }

  async function addPytestCheck({ directory, command, isConfigured }: PytestRun): Promise<void> {
    const name = checkLabel(directory, 'pytest');
    if (!(await onPath('pytest', await searchPathFor(directory)))) {
      // Test files that belong to no Python project are often the helper scripts of a project in
      // another language.
      const isProject = isConfigured || hasPythonManifest(files, directory);
      const manager = projectManager(top, directory, env);
      const enter = directory === '' ? '' : `cd ${directory} && `;
      const todo = manager && enter + manager.install;
      const need = isProject ? 'wrappable' : 'fallback';
      await requireTool('pytest', name, { directory, need }, todo);
      return;
    }
    add({
      name,
      command,
      directory,
      kind: 'tests',
      source: isConfigured ? 'pytest settings' : 'test_*.py',
    });
  }

  /**
   * Adds the `lint`, `check` and `test` targets of make and just. Such targets usually wrap
   * commands that were already detected, so a target is added only if the root has no other check
   * of its kind.
   */
  async function addMakeAndJustChecks(): Promise<void> {
    for (const file of TASK_FILES) {
      const tool = /just/i.test(file) ? 'just' : 'make';
      const text = files.has(file) ? await tree.readFile(file) : null;
      if (text === null) continue;
      for (const target of ['lint', 'check', 'test']) {
        if (hasTarget(tool, text, target)) await addTargetCheck(tool, file, target);
      }
    }
  }

  async function addTargetCheck(tool: string, file: string, target: string): Promise<void> {
    const kind = target === 'lint' ? 'findings' : 'tests';
    const name = `${tool} ${target}`;
    const hasOtherCheck = checks.some(
      (check) => check.kind === kind && check.directory === '' && check.source !== file,
    );
    if (hasOtherCheck || (kind === 'tests' && pytestRoots.includes(''))) {
      const reason = kind === 'tests' ? 'another check runs the tests' : 'another check lints';
      notRun.push({ name, reason, runsTests: false });
      return;
    }

    const check = { name, command: name, directory: '', kind, source: file } as const;
    if (kind === 'tests') {
      if (await requireTool(tool, name, { directory: '', need: 'fallback' })) add(check);
    } else if (await requireTool(tool, name)) {
      add({ ...check, optional: true });
    }
  }
}

function hasTarget(tool: 'make' | 'just', text: string, target: string): boolean {
  const patterns = {
    make: `^(?:[^\\s:=#]+\\s+)*${target}(?:\\s+[^\\s:=#]+)*\\s*::?(?!=)`,
    just: `^@?${target}(?:\\s[^:\\n]*)?:(?!=)`,
  };
  return new RegExp(patterns[tool], 'm').test(text);
}
