import { readdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { temporaryDirectory } from '../../../../../test/support/temporary.ts';
import { ConcurrentRuns } from './concurrent-runs.ts';
import { socketHome } from '../../../../runtime/embedded/places.ts';
import { readProcessIdentity } from '../../../../runtime/embedded/process-identity.ts';

it("live runs share a machine's agent slots, with at least one each", () => {
  const directory = temporaryDirectory('neighbours');
  const parent = readProcessIdentity(process.ppid)!;
  writeFileSync(join(directory, `${parent.pid}.1`), parent.started);
  writeFileSync(join(directory, '1.1'), 'a process of another boot');
  const own = new ConcurrentRuns(directory);
  expect(own.count).toBe(2);
  expect(own.fairShare(8)).toBe(4);
  expect(own.fairShare(1)).toBe(1);
  expect(readdirSync(directory)).toHaveLength(2);
  own.leave();
  expect(readdirSync(directory)).toEqual([`${parent.pid}.1`]);
  rmSync(directory, { recursive: true });
  const alone = new ConcurrentRuns(directory);
  rmSync(directory, { recursive: true }); // as a cleaner of old files does
  expect(alone.count).toBe(1);
});

it("sockets go in a directory that this user can write to, even if the environment names another user's", () => {
  const directory = temporaryDirectory('runtime');
  expect(socketHome({ XDG_RUNTIME_DIR: directory })).toBe(join(directory, 'skein'));
  rmSync(directory, { recursive: true });
  expect(socketHome({ XDG_RUNTIME_DIR: directory })).toBe(socketHome({}));
});
