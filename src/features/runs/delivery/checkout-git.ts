/** Runs git in the checkout of `skein open`, whose files nobody may have reviewed. */
import { existsSync } from 'node:fs';
import { copyFile, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { ProblemError } from '../../../platform/problem.ts';
import type { Places } from '../../../runtime/embedded/index.ts';
import type { GitIo } from '../workspace/io/index.ts';
import { asUser } from './as-user.ts';

export interface CheckoutSite {
  readonly io: GitIo;
  readonly repository: string;
  readonly places: Places;
}

/**
 * Returns the tree of the checkout's files, whether or not they are staged or committed, or null if
 * it equals the tree of `ref`.
 */
export async function editedTree(path: string, ref: string): Promise<string | null> {
  checkIsCheckout(path);
  const scratch = await mkdtemp(join(tmpdir(), 'skein-index-'));
  try {
    const index = join(scratch, 'index');
    await copyFile(
      await git(path, 'rev-parse', '--path-format=absolute', '--git-path', 'index'),
      index,
    );
    await stageAll([`GIT_INDEX_FILE=${index}`], path);
    const tree = await gitWith([`GIT_INDEX_FILE=${index}`], path, ['write-tree']);
    return tree === (await git(path, 'rev-parse', `${ref}^{tree}`)) ? null : tree;
  } finally {
    await rm(scratch, { recursive: true, force: true });
  }
}

/** Without its .git file, git would act on the repository around the checkout. */
export function checkIsCheckout(path: string): void {
  if (existsSync(join(path, '.git'))) return;
  throw new ProblemError({
    kind: 'refused',
    what: `${path} is no longer a git checkout`,
    next: 'move it away, then open the task again',
  });
}

/**
 * Installed packages and Finder's files are no edits, even in a project that does not ignore them
 * yet.
 */
export async function stageAll(variables: readonly string[], path: string): Promise<void> {
  await gitWith(variables, path, ['add', '--update']);
  await gitWith(variables, path, [
    'add',
    '--all',
    '--',
    ':/',
    ':(exclude,glob)**/node_modules/**',
    ':(exclude,glob)**/.DS_Store',
  ]);
}

export function git(cwd: string, ...args: readonly string[]): Promise<string> {
  return gitWith([], cwd, args);
}

/**
 * Runs git with the user's filters but without hooks, because the checkout contains unreviewed
 * files that an agent wrote.
 */
async function gitWith(
  variables: readonly string[],
  cwd: string,
  args: readonly string[],
): Promise<string> {
  const envArguments = [
    '-u',
    'GIT_DIR',
    '-u',
    'GIT_WORK_TREE',
    '-u',
    'GIT_INDEX_FILE',
    ...variables,
  ];
  const { exitCode, stdout, stderr } = await asUser(cwd, [
    'env',
    ...envArguments,
    'git',
    '-c',
    'core.hooksPath=/dev/null',
    ...args,
  ]);
  if (exitCode !== 0) {
    throw new ProblemError({
      kind: 'refused',
      what: `git ${args[0]} failed in ${cwd}`,
      next: '',
      details: [stderr.toString().trim()],
    });
  }
  return stdout.toString().trim();
}
