import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { FleetMemory } from '../../../src/features/fleet/memory/fleet-memory.ts';
import { fleet } from '../../../src/features/fleet/index.ts';
import { partitionDirectory } from '../../../src/features/fleet/names.ts';
import { agent, defineContract, NonRetryableError, Type } from '../../../src/entry/index.ts';
import { filesHolding } from '../memory/erased-text.ts';
import { pathsContaining } from '../../support/stored-files.ts';
import { newHome, opened } from './running-fleets.ts';

const text = Type.Object({ text: Type.String() });
const Note = defineContract('notes.intent.note.v1', text);
const Find = defineContract('notes.intent.find.v1', text);
const finder = agent('finder', { offers: [Find] }, async (query, ctx) =>
  (await ctx.recall(query.text)).map((one) => one.text),
);

test('a fleet without memory or offered contracts opens only one host', async () => {
  const app = await opened(
    fleet({ name: 'notes', agents: [agent('idle', { inputs: [Note] }, () => {})] }),
  );
  await app.result((await app.send(Note, { text: 'a' })).id);
  expect(readdirSync(join(app.home, 'hosts'))).toHaveLength(1);
  expect(existsSync(join(app.home, 'memory'))).toBe(false);
  expect((await app.status()).agents.map(({ name }) => name)).toEqual(['idle']);
});

test('only completed attempts store memories, which other agents can recall unless private', async () => {
  const writer = agent('writer', { offers: [Note] }, (note, ctx) => {
    ctx.learn(`${note.text} ${ctx.attempt}`);
    ctx.learn({ text: `${note.text} private`, scope: 'agent' });
    if (note.text === 'tea') throw new NonRetryableError('no');
    if (ctx.attempt === 1) throw new Error('again');
  });
  const app = await opened(fleet({ name: 'notes', agents: [writer, finder] }));
  await expect(app.call(Note, { text: 'tea' })).rejects.toThrow('no');
  await app.call(Note, { text: 'kettle' });
  expect(await app.call(Find, { text: 'kettle tea' })).toEqual(['kettle 2']);
  expect(
    (await app.memory())
      .engrams()
      .map((one) => `${one.author} ${one.text}`)
      .toSorted(),
  ).toEqual(['agent:notes/writer kettle 2', 'agent:notes/writer kettle private']);
});

test('a replayed handler recalls the same memories except erased ones, without storing their text', async () => {
  const seen = [];
  const waiter = agent('waiter', { offers: [Find] }, async (query, ctx) => {
    const found = (await ctx.recall(query.text)).map((one) => one.text).toSorted();
    seen.push(found);
    await ctx.waitForSignal('go');
  });
  const definition = fleet({ name: 'notes', agents: [waiter] });
  const home = newHome();
  const first = await opened(definition, { home });
  const memory = await first.memory();
  const secret = await memory.learn({ text: 'kettle xylophone' });
  await memory.learn({ text: 'kettle leaks' });
  const { id } = await first.send(Find, { text: 'kettle' });
  await expect.poll(() => seen.length).toBe(1);
  await memory.learn({ text: 'kettle is new' });
  await memory.erase(secret);
  await first.drain({ timeoutMs: 30_000 });

  const second = await opened(definition, { home });
  await second.signal(id, 'go', true);
  await second.result(id);
  expect(seen[0]).toEqual(['kettle leaks', 'kettle xylophone']);
  expect(seen.at(-1)).toEqual(['kettle leaks']);
  await second.close();
  expect(pathsContaining(partitionDirectory(home, 'notes', 0), 'xylophone')).toEqual([]);
});

test('a memory that is submitted twice is stored once, even after its idempotency key expires', async () => {
  const store = new FleetMemory(newHome(), 'notes');
  const caller = {
    agent: 'agent:notes/a',
    correlation: 'a'.repeat(32),
    idempotencyKey: 'k',
    signal: new AbortController().signal,
  };
  const id = await store.learn({ text: 'kettle' }, caller, Date.now());
  expect(await store.learn({ text: 'kettle' }, caller, Date.now())).toBe(id);
  expect(
    await store.learn(
      { text: 'kettle' },
      { ...caller, idempotencyKey: 'forgotten' },
      Date.now() - 86_400_000,
    ),
  ).toBe(id);
  await store.close();
});

test('an invalid memory fails the handler that learns it', async () => {
  const writer = agent('writer', { offers: [Note], maxAttempts: 1 }, (note, ctx) =>
    ctx.learn(note.text),
  );
  const app = await opened(fleet({ name: 'notes', agents: [writer] }));
  await expect(app.call(Note, { text: 'x'.repeat(20_000) })).rejects.toThrow(/learn\(\).*\/text/);
});

test('a replay recalls what was recorded and reports a changed handler', async () => {
  const app = await opened(fleet({ name: 'notes', agents: [finder] }));
  await (await app.memory()).learn({ text: 'kettle leaks' });
  await app.call(Find, { text: 'kettle' });
  await app.close();
  const { home } = app;
  expect(await fleet({ name: 'notes', agents: [finder] }).replay({ home })).toMatchObject({
    messages: 1,
    differing: 0,
  });
  const counter = agent(
    'finder',
    { offers: [Find] },
    async (query, ctx) => (await ctx.recall(query.text)).length,
  );
  expect(await fleet({ name: 'notes', agents: [counter] }).replay({ home })).toMatchObject({
    differing: 1,
  });
});

test("erased text stays out of the fleet's files, even after a replay", async () => {
  const writer = agent('writer', { offers: [Note] }, (_, ctx) => {
    ctx.learn(`kettle Zorblaxian ${ctx.attempt}`);
    if (ctx.attempt === 1) throw new Error('again');
  });
  const definition = fleet({ name: 'notes', agents: [writer] });
  const app = await opened(definition);
  await app.call(Note, { text: 'a' });
  const memory = await app.memory();
  await expect
    .poll(() => readdirSync(join(app.home, 'memory', 'fleet-notes.pending')), { timeout: 30_000 })
    .toEqual([]);
  expect(memory.engrams()).toMatchObject([{ text: 'kettle Zorblaxian 2' }]);
  await memory.erase(memory.engrams()[0]!.id);
  await app.close();
  expect(await definition.replay({ home: app.home })).toMatchObject({ differing: 0 });
  expect(filesHolding(app.home, 'Zorblaxian')).toEqual([]);
});
