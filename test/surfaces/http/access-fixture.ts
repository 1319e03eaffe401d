// A server with real access control, and a real OpenID provider, both on loopback.
import { generateKeyPairSync } from 'node:crypto';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { createServer, request } from 'node:http';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { Type } from '../../../src/core/protocol/index.ts';
import { processSurface } from '../../../src/surfaces/cli/index.ts';
import { openAccess, serveApi } from '../../../src/surfaces/http/index.ts';
import { route } from '../../../src/surfaces/http/route.ts';
import { ROUTES } from '../../../src/surfaces/http/routes/index.ts';
import { newHome } from '../../features/fleet/running-fleets.ts';

export const SECRET = { SKEIN_OIDC_CLIENT_SECRET: 'a secret of the tests' };
const ACCOUNTS = {
  ada: { email: 'Ada@example.com', email_verified: true, groups: ['support'] },
  vic: { email: 'vic@example.com', email_verified: true, groups: ['staff'] },
  eve: { email: 'ada@example.com', email_verified: false },
};

export const accessFile = (issuer: string, more = '') => `
oidc: { issuer: "${issuer}", client-id: skein, scopes: [email, groups] }
roles:
  viewer: { groups: [staff] }
  operator: { groups: [support] }
  approver: { emails: [ada@example.com] }
${more}`;

/** Its sign-in page has one link for each account. */
export async function startProvider(publicUrl: string) {
  const { default: Provider } = await import('oidc-provider');
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const issuer = `http://127.0.0.1:${server.address().port}`;
  const provider = new Provider(issuer, {
    clients: [
      {
        client_id: 'skein',
        client_secret: SECRET.SKEIN_OIDC_CLIENT_SECRET,
        redirect_uris: [`${publicUrl}/auth/callback`],
      },
    ],
    jwks: {
      keys: [
        generateKeyPairSync('rsa', { modulusLength: 2048 }).privateKey.export({ format: 'jwk' }),
      ],
    },
    cookies: { keys: ['a key of the tests'] },
    claims: { email: ['email', 'email_verified'], groups: ['groups'] },
    pkce: { required: () => true },
    ttl: {
      AccessToken: 3600,
      IdToken: 3600,
      Grant: 3600,
      Interaction: 3600,
      Session: 3600,
      AuthorizationCode: 600,
    },
    features: { devInteractions: { enabled: false } },
    findAccount: (_, sub) => ({ accountId: sub, claims: () => ({ sub, ...ACCOUNTS[sub] }) }),
  });
  const answer = provider.callback();
  const state = {
    issuer,
    isDown: false,
    close: () => (server.closeAllConnections(), server.close()),
  };
  async function serve(incoming, response) {
    if (state.isDown) return void response.destroy();
    if (!incoming.url.startsWith('/interaction/')) return answer(incoming, response);
    const accountId = incoming.url.split('?')[1];
    if (accountId === undefined) {
      const links = Object.keys(ACCOUNTS).map((name) => `<a href="?${name}">${name}</a> `);
      return void response.writeHead(200, { 'content-type': 'text/html' }).end(links.join(''));
    }
    if (accountId === 'cancel') {
      return provider.interactionFinished(incoming, response, { error: 'access_denied' });
    }
    const grant = new provider.Grant({ accountId, clientId: 'skein' });
    grant.addOIDCScope('openid email groups');
    await provider.interactionFinished(incoming, response, {
      login: { accountId },
      consent: { grantId: await grant.save() },
    });
  }
  server.on('request', (incoming, response) => void serve(incoming, response));
  return state;
}

/**
 * `yaml` is the access file, and `files` lie beside it. `POST /decide/:id` stands for any route of
 * an approver.
 */
export async function startServer({ yaml = null, files = {}, serve = {}, ...options } = {}) {
  const cwd = newHome();
  const home = join(cwd, '.skein');
  for (const [name, content] of Object.entries({ ...files, 'access.yaml': yaml ?? '' })) {
    writeFileSync(join(cwd, name), content);
  }
  const log: string[] = [];
  const decided: unknown[] = [];
  const decide = route({
    id: 'decide',
    method: 'POST',
    path: '/decide/:id',
    summary: '',
    role: 'approver',
    params: Type.Object({ id: Type.String() }),
    body: Type.Unknown(),
    response: Type.Unknown(),
    handle: ({ person, params, body }) => decided.push([person.name, params.id, body]),
  });
  const file = yaml === null ? null : join(cwd, 'access.yaml');
  const place = { home, host: '127.0.0.1' };
  const access = await openAccess({
    ...place,
    env: SECRET,
    file,
    log: (line) => log.push(line),
    ...options,
  });
  const surface = { ...processSurface(), cwd };
  const served = await serveApi({
    ...place,
    surface,
    port: 0,
    access,
    routes: [...ROUTES, decide],
    ...serve,
  });
  return { ...served, home, log, decided };
}

/** Unlike `fetch`, it can send any Host header. */
export async function ask(url: string, headers = {}, method = 'GET', body?: string) {
  const outgoing = request(url, { method, headers, agent: false }).end(body);
  const [response] = await once(outgoing, 'response');
  const answer = await text(response);
  const json = response.headers['content-type']?.includes('json') ? JSON.parse(answer) : null;
  return { status: response.statusCode, headers: response.headers, text: answer, json };
}
