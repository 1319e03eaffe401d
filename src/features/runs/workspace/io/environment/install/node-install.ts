/**
 * Installs one JavaScript project's dependencies with npm, pnpm or Yarn 1, in a directory outside
 * the checkout. It starts from a copy of the user's `node_modules`, so only the changed packages
 * have to be in the package manager's cache.
 *
 * `request.clone` is the checkout, which an agent may have edited, and `request.repository` is the
 * user's trusted working tree. A project's `members` are the directories of its packages. "Logins"
 * are the user's credentials for package registries.
 */
import { existsSync } from 'node:fs';
import { mkdir, readdir, readFile, realpath, stat, writeFile } from 'node:fs/promises';
import { dirname, join, posix, relative } from 'node:path';
import { ActivityError } from '../../../../../../runtime/embedded/activity.ts';
import { removeAll, within } from '../../../../../../runtime/embedded/paths.ts';
import { withoutSecrets } from '../credentials.ts';
import { dependencyStamp } from '../languages.ts';
import { readCheckoutBytes, parseObject, table, readCheckoutText } from './files.ts';
import {
  type DependencyDeclarations,
  allDependencyNames,
  type NodeProject,
  resolvePackage,
} from './node-project.ts';
import { type DependencyProblem, type InstallContext, dependencyProblem } from './request.ts';
import {
  userCacheDirectory,
  downloadProblem,
  userHome,
  runPackageManager,
  type PackageManagerCommand,
} from './run-installer.ts';
import { type Installation, installOnce, installationKey } from './store.ts';

/** Errors that network access would not fix. */
const INVALID =
  /EJSONPARSE|EINVALID(TAGNAME|PACKAGENAME)|EUNSUPPORTEDPROTOCOL|EOVERRIDE|EDUPLICATEWORKSPACE|npm (error|ERR!) code ENOENT|ERR_PNPM_(WORKSPACE_PKG_NOT_FOUND|BROKEN_LOCKFILE|LINKED_PKG_DIR_NOT_FOUND|SPEC_NOT_SUPPORTED|CATALOG_ENTRY)|refers to a non-existing file/;

/**
 * Installs offline first, then online if needed and allowed. The resulting directory has the same
 * layout as the repository root.
 */
export async function installNodeProject(
  request: InstallContext,
  project: NodeProject,
  declared: DependencyDeclarations,
): Promise<Installation> {
  const manifestPath = join(project.root, 'package.json');
  const refuse = (why: string): Installation => ({
    ok: false,
    problem: dependencyProblem('unsupported', manifestPath, why),
  });
  if (project.manager === 'bun' || project.manager === 'Yarn 2 or later') {
    return refuse(`the project uses ${project.manager}`);
  }
  if (declared.outside.length > 0) {
    return refuse(`${declared.outside[0]} lies outside the repository`);
  }

  const inputs = await collectInstallInputs(request, project, declared);
  // The installation is cached by everything that affects it. `stamp` is a hash of the state of the
  // user's installed packages.
  const stamp = await dependencyStamp(join(request.repository, project.root), request.env).catch(
    () => '',
  );
  // `process.versions.modules` is Node's ABI version, on which native addons depend.
  const key = installationKey([
    project.manager,
    project.root,
    process.versions.modules,
    stamp,
    ...[...inputs].flat(),
  ]);

  return installOnce(request, key, async (top) => {
    const offline = await tryInstall(request, project, inputs, top, false);
    if (offline?.kind !== 'needs-network' || !request.online) return offline;
    return tryInstall(request, project, inputs, top, true);
  });
}

