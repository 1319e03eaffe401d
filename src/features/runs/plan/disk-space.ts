/**
 * Measures disk space where a run stores its data, and checks that there is enough to start one.
 */
import { readdir, stat, statfs } from 'node:fs/promises';
import { join } from 'node:path';
import { cacheHome, cloneHome, mayCreate } from '../../../runtime/embedded/places.ts';
import type { Problem } from '../../../platform/types.ts';

const FREE_BYTES_MIN = 2 * 1024 ** 3; // clones and outputs share the disk with the user's own work
const FREE_INODES_MIN = 50_000; // enough for a few clones of a large repository
// Keeps `skein status` fast; a larger directory has an unknown size.
const FILES_COUNTED_MAX = 200_000;

export function unwritableCacheProblem(): Problem | null {
  const cache = cacheHome();
  if (mayCreate(cache)) return null;
  const what = `cannot write to ${cache}, where Skein keeps its checkouts`;
  return { kind: 'missing', what, details: [], next: 'set SKEIN_CACHE to a writable directory' };
}

/**
 * Returns a problem if there is too little writable disk space to start a run, and otherwise null.
 */
export async function diskSpaceProblem(repository: string): Promise<Problem | null> {
  const unwritable = unwritableCacheProblem();
  if (unwritable !== null) return unwritable;

  for (const directory of [repository, await nearestExistingDirectory(cloneHome())]) {
    const fs = await statfs(directory);
    const free = fs.bavail * fs.bsize;
    const next =
      'free some space, or set SKEIN_CACHE to a directory on a larger disk; `skein runs prune` removes old runs';
    if (free < FREE_BYTES_MIN) {
      return {
        kind: 'missing',
        what: `only ${(free / 1e9).toFixed(1)} GB are free at ${directory}; a run needs 2 GB`,
        details: [],
        next,
      };
    }
    // Some file systems do not count inodes, and report 0 of 0.
    if (fs.files > 0 && fs.ffree < FREE_INODES_MIN) {
      return {
        kind: 'missing',
        what: `only ${fs.ffree} inodes are free at ${directory}`,
        details: [],
        next,
      };
    }
  }
  return null;
}

/** Returns the free bytes on the file system where this directory is or would be created. */
export async function freeBytesAt(directory: string): Promise<number> {
  const fs = await statfs(await nearestExistingDirectory(directory));
  return fs.bavail * fs.bsize;
}

/**
 * Returns the total bytes under a directory, or null if it has too many files or cannot be read.
 */
export async function directorySize(directory: string): Promise<number | null> {
  const entries = await readdir(directory, { recursive: true, withFileTypes: true }).catch(
    (error: NodeJS.ErrnoException) => (error.code === 'ENOENT' ? [] : null),
  );
  if (entries === null || entries.length > FILES_COUNTED_MAX) return null;
  let bytes = 0;
  for (const entry of entries) {
    if (entry.isFile()) {
      bytes += (await stat(join(entry.parentPath, entry.name)).catch(() => ({ size: 0 }))).size;
    }
  }
  return bytes;
}

async function nearestExistingDirectory(directory: string): Promise<string> {
  let at = directory;
  while ((await stat(at).catch(() => null)) === null) at = join(at, '..');
  return at;
}
