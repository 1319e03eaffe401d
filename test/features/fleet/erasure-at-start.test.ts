import { mkdirSync, rmSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { agent, defineContract, fleet, Type } from 'skein/fleet';
import { expect, test } from 'vitest';
import { userHash, userKey } from '../../../src/core/protocol/user-key.ts';
import { recordPath } from '../../../src/features/fleet/cluster/node-record.ts';
import { startUsers } from '../../../src/features/fleet/cluster/users/users.ts';
import { partitionDirectory } from '../../../src/features/fleet/names.ts';
import { ERASURES_FILE, noteErasures } from '../../../src/features/fleet/users/erasure-file.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { newHome, opened } from './running-fleets.ts';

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
  const node = {
    home,
    database: { query: async () => [] },
    nodes: async () => [],
    serve() {},
    monitor() {},
  };
  const guard = { waitUntil() {}, confirmRegion() {}, copy: { noteMissed() {} } };
  const users = startUsers(
    node,
    { name: 'shop', agents: [] },
    { users: () => [partition] },
    guard,
    {
      memories: [],
      backlogs: [],
    },
  );
  const interrupted = { user: 'a'.repeat(40), at: 1 };
  noteErasures(directory, [interrupted]);
  await users.start(() => {});
  // Erasures are repeated newest first, so this one would come first.
  noteErasures(directory, [{ user: 'b'.repeat(40), at: 2 }]);
  isOpen.resolve();
  expect(await firstRepeated.promise).toBe(interrupted.user);
});

const Say = defineContract('say', Type.Object({ from: Type.String(), text: Type.String() }), {
  user: 'from',
});
const help = fleet({
  name: 'help',
  agents: [agent('notes', { inputs: [Say] }, ({ text }, ctx) => ctx.learn(text))],
});

/** A directory in the place of a file cannot be read, even by root. Returns the repair. */
function obstruct(path) {
  rmSync(path, { force: true });
  mkdirSync(path, { recursive: true });
  return () => rmSync(path, { recursive: true });
}

test.each([
  ['its list of erasures', (home) => join(partitionDirectory(home, 'help', 0), ERASURES_FILE)],
  ["a file with the user's data", (home) => join(home, 'policy', 'decisions.jsonl')],
])(
  'an embedded fleet with an interrupted erasure does not open until it can read %s',
  async (_, pathIn) => {
    const home = newHome();
    const before = await opened(help, { home });
    await before.send(Say, { from: 'ada', text: 'My door code is 7741' });
    await before.settled();
    await before.close();
    const interrupted = { user: userHash(userKey('ada')), at: Date.now() };
    const interrupt = () => noteErasures(partitionDirectory(home, 'help', 0), [interrupted]);
    interrupt();
    const repair = obstruct(pathIn(home));

    const refusal = {
      code: 'unavailable',
      message: expect.stringMatching(/could serve erased data.*EISDIR.*start it again/),
    };
    await expect(opened(help, { home })).rejects.toMatchObject(refusal);
    await expect(opened(help, { home })).rejects.toMatchObject(refusal);

    repair();
    interrupt();
    const app = await opened(help, { home });
    expect(JSON.stringify(await app.exportUser('ada'))).not.toContain('7741');
  },
);
