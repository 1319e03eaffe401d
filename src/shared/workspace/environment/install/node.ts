/**
 * Provides `node_modules` for each JavaScript project in a checkout. It links to the user's installed packages if they match the
 * checkout's manifests, and otherwise makes a new installation. A project's `members` are the directories of its packages.
 *
 * In a request:
 * - `clone` is the checkout, and `repository` is the user's working tree.
 * - `prepared` is Skein's cache directory.
 * - `copies` is set if the sandbox cannot protect the user's packages from writes. It makes private copies of them.
 */
import { existsSync } from 'node:fs';
import { lstat, readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { packageDirectories, linkNodeModules } from '../link-node-modules.ts';
import { parseObject, table, readCheckoutText } from './files.ts';
import { copyModules, installNodeProject } from './node-install.ts';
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
import { type DependencyProblem, type Installer, type InstallContext, dependencyProblem } from './request.ts';

/** Where a project's packages come from. The empty object means the user's installed packages. */
interface ModulesSource {
  /** The root of the installation to link from. Default: the user's repository. */
  readonly source?: string;
  /** Packages to delete from the checkout after linking, relative to its root. */
  readonly removed?: readonly string[];
  readonly problem?: DependencyProblem;
  readonly note?: string;
}

/** Matches a `setup:` command that installs the packages itself, in which case Skein makes no installation. */
const SETUP_INSTALLS = /\b(npm|pnpm|bun)\b[^;&|]*\s(ci|i|install)\b|\byarn\s*($|[;&|]|install|--)/;

export const provideNode: Installer = async (request) => {
  const { clone, repository, copies } = request;
  const projects = await nodeProjects(request);
  const vendored = await vendoredAmong(request, projects);
  const links = join(request.prepared, 'links');
  const notes: string[] = [];
  const chosen = new Map<NodeProject, ModulesSource>();
  for (const project of projects)
    if (!vendored.includes(project))
      chosen.set(project, SETUP_INSTALLS.test(request.setup ?? '') ? {} : await chooseModulesSource(request, project));

  // The package directories that are already provided for. All others are linked to the user's packages at the end.
  const handled = new Set(vendored.flatMap(({ members }) => members));
  for (const [project, { source }] of chosen) {
    // In an agent's workspace the agent may run `npm install`. In some projects that is safe only with copies (see
    // `wouldLockLinks`).
    const isCopied = request.isWorkspace === true && (await wouldLockLinks(request, project));
    if (source === undefined && !isCopied) continue;
    for (const member of project.members) handled.add(member);
    if (!isCopied) notes.push(...(await linkNodeModules(clone, source!, links, project.members, copies)).notes);
    else for (const member of project.members) await copyInto(request, source ?? repository, member);
  }
  const rest = packageDirectories(request.files).filter((directory) => !handled.has(directory));
  notes.push(...(await linkNodeModules(clone, repository, links, rest, copies)).notes);
  await copies?.dropUnusedModules();

  const choices = [...chosen.values()];
  for (const path of choices.flatMap(({ removed }) => removed ?? []))
    await rm(join(clone, path), { recursive: true, force: true });
  return {
    notes: [...notes, ...choices.flatMap(({ note }) => note ?? [])],
    problem: choices.find((choice) => choice.problem !== undefined)?.problem ?? null,
    directories: choices.flatMap(({ source }) => source ?? []),
  };
};

async function copyInto(request: InstallContext, top: string, member: string): Promise<void> {
  const modules = join(top, member, 'node_modules');
  if (request.copies === undefined) await copyModules(request, join(top, member), join(request.clone, member));
  else if (existsSync(modules)) await request.copies.intoCheckout(modules, top); // a plain copy would keep links to the user's files
}

async function chooseModulesSource(request: InstallContext, project: NodeProject): Promise<ModulesSource> {
  const { clone, repository } = request;
  const what = join(project.root, 'package.json');
  const [wanted, userDeclared] = await Promise.all([readDeclared(clone, project), readDeclared(repository, project)]);
  const invalid = project.members.find(
    (member) => wanted.manifests.get(member) === null && userDeclared.manifests.get(member) !== null,
  );
  if (invalid !== undefined)
    return { problem: dependencyProblem('broken', join(invalid, 'package.json'), 'it is not valid JSON') };
  const isInstalled = existsSync(join(repository, project.root, 'node_modules'));
  // The user has not installed this project's dependencies, so the checks run without them too.
  if (!isInstalled && [...userDeclared.manifests.values()].some((manifest) => requiredDependencies(manifest).length > 0))
    return {};
  // The project has no dependencies.
  if (!isInstalled && [...wanted.manifests.values()].every((manifest) => allDependencyNames(manifest).length === 0)) return {};

  const entries = declarationEntries(wanted, project);
  const known = declarationEntries(userDeclared, project);
  // True if the checkout declares nothing that the user's tree lacks.
  const onlyRemoves = [...entries].every((entry) => known.has(entry));
  if (onlyRemoves && entries.size === known.size) return refreshStaleModules(request, project, wanted);
  const installation = await installNodeProject(request, project, wanted);
  if (installation.ok) return { source: installation.directory };
  if (onlyRemoves) {
    // The installation failed, but the change only removes dependencies. Use the user's packages without the removed ones.
    const kept = new Set([...wanted.manifests.values()].flatMap(allDependencyNames));
    const gone = [...userDeclared.manifests.values()]
      .flatMap(allDependencyNames)
      .filter((name) => !kept.has(name) && /^(@[\w.-]+\/)?\w[\w.-]*$/.test(name));
    return { removed: project.members.flatMap((member) => gone.map((name) => join(member, 'node_modules', name))) };
  }
  // Failing to install a new subproject, such as an example, is only a warning. The checks do not depend on it.
  const isNew = project.root !== '' && userDeclared.manifests.get(project.root) === null;
  return isNew ? { note: `${what} was not installed: ${installation.problem.detail}` } : { problem: installation.problem };
}

/**
 * Warnings from failed attempts to refresh a stale `node_modules`. Cached, because the attempt would fail again for every
 * checkout.
 */
const staleWarnings = new Map<string, string>();

/**
 * Handles a checkout that declares the same dependencies as the user's tree. The user's `node_modules` may still be out of date,
 * for example after `git pull`. In that case, try an offline installation.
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
 * Describes the first dependency that is missing from the user's `node_modules`, or whose version differs from npm's lock file.
 * Returns null if there is none.
 */
async function staleDependency(
  { repository }: InstallContext,
  project: NodeProject,
  wanted: DependencyDeclarations,
): Promise<string | null> {
  const lock = project.manager === 'npm' && project.lock !== null ? wanted.files.get(project.lock) : undefined;
  const locked = table(parseObject(lock?.toString('utf8') ?? null)?.packages);
  const found = await Promise.all(
    project.members.flatMap((member) =>
      requiredDependencies(wanted.manifests.get(member)).map(async (name) => {
        const path = resolvePackage(repository, member, name);
        if (path === null) return `${name} is missing`;
        const { version } = table(locked[`node_modules/${name}`]);
        // Compare versions only for the root package's locked dependencies. A symbolic link is the user's deliberate choice, and
        // is skipped.
        if (typeof version !== 'string' || member !== project.root || (await lstat(path)).isSymbolicLink()) return null;
        const installed = parseObject(
          await readCheckoutText(repository, join(member, 'node_modules', name, 'package.json')),
        )?.version;
        return typeof installed === 'string' && installed !== version ? `${name} is ${installed}, not ${version}` : null;
      }),
    ),
  );
  return found.find((each) => each !== null) ?? null;
}

/** Returns the projects whose dependencies are committed to the repository. */
async function vendoredAmong({ clone, files }: InstallContext, projects: readonly NodeProject[]): Promise<NodeProject[]> {
  const found: NodeProject[] = [];
  for (const project of projects) {
    const committed = await readdir(join(clone, project.root, 'node_modules')).catch((): string[] => []);
    if (files.includes(join(project.root, '.pnp.cjs'))) found.push(project);
    else if (committed.length > 0) {
      const names = requiredDependencies(parseObject(await readCheckoutText(clone, join(project.root, 'package.json'))));
      if (names.length > 0 && names.every((name) => committed.includes(name.split('/')[0]!))) found.push(project);
    }
  }
  return found;
}

/**
 * Whether `npm install` would create a new lock file here that git does not ignore. That file would record the links to the
 * user's packages and become part of the agent's change. The packages must then be copied instead of linked.
 */
async function wouldLockLinks({ clone }: InstallContext, project: NodeProject): Promise<boolean> {
  if (project.manager !== 'npm' || project.lock !== null || existsSync(join(clone, project.root, 'node_modules'))) return false;
  const texts = await Promise.all(
    ['.gitignore', join(project.root, '.gitignore'), join(project.root, '.npmrc')].map((path) => readCheckoutText(clone, path)),
  );
  return !/^[/*]*package-lock(\.json|\s*=\s*false)/m.test(texts.join('\n'));
}
