// Waits, waterfalls, conversations and time series over HTTP: the same tests on a state directory
// and on PostgreSQL.
import { execFile } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { agent, connectFleet, defineContract, fleet, Type } from '../../src/entry/index.ts';
import { modelServer, shop } from '../features/fleet/llm/model-server.ts';
import { SDKS } from '../features/fleet/llm/sdks.ts';
import { eventually } from '../support/poll.ts';
import { startApi } from '../surfaces/http/fixture.ts';
import { timelinePath } from '../surfaces/http/fleets-desk.ts';
import { hasCluster, SKEIN, useCluster } from './cluster.ts';

const POLLING = { interval: 100 };

const [HOUR, DAY] = [3_600_000, 86_400_000];
const DATE = Date.UTC(2999, 0, 1);
const LATER = { maxAttempts: 3, backoff: { initialMs: 20 * DAY, maxMs: 20 * DAY } };
const Job = Type.Object({
  key: Type.String(),
  who: Type.String(),
  text: Type.Optional(Type.String()),
});
const fail = () => Promise.reject(new TypeError('the courier is down'));

function waitingFleet() {
  const contracts = {};
  const gate = Promise.withResolvers();
  const model = { url: '' };
  const define = (name, options, handler?) => {
    contracts[name] = defineContract(`jobs.intent.${name}.v1`, Job, {
      orderingKey: 'key',
      user: 'who',
      result: Type.Null(),
    });
    return agent(
      name,
      { offers: [contracts[name]], ...options },
      async (data, ctx) => (await handler?.(ctx, data), null),
    );
  };
  const hold = (ctx) => ctx.step('hold', () => gate.promise, { timeoutMs: HOUR });
  const spend = (ctx) => ctx.step('spend', () => ctx.spend({ usd: 1 }));
  const agents = [
    define('sleep', {}, (ctx) => ctx.sleep(3 * DAY)),
    define('date', {}, (ctx) => ctx.sleep(new Date(DATE))),
    define('signal', {}, (ctx) => ctx.waitForSignal('go', { timeoutMs: DAY })),
    define('call', {}, (ctx, data) => ctx.call(contracts.date, data)),
    define('approval', {}),
    define('retry', LATER, fail),
    define('step', {}, (ctx) => ctx.step('book', fail, LATER)),
    define('plain', {}),
    define('debounce', { debounce: { ms: DAY } }),
    define('slot', { concurrency: 1 }, hold),
    define('rate', { rateLimit: { max: 1, perMs: DAY } }),
    define('budget', { budget: { usd: 1 } }, async (ctx) => [await spend(ctx), await spend(ctx)]),
    define('user-slot', { perKey: { concurrency: 1 } }, hold),
    define('user-rate', { perKey: { rateLimit: { max: 1, perMs: DAY } } }),
    define('user-budget', { perKey: { budget: { usd: 1 } } }, spend),
    define('breaker', { maxAttempts: 1, breaker: { failures: 1, pauseMs: HOUR } }, fail),
    define('order', { maxAttempts: 1 }, async (ctx, data) => {
      ctx.setAttributes({ plan: 'pro' });
      ctx.setStatus({ stage: 'charging' });
      await ctx.step('charge', () => ctx.spend({ usd: 0.25, tokens: 7 }));
      await ctx.call(contracts.plain, { ...data, key: `${data.key} again` });
      if (data.text === 'fail') await ctx.step('book', fail);
    }),
    define('private', {}, async (ctx) => {
      for (const sdk of SDKS) await sdk.ask(ctx, model.url, {}, 'Hello', { recordPrompts: false });
    }),
    ...SDKS.map((sdk, i) =>
      define(`ask${i}`, {}, (ctx, { text }) =>
        sdk.ask(ctx, model.url, { refund: { execute: () => ({ paid: 5 }) } }, text),
      ),
    ),
  ];
  const policy =
    '@approval("a person decides") forbid (principal, action == Action::"jobs.intent.approval.v1", resource);';
  return { contracts, gate, model, definition: fleet({ name: 'jobs', agents, policy }) };
}

