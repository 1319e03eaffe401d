/**
 * Kills the process groups of external agents if this process dies without stopping them, as after
 * `kill -9`. The reaper is a shell that reads the current list of group ids from its standard
 * input, and kills them when the kernel closes that pipe. It receives nothing but ids.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import type { Socket } from 'node:net';

const SCRIPT =
  'while read -r line; do groups=$line; done; for group in $groups; do kill -s KILL -- "-$group"; done';

const groups = new Set<number>();
let reaper: ChildProcess | null = null;

/** Starts a process with `start`, and watches its group from then on. */
export function spawnWatched<C extends ChildProcess>(start: () => C): C {
  reaper ??= startReaper(); // started first, so that the new process is never unwatched
  try {
    const child = start();
    if (child.pid !== undefined) groups.add(child.pid);
    return child;
  } finally {
    void sendGroupList();
  }
}

/** Stops watching a group. If it was the last one, resolves once the reaper has exited. */
export function unwatch(group: number): Promise<void> {
  groups.delete(group);
  return sendGroupList();
}

async function sendGroupList(): Promise<void> {
  const current = reaper;
  current?.stdin?.write(`${[...groups].join(' ')}\n`);
  if (current === null || groups.size > 0) return;
  reaper = null;
  current.ref();
  current.stdin?.end();
  await new Promise((resolve) => current.once('close', resolve));
}

function startReaper(): ChildProcess {
  const child = spawn('/bin/sh', ['-c', SCRIPT], {
    detached: true,
    stdio: ['pipe', 'ignore', 'ignore'],
    env: {},
    cwd: '/',
  });
  child.stdin?.on('error', () => {}); // the reaper's exit is handled below
  child.once('error', (error) =>
    process.emitWarning(`external agents would outlive a kill of this process: ${error.message}`),
  );
  child.once('close', (_code, signal) => {
    if (reaper !== child) return;
    reaper = signal === null ? null : startReaper();
    void sendGroupList();
  });
  child.unref();
  (child.stdin as Socket | null)?.unref();
  return child;
}
