/**
 * Small file system helpers for code that handles directories which a sandboxed program may have
 * changed.
 */
import {
  chmodSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  realpathSync,
  renameSync,
  rmSync,
  type Stats,
} from 'node:fs';
import { join } from 'node:path';

/** True when `path` is `directory` or lies below it. Both must be absolute and normalised. */
export function within(path: string, directory: string): boolean {
  return path === directory || path.startsWith(directory === '/' ? '/' : `${directory}/`);
}

/** Like `lstat`, but returns null if the entry is missing or inaccessible. */
export function entryAt(path: string): Stats | null {
  try {
    return lstatSync(path, { throwIfNoEntry: false }) ?? null;
  } catch {
    return null;
  }
}

/** Resolves symbolic links. Returns null if the path does not exist. */
export function realPath(path: string): string | null {
  // Checked first, because most paths are missing and an exception costs ten times as much as the
  // check.
  if (entryAt(path) === null) return null;
  try {
    return realpathSync.native(path);
  } catch {
    return null;
  }
}

/** Lists a directory. Returns an empty array if it cannot be read. */
export function namesIn(directory: string): string[] {
  try {
    return readdirSync(directory);
  } catch {
    return [];
  }
}

/**
 * Whether macOS adds a file of this name to any folder: Finder's view settings, and attributes that
 * the disk cannot store.
 */
export function isFinderFile(name: string): boolean {
  return name === '.DS_Store' || name.startsWith('._');
}

/**
 * Renames a directory. Returns false if that fails, as when it is gone or a program has removed its
 * permissions.
 */
export function move(from: string, to: string): boolean {
  try {
    mkdirSync(join(to, '..'), { recursive: true });
    renameSync(from, to);
    return true;
  } catch {
    return false;
  }
}

/**
 * Removes a directory tree that no program uses any more, even if a program has removed the
 * permissions of its subdirectories.
 */
export function removeAll(path: string): void {
  try {
    rmSync(path, { recursive: true, force: true });
  } catch {
    restorePermissions(path);
    rmSync(path, { recursive: true, force: true });
  }
}

function restorePermissions(path: string): void {
  if (entryAt(path)?.isDirectory() !== true) return;
  chmodSync(path, 0o700);
  for (const name of namesIn(path)) restorePermissions(join(path, name));
}

/**
 * Removes the entries of `directory` named `<pid>-…` whose process has ended. `salvage` is called
 * on each one first.
 */
export function removeAbandoned(directory: string, salvage?: (path: string) => void): void {
  for (const name of namesIn(directory)) {
    const pid = /^(\d+)-/.exec(name)?.[1];
    if (pid === undefined || entryAt(`/proc/${pid}`) !== null) continue;
    try {
      salvage?.(join(directory, name));
      removeAll(join(directory, name));
    } catch {
      // Another process is removing it too, or a later cleanup will.
    }
  }
}

/** Returns the text of a settings file, or '' if there is no readable file at the path. */
export function readSettings(path: string): string {
  try {
    return entryAt(realPath(path) ?? path)?.isFile() === true ? readFileSync(path, 'utf8') : '';
  } catch {
    return '';
  }
}