/** Collects the files that the package manager will see, by path. */
async function collectInstallInputs(
  request: InstallContext,
  project: NodeProject,
  declared: DependencyDeclarations,
): Promise<Map<string, string | Buffer>> {
  const inputs = new Map<string, string | Buffer>();
  for (const [directory, manifest] of declared.manifests) {
    if (manifest === null) continue;
    inputs.set(join(directory, 'package.json'), JSON.stringify(manifest));
    // The package manager links a workspace package's executables only if they exist, and pnpm
    // reads their first line. So provide stubs that have only the shebang.
    const bins =
      typeof manifest.bin === 'string' ? [manifest.bin] : Object.values(table(manifest.bin));
    for (const bin of bins) {
      if (typeof bin !== 'string') continue;
      const path = posix.join(directory, bin);
      if (path.startsWith('..')) continue;
      const text = await readCheckoutText(request.clone, path);
      if (text !== null && !inputs.has(path)) {
        inputs.set(path, `${/^#!.*/.exec(text)?.[0] ?? ''}\n`);
      }
    }
  }
  for (const [path, bytes] of declared.files) inputs.set(path, bytes);

  // Take these settings files from the user's working tree, not from the checkout. A change must
  // not choose which registry receives the user's login, or add code that runs with access to that
  // login. If the checkout has no npm lock file, the user's is used too.
  const userFiles = ['.npmrc', '.yarnrc', '.pnpmfile.cjs'];
  if (project.lock === null && project.manager === 'npm') userFiles.push('package-lock.json');
  for (const path of userFiles.map((name) => join(project.root, name))) {
    const bytes = await readCheckoutBytes(request.repository, path);
    if (bytes === null) inputs.delete(path);
    else inputs.set(path, bytes);
  }
  return inputs;
}

/**
 * Makes one installation attempt in the directory `top`, and returns null on success. Packages are
 * fetched with install scripts disabled. The scripts of new packages run afterwards, without the
 * logins.
 */
