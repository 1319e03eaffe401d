/** The directory that Skein keeps in a repository. Whoever needs it first makes it here, so that git never shows it. */
import { chmodSync, mkdirSync, statSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';

/** Makes `.skein/`, which ignores itself. A directory that was there under another name is somebody's, and keeps what git sees of it. */
export function makeHome(home: string): void {
  const made = mkdirSync(home, { recursive: true }) !== undefined;
  if (!made && basename(home) !== '.skein') return;
  makePrivate(home);
  try {
    writeFileSync(join(home, '.gitignore'), '*\n', { flag: 'wx' });
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error;
  }
}

/** Closes a directory to other users, also one that an earlier release left open. One that another user owns is not changed. */
export function makePrivate(directory: string): void {
  const { mode, uid } = statSync(directory);
  if ((mode & 0o077) === 0 || uid !== process.getuid?.()) return;
  try {
    chmodSync(directory, mode & 0o7700);
  } catch {
    // a file system that is read-only, or has no modes
  }
}
