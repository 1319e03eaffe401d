/**
 * Runs git in a fixed, isolated environment, and locates the parts of a repository. By default
 * nothing that a user or an agent has configured takes effect: hooks, fsmonitor, global filters,
 * signing, prompts, network access, automatic gc and replacement objects are all disabled. Writes
 * that must survive a power failure use the `DURABLE` settings, so that a ref is never stored
 * without its objects.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import {
  copyFileSync,
  existsSync,
  mkdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { randomUUID } from 'node:crypto';
import { isAbsolute, join, resolve } from 'node:path';
import { ActivityError } from '../../../../../runtime/embedded/activity.ts';
import type { Exec } from '../../../../../runtime/embedded/exec.ts';

/** What is needed to start git. An `ActivityIo` satisfies it. */
export interface GitIo {
  readonly exec: Exec;
  readonly signal?: AbortSignal;
}

export interface GitOptions {
  readonly cwd: string;
  /** GIT_DIR. Without it, git searches for a repository from `cwd` upwards. */
  readonly gitDir?: string;
  readonly workTree?: string;
  readonly index?: string;
  /** GIT_OBJECT_DIRECTORY, where new objects are written. */
  readonly objects?: string;
  readonly stdin?: string;
  /** Extra `-c` settings. */
  readonly config?: readonly string[];
  /**
   * Also read the user's global git config, with its trusted directories, ignore rules and filters.
   * Only for operations that the user invokes.
   */
  readonly asUser?: boolean;
  /** Pass the user's environment, which their filters may need for keys. Implied by `asUser`. */
  readonly userEnvironment?: boolean;
  /**
   * Git is killed if it prints more than this, and the result has `outputLimit` set. Default: 256
   * MiB, enough for a million paths.
   */
  readonly outputBytesMax?: number;
}

export interface GitResult {
  readonly code: number;
  readonly out: string;
  /** The raw standard output. `out` is the same output as text. */
  readonly bytes: Buffer;
  readonly err: string;
  readonly outputLimit: boolean;
}

const OUTPUT_BYTES_MAX = 256 * 1024 * 1024;
const TIMEOUT_MS = 300_000; // generous: even a 100 MB file on a slow disk takes only seconds
export const GIT_NAME = 'Skein';
export const GIT_EMAIL = 'skein@localhost';
export const DURABLE: readonly string[] = [
  'core.fsync=committed,reference',
  'core.fsyncMethod=batch',
];

const ISOLATION_SETTINGS: readonly string[] = [
  'core.hooksPath=/dev/null',
  'core.fsmonitor=false',
  'core.untrackedCache=false',
  'core.quotePath=false',
  'commit.gpgSign=false',
  'gc.auto=0',
  'maintenance.auto=false',
  'submodule.recurse=false',
  'protocol.allow=never',
  'advice.detachedHead=false',
];
/**
 * Settings that disable the user's global attributes and ignore files. They apply unless `asUser`
 * is set.
 */
const NOT_AS_USER: readonly string[] = [
  'core.attributesFile=/dev/null',
  'core.excludesFile=/dev/null',
];

/**
 * Variables that point git at a repository, as they are set when Skein itself is started by a hook.
 */
const REPOSITORY_VARIABLES =
  /^GIT_(DIR|COMMON_DIR|WORK_TREE|INDEX_FILE|OBJECT_DIRECTORY|ALTERNATE_OBJECT_DIRECTORIES|PREFIX|NAMESPACE)$/;

/** Returns this process's environment, minus the variables that match `without`. */
export function userEnvironment(without: RegExp = REPOSITORY_VARIABLES): Record<string, string> {
  return Object.fromEntries(
    Object.entries(process.env).filter(
      (entry): entry is [string, string] => entry[1] !== undefined && !without.test(entry[0]),
    ),
  );
}

function environment(options: GitOptions): Record<string, string> {
  const env: Record<string, string> = {
    ...(options.asUser === true || options.userEnvironment === true
      ? userEnvironment(/^GIT_/)
      : {}),
    PATH: process.env.PATH ?? '/usr/bin:/bin',
    HOME: process.env.HOME ?? '/',
    LC_ALL: 'C',
    GIT_TERMINAL_PROMPT: '0',
    GIT_OPTIONAL_LOCKS: '0',
    GIT_NO_REPLACE_OBJECTS: '1',
    GIT_NO_LAZY_FETCH: '1',
    GIT_LITERAL_PATHSPECS: '1',
    GIT_AUTHOR_NAME: GIT_NAME,
    GIT_AUTHOR_EMAIL: GIT_EMAIL,
    GIT_COMMITTER_NAME: GIT_NAME,
    GIT_COMMITTER_EMAIL: GIT_EMAIL,
  };
  if (options.asUser === true) {
    for (const name of ['GIT_CONFIG_GLOBAL', 'GIT_CONFIG_SYSTEM', 'GIT_CONFIG_NOSYSTEM']) {
      const value = process.env[name];
      if (value !== undefined) env[name] = value;
    }
  } else {
    env.GIT_CONFIG_GLOBAL = '/dev/null';
    env.GIT_CONFIG_SYSTEM = '/dev/null';
    env.GIT_ATTR_NOSYSTEM = '1';
  }
  if (options.gitDir !== undefined) env.GIT_DIR = options.gitDir;
  if (options.workTree !== undefined) env.GIT_WORK_TREE = options.workTree;
  if (options.index !== undefined) env.GIT_INDEX_FILE = options.index;
  if (options.objects !== undefined) env.GIT_OBJECT_DIRECTORY = options.objects;
  return env;
}

