import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { describeFleetApi } from '../../../../src/features/fleet/index.ts';
import { simulateFleet } from '../../../../src/features/fleet/testing/simulate-fleet.ts';
import { hostId } from '../../../../src/platform/host-address.ts';
import { readLedger } from '../../../../src/runtime/embedded/store/ledger/ledger-page.ts';
import { agent, connectFleet, defineContract, fleet, Type } from '../../../../src/entry/index.ts';
import { newHome, opened } from '../running-fleets.ts';
import { command, idle, outcomes, PATIENT, recorder, SAFE, Switch, Vote } from './meshes.ts';

const acting = (name, handlers, options = {}) =>
  agent(name, { actions: [Switch], ...options }, handlers);
const edge = (...agents) => fleet({ name: 'edge', agents });
const refusing = () => {
  throw new Error('no such version');
};

test('members commit once, not before the target time, and a repeated idempotency key returns the stored result', async ({
  annotate,
}) => {
  await annotate('waits for the target time');
  const seen = [];
  const commit = (payload, prepared, { member, type, idempotencyKey, at }) =>
    seen.push({ member, type, idempotencyKey, at, payload, prepared, now: Date.now() });
  const definition = edge(
    idle,
    acting('gateway', { prepare: async ({ version }) => version * 2, commit }, { instances: 2 }),
  );
  const app = await opened(definition);
  const how = { ...SAFE, idempotencyKey: 'v7', members: ['gateway'], windowMs: 60_000 };
  const client = await connectFleet({ home: app.home });
  const [result, same] = await Promise.all([
    app.mesh.act(Switch, { version: 7 }, how),
    client.mesh.act(Switch, { version: 7 }, how),
  ]);
  expect(same).toEqual(result);
  expect(result).toMatchObject({
    id: 'v7',
    decision: 'commit',
    counts: { invited: 2, committed: 2, insideWindow: 2, unknown: 0 },
  });
  const common = { type: Switch.type, idempotencyKey: 'v7', payload: { version: 7 }, prepared: 14 };
  expect(seen).toMatchObject([1, 2].map((number) => ({ ...common, member: `gateway.${number}` })));
  for (const { now, at } of seen) expect(now).toBeGreaterThanOrEqual(Math.floor(at) - 2);
  for (const { lateMs } of result.members) expect(lateMs).toBeGreaterThanOrEqual(0);
  expect(await client.mesh.members()).toMatchObject([
    {
      name: 'gateway.1',
      kind: 'agent',
      node: null,
      actions: [Switch.type],
      labels: {},
      impedanceMs: expect.any(Number),
    },
    { name: 'gateway.2' },
    { name: 'idle', kind: 'agent', impedanceMs: null },
  ]);

  await app.close();
  const again = await opened(definition, { home: app.home });
  expect(await again.mesh.act(Switch, { version: 7 }, how)).toEqual(result);
  await expect(again.mesh.act(Switch, { version: 8 }, how)).rejects.toMatchObject({
    code: 'conflict',
  });
  expect(seen).toHaveLength(2);
  await again.close();
  const verified = await command(app.home, 'verify', '--all');
  expect(verified.code, verified.out).toBe(0);
  expect(verified.out).toContain('host/actions/edge');
  const { lines } = readLedger(join(app.home, 'hosts', hostId('actions', 'edge'), 'store.db'), 100);
  expect(
    lines.map(({ body }) => body).filter((body) => body?.operation !== undefined),
  ).toMatchObject([
    { operation: 'v7', part: 'begin', action: Switch.type },
    { part: 'decision', decision: 'commit', at: result.at },
    { part: 'result', counts: { committed: 2 } },
  ]);
});

