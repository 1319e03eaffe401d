/**
 * Runs before each system test file: what one file leaves behind, on the machine or in the
 * environment, the next one never sees.
 */
import { isMainThread } from 'node:worker_threads';
import { afterAll, afterEach } from 'vitest';
import { readCpuSeconds } from './cpu-time.ts';
import { clearLeavings } from './leavings.ts';
import { describeWait } from './timeouts.ts';

// Unit tests run in threads, and need no build.
if (isMainThread) await import('./bundled-threads.ts');

const CLEARING_MS_MAX = 300_000; // whole installations, on a disk that others use as well
const environment = { ...process.env };
const cpuAtStart = readCpuSeconds();

afterEach(({ task }) => {
  const timeout = task.result?.errors?.find(({ message }) => message.startsWith('Test timed out'));
  if (timeout !== undefined) timeout.message += `\n${describeWait()}`;
});

// oxlint-disable-next-line no-empty-pattern -- vitest reads the names of fixtures from this parameter
afterAll(async ({}, file) => {
  await clearLeavings();
  Object.assign(file.meta, { cpuSeconds: readCpuSeconds() - cpuAtStart });

  for (const name of Object.keys(process.env)) if (!(name in environment)) delete process.env[name];
  Object.assign(process.env, environment);
}, CLEARING_MS_MAX);
