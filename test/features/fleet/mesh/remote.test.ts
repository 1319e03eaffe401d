// Members that join a real fleet over WebSocket.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { get } from 'node:http';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { runInNewContext } from 'node:vm';
import { buildSync } from 'esbuild';
import { expect, onTestFinished, test, vi } from 'vitest';
import { WebSocket as NodeSocket } from 'ws';
import { createClient } from '../../../../src/entry/client.ts';
import { partitionDirectory } from '../../../../src/features/fleet/index.ts';
import { connectFleet, fleet } from '../../../../src/entry/index.ts';
import { connectMember } from '../../../../src/entry/member.ts';
import { followHalts } from '../../../../src/platform/index.ts';
import { openAccess } from '../../../../src/surfaces/http/index.ts';
import { hasOpenssl, issue } from '../../../cluster/security/certificates.ts';
import { eventually } from '../../../support/poll.ts';
import { startApi } from '../../../surfaces/http/fixture.ts';
import { newHome } from '../running-fleets.ts';
import {
  command,
  idle,
  outcomes,
  PATIENT,
  recorder,
  SAFE,
  Switch,
  terminalCommand,
  Vote,
} from './meshes.ts';
import { LONG_LEASE, rawClient, remote, startLink } from './remote-members.ts';

const ENTRY = join(import.meta.dirname, '../../../../src/entry/member.ts');
const edge = (more = {}) => fleet({ name: 'edge', agents: [idle], ...more });
const untilAborted = (signal) => once(signal, 'abort').then(() => 'too late');

async function start({ definition = edge(), ...options } = {}) {
  const api = await startApi({ fleets: [definition], ...options });
  onTestFinished(() => api.close());
  const [app] = api.fleets;
  const tokenFor = async (scope = {}) =>
    (await app.createMemberToken({ members: ['*'], ...LONG_LEASE, ...scope })).token;
  const joinedMembers = async () =>
    (await app.mesh.members()).filter(({ kind }) => kind === 'joined');
  return { api, app, url: api.origin, token: await tokenFor(), tokenFor, joinedMembers };
}

async function accessWith(options, yaml = '') {
  const home = newHome();
  writeFileSync(join(home, 'access.yaml'), yaml);
  return openAccess({
    home,
    env: {},
    host: '127.0.0.1',
    file: yaml ? join(home, 'access.yaml') : null,
    ...options,
  });
}

test('remote members can act, answer and report spending, given contracts or type names', async () => {
  const { app, url, token, joinedMembers } = await start({
    definition: edge({ budget: { usd: 1 } }),
  });
  const { calls, handlers } = recorder((_payload, { spend }) => (spend({ usd: 0.25 }), 'ready'));
  const answer = (_payload, { member, spend }) => (spend({ tokens: 3 }), member);
  await remote({
    url,
    token,
    members: ['a', 'b'],
    labels: { zone: 'eu' },
    actions: [Switch],
    offers: [Vote],
    answer,
    ...handlers,
  });
  const { joined } = await remote({
    url,
    token,
    members: ['c'],
    actions: [Switch.type],
    offers: [Vote.type],
    answer,
    ...handlers,
  });
  expect(await joinedMembers()).toMatchObject([
    { labels: { zone: 'eu' } },
    {},
    { name: 'c', roundTripMs: expect.any(Number) },
  ]);

  expect(outcomes(await app.mesh.act(Switch, { version: 1 }, SAFE))).toEqual({
    a: 'committed',
    b: 'committed',
    c: 'committed',
  });
  expect((await app.mesh.gather(Vote, {})).answers.map(({ value }) => value).toSorted()).toEqual([
    'a',
    'b',
    'c',
  ]);
  expect((await app.status()).budget.total).toEqual({ usd: 0.75, tokens: 9 });
  calls.length = 0;
  expect(await app.mesh.act(Switch, { version: 2 }, SAFE)).toMatchObject({
    decision: 'abort',
    reason: expect.stringContaining('budget'),
  });
  await eventually(
    () => expect(calls.toSorted()).toEqual(['abort a ready', 'abort b ready', 'abort c ready']),
    PATIENT,
  );

  await joined.leave();
  await eventually(async () => expect(await joinedMembers()).toHaveLength(2), PATIENT);
  expect((await app.mesh.status()).sectors[0].lost).toBe(0);
});