test('a member that keeps throwing is quarantined until it is healed', async () => {
  const [good, events] = [recorder(), []];
  const app = await opened(
    edge(acting('bad', recorder(refusing).handlers), acting('good', good.handlers)),
    {
      onEvent: (event) => events.push(event),
    },
  );
  for (const version of [1, 2, 3]) {
    const result = await app.mesh.act(Switch, { version }, SAFE);
    expect(result.decision).toBe('abort');
    expect(result.members).toMatchObject([
      { outcome: 'failed', reason: 'no such version' },
      { outcome: 'aborted' },
    ]);
  }
  expect(good.calls[0]).toBe('abort good routes-1');
  expect(good.calls.filter((call) => call.startsWith('commit'))).toEqual([]);
  expect(events).toEqual([{ kind: 'mesh', detail: expect.stringContaining('bad is quarantined') }]);
  expect((await app.mesh.members()).map(({ state }) => state)).toEqual(['quarantined', 'up']);
  expect(await app.mesh.heal(['bad', 'good'])).toEqual(['bad']);
  expect((await app.mesh.act(Switch, { version: 4 }, SAFE)).counts).toMatchObject({
    invited: 2,
    failed: 1,
  });
});

test('a member that hangs is aborted through its signal, and one that fails in commit harms no other', async ({
  annotate,
}) => {
  await annotate('waits for the target time');
  const hung = recorder(
    (_payload, { signal }) =>
      new Promise((resolve) => signal.addEventListener('abort', () => resolve('late'))),
  );
  const good = recorder();
  const mutating = { commit: (payload) => (payload.version = 0) };
  const agents = [
    acting('hung', hung.handlers),
    acting('mutating', mutating),
    acting('good', good.handlers, { instances: 2 }),
  ];
  const app = await opened(edge(...agents));
  const result = await app.mesh.act(Switch, { version: 1 }, { ...SAFE, quorum: 0.75 });
  expect(outcomes(result)).toEqual({
    'good.1': 'committed',
    'good.2': 'committed',
    hung: 'missed',
    mutating: 'failed',
  });
  expect(hung.calls).toEqual(['abort hung late']);
});

test('an agent in a busy loop is interrupted without blocking the next instance', async () => {
  const called = [];
  const spin = (_payload, { member }) => {
    called.push(member);
    if (member === 'busy.1') for (;;);
  };
  const app = await opened(
    edge(acting('busy', recorder(spin).handlers, { instances: 2, spinLimitMs: 300 })),
  );
  const { decision, members } = await app.mesh.act(Switch, { version: 1 }, SAFE);
  expect(decision).toBe('abort');
  expect(members[0]).toMatchObject({
    outcome: 'failed',
    reason: expect.stringContaining('spinLimitMs'),
  });
  expect(new Set(called)).toEqual(new Set(['busy.1', 'busy.2']));
});

test('a policy keeps a member from preparing, and a halt after its prepare keeps it from committing', async ({
  annotate,
}) => {
  await annotate('waits for the target time');
  const home = newHome();
  const halted = recorder(async () => (await command(home, 'halt', 'agent:edge/halted')).code);
  const [forbidden, free] = [recorder(refusing), recorder()];
  const policy = `forbid (principal, action == Action::"${Switch.type}", resource == Resource::"agent:edge/forbidden")
    when { context.input.version > 1 };`;
  const agents = [
    acting('forbidden', forbidden.handlers),
    acting('free', free.handlers),
    acting('halted', halted.handlers),
  ];
  const app = await opened(fleet({ name: 'edge', agents, policy }), { home });
  const { members } = await app.mesh.act(Switch, { version: 2 }, { ...SAFE, quorum: 0.6 });
  expect(members).toMatchObject([
    { outcome: 'aborted', reason: expect.stringContaining('a policy forbids it') },
    { outcome: 'committed' },
    { outcome: 'aborted', reason: 'agent/edge:halted is HALTED' },
  ]);
  expect([...forbidden.calls, ...free.calls, ...halted.calls]).toEqual([
    'commit free routes-2',
    'abort halted 0',
  ]);
});