async function tryInstall(
  request: InstallContext,
  project: NodeProject,
  inputs: ReadonlyMap<string, string | Buffer>,
  top: string,
  network: boolean,
): Promise<DependencyProblem | null> {
  const manifestPath = join(project.root, 'package.json');
  for (const name of await readdir(top)) removeAll(join(top, name));
  const isSettings = (path: string): boolean => /^\.(npm|yarn)rc$/.test(posix.basename(path));
  const write = async (path: string, content: string | Buffer, logins: boolean): Promise<void> => {
    await mkdir(dirname(join(top, path)), { recursive: true });
    const hidesLogins = isSettings(path) && !logins;
    await writeFile(join(top, path), hidesLogins ? withoutSecrets(content.toString()) : content);
  };

  // pnpm's workspace file can name a registry and code to load. Withhold the logins if the change
  // edited that file and it has such settings.
  const workspace = join(project.root, 'pnpm-workspace.yaml');
  const [proposed, trusted] = await Promise.all(
    [request.clone, request.repository].map((tree) => readCheckoutText(tree, workspace)),
  );
  const isUntrusted =
    proposed !== trusted && /registr|pnpmfile|configDependencies|\$\{/i.test(proposed ?? '');
  const logins = network && !isUntrusted;
  for (const [path, content] of inputs) await write(path, content, logins);

  // Yarn does not remove old packages when no dependencies are left. In that case, skip the copy of
  // the user's packages.
  const hasDependencies = project.members.some((member) => {
    const manifest = parseObject(String(inputs.get(join(member, 'package.json'))));
    return allDependencyNames(manifest).length > 0;
  });
  if (hasDependencies) {
    for (const member of project.members) {
      await copyModules(request, join(request.repository, member), join(top, member));
    }
  }
  const before = await scanInstallation(top);

  const commands = await packageManagerCommands(request, project, network);
  const tool = {
    cwd: join(top, project.root),
    writable: [top],
    caches: commands.caches,
    env: commands.env,
    network,
  };
  const installed = await runPackageManager(request, { ...tool, argv: commands.install, logins });
  const result = { ...installed, output: errorLines(installed.output).replaceAll(`${top}/`, '') };
  if (!result.ok) {
    if (INVALID.test(result.output)) {
      return dependencyProblem('broken', manifestPath, result.output);
    }
    return downloadProblem(manifestPath, result, network);
  }

  // Strip the logins from the settings files before any install script runs.
  for (const [path, content] of inputs) {
    if (logins && isSettings(path)) await write(path, content, false);
  }

  const after = await scanInstallation(top);
  const added = [...after.packages].filter(
    ([path, found]) => before.packages.get(path)?.version !== found.version,
  );
  const missingBinary = network ? null : describeMissingBinary(top, added);
  if (missingBinary !== null) {
    return dependencyProblem('needs-network', manifestPath, missingBinary);
  }

  const withScripts = added.filter(([, found]) => found.hasInstallScript);
  const unbuilt = [...new Set(withScripts.map(([, found]) => found.name))];
  if (unbuilt.length > 0) {
    const built = await runPackageManager(request, {
      ...tool,
      argv: [...commands.rebuild, ...unbuilt],
    });
    if (!built.ok) {
      return downloadProblem(
        manifestPath,
        { ...built, isMissing: false, output: errorLines(built.output) },
        network,
      );
    }
  }

  const { escaping } = await scanInstallation(top);
  const newLink = escaping.find((link) => !before.escaping.includes(link));
  if (newLink === undefined) return null;
  return dependencyProblem(
    'unsupported',
    manifestPath,
    `${newLink}, which is outside the repository`,
  );
}

/**
 * Package managers silently drop an optional dependency that they cannot fetch, such as the native
 * binary for this platform. So after an offline installation, each new package with such binaries
 * must have at least one of them. Returns null if all do.
 */
function describeMissingBinary(
  top: string,
  added: readonly (readonly [path: string, InstalledPackage])[],
): string | null {
  for (const [path, { name, binaries }] of added) {
    const locations = binaries.map((binary) => resolvePackage(top, path, binary));
    if (locations.length > 0 && locations.every((location) => location === null)) {
      return `${binaries[0]}, which ${name} needs, is not in the cache`;
    }
  }
  return null;
}

/**
 * Copies `from/node_modules`, if it exists. The files are not hard-linked, because an install
 * script could then write to the user's files.
 */
async function copyModules(request: InstallContext, from: string, to: string): Promise<void> {
  const source = await realpath(join(from, 'node_modules')).catch(() => null);
  if (source === null) return;
  await mkdir(to, { recursive: true });
  const done = await request.exec(['cp', '-a', source, join(to, 'node_modules')], {
    cwd: '/',
    env: { PATH: '/usr/bin:/bin:' + (request.env.PATH ?? '') },
    timeoutMs: 10 * 60_000,
    keepBytes: 1024,
    outputBytesMax: 16 * 1024 * 1024,
    signal: request.signal,
  });
  if (done.exitCode !== 0) {
    const reason = done.error || done.stderr.toString('utf8') || done.ended;
    throw new ActivityError(`cannot copy ${source}: ${reason}`, { retryable: true });
  }
}

interface Commands extends Required<Pick<PackageManagerCommand, 'caches' | 'env'>> {
  /** The install command, with install scripts disabled. */
  readonly install: readonly string[];
  /** The command that runs the install scripts of the packages appended to it. */
  readonly rebuild: readonly string[];
}

async function packageManagerCommands(
  request: InstallContext,
  project: NodeProject,
  network: boolean,
): Promise<Commands> {
  const offline = network ? [] : ['--offline'];
  const common = {
    npm_config_fetch_retries: '1',
    npm_config_fetch_retry_mintimeout: '2000',
    npm_config_audit: 'false',
    npm_config_fund: 'false',
  };

  if (project.manager === 'pnpm') {
    const store = await pnpmStore(request, project);
    const cache = join(userCacheDirectory(request), 'pnpm');
    const options = [`--config.store-dir=${store}`];
    if (existsSync(cache)) options.push(`--config.cache-dir=${cache}`);
    options.push('--config.package-import-method=clone-or-copy');
    return {
      install: [
        'pnpm',
        'install',
        '--no-frozen-lockfile',
        '--ignore-scripts',
        '--config.confirm-modules-purge=false',
        '--reporter=append-only',
        ...offline,
        ...options,
      ],
      rebuild: ['pnpm', 'rebuild', '--recursive', ...options],
      caches: [store, cache],
      env: {
        ...common,
        npm_config_manage_package_manager_versions: 'false',
        pnpm_config_pm_on_fail: 'ignore',
        npm_config_package_manager_strict: 'false',
      },
    };
  }

  // Downloads must not be written to the user's cache. An offline installation downloads nothing,
  // so it can always use that cache. An online one uses it only in the full sandbox, whose overlay
  // mount discards the writes.
  const usesCache = !network || request.sandbox === 'full';
  const rebuild = ['npm', 'rebuild'];
  if (project.manager === 'yarn') {
    const cache = yarnCache(request);
    return {
      install: ['yarn', 'install', '--non-interactive', '--ignore-scripts', ...offline],
      rebuild,
      caches: [cache],
      env: usesCache && existsSync(cache) ? { ...common, YARN_CACHE_FOLDER: cache } : common,
    };
  }

  const cache = await npmCache(request);
  return {
    install: ['npm', 'install', '--ignore-scripts', '--include=dev', ...offline],
    rebuild,
    caches: [cache],
    env: usesCache && existsSync(cache) ? { ...common, npm_config_cache: cache } : common,
  };
}

/** Returns the store that the user's installation came from, or else pnpm's default store. */
async function pnpmStore(request: InstallContext, project: NodeProject): Promise<string> {
  const modulesFile = join(request.repository, project.root, 'node_modules', '.modules.yaml');
  const modules = await readFile(modulesFile, 'utf8').catch(() => '');
  const recorded = /^\s*"?storeDir"?: ["']?(.+?)\/v\d+["']?,?$/m.exec(modules)?.[1];
  if (recorded !== undefined) return recorded;

  const { env } = request;
  if (env.PNPM_HOME !== undefined) return join(env.PNPM_HOME, 'store');
  if (process.platform === 'darwin') return join(userHome(request), 'Library/pnpm/store');
  return join(env.XDG_DATA_HOME ?? join(userHome(request), '.local/share'), 'pnpm/store');
}

function yarnCache(request: InstallContext): string {
  const { env } = request;
  if (env.YARN_CACHE_FOLDER !== undefined) return env.YARN_CACHE_FOLDER;
  // Yarn uses a different cache directory for root.
  const isRoot = process.platform === 'linux' && process.getuid?.() === 0;
  if (isRoot && env.XDG_CACHE_HOME === undefined) return '/usr/local/share/.cache/yarn';
  return join(userCacheDirectory(request), process.platform === 'darwin' ? 'Yarn' : 'yarn');
}

async function npmCache(request: InstallContext): Promise<string> {
  const { env } = request;
  const home = userHome(request);
  const npmrcFile = env.npm_config_userconfig ?? join(home, '.npmrc');
  const npmrc = await readFile(npmrcFile, 'utf8').catch(() => '');
  const configured = /^cache\s*=\s*"?(.+?)"?\s*$/m.exec(npmrc)?.[1]?.replace(/^~(?=\/)/, home);
  return env.npm_config_cache ?? env.NPM_CONFIG_CACHE ?? configured ?? join(home, '.npm');
}

function errorLines(output: string): string {
  const noise =
    /^(npm (warn|notice)|warning |info |Progress:|\[\d\/\d\])|complete log of this run/i;
  return output
    .split('\n')
    .filter((line) => line.trim() !== '' && !noise.test(line))
    .join('\n');
}

interface InstalledPackage {
  readonly name: string;
  readonly version: unknown;
  readonly hasInstallScript: boolean;
  /**
   * The package's prebuilt binaries: its optional dependencies whose names contain this platform
   * and architecture.
   */
  readonly binaries: readonly string[];
}

/**
 * Scans an installation. `packages` has its packages by path. `escaping` describes its symbolic
 * links to outside directories, which would expose those directories to a checkout.
 */
async function scanInstallation(
  top: string,
): Promise<{ packages: Map<string, InstalledPackage>; escaping: string[] }> {
  const packages = new Map<string, InstalledPackage>();
  const escaping: string[] = [];
  const visit = async (directory: string): Promise<void> => {
    const entries = await readdir(directory, { withFileTypes: true }).catch(() => []);
    const name = /node_modules\/((?:@[^/]+\/)?[^/@.-][^/]*)$/.exec(relative(top, directory))?.[1];
    if (name !== undefined) {
      const manifestPath = relative(top, join(directory, 'package.json'));
      const manifest = parseObject(await readCheckoutText(top, manifestPath));
      if (manifest !== null) {
        const scripts = table(manifest.scripts);
        const hasInstallScript =
          ['preinstall', 'install', 'postinstall'].some((script) => script in scripts) ||
          entries.some((entry) => entry.name === 'binding.gyp');
        const binaries = Object.keys(table(manifest.optionalDependencies)).filter(
          (optional) => optional.includes(process.platform) && optional.includes(process.arch),
        );
        const { version } = manifest;
        packages.set(relative(top, directory), { name, version, hasInstallScript, binaries });
      }
    }

    for (const entry of entries) {
      const path = join(directory, entry.name);
      if (entry.isDirectory()) await visit(path);
      const target = entry.isSymbolicLink() ? await realpath(path).catch(() => null) : null;
      if (target !== null && !within(target, top) && (await stat(target)).isDirectory()) {
        escaping.push(`${relative(top, path)} links to ${target}`);
      }
    }
  };
  await visit(top);
  return { packages, escaping };
}
