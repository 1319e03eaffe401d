import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, it, onTestFinished } from 'vitest';

it('an API that slows down is repaired although its planner is killed, and from memory the next time', async ({ annotate }) => {
  await annotate('puts a real service under load, and kills a shard, twice');
  const home = mkdtempSync(join(tmpdir(), 'skein-incident-memory-'));
  onTestFinished(() => rmSync(home, { recursive: true }));
  const main = fileURLToPath(new URL('main.ts', import.meta.url));
  const run = () => JSON.parse(execFileSync(process.execPath, ['--conditions=skein-source', main, home], { encoding: 'utf8' }));
  const { killed, finishedBy, known, recalled } = run();
  expect([killed, finishedBy].toSorted((a, b) => a.localeCompare(b))).toEqual(['planner-1', 'planner-2']);
  expect([known.status, recalled]).toEqual(['healthy', null]);
  expect(known.workers).toBeGreaterThan(4);

  const next = run();
  expect([next.known.status, next.recalled]).toEqual(['healthy', known.workers]);
  expect(next.events.find(({ what }) => what.startsWith('plans')).what).toContain(`plans ${known.workers} workers as last time`);
});
