/**
 * Locates the state that Skein keeps in git's own directory, where `git clean -fdx` does not reach.
 * It needs no git program.
 */
import {
  accessSync,
  constants,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  realpathSync,
} from 'node:fs';
import { basename, dirname, join, resolve } from 'node:path';
import { writeAtomicSync } from './atomic-file.ts';

const MAIN_TREE_FILE = 'main-working-tree';

/**
 * The git directory of the working tree `top`, and the one that all working trees share. Neither
 * need exist.
 */
export function gitDirectories(top: string): { readonly own: string; readonly common: string } {
  const pointer = /^gitdir: (.+)/.exec(readOrEmpty(join(top, '.git')));
  const own = resolve(top, pointer?.[1] ?? '.git');
  return { own, common: resolve(own, readOrEmpty(join(own, 'commondir')).trim()) };
}

/**
 * The repository's other working trees that exist. Empty unless `top` is the top of a working tree.
 */
export function otherWorkingTrees(top: string): string[] {
  const { own, common } = gitDirectories(top);
  const linked = join(common, 'worktrees');
  if (!existsSync(linked)) return [];

  const trees = readdirSync(linked).map((name) => {
    const directory = join(linked, name);
    return {
      directory,
      top: dirname(resolve(directory, readOrEmpty(join(directory, 'gitdir')).trim())),
    };
  });
  // A deleted tree's path may belong to another repository by now, and a bare repository has no
  // main tree.
  const mainTops = new Set([dirname(common), recordedMainTree(common)]);
  return [...[...mainTops].map((main) => ({ directory: common, top: main })), ...trees]
    .filter(
      (tree) =>
        isSamePath(gitDirectories(tree.top).own, tree.directory) &&
        !isSamePath(tree.directory, own),
    )
    .map((tree) => tree.top);
}

/**
 * Skein's directory inside git's, or null unless `home` is the `.skein` at the top of a working
 * tree.
 */
export function gitStateDirectory(home: string, which: 'own' | 'common'): string | null {
  if (basename(home) !== '.skein') return null;
  const directory = gitDirectories(dirname(home))[which];
  return existsSync(join(directory, 'HEAD')) ? join(directory, 'skein') : null;
}

/** Like `gitStateDirectory`, but creates it. Also null if this user cannot write there. */
export function createGitStateDirectory(home: string, which: 'own' | 'common'): string | null {
  const directory = gitStateDirectory(home, which);
  if (directory === null) return null;
  try {
    mkdirSync(directory, { recursive: true, mode: 0o700 });
    accessSync(directory, constants.W_OK);
    return directory;
  } catch {
    return null;
  }
}

/**
 * Records where the main working tree is, if its git directory is elsewhere, as for a submodule or
 * with `--separate-git-dir`. Git keeps no such link for the latter. `state` is the tree's own
 * `gitStateDirectory`.
 */
export function recordMainTree(top: string, state: string): void {
  const { own, common } = gitDirectories(top);
  if (own !== common || own === resolve(top, '.git') || recordedMainTree(common) === resolve(top)) {
    return;
  }
  try {
    writeAtomicSync(join(state, MAIN_TREE_FILE), resolve(top));
  } catch {
    // A full disk must not prevent a halt. The next command tries again.
  }
}

function recordedMainTree(common: string): string {
  return readOrEmpty(join(common, 'skein', MAIN_TREE_FILE)) || dirname(common);
}

function isSamePath(a: string, b: string): boolean {
  return existsSync(a) && existsSync(b) && realpathSync(a) === realpathSync(b);
}

function readOrEmpty(path: string): string {
  try {
    return readFileSync(path, 'utf8');
  } catch {
    return '';
  }
}
