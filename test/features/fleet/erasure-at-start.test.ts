import { mkdirSync } from 'node:fs';
import { dirname } from 'node:path';
import { expect, test } from 'vitest';
import { recordPath } from '../../../src/features/fleet/cluster/node-record.ts';
import { startUsers } from '../../../src/features/fleet/cluster/users/users.ts';
import { noteErasures } from '../../../src/features/fleet/users/erasure-file.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

test('a starting node repeats an interrupted erasure, but not one that begins while it catches up', async () => {
  const home = temporaryDirectory('erasure');
  const directory = dirname(recordPath(home, 'shop'));
  mkdirSync(directory, { recursive: true });
  const isOpen = Promise.withResolvers();
  const firstRepeated = Promise.withResolvers();
  const partition = {
    ask(task) {
      if (task.do === 'erasures') return isOpen.promise.then(() => []);
      firstRepeated.resolve(task.user);
      return new Promise(() => {});
    },
  };
  const node = { home, database: { query: async () => [] }, nodes: async () => [], serve() {} };
  const guard = { waitUntil() {}, confirmRegion() {}, copy: { noteMissed() {} } };
  const users = startUsers(node, { name: 'shop', agents: [] }, { users: () => [partition] }, guard, {
    memories: [],
    backlogs: [],
  });
  const interrupted = { user: 'a'.repeat(40), at: 1 };
  noteErasures(directory, [interrupted]);
  await users.start(() => {});
  // Erasures are repeated newest first, so this one would come first.
  noteErasures(directory, [{ user: 'b'.repeat(40), at: 2 }]);
  isOpen.resolve();
  expect(await firstRepeated.promise).toBe(interrupted.user);
});
