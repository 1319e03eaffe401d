// A token enrols a key, and the key then admits itself.
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { partitionDirectory } from '../../../../src/features/fleet/index.ts';
import { KeyChange, KeyState } from '../../../../src/features/fleet/keys/key-state.ts';
import { SigningKey } from '../../../../src/features/fleet/keys/signing-key.ts';
import { fleet } from '../../../../src/entry/index.ts';
import { startApi } from '../../../surfaces/http/fixture.ts';
import { newHome, opened } from '../running-fleets.ts';
import { command, idle, PATIENT, SAFE, Switch, Vote } from './meshes.ts';
import { LONG_LEASE, rawClient, remote } from './remote-members.ts';

const edge = fleet({ name: 'edge', agents: [idle] });
const HOUR = 3_600_000;

async function start(scope = {}) {
  const api = await startApi({ fleets: [edge] });
  onTestFinished(() => api.close());
  const [app] = api.fleets;
  const create = async (more) =>
    (
      await api.post('/fleets/edge/members/tokens', {
        members: ['kiosk-*'],
        contracts: ['switch'],
        ...LONG_LEASE,
        ...more,
      })
    ).body;
  await app.mesh.members();
  const created = await create(scope);
  const key = join(newHome(), 'kiosk.key');
  const kiosk = (more = {}) =>
    remote({
      url: api.origin,
      token: created.token,
      members: ['kiosk-7'],
      key,
      actions: [Switch],
      commit() {},
      ...more,
    });
  const directory = partitionDirectory(api.home, 'edge', 0);
  const replaceSecret = () => rmSync(join(directory, 'user-tokens.key'));
  return { api, app, create, key, kiosk, directory, replaceSecret, ...created };
}

/**
 * Enrols a kiosk with a token whose `limit` ends soon. If the machine is too slow for that, it
 * starts again with more time.
 */
async function enrolBriefly(limit, scope = {}, ms = 3000) {
  const started = await start({ ...scope, [limit]: ms });
  try {
    return { ...started, ...(await started.kiosk()) };
  } catch (error) {
    if (Date.now() < started.expiresAt) throw error;
    return enrolBriefly(limit, scope, 2 * ms);
  }
}

const otherKey = () => ({ key: join(newHome(), 'other.key') });
const refusal = (joining) =>
  joining.then(
    () => 'joined',
    ({ code }) => code,
  );

test('an expired member token registers no new signing key, but the keys that it registered stay valid until revoked', async () => {
  const { api, app, key, kiosk, token, expiresAt, joined, errors } = await enrolBriefly('ttlMs', {
    grantMs: HOUR,
  });
  await expect.poll(() => Date.now(), PATIENT).toBeGreaterThan(expiresAt);
  expect(await refusal(kiosk(otherKey()))).toBe('token-expired');
  expect(await refusal(kiosk({ members: ['kiosk-7', 'kiosk-8'] }))).toBe('token-expired');
  expect(await refusal(kiosk({ offers: [Vote], answer: () => 'yes' }))).toBe('forbidden');
  const keyless = await rawClient(api.origin);
  await keyless.admit(token);
  keyless.send({ type: 'join', members: ['kiosk-9'] });
  expect((await keyless.next('error')).message).toBe(
    'the token has expired, and this key is not enrolled as kiosk-9',
  );
  expect((await app.mesh.act(Switch, { version: 1 }, SAFE)).counts.committed).toBe(1);
  expect(errors).toEqual([]);

  await joined.leave();
  await (await SigningKey.open(key)).rotate();
  await kiosk();
  await app.mesh.revoke(['kiosk-7']);
  expect(await refusal(kiosk())).toBe('key-revoked');
  expect(await refusal(kiosk({ ...otherKey(), members: ['kiosk-8'] }))).toBe('token-expired');
});

test.each(['ttlMs', 'grantMs'])(
  "a member's permission to join expires after its token's %s, and a new token renews it",
  async (limit) => {
    const { kiosk, create, replaceSecret, expiresAt, joined } = await enrolBriefly(limit);
    replaceSecret();
    await expect.poll(() => !joined.isConnected && Date.now() > expiresAt, PATIENT).toBe(true);
    await joined.leave();
    expect(await refusal(kiosk())).toBe('token-expired');
    await (await kiosk({ token: (await create()).token })).joined.leave();
    expect(await refusal(kiosk())).toBe('joined');
  },
);

test.each(['id', 'token'])(
  "a member token from before the fleet's secret changed can be revoked by its %s, which locks out its members",
  async (field) => {
    const started = await start();
    const { app, kiosk, create, replaceSecret } = started;
    const { token: unused } = await create();
    await (await kiosk()).joined.leave();
    replaceSecret();
    const { errors } = await kiosk({ token: unused });
    await expect(app.mesh.revoke([unused])).rejects.toThrow('has enrolled no key');
    await app.mesh.revoke([started[field]]);
    await expect.poll(() => errors, PATIENT).toContain('unauthenticated');
    await expect(kiosk()).rejects.toThrow('the token is revoked');
  },
);

