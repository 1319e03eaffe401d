/**
 * A git directory that reads the user's objects and receives every object and ref that a check
 * writes.
 */
import {
  copyFileSync,
  existsSync,
  mkdirSync,
  readdirSync,
  statSync,
  symlinkSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { splitNul } from '../workspace/io/repository/base.ts';
import { excludeRules } from '../workspace/io/repository/ignore-rules.ts';
import {
  type GitIo,
  gitOk,
  makeGitDirectory,
  type Repository,
} from '../workspace/io/repository/git.ts';

/**
 * Creates the directory at `path`, and returns the user's repository with it in place of the shared
 * git directory.
 */
export function createPrivateRepository(user: Repository, path: string): Repository {
  makeGitDirectory(path, user, { head: 'ref: refs/heads/none', bare: true });
  for (const name of ['info/attributes', 'info/exclude']) {
    if (existsSync(join(user.commonDir, name))) {
      copyFileSync(join(user.commonDir, name), join(path, name));
    }
  }
  linkFiles(join(user.commonDir, 'lfs', 'objects'), join(path, 'lfs', 'objects'));
  return { ...user, commonDir: path, objects: join(path, 'objects'), plainRefs: true };
}

/** Links each file and not the folder, so that new Git LFS objects stay out of the user's store. */
function linkFiles(from: string, to: string): void {
  for (const entry of existsSync(from)
    ? readdirSync(from, { recursive: true, withFileTypes: true })
    : []) {
    if (entry.isDirectory()) continue;
    const file = join(entry.parentPath, entry.name);
    const link = join(to, relative(from, file));
    mkdirSync(dirname(link), { recursive: true });
    symlinkSync(file, link);
  }
}

export interface Snapshot {
  readonly tree: string;
  /** The untracked folders that are left out because they are repositories. */
  readonly nested: readonly string[];
}

/**
 * Returns the tree that `git add --all` would stage, without the by-products that no run collects
 * either, such as `node_modules`. `repository` must be a private one.
 */
export async function snapshotWorkingTree(io: GitIo, repository: Repository): Promise<Snapshot> {
  const { top, gitDir, commonDir, objects } = repository;
  const userIndex = join(gitDir, 'index');
  const index = join(commonDir, 'snapshot.index');
  const rules = join(commonDir, 'snapshot.rules');
  const written = statSync(userIndex, { throwIfNoEntry: false })?.mtimeMs;
  if (written !== undefined) {
    copyFileSync(userIndex, index);
    // Git compares the content of files that are as new as the index, so the copy must not be newer
    // than the original.
    utimesSync(index, Math.floor(written / 1000), Math.floor(written / 1000));
  }
  writeFileSync(rules, await excludeRules(io, repository));
  // A split index and Git LFS would both write to the user's git directory.
  const config = [
    'core.splitIndex=false',
    'core.safecrlf=false',
    `lfs.storage=${join(commonDir, 'lfs')}`,
  ];
  const options = { cwd: top, gitDir, workTree: top, index, objects, config, asUser: true };
  await gitOk(io, ['add', '--update'], options);
  const untracked = splitNul(
    await gitOk(io, ['ls-files', '-z', '--others', '--exclude-standard', '-X', rules], options),
  );
  const stdin = untracked.map((path) => (path.endsWith('/') ? '' : `${path}\0`)).join('');
  if (stdin !== '') {
    await gitOk(io, ['update-index', '--add', '--remove', '--replace', '-z', '--stdin'], {
      ...options,
      stdin,
    });
  }
  return {
    tree: await gitOk(io, ['write-tree'], options),
    nested: untracked.filter((path) => path.endsWith('/')),
  };
}
