import { once } from 'node:events';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { openOperationLog } from '../../../../src/features/fleet/mesh/operation-log.ts';
import { partitionDirectory } from '../../../../src/features/fleet/names.ts';
import {
  agent,
  Ask,
  Broadcast,
  connectFleet,
  Delegate,
  fleet,
  person,
} from '../../../../src/entry/index.ts';
import { readLedger } from '../../../../src/runtime/embedded/store/ledger/ledger-page.ts';
import { startApi } from '../../../surfaces/http/fixture.ts';
import { cli, expectVerified } from '../erasure.ts';
import { embeddedPlace, runCli } from '../places.ts';
import { idle, joined, PATIENT, SAFE, Switch, Vote } from './meshes.ts';

const ALL = [Broadcast, Ask, Delegate];
const names = (prefix, count) => Array.from({ length: count }, (_, i) => `${prefix}-${i}`);
const ledger = ({ home }) =>
  readLedger(join(partitionDirectory(home, 'shop', 0), 'store.db'), 500).lines.map(
    ({ body }) => body,
  );

async function shop(agents = [idle], options = {}) {
  const place = embeddedPlace();
  const app = await place.open(fleet({ name: 'shop', agents, ...options }));
  return { place, app, mesh: app.mesh };
}

it('a broadcast counts receipts and acknowledgements, and lists the missing members', async () => {
  const got = [];
  const screen = agent(
    'screen',
    { actions: [Broadcast], instances: 2 },
    { commit: (_, __, { member }) => void got.push(member) },
  );
  const { place, app, mesh } = await shop([
    idle,
    screen,
    agent('desk', { offers: [Broadcast] }, () => true),
  ]);
  await joined(app, {
    members: ['acks', 'quiet', 'broken', 'slow', 'kept-out'],
    offers: [Broadcast],
    answer(_, { member, signal }) {
      got.push(member);
      if (member === 'broken') throw new Error('no paper');
      return member === 'slow' ? once(signal, 'abort') : member === 'acks' || undefined;
    },
  });
  await mesh.quarantine(['kept-out']);
  const to = ['acks', 'quiet', 'broken', 'kept-out', 'desk', 'idle'];
  expect(await mesh.broadcast('hello', { members: to, quorum: { count: 1 } })).toMatchObject({
    reached: true,
    invited: 4,
    received: 3,
    acknowledged: 2,
    failures: [{ member: 'broken', error: 'no paper' }],
    unsupported: ['idle'],
    unavailable: ['kept-out'],
  });
  expect(got.splice(0).map(String).toSorted()).toEqual(['acks', 'broken', 'quiet']);
  const late = await mesh.broadcast('hello', { members: ['slow'], timeoutMs: 1500 });
  expect(late).toMatchObject({
    reached: false,
    received: 0,
    unanswered: ['slow'],
    unavailable: [],
  });
  got.length = 0;
  const timed = await mesh.broadcast('hello', { at: Date.now() + 3000, from: 'ann' });
  expect(timed).toMatchObject({ reached: true, acknowledged: 2, unsupported: { length: 7 } });
  expect(got).toEqual(['screen.1', 'screen.2']);
  expect(ledger(place)).toContainEqual(
    expect.objectContaining({ operation: `${timed.id}/act`, from: 'ann' }),
  );
  await expect(mesh.broadcast('hello', { members: ['acks', 'akcs'] })).rejects.toThrow(
    'called akcs',
  );
}, 60_000);

it("a broadcast in a person's inbox does not count as received", async () => {
  const { place } = await shop([person('ann'), agent('desk', { offers: [Broadcast] }, () => true)]);
  expect(await runCli(['broadcast', 'hi', ...place.flags], true)).toMatchObject({
    code: 0,
    out: '1 of 2 members received it, 1 acknowledged\n  delivered to the inbox (1): ann\n',
  });
});