test('cancelling an action or closing the fleet aborts the action on the members that have prepared it', async () => {
  const [quick, prepared] = [recorder(({ version }) => (prepared.push(version), version)), []];
  const stuck = recorder(
    (_payload, { signal }) => new Promise((_, reject) => signal.addEventListener('abort', reject)),
  );
  const app = await opened(edge(acting('quick', quick.handlers), acting('stuck', stuck.handlers)));
  const stop = new AbortController();
  const cancelled = app.mesh.act(
    Switch,
    { version: 1 },
    { signal: stop.signal, idempotencyKey: 'one' },
  );
  await expect.poll(() => prepared, PATIENT).toEqual([1]);
  stop.abort(new Error('changed my mind'));
  await expect(cancelled).rejects.toThrow('changed my mind');
  expect((await app.mesh.act(Switch, { version: 1 }, { idempotencyKey: 'one' })).decision).toBe(
    'abort',
  );

  const cut = app.mesh
    .act(Switch, { version: 2 }, { idempotencyKey: 'two' })
    .catch((error) => error);
  await expect.poll(() => prepared, PATIENT).toEqual([1, 2]);
  await app.close();
  expect(await cut).toMatchObject({ code: 'closed' });
  expect(quick.calls).toEqual(['abort quick 1', 'abort quick 2']);
  const again = await opened(edge(acting('quick', quick.handlers)), { home: app.home });
  expect(await again.mesh.act(Switch, { version: 2 }, { idempotencyKey: 'two' })).toMatchObject({
    decision: 'abort',
  });
  expect(prepared).toEqual([1, 2]);
});

test('invalid definitions and arguments are refused with their cause', async () => {
  const { handlers } = recorder();
  expect(() => acting('a', { prepare() {} })).toThrow('commit');
  expect(() => acting('a', () => {})).toThrow('an object with prepare, commit and abort');
  expect(() => acting('a', handlers, { offers: [Vote] })).toThrow('offers');
  const Gated = defineContract('gated', Type.Object({}), { risk: 'gated' });
  expect(() => acting('a', handlers, { actions: [Gated] })).toThrow('not gated');
  const { mesh } = await opened(edge(acting('a', handlers)));
  await expect(mesh.act(Switch, { version: 'x' })).rejects.toMatchObject({ code: 'invalid-data' });
  for (const options of [
    { quorum: 2 },
    { at: new Date(NaN) },
    { members: [] },
    { idempotencyKey: '' },
    { window: 1 },
  ]) {
    await expect(mesh.act(Switch, { version: 1 }, options)).rejects.toMatchObject({
      code: 'invalid-option',
    });
  }
  expect(await mesh.act(Switch, { version: 1 }, { labels: { zone: 'none' } })).toMatchObject({
    decision: 'abort',
    counts: { invited: 0 },
  });
  expect(await mesh.act(Switch, { version: 1 }, { at: 1 })).toMatchObject({
    decision: 'abort',
    counts: { committed: 0 },
  });
});

test('a fleet that does not use its mesh stores nothing for it', async () => {
  const app = await opened(edge(idle));
  await app.close();
  expect(readdirSync(join(app.home, 'hosts'))).toHaveLength(1);
  expect(existsSync(join(app.home, 'members-edge.path'))).toBe(false);
});

test('a fleet with an acting agent can be simulated, replayed and described', async () => {
  const definition = edge(
    agent('voter', { offers: [Vote] }, () => 'yes'),
    acting('gateway', recorder().handlers),
  );
  expect(await simulateFleet(definition, {}, (app) => app.call(Vote, {}))).toMatchObject([
    { value: 'yes' },
  ]);
  const app = await opened(definition);
  await app.call(Vote, {});
  await app.close();
  expect(await definition.replay({ home: app.home })).toMatchObject({ messages: 1, differing: 0 });
  expect(describeFleetApi(definition).operations).toHaveProperty([`act.${Switch.type}`]);
});