test('among many members on one connection, those whose commit throws or rejects fail alone', async () => {
  const { app, url, token } = await start();
  const members = Array.from({ length: 300 }, (_, i) => `m${i}`);
  const commit = (_payload, _prepared, { member, conflict }) =>
    member === 'm1' ? conflict('stale') : member === 'm2' && Promise.reject(new Error('late'));
  await remote({ url, token, members, actions: [Switch], commit });
  const result = await app.mesh.act(Switch, { version: 1 }, SAFE);
  expect(result.counts).toMatchObject({ committed: 298, failed: 2 });
  expect(
    result.members.filter(({ outcome }) => outcome === 'failed').map(({ reason }) => reason),
  ).toEqual(['stale', 'late']);
  expect((await app.mesh.status()).conflicts).toMatchObject([{ member: 'm1' }]);
});

test('a bundle for browsers needs only the APIs of the web', async () => {
  const { app, url, token } = await start();
  const how = {
    entryPoints: [ENTRY],
    bundle: true,
    minify: true,
    write: false,
    platform: 'browser',
    globalName: 'skein',
  } as const;
  const [{ text }] = buildSync(how).outputFiles;
  expect(text.length).toBeLessThan(40_000);
  const timers = { setTimeout, clearTimeout, setInterval, clearInterval, queueMicrotask };
  const program = `${text}; skein.connectMember({ url, token, members: ['page'], offers: ['${Vote.type}'], answer: () => 'yes' })`;
  const joined = await runInNewContext(program, {
    WebSocket,
    URL,
    AbortController,
    TextEncoder,
    atob,
    btoa,
    performance,
    crypto,
    ...timers,
    url,
    token,
  });
  expect((await app.mesh.gather(Vote, {})).answers).toMatchObject([
    { member: 'page', value: 'yes' },
  ]);
  await joined.leave();
});

