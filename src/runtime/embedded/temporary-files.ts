/**
 * Temporary files and directories that may hold payloads. Each has its process in its name, so that another process can remove what
 * a crash has left and spare what is in use.
 */
import { existsSync, lstatSync, readdirSync, readlinkSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { isAbandoned, temporaryName } from './process-identity.ts';

export interface Draft {
  readonly path: string;
  /** Call it also after the draft was renamed. */
  remove(): void;
}

/** Names the draft of a file outside the state directory. A link in the system's temporary directory leads an erasure to it. */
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
    // Writing the file requires neither a directory that can be listed nor a temporary one.
  }
  return { path, remove: () => paths.forEach((one) => rmSync(one, { force: true })) };
}

/** Removes the temporary files that this account's dead processes have left in a directory. */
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
