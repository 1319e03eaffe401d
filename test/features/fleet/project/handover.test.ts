import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { agent, defineContract, fleet, Type } from '../../../../src/entry/fleet.ts';
import { hasCluster, useCluster } from '../../../cluster/cluster.ts';
import { newHome, opened } from '../running-fleets.ts';

const Ask = defineContract('ask', Type.Object({ wait: Type.Optional(Type.Boolean()) }), {
  result: Type.Integer(),
});
const Told = defineContract('told', Type.Integer());

/** What evaluating the user's module once gives. */
function version(number: number, { name = 'worker', work = (_id): unknown => null } = {}) {
  const worker = agent(name, { offers: [Ask], outputs: [Told] }, async ({ wait }, ctx) => {
    await ctx.step('work', () => work(ctx.message.id));
    await ctx.write('before ');
    if (wait === true) await ctx.waitForSignal('go');
    await ctx.write(`after ${number}`);
    ctx.emit(Told, number);
    return number;
  });
  return fleet({ name: 'app', agents: [worker] });
}

test("replacing a fleet's definition preserves running steps, handles, waits and subscriptions", async () => {
  vi.stubEnv('NODE_ENV', 'development');
  onTestFinished(() => void vi.unstubAllEnvs());
  const [home, release, ids, told] = [newHome(), Promise.withResolvers(), [], []];
  const work = (id) => (ids.push(id) === 2 ? release.promise : null);
  const old = await opened(version(1, { work }), { home });
  const subscribed = old.subscribe({ name: 'log', from: 'earliest' }, (data) => told.push(data));
  const waiting = old.call(Ask, { wait: true });
  await expect.poll(() => ids.length).toBe(1);
  const running = old.call(Ask, {});
  await expect.poll(() => ids.length).toBe(2);

  const { host } = old;
  const opening = version(2, { work }).open({ home });
  release.resolve(null);
  const current = await opening;
  expect(old.host).not.toBe(host);
  await old.signal(ids[0], 'go');
  expect(await running).toBe(1);
  expect(await waiting).toBe(2);
  expect(await old.call(Ask, {})).toBe(2);
  expect(await current.call(Ask, {})).toBe(2);
  expect(new Set(ids).size).toBe(ids.length);
  await expect.poll(() => told.slice(-3)).toEqual([2, 2, 2]);
  expect(told[0]).toBe(1);
  await old.close();
  await subscribed;
  await expect(current.call(Ask, {})).rejects.toMatchObject({ code: 'closed' });
});

test('no input is lost or duplicated while the definition is replaced', async () => {
  const [home, ids] = [newHome(), []];
  const work = (id) => ids.push(id);
  const app = await opened(version(0, { work }), { home });
  const done = new AbortController();
  const reloads = Promise.all(
    [1, 2, 3].map((number) => version(number, { work }).open({ home })),
  ).finally(() => done.abort());
  const counts = await Promise.all(
    [0, 1, 2, 3].map(async () => {
      let count = 0;
      for (; !done.signal.aborted; count++) await app.result((await app.send(Ask, {})).id);
      return count;
    }),
  );
  await reloads;
  expect(ids.length).toBe(counts.reduce((a, b) => a + b));
  expect(await app.call(Ask, {})).toBe(3);
});

test('the old code runs on if the new code does not open, and one definition cannot be opened twice', async () => {
  const [home, first] = [newHome(), version(1)];
  const app = await opened(first, { home });
  const { id } = await app.send(Ask, { wait: true });
  const result = app.result(id);
  await expect(version(2, { name: 'renamed' }).open({ home })).rejects.toThrow(/agent worker/);
  await expect(first.open({ home })).rejects.toMatchObject({
    code: 'busy',
    message: expect.stringContaining('open() once'),
  });
  await app.signal(id, 'go');
  expect(await result).toBe(1);

  void app.close(); // as a framework's dispose hook does
  expect(await (await opened(version(3), { home })).call(Ask, {})).toBe(3);
});

test('a stream and a call with an id continue with the new code, and repeat nothing', async () => {
  const [home, texts] = [newHome(), []];
  const app = await opened(version(1), { home });
  await app.send(Ask, { wait: true }, { id: 'chat' });
  const called = app.call(Ask, { wait: true }, { id: 'chat' });
  for await (const text of app.stream('chat').texts()) {
    if (texts.push(text) === 1) {
      void version(2)
        .open({ home })
        .then(() => app.signal('chat', 'go'));
    }
  }
  expect(await called).toBe(2);
  expect(texts).toEqual(['before ', 'before after 2']);
  expect(() => app.stream('chat', { after: 'nowhere' })).toThrow(/cursor/);
});

describe.skipIf(!hasCluster)('with PostgreSQL and NATS, a node', { timeout: 120_000 }, () => {
  const servers = useCluster();

  test('switches to a new fleet definition while it is running', async () => {
    const cluster = await servers.create({ partitions: 2 });
    const old = await cluster.open(version(1), { node: 'a' });
    const result = old.result((await old.send(Ask, { wait: true }, { id: 'chat' })).id);
    await cluster.open(version(2), { node: 'a' });
    await old.signal('chat', 'go');
    expect(await result).toBe(2);
    expect(await old.call(Ask, {})).toBe(2);
  });
});
