// Enrolled members that are away, and the current value that they get when they return.
import { cpSync, lstatSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { agent, Ask, Broadcast, defineContract, fleet, Type } from '../../../../src/entry/fleet.ts';
import { hostId } from '../../../../src/platform/host-address.ts';
import { readLedger } from '../../../../src/runtime/embedded/store/ledger/ledger-page.ts';
import { eventually } from '../../../support/poll.ts';
import { startApi } from '../../../surfaces/http/fixture.ts';
import { newHome } from '../running-fleets.ts';
import {
  command,
  joined,
  outcomes,
  PATIENT,
  SAFE,
  Switch,
  terminalCommand,
  Vote,
} from './meshes.ts';
import { LONG_LEASE, remote } from './remote-members.ts';

const KEEP = { ...SAFE, keep: true };
const ONCE = { ...SAFE, keep: false };
const Release = defineContract('release', Type.Object({ version: Type.Integer() }), {
  result: Type.Unknown(),
});
const releaser = agent('releaser', { offers: [Release] }, async (release, ctx) => ({
  gathered: await ctx.gather(Vote, {}),
  acted: await ctx.act(Switch, release, KEEP),
}));
const judge = agent(
  'judge',
  { offers: [Vote, Ask, Broadcast] },
  (_, { message }) => message.type === Broadcast.type || 'yes',
);

async function start({ home = newHome(), prepare = (_payload): unknown => null, ...more } = {}) {
  const own = [];
  const warnings = [];
  const gateway = agent(
    'gateway',
    { actions: [Switch] },
    { prepare, commit: ({ version }) => void own.push(version) },
  );
  const definition = fleet({ name: 'edge', agents: [gateway, judge, releaser], ...more });
  const app = await definition.open({
    home,
    onEvent: ({ kind, detail }) => kind === 'mesh' && warnings.push(detail),
  });
  const api = await startApi({ home });
  onTestFinished(() => app.close().then(() => api.close()));
  const { token } = await app.createMemberToken({ members: ['*'], ...LONG_LEASE });
  const keys = newHome();
  /** Each call is a new boot of the device, with the same key and commit log. */
  const boot = async (name, options = {}) => {
    const versions = [];
    const device = await remote({
      url: api.origin,
      token,
      members: [name],
      key: join(keys, name),
      actions: [Switch],
      offers: [Vote, Ask, Broadcast],
      answer: () => 'yes',
      commit: ({ version }) => void versions.push(version),
      ...options,
    });
    const stop = async () => {
      await device.joined.leave();
      await eventually(async () => expect((await app.mesh.status()).away).toContain(name), PATIENT);
    };
    return { versions, stop };
  };
  return { app, mesh: app.mesh, api, home, boot, own, warnings };
}

test('results list offline members, which do not count towards quorums', async () => {
  const { app, mesh, home, boot } = await start();
  await (await boot('kiosk', { labels: { zone: 'eu' } })).stop();
  await (
    await boot('unrelated', {
      actions: ['other.intent.reboot.v1'],
      offers: ['other.intent.read.v1'],
    })
  ).stop();
  await boot('frozen');
  await mesh.quarantine(['frozen']);
  const act = (options) => mesh.act(Switch, { version: 1 }, { ...SAFE, ...options });
  const results = await Promise.all([
    act({ idempotencyKey: 'first' }),
    act({ outcomes: 'exceptions' }),
    ...['wave', 'parallel', 'priority-first'].map((strategy) =>
      mesh.cascade(Switch, { version: 1 }, { ...SAFE, strategy }),
    ),
    mesh.gather(Vote, {}),
    mesh.ask('ready?'),
    mesh.broadcast('hello'),
    command(home, 'mesh', 'gather', 'vote').then(({ out }) => JSON.parse(out)),
  ]);
  expect(results.map(({ away }) => away)).toEqual(results.map(() => ['kiosk']));
  expect(results[0]).toMatchObject({
    decision: 'commit',
    counts: { invited: 1, committed: 1, quarantined: 1 },
  });
  expect((await act({ labels: { zone: 'us' } })).away).toEqual([]);
  await expect(mesh.gather(Vote, {}, { labels: { zone: 'eu' } })).rejects.toThrow('away: kiosk');
  expect(await app.call(Release, { version: 2 })).toMatchObject({
    gathered: { away: ['kiosk'] },
    acted: { away: ['kiosk'] },
  });

  const kiosk = await boot('kiosk');
  await eventually(() => expect(kiosk.versions).toEqual([2]), PATIENT);
  expect(await act({ idempotencyKey: 'first' })).toEqual(results[0]);
}, 120_000);

test('requireAll aborts while an enrolled member is offline or quarantined', async () => {
  const { mesh, home, boot, own } = await start();
  const ALL = { ...SAFE, requireAll: true };
  await (await boot('kiosk')).stop();
  const refused = await terminalCommand(
    home,
    'mesh',
    'act',
    'switch',
    '{"version":1}',
    '--require-all',
    '--keep',
  );
  expect(refused).toEqual({
    code: 1,
    out: expect.stringMatching(/kiosk missed: it is not connected.*away: kiosk\nnot kept/s),
  });
  expect(await mesh.cascade(Switch, { version: 1 }, ALL)).toMatchObject({
    completed: false,
    away: ['kiosk'],
  });
  await boot('kiosk');
  await mesh.quarantine(['kiosk']);
  expect(outcomes(await mesh.act(Switch, { version: 2 }, ALL))).toEqual({
    gateway: 'aborted',
    kiosk: 'missed',
  });
  await mesh.revoke(['kiosk']);
  expect(await mesh.act(Switch, { version: 3 }, ALL)).toMatchObject({
    decision: 'commit',
    away: [],
  });
  expect(own).toEqual([3]);
}, 120_000);

test('a member that joins or reboots gets the last action sent with `keep` before any newer action', async () => {
  const { app, mesh, boot, own } = await start({
    prepare: ({ version }) => version === 9 && Promise.reject(new Error('no')),
  });
  const first = await boot('kiosk');
  expect((await mesh.act(Switch, { version: 2 }, KEEP)).kept).toBe(true);
  expect((await mesh.act(Switch, { version: 9 }, KEEP)).kept).toBe(false);
  await first.stop();

  const gate = Promise.withResolvers<void>();
  const second = await boot('kiosk', { prepare: ({ version }) => version === 2 && gate.promise });
  const local = [];
  const prepare = ({ version }) => version === 3 && gate.resolve();
  await joined(app, {
    members: ['cache'],
    actions: [Switch],
    prepare,
    commit: ({ version }) => void local.push(version),
  });
  expect((await mesh.act(Switch, { version: 3 }, ONCE)).counts.committed).toBe(3);
  expect(first.versions).toEqual([2]);
  expect(second.versions).toEqual([2, 3]);
  expect(local).toEqual([2, 3]);
  expect(own).toEqual([2, 3]);

  for (const method of ['act', 'cascade']) {
    await expect(mesh[method](Switch, { version: 4 }, SAFE)).rejects.toMatchObject({
      code: 'invalid-option',
    });
  }
  const refused = await terminalCommand(app.home, 'mesh', 'act', 'switch', '{"version":4}');
  expect(refused.code).not.toBe(0);
  expect(own).toEqual([2, 3]);
  expect(await mesh.cascade(Switch, { version: 5 }, ONCE)).toMatchObject({ completed: true });
  expect(
    (
      await terminalCommand(
        app.home,
        'mesh',
        'act',
        'switch',
        '{"version":6}',
        '--no-keep',
        '--margin',
        '2s',
      )
    ).out,
  ).toContain('commit');
}, 120_000);

test('an action sent with `keep` is retried on a joining member that fails, but never after that member has a newer one', async () => {
  const { mesh, boot } = await start();
  await mesh.act(Switch, { version: 1 }, KEEP);
  let attempts = 0;
  let isBroken = true;
  const flaky = await boot('flaky', {
    prepare: () => ++attempts === 1 && Promise.reject(new Error('busy')),
  });
  const broken = await boot('broken', {
    prepare: ({ version }) => isBroken && version === 1 && Promise.reject(new Error('no')),
  });
  await eventually(() => expect(flaky.versions).toEqual([1]), PATIENT);
  await mesh.act(Switch, { version: 2 }, ONCE);
  isBroken = false;
  for (const version of [3, 4]) await mesh.act(Switch, { version }, ONCE);
  expect(broken.versions).toEqual([2, 3, 4]);
}, 120_000);

test('an action sent with `keep` reaches matching members that join later until it is cleared, even after a restore', async () => {
  const before = await start();
  await before.boot('eu-1', { labels: { zone: 'eu' } });
  expect((await before.mesh.cascade(Switch, { version: 1 }, KEEP)).kept).toBe(true);
  await before.mesh.act(Switch, { version: 2 }, { ...KEEP, labels: { zone: 'eu' } });
  expect(before.own).toEqual([1]);
  const backup = join(newHome(), 'backup');
  const home = join(newHome(), 'restored');
  expect((await command(before.home, 'backup', backup)).code).toBe(0);
  expect((await command(home, 'restore', backup)).code).toBe(0);
  expect((await command(home, 'forget', '--none')).code).toBe(0);

  const { mesh, api, boot, own } = await start({ home });
  const eu = await boot('eu-2', { labels: { zone: 'eu' } });
  await eventually(() => {
    expect(own).toEqual([1]);
    expect(eu.versions).toEqual([2]);
  }, PATIENT);
  const { body } = await api.post('/fleets/edge/actions', {
    contract: 'switch',
    data: { version: 3 },
    ...KEEP,
  });
  expect(body).toMatchObject({ kept: true, away: ['eu-1'] });
  expect((await api.get('/fleets/edge/mesh')).body.current).toEqual([
    { id: body.id, type: Switch.type, since: body.at },
  ]);
  expect(JSON.parse((await command(home, 'mesh', 'clear', 'switch')).out).cleared).toEqual([
    body.id,
  ]);
  expect((await api.post('/fleets/edge/mesh/clear', { contract: 'switch' })).body).toEqual({
    cleared: [],
  });
  const late = await boot('late');
  await mesh.act(Switch, { version: 4 }, ONCE);
  expect(late.versions).toEqual([4]);
}, 120_000);

test('an action kept for members that join later survives a fleet crash between its commit and its result', async () => {
  const before = await start();
  const home = newHome();
  const commit = () =>
    cpSync(join(before.home, 'hosts'), join(home, 'hosts'), {
      recursive: true,
      filter: (path) => !lstatSync(path).isSocket(),
    });
  await before.boot('kiosk', { commit });
  await before.mesh.act(Switch, { version: 7 }, KEEP);
  await before.app.close();
  const { own } = await start({ home });
  await eventually(() => expect(own).toEqual([7]), PATIENT);
}, 120_000);

test('a halt or an exhausted budget delays the delivery of a kept action to a member that joins later', async () => {
  const { app, mesh, home, boot, warnings } = await start({ budget: { usd: 1 } });
  await mesh.act(Switch, { version: 1 }, KEEP);
  await command(home, 'halt', 'agent:edge/halted');
  const prepare = vi.fn();
  await boot('halted', { prepare, commit: (_payload, _prepared, { spend }) => spend({ usd: 1 }) });
  const free = await boot('free');
  await eventually(() => expect(free.versions).toEqual([1]), PATIENT);
  expect(prepare).not.toHaveBeenCalled();
  expect((await command(home, 'resume', 'halt/1', '--yes')).code).toBe(0);
  await eventually(async () => expect((await app.status()).budget.exhausted).toBe(true), PATIENT);
  const late = await boot('late');
  await eventually(
    () =>
      expect(warnings).toContainEqual(
        expect.stringMatching(/waiting for the current value.*budget/),
      ),
    PATIENT,
  );
  expect(late.versions).toEqual([]);
}, 120_000);

test('a policy can deny the delivery of a kept action to a member that rejoins, and the ledger records each delivery', async () => {
  const first = await start();
  const { home } = first;
  const key = join(newHome(), 'kiosk.key');
  await (await first.boot('kiosk', { key })).stop();
  await first.mesh.act(Switch, { version: 1 }, { ...KEEP, idempotencyKey: 'v1' });
  await first.app.close();
  const deliveries = () =>
    readLedger(join(home, 'hosts', hostId('actions', 'edge'), 'store.db'), 100)
      .lines.map(({ body }) => body)
      .filter((body) => body?.operation?.startsWith('v1/current/'));
  const delivery = [
    { part: 'begin', action: Switch.type },
    { part: 'decision', decision: 'commit' },
    { part: 'result', counts: { invited: 1, committed: 1 } },
  ];

  const policy =
    'forbid (principal, action, resource) unless { resource == Resource::"agent:edge/gateway" };';
  const strict = await start({ home, policy });
  const prepare = vi.fn();
  const denied = await strict.boot('kiosk', { key, prepare });
  // A newer action waits for any delivery that is due.
  const { members } = await strict.mesh.act(
    Switch,
    { version: 2 },
    { ...ONCE, members: ['kiosk'] },
  );
  expect(members).toMatchObject([
    { outcome: 'aborted', reason: expect.stringContaining('a policy forbids it') },
  ]);
  await eventually(() => expect(deliveries().slice(-3)).toMatchObject(delivery), PATIENT);
  expect(strict.own).toEqual([1]);
  expect(prepare.mock.calls).toEqual([]);
  await denied.stop();
  await strict.app.close();

  const committed = () => deliveries().filter(({ counts }) => counts?.committed > 0);
  const { boot } = await start({ home });
  // The gateway's, after each restart.
  await eventually(() => expect(committed()).toHaveLength(2), PATIENT);
  const commit = vi.fn();
  await boot('kiosk', { key, commit });
  await eventually(() => expect(committed()).toHaveLength(3), PATIENT);
  const [[payload, , { idempotencyKey }]] = commit.mock.calls;
  expect(payload).toEqual({ version: 1 });
  expect(deliveries().filter(({ operation }) => operation === idempotencyKey)).toMatchObject(
    delivery,
  );
}, 120_000);

test("keeping an action for members that join later is refused for an end user's message or with contradictory options", async () => {
  const { app, mesh, own } = await start();
  const bad = [
    { requireAll: true, quorum: 0.5 },
    { keep: true, local: true },
    { keep: true, members: ['sector/local'] },
    { keep: 1 },
  ];
  for (const options of bad) {
    await expect(mesh.act(Switch, { version: 1 }, options)).rejects.toMatchObject({
      code: 'invalid-option',
    });
  }
  await expect(mesh.clear(7)).rejects.toMatchObject({ code: 'invalid-option' });
  await expect(app.call(Release, { version: 1 }, { user: 'ann' })).rejects.toThrow(
    "an end user's message cannot keep",
  );
  expect((await mesh.status()).current).toEqual([]);
  expect(own).toEqual([]);
}, 120_000);

test('members prepare an action immediately even if its target time is an hour away', async () => {
  const prepared = new AbortController();
  const { mesh } = await start({
    prepare: ({ version }) => version === 2 && prepared.abort(new Error('prepared')),
  });
  await mesh.act(Switch, { version: 1 }, SAFE);
  await expect(
    mesh.act(Switch, { version: 2 }, { at: Date.now() + 3_600_000, signal: prepared.signal }),
  ).rejects.toThrow('prepared');
}, 120_000);
