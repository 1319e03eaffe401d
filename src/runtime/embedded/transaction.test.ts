import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Worker } from 'node:worker_threads';
import { expect, it } from 'vitest';
import { HaltRegister } from './halt/register.ts';
import { SqliteRegister } from './register.ts';

/** Has the lock of who makes the file, until a moment after the other one has come. */
const FIRST = `
const { parentPort, workerData: { path, came } } = require('node:worker_threads');
const database = new (require('node:sqlite').DatabaseSync)(path);
database.exec('BEGIN IMMEDIATE');
parentPort.postMessage(null);
Atomics.wait(came, 0, 0);
Atomics.wait(came, 0, 1, 30);
database.close();`;

it.each([
  ['halt record', (path: string) => new HaltRegister({ path })],
  ['register', (path: string) => new SqliteRegister({ path, realm: 'r' })],
])('a %s that somebody else makes at the same instant is waited for', async (_, open) => {
  const home = mkdtempSync(join(tmpdir(), 'skein-shared-'));
  const [path, came] = [join(home, 'shared.db'), new Int32Array(new SharedArrayBuffer(4))];
  const first = new Worker(FIRST, { eval: true, execArgv: [], workerData: { path, came } });
  try {
    await once(first, 'message');
    Atomics.store(came, 0, 1);
    Atomics.notify(came, 0);
    expect(() => open(path).close()).not.toThrow();
  } finally {
    await first.terminate();
    rmSync(home, { recursive: true });
  }
});
