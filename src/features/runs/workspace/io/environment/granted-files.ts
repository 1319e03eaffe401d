/**
 * Copies git-ignored files from the user's working tree into the checkouts of checks and agents.
 * These are the files that the user grants under the setting `sandbox.files` or in
 * `.worktreeinclude`, and generated version files such as `_version.py`.
 */
import { createHash } from 'node:crypto';
import { constants, createReadStream } from 'node:fs';
import { copyFile, mkdir, stat } from 'node:fs/promises';
import { dirname, join, posix } from 'node:path';
import type { work } from '../../../contracts/index.ts';
import { ActivityError } from '../../../../../runtime/embedded/activity.ts';
import { entryAt } from '../../../../../runtime/embedded/paths.ts';
import { listFiles, versionFiles } from './ignored.ts';

/**
 * Lists the git-ignored files that match a glob, file name or directory name, relative to the
 * repository. Excludes Skein's own files.
 */
export async function ignoredMatching(repository: string, pattern: string): Promise<string[]> {
  const glob = posix.normalize(pattern).replace(/\/$/, '');
  const listed = await listFiles(repository, [
    '--others',
    '--ignored',
    '--exclude-standard',
    '--',
    `:(glob)${glob}`,
    `:(glob)${glob}/**`,
  ]);
  // A pattern such as `**/.env` means the user's own files, so skip `node_modules` unless the
  // pattern mentions it.
  const skipped = glob.includes('node_modules')
    ? /(?:^|\/)\.skein\//
    : /(?:^|\/)(?:\.skein|node_modules)\//;
  return regularFiles(
    repository,
    listed.filter((path) => !skipped.test(path)),
  );
}

/**
 * Lists the git-ignored files that patterns in the syntax of `.gitignore` match. Every checkout has
 * its own `node_modules`.
 */
async function ignoredIncluded(repository: string, patterns: readonly string[]): Promise<string[]> {
  if (patterns.length === 0) return [];
  const list = (rules: readonly string[]): Promise<string[]> =>
    listFiles(repository, [
      '--others',
      '--ignored',
      ...rules,
      '--',
      ':(exclude,glob)**/node_modules/**',
      ':(exclude,glob)**/.skein/**',
    ]);
  const [matching, ignored] = await Promise.all([
    list(patterns.map((pattern) => `--exclude=${pattern}`)),
    list(['--exclude-standard']),
  ]);
  const isIgnored = new Set(ignored);
  return regularFiles(
    repository,
    matching.filter((path) => isIgnored.has(path)),
  );
}

async function regularFiles(repository: string, paths: readonly string[]): Promise<string[]> {
  const found = await Promise.all(
    paths.map((path) => stat(join(repository, path)).catch(() => null)),
  );
  return paths.filter((_, index) => found[index]?.isFile() === true);
}

export function grantsFiles(access: work.Access | undefined): boolean {
  return access !== undefined && (access.files.length > 0 || access.included !== undefined);
}

const listings = new WeakMap<work.Access, Promise<readonly string[]>>();

/**
 * Returns the files that `sandbox.files` and `.worktreeinclude` grant, relative to the repository.
 * The list is cached per `access` object, but the contents are not.
 */
export function grantedFiles(
  repository: string,
  access: work.Access | undefined,
): Promise<readonly string[]> {
  if (access === undefined || !grantsFiles(access)) return Promise.resolve([]);
  const listing =
    listings.get(access) ??
    Promise.all([
      ...access.files.map((pattern) => ignoredMatching(repository, pattern)),
      ignoredIncluded(repository, access.included ?? []),
    ]).then(
      (lists) => [...new Set(lists.flat())].toSorted(),
      (error: unknown) => {
        listings.delete(access);
        throw error;
      },
    );
  listings.set(access, listing);
  return listing;
}

/**
 * Copies the granted files and version files into the checkout `tree`, without overwriting existing
 * files. Call it before any program runs there.
 */
export async function copyGrantedFiles(
  repository: string,
  tree: string,
  access: work.Access | undefined,
): Promise<void> {
  const generated = (await presentVersionFiles(repository)).filter(
    (path) => entryAt(dirname(join(tree, path))) !== null,
  );
  for (const path of [...(await grantedFiles(repository, access)), ...generated]) {
    if (entryAt(join(tree, path)) !== null || !hasPlainParents(tree, path)) continue;
    await mkdir(dirname(join(tree, path)), { recursive: true });
    await copyFile(
      join(repository, path),
      join(tree, path),
      constants.COPYFILE_EXCL | constants.COPYFILE_FICLONE,
    ).catch(unreadable(path));
  }
}

/** Hashes the copied files for the cache key of a check verdict. Returns '' if there are none. */
export async function grantedFilesStamp(
  repository: string,
  access: work.Access | undefined,
): Promise<string> {
  const paths = [
    ...(await grantedFiles(repository, access)),
    ...(await presentVersionFiles(repository)),
  ];
  if (paths.length === 0) return '';
  const all = createHash('sha256');
  for (const path of paths) {
    const hash = createHash('sha256');
    await createReadStream(join(repository, path))
      .forEach((chunk: Buffer) => void hash.update(chunk))
      .catch(unreadable(path));
    all.update(`${path}\0`).update(hash.digest());
  }
  return all.digest('hex').slice(0, 32);
}

async function presentVersionFiles(repository: string): Promise<string[]> {
  return (await versionFiles(repository)).filter(
    (path) => entryAt(join(repository, path))?.isFile() === true,
  );
}

/**
 * Whether every existing parent of `path` is a real directory. A change may have replaced a
 * directory with a symbolic link, and a copy must not follow that link out of the tree.
 */
function hasPlainParents(tree: string, path: string): boolean {
  const parent = posix.dirname(path);
  return (
    parent === '.' ||
    (hasPlainParents(tree, parent) && entryAt(join(tree, parent))?.isDirectory() !== false)
  );
}

const unreadable =
  (path: string) =>
  (cause: unknown): never => {
    throw new ActivityError(
      `cannot copy ${path}, which sandbox.files or .worktreeinclude names: ${(cause as Error).message}`,
      {
        retryable: false,
      },
    );
  };
