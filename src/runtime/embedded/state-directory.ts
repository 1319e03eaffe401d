/**
 * Creates Skein's state directory, with private permissions and a `.gitignore`, so that git never
 * shows it.
 */
import { chmodSync, mkdirSync, rmdirSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { createGitStateDirectory, recordMainTree } from './git-state.ts';
import { findHaltCopy } from './halt/copy.ts';

/**
 * Creates the state directory. An existing directory not named `.skein` belongs to the user, and is
 * left unchanged.
 */
export function createStateDirectory(directory: string): void {
  const made = mkdirSync(directory, { recursive: true }) !== undefined;
  if (!made && basename(directory) !== '.skein') return;
  makePrivate(directory);
  // A sandbox can hide only what exists when it starts.
  const gitState = createGitStateDirectory(directory, 'own');
  if (gitState !== null) recordMainTree(dirname(directory), gitState);
  findHaltCopy(directory)?.restoreKey();
  try {
    writeFileSync(join(directory, '.gitignore'), '*\n', { flag: 'wx' });
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code === 'EEXIST') return;
    // A full disk leaves an empty file. Undo the creation, so that the next attempt writes the file
    // instead of finding it.
    if (code === 'ENOSPC' || code === 'EDQUOT') {
      rmSync(join(directory, '.gitignore'), { force: true });
      if (made) rmdirSync(directory);
    }
    throw error;
  }
}

/** Removes other users' access to a directory. Skips one that another user owns. */
export function makePrivate(directory: string): void {
  const { mode, uid } = statSync(directory);
  if ((mode & 0o077) === 0 || uid !== process.getuid?.()) return;
  try {
    chmodSync(directory, mode & 0o7700);
  } catch {
    // The file system is read-only or does not support permissions.
  }
}
