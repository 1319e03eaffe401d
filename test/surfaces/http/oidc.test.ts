// The sign-in against a real provider, with the test in the place of the browser and of a TLS
// proxy.
import { afterAll, afterEach, beforeAll, expect, test, vi } from 'vitest';
import { accessFile, ask, SECRET, startProvider, startServer } from './access-fixture.ts';

const PUBLIC = 'https://skein.example.com';
const HOURS_8 = 8 * 3_600_000;
let provider;
let server;
const others = [];
const start = async (options = {}) =>
  others[
    others.push(
      await startServer({ yaml: accessFile(provider.issuer), publicUrl: PUBLIC, ...options }),
    ) - 1
  ];
beforeAll(async () => {
  provider = await startProvider(PUBLIC);
  server = await start({ env: { ...SECRET, SKEIN_API_TOKEN: 'sixteen-characters' } });
});
afterEach(() => void (vi.restoreAllMocks(), (provider.isDown = false)));
afterAll(async () => {
  await Promise.all(others.map((one) => one.close()));
  provider.close();
});

function browser({ origin } = server) {
  const jar = new Map<string, string>();
  const cookie = () => [...jar].map((pair) => pair.join('=')).join('; ');
  async function open(url: string, headers = {}, method = 'GET') {
    const isOurs = !url.startsWith(provider.issuer);
    const host = isOurs ? { host: 'skein.example.com' } : {};
    const answer = await ask(
      isOurs ? origin + url.replace(PUBLIC, '') : url,
      { cookie: cookie(), ...host, ...headers },
      method,
    );
    for (const line of answer.headers['set-cookie'] ?? []) {
      jar.set(...line.split(';')[0].split(/=(.*)/, 2));
    }
    return answer;
  }
  const next = async (url: string) =>
    new URL((await open(url)).headers.location, provider.issuer).href;
  /**
   * The URL to which the provider sends the browser back. `edit` changes the request to the
   * provider.
   */
  const callbackOf = async (account: string, edit = (url) => url) =>
    next(await next(`${await next(edit(await next('/auth/login')))}?${account}`));
  return {
    open,
    cookie,
    callbackOf,
    signIn: async (account: string) => open(await callbackOf(account)),
  };
}

test('a user signs in and acts under their own name for at most eight hours', async () => {
  const ada = browser();
  const before = Date.now();
  const { status, headers } = await ada.signIn('ada');
  expect(status).toBe(303);
  expect(headers.location).toBe('/');
  expect(server.url).toBe(`${PUBLIC}/`);
  expect(headers['set-cookie'].at(-1)).toMatch(
    /^__Host-skein-session=.{32}; Max-Age=28800; Path=\/; HttpOnly; Secure; SameSite=Strict$/,
  );
  const { expiresAt, ...me } = (await ada.open('/api/v1/me')).json;
  expect(me).toEqual({ name: 'ada@example.com', roles: ['operator', 'approver'], how: 'oidc' });
  expect(expiresAt >= before + HOURS_8).toBe(true);
  expect(expiresAt <= Date.now() + HOURS_8).toBe(true);

  const decide = async (more) => (await ada.open('/api/v1/decide/1', more, 'POST')).status;
  for (const origin of [
    'https://other.example.com',
    'http://skein.example.com',
    'https://skein.example.com:8443',
    'null',
  ]) {
    expect(await decide({ origin }), origin).toBe(403);
  }
  expect(await decide({})).toBe(401);
  expect(await decide({ origin: PUBLIC })).toBe(200);
  expect(server.decided).toEqual([['ada@example.com', '1', {}]]);

  vi.spyOn(Date, 'now').mockReturnValue(expiresAt);
  expect((await ada.open('/api/v1/me')).status).toBe(401);
});

test('a viewer cannot approve, an unverified address gives no access, and the token still works', async () => {
  const [vic, eve] = [browser(), browser()];
  await vic.signIn('vic');
  expect((await vic.open('/api/v1/decide/1', { origin: PUBLIC }, 'POST')).json.detail).toContain(
    'role approver',
  );
  expect(await eve.signIn('eve')).toMatchObject({
    status: 403,
    text: expect.stringContaining('sub:eve has no role'),
  });
  expect((await eve.open('/api/v1/me')).status).toBe(401);
  expect(
    (await eve.open('/api/v1/me', { authorization: 'Bearer sixteen-characters' })).json.name,
  ).toBe('token:api');
});

test('signing out ends the session and its streams', async () => {
  const vic = browser();
  await vic.signIn('vic');
  const cookie = vic.cookie();
  const stream = await fetch(`${server.origin}/api/v1/halts`, {
    headers: { cookie, accept: 'text/event-stream' },
  });
  const ended = stream.text().catch(() => 'cut');
  expect(stream.status).toBe(200);
  expect((await vic.open('/auth/logout', {}, 'POST')).status).toBe(403);
  await vic.open('/auth/logout', { origin: PUBLIC }, 'POST');
  expect(await ended).toBe('cut');
  expect((await vic.open('/api/v1/me', { cookie })).status).toBe(401);
});

test('an authorization code is valid once, in the requesting browser, with its nonce and PKCE challenge', async () => {
  const [ada, other] = [browser(), browser()];
  const callback = await ada.callbackOf('ada');
  const cookie = ada.cookie();
  expect((await other.open(callback)).text).toContain('another browser');
  await other.open('/auth/login');
  expect((await other.open(callback)).text).toContain('another browser');
  expect((await ada.open(callback)).status).toBe(303);
  expect((await other.open(callback, { cookie })).text).toContain('invalid_grant');
  for (const name of ['nonce', 'code_challenge']) {
    const one = browser();
    const edited = await one.callbackOf('ada', (url) =>
      url.replace(new RegExp(`${name}=[^&]+`), `${name}=${'x'.repeat(43)}`),
    );
    expect((await one.open(edited)).status, name).toBe(401);
    expect((await one.open('/api/v1/me')).status, name).toBe(401);
  }
  expect((await browser().signIn('cancel')).text).toContain('access_denied');
});

test('a provider that is down or rejects the client is explained, and does not stop the server', async () => {
  provider.isDown = true;
  const yaml = accessFile(provider.issuer).replace(
    'skein,',
    'skein, client-auth: basic, client-secret-file: secret,',
  );
  const late = await start({
    yaml,
    env: {},
    files: { secret: `${SECRET.SKEIN_OIDC_CLIENT_SECRET}\n` },
  });
  expect(late.log).toEqual([
    expect.stringContaining(`OIDC discovery at ${provider.issuer}/ failed`),
  ]);
  const ada = browser(late);
  const down = { status: 502, text: expect.stringContaining('is not answering') };
  expect(await ada.open('/auth/login')).toMatchObject(down);
  provider.isDown = false;
  const callback = await ada.callbackOf('ada');
  provider.isDown = true;
  expect(await ada.open(callback)).toMatchObject(down);
  provider.isDown = false;
  expect((await ada.open(callback)).status).toBe(303);

  expect(
    (await browser(await start({ env: { SKEIN_OIDC_CLIENT_SECRET: 'wrong' } })).signIn('ada')).text,
  ).toContain('client secret');
  expect((await start({ yaml: accessFile(`${provider.issuer}/tenant`) })).log[0]).toMatch(
    /404.*Check oidc.issuer/,
  );
});