/**
 * Runs git and returns the result regardless of the exit code. Throws `ActivityError` if git could
 * not be started or was killed.
 */
export async function git(
  io: GitIo,
  args: readonly string[],
  options: GitOptions,
): Promise<GitResult> {
  const settings = [
    ...ISOLATION_SETTINGS,
    ...(options.asUser === true ? [] : NOT_AS_USER),
    ...(options.config ?? []),
  ];
  const max = options.outputBytesMax ?? OUTPUT_BYTES_MAX;
  // `keepBytes` equals the output limit, so that the whole output is returned.
  const result = await io.exec(
    ['git', ...settings.flatMap((setting) => ['-c', setting]), ...args],
    {
      cwd: options.cwd,
      env: environment(options),
      timeoutMs: TIMEOUT_MS,
      keepBytes: max,
      outputBytesMax: max,
      // Marks git as one of Skein's own helper commands, which do not count towards the run's
      // resource limits.
      plumbing: true,
      ...(io.signal === undefined ? {} : { signal: io.signal }),
      ...(options.stdin === undefined ? {} : { stdin: options.stdin }),
    },
  );
  const outputLimit = result.ended === 'output-limit' || result.truncated;
  if (result.exitCode === null && !outputLimit) {
    const how = result.ended === 'not-started' ? result.error : result.ended;
    throw new ActivityError(`git ${args[0]} in ${options.cwd}: ${how}`, {
      retryable: result.ended !== 'not-started',
    });
  }
  return {
    code: result.exitCode ?? -1,
    out: result.stdout.toString('utf8'),
    bytes: result.stdout,
    err: result.stderr.toString('utf8'),
    outputLimit,
  };
}

/** Runs git and returns its output without the final newline. Throws unless it exits with 0. */
export async function gitOk(
  io: GitIo,
  args: readonly string[],
  options: GitOptions,
): Promise<string> {
  const result = await git(io, args, options);
  if (result.code !== 0 || result.outputLimit) throw gitFailure(args, options, result);
  return result.out.replace(/\n$/, '');
}

export function gitFailure(
  args: readonly string[],
  options: GitOptions,
  result: GitResult,
): ActivityError {
  const text = result.outputLimit
    ? 'its output exceeded the limit'
    : result.err.trim().slice(0, 2000);
  // Only lock contention is worth retrying, since other processes hold git's locks for
  // milliseconds. Other errors would recur.
  const retryable = /\.lock'?: File exists|cannot lock ref/.test(text);
  return new ActivityError(
    `git ${args.slice(0, 3).join(' ')} in ${options.cwd} exited with ${result.code}: ${text}`,
    {
      retryable,
    },
  );
}

/** The locations and properties of a user's repository. Paths are absolute. */
export interface Repository {
  /** The root of the working tree. */
  readonly top: string;
  /** The git directory of this working tree, with its index and HEAD. */
  readonly gitDir: string;
  /** The git directory that all working trees share, with the refs, config and hooks. */
  readonly commonDir: string;
  readonly objects: string;
  readonly objectFormat: 'sha1' | 'sha256';
  /**
   * The file system settings that git detected when the repository was created, such as
   * `core.ignorecase true`.
   */
  readonly traits: readonly string[];
  /**
   * Whether refs are plain files with ordinary permissions, meaning no reftable and no
   * `core.sharedRepository`.
   */
  readonly plainRefs: boolean;
  /** The repository's `core.hooksPath`, either absolute or relative to `top`. */
  readonly hooksPath: string | null;
}

/**
 * Caches repositories by root directory, since a run looks one up many times. An entry is valid
 * until the `config` file changes.
 */
const repositoryCache = new Map<
  string,
  { readonly repository: Repository; readonly config: string }
>();

/** Returns a text that changes whenever the file does, or '' if there is no such file. */
export function fileStamp(path: string): string {
  const file = existsSync(path) ? statSync(path, { throwIfNoEntry: false }) : undefined;
  return file === undefined ? '' : `${file.ino} ${file.size} ${file.ctimeMs}`;
}

const substitutes = new AsyncLocalStorage<Repository>();

/**
 * Runs `job` with `repository` as the result of every lookup of its `top`. Activities name a
 * repository only by that path, so this is how their objects and refs are redirected. Other work in
 * this process is not affected.
 */
export function withRepository<T>(repository: Repository, job: () => Promise<T>): Promise<T> {
  return substitutes.run(repository, job);
}

