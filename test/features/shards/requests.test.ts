/** Typed requests, cancellation, values, options, access rules and shared state, on real hosts. */
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { NonRetryableError } from '../../../src/features/fleet/engine/index.ts';
import { capabilityOf, offer, openShard } from '../../../src/features/shards/index.ts';
import { CancelledError, InvalidOptionError } from '../../../src/core/kernel/index.ts';
import { defineContract, Type } from '../../../src/core/protocol/index.ts';
import { until } from '../../support/poll.ts';
import { aborted, TIMING, useShards } from './fixture.ts';

const POLLING = { interval: 5 };

const fixture = useShards();
const { shard } = fixture;
const Quote = defineContract('shop.intent.price-quote.v1', Type.Object({ text: Type.String() }), {
  result: Type.Object({ amount: Type.Number() }),
});

it('a shard serves a contract, and both caller and shard validate the request and the result', async () => {
  const seen = [];
  const quote = offer(Quote, ({ text }, { correlation, caller, from }) => {
    seen.push({ text, correlation, caller, from });
    if (text === 'refuse') throw new NonRetryableError('not for sale');
    return { amount: text === 'wrong' ? 'free' : 19.99 };
  });
  const billing = await shard('billing', { offers: [quote] });
  const app = await shard('app');
  const request = { text: 'chair' };
  const answer = app.need(Quote, request, { correlation: 'ticket-7', caller: 'agent:support/triage' });
  request.text = 'changed after the call';
  expect(await answer).toEqual({ ok: true, result: { amount: 19.99 }, by: billing.address });
  expect(seen).toEqual([{ text: 'chair', correlation: 'ticket-7', caller: 'agent:support/triage', from: app.address }]);
  expect(fixture.decisions(app)).toContainEqual(expect.objectContaining({ correlation: 'ticket-7', by: billing.address }));

  await expect(app.need(Quote, { text: 7 })).rejects.toMatchObject({ code: 'invalid-data' });
  const rejected = (text) => ({ ok: false, code: 'rejected', detail: expect.stringContaining(text) });
  expect(await app.need(capabilityOf(Quote), { text: 7 })).toEqual(rejected('/text'));
  expect(await app.need(Quote, { text: 'wrong' })).toEqual(rejected('/amount'));
  expect(await app.need(Quote, { text: 'refuse' })).toEqual(rejected('not for sale'));
  expect(seen.map(({ text }) => text)).toEqual(['chair', 'wrong', 'refuse']);
  expect(await billing.status()).toMatchObject({ completed: 1, failed: 3 });
});

it('aborts the handler when the last caller cancels, and runs the same idempotency key again afterwards', async () => {
  const signals = [];
  await shard('worker', { work: { job: ({ signal }) => (signals.push(signal) === 1 ? aborted(signal) : 'again') } });
  const app = await shard('app');
  const [one, other] = [new AbortController(), new AbortController()];
  const [first, second] = [one, other].map(({ signal }) => app.need('job', null, { key: 'k', signal }));
  await until(() => signals.length === 1, POLLING);
  one.abort();
  await expect(first).rejects.toBeInstanceOf(CancelledError);
  expect((await app.status()).open).toBe(1);
  other.abort();
  await expect(second).rejects.toBeInstanceOf(CancelledError);
  await until(() => signals[0].aborted, POLLING);
  expect(signals[0].reason).toBeInstanceOf(CancelledError);
  for (let n = 0; n < 2; n++) expect(await app.need('job', null, { key: 'k' })).toMatchObject({ result: 'again' });
  await expect(app.need('job', null, { signal: one.signal })).rejects.toBeInstanceOf(CancelledError);
  expect(signals).toHaveLength(2);
});

it('carries any JSON value and rejects values that would not round-trip', async () => {
  await shard('mirror', { work: { echo: ({ input }) => input, nan: () => ({ price: Number.NaN }) } });
  const app = await shard('app');
  const odd = JSON.parse('{"__proto__":{"constructor":1.5},"half":"\\ud800","nul":"\\u0000"}');
  for (const value of [0.1, false, '', 'file:x', odd, '"'.repeat(32_000), '€'.repeat(65_000), ['x'.repeat(2_000_000)]]) {
    expect((await app.need('echo', value, { key: `line\n${JSON.stringify(value)}` })).result).toEqual(value);
  }
  expect(readdirSync(join(fixture.home, 'shard-payloads'))).toHaveLength(2);
  expect((await app.need('echo', { at: new Date(0) })).result).toEqual({ at: '1970-01-01T00:00:00.000Z' });
  const loop = {};
  loop.loop = loop;
  for (const value of [{ n: Infinity }, new Map([[1, 2]]), 1n, loop, () => {}]) {
    await expect(app.need('echo', value)).rejects.toMatchObject({ code: 'invalid-data' });
  }
  await expect(app.need('echo', 'x'.repeat(2 ** 24))).rejects.toMatchObject({ code: 'payload-too-large' });
  expect(await app.need('nan')).toMatchObject({ code: 'rejected', detail: expect.stringContaining('/price is NaN') });
});

it.each([
  [{ concurency: 2 }, 'did you mean "concurrency"?'],
  [{ concurrency: 0 }, '"concurrency" must be an integer of at least 1'],
  [{ timing: { leaseMs: 100_000 } }, '"timing.leaseMs"'],
  [{ work: { plan: 7 } }, '"work.plan" must be a function'],
  [{ work: { Plan() {} } }, 'not a valid capability name'],
  [{ work: { erase() {} }, requires: { erace: { trust: 5 } } }, 'did you mean "erase"?'],
  [{ peers: { ops: { trust: 11 } } }, '"peers.ops.trust"'],
  [{ work: Object.fromEntries(Array.from({ length: 33 }, (_, n) => [`w${n}`, () => {}])) }, 'the limit is 32'],
])('a shard refuses to open with the invalid options %j', async (options, message) => {
  const opening = openShard({ home: fixture.home, name: 'app', ...options });
  await expect(opening).rejects.toBeInstanceOf(InvalidOptionError);
  await expect(opening).rejects.toThrow(message);
});

