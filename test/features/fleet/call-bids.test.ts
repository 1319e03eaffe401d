import { expect, test } from 'vitest';
import { agent, defineContract, fleet, NonRetryableError, Type } from '../../../src/entry/fleet.ts';
import { shard } from '../../../src/entry/shards.ts';
import { runCli } from './places.ts';
import { newHome, opened } from './running-fleets.ts';

const Repair = defineContract(
  'repair',
  Type.Object({ job: Type.String(), region: Type.Optional(Type.String()) }),
);
const Alert = defineContract('alert', Repair.schema);
const monitor = (name = 'monitor') =>
  fleet({
    name,
    agents: [agent('watch', { offers: [Alert] }, (data, ctx) => ctx.call(Repair, data))],
  });
const crew = (name, options = {}, handler = () => name, more = {}) =>
  fleet({ name, agents: [shard('crew', { offers: [Repair], ...options }, handler)], ...more });

test('the best bid gets a call: by scope, then by price, and never one that declines', async () => {
  const home = newHome();
  await opened(crew('a-dear', { bid: ({ job }) => (job === 'nobody' ? null : 5) }), { home });
  await opened(crew('b-cheap', { bid: ({ job }) => (job === 'easy' ? 1 : null) }), { home });
  await opened(
    crew('c-local', { scope: { region: 'eu' }, bid: ({ job }) => (job === 'nobody' ? null : 9) }),
    { home },
  );
  const app = await opened(monitor(), { home });
  expect(await app.call(Alert, { job: 'easy' })).toBe('b-cheap');
  expect(await app.call(Alert, { job: 'hard' })).toBe('a-dear');
  expect(await app.call(Alert, { job: 'easy', region: 'eu' })).toBe('c-local');
  await expect(app.call(Alert, { job: 'nobody' })).rejects.toThrow(
    'no fleet takes it (a-dear: it declined; b-cheap: it declined;',
  );
});

test('a fleet that is halted, draining or stopped does not bid', async () => {
  const home = newHome();
  const hold = Promise.withResolvers();
  let isHolding = false;
  const cheap = await opened(
    crew('cheap', { bid: () => 1 }, ({ job }) =>
      job === 'hold' ? ((isHolding = true), hold.promise) : 'cheap',
    ),
    { home },
  );
  await opened(crew('dear', { bid: () => 5 }), { home });
  const app = await opened(monitor(), { home });

  expect(await runCli(['halt', 'agent/cheap', '--reason', 'test', '--home', home])).toMatchObject({
    code: 0,
  });
  expect(await app.call(Alert, { job: 'halted' })).toBe('dear');
  expect(await runCli(['resume', 'halt/1', '--yes', '--home', home])).toMatchObject({ code: 0 });
  await expect.poll(() => app.call(Alert, { job: 'resumed' }), { timeout: 20_000 }).toBe('cheap');

  await cheap.send(Repair, { job: 'hold' });
  await expect.poll(() => isHolding).toBe(true);
  const drained = cheap.drain();
  expect(await app.call(Alert, { job: 'draining' })).toBe('dear');
  hold.resolve(null);
  await drained;
  expect(await app.call(Alert, { job: 'stopped' })).toBe('dear');
});

test('a call stays with the fleet that stored it, while that fleet and the caller restart', async () => {
  const home = newHome();
  const started = [];
  const waiting = (name, usd) =>
    crew(name, { bid: () => usd }, async (_, ctx) => {
      await ctx.step('start', () => started.push([name, ctx.message.correlation]));
      await ctx.waitForSignal('go');
      return name;
    });
  const cheap = await opened(waiting('cheap', 1), { home });
  await opened(waiting('dear', 5), { home });
  const first = await opened(monitor(), { home });
  const { id } = await first.send(Alert, { job: 'slow' });
  await expect.poll(() => started.length, { timeout: 20_000 }).toBe(1);
  await cheap.drain();
  await first.close();

  const second = await opened(monitor(), { home });
  const again = await opened(waiting('cheap', 50), { home });
  await again.signal(started[0][1], 'go', true);
  expect(await second.result(id)).toBe('cheap');
  expect(started).toHaveLength(1);
});

test('a call that fails is not given to another fleet, and continues after both dead letters are retried', async () => {
  const home = newHome();
  let isBroken = true;
  const sources = [];
  const repair = (_, ctx) => {
    sources.push(ctx.message.source);
    if (isBroken) throw new NonRetryableError('no parts');
    return 'cheap';
  };
  const cheap = await opened(crew('cheap', { bid: () => 1 }, repair), { home });
  await opened(crew('dear', { bid: () => 5 }), { home });
  const app = await opened(monitor(), { home });
  const { id } = await app.send(Alert, { job: 'x' });
  await expect(app.result(id)).rejects.toThrow('no parts');

  isBroken = false;
  for (const one of [cheap, app]) {
    expect(
      await runCli(['dlq', 'retry', '--all', '--yes', '--run', one.name, '--home', home]),
    ).toMatchObject({ code: 0 });
    await one.settled();
  }
  expect(await app.result(id)).toBe('cheap');
  expect(sources).toEqual(['agent:monitor/watch', 'agent:monitor/watch']);
});

test('a cancellation reaches a callee that was down, also after the caller has restarted', async () => {
  const home = newHome();
  const started = [];
  const waiting = crew(
    'crew',
    {},
    (_, ctx) => (started.push(ctx.message.correlation), ctx.waitForSignal('never')),
  );
  const callee = await opened(waiting, { home });
  const first = await opened(monitor(), { home });
  const { id } = await first.send(Alert, { job: 'slow' });
  await expect.poll(() => started.length, { timeout: 20_000 }).toBe(1);
  await callee.drain();
  await first.cancel(id);
  await first.close();

  await opened(monitor(), { home });
  const again = await opened(waiting, { home });
  await expect(again.result(started[0])).rejects.toMatchObject({ code: 'cancelled' });
});

test("the callee's policy can name the calling fleet's agent", async () => {
  const home = newHome();
  const policy = `forbid (principal, action == Action::"${Repair.type}", resource) unless { principal == Agent::"agent:monitor/watch" };`;
  await opened(
    crew('crew', {}, () => 'repaired', { policy }),
    { home },
  );
  expect(await (await opened(monitor(), { home })).call(Alert, { job: 'x' })).toBe('repaired');
  await expect(
    (await opened(monitor('stranger'), { home })).call(Alert, { job: 'x' }),
  ).rejects.toThrow(/denied|forbid/);
});

test('a call keeps its priority in the other fleet', async () => {
  const home = newHome();
  const hold = Promise.withResolvers();
  const order = [];
  const worker = agent(
    'worker',
    { offers: [Repair], concurrency: 1 },
    ({ job }) => (order.push(job), hold.promise),
  );
  const callee = await opened(fleet({ name: 'crew', agents: [worker] }), { home });
  const app = await opened(monitor(), { home });
  for (const [index, [job, priority]] of [
    ['first', 0],
    ['routine', 0],
    ['urgent', 5],
  ].entries()) {
    await app.send(Alert, { job }, { priority });
    await expect
      .poll(async () => (await callee.status()).open, { timeout: 20_000 })
      .toBe(index + 1);
  }
  hold.resolve(null);
  await callee.settled();
  expect(order).toEqual(['first', 'urgent', 'routine']);
});