function timelineTests(open) {
  const { contracts, gate, model, definition } = waitingFleet();
  let [api, app, explain, address, count] = [null, null, null, null, 0];
  const send = async (name, data, options) =>
    (await app.send(contracts[name], { key: `key ${count++}`, who: 'ada', ...data }, options)).id;
  const timeline = async (id) => (await api.get(timelinePath(id, 'jobs'))).body;
  const shows = (id, expected) =>
    eventually(async () => {
      const body = await timeline(id);
      expect(body).toMatchObject(expected);
      return body;
    }, POLLING);
  const waits = async (id, ...expected) => (await shows(id, { waits: expected })).waits[0];
  const inAbout = (ms) => expect.closeTo(Date.now() + ms, -6);
  const containing = (text) => expect.stringContaining(text);

  beforeAll(async () => void ({ api, app, explain, address } = await open(definition)), 120_000);
  afterAll(async () => {
    gate.resolve();
    await api.close();
  }, 120_000);

  it('show until when a message sleeps, awaits a signal, retries, is delayed or is debounced', async () => {
    await waits(await send('sleep'), { kind: 'sleep', until: inAbout(3 * DAY) });
    await waits(await send('signal'), { kind: 'signal', name: 'go', until: inAbout(DAY) });
    await waits(await send('retry'), {
      kind: 'retry',
      until: expect.any(Number),
      reason: containing('1 failed attempt'),
    });
    await waits(await send('step'), { kind: 'retry', name: 'book', until: expect.any(Number) });
    await waits(await send('plain', {}, { delayMs: DAY }), { kind: 'delay', until: inAbout(DAY) });
    await waits(await send('debounce'), { kind: 'debounce', until: inAbout(DAY) });
  });

  it('name the call, approval or earlier message that blocks a message, also in skein explain', async () => {
    await waits(await send('approval'), {
      kind: 'approval',
      reason: containing('a person decides'),
    });
    const first = await send('call', { key: 'same' });
    const {
      waits: [call, sleep],
    } = await shows(first, { waits: [{ kind: 'call' }, { kind: 'sleep', until: DATE }] });
    expect(call.behind).toEqual([sleep.message]);
    expect((await timeline(first)).items.filter(({ kind }) => kind === 'sleep')).toMatchObject([
      { until: DATE },
    ]);
    const second = await send('call', { key: 'same' });
    await waits(second, { kind: 'key', behind: [first] });
    const lastLine = async (id) => JSON.parse((await explain(id)).stdout).steps.at(-1).what;
    expect(await lastLine(first)).toContain('Sleeps, until 2999-01-01T00:00:00.000Z');
    expect(await lastLine(second)).toContain(
      `behind 1 earlier message with the same key: ${first}`,
    );
  });

  it.each(['slot', 'user-slot'])(
    'show a running step, and a second message that waits behind it for a concurrency %s',
    async (name) => {
      const first = await send(name);
      await shows(first, {
        waits: [],
        items: [{}, { status: 'running' }, { name: 'hold', status: 'running', durationMs: null }],
      });
      await waits(await send(name), { kind: 'concurrency', behind: [first] });
    },
  );

  it('name the rate limit, budget or breaker that holds a message back', async () => {
    for (const [name, state, wait] of [
      ['rate', 'completed', { kind: 'rate-limit', until: inAbout(DAY) }],
      [
        'user-rate',
        'completed',
        { kind: 'rate-limit', until: inAbout(DAY), reason: containing('each user') },
      ],
      ['user-budget', 'completed', { kind: 'budget', reason: containing('each user, $1') }],
      ['breaker', 'failed', { kind: 'breaker', reason: containing('the courier is down') }],
    ]) {
      await shows(await send(name, { key: name }), { state });
      await waits(await send(name, { key: name }), wait);
    }
    await waits(await send('budget'), {
      kind: 'budget',
      name: 'spend',
      reason: containing('of budget, $1, which does not renew'),
    });
    await waits(await send('budget'), { kind: 'budget', name: '' });
  });

  it('nest steps and calls, with costs, stack traces and labels, and sum them over time', async () => {
    const { correlation } = await shows(await send('order', { key: 'o-7', text: 'fail' }), {
      state: 'failed',
      key: 'o-7',
      user: 'ada',
      attributes: { plan: 'pro' },
      status: { stage: 'charging' },
      cost: { usd: 0.25, tokens: 7 },
    });
    const { items } = await timeline(correlation); // partitions are not read in one snapshot
    const pathOf = (event) =>
      event === undefined
        ? []
        : [...pathOf(items.find(({ id }) => id === event.parent)), event.kind];
    const [charge, book] = items.filter(({ kind }) => kind === 'step');
    expect(charge.cost).toEqual({ usd: 0.25, tokens: 7 });
    expect(book).toMatchObject({
      parent: charge.parent,
      error: { name: 'TypeError', stack: containing('timelines.test.ts') },
    });
    expect(pathOf(items.find((one) => one.agent === 'plain'))).toEqual([
      'message',
      'attempt',
      'call',
      'message',
      'attempt',
    ]);

    for (let i = 0; i < 5; i++) await shows(await send('order'), { state: 'completed' });
    for (const range of ['1h', '30d']) {
      const { body } = await api.get(`/fleets/jobs/series?range=${range}&agent=order`);
      expect(body).toMatchObject({
        total: { completed: 5, failed: 1, usd: 1.5, tokens: 42, p95Ms: expect.any(Number) },
        notes: [],
      });
      expect(body.points.reduce((sum, { completed }) => sum + completed, 0)).toBe(5);
    }
    expect((await api.get('/fleets/jobs/series?agent=nobody')).status).toBe(404);
    expect((await api.get('/fleets/jobs/series?range=1y')).status).toBe(400);
  });

  it.each(SDKS)(
    'show a call of $name as a conversation while it streams, until its user is erased',
    async (sdk) => {
      const { promise: hold, resolve } = Promise.withResolvers();
      model.url = (await modelServer((body) => ({ ...shop(body), hold }))).url;
      const id = await send(`ask${SDKS.indexOf(sdk)}`, {
        text: 'Please refund A-1',
        who: sdk.name,
      });
      const steps = await eventually(async () => {
        const found = (await timeline(id)).items.filter(({ kind }) => kind === 'step');
        expect(found).toMatchObject([
          { model: 'small' },
          { input: { json: { order: 'A-1' } } },
          { model: 'small', status: 'running' },
        ]);
        return found;
      }, POLLING);
      const read = () =>
        api.get(
          `/fleets/jobs/messages/${id}/conversation?event=${encodeURIComponent(steps[2].id)}`,
          { as: 'viewer' },
        );
      const cost = { tokens: 120, outputTokens: 20, usd: 0.0006 };
      const textMessage = (role, text) => ({ role, parts: [{ type: 'text', text }] });
      const before = [
        textMessage('system', 'Be brief.'),
        textMessage('user', 'Please refund A-1'),
        {
          role: 'assistant',
          parts: [{ type: 'tool-call', name: 'refund', value: { order: 'A-1' } }],
          cost,
        },
        { role: 'tool', parts: [{ type: 'tool-result', name: 'refund', value: { paid: 5 } }] },
      ];
      await eventually(
        async () =>
          expect((await read()).body).toMatchObject({
            streaming: true,
            messages: [...before, textMessage('assistant', 'The tool ')],
          }),
        POLLING,
      );
      resolve();
      await shows(id, { state: 'completed', cost: { tokens: 240 } });
      const answer = { ...textMessage('assistant', 'The tool said: {"paid":5}'), cost };
      expect((await read()).body).toEqual({
        model: 'small',
        streaming: false,
        earlier: 0,
        messages: [...before, answer],
        notes: [],
      });
      await app.forgetUser(sdk.name);
      expect((await read()).status).toBe(404);
    },
  );

  it("show a model's answers but not its prompts with recordPrompts: false", async () => {
    model.url = (await modelServer()).url;
    const id = await send('private');
    const calls = (await shows(id, { state: 'completed' })).items.filter((one) => one.model);
    const read = async (call) =>
      (
        await api.get(
          `/fleets/jobs/messages/${id}/conversation?event=${encodeURIComponent(call.id)}`,
        )
      ).body;
    const expected = { messages: [{ role: 'assistant' }], notes: ['The prompt is not recorded.'] };
    expect(await Promise.all(calls.map(read))).toMatchObject([expected, expected]);
  });

  it('name a halt or a stopped fleet as the reason why a message waits', async () => {
    gate.resolve();
    expect(
      (await api.post('/halts', { scope: 'agent/plain', reason: 'maintenance' })).status,
    ).toBeLessThan(300);
    const id = await send('plain');
    await waits(id, { kind: 'halt', reason: containing('maintenance') });
    await app.close();
    await waits(id, { kind: 'stopped' }, { kind: 'halt' });
    const client = await connectFleet({ ...address, name: 'jobs', queueWhenDown: true });
    const queued = await client.send(contracts.plain, { key: 'late', who: 'ada' });
    for (const answer of [await timeline(queued.id), await explain(queued.id)]) {
      expect(JSON.stringify(answer)).toContain('waits for it to be started');
    }
  });
}

