/**
 * One tree in a directory of its own, for checks: a private git directory with one commit, so that tools which ask git for files or
 * HEAD work, and nothing in it can reach the user's refs, config or stash.
 */
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { commitOf, writeCommit } from './commits.ts';
import { gitOk, type GitIo, makeGitDirectory, repositoryAt } from './git.ts';

export type CheckOut = (repository: string, tree: string, into: string, io: GitIo) => Promise<void>;

export const checkOutTree: CheckOut = async (top, tree, into, io) => {
  const repository = await repositoryAt(io, top);
  const gitDir = join(into, '.git');
  await mkdir(into, { recursive: true });
  await makeGitDirectory(gitDir, repository, { head: 'ref: refs/heads/checked', bare: false });
  const inTree = { cwd: into, gitDir, workTree: into };
  const parts = { tree, parent: null, message: 'the tree under check\n', author: 'checks', time: 0 };
  // Neither has to outlive a power cut: both are made again.
  const commit = await writeCommit(join(gitDir, 'objects'), commitOf(parts), false);
  await gitOk(io, ['read-tree', '-m', '-u', tree], { ...inTree, config: ['core.fsync=none'] });
  await writeFile(join(gitDir, 'HEAD'), `${commit}\n`);
};
