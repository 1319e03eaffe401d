/**
 * Creates real pipes for a child's output. Node connects a child's output to sockets, which Linux
 * cannot reopen by path, so the common `echo x >/dev/stderr` would fail under the supervisor. Two
 * named pipes are therefore created, opened at both ends and unlinked. On other systems, opening
 * `/dev/stderr` duplicates the descriptor, so Node's sockets work.
 */
import { execFile } from 'node:child_process';
import { closeSync, constants, mkdtempSync, openSync, rmSync } from 'node:fs';
import { Socket } from 'node:net';
import { join } from 'node:path';

export interface OutputPipe {
  readonly reader: Socket;
  /** The child's end. This process closes it once the child is spawned. */
  readonly writer: number;
}

export function openPipe(path: string): OutputPipe {
  // Opened first, because opening the writer blocks until there is a reader.
  const fd = openSync(path, constants.O_RDONLY | constants.O_NONBLOCK);
  return {
    writer: openSync(path, constants.O_WRONLY),
    reader: new Socket({ fd, readable: true, writable: false }),
  };
}

type Paths = readonly [string, string];

// Pairs of pipes created in advance by one `mkfifo` call, which costs as much as starting a
// program.
const PAIRS_PER_BATCH = 8;
const sparePairs: Paths[] = [];
let pendingRestock: Promise<void> | null = null;

/**
 * Returns pipes for stdout and stderr, created in `directory`. Returns null if they are unnecessary
 * or cannot be created.
 */
export async function outputPipes(
  directory: string,
): Promise<readonly [OutputPipe, OutputPipe] | null> {
  if (process.platform !== 'linux') return null;
  if (sparePairs.length === 0) await (pendingRestock ?? restock(directory));
  const paths = sparePairs.pop();
  if (paths === undefined) return null;
  // Refills in the background; a failure affects only the next caller.
  if (sparePairs.length === 0) restock(directory).catch(() => undefined);
  try {
    return [openPipe(paths[0]), openPipe(paths[1])];
  } finally {
    for (const path of paths) rmSync(path, { force: true });
  }
}

function restock(parent: string): Promise<void> {
  pendingRestock ??= createFifos(parent).finally(() => (pendingRestock = null));
  return pendingRestock;
}

async function createFifos(parent: string): Promise<void> {
  const directory = mkdtempSync(join(parent, 'p-'));
  const pairs = Array.from({ length: PAIRS_PER_BATCH }, (_, i): Paths => [
    join(directory, `${i}-1`),
    join(directory, `${i}-2`),
  ]);
  const made = await new Promise<boolean>((resolve) => {
    execFile('mkfifo', ['-m', '600', ...pairs.flat()], (error) => resolve(error === null));
  });
  if (made) sparePairs.push(...pairs);
  else rmSync(directory, { recursive: true, force: true });
}

export function closeWriters(pipes: readonly OutputPipe[] | null): void {
  for (const pipe of pipes ?? []) closeSync(pipe.writer);
}
