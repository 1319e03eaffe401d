// The machinery behind all routes, with routes of the test's own.
import { once } from 'node:events';
import { readFileSync, statSync } from 'node:fs';
import { get } from 'node:http';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { OverloadedError } from '../../../src/core/kernel/index.ts';
import { Type } from '../../../src/core/protocol/index.ts';
import { toResponseStream } from '../../../src/surfaces/http/events.ts';
import { PAGE, Page, paginate } from '../../../src/surfaces/http/pagination.ts';
import { route, streamRoute } from '../../../src/surfaces/http/route.ts';
import { type Api, startApi } from './fixture.ts';

const CHUNK = 'x'.repeat(64 * 1024);
const state = {
  numbers: [5, 3, 1, 4, 2],
  value: 0 as unknown,
  signals: new Set<AbortSignal>(),
  produced: 0,
  isFlooding: false,
};
const base = { method: 'GET', summary: '', role: 'viewer', response: Type.Unknown() } as const;
const routes = [
  route({
    ...base,
    id: 'echo',
    method: 'POST',
    path: '/echo/:name',
    params: Type.Object({ name: Type.String() }),
    query: Type.Object({
      count: Type.Optional(Type.Integer()),
      tag: Type.Optional(Type.Array(Type.String())),
    }),
    body: Type.Object({ n: Type.Number() }),
    statuses: [202],
    handle: ({ params, query, body }) => ({ params, query, body }),
  }),
  route({
    ...base,
    id: 'numbers',
    path: '/numbers',
    query: Type.Object(PAGE),
    response: Page(Type.Integer()),
    handle: ({ query }) => paginate(state.numbers, query, (n) => [n]),
  }),
  route({
    ...base,
    id: 'value',
    path: '/value',
    live: 1,
    response: Type.Integer(),
    handle({ signal }) {
      state.signals.add(signal);
      if (state.value instanceof Error) throw state.value;
      return state.value;
    },
  }),
  route({
    ...base,
    id: 'halts',
    path: '/halts',
    handle: ({ context, person }) => context.command(person, ['resume', 'halt/9']),
  }),
  streamRoute({
    ...base,
    id: 'flood',
    path: '/flood',
    async *handle() {
      try {
        for (state.isFlooding = true; ; state.produced += CHUNK.length) yield { data: CHUNK };
      } finally {
        state.isFlooding = false;
      }
    },
  }),
];
let api: Api;
beforeAll(async () => void (api = await startApi({ routes })));
afterAll(() => api.close());

test('parameters are converted and validated, with an error for each invalid one', async () => {
  expect(await api.post('/echo/a%2Fb?count=2&tag=x&tag=y', { n: 0.5 })).toMatchObject({
    status: 202,
    body: { params: { name: 'a/b' }, query: { count: 2, tag: ['x', 'y'] }, body: { n: 0.5 } },
  });
  for (const [path, body, type, status, detail] of [
    ['/echo/a?count=two', '{"n":1}', 'json', 400, '/count must be integer'],
    ['/echo/a?cuont=2', '{"n":1}', 'json', 400, 'did you mean count'],
    ['/echo/a?count=1&count=2', '{"n":1}', 'json', 400, 'given twice'],
    ['/echo/a', '{"n":"1"}', 'json', 422, '/n must be number'],
    ['/echo/a', '{"n":', 'json', 400, 'cannot be read as JSON'],
    ['/echo/a', '{"n":9007199254740993}', 'json', 400, 'would be rounded'],
    ['/echo/a', '{"n":1e999}', 'json', 400, 'too large'],
    ['/echo/a', Buffer.from([0x22, 0xff, 0x22]), 'json', 400, 'not UTF-8'],
    ['/echo/a', '{"n":1}', 'xml', 415, 'Content-Type'],
    ['/echo/a', ' '.repeat(1024 * 1024 + 1), 'json', 413, 'the limit is 1 MiB'],
    ['/numbers', '', 'json', 405, 'does not accept POST'],
    ['/nothing', '', 'json', 404, '/openapi.json'],
  ] as const) {
    const headers = { authorization: `Bearer ${api.token}`, 'content-type': `application/${type}` };
    const response = await fetch(`${api.origin}/api/v1${path}`, { method: 'POST', headers, body });
    expect(await response.json()).toMatchObject({
      status,
      detail: expect.stringContaining(detail),
    });
  }
});

