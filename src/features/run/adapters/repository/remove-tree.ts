/**
 * Removes a checkout. `fs.promises.rm` costs more than twice the CPU time of `rm -rf`, so this makes the system calls synchronously
 * and yields to the event loop in between.
 */
import { spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { chmodSync, lstatSync, mkdirSync, readdirSync, renameSync, rmdirSync, unlinkSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { setImmediate } from 'node:timers/promises';

const ENTRIES_PER_TURN = 128; // a few milliseconds
/** Up to about this many, removing entries costs less waiting than anyone notices. */
const ENTRIES_IN_FOREGROUND = 2048;
/** Trash of this age has lost its `rm`, as in a reboot. */
const ABANDONED_MS = 3_600_000;
const SEPARATOR = Buffer.from('/');
const REMOVE = 'rm -rf -- "$@" || { chmod -R u+rwx -- "$@"; rm -rf -- "$@"; }';

/** Follows no link, accepts a missing path, and removes folders whose permissions a program took away. */
export async function removeTree(path: string): Promise<void> {
  await removeSome(path, Infinity);
}

/**
 * As `removeTree`, but a large folder is moved into `trash` and deleted by a process that may outlive this one.
 * Either way `path` is gone when this resolves.
 */
export async function removeInBackground(path: string, trash: string): Promise<void> {
  if (await removeSome(path, ENTRIES_IN_FOREGROUND)) return;
  const name = `${Date.now()}-${randomUUID()}`;
  let abandoned: readonly string[];
  try {
    mkdirSync(trash, { recursive: true, mode: 0o700 });
    abandoned = readdirSync(trash).filter((other) => Number.parseInt(other, 10) < Date.now() - ABANDONED_MS);
    renameSync(path, join(trash, name));
  } catch {
    return removeTree(path); // the disk is full, or the trash is on another one
  }
  const env = { PATH: process.env.PATH ?? '/usr/bin:/bin' };
  spawn('/bin/sh', ['-c', REMOVE, 'sh', name, ...abandoned], { cwd: trash, env, stdio: 'ignore', detached: true })
    .once('error', () => void removeTree(join(trash, name)).catch(() => undefined))
    .unref();
}

/** False when it stopped after `entriesMax` entries. */
async function removeSome(path: string, entriesMax: number): Promise<boolean> {
  let count = 0;
  const empty = async (folder: Buffer): Promise<boolean> => {
    if ((lstatSync(folder).mode & 0o700) !== 0o700) chmodSync(folder, 0o700);
    for (const entry of readdirSync(folder, { withFileTypes: true, encoding: 'buffer' })) {
      if (count >= entriesMax) return false;
      const inner = Buffer.concat([folder, SEPARATOR, entry.name]);
      if (!entry.isDirectory()) unlinkSync(inner);
      else if (!(await empty(inner))) return false;
      if (++count % ENTRIES_PER_TURN === 0) await setImmediate();
    }
    rmdirSync(folder);
    return true;
  };
  try {
    const found = lstatSync(path, { throwIfNoEntry: false });
    if (found?.isDirectory() === true) return await empty(Buffer.from(path));
    if (found !== undefined) unlinkSync(path);
  } catch {
    // Something still writes there, or somebody else removes it too.
    await rm(path, { recursive: true, force: true, maxRetries: 3 });
  }
  return true;
}