test('a registered member key with no stored permissions gets them when it joins, and keeps them after a restore', async () => {
  const { api, app, kiosk, directory } = await start();
  const { joined } = await kiosk();
  await joined.leave();
  await app.close();
  const file = join(directory, 'member-keys.jsonl');
  writeFileSync(
    file,
    `${JSON.stringify([['name/kiosk-7', { key: joined.publicKey, since: 1, issuedAt: 1 }]])}\n`,
  );
  await opened(edge, { home: api.home });
  await (await kiosk()).joined.leave();
  expect(readFileSync(file, 'utf8')).not.toContain('skein_member');
  const backup = join(newHome(), 'edge.backup');
  const home = join(newHome(), 'restored');
  expect((await command(api.home, 'backup', backup)).code).toBe(0);
  expect((await command(home, 'restore', backup)).code).toBe(0);
  expect((await command(home, 'forget', '--none')).code).toBe(0);
  const restored = await startApi({ fleets: [edge], home });
  onTestFinished(() => restored.close());
  await kiosk({ url: restored.origin });
  expect((await restored.fleets[0].mesh.act(Switch, { version: 1 }, SAFE)).counts.committed).toBe(
    1,
  );
});

test('a member with a registered key joins without a token, but only if it proves that it holds the private key', async () => {
  const { api, kiosk } = await start();
  await expect(kiosk({ token: undefined })).rejects.toThrow(
    'no token was given, and the key is not enrolled',
  );
  await (await kiosk()).joined.leave();
  const { joined } = await kiosk({ token: undefined });
  const client = await rawClient(api.origin);
  client.send({ type: 'admit', keys: [joined.publicKey] });
  await client.next('admitted');
  client.send({ type: 'ping', sent: 0, roundTripMs: 1 });
  await client.next('pong');
  client.send({ type: 'join', members: ['kiosk-7'] });
  expect((await client.next('error')).code).toBe('unauthenticated');
  expect(joined.isConnected).toBe(true);
  await opened(fleet({ name: 'other', agents: [idle] }), { home: api.home });
  await expect(kiosk({ token: undefined })).rejects.toThrow('several fleets');
});

test('a member token can grant access for longer than its own lifetime (grantMs), but not for less', async () => {
  const { app } = await start();
  const { out } = await command(
    app.home,
    ...'mesh token kiosk-* --contract switch --ttl 1h --grant 365d'.split(' '),
  );
  const { expiresAt, grantExpiresAt } = JSON.parse(out);
  expect(grantExpiresAt - expiresAt).toBe((365 * 24 - 1) * HOUR);
  expect((await command(app.home, 'mesh', 'token', 'a', '--grant', '1h')).code).toBe(0);
  await expect(app.createMemberToken({ members: ['a'], ttlMs: 2, grantMs: 1 })).rejects.toThrow(
    'at least as long',
  );
  for (const grantMs of [0, '1d', Infinity]) {
    await expect(app.createMemberToken({ members: ['a'], grantMs })).rejects.toThrow('grantMs');
  }
});

test('a member counts as enrolled only while it has a stored, unrevoked key and an unexpired permission to join', () => {
  const state = new KeyState();
  const change = new KeyChange(state, 1);
  const enrol = (name, id, expiresAt, isTemporary = false) => {
    const enrolment = {
      grant: { id, expiresAt },
      tokenHash: id,
      actions: [],
      offers: [],
      labels: {},
    };
    change.register(
      { key: `key-${name}`, earlier: [], isTemporary },
      [name],
      0,
      new Map(),
      enrolment,
    );
  };
  const groups = (now) => state.enrolled(now).map(({ names }) => [...names].join(''));
  enrol('a', 'token:0', 5);
  enrol('a', 'token:1', 10);
  enrol('b', 'token:1', 10);
  enrol('c', 'token:2', 20);
  enrol('d', 'token:2', 20, true);
  change.rotate({ key: 'next', earlier: ['key-b'], isTemporary: false });
  change.pruneEnrolments();
  expect(state.enrolments.rows.size).toBe(2);
  expect(groups(1)).toEqual(['ab', 'c']);
  expect(groups(10)).toEqual(['c']);
  const revocation = new KeyChange(state, 2);
  revocation.revoke(['b', 'token:2']);
  expect(groups(2)).toEqual(['a']);
  revocation.undo();
  expect(groups(2)).toEqual(['ab', 'c']);
});