test('pages miss nothing and repeat nothing while items are removed', async () => {
  const { body: first } = await api.get('/numbers?limit=2');
  state.numbers = [5, 3, 4];
  const { body: second } = await api.get(`/numbers?limit=3&cursor=${first.next}`);
  expect(first.items).toEqual([1, 2]);
  expect(second).toEqual({ items: [3, 4, 5], next: null });
  expect((await api.get('/numbers?cursor=nonsense')).body).toMatchObject({
    status: 400,
    code: 'invalid-cursor',
  });
});

test('errors keep their code but hide passwords and internal details', async () => {
  state.value = new OverloadedError('postgres://me:secret@db is full');
  const { body, headers } = await api.get('/value');
  expect(headers.get('retry-after')).toBe('1');
  expect(body).toMatchObject({
    status: 503,
    code: 'overloaded',
    detail: 'postgres://***@db is full',
  });
  for (state.value of [new Error('secret'), 'violates the schema']) {
    const response = await fetch(`${api.origin}/api/v1/value`, {
      headers: { authorization: `Bearer ${api.token}` },
    });
    expect(response.status).toBe(500);
    expect(await response.text()).toEqual(expect.not.stringMatching(/secret|violates|\.ts/));
  }
  expect(api.errors.splice(0)).toHaveLength(2);
  expect((await api.get('/halts')).body.detail).toContain('halt/9');
});

test('viewers of a live route share one poll, which reports changes and failures and ends with the last viewer', async () => {
  state.value = 1;
  state.signals.clear();
  const viewers = [api.events('/value'), api.events('/value')];
  const next = () => Promise.all(viewers.map(async (viewer) => (await viewer.next()).value));
  expect(await next()).toMatchObject([{ event: 'snapshot', data: 1 }, { data: 1 }]);
  state.value = new OverloadedError('full');
  expect(await next()).toMatchObject([
    { event: 'problem', data: { status: 503 } },
    { event: 'problem' },
  ]);
  state.value = 2;
  expect(await next()).toMatchObject([{ data: 2 }, { data: 2 }]);
  expect(state.signals.size).toBe(1);
  await Promise.all(viewers.map((viewer) => viewer.return()));
  await expect.poll(() => [...state.signals][0].aborted).toBe(true);
});

test('a client that stops reading holds a bounded number of bytes, and its stream ends when it leaves', async () => {
  const accepted = once(api.server, 'request');
  const request = get(
    `${api.origin}/api/v1/flood`,
    { headers: { authorization: `Bearer ${api.token}` } },
    () => {},
  );
  const [, response] = await accepted;
  // Data that the kernel has taken is not queued in this process.
  const queued = () =>
    state.produced - (response.socket.bytesWritten - response.socket.writableLength);
  await expect
    .poll(() => response.writableNeedDrain && response.socket.writableLength > 0)
    .toBe(true);
  for (let i = 0; i < 20; i++) {
    await api.get('/numbers');
    expect(queued()).toBeLessThan(4 * CHUNK.length);
  }
  request.on('error', () => {}).destroy();
  await expect.poll(() => state.isFlooding).toBe(false);
});

test('a silent stream sends heartbeats and loses no event', async () => {
  const gate = Promise.withResolvers<void>();
  async function* source() {
    await gate.promise;
    yield 'event';
  }
  const seen = [];
  for await (const chunk of toResponseStream(source(), 'beat', 1)) {
    if (seen.push(Buffer.from(chunk).toString()) === 2) gate.resolve();
  }
  expect(seen.join(' ')).toMatch(/^beat (beat )+event$/);
});

test('programs use the token in a private file of the state directory', async () => {
  const path = join(api.home, 'api.token');
  expect(statSync(path).mode & 0o777).toBe(0o600);
  const headers = { authorization: `Bearer ${readFileSync(path, 'utf8').trim()}` };
  expect((await api.get('/numbers', { headers })).status).toBe(200);
});

test('over plain HTTP, another machine can reach only the health probes', async () => {
  const wide = await startApi({ probes: (_request, response) => void response.end('alive') });
  onTestFinished(() => wide.close());
  wide.server.prependListener('connection', (socket) =>
    Object.defineProperty(socket, 'remoteAddress', { value: '192.0.2.1' }),
  );
  const statusOf = async (path) =>
    (await fetch(wide.origin + path, { headers: { authorization: `Bearer ${wide.token}` } }))
      .status;
  expect(await Promise.all(['/healthz', '/', '/api/v1/server'].map(statusOf))).toEqual([
    200, 403, 403,
  ]);
});
