import { expect, test } from 'vitest';
import { connectFleet, fleet } from '../../../src/features/fleet/index.ts';
import { agent, defineContract, NonRetryableError, Type } from '../../../src/entry/index.ts';
import {
  CancelledError,
  ClosedError,
  InvalidDataError,
  MessageFailedError,
  TimeoutError,
} from '../../../src/core/kernel/index.ts';
import { newHome, opened } from './running-fleets.ts';

const text = Type.Object({ text: Type.String() });
const [Say, Said, Logged] = ['say', 'said', 'logged'].map((name) =>
  defineContract(`echo.event.${name}.v1`, text),
);
const Echo = defineContract('echo.intent.echo.v1', text);
const sayer = agent(
  'sayer',
  { inputs: [Say], outputs: [Said, Logged], order: 'all' },
  (data, ctx) => {
    ctx.emit(Said, data);
    ctx.emit(Logged, data);
  },
);
const echo = agent('echo', { offers: [Echo] }, (data, ctx) => {
  if (data.text === 'fail') throw new NonRetryableError('as asked');
  return data.text === 'wait' ? ctx.waitForSignal('answer') : data.text;
});
const definition = fleet({ name: 'echo', agents: [sayer, echo] });

async function connected(which = definition) {
  const app = await opened(which);
  return { app, client: await connectFleet({ home: app.home }) };
}

async function consumed(source, options) {
  const texts = [];
  await source.subscribe({ contracts: [Said], follow: false, ...options }, (data) =>
    texts.push(data.text),
  );
  return texts;
}

async function say(app, ...texts) {
  for (const one of texts) await app.send(Say, { text: one });
  await app.settled();
}

test('a client sends, calls, signals and cancels, and gets errors of the same classes', async () => {
  const { client } = await connected();
  const large = 'é'.repeat(300_000);
  expect(await client.call(Echo, { text: large })).toBe(large);
  // More than the socket has connections.
  const numbers = Array.from({ length: 100 }, (_, i) => String(i));
  expect(await Promise.all(numbers.map((one) => client.call(Echo, { text: one })))).toEqual(
    numbers,
  );
  await expect(client.call(Echo, { text: 'fail' })).rejects.toThrow(MessageFailedError);
  await expect(client.send(Echo, { text: 1 })).rejects.toThrow(InvalidDataError);
  await expect(client.send(Said, { text: '' })).rejects.toThrow(
    /is not an input of the fleet echo/,
  );

  const { id } = await client.send(Echo, { text: 'wait' }, 'key');
  expect(await client.send(Echo, { text: 'wait' }, 'key')).toEqual({ id });
  await expect(client.result(id, { timeoutMs: 10 })).rejects.toThrow(TimeoutError);
  expect(await client.signal(id, 'answer', 19.99)).toBe(true);
  expect(await client.result(id)).toBe(19.99);
  expect(await client.cancel(id)).toBe(false);

  const other = await client.send(Echo, { text: 'wait' });
  expect(await client.cancel(other.id)).toBe(true);
  await expect(client.result(other.id)).rejects.toThrow(CancelledError);
});

test('a client survives a fleet restart, but reports a fleet that stays down or is ambiguous', async () => {
  await expect(connectFleet({ home: newHome(), timeoutMs: 0 })).rejects.toMatchObject({
    code: 'not-running',
  });
  const { app, client } = await connected();
  const impatient = await connectFleet({ home: app.home, timeoutMs: 0 });
  await app.close();
  const answer = client.call(Echo, { text: 'back' });
  await expect(impatient.status()).rejects.toThrow(ClosedError);
  await opened(definition, { home: app.home });
  expect(await answer).toBe('back');
  await opened(fleet({ name: 'other', agents: [sayer] }), { home: app.home });
  await expect(connectFleet({ home: app.home })).rejects.toThrow(
    /2 fleets are running .*echo, other/,
  );
});

test('each subscription continues from its own cursor, in any process and after a restart', async () => {
  const { app, client } = await connected();
  await say(app, 'a', 'b', 'c');
  const failing = client.subscribe({ name: 'one', contracts: [Said] }, (data) => {
    if (data.text === 'b') throw new Error('not now');
  });
  await expect(failing).rejects.toThrow('not now');
  expect(await consumed(app, { name: 'late', from: 'latest' })).toEqual([]);
  await app.close();

  const again = await opened(definition, { home: app.home });
  await say(again, 'd');
  expect(await consumed(again, { name: 'one' })).toEqual(['b', 'c', 'd']);
  expect(await consumed(client, { name: 'one' })).toEqual([]);
  expect(await consumed(client, { name: 'late' })).toEqual(['d']);
  expect(await consumed(client, { name: 'one', from: 'earliest' })).toEqual(['a', 'b', 'c', 'd']);
  await expect(consumed(client, { name: 'one', contracts: [Say] })).rejects.toThrow(
    /is not an output/,
  );
});

test('a subscription follows new outputs until it is aborted or its fleet closes', async () => {
  const { app, client } = await connected();
  const stop = new AbortController();
  const types = [];
  const remote = client.subscribe({ name: 'remote', signal: stop.signal }, (_, { message }) =>
    types.push(message.type),
  );
  const local = app.subscribe({ name: 'local' }, () => {});
  await say(app, 'a');
  await expect.poll(() => types).toEqual([Said.type, Logged.type]);
  stop.abort();
  await remote;
  await app.close();
  await local;
});

test('a subscription that fell behind the log is told which outputs it missed', async () => {
  const app = await opened(fleet({ name: 'echo', agents: [sayer], keepOutputs: 2 }));
  expect(await consumed(app, { name: 'slow' })).toEqual([]);
  await say(app, 'a', 'b', 'c');
  await expect(consumed(app, { name: 'slow' })).rejects.toThrow(/outputs 1 to 4 were deleted/);
  expect(await consumed(app, { name: 'slow', from: 'earliest' })).toEqual(['c']);
});

test("a signal sent by its contract's short name is validated and delivered, before or during the wait", async () => {
  const Confirm = defineContract('confirm', Type.Boolean());
  const asker = agent('asker', { offers: [Echo] }, async (data, ctx) => {
    if (data.text === 'early') await ctx.waitForSignal('go');
    return ctx.waitForSignal(Confirm);
  });
  const { app, client } = await connected(fleet({ name: 'asks', agents: [asker] }));
  const late = await client.send(Echo, { text: 'late' });
  await expect.poll(async () => (await app.status()).agents[0].suspended).toBe(1);
  await expect(client.signal(late.id, 'confirm', 'yes')).rejects.toThrow(InvalidDataError);
  await client.signal(late.id, 'confirm', false);
  expect(await client.result(late.id)).toBe(false);

  const early = await client.send(Echo, { text: 'early' });
  await client.signal(early.id, 'confirm', true);
  await client.signal(early.id, 'go', true);
  expect(await client.result(early.id)).toBe(true);
});