it('mesh.ask sends a question to a sample of the members, and groups identical answers', async () => {
  const { place, app } = await shop();
  const asked = [];
  const answer = (_, { member }) => (
    asked.push(member),
    member === 'gpu-0' ? 'odd' : member < 'gpu-2' ? { a: 1, b: 2 } : { b: 2, a: 1 }
  );
  await joined(app, { members: names('cpu', 300), offers: [Ask], answer });
  await joined(app, {
    members: names('gpu', 4),
    labels: { capability: 'vision' },
    offers: [Ask, Vote],
    answer,
  });
  const { mesh } = await place.connect();
  expect(await mesh.ask('hash?')).toMatchObject({ reached: true, invited: 100, answered: 100 });
  await mesh.ask('hash?');
  expect(asked).toHaveLength(200);
  expect(new Set(asked).size).toBeGreaterThan(100);
  const groups = [
    { value: { a: 1, b: 2 }, members: ['gpu-1', 'gpu-2', 'gpu-3'] },
    { value: 'odd', members: ['gpu-0'] },
  ];
  for (const options of [
    { capability: 'vision' },
    { capability: 'vote' },
    { labels: { capability: 'vision' } },
  ]) {
    expect((await mesh.ask('hash?', options)).groups).toEqual(groups);
  }
  await expect(mesh.delegate('work')).rejects.toMatchObject({
    code: 'no-members',
    message: expect.stringContaining('import Delegate'),
  });
  await expect(mesh.ask('', {})).rejects.toMatchObject({ code: 'invalid-option' });
  await expect(mesh.ask('hash?', { sample: 0 })).rejects.toMatchObject({ code: 'invalid-option' });
});

it('delegated tasks go to idle members and run once per idempotency key, even after a restart', async () => {
  const { place, app } = await shop();
  const [calls, release] = [[], Promise.withResolvers()];
  const answer = async ({ text }, { member }) => (calls.push(member), await release.promise, text);
  await joined(app, { members: names('worker', 3), offers: [Delegate], answer });
  const { mesh } = await place.connect();
  const long = 'é'.repeat(500_000);
  const tasks = ['a', 'a', 'b', 'c'].map((idempotencyKey) =>
    mesh.delegate(long, { idempotencyKey }),
  );
  await expect.poll(() => calls.length, PATIENT).toBe(3);
  release.resolve();
  const [first, second] = await Promise.all(tasks);
  expect(calls.map(String).toSorted()).toEqual(names('worker', 3));
  expect(first).toMatchObject({ outcome: 'done', value: long });
  expect(second).toEqual(first);
  await app.close();
  await place.open(fleet({ name: 'shop', agents: [idle] }));
  expect(await mesh.delegate(long, { idempotencyKey: 'a' })).toEqual(first);
  await expect(mesh.delegate('other', { idempotencyKey: 'a' })).rejects.toMatchObject({
    code: 'conflict',
  });
  expect(calls).toHaveLength(3);
  await expectVerified(place);
}, 60_000);

it('an idempotency key still deduplicates after 10,000 later operations have evicted its result', async () => {
  const { place, app } = await shop();
  let calls = 0;
  const member = {
    members: ['one'],
    offers: [Delegate],
    answer: () => (calls += 1),
    actions: [Switch],
    commit: () => (calls += 1),
  };
  await joined(app, member);
  const delegate = ({ mesh }) => mesh.delegate('pay', { idempotencyKey: 'k' });
  const act = ({ mesh }) => mesh.act(Switch, { version: 1 }, { ...SAFE, idempotencyKey: 'k' });
  await Promise.all([delegate(app), act(app)]);
  await app.close();
  const log = await openOperationLog({ name: 'shop' }, place.home);
  const decision = { decision: 'abort', at: null, reason: '' };
  for (let batch = 0; batch < 20; batch++) {
    await Promise.all(names(`later-${batch}`, 500).map((id) => log.store(id, { decision })));
  }
  await log.close();
  const reopened = await place.open(fleet({ name: 'shop', agents: [idle] }));
  await expect.poll(async () => (await reopened.mesh.members()).length, PATIENT).toBe(2);
  await expect(delegate(reopened)).rejects.toMatchObject({
    code: 'conflict',
    message: expect.stringContaining('no longer stored'),
  });
  await expect(act(reopened)).rejects.toThrow('no longer stored');
  expect(calls).toBe(2);
}, 120_000);

