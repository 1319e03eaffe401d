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
    if (!unavailable.some((other) => other.check === check && other.cause.startsWith(`${tool} `))) {
      unavailable.push(missing);
    }
    return false;
  };

  // A project without test files of this kind stops a run only if nothing else is tested.
  const testsIn = (
    directory: string,
    pattern: RegExp,
  ): Pick<UntestedSystem, 'directory' | 'need'> => ({
    directory,
    need: tree.treeFiles.some((file) => isWithin(file, directory) && pattern.test(file))
      ? 'required'
      : 'fallback',
  });

  const built = await packagesToBuild(top, tree, packages);
  const nameTests = !(await hasReporters(tree));
  const scripts =
    packageManager &&
    scriptChecks(packages, built, packageManager, files, nameTests, add, unavailable, notes);

  const django = await djangoProjects(tree, files);
  for (const directory of django) {
    const todo = 'create the virtual environment as .venv';
    if (
      await requireTool(
        'python',
        'manage.py test',
        { directory, need: 'required' },
        todo,
        await searchPathFor(directory),
      )
    ) {
      // At verbosity 2, Django names each test.
      addTests(directory, 'manage.py test', 'python manage.py test --noinput -v 2', 'manage.py');
    }
  }

  const otherFiles = tree.treeFiles.filter(
    (file) => !django.some((directory) => isWithin(file, directory)),
  );
  for (const root of pythonProjects(files)) {
    const before = checks.length;
    const runs = await pytestRuns(
      { treeFiles: otherFiles, readFile: (file) => tree.readFile(file) },
      files,
      root,
    );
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
      (await requireTool('cargo', 'cargo test', {
        directory,
        need: await rustNeed(tree, directory),
      }))
    ) {
      addTests(directory, 'cargo test', 'cargo test --workspace --no-fail-fast', 'Cargo.toml');
    }
  }

  await addJavaChecks();
  for (const project of await cmakeProjects(tree, files)) await addBuildCheck(project);
  await addMakeAndJustChecks();

  if (scripts !== null) {
    notRun.push(...addOtherScripts(packages, packageManager!.name, scripts, checks));
  }
  return { list, untested, notRun };

  async function searchPathFor(directory: string): Promise<string> {
    const venv = await pythonEnvironment(top, directory, { ...env, PATH: path });
    const local = ['node_modules/.bin', '.venv/bin', 'venv/bin'].flatMap((bin) => [
      join(top, directory, bin),
      join(top, bin),
    ]);
    return [...(venv === null ? [] : [join(venv, 'bin')]), ...local, path].join(delimiter);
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
    const need = isHelper
      ? 'fallback'
      : /gradle/.test(label)
        ? testsIn(directory, /(?:^|\/)src\/\w*[Tt]est\//).need
        : 'required';
    if (problem !== undefined) {
      unavailable.push({ check: name, ...problem });
      untested.push({ check: name, ...problem, directory, need });
    } else if (tool === null || (await requireTool(tool, name, { directory, need }))) {
      add({
        name,
        command,
        directory,
        kind: 'tests',
        source,
        ...(isHelper ? { optional: true } : {}),
      });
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
      if (
        isWrapped ||
        (await requireTool('mvn', name, testsIn(directory, /(?:^|\/)src\/test\//)))
      ) {
        addTests(
          directory,
          'mvn test',
          `${isWrapped ? './mvnw' : 'mvn'} --batch-mode --offline --fail-at-end test`,
          'pom.xml',
        );
      }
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
      const todo =
        manager === undefined
          ? undefined
          : `${directory === '' ? '' : `cd ${directory} && `}${manager.install}`;
      await requireTool(
        'pytest',
        name,
        { directory, need: isProject ? 'wrappable' : 'fallback' },
        todo,
      );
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
    for (const file of [
      'GNUmakefile',
      'makefile',
      'Makefile',
      'justfile',
      'Justfile',
      '.justfile',
    ]) {
      const tool = /just/i.test(file) ? 'just' : 'make';
      const text = files.has(file) ? await tree.readFile(file) : null;
      if (text === null) continue;
      const targets = ['lint', 'check', 'test'].filter((target) =>
        tool === 'make'
          ? new RegExp(`^(?:[^\\s:=#]+\\s+)*${target}(?:\\s+[^\\s:=#]+)*\\s*::?(?!=)`, 'm').test(
              text,
            )
          : new RegExp(`^@?${target}(?:\\s[^:\\n]*)?:(?!=)`, 'm').test(text),
      );
      for (const target of targets) {
        const kind = target === 'lint' ? 'findings' : 'tests';
        const name = `${tool} ${target}`;
        const sameKindChecks = checks.filter(
          (check) => check.kind === kind && check.directory === '' && check.source !== file,
        );
        if (sameKindChecks.length > 0 || (kind === 'tests' && pytestRoots.includes(''))) {
          notRun.push({
            name,
            reason: `another check ${kind === 'tests' ? 'runs the tests' : 'lints'}`,
            runsTests: false,
          });
        } else if (
          await requireTool(
            tool,
            name,
            kind === 'tests' ? { directory: '', need: 'fallback' } : undefined,
          )
        ) {
          add({
            name,
            command: name,
            directory: '',
            kind,
            source: file,
            ...(kind === 'findings' && { optional: true }),
          });
        }
      }
    }
  }
}
