/**
 * Temporary files and directories that may contain users' data. Each name identifies the owning
 * process, so that another process can remove what a crash left without touching what is in use.
 */
import {
  existsSync,
  lstatSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, dirname, join, resolve } from 'node:path';
import { isAbandoned, temporaryName } from './process-identity.ts';

export interface Draft {
  readonly path: string;
  /** Removes the file and its link. Call it even after the file was renamed. */
  remove(): void;
}

/**
 * Returns a temporary path in the same directory as `target`, for a target outside the state
 * directory. It also creates a symbolic link to that path in the system's temporary directory, so
 * that an erasure can find a file that a crash left behind.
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
    // Best effort: the file can be written even if its directory cannot be listed or there is no
    // temporary directory.
  }
  return { path, remove: () => paths.forEach((one) => rmSync(one, { force: true })) };
}

/** Removes the temporary files that this user's dead processes left in a directory. */
export function removeAbandonedFiles(directory: string): void {
  for (const entry of existsSync(directory) ? readdirSync(directory) : []) {
    const name = entry.replace(/^link-/, '');
    const path = join(directory, entry);
    if (!isAbandoned(name)) continue;
    try {
      const status = lstatSync(path);
      if (status.uid !== (process.getuid?.() ?? status.uid)) continue;
      if (status.isSymbolicLink()) rmSync(join(dirname(readlinkSync(path)), name), { force: true });
      rmSync(path, { recursive: true, force: true });
    } catch (error) {
      // Another process has removed it.
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
    }
  }
}

const OWNER_SUFFIX = '.owner';

/**
 * Records this process as the owner of a temporary directory whose name cannot identify it, so that
 * an erasure can remove the directory after a crash. The name must start with `skein-`. Returns the
 * function that removes the record.
 */
export function ownTemporaryDirectory(path: string): () => void {
  const record = join(tmpdir(), basename(path) + OWNER_SUFFIX);
  const release = (): void => rmSync(record, { force: true });
  release();
  writeFileSync(record, `${temporaryName()}\n${path}`, { flag: 'wx', mode: 0o600 });
  return release;
}

/**
 * Removes the directories of `ownTemporaryDirectory` whose owner has ended. Returns those that
 * could not be removed.
 */
export function removeAbandonedDirectories(): string[] {
  const names = existsSync(tmpdir()) ? readdirSync(tmpdir()) : [];
  return names.flatMap((name) => {
    if (!name.startsWith('skein-') || !name.endsWith(OWNER_SUFFIX)) return [];
    const record = join(tmpdir(), name);
    let path = record;
    try {
      const status = lstatSync(record);
      if (!status.isFile() || status.uid !== (process.getuid?.() ?? status.uid)) return [];
      const [owner = '', directory = ''] = readFileSync(record, 'utf8').split('\n');
      if (!isAbandoned(owner) || basename(directory) + OWNER_SUFFIX !== name) return [];
      path = directory;
      rmSync(directory, { recursive: true, force: true });
      rmSync(record, { force: true });
      return [];
    } catch (error) {
      // ENOENT: its owner has removed it.
      return (error as NodeJS.ErrnoException).code === 'ENOENT' ? [] : [path];
    }
  });
}
