/**
 * Temporary files and directories that may contain users' data. Each name identifies the owning process, so that another process
 * can remove what a crash left without touching what is in use.
 */
import { existsSync, lstatSync, readdirSync, readlinkSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { isAbandoned, temporaryName } from './process-identity.ts';

export interface Draft {
  readonly path: string;
  /** Removes the file and its link. Call it even after the file was renamed. */
  remove(): void;
}

/**
 * Returns a temporary path in the same directory as `target`, for a target outside the state directory. It also creates a
 * symbolic link to that path in the system's temporary directory, so that an erasure can find a file that a crash left behind.
 */
export function draftBeside(target: string): Draft {
  const name = temporaryName();
  const path = resolve(dirname(target), name);
  const paths = [path];
  try {
    removeAbandonedFiles(dirname(path));
    const link = join(tmpdir(), `link-${name}`);
    symlinkSync(path, link);
    paths.push(link);
  } catch {
    // Best effort: the file can be written even if its directory cannot be listed or there is no temporary directory.
  }
  return { path, remove: () => paths.forEach((one) => rmSync(one, { force: true })) };
}

/** Removes the temporary files that this user's dead processes left in a directory. */
export function removeAbandonedFiles(directory: string): void {
  for (const entry of existsSync(directory) ? readdirSync(directory) : []) {
    const [name, path] = [entry.replace(/^link-/, ''), join(directory, entry)];
    if (!isAbandoned(name)) continue;
    try {
      const status = lstatSync(path);
      if (status.uid !== (process.getuid?.() ?? status.uid)) continue;
      if (status.isSymbolicLink()) rmSync(join(dirname(readlinkSync(path)), name), { force: true });
      rmSync(path, { recursive: true, force: true });
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error; // another process has removed it
    }
  }
}
