// Tokens, other machines, settings and names.
import { ServerResponse } from 'node:http';
import { join } from 'node:path';
import { afterEach, describe, expect, test, vi } from 'vitest';
import { personFromClaims } from '../../../src/surfaces/http/access/claims.ts';
import { LoginSessions } from '../../../src/surfaces/http/access/sessions.ts';
import { recordedName } from '../../../src/surfaces/http/person.ts';
import { hasOpenssl, issue } from '../../cluster/security/certificates.ts';
import { newHome } from '../../features/fleet/running-fleets.ts';
import { accessFile, ask, startServer } from './access-fixture.ts';

const TOKEN = 'sixteen-characters';
const bearer = (token: string) => ({ authorization: `Bearer ${token}` });
const open = [];
const start = async (options) =>
  open[open.push(await startServer({ env: { SKEIN_API_TOKEN: TOKEN }, ...options })) - 1];
afterEach(async () => {
  vi.useRealTimers();
  await Promise.all(open.splice(0).map((server) => server.close()));
});

test("a program's token has its own name and only its roles", async () => {
  const { origin, decided } = await start({
    yaml: 'tokens: { ci: { file: ci.token, roles: [operator] } }',
    files: { 'ci.token': 'the-token-of-the-ci\n' },
    publicUrl: 'https://skein.example.com',
  });
  const me = await ask(`${origin}/api/v1/me`, bearer('the-token-of-the-ci'));
  expect(me.json).toEqual({ name: 'token:ci', roles: ['operator'], how: 'token', expiresAt: null });
  expect(
    (await ask(`${origin}/api/v1/decide/1`, bearer('the-token-of-the-ci'), 'POST')).status,
  ).toBe(403);
  expect((await ask(`${origin}/api/v1/decide/2`, bearer(TOKEN), 'POST')).status).toBe(200);
  expect(decided).toEqual([['token:api', '2', {}]]);
});

test.each([
  ['skein up', {}, [403, 403]],
  ['skein console', { hasLocalOwner: true, host: '0.0.0.0' }, [403, 403]],
  ['a stated TLS proxy', { publicUrl: 'https://skein.example.com' }, [200, 200]],
])(
  'the API refuses plain HTTP from another machine unless a TLS proxy is declared: %s',
  async (_, options, statuses) => {
    const { origin, server, log } = await start(options);
    server.on('connection', (socket) =>
      Object.defineProperty(socket, 'remoteAddress', { value: '192.0.2.7' }),
    );
    const headers = { ...bearer(TOKEN), 'content-type': 'application/json' };
    const answers = [await ask(`${origin}/api/v1/me`, headers), await ask(`${origin}/`)];
    expect(answers.map(({ status }) => status)).toEqual(statuses);
    if (statuses[0] === 403) expect(answers[0].json.next).toContain('--public-url');
    expect(log).toEqual(options.hasLocalOwner ? [expect.stringContaining('--https-cert')] : []);
  },
);

const ISSUER = 'https://id.invalid';
const oidc = (more: string) =>
  accessFile(ISSUER).replace('client-id: skein', `client-id: skein, ${more}`);
test.each([
  [{ publicUrl: 'http://skein.example.com' }, '--public-url must be an https URL'],
  [{ publicUrl: 'skein.example.com' }, '--public-url must be an https URL'],
  [
    { publicUrl: 'https://ada@example.com/skein' },
    'no login or query, and only a plain path, such as https://example.com/skein',
  ],
  [{ publicUrl: 'https://example.com/a;b' }, 'only a plain path'],
  [{ publicUrl: 'https://example.com/api/skein' }, 'cannot have the path /api/skein'],
  [{ httpsCert: 'a' }, 'go together'],
  [{ httpsCert: 'a', httpsKey: 'b' }, 'needs --public-url'],
  [
    { httpsCert: 'a', httpsKey: 'b', publicUrl: 'https://localhost' },
    '--https-cert: cannot read a (ENOENT)',
  ],
  [
    {
      httpsCert: import.meta.filename,
      httpsKey: import.meta.filename,
      publicUrl: 'https://localhost',
    },
    'not a PEM certificate',
  ],
  [{ file: 'nothing.yaml' }, '--access: cannot read nothing.yaml'],
  [{ yaml: '' }, 'the file must be a mapping'],
  [{ yaml: 'a: [' }, /access\.yaml: .* line 1/],
  [{ yaml: 'require-passkeys: true' }, 'did you mean require-passkey?'],
  [{ yaml: 'require-passkey: yes' }, 'takes true or false, not "yes"'],
  [{ yaml: 'require-passkey: true', publicUrl: 'https://192.0.2.7' }, 'needs a host name'],
  [{ yaml: 'roles: {}' }, 'roles needs oidc'],
  [{ yaml: accessFile(ISSUER) }, 'oidc needs --public-url'],
  [{ yaml: accessFile(ISSUER), env: {} }, 'SKEIN_OIDC_CLIENT_SECRET'],
  [{ yaml: accessFile('http://id.invalid') }, 'oidc.issuer must be an https URL'],
  [{ yaml: accessFile(ISSUER).replace('client-id: skein,', '') }, 'oidc.client-id is missing'],
  [
    { yaml: accessFile(ISSUER).replace('approver', 'admin') },
    'its keys are viewer, operator, approver',
  ],
  [{ yaml: accessFile(ISSUER).replace('[staff]', 'staff') }, 'roles.viewer.groups must be a list'],
  [{ yaml: accessFile(ISSUER).split('roles')[0] }, 'nobody could sign in'],
  [{ yaml: oidc('session-hours: 8.5') }, 'at most 8'],
  [{ yaml: oidc('session-hours: long') }, 'at most 8'],
  [{ yaml: oidc('client-secret: x') }, 'unknown key "client-secret"'],
  [{ yaml: oidc('client-secret-file: x') }, 'oidc.client-secret-file: cannot read'],
  [
    { yaml: 'tokens: { ci: { file: t, roles: [root] } }' },
    'tokens.ci.roles takes viewer or operator or approver',
  ],
  [{ yaml: 'tokens: { ci: { file: t, roles: [viewer] } }', files: { t: 'short' } }, 'at least 16'],
  [
    { yaml: 'tokens: { a: &a { file: t, roles: [viewer] }, b: *a }', files: { t: TOKEN } },
    'token:a and token:b have the same',
  ],
])('an invalid access setting is named in the error: %j', async (options, message) => {
  await expect(startServer(options)).rejects.toThrow(message);
});

