/**
 * Memories as the releases stored them with `record.ts`. That of 0.1.0 is in
 * `test/features/memory/upgrade.test.ts`.
 */
import { expect, it, onTestFinished } from 'vitest';
import { openMemory } from '../../../../src/entry/index.ts';
import { RELEASES } from '../../../releases.ts';
import { runCli } from '../../../features/fleet/places.ts';
import { temporaryDirectory } from '../../../support/temporary.ts';
import { restoreFixture } from '../stored-files.ts';

const byId = (engrams) => Object.fromEntries(engrams.map((engram) => [engram.id, engram]));

it.each(Object.keys(RELEASES).slice(1))(
  'a memory of %s opens whole, takes writes and verifies',
  async (version) => {
    const home = temporaryDirectory('stored-memory');
    const { agent, engrams, ferry, erased } = restoreFixture(
      new URL(`fixtures/${version}.json.br`, import.meta.url),
      home,
    );
    const memory = await openMemory({ home, agent });
    onTestFinished(() => memory.close());

    expect(engrams).toHaveLength(4);
    expect(byId(memory.engrams())).toEqual(byId(engrams));
    expect(memory.get(erased)).toBeNull();
    expect((await memory.recall({ text: 'ferry' })).found[0].text).toBe('the ferry leaves at ten');

    await memory.revise(ferry, { text: 'the ferry leaves at noon' });
    await memory.learn({
      text: 'the harbour master is away',
      subject: 'harbour master',
      relation: 'is',
      object: 'away',
    });
    expect(memory.get(ferry)).toMatchObject({ text: 'the ferry leaves at noon', contested: false });
    expect((await memory.recall({ text: 'harbour master' })).found.map(({ text }) => text)).toEqual(
      ['the harbour master is away'],
    );

    await memory.close();
    const { out } = await runCli(['verify', '--all', '--home', home]);
    expect(JSON.parse(out).memories).toMatchObject([{ memories: 5, findings: [] }]);
  },
);
