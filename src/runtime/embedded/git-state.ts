/** Locates the state that Skein keeps in git's own directory, where `git clean -fdx` does not reach. It needs no git program. */
import { accessSync, constants, existsSync, mkdirSync, readFileSync } from 'node:fs';
import { basename, dirname, join, resolve } from 'node:path';

/** The git directory of the working tree `top`, and the one that all working trees share. Neither need exist. */
export function gitDirectories(top: string): { readonly own: string; readonly common: string } {
  const pointer = /^gitdir: (.+)/.exec(readOrEmpty(join(top, '.git')));
  const own = resolve(top, pointer?.[1] ?? '.git');
  return { own, common: resolve(own, readOrEmpty(join(own, 'commondir')).trim()) };
}

/** Skein's directory inside git's, or null unless `home` is the `.skein` at the top of a working tree. */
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

function readOrEmpty(path: string): string {
  try {
    return readFileSync(path, 'utf8');
  } catch {
    return '';
  }
}
