/**
 * Removes a checkout. `fs.promises.rm` costs more than twice the CPU time of `rm -rf`, and a task removes two checkouts, so this
 * makes the system calls synchronously and yields to the event loop in between.
 */
import { chmodSync, lstatSync, readdirSync, rmdirSync, unlinkSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { setImmediate } from 'node:timers/promises';

const ENTRIES_PER_TURN = 128; // a few milliseconds
const SEPARATOR = Buffer.from('/');

/** Follows no link, accepts a missing path, and removes folders whose permissions a program took away. */
export async function removeTree(path: string): Promise<void> {
  let count = 0;
  const empty = async (folder: Buffer): Promise<void> => {
    if ((lstatSync(folder).mode & 0o700) !== 0o700) chmodSync(folder, 0o700);
    for (const entry of readdirSync(folder, { withFileTypes: true, encoding: 'buffer' })) {
      const inner = Buffer.concat([folder, SEPARATOR, entry.name]);
      if (entry.isDirectory()) await empty(inner);
      else unlinkSync(inner);
      if (++count % ENTRIES_PER_TURN === 0) await setImmediate();
    }
    rmdirSync(folder);
  };
  try {
    const found = lstatSync(path, { throwIfNoEntry: false });
    if (found?.isDirectory() === true) await empty(Buffer.from(path));
    else if (found !== undefined) unlinkSync(path);
  } catch {
    // Something still writes there, or somebody else removes it too.
    await rm(path, { recursive: true, force: true, maxRetries: 3 });
  }
}
