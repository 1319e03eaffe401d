/**
 * Replaces a file atomically: the content goes to a temporary file in the same directory, which is
 * then renamed.
 */
import { randomUUID } from 'node:crypto';
import { closeSync, fsyncSync, openSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { open, rename, rm, writeFile } from 'node:fs/promises';

export interface AtomicWriteOptions {
  /** Default: 0o666, less the umask. */
  readonly mode?: number;
  /**
   * Flushes the content to disk before the rename. The new name is durable only after `syncPath` of
   * its directory.
   */
  readonly flush?: boolean;
  /**
   * Path of the temporary file. Default: the target path plus a UUID. With a fixed name, which
   * suits a single writer, the next write removes any file left by a crash.
   */
  readonly temporary?: string;
}

/**
 * Writes `content` to `path` atomically. On failure, the file is unchanged and the temporary file
 * is removed.
 */
export async function writeAtomic(
  path: string,
  content: string | Uint8Array | AsyncIterable<string>,
  { temporary, ...options }: AtomicWriteOptions = {},
): Promise<void> {
  const draft = temporary ?? `${path}.${randomUUID()}`;
  try {
    if (temporary !== undefined) await rm(draft, { force: true });
    await writeFile(draft, content, { ...options, flag: 'wx' });
    await rename(draft, path);
  } catch (error) {
    await rm(draft, { force: true }).catch(() => {});
    throw error;
  }
}

export function writeAtomicSync(
  path: string,
  content: string | Uint8Array,
  options: AtomicWriteOptions = {},
): void {
  const { mode, flush = false, temporary } = options;
  const draft = temporary ?? `${path}.${randomUUID()}`;
  if (temporary !== undefined) rmSync(draft, { force: true });
  const file = openSync(draft, 'wx', mode);
  try {
    try {
      writeFileSync(file, content);
      if (flush) fsyncSync(file);
    } finally {
      closeSync(file);
    }
    renameSync(draft, path);
  } catch (error) {
    rmSync(draft, { force: true });
    throw error;
  }
}

/** Flushes a file's content or a directory's entries to disk (fsync). */
export async function syncPath(path: string): Promise<void> {
  const handle = await open(path, 'r');
  try {
    await handle.sync();
  } finally {
    await handle.close();
  }
}

export function syncPathSync(path: string): void {
  const file = openSync(path, 'r');
  try {
    fsyncSync(file);
  } finally {
    closeSync(file);
  }
}
