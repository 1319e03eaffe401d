/**
 * Removes directory trees such as checkouts. `fs.promises.rm` takes more than twice the CPU time of
 * `rm -rf`, so this uses synchronous system calls and yields to the event loop periodically.
 */
import { spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import {
  chmodSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  renameSync,
  rmdirSync,
  unlinkSync,
} from 'node:fs';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { setImmediate } from 'node:timers/promises';

const ENTRIES_PER_TURN = 128; // a few milliseconds of work
/** Removing up to about this many entries causes no noticeable delay. */
const ENTRIES_IN_FOREGROUND = 2048;
/**
 * A trash entry older than this is assumed to have lost its `rm` process, for example in a reboot.
 */
const ABANDONED_MS = 3_600_000;
const SEPARATOR = Buffer.from('/');
const REMOVE_SCRIPT = 'rm -rf -- "$@" || { chmod -R u+rwx -- "$@"; rm -rf -- "$@"; }';

/**
 * Does not follow links, accepts a missing path, and also removes folders whose permissions a
 * program has revoked.
 */
export async function removeTree(path: string): Promise<void> {
  await removeSome(path, Infinity);
}

/**
 * Like `removeTree`, but moves a large folder into `trash`, where a detached process deletes it.
 * Either way, `path` is gone when the promise resolves.
 */
export async function removeInBackground(path: string, trash: string): Promise<void> {
  if (await removeSome(path, ENTRIES_IN_FOREGROUND)) return;
  const name = `${Date.now()}-${randomUUID()}`;
  let abandoned: readonly string[];
  try {
    mkdirSync(trash, { recursive: true, mode: 0o700 });
    abandoned = readdirSync(trash).filter(
      (other) => Number.parseInt(other, 10) < Date.now() - ABANDONED_MS,
    );
    renameSync(path, join(trash, name));
  } catch {
    return removeTree(path); // the disk is full, or the trash is on another disk
  }
  const env = { PATH: process.env.PATH ?? '/usr/bin:/bin' };
  spawn('/bin/sh', ['-c', REMOVE_SCRIPT, 'sh', name, ...abandoned], {
    cwd: trash,
    env,
    stdio: 'ignore',
    detached: true,
  })
    .once('error', () => void removeTree(join(trash, name)).catch(() => undefined))
    .unref();
}

/** Removes at most `entriesMax` entries. Returns false if it stopped before finishing. */
async function removeSome(path: string, entriesMax: number): Promise<boolean> {
  let count = 0;
  const removeFolder = async (folder: Buffer): Promise<boolean> => {
    if ((lstatSync(folder).mode & 0o700) !== 0o700) chmodSync(folder, 0o700);
    for (const entry of readdirSync(folder, { withFileTypes: true, encoding: 'buffer' })) {
      if (count >= entriesMax) return false;
      const inner = Buffer.concat([folder, SEPARATOR, entry.name]);
      if (!entry.isDirectory()) unlinkSync(inner);
      else if (!(await removeFolder(inner))) return false;
      if (++count % ENTRIES_PER_TURN === 0) await setImmediate();
    }
    rmdirSync(folder);
    return true;
  };
  try {
    const found = lstatSync(path, { throwIfNoEntry: false });
    if (found?.isDirectory() === true) return await removeFolder(Buffer.from(path));
    if (found !== undefined) unlinkSync(path);
  } catch {
    // Another process is still writing there or is removing it too, so fall back to `rm` with
    // retries.
    await rm(path, { recursive: true, force: true, maxRetries: 3 });
  }
  return true;
}
