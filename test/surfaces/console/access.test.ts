// docs/reference/console.md#access-for-a-team as a user follows it: skein up with TLS, a real
// OpenID provider, and a virtual authenticator.
import { once } from 'node:events';
import { readdirSync, rmSync } from 'node:fs';
import { createServer as createHttpServer, request } from 'node:http';
import { connect, createServer } from 'node:net';
import { join } from 'node:path';
import { pipeline } from 'node:stream';
import {
  afterAll,
  beforeAll,
  describe,
  expect,
  onTestFinished as afterTest,
  test,
  vi,
} from 'vitest';
import { hasOpenssl, issue } from '../../cluster/security/certificates.ts';
import { documentOf } from '../../features/fleet/running-fleets.ts';
import { blockOf, blocksOf, scratchProject } from '../../manual/examples.ts';
import { accessFile, ask, SECRET, startProvider, startServer } from '../http/access-fixture.ts';
import { noChromium, openConsole } from './harness.ts';

const manual = blocksOf('docs/reference/console.md#access-for-a-team');
const example = (containing: string) => blockOf(manual, { containing }).text;
const FLEET = `
import { agent, defineContract, fleet, Type } from 'skein';
const Refund = defineContract('shop.intent.refund.v1', Type.Object({ amount: Type.Number() }));
const pay = agent('pay', { inputs: [Refund] }, ({ amount }) => console.error('paid ' + amount));
const policy = '@approval("refunds need a person") forbid (principal, action == Action::"shop.intent.refund.v1", resource);';
export default fleet({ name: 'shop', agents: [pay], policy });
`;

