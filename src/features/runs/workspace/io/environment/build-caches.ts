/**
 * Gives checks and agents warm build caches without letting one program change what another will
 * read. A program starts from the user's caches and from a "seed" cache that Skein keeps. Only the
 * baseline checks add to the seed, because they run on the user's own commit. A program's own
 * writes go to a copy of the cache, or to a "layer": an overlay mount that is discarded afterwards.
 */
import { createHash } from 'node:crypto';
import { constants, existsSync, mkdirSync, mkdtempSync, readFileSync, renameSync } from 'node:fs';
import { cp, readdir, rm } from 'node:fs/promises';
import { homedir } from 'node:os';
import { delimiter, dirname, isAbsolute, join, relative } from 'node:path';
import type { ActivityIo } from '../../../../../runtime/embedded/activity.ts';
import type { CacheLayer, ExecOptions, Sandbox } from '../../../../../runtime/embedded/exec.ts';
import {
  entryAt,
  namesIn,
  realPath,
  removeAbandoned,
  removeAll,
  within,
} from '../../../../../runtime/embedded/paths.ts';
import { hasLayers, layersOnDisk } from '../../../../../runtime/embedded/supervisor/sandbox.ts';
import { writeAtomicSync } from '../../../../../runtime/embedded/atomic-file.ts';
import {
  cargoRoot,
  copyCrates,
  newestSeed,
  saveSeed,
  thirdPartyCrates,
  vendorsCrates,
} from './cargo-cache.ts';
import { GRADLE_MANIFESTS, privateGradleHome } from './gradle-home.ts';
import { anchoredMavenRepository, mavenRepository } from './jvm-options.ts';

type Env = Readonly<Record<string, string | undefined>>;

export interface CacheContext {
  /** The directory that keeps this repository's seed caches between runs. */
  readonly store: string;
  readonly repository: string;
  /** Names of the build manifests found in the repository, such as `go.mod`. */
  readonly manifests: ReadonlySet<string>;
  /** The user's environment. */
  readonly env: Env;
}

/**
 * Additions to a program's exec options. `layers` are directories to overlay. `caches` are overlays
 * too, but each can also show the content of a seed, and its writes are collected in a scratch
 * directory.
 */
export interface WarmCaches {
  readonly env: Record<string, string>;
  readonly layers: string[];
  readonly caches: CacheLayer[];
  /** Cleanup steps to run after the program exits. */
  readonly afterwards: (() => Promise<void>)[];
}

type SandboxedExecOptions = ExecOptions & { readonly sandbox: Sandbox };

/**
 * Marks the programs that `io` starts as running the user's own commit, so their build output seeds
 * the caches of later checks and agents.
 */
export function seedingCaches(io: ActivityIo): ActivityIo {
  return {
    ...io,
    exec: (argv, options) =>
      io.exec(
        argv,
        options.sandbox === undefined
          ? options
          : { ...options, sandbox: { ...options.sandbox, seedsCaches: true } },
      ),
  };
}

export async function warmCaches(
  context: CacheContext,
  options: SandboxedExecOptions,
): Promise<WarmCaches> {
  const warm: WarmCaches = { env: {}, layers: [], caches: [], afterwards: [] };
  const temp = options.env.TMPDIR;
  if (temp === undefined || context.manifests.size === 0) return warm;
  // An earlier program may have replaced `temp` with a symbolic link. Caches are copied into it
  // from outside the sandbox, so it must still resolve to a directory that the sandbox lets the
  // program write to.
  if (
    !options.sandbox.writable.some((directory) =>
      within(realPath(temp) ?? '', realPath(directory) ?? directory),
    )
  ) {
    return warm;
  }
  if (options.sandbox.mode === 'full' && (await hasLayers())) {
    layerDownloadCaches(context, options, temp, warm);
  }
  // Gradle cannot start with a read-only home directory.
  if (
    options.sandbox.mode === 'full' &&
    !(await hasLayers()) &&
    GRADLE_MANIFESTS.some((file) => context.manifests.has(file))
  ) {
    Object.assign(warm.env, await privateGradleHome(context.env, temp));
  }
  if (context.manifests.has('pom.xml')) {
    Object.assign(warm.env, anchoredMavenRepository(options.env, context.repository));
  }
  if (context.manifests.has('go.mod')) await warmGoCache(context, options, temp, warm);
  if (context.manifests.has('Cargo.toml')) await warmCargoTarget(context, options, temp, warm);
  return warm;
}

