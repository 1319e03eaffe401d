// What every HTTP server of Skein refuses. The clock stands still, so no limit recovers unless a
// test moves it.
import { once } from 'node:events';
import { connect } from 'node:net';
import { text } from 'node:stream/consumers';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { fleetProbes } from '../../../src/features/fleet/monitoring/health.ts';
import { openModels } from '../../../src/features/models/index.ts';
import { createGuardedServer, listen } from '../../../src/platform/index.ts';
import { Clients } from '../../../src/runtime/embedded/http-guard-clients.ts';
import { serveHealth } from '../../../src/runtime/embedded/index.ts';
import { serveA2a } from '../../../src/surfaces/a2a/index.ts';
import { newHome } from '../../features/fleet/running-fleets.ts';
import { ask, startServer } from './access-fixture.ts';

const TOKEN = 'sixteen-characters';
const READY = { status: 'ready', reasons: [] };
const bearer = (token: string) => ({ authorization: `Bearer ${token}` });
const failing = () => {
  throw new Error('internal secret');
};
let now = 0;
const open = [];
const trackServer = (server) => ({
  ...open[open.push(server) - 1],
  origin: server.origin ?? server.address,
});
beforeEach(() => void vi.spyOn(performance, 'now').mockImplementation(() => now));
afterEach(async () => {
  vi.restoreAllMocks();
  await Promise.all(open.splice(0).map((server) => server.close()));
});

const api = async (options = {}) =>
  trackServer(await startServer({ env: { SKEIN_API_TOKEN: TOKEN }, ...options }));
const probes = fleetProbes({ metrics: async () => failing(), readiness: async () => READY });
const guarded = async (options, listener) =>
  trackServer(
    await listen(createGuardedServer({ host: '127.0.0.1', ...options }, listener), 0, '127.0.0.1'),
  );

/** The statuses of so many requests on one connection. */
async function flood(origin: string, path: string, count: number) {
  const socket = connect(Number(new URL(origin).port), '127.0.0.1');
  const request = `GET ${path} HTTP/1.1\r\nHost: localhost\r\n`;
  socket.write(`${`${request}\r\n`.repeat(count - 1)}${request}Connection: close\r\n\r\n`);
  return [...(await text(socket)).matchAll(/HTTP\/1\.1 (\d+)/g)].map(([, status]) =>
    Number(status),
  );
}

const SERVERS = [
  { name: 'the console and the API', path: '/auth/methods', start: () => api() },
  {
    name: "a fleet's probes",
    path: '/readyz',
    broken: '/metrics',
    start: () => api({ serve: { probes } }),
  },
  {
    name: 'the health server of a run or a mesh',
    path: '/readyz',
    broken: '/metrics',
    start: async () => trackServer(await serveHealth(0, failing, () => READY)),
  },
  {
    name: 'skein a2a',
    path: '/.well-known/agent-card.json',
    start: async () => {
      const cwd = newHome();
      const place = { repository: cwd, cwd, host: '127.0.0.1', port: 0, publicUrl: null };
      const { value } = await serveA2a({ ...place, version: '1', token: TOKEN, runFlags: [] });
      return trackServer({ ...value, origin: new URL(value.url).origin });
    },
  },
  {
    name: 'skein models serve',
    path: '/healthz',
    wrongHost: 403,
    burst: 8000,
    start: async () => {
      const model = await guarded({}, (_, response) => response.end('{"data":[]}'));
      return trackServer(
        await openModels({
          servers: [new URL(model.origin)],
          port: 0,
          host: '127.0.0.1',
          atOnce: 1,
        }),
      );
    },
  },
];

describe.each(SERVERS)('$name', ({ start, path, broken, wrongHost = 421, burst = 2000 }) => {
  test('refuses other hosts, other origins and large bodies, and shows nothing internal', async () => {
    const { origin } = await start();
    const cases = [
      [{}, 200],
      [{ host: 'LOCALHOST:8080' }, 200], // a tunnel may have another port
      [{ host: '[::1]' }, 200],
      [{ host: 'example.com' }, wrongHost],
      [{ host: 'localhost.example.com' }, wrongHost],
      [{ origin: 'https://example.com' }, 403],
      [{ origin: 'http://127.0.0.1:1' }, 403],
      [{ origin: 'null' }, 403],
      [{ 'content-length': 2 ** 30 }, 413],
    ];
    for (const [headers, status] of cases) {
      const answer = await ask(origin + path, headers);
      expect(answer.status, JSON.stringify(headers)).toEqual(status);
      expect(answer.json !== null, JSON.stringify(headers)).toBe(true);
    }
    for (const odd of [broken ?? '/nothing', '/%', '//', '/api/v1/%ff']) {
      const { status, text: body } = await ask(origin + odd);
      expect(status >= 400, odd).toBe(true);
      expect(body, odd).toEqual(expect.not.stringMatching(/secret|\.ts|node_modules|Error:/));
    }
  });

  test('rate-limits requests, and accepts them again later', async () => {
    const { origin } = await start();
    const statuses = await flood(origin, path, burst + 1);
    expect(statuses.lastIndexOf(200)).toEqual(burst - 1);
    expect(statuses.indexOf(429)).toEqual(burst);
    expect((await ask(origin + path)).headers['retry-after']).toBe('2');
    now += 2000;
    expect((await ask(origin + path)).status).toBe(200);
  });
});

