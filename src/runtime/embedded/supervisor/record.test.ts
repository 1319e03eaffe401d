import { spawn } from 'node:child_process';
import { appendFileSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, expect, it } from 'vitest';
import { temporaryDirectory } from '../../../../test/support/temporary.ts';
import { readStartTime } from './process-table.ts';
import { cleanUp, openRecord } from './record.ts';

let home: string;
beforeEach(() => (home = temporaryDirectory('record')));

const entry = { execution: 'unknown-1', label: 'a task', command: 'sleep 60' };

it("kills and forgets a leftover process group, even if the record's last line is truncated", async () => {
  const file = join(home, 'new', 'processes.jsonl');
  const child = spawn('sleep', ['60'], { detached: true, stdio: 'ignore' });
  const ended = new Promise((resolve) => void child.once('exit', (_, signal) => resolve(signal)));
  const record = openRecord(file);
  record.add({ ...entry, pid: child.pid!, start: (await readStartTime(child.pid!))! });
  record.close();
  appendFileSync(file, '{"execution":"unknown-2","pi');
  expect(await cleanUp(file)).toEqual({ groups: 1, escaped: 0 });
  expect(await ended).toBe('SIGKILL');
  expect(readFileSync(file, 'utf8')).toBe('');
});

it('never kills a reused pid or a finished execution', async () => {
  const file = join(home, 'processes.jsonl');
  const child = spawn('sleep', ['60'], { detached: true, stdio: 'ignore' });
  const record = openRecord(file);
  record.add({ ...entry, pid: child.pid!, start: 'some other time' });
  record.add({
    ...entry,
    execution: 'unknown-2',
    pid: child.pid!,
    start: (await readStartTime(child.pid!))!,
  });
  record.end('unknown-2');
  record.close();
  expect(await cleanUp(file)).toEqual({ groups: 0, escaped: 0 });
  expect(child.exitCode ?? child.signalCode).toBe(null);
  expect(await readStartTime(child.pid!)).not.toBe(null);
  const ended = new Promise((resolve) => void child.once('exit', resolve));
  child.kill('SIGKILL');
  await ended;
});

it('does nothing if the record file is missing', async () => {
  expect(await cleanUp(join(home, 'none'))).toEqual({ groups: 0, escaped: 0 });
});
