/**
 * Records the state directory of a memory under a release, with the memories that the release
 * reported before it closed.
 *
 * Usage: node record.ts VERSION ENTRY_POINT, where ENTRY_POINT is the module that `skein` resolves
 * to in that release.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { writeFixture } from '../stored-files.ts';

const [version, entryPoint] = process.argv.slice(2);
const { openMemory } = await import(entryPoint);
const home = mkdtempSync(join(tmpdir(), 'skein-fixture-'));
const agent = 'agent:memory/ann';
const harbour = (object, year) => ({
  text: `the harbour master is ${object}`,
  subject: 'harbour master',
  relation: 'is',
  object,
  validFrom: Date.UTC(year, 0),
});

try {
  const memory = await openMemory({ home, agent });
  const ferry = await memory.learn({ text: 'the ferry leaves at nine', tags: ['travel'] });
  await memory.revise(ferry, { text: 'the ferry leaves at ten' });
  await memory.learn({ text: 'the tide turns at noon', scope: 'universal' });
  await memory.learn(harbour('retired', 2020));
  await memory.learn(harbour('new', 2024));
  const erased = await memory.learn({ text: 'the gate code is quixobar' });
  await memory.erase(erased);
  await memory.settled?.();
  const engrams = memory.engrams();
  await memory.close();

  writeFixture(new URL(`fixtures/${version}.json.br`, import.meta.url), home, {
    agent,
    engrams,
    ferry,
    erased,
  });
} finally {
  rmSync(home, { recursive: true, force: true });
}