test('neither a flood nor wrong tokens lock out a caller who is signed in', async () => {
  const { origin } = await api();
  const me = async (token) => (await ask(`${origin}/api/v1/me`, bearer(token))).status;
  expect(await me(TOKEN)).toBe(200);
  for (let i = 0; i < 30; i++) expect(await me('an old token')).toBe(401);
  for (let i = 1; i < 20; i++) expect(await me(`wrong ${i}`)).toBe(401);
  expect(await me('wrong 20')).toBe(429);
  expect((await ask(`${origin}/auth/callback?code=1`)).status).toBe(429);
  expect(await me(TOKEN)).toBe(200);
  now += 2000;
  expect(await me('wrong 20')).toBe(401);
  expect(await me('wrong 21')).toBe(429);
  expect((await flood(origin, '/auth/methods', 2001)).at(-1)).toBe(429);
  expect(await me(TOKEN)).toBe(200);
});

test('concurrent unverified credentials count temporarily towards the sign-in rate limit', async () => {
  const requests = [];
  const { origin } = await guarded({}, (request, response) =>
    request.url === '/held' ? requests.push(request) : response.end(),
  );
  const socket = connect(Number(new URL(origin).port), '127.0.0.1').on('error', () => {});
  for (let i = 0; i < 20; i++) {
    socket.write(`GET /held HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer ${i}\r\n\r\n`);
  }
  await expect.poll(() => requests.length).toBe(20);
  const status = async (token) => (await ask(origin, bearer(token))).status;
  expect(await status('new')).toBe(429);
  expect(await status('0')).toBe(200);
  now += 40_000;
  expect(await status('new')).toBe(200);
});

test('on a non-loopback address, probes accept any Host header and the API only its own', async () => {
  const { origin } = await api({
    publicUrl: 'https://skein.example.com',
    serve: { probes, host: '0.0.0.0' },
  });
  const status = async (path, host) =>
    (await ask(origin.replace('0.0.0.0', '127.0.0.1') + path, { host })).status;
  const statuses = [
    await status('/readyz', 'pod-7:9464'),
    await status('/', 'pod-7:9464'),
    await status('/', 'skein.example.com'),
  ];
  expect(statuses).toEqual([200, 421, 200]);
});

test.each([
  [true, [429, 429, 200]],
  [false, [429, 429, 429]],
])('X-Forwarded-For names the client only behind a proxy (%s)', async (behindProxy, statuses) => {
  const { origin } = await guarded({ behindProxy, requestsPerSecond: 1 }, (_, response) =>
    response.end(),
  );
  const from = async (chain) => (await ask(origin, { 'x-forwarded-for': chain })).status;
  for (let i = 0; i < 4; i++) expect(await from('2001:db8::1')).toBe(200);
  expect([
    await from('192.0.2.7, 2001:db8::1'),
    await from('2001:db8:0:0:1::2'),
    await from('192.0.2.7'),
  ]).toEqual(statuses);
});

test('an incomplete request times out', async () => {
  const { origin } = await guarded({ requestMsMax: 50 }, () => {});
  const socket = connect(Number(new URL(origin).port), '127.0.0.1').on('error', () => {});
  socket.resume().write('GET / HTTP/1.1\r\n');
  await once(socket, 'end').catch(() => {});
  expect(socket.readable).toBe(false);
});

test('the rate limiter evicts idle clients and remembers recently active ones', () => {
  const clients = new Clients(1, 1);
  const [silent, active] = [clients.get('silent'), clients.get('active')];
  for (let i = 0; i < 5000; i++) clients.get(i % 1000 === 0 ? 'active' : `client ${i}`);
  expect(clients.get('silent') === silent).toBe(false);
  expect(clients.get('active') === active).toBe(true);
});