describe.skipIf(noChromium || !hasOpenssl)('with Chromium, access', () => {
  let ui, provider, project, running, forwarder, publicUrl;

  beforeAll(async () => {
    // The public URL must be known before the server has a port, so a port of the test forwards to
    // it.
    let port;
    forwarder = createServer((socket) =>
      pipeline(socket, connect(port, '127.0.0.1'), socket, () => {}),
    ).listen(0, '127.0.0.1');
    await once(forwarder, 'listening');
    publicUrl = `https://localhost:${forwarder.address().port}`;
    provider = await startProvider(publicUrl);
    const yaml = example('oidc:').replace(
      'https://id.example.com',
      `${provider.issuer}\n  scopes: [email, groups]`,
    );
    project = scratchProject({
      env: SECRET,
      files: { 'fleet.ts': FLEET, 'access.yaml': yaml, 'ci.token': 'the-token-of-the-ci' },
    });
    issue(project.directory, ['server']);
    running = project.start(
      example('skein up')
        .replace('0.0.0.0:8443', '0')
        .replace('https://skein.example.com:8443', publicUrl),
    );
    port = Number((await running.waitFor(/https:\/\/127\.0\.0\.1:(\d+)/))[1]);
    ui = await openConsole(`${publicUrl}/#/mesh`, { ignoreHTTPSErrors: true });
    const devtools = await ui.context.newCDPSession(ui.page);
    await devtools.send('WebAuthn.enable');
    await devtools.send('WebAuthn.addVirtualAuthenticator', {
      options: {
        protocol: 'ctap2',
        transport: 'internal',
        hasResidentKey: true,
        hasUserVerification: true,
        isUserVerified: true,
      },
    });
  });
  afterAll(async () => {
    await running?.stop();
    provider?.close();
    forwarder?.close();
    await ui?.close();
  });

  const follow = (name: string) => ui.page.getByRole('link', { name, exact: true }).click();
  /** A request as the page's views make it. Gives the answer, or the code of its problem. */
  const call = (path: string, body?: unknown) =>
    ui.page.evaluate(
      // A string, so that the test runner leaves the import alone.
      `import('/page/api.js').then(({ call }) => call(...${JSON.stringify([path, body ? { method: 'POST', body } : {}])}))
        .catch((error) => error.problem?.code ?? error.message)`,
    );

  /** An action that is refused until the passkey has answered. */
  async function confirmed(path: string) {
    const statuses: number[] = [];
    ui.page.on(
      'response',
      (response) => response.url().endsWith(path) && statuses.push(response.status()),
    );
    await call(path, {});
    await expect.poll(() => statuses).toEqual([403, 200]);
  }

  async function register(readCode: () => Promise<string>, shots = false) {
    await ui.page.locator('button.person').click();
    await ui.see('You have 0 passkeys');
    await ui.press('Register a passkey');
    const field = ui.page.getByLabel('Registration code');
    await field.fill('0000-0000-0000-0000');
    await ui.press('Create passkey');
    await ui.see('code is wrong');
    if (shots) await ui.checkScreen('access-register');
    const code = await readCode();
    await field.fill(code);
    await ui.press('Create passkey');
    await ui.see('You have 1 passkey.');
    expect(await call('/auth/passkeys/options', { code })).toBe('invalid-code');
    await ui.page.keyboard.press('Escape');
  }

  test('sign-in refuses a user without a role, and returns a user with one to the requested page', async () => {
    await ui.see('Continue to sign in');
    await ui.checkScreen('access-sign-in');
    await follow('Continue to sign in');
    await follow('eve');
    await ui.see('sub:eve has no role');
    await ui.axe();
    await ui.shot('access-no-role');
    await ui.context.clearCookies();
    await follow('Try again');
    await follow('ada');
    await ui.see('ada@example.com', 'button.person');
    expect(await ui.hash()).toBe('#/mesh');
    expect(await ui.page.evaluate(() => document.cookie)).toBe('');
  });

  test('an approver registers a passkey, and skein explain attributes their approval, halt and resume to them', async () => {
    await register(
      async () => (await running.waitFor(/ada@example\.com wants .* code (\S+)/))[1],
      true,
    );
    const { id } = await call('/api/v1/fleets/shop/messages', {
      contract: 'refund',
      data: { amount: 120 },
    });
    await expect.poll(async () => (await call('/api/v1/approvals')).items).toHaveLength(1);
    const [approval] = (await call('/api/v1/approvals')).items;
    await confirmed(`/api/v1/approvals/${encodeURIComponent(approval.id)}/approve`);
    await running.waitFor(/paid 120/);
    const halt = await call('/api/v1/halts', { reason: 'a drill' });
    await confirmed(`/api/v1/halts/${encodeURIComponent(halt.id)}/resume`);

    const ada = String.raw`ada@example\.com \(operator:local/[\da-f]{8}\)`;
    const { steps } = await documentOf(project, `skein explain ${halt.id}`);
    const orders = steps
      .filter(({ kind }) => kind !== 'acknowledged')
      .map(({ kind, who }) => `${kind} by ${who}`);
    expect(orders.join(', ')).toMatch(new RegExp(`^halt by ${ada}, resume by ${ada}$`));
    expect(JSON.stringify(await documentOf(project, `skein explain ${id}`))).toMatch(
      new RegExp(ada),
    );
  });

  test('signing out returns to the sign-in screen', async () => {
    await ui.page.locator('button.person').click();
    await ui.press('Sign out');
    await ui.see('Continue to sign in');
    expect(await call('/api/v1/me')).toBe('unauthenticated');
  });

  test('a passkey assertion is valid once, for one request and until revocation, also on loopback', async ({
    onTestFinished,
  }) => {
    const tokens = 'tokens: { ci: { file: t, roles: [operator] } }';
    const server = await startServer({
      yaml: `require-passkey: true\n${tokens}`,
      files: { t: 'the-token-of-the-ci' },
    });
    onTestFinished(() => (vi.restoreAllMocks(), server.close()));
    for (const path of ['', '/code', '/options']) {
      const status = async (headers) =>
        (await ask(`${server.origin}/auth/passkeys${path}`, headers, 'POST')).status;
      expect(await status({})).toBe(401);
      expect(await status({ authorization: 'Bearer the-token-of-the-ci' })).toBe(403);
    }
    await ui.signIn(server.url);
    expect(await call('/api/v1/decide/1', { n: 1 })).toBe('passkey-missing');
    expect(await call('/auth/passkeys/options', { code: '' })).toBe('invalid-code');
    await register(async () => /code (\S+)/.exec(server.log[0])[1]);

    const authorization = `Bearer ${server.url.split('#k=')[1]}`;
    const decide = async (id, n, proof?) => {
      const headers = {
        authorization,
        'content-type': 'application/json',
        ...(proof && { 'skein-passkey': proof }),
      };
      return (
        await ask(
          `${new URL(server.url).origin}/api/v1/decide/${id}`,
          headers,
          'POST',
          JSON.stringify({ n }),
        )
      ).json;
    };
    const prove = async (id, n) =>
      ui.page.evaluate(
        async (options) =>
          JSON.stringify(
            await navigator.credentials.get({
              publicKey: PublicKeyCredential.parseRequestOptionsFromJSON(options),
            }),
          ),
        (await decide(id, n)).publicKey,
      );
    const invalid = { status: 403, code: 'passkey-invalid' };
    expect(await decide(2, 1, await prove(1, 1))).toMatchObject(invalid);
    expect(await decide(1, 2, await prove(1, 1))).toMatchObject(invalid);
    for (const proof of ['{', 'null', '{}']) {
      expect(await decide(1, 1, proof)).toMatchObject(invalid);
    }
    const [late, forged] = [await prove(1, 1), JSON.parse(await prove(1, 1))];
    forged.response.signature = JSON.parse(late).response.signature;
    expect(await decide(1, 1, JSON.stringify(forged))).toMatchObject(invalid);
    const clock = vi.spyOn(Date, 'now').mockReturnValue(Date.now() + 120_000);
    expect(await decide(1, 1, late)).toMatchObject(invalid);
    clock.mockRestore();
    const proof = await prove(1, 1);
    expect([await decide(1, 1, proof), await decide(1, 1, proof)]).toMatchObject([1, invalid]);
    expect(await call('/api/v1/decide/3', { n: 3 })).toBe(2);
    expect(server.decided.map(([, id]) => id)).toEqual(['1', '3']);

    const directory = join(server.home, 'passkeys');
    rmSync(join(directory, readdirSync(directory)[0]));
    expect(await call('/api/v1/decide/4', { n: 4 })).toBe('passkey-missing');
  });
});

