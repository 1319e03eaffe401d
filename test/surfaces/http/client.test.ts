import { afterAll, beforeAll, expect, test } from 'vitest';
import {
  CancelledError,
  createClient,
  InvalidDataError,
  SkeinError,
  TimeoutError,
} from '../../../src/entry/client.ts';
import { agent, defineContract, fleet, Type } from '../../../src/entry/fleet.ts';
import { shop } from '../../features/fleet/user-namespaces.ts';
import { type Api, startApi } from './fixture.ts';
import { runs, studio } from './studio.ts';

const Pay = defineContract('pay', Type.Object({ order: Type.String() }), { idempotency: 'order' });
const payments = [];
const bank = fleet({
  name: 'bank',
  agents: [agent('teller', { offers: [Pay] }, ({ order }) => payments.push(order))],
});

let api: Api;
beforeAll(async () => void (api = await startApi({ fleets: [studio(), bank, shop()] })));
afterAll(() => api.close());

const connect = (options = {}) =>
  createClient({ url: api.origin, fleet: 'studio', token: api.token, ...options });

/** Every other request reaches the server, but loses its response. */
function losingResponses() {
  let requests = 0;
  return async (url, init) => {
    const response = await fetch(url, init);
    if ((requests += 1) % 2 === 0) return response;
    await response.text();
    throw new TypeError('fetch failed');
  };
}

test('finds, signals and cancels a message by its chosen id', async () => {
  const client = connect({ token: async () => api.token });
  for (const id of ['order 1/ä?', 'order 2']) {
    await client.send('chat', { mode: 'talk' }, { id, attributes: { id } });
  }
  await expect
    .poll(() => client.describe('order 1/ä?'))
    .toMatchObject({ state: 'waiting', status: { stage: 'waiting' } });
  expect(await client.find({ attributes: { id: 'order 2' } })).toMatchObject({
    messages: [{ name: 'order 2' }],
    next: null,
  });
  await expect(client.result('order 1/ä?', { timeoutMs: 10 })).rejects.toThrow(TimeoutError);
  expect(await client.signal('order 1/ä?', 'go', { n: 1 })).toBe(true);
  expect(await client.result('order 1/ä?')).toEqual({ n: 1 });
  expect(await client.cancel('order 2')).toBe(true);
  expect(await client.cancel('order 1/ä?')).toBe(false);
  expect(await client.signal('none', 'go')).toBe(false);
  await expect(client.result('order 2')).rejects.toThrow(CancelledError);
});

test('forUser reaches only the messages of that user', async () => {
  const client = connect({ fleet: 'shop' });
  const [ann, bob, eve] = ['ann', 'bob', 'eve'].map((user) => client.forUser(user));
  const codeOf = (promise) => promise.then(String, ({ code }) => code);
  expect(await ann.call('echo', { from: 'ann' }, 'key')).toBe('ann');
  expect(await client.call('echo', { from: 'bob' }, 'key')).toBe('bob');
  expect(await codeOf(eve.send('echo', { from: 'ann' }))).toBe('invalid-data');
  const [{ id }] = await Promise.all(
    [ann, bob].map((user) => user.send('hold', {}, { id: 'x', attributes: { kind: 'a' } })),
  );
  expect(
    await Promise.all([client.describe('x'), client.result('x'), client.cancel('x')].map(codeOf)),
  ).toEqual(Array(3).fill('ambiguous'));
  const tries = [
    eve.describe(id),
    eve.result(id),
    Array.fromAsync(eve.stream(id)),
    eve.signal(id, 'reply'),
    eve.cancel(id),
  ];
  expect(await Promise.all(tries.map(codeOf))).toEqual([
    'not-found',
    'not-found',
    'not-found',
    'false',
    'false',
  ]);
  expect((await ann.find({ attributes: { kind: 'a' } })).messages).toMatchObject([
    { id, user: 'ann' },
  ]);
  for (const key of ['1', '2']) await ann.signal('x', 'reply', { from: 'ann' }, key);
  expect(await ann.result('x')).toEqual(['ann', 'ann']);
  expect(await bob.cancel('x')).toBe(true);
  await ann.send('refund', {});
  await expect.poll(() => ann.approvals(), { timeout: 30_000 }).toMatchObject([{ user: 'ann' }]);
  expect(await bob.approvals()).toEqual([]);
});

test('a send whose response is lost is handled once', async () => {
  const before = runs.length;
  expect(await connect({ fetch: losingResponses() }).call('chat', { mode: 'quick' })).toBe('done');
  expect(runs.slice(before)).toEqual(['quick']);
});

test("two calls with the same value in the contract's idempotency field are handled once, even if responses are lost", async () => {
  const client = connect({ fleet: 'bank', fetch: losingResponses() });
  expect(await client.call('pay', { order: 'a' })).toBe(1);
  expect(await client.call('pay', { order: 'a' })).toBe(1);
  expect(payments).toEqual(['a']);
});

test('a stream has the exact text, wherever its connections break', async () => {
  await connect().send('chat', { mode: 'talk' }, { id: 'cut' });
  await connect().signal('cut', 'go');
  await connect().result('cut');
  for (const firstCut of [1, 40, 150, 290]) {
    let bytes = firstCut;
    const cutting = async (url, init) => {
      const whole = await (await fetch(url, init)).bytes();
      const single = [...whole.subarray(0, bytes)].map((byte) => Uint8Array.of(byte));
      bytes += 67;
      return new Response(ReadableStream.from(single));
    };
    expect(await connect({ fetch: cutting }).stream('cut').text()).toBe('Hello\n\n🙂\u2028');
  }
});

test("a handler learns that its tool call was rejected, but not the reviewer's comment", async () => {
  const client = connect();
  const result = client.call('chat', { mode: 'tool' });
  await expect.poll(() => client.approvals()).toHaveLength(1);
  const [{ id, reason }] = await client.approvals();
  expect(reason).toContain('money');
  await client.reject(id, { comment: 'too much' });
  expect(await result).toContainEqual({ allowed: false, reason: 'rejected by a reviewer' });
});

test('throws a specific error for invalid data or options, a wrong token, a malformed response and an unavailable server', async () => {
  await expect(connect().send('chat', { mode: 1 })).rejects.toThrow(InvalidDataError);
  await expect(connect().send('chat', { mode: 'quick' }, { delay: 5 })).rejects.toThrow('delay');
  await expect(connect({ token: 'wrong' }).describe('cut')).rejects.toThrow(SkeinError);
  await expect(connect().describe('..')).rejects.toThrow('cannot be an id');
  await expect(
    connect({ fetch: async () => new Response('<html>') }).describe('a'),
  ).rejects.toMatchObject({
    code: 'bad-response',
  });
  const down = connect({
    retryMs: 0,
    fetch: async () => new Response('Bad Gateway', { status: 502 }),
  });
  await expect(down.describe('a')).rejects.toMatchObject({ code: 'unavailable', retryable: true });
  expect(() => connect({ url: 'localhost:4100' })).toThrow('"url"');
});
