import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { expect, it } from 'vitest';
import { readProcessIdentity, isAlive, ownIdentity } from './process-identity.ts';

it('gives the current process a stable identity', () => {
  expect(ownIdentity().pid).toBe(process.pid);
  expect(isAlive(ownIdentity())).toBe(true);
});

it('detects a reused pid by its start time', () => {
  expect(isAlive({ ...ownIdentity(), started: 'long ago' })).toBe(false);
});

it('finds no process for an invalid pid', () => {
  for (const pid of [0, -1, 1.5, Number.NaN, 2 ** 30]) expect(readProcessIdentity(pid)).toBe(null);
});

it('sees a killed process as dead', async () => {
  const child = spawn(process.execPath, ['-e', 'process.stdin.resume()'], {
    stdio: ['pipe', 'ignore', 'ignore'],
  });
  await once(child, 'spawn');
  const identity = readProcessIdentity(child.pid!)!;
  expect(isAlive(identity)).toBe(true);
  child.kill('SIGKILL');
  await once(child, 'exit');
  expect(isAlive(identity)).toBe(false);
});
