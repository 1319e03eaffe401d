import { get, request } from 'node:http';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { Calls } from '../../../src/surfaces/shared/calls.ts';
import { type Api, startApi } from './fixture.ts';
import { take } from './shop.ts';
import { News, studio, tokens } from './studio.ts';

let api: Api;
beforeAll(async () => void (api = await startApi({ fleets: [studio()] })));
afterAll(() => api.close());

const send = (mode, more = {}, how = {}) =>
  api.post('/fleets/studio/messages', { contract: 'chat', data: { mode }, ...more }, how);
const at = (id, rest = '') => `/fleets/studio/messages/${encodeURIComponent(id)}${rest}`;
const stateOf = (id) =>
  expect.poll(async () => (await api.get(at(id))).body.state, { timeout: 20_000 });
const search = (attributes, more = '') =>
  api.get(`/fleets/studio/search?attributes=${encodeURIComponent(attributes)}${more}`);
const open = (path) =>
  new Promise((resolve, reject) => {
    get(
      `${api.origin}/api/v1${path}`,
      { agent: false, headers: { authorization: `Bearer ${api.token}` } },
      resolve,
    ).on('error', reject);
  });
const textOf = async (response) => Buffer.concat(await response.toArray()).toString();

test.each(['order 17/ä?#', '100%2F %', 'a\nb', 'f'.repeat(32), 'result', 'id/7'])(
  'every message route accepts the caller-chosen message id %j',
  async (id) => {
    const { body: sent } = await send('talk', { id, attributes: { id } });
    expect((await send('talk', { id })).body).toEqual(sent);
    expect((await send('other', { id })).body).toMatchObject({
      status: 422,
      code: 'idempotency-conflict',
    });
    await stateOf(id).toBe('waiting');
    const { body: described } = await api.get(at(id));
    expect(described).toMatchObject({
      id: sent.id,
      name: id,
      status: { stage: 'waiting' },
      waitsFor: [{ name: 'go' }],
    });
    expect((await api.get(at(id), { as: null })).status).toBe(401);
    expect((await search(JSON.stringify({ id }))).body).toEqual({ items: [described], next: null });
    expect((await api.get(at(id, '/result'))).body.state).toBe('pending');
    expect((await api.post(at(id, '/signals/other'))).body).toEqual({
      received: false,
      awaited: ['go'],
    });
    expect((await api.get(at(id, '/timeline'))).body).toMatchObject({
      correlation: sent.id,
      state: 'waiting',
    });
    expect((await api.post(at(id, '/cancel'))).status).toBe(200);
    expect((await api.get(at(id, '/result?wait=60'))).body.state).toBe('cancelled');
    expect((await take(api.events(at(id, '/stream')), 9)).map(({ event }) => event)).toEqual([
      'chunk',
      'end',
    ]);
  },
);

test('a message can be delayed, and a search has pages and typed values', async () => {
  const later = new Date(Date.now() + 3_600_000);
  const delays = [
    { delayMs: 3_600_000, priority: 2 },
    { at: later.getTime() },
    { at: later.toISOString() },
  ];
  for (const [i, delay] of delays.entries()) {
    await send('quick', { id: `late${i}`, attributes: { n: 7 }, ...delay });
  }
  const first = (await search('{"n":7}', '&limit=2&state=delayed')).body;
  const second = (await search('{"n":7}', `&cursor=${first.next}`)).body;
  expect([...first.items, ...second.items].map(({ name }) => String(name)).toSorted()).toEqual([
    'late0',
    'late1',
    'late2',
  ]);
  expect((await api.get(at('late2'))).body.waitsFor).toMatchObject([
    { kind: 'delay', until: later.getTime() },
  ]);
  expect((await search('{"n":"7"}')).body.items).toEqual([]);
});

test('invalid requests are refused before a stream opens', async () => {
  await api.fleets[0].send(News, 'rain', { id: 'news' });
  await stateOf('news').toBe('completed');
  for (const [answer, status, text] of [
    [await api.get(at('nothing')), 404, 'no message "nothing"'],
    [await api.get(at('nothing', '/stream')), 404, 'no message "nothing"'],
    [await api.get(at('news', '/stream')), 400, 'pass one of them'],
    [await api.get(at('news', '/stream?agent=daily&after=x')), 400, 'after'],
    [await api.get(at('news', '/stream?agent=daily&after=99.0')), 400, 'not a cursor'],
    [await search('customer'), 400, 'attributes'],
    [await search('{}'), 400, 'at least one'],
    [await send('quick', { delayMs: 1, at: 1 }), 400, 'either'],
    [await send('quick', { at: 'tomorrow' }), 422, '/at'],
    [await send('quick', { attributes: { 'a b': 1 } }), 400, 'the attribute name "a b"'],
    [await send('quick', { id: 'a' }, { headers: { 'idempotency-key': 'b' } }), 400, 'either'],
  ] as const) {
    expect(answer.body).toMatchObject({ status, detail: expect.stringContaining(text) });
  }
  expect(await take(api.events(at('news', '/stream?agent=weekly')), 1)).toMatchObject([
    { data: { data: 'weekly' } },
  ]);
});