describe('the timelines of an embedded fleet', { timeout: 120_000 }, () => {
  timelineTests(async (definition) => {
    const api = await startApi({ fleets: [definition] });
    const explain = (id) =>
      promisify(execFile)(process.execPath, [...SKEIN, 'explain', id], { cwd: api.cwd }).catch(
        (error) => error,
      );
    return { api, app: api.fleets[0], explain, address: { home: api.home } };
  });
});

describe.skipIf(!hasCluster)('with PostgreSQL and NATS, timelines', { timeout: 120_000 }, () => {
  const servers = useCluster();
  timelineTests(async (definition) => {
    const cluster = await servers.create({ partitions: 3, leaseMs: 60_000, keep: true });
    const app = await cluster.open(definition);
    const api = await startApi({ cluster: { store: cluster.store, nats: cluster.nats } });
    return {
      api,
      app,
      explain: (id) => cluster.skein(['explain', id, '--store', cluster.store]),
      address: { store: cluster.store, nats: cluster.nats },
    };
  });

  it('record no prompt that could quote an encrypted field', async () => {
    const { url } = await modelServer(() => ({ text: 'Done.' }));
    const Pay = defineContract('pay', Type.Object({ card: Type.String() }), {
      encrypted: ['card'],
    });
    const pay = agent('pay', { inputs: [Pay] }, async ({ card }, ctx) => {
      ctx.setStatus({ card });
      await SDKS[0].ask(ctx, url, {}, `Charge ${card}`);
    });
    const cluster = await servers.create({ partitions: 1, leaseMs: 60_000 });
    const security = {
      keySource: `file:${cluster.write('key', randomBytes(32).toString('base64'))}`,
    };
    const app = await cluster.open(fleet({ name: 'desk', agents: [pay] }), { security });
    const api = await startApi({ cluster: { store: cluster.store, security } });
    onTestFinished(() => api.close());
    const { id } = await app.send(Pay, { card: 'secret-card' });
    await app.result(id);
    const { body } = await api.get(timelinePath(id));
    const event = encodeURIComponent(body.items.find(({ model }) => model).id);
    expect(body.status).toEqual({ card: '[encrypted]' });
    expect(
      (await api.get(`/fleets/desk/messages/${id}/value?event=${event}&field=input`)).status,
    ).toBe(404);
    expect(
      (await api.get(`/fleets/desk/messages/${id}/conversation?event=${event}`)).body,
    ).toMatchObject({
      messages: [{ role: 'assistant', parts: [{ text: 'Done.' }] }],
      notes: [expect.stringContaining('encrypted fields')],
    });
  });
});