function userCacheHome(env: Env): string {
  const home = env.HOME ?? homedir();
  return (
    env.XDG_CACHE_HOME ||
    (process.platform === 'darwin' ? join(home, 'Library', 'Caches') : join(home, '.cache'))
  );
}

/**
 * Overlays the user's download caches. Their entries are verified by content, so an overlay is
 * sufficient isolation.
 */
function layerDownloadCaches(
  { manifests, env, repository }: CacheContext,
  options: SandboxedExecOptions,
  temp: string,
  warm: WarmCaches,
): void {
  const home = env.HOME ?? homedir();
  const cache = userCacheHome(env);
  const python = ['pyproject.toml', 'requirements.txt', 'setup.py'];
  const goPath = env.GOPATH?.split(delimiter)[0] || join(home, 'go');
  const movedMaven = mavenRepository(env, repository);
  // For each tool: the manifests that indicate it, the variable that locates its cache, and the
  // usual location.
  const known: readonly (readonly [files: readonly string[], variable: string | null, usual: string])[] = [
    [['package.json'], 'npm_config_cache', env.NPM_CONFIG_CACHE ?? join(home, '.npm')],
    [isYarnClassic(repository) ? ['package.json'] : [], 'YARN_CACHE_FOLDER', join(cache, 'yarn')],
    [['package.json'], null, join(home, '.yarn', 'berry')],
    [python, 'PIP_CACHE_DIR', join(cache, 'pip')],
    [python, 'UV_CACHE_DIR', join(cache, 'uv')],
    [['CMakeLists.txt', 'meson.build', 'Makefile'], 'CCACHE_DIR', existsSync(join(home, '.ccache')) ? join(home, '.ccache') : join(cache, 'ccache')],
    [['go.mod'], 'GOMODCACHE', join(goPath, 'pkg', 'mod')],
    [['Cargo.toml'], 'CARGO_HOME', join(home, '.cargo')],
    [GRADLE_MANIFESTS, 'GRADLE_USER_HOME', join(home, '.gradle')],
    [['pom.xml'], null, join(home, '.m2')],
    [['pom.xml'], null, movedMaven === null || within(movedMaven, join(home, '.m2')) ? '' : movedMaven],
  ]; // prettier-ignore
  for (const [files, variable, defaultPath] of known) {
    if (!files.some((file) => manifests.has(file))) continue;
    const given = variable === null ? undefined : options.env[variable];
    // Skein's default is an empty cache under `temp`. Replace that with the user's cache, but keep
    // any other value.
    const isDefault = given === undefined || within(given, join(temp, 'cache'));
    const path = isDefault ? (env[variable ?? ''] ?? defaultPath) : given;
    if (!isAbsolute(path) || entryAt(realPath(path) ?? path)?.isDirectory() !== true) continue;
    warm.layers.push(path);
    // `go env -w` may have moved GOMODCACHE, so do not override it.
    if (variable !== null && isDefault && variable !== 'GOMODCACHE') warm.env[variable] = path;
  }
  const store = pnpmStore(repository);
  if (store === null || options.env.npm_config_store_dir !== undefined) return;
  warm.layers.push(store);
  // By default pnpm picks a store on the project's device. An overlay is another device, so pnpm
  // would then reject the installed packages.
  Object.assign(warm.env, { npm_config_store_dir: store, pnpm_config_store_dir: store });
}

/**
 * Detects Yarn 1. Later versions also read `YARN_CACHE_FOLDER`, and setting it would override a
 * project-local cache.
 */
const isYarnClassic = (repository: string): boolean =>
  existsSync(join(repository, 'node_modules', '.yarn-integrity'));

/**
 * Returns the pnpm store that the packages were installed from. `.modules.yaml` is YAML in some
 * pnpm versions and JSON in others.
 */
