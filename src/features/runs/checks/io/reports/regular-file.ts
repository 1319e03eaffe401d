/** Reads a file that a check may have written or replaced. */
import { constants } from 'node:fs';
import { open } from 'node:fs/promises';

const BYTES_MAX = 64 * 1024 * 1024;

/**
 * Returns null unless `path` is a regular file of at most 64 MiB. Checks write these files and this
 * process is not sandboxed, so it neither follows a link nor waits on a pipe.
 */
export async function readRegularFile(path: string): Promise<string | null> {
  return (await readRegularBytes(path, BYTES_MAX))?.toString('utf8') ?? null;
}

export async function readRegularBytes(path: string, bytesMax: number): Promise<Buffer | null> {
  const file = await open(
    path,
    constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK,
  ).catch(() => null);
  if (file === null) return null;
  try {
    const stats = await file.stat();
    return stats.isFile() && stats.size <= bytesMax ? await file.readFile() : null;
  } finally {
    await file.close();
  }
}