describe.skipIf(!hasOpenssl)('with openssl,', () => {
  test('an HTTPS key that does not match the certificate is an error, and a certificate for another host name a warning', async () => {
    const directory = newHome();
    const { tlsCert: httpsCert, tlsKey: httpsKey } = issue(directory, ['server']);
    const options = { httpsCert, httpsKey, publicUrl: 'https://skein.example.com' };
    await expect(startServer({ ...options, httpsKey: join(directory, 'ca.key') })).rejects.toThrow(
      'and its key',
    );
    expect((await start(options)).log).toEqual([
      expect.stringContaining('not valid for skein.example.com'),
    ]);
  });
});

test("a signed-in user's roles come from their OIDC groups, verified email address and subject", () => {
  const none = { groups: [], emails: [], subjects: [] };
  const grants = [
    { ...none, role: 'viewer', subjects: ['7'] },
    { ...none, role: 'operator', groups: ['ops'] },
    { ...none, role: 'approver', emails: ['kim@example.com'] },
  ];
  const email = 'Kim@example.com';
  for (const [subject, sources, name, roles] of [
    ['7', [{}], 'sub:7', ['viewer']],
    [
      '1',
      [{}, { email, email_verified: true, realm: { roles: ['ops'] } }],
      'kim@example.com',
      ['operator', 'approver'],
    ],
    ['1', [{ 'realm.roles': 'ops' }], 'sub:1', ['operator']],
    ['1', [{ realm: null }, { realm: { roles: 'devops' } }], 'sub:1', []],
    ['1', [{ email, email_verified: 'false' }], 'sub:1', []],
    [
      '1',
      [{ email, xms_edov: true, realm: { roles: ['ops'] } }],
      'kim@example.com',
      ['operator', 'approver'],
    ],
    ['1', [{ email, xms_edov: false }], 'sub:1', []],
    ['1', [{ email }, { email_verified: true }], 'sub:1', []],
    ['1', [{ email: '\u212Aim@example.com', email_verified: true }], '%e2%84%aaim@example.com', []],
    ['1', [{ email: 'token:ci@example.com', email_verified: true }], 'sub:1', []],
  ]) {
    expect(personFromClaims(subject, sources, { grants, groupsClaim: 'realm.roles' })).toEqual({
      name,
      roles,
      how: 'oidc',
    });
  }
});

test('user names recorded for auditing are at most 100 printable ASCII characters, and different names stay distinct', () => {
  const texts = [
    'a b',
    'a%20b',
    'rule (x)\n',
    'x'.repeat(200),
    `${'x'.repeat(199)}y`,
    recordedName('x'.repeat(200)),
  ];
  const names = texts.map(recordedName);
  for (const name of names) expect(name).toMatch(/^[!-'*-~]{1,100}$/);
  expect(new Set(names).size).toBe(texts.length);
});

test("a session's streams end when it expires, and a user's oldest session is evicted at the limit", () => {
  vi.useFakeTimers();
  const sessions = new LoginSessions();
  const other = sessions.begin({ name: 'vic' }, 2000);
  const ids = Array.from({ length: 21 }, () => sessions.begin({ name: 'ada' }, 1000));
  expect(ids.map((id) => sessions.find(id) !== null)).toEqual([false, ...Array(20).fill(true)]);
  const stream = new ServerResponse({ method: 'GET' });
  sessions.find(ids[1]).responses.add(stream);
  vi.advanceTimersByTime(999);
  expect(stream.destroyed).toBe(false);
  vi.advanceTimersByTime(1);
  expect(stream.destroyed).toBe(true);
  expect(sessions.find(ids[1])).toBeNull();
  expect(sessions.find(other)?.person.name).toBe('vic');
});

test.each([
  [{ hasLocalOwner: true }, true],
  [{}, undefined],
  [{ hasLocalOwner: true, host: '0.0.0.0' }, undefined],
  [{ hasLocalOwner: true, publicUrl: 'http://localhost:4100' }, undefined],
])(
  "the console's token identifies the local owner only if that is enabled on a loopback-only server (%j: %s)",
  async (options, expected) => {
    const mounts = [
      ({ app, admit }) =>
        void app.get('/person', async (http) => http.json(await admit(http, 'viewer'))),
    ];
    const server = await startServer({ ...options, serve: { mounts } });
    const { json } = await ask(`${server.origin}/person`, {
      authorization: `Bearer ${server.url.split('#k=')[1]}`,
    });
    await server.close();
    expect(json.how).toBe('token');
    expect(json.isLocalOwner).toEqual(expected);
  },
);