it('a failed task is reassigned only between idempotent members', async () => {
  const { app, mesh } = await shop();
  const calls = [];
  const answer = ({ text, taskId }, { member, signal }) => {
    calls.push({ member, taskId });
    if (text === 'hang') return once(signal, 'abort');
    if (text === 'fail' || calls.length === 1) throw new Error('broke');
    return 'ok';
  };
  await joined(app, {
    members: ['plain-0', 'plain-1'],
    labels: { kind: 'plain' },
    offers: [Delegate],
    answer,
  });
  await joined(app, {
    members: ['safe-0', 'safe-1'],
    labels: { kind: 'safe' },
    idempotent: true,
    offers: [Delegate],
    answer,
  });
  expect(await mesh.delegate('go', { labels: { kind: 'plain' } })).toMatchObject({
    outcome: 'failed',
    error: 'broke',
    failures: [],
  });
  expect(calls.splice(0)).toHaveLength(1);
  const retried = await mesh.delegate('go', { labels: { kind: 'safe' } });
  expect(retried).toMatchObject({
    outcome: 'done',
    member: calls[1].member,
    failures: [{ member: calls[0].member }],
  });
  expect(calls[0].member === calls[1].member).toBe(false);
  expect(calls[0].taskId === calls[1].taskId).toBe(true);
  calls.length = 0;
  expect(await mesh.delegate('fail', { members: ['safe-0', 'plain-0'] })).toMatchObject({
    outcome: 'failed',
    failures: [],
  });
  expect(await mesh.delegate('hang', { labels: { kind: 'safe' }, timeoutMs: 1500 })).toMatchObject({
    outcome: 'timeout',
  });
  expect(calls).toHaveLength(2);
}, 60_000);

it('interrupting skein delegate cancels the task, which its idempotency key does not restart', async () => {
  const { place, app, mesh } = await shop();
  const signals = [];
  const answer = (_, { signal }) => (signals.push(signal), once(signal, 'abort'));
  await joined(app, { members: ['one', 'two'], idempotent: true, offers: [Delegate], answer });
  const listeners = new Set();
  const onSignal = (listener) => (listeners.add(listener), () => listeners.delete(listener));
  const running = runCli(['delegate', 'pay', '--key', 'k', ...place.flags], false, { onSignal });
  await expect.poll(() => signals.length, PATIENT).toBe(1);
  for (const listener of listeners) listener('SIGINT');
  const { code, out, err } = await running;
  expect(code).toBe(1);
  expect(out + err).toEqual(expect.stringContaining('the task was cancelled'));
  await expect.poll(() => signals[0].aborted, PATIENT).toBe(true);
  const repeated = await mesh.delegate('pay', { idempotencyKey: 'k' });
  expect(repeated).toMatchObject({
    outcome: 'unknown',
    error: expect.stringContaining('cancelled'),
  });
  expect(signals).toHaveLength(1);
}, 60_000);

it('a task is cancelled by its abort signal, or by an aborted HTTP request without an idempotency key', async () => {
  const api = await startApi({ fleets: [fleet({ name: 'shop', agents: [idle] })] });
  onTestFinished(() => api.close());
  const [[app], signals, release] = [api.fleets, [], Promise.withResolvers()];
  await joined(app, {
    members: ['one'],
    offers: [Delegate],
    answer: (_, { signal }) => (signals.push(signal), release.promise),
  });
  const post = (headers, signal?) =>
    fetch(`${api.origin}/api/v1/fleets/shop/mesh/delegate`, {
      method: 'POST',
      headers: {
        authorization: `Bearer ${api.token}`,
        'content-type': 'application/json',
        ...headers,
      },
      body: '{"text":"pay"}',
      signal,
    });
  const keyed = { 'idempotency-key': 'k' };
  const connected = await connectFleet({ home: api.home });
  const callers = [
    (signal) => post(keyed, signal),
    (signal) => post({}, signal),
    ...[app, connected].map((one) => (signal) => one.mesh.delegate('pay', { signal })),
  ];
  for (const [i, call] of callers.entries()) {
    const caller = new AbortController();
    const calling = call(caller.signal);
    await expect.poll(() => signals.length, PATIENT).toBe(i + 1);
    caller.abort(new Error('enough'));
    await expect(calling).rejects.toThrow('enough');
  }
  await expect
    .poll(() => signals.map(({ aborted }) => aborted), PATIENT)
    .toEqual([false, true, true, true]);
  release.resolve('paid');
  expect(await (await post(keyed)).json()).toMatchObject({ outcome: 'done', value: 'paid' });
  expect(signals).toHaveLength(4);
}, 60_000);