test('a stream is live and can resume after any event', async () => {
  await send('talk', { id: 'live' });
  const events = [];
  for await (const event of api.events(at('live', '/stream'))) {
    if (events.push(event) === 1) await api.post(at('live', '/signals/go'));
  }
  expect(events.map(({ event, data }) => data.data ?? event)).toEqual([
    'Hel',
    'wrong',
    'discard',
    'lo\n\n🙂\u2028',
    'end',
  ]);
  for (const [i, { id, data }] of events.slice(0, -1).entries()) {
    expect(id).toBe(data.cursor);
    const resumed = api.events(at('live', '/stream?after=1.0'), {
      headers: { 'last-event-id': id },
    });
    expect(await take(resumed, 9)).toEqual(events.slice(i + 1));
    expect(await take(api.events(at('live', `/stream?after=${id}`)), 9)).toEqual(
      events.slice(i + 1),
    );
  }
});

test('a thousand readers wait for a silent stream, and each gets all of it', async () => {
  await send('silent', { id: 'crowd' });
  const readers = [];
  while (readers.length < 1000) {
    readers.push(
      ...(await Promise.all(Array.from({ length: 250 }, () => open(at('crowd', '/stream'))))),
    );
  }
  await api.post(at('crowd', '/signals/go'));
  const texts = new Set(
    (await Promise.all(readers.map(textOf))).map((text) => text.replaceAll(': heartbeat\n\n', '')),
  );
  expect([...texts]).toEqual([expect.stringMatching(/wrong[^]*🙂[^]*"completed"/)]);
}, 60_000);

test('the server buffers little data for a stalled reader', async () => {
  await send('large', { id: 'large' });
  await stateOf('large').toBe('completed');
  const served = new Promise((resolve) =>
    api.server.once('request', (_, response) => resolve(response)),
  );
  const stalled = await open(at('large', '/stream'));
  const whole = await textOf(await open(at('large', '/stream')));
  const { writableLength, writableEnded } = await served;
  expect(writableLength < 500_000).toBe(true);
  expect(writableEnded).toBe(false);
  expect(whole.length > 30_000_000).toBe(true);
  expect((await textOf(stalled)) === whole).toBe(true);
}, 60_000);

async function callbackUrl(mode, state = 'waiting') {
  await send(mode, { id: mode });
  await stateOf(mode).toBe(state);
  return `${api.origin}/api/v1/fleets/studio/callbacks/${tokens.get(mode)}`;
}

test.each([
  ['application/json', '"done"', 'done'],
  ['application/x-www-form-urlencoded', '{"a":1}', { a: 1 }],
  ['text/plain', '[17] ok', '[17] ok'],
  ['text/csv', '', {}],
])(
  "a handler's callback URL accepts one POST of %s, without credentials",
  async (type, body, data) => {
    const url = await callbackUrl(`callback ${type}`);
    const post = () =>
      fetch(`${url}?attempt=1`, {
        method: 'POST',
        body,
        headers: { 'content-type': type, authorization: 'Basic eDp5' },
      });
    expect((await post()).status).toBe(200);
    expect((await post()).status).toBe(404);
    expect(await api.fleets[0].result(`callback ${type}`)).toEqual(data);
    expect(JSON.stringify((await api.get(at(`callback ${type}`, '/timeline'))).body)).not.toContain(
      url.slice(-64),
    );
    const explained = await new Calls(api.cwd).start([
      'explain',
      url.slice(-96, -64),
      `--home=${api.home}`,
    ]).document;
    expect(explained.includes('callback token')).toBe(true);
    expect(explained.includes(url.slice(-64))).toBe(false);
  },
);

test('a refused callback stays usable, and its errors reveal nothing', async () => {
  const url = await callbackUrl('callback refused');
  const post = (to, body = '{}') =>
    fetch(to, { method: 'POST', body, headers: { 'content-type': 'application/json' } });
  for (const wrong of [
    `${url.slice(0, -8)}00000000`,
    url.slice(0, -1),
    url.replace('studio', 'other'),
  ]) {
    expect(await (await post(wrong)).json()).toMatchObject({
      status: 404,
      detail: expect.stringContaining('no such callback'),
    });
  }
  expect((await post(url, '{')).status).toBe(400);
  expect((await post(url, `"${'x'.repeat(5e6)}"`)).status).toBe(413);
  expect((await fetch(url)).status).toBe(401);
  const tunnelled = (to) =>
    new Promise(
      (resolve) =>
        void request(to, { method: 'POST', headers: { host: 'tunnel.example' } }, (one) =>
          resolve(one.resume().statusCode),
        ).end(),
    );
  expect(await tunnelled(`${api.origin}/api/v1/fleets/studio/messages`)).toBe(421);
  expect(await tunnelled(url)).toBe(200);
  const early = await post(await callbackUrl('callback broken', 'failed'));
  expect(early.status).toBe(503);
  expect(early.headers.get('retry-after')).toBe('1');
  expect((await early.json()).code).toBe('unavailable');
});
