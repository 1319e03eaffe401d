/**
 * Provides `node_modules` for each JavaScript project in a checkout. It uses the user's installed
 * packages if they match the checkout's manifests, and otherwise makes a new installation. A
 * project's `members` are the directories of its packages.
 */
import { existsSync, realpathSync } from 'node:fs';
import { lstat, readdir, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { realPath } from '../../../../../../runtime/embedded/paths.ts';
import { mountModules } from '../dependency-layers.ts';
import { freshCopies, needsCopies } from '../private-copies.ts';
import { parseObject, projectFiles, table, readCheckoutText } from './files.ts';
import { installNodeProject } from './node-install.ts';
import {
  type DependencyDeclarations,
  declarationEntries,
  allDependencyNames,
  type NodeProject,
  nodeProjects,
  readDeclared,
  requiredDependencies,
  resolvePackage,
} from './node-project.ts';
import { postinstallScripts } from './postinstall.ts';
import {
  type DependencyProblem,
  type Installer,
  type InstallContext,
  dependencyProblem,
} from './request.ts';

/** Where a project's packages come from. The empty object means the user's installed packages. */
interface ModulesSource {
  /** The root of the installation. Default: the user's repository. */
  readonly source?: string;
  /** Packages to delete from the checkout, relative to its root. */
  readonly removed?: readonly string[];
  readonly problem?: DependencyProblem;
  readonly note?: string;
}

/**
 * Matches a `setup:` command that installs the packages itself, in which case Skein makes no
 * installation.
 */
const SETUP_INSTALLS = /\b(npm|pnpm|bun)\b[^;&|]*\s(ci|i|install)\b|\byarn\s*($|[;&|]|install|--)/;
/**
 * Matches a `setup:` command that names the directory itself. It may remove it, which a mount point
 * does not allow.
 */
const SETUP_NAMES_MODULES = /\bnode_modules\/?(?:$|[\s;&|)'"])/;

export const provideNode: Installer = async (request) => {
  const { clone, repository } = request;
  const projects = await nodeProjects(request);
  const vendored = await vendoredAmong(request, projects);
  const isInstalledBySetup = SETUP_INSTALLS.test(request.setup ?? '');
  const chosen = new Map<NodeProject, ModulesSource>();
  for (const project of projects) {
    if (!vendored.includes(project)) {
      chosen.set(project, isInstalledBySetup ? {} : await chooseModulesSource(request, project));
    }
  }

  const choices = [...chosen.values()];
  const removed = choices.flatMap((choice) => choice.removed ?? []);
  const mustCopy =
    request.isUnconfined === true ||
    removed.length > 0 ||
    SETUP_NAMES_MODULES.test(request.setup ?? '');
  const isCopied = mustCopy || (await needsCopies(request.sandbox, request));
  const copies = freshCopies(request);
  const resetModules = async (): Promise<string[]> => {
    const notes: string[] = [];
    for (const directory of packageDirectories(request.files)) {
      const project = projects.find(({ members }) => members.includes(directory));
      if (project !== undefined && vendored.includes(project)) continue;
      const top = (project && chosen.get(project)?.source) ?? repository;
      const modules = join(directory, 'node_modules');
      if (!hasModules(top, directory) || !isPlainPath(join(clone, directory))) continue;
      if (isCopied) await copies.intoCheckout(top, modules);
      else notes.push(...(await mountModules(clone, top, modules)));
    }
    for (const path of removed.map((each) => join(clone, each))) {
      if (isPlainPath(dirname(path))) await rm(path, { recursive: true, force: true });
    }
    return notes;
  };
  const notes = await resetModules();

  // A nested project that the user has not installed, such as an example, is not in use.
  const used = isInstalledBySetup
    ? []
    : projects.filter(({ root }) => root === '' || hasModules(clone, root));
  return {
    resetModules,
    postinstall: (
      await Promise.all(used.map((project) => postinstallScripts(request, project)))
    ).flat(),
    notes: [...notes, ...choices.flatMap(({ note }) => note ?? [])],
    problem: choices.find((choice) => choice.problem !== undefined)?.problem ?? null,
    directories: choices.flatMap(({ source }) => source ?? []),
  };
};

/**
 * Gives a checkout private copies of the user's packages, for programs that run outside the
 * sandbox.
 */
export async function copyUserModules(tree: string, top: string, prepared: string): Promise<void> {
  const repository = realpathSync.native(top);
  const copies = freshCopies({ clone: realpathSync.native(tree), repository, prepared });
  for (const directory of packageDirectories(await projectFiles(tree))) {
    if (hasModules(repository, directory)) {
      await copies.intoCheckout(repository, join(directory, 'node_modules'));
    }
  }
}

function packageDirectories(files: readonly string[]): string[] {
  return ['', ...files.flatMap((path) => /^(.*)\/package\.json$/.exec(path)?.[1] ?? [])];
}

const hasModules = (top: string, directory: string): boolean =>
  existsSync(join(top, directory, 'node_modules/'));
/** False if a script has put a link in the path, which could lead out of the checkout. */
const isPlainPath = (path: string): boolean => realPath(path) === path;

async function chooseModulesSource(
  request: InstallContext,
  project: NodeProject,
): Promise<ModulesSource> {
  const { clone, repository } = request;
  const what = join(project.root, 'package.json');
  const [wanted, userDeclared] = await Promise.all([
    readDeclared(clone, project),
    readDeclared(repository, project),
  ]);
  const invalid = project.members.find(
    (member) =>
      wanted.manifests.get(member) === null && userDeclared.manifests.get(member) !== null,
  );
  if (invalid !== undefined) {
    return {
      problem: dependencyProblem('broken', join(invalid, 'package.json'), 'it is not valid JSON'),
    };
  }
  const isInstalled = existsSync(join(repository, project.root, 'node_modules'));
  // The user has not installed this project's dependencies, so the checks run without them too.
  if (
    !isInstalled &&
    [...userDeclared.manifests.values()].some(
      (manifest) => requiredDependencies(manifest).length > 0,
    )
  ) {
    return {};
  }
  // The project has no dependencies.
  if (
    !isInstalled &&
    [...wanted.manifests.values()].every((manifest) => allDependencyNames(manifest).length === 0)
  ) {
    return {};
  }

  const entries = declarationEntries(wanted, project);
  const known = declarationEntries(userDeclared, project);
  // True if the checkout declares nothing that the user's tree lacks.
  const onlyRemoves = [...entries].every((entry) => known.has(entry));
  if (onlyRemoves && entries.size === known.size) {
    return refreshStaleModules(request, project, wanted);
  }
  const installation = await installNodeProject(request, project, wanted);
  if (installation.ok) return { source: installation.directory };
  if (onlyRemoves) {
    // The installation failed, but the change only removes dependencies. Use the user's packages
    // without the removed ones.
    const kept = new Set([...wanted.manifests.values()].flatMap(allDependencyNames));
    const gone = [...userDeclared.manifests.values()]
      .flatMap(allDependencyNames)
      .filter((name) => !kept.has(name) && /^(@[\w.-]+\/)?\w[\w.-]*$/.test(name));
    return {
      removed: project.members.flatMap((member) =>
        gone.map((name) => join(member, 'node_modules', name)),
      ),
    };
  }
  // Failing to install a new subproject, such as an example, is only a warning. The checks do not
  // depend on it.
  const isNew = project.root !== '' && userDeclared.manifests.get(project.root) === null;
  return isNew
    ? { note: `${what} was not installed: ${installation.problem.detail}` }
    : { problem: installation.problem };
}

/**
 * Warnings from failed attempts to refresh a stale `node_modules`. Cached, because the attempt
 * would fail again for every checkout.
 */
const staleWarnings = new Map<string, string>();

/**
 * Handles a checkout that declares the same dependencies as the user's tree. The user's
 * `node_modules` may still be out of date, for example after `git pull`. In that case, try an
 * offline installation.
 */
async function refreshStaleModules(
  request: InstallContext,
  project: NodeProject,
  wanted: DependencyDeclarations,
): Promise<ModulesSource> {
  const stale = await staleDependency(request, project, wanted);
  if (stale === null) return {};
  const id = `${request.prepared}\0${project.root}\0${stale}`;
  if (!staleWarnings.has(id)) {
    const installation = await installNodeProject({ ...request, online: false }, project, wanted);
    if (installation.ok) return { source: installation.directory };
    staleWarnings.set(
      id,
      `${join(project.root, 'node_modules')} is out of date (${stale}), and the checks use it as it is: install your dependencies`,
    );
  }
  return { note: staleWarnings.get(id)! };
}

/**
 * Describes the first dependency that is missing from the user's `node_modules`, or whose version
 * differs from npm's lock file. Returns null if there is none.
 */
async function staleDependency(
  { repository }: InstallContext,
  project: NodeProject,
  wanted: DependencyDeclarations,
): Promise<string | null> {
  const lock =
    project.manager === 'npm' && project.lock !== null ? wanted.files.get(project.lock) : undefined;
  const locked = table(parseObject(lock?.toString('utf8') ?? null)?.packages);
  const found = await Promise.all(
    project.members.flatMap((member) =>
      requiredDependencies(wanted.manifests.get(member)).map(async (name) => {
        const path = resolvePackage(repository, member, name);
        if (path === null) return `${name} is missing`;
        const { version } = table(locked[`node_modules/${name}`]);
        // Compare versions only for the root package's locked dependencies. A symbolic link is the
        // user's deliberate choice, and is skipped.
        if (
          typeof version !== 'string' ||
          member !== project.root ||
          (await lstat(path)).isSymbolicLink()
        ) {
          return null;
        }
        const installed = parseObject(
          await readCheckoutText(repository, join(member, 'node_modules', name, 'package.json')),
        )?.version;
        return typeof installed === 'string' && installed !== version
          ? `${name} is ${installed}, not ${version}`
          : null;
      }),
    ),
  );
  return found.find((each) => each !== null) ?? null;
}

/** Returns the projects whose dependencies are committed to the repository. */
async function vendoredAmong(
  { clone, files }: InstallContext,
  projects: readonly NodeProject[],
): Promise<NodeProject[]> {
  const found: NodeProject[] = [];
  for (const project of projects) {
    const committed = await readdir(join(clone, project.root, 'node_modules')).catch(
      (): string[] => [],
    );
    if (files.includes(join(project.root, '.pnp.cjs'))) {
      found.push(project);
    } else if (committed.length > 0) {
      const names = requiredDependencies(
        parseObject(await readCheckoutText(clone, join(project.root, 'package.json'))),
      );
      if (names.length > 0 && names.every((name) => committed.includes(name.split('/')[0]!))) {
        found.push(project);
      }
    }
  }
  return found;
}
