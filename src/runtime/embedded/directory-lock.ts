/**
 * A lock between processes that is a directory. Its creator holds it, and updates its mtime as a
 * heartbeat.
 */
import { lstatSync, mkdirSync, rmSync } from 'node:fs';
import { dirname } from 'node:path';

export interface DirectoryLock {
  /** Changes when the directory is recreated, even if its inode number is reused. */
  readonly identity: string;
  readonly touched: Date;
}

const STALE_MS = 10_000;

/** Acquires the lock if it is free or its heartbeat has stopped. */
export function tryLock(path: string): boolean {
  mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
  if (Date.now() - (lockAt(path)?.touched.getTime() ?? Infinity) > STALE_MS) {
    rmSync(path, { recursive: true, force: true });
  }
  try {
    mkdirSync(path);
    return true;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error;
    return false;
  }
}

/** Returns null if nobody holds the lock. */
export function lockAt(path: string): DirectoryLock | null {
  try {
    const entry = lstatSync(path, { bigint: true });
    return entry.isDirectory()
      ? { identity: `${entry.ino}:${entry.birthtimeNs}`, touched: entry.mtime }
      : null;
  } catch {
    return null;
  }
}