describe.skipIf(noChromium)(
  'with Chromium, behind a proxy under a path',
  { timeout: 180_000 },
  () => {
    /** `strays` has the requests that missed the path. */
    async function startProxy(strips: boolean) {
      const state = { url: '', target: '', strays: [] as string[], streams: 0 };
      const proxy = createHttpServer((incoming, response) => {
        if (!/^\/skein(?:\/|$)/.test(incoming.url)) {
          return void (state.strays.push(incoming.url), response.writeHead(204).end());
        }
        const path = strips ? incoming.url.replace(/^\/skein\/?/, '/') : incoming.url;
        const upstream = request(
          state.target + path,
          { method: incoming.method, headers: incoming.headers },
          (answer) => {
            if (response.destroyed) return void answer.destroy(); // the browser has left the page
            if (answer.headers['content-type'] === 'text/event-stream') state.streams += 1;
            pipeline(answer, response.writeHead(answer.statusCode, answer.headers), () => {});
          },
        );
        pipeline(
          incoming,
          upstream.on('error', () => response.destroy()),
          () => {},
        );
      }).listen(0, '127.0.0.1');
      await once(proxy, 'listening');
      afterTest(() => void (proxy.closeAllConnections(), proxy.close()));
      return Object.assign(state, { url: `http://localhost:${proxy.address().port}/skein` });
    }

    test("a token URL without a trailing slash signs in, and the console's reads, streams and actions all work", async () => {
      const [proxy, server] = [await startProxy(true), await startServer()];
      afterTest(() => server.close());
      proxy.target = server.origin;
      const ui = await openConsole(proxy.url + new URL(server.url).hash);
      afterTest(() => ui.close());
      await ui.settled();
      expect(ui.page.url()).toBe(`${proxy.url}/#/inbox`);
      proxy.strays.length = 0; // the browser may have preloaded assets before the slash was added
      await ui.page.reload();
      await ui.goto('/ledger');
      await ui.press('Verify all');
      await ui.see(/Verif(?:ied|ication)/, '.notice');
      expect(await ui.page.evaluate(() => getComputedStyle(document.body).margin)).toBe('0px');
      expect(proxy.strays).toEqual([]);
      expect(proxy.streams > 0).toBe(true);
    });

    test.each([true, false])(
      'OIDC sign-in returns to the path prefix and scopes its cookie to it (the proxy strips the prefix: %s)',
      async (strips) => {
        const proxy = await startProxy(strips);
        const provider = await startProvider(proxy.url);
        const server = await startServer({
          yaml: accessFile(provider.issuer),
          publicUrl: `${proxy.url}/`,
        });
        afterTest(() => (provider.close(), server.close()));
        proxy.target = server.origin;
        expect(server.url).toBe(`${proxy.url}/`);
        const ui = await openConsole(`${proxy.url}#/ledger`);
        afterTest(() => ui.close());
        const follow = (name) => ui.page.getByRole('link', { name, exact: true }).click();
        await follow('Continue to sign in');
        proxy.strays.length = 0;
        await follow('eve');
        await ui.see('sub:eve has no role');
        await ui.context.clearCookies();
        await follow('Try again');
        await follow('ada');
        await ui.see('ada@example.com', 'button.person');
        expect(ui.page.url()).toBe(`${proxy.url}/#/ledger`);
        const cookies = (await ui.context.cookies()).filter(({ name }) => name.includes('skein'));
        expect(cookies).toMatchObject([
          { name: '__Secure-skein-session', path: '/skein/', httpOnly: true },
        ]);
        await ui.page.locator('button.person').click();
        await ui.press('Sign out');
        await ui.see('Continue to sign in');
        expect(proxy.strays.filter((path) => path !== '/favicon.ico')).toEqual([]);
      },
    );
  },
);