/** Locates the repository that contains `cwd`, or returns git's error message. */
export async function findRepository(
  io: GitIo,
  cwd: string,
): Promise<Repository | { readonly error: string }> {
  const substitute = substitutes.getStore();
  if (substitute?.top === cwd) return substitute;
  const cached = repositoryCache.get(cwd);
  if (
    cached !== undefined &&
    cached.config === fileStamp(join(cached.repository.commonDir, 'config'))
  ) {
    return cached.repository;
  }
  const flags = [
    '--show-toplevel',
    '--absolute-git-dir',
    '--git-common-dir',
    '--show-object-format',
  ];
  const found = await git(
    io,
    ['rev-parse', '--path-format=absolute', ...flags, '--git-path', 'objects'],
    { cwd, asUser: true },
  );
  if (found.code !== 0) return { error: found.err.trim() };
  const [top = '', gitDir = '', commonDir = '', format, objects = ''] = found.out.split('\n');
  const config = fileStamp(join(commonDir, 'config'));
  const pattern =
    '^core\\.(ignorecase|precomposeunicode|filemode|symlinks|hookspath|sharedrepository)$|^extensions\\.refstorage$';
  const settings = (
    await git(io, ['config', '--local', '--get-regexp', pattern], { cwd, gitDir })
  ).out.split('\n');
  const hooks = 'core.hookspath ';
  const repository: Repository = {
    top,
    gitDir,
    commonDir,
    objects,
    objectFormat: format === 'sha256' ? 'sha256' : 'sha1',
    traits: settings.filter((line) => /^core\.(?!hookspath|shared)/.test(line)),
    plainRefs: !settings.some((line) => /^(core\.shared|extensions\.)/.test(line)),
    hooksPath: settings.findLast((line) => line.startsWith(hooks))?.slice(hooks.length) || null,
  };
  if (config !== '') repositoryCache.set(top, { repository, config });
  return repository;
}

/** Like `findRepository`, but throws an `ActivityError` if there is no repository. */
export async function repositoryAt(io: GitIo, top: string): Promise<Repository> {
  const found = await findRepository(io, top);
  if ('error' in found) {
    throw new ActivityError(`${top} is no longer a usable repository: ${found.error}`, {
      retryable: false,
    });
  }
  return found;
}

/**
 * Returns the options for running git in the git directory that all working trees of the repository
 * at `top` share.
 */
export async function commonDirOptions(io: GitIo, top: string): Promise<GitOptions> {
  const { commonDir } = await repositoryAt(io, top);
  return { cwd: commonDir, gitDir: commonDir };
}

/**
 * Returns the object directory and all its alternates, recursively, so that a clone of a clone
 * still finds its objects.
 */
export function objectDirectories(objects: string): readonly string[] {
  const seen: string[] = [];
  const visit = (directory: string): void => {
    if (seen.includes(directory)) return;
    seen.push(directory);
    const file = join(directory, 'info', 'alternates');
    for (const line of existsSync(file) ? readFileSync(file, 'utf8').split('\n') : []) {
      if (line === '' || line.startsWith('#')) continue;
      visit(isAbsolute(line) ? line : resolve(directory, line));
    }
  };
  visit(objects);
  return seen;
}

/**
 * Creates a git directory by writing its files. `git init` would cost a process, and would copy the
 * user's templates, including hooks. The result has no remotes or hooks. It reads the user's
 * objects as alternates and writes to its own object directory.
 */
export function makeGitDirectory(
  path: string,
  repository: Repository,
  options: { readonly head: string; readonly bare: boolean; readonly config?: readonly string[] },
): void {
  const config = [
    '[core]',
    `\trepositoryformatversion = ${repository.objectFormat === 'sha256' ? 1 : 0}`,
    `\tbare = ${options.bare}`,
    ...repository.traits.map((line) => `\t${line.replace(/^core\.(\S+) /, '$1 = ')}`),
    ...(repository.objectFormat === 'sha256' ? ['[extensions]', '\tobjectformat = sha256'] : []),
    ...(options.config ?? []),
  ];
  for (const folder of ['objects/info', 'refs/heads', 'info']) {
    mkdirSync(join(path, folder), { recursive: true });
  }
  writeFileSync(join(path, 'HEAD'), `${options.head}\n`);
  writeFileSync(join(path, 'config'), `${config.join('\n')}\n`);
  writeFileSync(
    join(path, 'objects', 'info', 'alternates'),
    `${objectDirectories(repository.objects).join('\n')}\n`,
  );
  const shallow = join(repository.commonDir, 'shallow');
  if (existsSync(shallow)) copyFileSync(shallow, join(path, 'shallow'));
}

/**
 * Creates Skein's own git directory for a run, if it does not exist. Git runs there to merge, diff
 * and collect changes, so that neither the user's nor an agent's attributes and configuration can
 * affect the results.
 */
export function runtimeDirectory(path: string, repository: Repository): string {
  if (existsSync(join(path, 'HEAD'))) return path;
  const temporary = `${path}.${randomUUID()}`;
  makeGitDirectory(temporary, repository, { head: 'ref: refs/heads/none', bare: true });
  try {
    renameSync(temporary, path);
  } catch {
    rmSync(temporary, { recursive: true, force: true }); // another process created it first
  }
  return path;
}