it('a task whose fleet is killed is not run again', async () => {
  const place = embeddedPlace();
  const kill = await place.up(`import { agent, Ask, fleet } from 'skein/fleet';
    export default fleet({ name: 'shop', agents: [agent('idle', { offers: [Ask] }, () => 1)] });`);
  const [calls, killed] = [[], Promise.withResolvers()];
  const answer = (_, { member, signal }) => (
    calls.push(member),
    killed.resolve(kill()),
    once(signal, 'abort')
  );
  await joined(
    { home: place.home, name: 'shop' },
    { members: ['one', 'two'], offers: [Delegate], answer },
  );
  const task = (await place.connect({ name: 'shop' })).mesh.delegate('pay');
  await killed.promise;
  await place.open(fleet({ name: 'shop', agents: [agent('idle', { offers: [Ask] }, () => 1)] }));
  expect(await task).toMatchObject({ outcome: 'unknown', member: calls[0] });
  expect(calls).toHaveLength(1);
}, 120_000);

it('forbidden, halted and quarantined members get nothing, and the ledger names who asked', async () => {
  const got = new Set();
  const desk = (name) => agent(name, { offers: ALL }, () => void got.add(name));
  const policy = 'forbid (principal, action, resource == Resource::"agent:shop/banned");';
  const { place, app, mesh } = await shop([desk('banned'), desk('frozen')], { policy });
  await joined(app, {
    members: ['free', 'halted', 'kept-out'],
    offers: ALL,
    answer: (_, { member }) => void got.add(member),
  });
  await cli(place, 'halt', 'agent:shop/halted');
  await cli(place, 'freeze', 'agent:shop/frozen');
  await cli(place, 'mesh', 'freeze', 'kept-out');
  expect(await mesh.broadcast('hi', { from: 'ann' })).toMatchObject({
    received: 1,
    failures: { length: 3 },
    unavailable: ['kept-out'],
  });
  expect(await mesh.ask('hi', { from: 'bob', sample: 1 })).toMatchObject({
    reached: true,
    invited: 1,
  });
  expect(await mesh.delegate('hi', { from: 'cy' })).toMatchObject({
    outcome: 'done',
    member: 'free',
  });
  await expect(
    mesh.delegate('hi', { from: 'di', members: ['banned'], idempotencyKey: 'k' }),
  ).rejects.toMatchObject({
    code: 'denied',
  });
  expect(
    ledger(place)
      .flatMap((body) =>
        body?.gather && body.from ? `${body.part as string} ${body.from as string}` : [],
      )
      .toSorted(),
  ).toEqual(['begin ann', 'begin bob', 'begin cy', 'denied di']);
  expect(await mesh.delegate('hi', { idempotencyKey: 'k' })).toMatchObject({ outcome: 'done' });
  for (const verb of ['broadcast', 'ask', 'delegate']) {
    for (const [to, code, text] of [
      ['banned', 3, 'a policy forbids it'],
      ['halted', 3, 'is HALTED'],
      ['frozen', 3, 'is FROZEN'],
      ['kept-out', 4, 'quarantined'],
    ]) {
      expect(await cli(place, verb, 'hi', '--to', to), `${verb} ${to}`).toMatchObject({
        code,
        out: expect.stringContaining(text),
      });
    }
  }
  await cli(place, 'halt');
  for (const verb of ['broadcast', 'ask', 'delegate']) {
    expect((await cli(place, verb, 'hi')).code, verb).toBe(3);
  }
  expect([...got]).toEqual(['free']);
}, 120_000);

it("an exhausted budget blocks each mesh command, but still returns a finished task's result", async () => {
  const { place, app, mesh } = await shop([idle], { budget: { usd: 1 } });
  let calls = 0;
  await joined(app, {
    members: ['paid'],
    offers: ALL,
    answer: (_, { spend }) => (spend({ usd: 2 }), (calls += 1)),
  });
  const first = await mesh.delegate('work', { idempotencyKey: 'k' });
  for (const verb of ['broadcast', 'ask', 'delegate']) {
    expect(await cli(place, verb, 'more')).toMatchObject({
      code: 3,
      what: expect.stringContaining('is exhausted'),
    });
  }
  expect(await mesh.delegate('work', { idempotencyKey: 'k' })).toEqual(first);
  expect(calls).toBe(1);
  expect(await cli(place, 'top')).toMatchObject({
    code: 0,
    health: { active: 1 },
    budget: { exhausted: true },
  });
});