test.skipIf(!hasOpenssl)(
  'with openssl, a member whose clock is hours off and jumps commits at the target time over TLS',
  async () => {
    const { tlsCa, tlsCert, tlsKey } = issue(newHome(), ['server']);
    const access = await accessWith({
      publicUrl: 'https://localhost',
      httpsCert: tlsCert,
      httpsKey: tlsKey,
    });
    const { app, url, token, joinedMembers } = await start({ access });
    const options = {
      url,
      token,
      members: ['device'],
      key: join(newHome(), 'device.key'),
      actions: [Switch.type],
    };
    await expect(connectMember({ ...options, commit() {}, timeoutMs: 500 })).rejects.toMatchObject({
      code: 'not-running',
    });

    const program = `const now = Date.now;
let errorMs = -5 * 3_600_000;
Date.now = () => now() + errorMs;
const { connectMember } = await import(${JSON.stringify(ENTRY)});
await connectMember({ ...${JSON.stringify(options)}, prepare: () => void (errorMs += 9 * 3_600_000), commit: () => console.log(now()) });
console.log('joined');`;
    const env = { NODE_EXTRA_CA_CERTS: tlsCa };
    const child = spawn(process.execPath, ['--input-type=module', '-e', program], {
      env,
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    onTestFinished(() => void child.kill());
    const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
    expect((await lines.next()).value).toBe('joined');
    const [{ clockOffsetMs, clockBoundMs }] = await joinedMembers();
    expect(Math.abs(clockOffsetMs + 5 * 3_600_000)).toBeLessThan(clockBoundMs + 1_000);

    const { at, members } = await app.mesh.act(Switch, { version: 1 }, SAFE);
    expect(members).toMatchObject([{ outcome: 'committed' }]);
    // Both readings of the wall clock are rounded to a millisecond, and the mesh's clock may differ
    // from it by two.
    expect(Number((await lines.next()).value)).toBeGreaterThanOrEqual(
      at - members[0].clockBoundMs - 4,
    );
  },
);

test("the first action's target time already allows for a high-latency member, but only if the quorum needs that member", async () => {
  const { app, url, token, joinedMembers } = await start();
  const { calls, handlers } = recorder();
  await remote({ url, token, members: ['near'], actions: [Switch], ...handlers });
  await remote({
    url: (await startLink(url, 1_200)).url,
    token,
    members: ['far'],
    actions: [Switch],
    timeoutMs: 60_000,
    ...handlers,
  });
  expect((await joinedMembers())[0].roundTripMs).toBeGreaterThan(2_300);
  const act = async (quorum) =>
    outcomes(await app.mesh.act(Switch, { version: 1 }, { quorum, marginMs: 800 }));
  expect(await act(1)).toEqual({ far: 'committed', near: 'committed' });
  expect(await act(0.5)).toEqual({ far: 'missed', near: 'committed' });
  await eventually(() => expect(calls).toContain('abort far routes-1'), PATIENT);
}, 90_000);

test('a result does not wait for members that fall silent before or after their vote', async () => {
  const { app, url, token } = await start();
  const commit = (_payload, _prepared, { member, signal }) =>
    member === 'stuck' && untilAborted(signal);
  await remote({ url, token, members: ['good', 'stuck'], actions: [Switch], commit });
  await (await rawClient(url)).join(token, { members: ['mute'], actions: [Switch.type] });
  const { members } = await app.mesh.act(
    Switch,
    { version: 1 },
    { quorum: 0.3, marginMs: 1000, timeoutMs: 600_000 },
  );
  expect(members).toMatchObject([
    { name: 'good', outcome: 'committed' },
    { name: 'mute', outcome: 'missed' },
    {
      name: 'stuck',
      outcome: 'unknown',
      reason: 'it had not reported when the quorum had committed',
    },
  ]);
});

test("a halt stops a member's pending commit and its running answer", async () => {
  const { app, url, token } = await start();
  const { calls, handlers } = recorder((_payload, ctx) => void contexts.push(ctx));
  const contexts = [];
  const answer = (_payload, ctx) => (contexts.push(ctx), untilAborted(ctx.signal));
  await remote({
    url,
    token,
    members: ['a'],
    actions: [Switch],
    offers: [Vote],
    answer,
    ...handlers,
  });
  const acting = app.mesh.act(Switch, { version: 1 }, { marginMs: 30_000 });
  const gathering = app.mesh.gather(Vote, {}).then((result) => result);
  await eventually(() => expect(contexts.filter(({ at }) => at !== null)).toHaveLength(2), PATIENT);
  const uncertain = {
    code: 0,
    out: expect.stringContaining('a remote member that is cut off may work for another 1'),
  };
  expect(await command(app.home, 'halt', 'agent:edge/a')).toMatchObject(uncertain);
  expect(outcomes(await acting)).toEqual({ a: 'aborted' });
  expect((await gathering).failures).toMatchObject([
    { member: 'a', error: expect.stringContaining('HALTED') },
  ]);
  await eventually(
    () => expect(contexts.map(({ signal }) => signal.aborted)).toEqual([true, true]),
    PATIENT,
  );
  expect(calls).toEqual(['abort a undefined']);
  for (const target of ['fleet/edge', 'all']) {
    expect(await command(app.home, 'halt', target)).toMatchObject(uncertain);
  }
  expect((await command(app.home, 'halt', 'agent:edge/idle')).out).not.toContain('cut off');
});

test('skein halt warns that disconnected remote members of a machine that follows the halt file may still be working', async () => {
  const { app, url, token } = await start();
  await remote({ url, token, members: ['a'] });
  const [served, stop, leased] = [newHome(), new AbortController(), Promise.withResolvers()];
  const onChange = (why) => void (why === null && leased.resolve());
  const following = followHalts({
    home: app.home,
    place: { home: served },
    clockBoundMs: Infinity,
    signal: stop.signal,
    onChange,
  });
  onTestFinished(() => (stop.abort(), following));
  await leased.promise;
  expect((await command(served, 'halt', 'all')).out).toContain(
    'a remote member that is cut off may work',
  );
});

test('a disconnected member aborts its work when its lease expires, then rejoins', async () => {
  const { app, url, tokenFor, joinedMembers } = await start();
  const link = await startLink(url);
  const contexts = [];
  const { calls, handlers } = recorder((_payload, ctx) => void contexts.push(ctx));
  const answer = (_payload, ctx) => (contexts.push(ctx), untilAborted(ctx.signal));
  const token = await tokenFor({ leaseMs: 3_000 });
  const { joined, errors } = await remote({
    url: link.url,
    token,
    members: ['a'],
    actions: [Switch],
    offers: [Vote],
    answer,
    ...handlers,
  });
  const acting = app.mesh.act(Switch, { version: 1 }, { marginMs: 30_000 });
  const gathering = app.mesh.gather(Vote, {}).then((result) => result);
  await eventually(() => expect(contexts.filter(({ at }) => at !== null)).toHaveLength(2), PATIENT);
  link.isDown = true;
  link.silence();
  expect(outcomes(await acting)).toEqual({ a: 'unknown' });
  expect((await gathering).failures).toHaveLength(1);
  await eventually(() => expect(errors[0]).toBe('lease-ended'), PATIENT);
  expect(contexts.map(({ signal }) => signal.aborted)).toEqual([true, true]);
  expect(calls).toEqual(['abort a undefined']);
  expect(await joinedMembers()).toEqual([]);
  link.isDown = false;
  await eventually(() => expect(joined.isConnected).toBe(true), PATIENT);
}, 60_000);

test('a member that reconnects commits a decided action once and resends its spending', async () => {
  const { app, url, token, joinedMembers } = await start({
    definition: edge({ budget: { usd: 1 } }),
  });
  const link = await startLink(url);
  let context;
  const { calls, handlers } = recorder((_payload, ctx) => void (context = ctx));
  await remote({ url: [link.url, url], token, members: ['a'], actions: [Switch], ...handlers });
  const act = () =>
    app.mesh.act(Switch, { version: 1 }, { marginMs: 3_000, idempotencyKey: 'once' });
  const acting = act();
  await eventually(() => expect(context.at).not.toBeNull(), PATIENT);
  link.silence();
  context.spend({ usd: 0.5 });
  await Promise.resolve();
  link.cutClients();
  expect(outcomes(await acting)).toEqual({ a: 'unknown' });
  await eventually(async () => {
    expect(calls.length).toBe(1);
    expect((await joinedMembers()).length).toBe(1);
  }, PATIENT);
  await act();
  expect(calls).toEqual(['commit a undefined']);
  await eventually(async () => expect((await app.status()).budget.total.usd).toBe(0.5), PATIENT);
});

test('a member does not repeat an action for a fleet that has forgotten it', async () => {
  const [first, second] = [await start(), await start()];
  const link = await startLink(first.url);
  const { calls, handlers } = recorder();
  const tokens = [first.token, second.token];
  await remote({
    url: [link.url, second.url],
    token: () => tokens.shift(),
    members: ['a'],
    actions: [Switch],
    ...handlers,
  });
  const act = ({ app }) =>
    app.mesh.act(Switch, { version: 1 }, { ...SAFE, idempotencyKey: 'once' });
  await act(first);
  link.cutClients();
  await eventually(async () => expect(await second.joinedMembers()).toHaveLength(1), PATIENT);
  expect((await act(second)).members).toMatchObject([
    { outcome: 'failed', reason: 'it may have already committed once' },
  ]);
  expect(calls).toHaveLength(1);
});

test.each(['a file', 'an object'])(
  'a restarted member whose key is in %s does not repeat an action',
  async (kind) => {
    const [items, file] = [new Map(), join(newHome(), 'a.key')];
    const key =
      kind === 'a file'
        ? file
        : { getItem: (name) => items.get(name), setItem: (name, value) => items.set(name, value) };
    const log = () =>
      key === file ? readFileSync(`${file}.commits`, 'utf8') : items.get('skein-member-commits');
    // The log is one entry short of its limit, and ends with a torn write.
    const earlier = `${Array.from({ length: 9_999 }, (_, i) => `${String(i).padStart(16, '0')} ${'0'.repeat(16)}\n`).join('')}abc`;
    if (key === file) writeFileSync(`${file}.commits`, earlier);
    else items.set('skein-member-commits', earlier);
    const seen = [];
    const actInNewFleet = async (...ids) => {
      const { app, url, token } = await start();
      const { joined } = await remote({
        url,
        token,
        key,
        members: ['a'],
        actions: [Switch],
        commit: () => seen.push(log()),
      });
      const results = [];
      for (const idempotencyKey of ids) {
        results.push(await app.mesh.act(Switch, { version: 1 }, { ...SAFE, idempotencyKey }));
      }
      await joined.leave();
      return results.map(({ members: [{ outcome }] }) => outcome);
    };
    expect(await actInNewFleet('one', 'two')).toEqual(['committed', 'committed']);
    // Each entry was stored before its commit began, and the log is bounded.
    expect(seen.map(({ length }) => length)).toEqual(
      key === file ? [340_003, 34] : [340_000, 340_000],
    );
    expect(await actInNewFleet('one', 'two', 'three')).toEqual(['failed', 'failed', 'committed']);
    expect(seen).toHaveLength(3);
  },
);

test('a member that cannot store the id of an action does not commit it', async () => {
  const { app, url, token } = await start();
  const [key, { calls, handlers }] = [join(newHome(), 'a.key'), recorder()];
  await remote({ url, token, key, members: ['a'], actions: [Switch], ...handlers });
  mkdirSync(`${key}.commits`);
  const { members } = await app.mesh.act(Switch, { version: 1 }, SAFE);
  expect(members).toMatchObject([
    { outcome: 'failed', reason: expect.stringContaining("cannot store the action's id") },
  ]);
  expect(calls).toEqual(['abort a routes-1']);
});

test('a member commits once if a fleet that lost its state resends a pending action', async () => {
  const [first, second] = [await start(), await start()];
  const link = await startLink(first.url);
  const contexts = [];
  const { calls, handlers } = recorder((_payload, ctx) => void contexts.push(ctx));
  const tokens = [first.token, second.token];
  await remote({
    url: [link.url, second.url],
    token: () => tokens.shift(),
    members: ['a'],
    actions: [Switch],
    ...handlers,
  });
  const act = ({ app }) =>
    app.mesh.act(Switch, { version: 1 }, { marginMs: 3_000, idempotencyKey: 'once' });
  void act(first).catch(() => {});
  await eventually(() => expect(contexts[0].at).not.toBeNull(), PATIENT);
  link.cutClients();
  await eventually(async () => expect(await second.joinedMembers()).toHaveLength(1), PATIENT);
  expect((await act(second)).counts.committed).toBe(0);
  await eventually(
    () => expect(calls.filter((call) => call.startsWith('commit'))).toHaveLength(1),
    PATIENT,
  );
});

test('revoking a token, or its id, ends its connections and no others', async () => {
  const { app, url, token, joinedMembers } = await start();
  const create = () => app.createMemberToken({ members: ['*'], ...LONG_LEASE });
  const [byId, byToken, key] = [await create(), await create(), join(newHome(), 'a.key')];
  const revoked = [
    await remote({ url, token: byId.token, key, members: ['a'] }),
    await remote({ url, token: byToken.token, members: ['b'] }),
  ];
  await remote({ url, token, members: ['c'] });
  for (const wrong of [byId.id.slice(0, -1), `${byToken.token}AAAA`]) {
    await expect(app.mesh.revoke([byId.id, wrong])).rejects.toMatchObject({ code: 'not-found' });
  }
  expect(await joinedMembers()).toHaveLength(3);

  expect((await command(app.home, 'mesh', 'revoke', byId.id)).code).toBe(0);
  expect(await app.mesh.revoke([byToken.token])).toMatchObject([{ key: byToken.id }]);
  expect(await joinedMembers()).toMatchObject([{ name: 'c' }]);
  await eventually(
    () =>
      expect(revoked.map(({ errors }) => errors[0])).toEqual([
        'unauthenticated',
        'unauthenticated',
      ]),
    PATIENT,
  );
  await expect(connectMember({ url, token: byId.token, members: ['d'] })).rejects.toThrow(
    'the token is revoked',
  );
  await remote({ url, token, key, members: ['a'] });
});

test('member tokens can be created by the library, the API and the CLI, and permit only what they list', async () => {
  const { api, app, url, tokenFor, joinedMembers } = await start();
  const scope = { members: ['door', 'sensor-*'], contracts: ['vote'], labels: { site: 'a' } };
  const makers = [
    await connectFleet({ home: api.home }),
    createClient({ url, fleet: 'edge', token: api.token }),
  ];
  const flags = [
    '--contract',
    'vote',
    '--label',
    'site=a',
    '--ttl',
    '30d',
    '--lease',
    '1m',
    '--json',
  ];
  const created = [
    ...(await Promise.all(makers.map((maker) => maker.createMemberToken(scope)))),
    JSON.parse((await command(app.home, 'mesh', 'token', 'door', 'sensor-*', ...flags)).out),
  ];
  const offer = { url, offers: [Vote], answer: () => 'yes' };
  for (const [i, { token }] of created.entries()) {
    await remote({ ...offer, token, members: [`sensor-${i}`] });
    for (const more of [
      { members: ['door2'] },
      { labels: { site: 'b' } },
      { labels: { x: 'y' } },
      { actions: [Switch], commit() {}, key: join(newHome(), 'door.key') },
    ]) {
      await expect(
        connectMember({ ...offer, token, members: ['door'], ...more }),
      ).rejects.toMatchObject({ code: 'forbidden' });
    }
  }
  expect((await joinedMembers()).map(({ labels }) => labels.site)).toEqual(['a', 'a', 'a']);

  const token = await tokenFor();
  const userToken = (await app.createUserToken({ user: 'ann', contracts: ['tick'] })).token;
  for (const [wrong, code] of [
    [{ token: api.token }, 'unauthenticated'],
    [{ token: userToken.replace('skein_user', 'skein_member') }, 'unauthenticated'],
    [{ members: ['idle'] }, 'name-taken'],
    [{ labels: { $agent: 'idle' } }, 'invalid-line'],
  ]) {
    await expect(
      connectMember({ ...offer, token, members: ['x'], ...wrong }),
    ).rejects.toMatchObject({ code });
  }
  for (const bearer of [token, token.replace('skein_member', 'skein_user')]) {
    const how = { headers: { authorization: `Bearer ${bearer}` } };
    expect(
      (await api.post('/fleets/edge/messages', { contract: 'tick', data: {} }, how)).status,
    ).toBe(401);
  }
  expect(
    (await api.post('/fleets/edge/members/tokens', { members: ['*'] }, { as: 'viewer' })).status,
  ).toBe(403);
  await expect(app.createMemberToken({ members: ['a*b'] })).rejects.toThrow('a prefix such as');

  rmSync(join(partitionDirectory(api.home, 'edge', 0), 'user-tokens.key'));
  await expect(connectMember({ ...offer, token, members: ['x'] })).rejects.toMatchObject({
    code: 'unauthenticated',
  });
});

test('a member is disconnected when its token expires, and rejoins with a new token', async () => {
  const { url, tokenFor } = await start();
  const issued = [];
  const token = async () => (
    issued.push(await tokenFor(issued.length === 0 ? { ttlMs: 3_000 } : {})),
    issued.at(-1)
  );
  const member = { url, members: ['a'], offers: [Vote], answer: () => 'yes' };
  const { joined } = await remote({ ...member, token });
  await eventually(() => {
    expect(issued.length).toBe(2);
    expect(joined.isConnected).toBe(true);
  }, PATIENT);
  await eventually(
    () =>
      expect(
        connectMember({ ...member, members: ['idle'], token: issued[0] }),
      ).rejects.toMatchObject({ code: 'token-expired' }),
    PATIENT,
  );
});

test('a remote client cannot send internal messages, report for others or skip admission', async () => {
  const { app, url, token, joinedMembers } = await start({
    definition: edge({ budget: { usd: 1 } }),
  });
  const hello = { type: 'hello', version: 1, host: 'x' };
  for (const line of [hello, { type: 'frame', frame: {} }, { type: 'admit', token }, 'not JSON']) {
    const client = await rawClient(url);
    await client.admit(token);
    client.send(line);
    expect((await client.next('error')).code).toBe('invalid-line');
    await client.closed;
  }
  for (const first of [
    hello,
    { type: 'join', members: ['a'] },
    `${JSON.stringify({ type: 'admit', token })}\n{}`,
  ]) {
    const client = await rawClient(url);
    client.send(first);
    expect((await client.next('error')).code).toBe('invalid-line');
  }
  const large = await rawClient(url);
  large.send('x'.repeat(100_000));
  await large.closed;
  expect(await joinedMembers()).toEqual([]);

  const client = await rawClient(url);
  await client.join(token, { members: ['a'], offers: [Vote.type] });
  const gathering = app.mesh.gather(Vote, {}).then((result) => result);
  const { id, ticket, calls } = await client.next('ask');
  for (const wrong of [{ id: 'another' }, { ticket: undefined }, { ticket: `9${ticket}` }]) {
    client.send({ type: 'spend', id, ticket, key: 'k', usd: 5, ...wrong });
    expect(await client.next('error')).toMatchObject({ code: 'invalid-spend', key: 'k' });
  }
  client.send({ type: 'answer', call: calls[0].call, value: 'yes' });
  expect((await gathering).reached).toBe(true);
  expect((await app.status()).budget.total.usd).toBe(0);
});

test('a client that does not read is disconnected', async () => {
  const { app, url, token, joinedMembers } = await start();
  const socket = new NodeSocket(`${url}/api/v1/members/connect`).on('error', () => {});
  onTestFinished(() => socket.terminate());
  await once(socket, 'open');
  for (const line of [
    { type: 'admit', token },
    { type: 'ping', sent: 0, roundTripMs: 1 },
    { type: 'join', members: ['a'], offers: [Vote.type] },
  ]) {
    socket.send(JSON.stringify(line));
    await once(socket, 'message');
  }
  socket.pause();
  const { failures } = await app.mesh.gather(
    Vote,
    { text: 'x'.repeat(15_000_000) },
    { timeoutMs: 50_000 },
  );
  expect(failures).toMatchObject([{ error: 'its process has left the mesh' }]);
  expect(await joinedMembers()).toEqual([]);
}, 60_000);

test("the server's rules for origins and hosts apply, and other upgrade requests are served as before", async () => {
  const { url } = await start({
    access: await accessWith({}, 'origins: [https://app.example.com]'),
  });
  const status = (path, headers) =>
    new Promise((resolve) => {
      const upgrade = {
        connection: 'upgrade',
        upgrade: 'websocket',
        'sec-websocket-version': 13,
        'sec-websocket-key': `${'A'.repeat(22)}==`,
      };
      get(url + path, { headers: { ...upgrade, ...headers } }, (response) =>
        resolve(response.resume().statusCode),
      ).on('upgrade', (_response, socket) => resolve((socket.destroy(), 101)));
    });
  const cases = [
    { origin: 'https://app.example.com' },
    { origin: 'https://other.example.com' },
    { host: 'other.example.com' },
  ];
  expect(
    await Promise.all(cases.map((headers) => status('/api/v1/members/connect', headers))),
  ).toEqual([101, 403, 421]);
  expect(await status('/auth/methods', { upgrade: 'h2c' })).toBe(200);
});

test('a server with connected members closes, and they join again after a restart', async () => {
  const first = await startApi({ fleets: [edge()] });
  const { token } = await first.fleets[0].createMemberToken({ members: ['a'], ...LONG_LEASE });
  const { joined } = await remote({
    url: first.origin,
    token,
    members: ['a'],
    offers: [Vote],
    answer: () => 'yes',
  });
  await first.close();
  await eventually(() => expect(joined.isConnected).toBe(false), PATIENT);
  const { app } = await start({ cwd: first.cwd, port: Number(new URL(first.origin).port) });
  await eventually(() => expect(joined.isConnected).toBe(true), PATIENT);
  expect((await app.mesh.gather(Vote, {})).reached).toBe(true);
});

test.each([
  [{ url: 'ws://fleet.invalid' }, 'unencrypted'],
  [{ url: 'https://fleet.invalid/?token=x' }, 'without a login or a query'],
  [{ members: ['a', 'a'] }, 'twice'],
  [{ offers: ['vote'] }, 'its type such as'],
  [{ answer: undefined }, 'require each other'],
  [{ actions: [Switch.type], commit() {} }, 'actions require "key"'],
])('connectMember refuses %j before it asks for a token', async (wrong, message) => {
  const options = {
    url: 'http://127.0.0.1',
    token: () => expect.fail('asked'),
    members: ['a'],
    offers: [Vote],
    answer() {},
    timeoutMs: 0,
  };
  await expect(connectMember({ ...options, ...wrong })).rejects.toThrow(message);
});

test("with 1,024 unauthenticated connections open, a new one closes the oldest of them, and never a joined member's", async () => {
  const { url, token, joinedMembers } = await start();
  await (await rawClient(url)).join(token, { members: ['first'] });
  // Without its timers, the endpoint closes no connection for waiting too long.
  vi.useFakeTimers({ toFake: ['setTimeout'] });
  onTestFinished(() => void vi.useRealTimers());
  const [oldest, second] = [await rawClient(url), await rawClient(url)];
  for (let open = 2; open < 1024; open += 73) {
    await Promise.all(Array.from({ length: 73 }, () => rawClient(url)));
  }
  const newest = await rawClient(url);
  await oldest.closed;
  vi.useRealTimers();
  await newest.join(token, { members: ['newest'] });
  await second.join(token, { members: ['second'] });
  expect((await joinedMembers()).map(({ name }) => name)).toEqual(['first', 'newest', 'second']);
});

test('separately connected members share a cluster, whose lead is replaced when it leaves or is quarantined', async () => {
  const { api, app, url, token } = await start();
  const connect = (members, action = Switch.type) =>
    remote({ url, token, members, actions: [action], commit() {} });
  const first = await connect(['a']);
  await connect(['b']);
  await connect(['c', 'd']);
  await connect(['other'], 'edge.intent.reboot.v1');
  await connect(Array.from({ length: 6 }, (_, i) => `gateway-${i}`));
  const summaries = async () =>
    (await api.request('GET', '/fleets/edge/mesh')).body.sectors[0].clusterSummaries;
  expect(await summaries()).toMatchObject([
    { members: 4, lead: 'a' },
    { members: 1 },
    { members: 6 },
  ]);
  await first.joined.leave();
  await eventually(
    async () =>
      expect((await summaries())[0]).toMatchObject({
        name: 'cluster/local/1',
        members: 3,
        lead: 'b',
      }),
    PATIENT,
  );
  await app.mesh.quarantine(['b']);
  expect((await summaries())[0]).toMatchObject({ members: 3, active: 2, lead: 'c' });
  expect((await terminalCommand(app.home, 'mesh', 'status')).out).toMatch(
    /cluster\/local\/1 +2 of 3 .* c +closed/,
  );
});