function pnpmStore(repository: string): string | null {
  const file = join(repository, 'node_modules', '.modules.yaml');
  const text = entryAt(file)?.isFile() === true ? readFileSync(file, 'utf8') : '';
  const store = /^\s*"?storeDir"?: ["']?(\/.+)\/v\d+["']?,?$/m.exec(text)?.[1];
  return store !== undefined && existsSync(store) ? store : null;
}

// ---- Go
// -----------------------------------------------------------------------------------------------------------------

const GO_ENTRY = /^[0-9a-f]{64}-[ad]$/;
const GO_SEED_AGE_MS_MAX = 5 * 24 * 3_600_000; // matches how long Go keeps an unused entry

/**
 * Sets up the Go build cache. Go names entries by the hash of their inputs, so caches can be merged
 * freely.
 */
async function warmGoCache(
  { store, env }: CacheContext,
  { sandbox, env: given }: SandboxedExecOptions,
  temp: string,
  warm: WarmCaches,
): Promise<void> {
  // Skein's default GOCACHE is inside `temp`. Any other value was passed through by the user.
  const configuredCache = given.GOCACHE ?? '';
  const isUserSetting = !within(configuredCache, temp);
  if (!isAbsolute(configuredCache) || (isUserSetting && sandbox.mode !== 'full')) return;
  const seed = openGoSeed(store);
  if (sandbox.mode !== 'full') {
    // The weaker sandbox modes do not isolate programs anyway, so they share the seed and leave the
    // user's cache alone.
    warm.env.GOCACHE = seed;
    return;
  }
  const addsToSeed = sandbox.seedsCaches === true;
  // Overlay the user's cache and the seed. The program's writes end up in `scratch/upper`.
  if (await layersOnDisk(store)) {
    if (isUserSetting) mkdirSync(configuredCache, { recursive: true });
    const userCache = isUserSetting ? configuredCache : userGoCache(env);
    const scratch = mkdtempSync(join(store, 'scratch', `${process.pid}-`));
    const cache = existsSync(userCache)
      ? { path: userCache, seed, scratch }
      : { path: seed, scratch };
    warm.env.GOCACHE = cache.path;
    warm.caches.push(cache);
    warm.afterwards.push(async () => {
      if (addsToSeed) await addToGoSeed(join(scratch, 'upper'), seed);
      removeAll(scratch);
    });
    return;
  }
  // Without overlays each checkout gets a copy.
  const copy = join(temp, 'go-build');
  warm.env.GOCACHE = copy;
  if (addsToSeed) warm.afterwards.push(() => addToGoSeed(copy, seed));
  if (!tryCreateDirectory(copy)) return;
  for (const source of isUserSetting && existsSync(configuredCache)
    ? [seed, configuredCache]
    : [seed])
  // A failed copy only means a colder cache.
  {
    await cp(source, copy, {
      recursive: true,
      force: false,
      mode: constants.COPYFILE_FICLONE,
    }).catch(() => undefined);
  }
}

function userGoCache(env: Env): string {
  if (env.GOCACHE !== undefined && isAbsolute(env.GOCACHE)) return env.GOCACHE;
  const file =
    env.GOENV ?? join(env.XDG_CONFIG_HOME || join(env.HOME ?? homedir(), '.config'), 'go', 'env');
  const written =
    entryAt(realPath(file) ?? file)?.isFile() === true
      ? /^GOCACHE=(\/.+)$/m.exec(readFileSync(file, 'utf8'))
      : null;
  return written?.[1] ?? join(userCacheHome(env), 'go-build');
}

const openedSeeds = new Set<string>();

/**
 * Returns the directory of the Go seed. On first use in this process, it creates the seed and
 * removes its expired entries.
 */
function openGoSeed(store: string): string {
  const seed = join(store, 'go-build');
  if (openedSeeds.has(seed) && existsSync(seed)) return seed;
  openedSeeds.add(seed);
  for (const directory of [seed, join(store, 'scratch')]) mkdirSync(directory, { recursive: true });
  if (process.platform === 'linux') removeAbandoned(join(store, 'scratch'));
  for (const group of namesIn(seed)) {
    for (const path of namesIn(join(seed, group)).map((name) => join(seed, group, name))) {
      if (Date.now() - (entryAt(path)?.mtimeMs ?? Infinity) > GO_SEED_AGE_MS_MAX) removeAll(path);
    }
  }
  const write = (name: string, text: string): void => writeAtomicSync(join(seed, name), text);
  // Disable cached test results. `go clean -testcache` writes this file to expire all results
  // before a timestamp, and this is the maximum timestamp. Go does not track files that a test's
  // subprocess or a service reads, so a cached result cannot be trusted.
  write('testexpire.txt', '9223372036854775807\n');
  // Record that the cache was just trimmed. Otherwise each program would spend time trimming the
  // user's cache inside its own overlay.
  write('trim.txt', String(Math.floor(Date.now() / 1000)));
  return seed;
}

async function addToGoSeed(from: string, seed: string): Promise<void> {
  for (const group of namesIn(from).filter((name) => /^[0-9a-f]{2}$/.test(name))) {
    for (const entry of await readdir(join(from, group), { withFileTypes: true }).catch(() => [])) {
      const source = join(from, group, entry.name);
      const target = join(seed, group, entry.name);
      if (!entry.isFile() || !GO_ENTRY.test(entry.name)) continue;
      mkdirSync(dirname(target), { recursive: true });
      // A scratch directory is in the same store as the seed, so its entries can be moved instead
      // of copied.
      if (within(from, dirname(seed))) renameSync(source, target);
      // A partial copy is safe, because Go checks an entry's size.
      else if (entryAt(target) === null) await cp(source, target);
    }
  }
}

// ---- Cargo
// --------------------------------------------------------------------------------------------------------------

/** Gives each checkout its own target directory, prefilled with compiled third-party crates. */
async function warmCargoTarget(
  context: CacheContext,
  { sandbox, env, cwd }: SandboxedExecOptions,
  temp: string,
  warm: WarmCaches,
): Promise<void> {
  const top = sandbox.writable.find((directory) => within(cwd, directory));
  const root = top === undefined ? null : cargoRoot(cwd, top);
  const target = env.CARGO_TARGET_DIR ?? join(temp, 'target');
  if (
    top === undefined ||
    root === null ||
    !within(target, temp) ||
    (await vendorsCrates(root, top))
  ) {
    return;
  }
  warm.env.CARGO_TARGET_DIR = target;
  const seeds = join(
    context.store,
    'cargo-seeds',
    createHash('sha256').update(relative(top, root)).digest('hex').slice(0, 16),
  );
  if (sandbox.seedsCaches === true) {
    warm.afterwards.push(async () =>
      saveSeed(target, seeds, await thirdPartyCrates(cargoRoot(cwd, top) ?? root)),
    );
  }
  if (!tryCreateDirectory(target)) return;
  // Fill the target directory from the seed, or from the user's target directory if there is no
  // seed yet. Only the crates in the lock file (`locked`) are copied. Libraries often commit no
  // lock file, and then get all third-party crates of the source.
  const inRepository = join(context.repository, relative(top, root));
  const locked = await thirdPartyCrates(root);
  const seed = newestSeed(seeds);
  try {
    if (seed !== null) return await copyCrates(seed, target, locked.size > 0 ? locked : null);
    const userCache = context.env.CARGO_TARGET_DIR ?? join(inRepository, 'target');
    const userCrates = [...(await thirdPartyCrates(inRepository))].filter(
      (name) => locked.size === 0 || locked.has(name),
    );
    await copyCrates(userCache, target, new Set(userCrates));
  } catch {
    // The user's build or a newer seed changed the source during the copy, so start cold.
    await rm(target, { recursive: true, force: true });
  }
}

/**
 * Creates the directory, and returns false if that fails because it already exists. Only the first
 * program in a checkout gets true. An existing directory may have been modified by a program, so
 * nothing is copied into it again.
 */
function tryCreateDirectory(directory: string): boolean {
  try {
    mkdirSync(directory);
    return true;
  } catch {
    return false;
  }
}