it('CLI and natural-language commands deliver their text to members unchanged', async () => {
  const { place, app } = await shop([
    idle,
    agent('desk', { offers: [Delegate] }, () => 'line 1\nline 2'),
  ]);
  const got = [];
  await joined(app, {
    members: ['east', 'west'],
    offers: [Broadcast, Ask],
    answer: ({ text }, { member }) => (got.push(`${member}: ${text}`), true),
  });
  const shown = async (...args) => (await runCli([...args, ...place.flags], true)).out;
  expect(await shown('broadcast', 'hi')).toBe(
    '2 of 2 members received it, 2 acknowledged\n  not taking broadcasts (2): desk, idle\n',
  );
  expect(await shown('ask', 'hi', '--to', 'sector/local')).toContain('\n  2 members: true\n');
  expect(await shown('delegate', 'hi', '--minutes', '1')).toMatch(
    /^delegated to desk: done after .*\nline 1\nline 2\n$/,
  );
  expect(await shown('top', '--once')).toMatch(/2 of 2 members active[^]*sector\/local[^]*desk/);
  expect(await cli(place, 'mesh', 'status', 'east')).toMatchObject({
    code: 0,
    members: [{ name: 'east' }],
  });
  expect(await cli(place, 'status', 'sector/local')).toMatchObject({
    code: 0,
    members: { length: 2 },
  });
  expect(await cli(place, 'delegate', 'hi', '--stages', 'a,b')).toMatchObject({ code: 4 });

  got.length = 0;
  const say = (text) => cli(place, 'mesh', text);
  const confirmed = async (text) => (await say(text), (await say('do it')).says[0]);
  expect((await say('tell east "west and member are down"')).says[0]).toContain(
    'east: "west and member are down"',
  );
  expect(got).toEqual([]);
  await say('do it');
  expect(got).toEqual(['east: west and member are down']);
  expect(await confirmed('ask 1 member "ready?"')).toContain('1 of 1 member answered');
  expect(await confirmed('ask everyone "ready?"')).toContain('2 of 2 members answered');
  expect(await confirmed('delegate "sum it up" to desk')).toContain('delegated to desk: done');
  expect(await say('tell east that west is down')).toMatchObject({
    code: 1,
    what: expect.stringContaining('quotation marks'),
  });
  expect(await say('freeze desk')).toMatchObject({ code: 1 });
}, 120_000);

it("mesh commands over HTTP are attributed to the operator's token", async () => {
  const api = await startApi({
    fleets: [fleet({ name: 'shop', agents: [agent('desk', { offers: ALL }, ({ from }) => from)] })],
  });
  onTestFinished(() => api.close());
  const post = async (verb, body, options = {}) =>
    (
      await api.post(
        `/fleets/shop/mesh/${verb}`,
        { text: 'hi', ...body },
        { as: 'operator', ...options },
      )
    ).body;
  const { name } = (await api.get('/me', { as: 'operator' })).body;
  expect(await post('broadcast', {})).toMatchObject({ received: 1, acknowledged: 0 });
  expect(await post('ask', { sample: 5 })).toMatchObject({
    groups: [{ value: name, members: ['desk'] }],
  });
  const keyed = { headers: { 'idempotency-key': 'k' } };
  expect(await post('delegate', {}, keyed)).toMatchObject({ outcome: 'done', value: name });
  expect(await post('delegate', { text: 'other' }, keyed)).toMatchObject({
    status: 409,
    code: 'conflict',
  });
  expect(await post('ask', {}, { as: 'viewer' })).toMatchObject({ status: 403 });
}, 60_000);

it('a declared class selects members and orders a priority-first cascade', async () => {
  const { app, mesh } = await shop();
  const handlers = {
    offers: [Delegate],
    answer: (_, { member }) => member,
    actions: [Switch],
    commit() {},
  };
  await joined(app, { members: ['trainer'], labels: { class: 'GPU' }, ...handlers });
  await joined(app, { members: ['sensor'], ...handlers });

  expect((await mesh.members()).find(({ name }) => name === 'trainer').class).toBe('D');
  expect((await mesh.delegate('train', { members: ['class/gpu'] })).value).toBe('trainer');
  const { phases } = await mesh.cascade(
    Switch,
    { version: 1 },
    { ...SAFE, strategy: 'priority-first' },
  );
  expect(phases.map(({ name }) => name)).toEqual(['class D', 'others']);
});