it('lets only peers with the trust level and the authority use a guarded capability, and records each decision', async () => {
  let erased = 0;
  const data = await shard('data', {
    work: { erase: () => (erased += 1), count: () => erased },
    peers: { ops: { trust: 8, authorities: ['deletion'] }, web: { trust: 8 } },
    requires: { erase: { trust: 7, authority: 'deletion' } },
  });
  const [ops, web, guest] = [await shard('ops'), await shard('web'), await shard('guest')];
  const denied = (text) => ({ ok: false, code: 'denied', detail: expect.stringContaining(text) });
  expect(await guest.need('erase', null, { caller: 'ops' })).toEqual(denied('has trust level 1, and 7 is required'));
  expect(await web.need('erase')).toEqual(denied('lacks the authority deletion'));
  expect(await guest.need('count')).toMatchObject({ result: 0 });
  expect(await ops.need('erase')).toMatchObject({ result: 1 });
  expect(await data.need('erase')).toMatchObject({ result: 2 });
  expect(fixture.decisions(data).filter(({ access }) => access === 'erase')).toMatchObject([
    { verdict: 'deny', requesters: [guest.address] },
    { verdict: 'deny', requesters: [web.address] },
    { verdict: 'allow', requesters: [ops.address] },
  ]);
});

it("a retired shard's pending request does not gain the permissions of the more trusted shard that takes it over", async () => {
  const ops = await shard('ops');
  const guest = await shard('guest', { timing: { ...TIMING, drainMs: 50 } });
  await until(async () => (await guest.status()).shards.length === 2, POLLING);
  void guest.need('erase');
  await guest.retire();
  let erased = 0;
  const rules = { peers: { ops: { trust: 9 } }, requires: { erase: { trust: 9 } } };
  const data = await shard('data', { work: { erase: () => (erased += 1) }, ...rules });
  await until(async () => (await ops.status()).open === 0, POLLING);
  expect(erased).toBe(0);
  expect(fixture.decisions(data)).toContainEqual(
    expect.objectContaining({ verdict: 'deny', requesters: [guest.address, ops.address] }),
  );
});

it('shard subscribers are notified only for their scope and get their own copy of the data, and a callback may throw', async () => {
  const errors = [];
  const fails = () => Promise.reject(new Error('no'));
  const app = await shard('app', { onChange: fails, onActive: fails, onError: (error) => errors.push(error.code) });
  const monitor = await shard('monitor');
  const seen = [];
  const stop = app.subscribe({ scope: { domain: 'application' } }, ({ id, values }) => {
    seen.push([id, { ...values }]);
    values.p95 = 'changed by a subscriber';
    throw new Error('no');
  });
  await monitor.share('disk', { free: 0.25 }, { scope: { domain: 'infrastructure' } });
  await monitor.share('api', { p95: 8.5 }, { scope: { domain: 'application', region: 'eu' } });
  await until(() => app.entities().length === 2, POLLING);
  expect(app.entities({ scope: { region: 'eu' } })).toMatchObject([{ id: 'api', values: { p95: 8.5 } }]);
  await monitor.share('api', null);
  await until(() => app.entities().length === 1, POLLING);
  stop();
  await monitor.share('web', { up: true }, { scope: { domain: 'application' } });
  await until(() => app.entity('web'), POLLING);
  expect(seen).toEqual([
    ['api', { p95: 8.5 }],
    ['api', {}],
  ]);
  expect(new Set(errors)).toEqual(new Set(['callback-failed']));
  expect(errors.length).toBeGreaterThanOrEqual(7);
  await expect(monitor.share('api', { at: new Date() })).rejects.toMatchObject({ code: 'invalid-data', path: '/at' });
  await expect(monitor.share('api', { text: 'x'.repeat(200_000) })).rejects.toMatchObject({ code: 'shared-state-limit' });
  await monitor.close();
  await expect(monitor.share('api', {})).rejects.toMatchObject({ code: 'closed' });
});

it('rolls health up along dependencies that different shards report, also in a cycle', async () => {
  const [app, infrastructure] = [await shard('app'), await shard('infrastructure')];
  await app.reportHealth('web', 'healthy', { dependsOn: ['api'] });
  await app.reportHealth('api', 'degraded', { dependsOn: ['db', 'web'] });
  await app.reportHealth('mail', 'healthy', { dependsOn: ['smtp'] });
  await infrastructure.reportHealth('db', 'down');
  const graph = () => app.health().map(({ id, reported, status, causes }) => `${id} ${reported} ${status} ${causes.join()}`);
  await until(() => app.entity('db'), POLLING);
  expect(graph()).toEqual([
    'api degraded down db',
    'db down down db',
    'mail healthy unknown smtp',
    'smtp unknown unknown smtp',
    'web healthy down db',
  ]);
  await infrastructure.reportHealth('db', 'healthy');
  await until(() => graph().includes('web healthy degraded api'), POLLING);
});

it.each([1, 100_000])('rejects an idempotency key that is reused for a different input of %i characters', async (length) => {
  const app = await shard('app', { work: { first: ({ input }) => input[0] } });
  const ask = (letter) => app.need('first', letter.repeat(length), { key: 'k' });
  expect((await ask('a')).result).toBe('a');
  expect((await ask('a')).result).toBe('a');
  expect(await ask('b')).toMatchObject({ ok: false, code: 'rejected', detail: expect.stringContaining('idempotency key') });
});
