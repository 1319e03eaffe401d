import { describe, expect, it } from 'vitest';
import { agent, defineContract, fleet, Type } from '../../../../src/entry/fleet.ts';
import { simulateFleet } from '../../../../src/entry/testing.ts';
import { embeddedPlace, runCli } from '../places.ts';
import { CONTRACTS, desk, userTests } from '../users.ts';
import { readFiles } from '../../../support/stored-files.ts';

const { Say, Ask, Plain } = CONTRACTS;
const logsWith = (home, text) =>
  readFiles(home, (name) => !name.includes('.db'))
    .filter(({ bytes }) => bytes.includes(text))
    .map(({ name }) => name);

describe('the end users of an embedded fleet', () => {
  userTests(embeddedPlace);

  it('are kept apart in a simulation too', () =>
    simulateFleet(desk(), {}, async (app) => {
      await app.call(Say, { who: 'ann', text: 'a secret' });
      await app.settled();
      const ask = (who) => app.call(Ask, { who, text: 'secret' });
      expect(await ask('ann')).toEqual(['a secret']);
      expect(await ask('bob')).toEqual([]);
    }));

  it('have their shared memories listed and erased by the CLI, even after pruning', async () => {
    const app = await embeddedPlace().open(desk());
    const who = 'Zyxwell';
    await app.call(Say, { who, text: 'a tip by Quixobar', how: { scope: 'universal' } });
    await app.call(Say, { who, text: 'a private note', how: { scope: 'agent' } });
    await app.settled();
    await app.close();
    const cli = (...args) => runCli([...args, '--home', app.home]);
    expect(JSON.parse((await cli('memory', 'recall', 'private')).out).found).toMatchObject([
      { user: who },
    ]);
    const pruned = () =>
      cli('prune', '--older-than', '1s').then(() => cli('export', '--user', who));
    await expect
      .poll(async () => JSON.parse((await pruned()).out).fleets[0].entries, { interval: 500 })
      .toEqual([]);
    expect(await cli('forget', '--user', who)).toMatchObject({
      code: 1,
      out: expect.stringContaining('common memory'),
    });
    expect(await cli('forget', '--user', who, '--common')).toMatchObject({ code: 0 });
    const holding = readFiles(app.home).filter(({ bytes }) =>
      /Quixobar|Zyxwell/i.test(bytes.toString('latin1')),
    );
    expect(holding.map(({ path }) => path)).toEqual([]);
  });

  it('must be identified by a contract field that exists and is not encrypted', () => {
    const schema = Type.Object({ who: Type.String() });
    expect(() => defineContract('a', schema, { user: 'whom' })).toThrow('whom is not a field');
    expect(() => defineContract('a', schema, { user: 'who', encrypted: ['who'] })).toThrow(
      'identifies the user',
    );
  });
});

describe('the memory of a fleet without users', () => {
  const open = async () => {
    const reader = agent('reader', { offers: [Plain] }, ({ learn, recall }, ctx) =>
      learn ? ctx.learn(learn) : ctx.recall(recall),
    );
    const app = await embeddedPlace().open(fleet({ name: 'desk', agents: [reader] }));
    const learn = (request) => app.call(Plain, { learn: request }).then(() => app.settled());
    return { learn, recall: (request) => app.call(Plain, { recall: request }) };
  };

  it('recalls an entry that was learned with an `instance` id only for a query with that id', async () => {
    const { learn, recall } = await open();
    await learn({ text: 'my diagnosis', instance: 'ann' });
    expect(await recall({ text: 'diagnosis', instance: 'ann' })).toMatchObject({ length: 1 });
    expect(await recall({ text: 'diagnosis' })).toMatchObject([]);
  });

  it('hides conflicting values that a tag filter excludes', async () => {
    const { learn, recall } = await open();
    const diet = (object, tag) =>
      learn({ text: `diet is ${object}`, subject: 'diet', relation: 'is', object, tags: [tag] });
    await diet('halal', 'ann');
    await diet('vegan', 'bob');
    expect(await recall({ text: 'diet', tags: ['bob'] })).toMatchObject([
      { values: ['vegan: diet is vegan'] },
    ]);
    expect(await recall({ text: 'diet' })).toMatchObject([
      { values: { length: 2 } },
      { values: { length: 2 } },
    ]);
  });
});

describe('the log of policy decisions', () => {
  const quiet = (options) =>
    fleet({ name: 'desk', agents: [agent('a', { offers: [Plain] }, () => null)], ...options });

  it("drops a message's entries when the message is pruned", async () => {
    const app = await embeddedPlace().open(quiet());
    await app.call(Plain, { text: 'Quixobar' });
    await expect.poll(() => logsWith(app.home, 'Quixobar')).toEqual(['decisions.jsonl']);
    await app.close();
    await runCli(['prune', '--older-than', '1h', '--home', app.home]);
    expect(logsWith(app.home, 'Quixobar')).toEqual(['decisions.jsonl']);
    const pruned = () =>
      runCli(['prune', '--older-than', '1s', '--home', app.home]).then(() =>
        logsWith(app.home, 'Quixobar'),
      );
    await expect.poll(pruned, { interval: 500 }).toEqual([]);
  });

  it("drops a message's entries after the retention period", async () => {
    const app = await embeddedPlace().open(quiet({ retention: { maxAgeMs: 2000 } }));
    await app.call(Plain, { text: 'Quixobar' });
    await expect.poll(() => logsWith(app.home, 'Quixobar')).toEqual(['decisions.jsonl']);
    await expect.poll(() => logsWith(app.home, 'Quixobar')).toEqual([]);
  });
});
