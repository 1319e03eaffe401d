/** Steps, sleeps and signals of handlers on a real host. */
import { once } from 'node:events';
import { expect, it } from 'vitest';
import { agent, defineContract, NonRetryableError, Type } from '../../../../src/entry/index.ts';
import { flowHome, suspended } from './fixture.ts';

const Job = defineContract(
  'test.intent.job.v1',
  Type.Object({ key: Type.Optional(Type.String()), n: Type.Number() }),
  {
    orderingKey: 'key',
  },
);
const Answer = defineContract('test.event.answer.v1', Type.Object({ yes: Type.Boolean() }));

it('a finished step runs once across retries, waits and a restart, and replays see the same time, random numbers and field order', async () => {
  const { open } = flowHome();
  const ran: string[] = [];
  const seen = new Set<string>();
  const worker = agent('worker', { offers: [Job] }, async (job, ctx) => {
    const first = await ctx.step('first', () => (ran.push('first'), { z: ctx.random(), a: 19.99 }));
    const nothing = await ctx.step('void', () => void ran.push('void'));
    seen.add(JSON.stringify([job, first, nothing, ctx.now, ctx.random(), ctx.uuid()]));
    const keys = await ctx.step('flaky', ({ idempotencyKey }) => {
      if (ran.push(idempotencyKey) === 3) throw new Error('not yet');
      return idempotencyKey;
    });
    await ctx.sleep(1);
    return [keys, await ctx.waitForSignal(Answer), ctx.attempt];
  });
  const first = await open({ agents: [worker] });
  const { id } = await first.send(Job, { n: 1, key: 'a' });
  await expect
    .poll(() => first.host.read('flow', { table: 'wait', prefix: '', limit: 1 }))
    .toMatchObject([{ value: { kind: 'signal' } }]);
  await first.close();
  const second = await open({ agents: [worker] });
  expect(await second.signal(id, Answer, { yes: true })).toBe(true);
  expect(await second.result(id)).toEqual([ran[2], { yes: true }, 1]);
  expect(ran).toEqual(['first', 'void', ran[2], ran[2]]);
  expect([...seen]).toEqual([
    expect.stringMatching(/^\[{"n":1,"key":"a"},{"z":0\.\d+,"a":19\.99},null,.*-4\w{3}-[89ab]/),
  ]);
  expect(await second.signal(id, Answer, { yes: true })).toBe(false);
  const left = await Promise.all(
    ['step', 'payload', 'wait', 'item'].map((table) =>
      second.host.read('flow', { table, prefix: '', limit: 1 }),
    ),
  );
  expect(left.flat()).toEqual([]);
});

it('gives parallel branches with repeated step names their own results in a replay', async () => {
  let ran = 0;
  const gates = [0, 1, 2].map(() => Promise.withResolvers<void>());
  const worker = agent('worker', { offers: [Job] }, async (_, ctx) => {
    const results = await Promise.all(
      [0, 1, 2].map(async (n) => {
        const a = await ctx.step('load', async () => ((ran += 1), await gates[n]!.promise, n));
        return ctx.step('load', () => ((ran += 1), gates[n - 1]?.resolve(), `${a}`));
      }),
    );
    await ctx.sleep(1);
    await ctx.waitForSignal('go');
    return results;
  });
  const flow = await flowHome().open({ agents: [worker] });
  const { id } = await flow.send(Job, { n: 0 });
  gates[2]!.resolve();
  await suspended(flow);
  await flow.signal(id, 'go');
  expect(await flow.result(id)).toEqual(['0', '1', '2']);
  expect(ran).toBe(6);
});

it('a failing step runs maxAttempts times, and a replay rethrows its caught error without running it again', async () => {
  const ran: string[] = [];
  const fail = (name: string) => (): never => {
    ran.push(name);
    throw Object.assign(new RangeError('no'), { status: 429 });
  };
  const worker = agent('worker', { offers: [Job] }, async (_, ctx) => {
    const caught = await ctx
      .step('a', fail('a'), { maxAttempts: 2 })
      .catch(({ name, status }) => `${name} ${status}`);
    await ctx.waitForSignal('never', { timeoutMs: 20 });
    return caught;
  });
  const flow = await flowHome().open({ agents: [worker] });
  expect(await flow.call(Job, { n: 0 })).toBe('RangeError 429');
  expect(ran).toEqual(['a', 'a']);
});

it('a waiting handler uses no concurrency slot and does not time out, but still blocks its ordering key', async () => {
  const order: number[] = [];
  const worker = agent(
    'worker',
    { inputs: [Job], concurrency: 1, waitingMax: 4, timeoutMs: Infinity },
    async ({ n }, ctx) => {
      if (n < 10) await ctx.waitForSignal('go');
      order.push(n);
      return n;
    },
  );
  const flow = await flowHome().open({ inputs: [Job], agents: [worker] });
  const sent = await Promise.all(
    Array.from({ length: 10 }, (_, n) => flow.send(Job, { key: `k${n}`, n })),
  );
  await suspended(flow, 10);
  const behind = await flow.send(Job, { key: 'k0', n: 10 });
  expect(await flow.call(Job, { key: 'other', n: 11 })).toBe(11);
  await flow.signal(sent[0]!.id, 'go');
  await flow.result(behind.id);
  expect(order).toEqual([11, 0, 10]);
});

it("signals sent before their wait stay in order and reach the message's later agents, and a wait returns null at its timeout", async () => {
  const Next = defineContract('test.event.next.v1', Type.Number());
  const sent = Promise.withResolvers<void>();
  const got: unknown[] = [];
  const a = agent('a', { inputs: [Job], outputs: [Next] }, async ({ n }, { emit }) =>
    sent.promise.then(() => emit(Next, n)),
  );
  const b = agent('b', { inputs: [Next] }, async (_, { waitForSignal }) => {
    got.push([
      await waitForSignal('x'),
      await waitForSignal('x'),
      await waitForSignal('x', { timeoutMs: 5 }),
    ]);
  });
  const flow = await flowHome().open({ inputs: [Job], agents: [a, b] });
  const { id } = await flow.send(Job, { n: 0.5 });
  await Promise.all([
    flow.signal(id, 'x', 1, 'k'),
    flow.signal(id, 'x', 1, 'k'),
    flow.signal(id, 'x', { n: 2 }),
  ]);
  sent.resolve();
  await flow.settled();
  expect(got).toEqual([[1, { n: 2 }, null]]);
});

it('lets a sleep win a race against a running step, and aborts the step', async () => {
  const aborted = Promise.withResolvers<unknown>();
  const worker = agent('worker', { offers: [Job] }, (_, ctx) =>
    Promise.race([
      ctx.step('slow', async ({ signal }) => aborted.resolve(await once(signal, 'abort'))),
      ctx.sleep(5).then(() => 'late'),
    ]),
  );
  const flow = await flowHome().open({ agents: [worker] });
  expect(await flow.call(Job, { n: 0 })).toBe('late');
  await aborted.promise;
});

it.each([
  ['another step', ['charge'], 'stored as step "draft", but the handler now starts step "charge"'],
  ['no step', [], 'stored as step "draft", but the handler now returns'],
])(
  'dead-letters a message with the recorded and the actual operation if changed code has %s',
  async (_name, steps, detail) => {
    const { open } = flowHome();
    const before = agent('worker', { offers: [Job] }, async (_, ctx) => {
      await ctx.step('draft', () => 1);
      await ctx.waitForSignal('go');
    });
    const first = await open({ agents: [before] });
    const { id } = await first.send(Job, { n: 0 });
    await suspended(first);
    await first.close();
    const after = agent('worker', { offers: [Job] }, async (_, ctx) => {
      await Promise.all(steps.map((name) => ctx.step(name, () => 2))).catch(() => {});
      return 'new';
    });
    const second = await open({ agents: [after] });
    await second.signal(id, 'go');
    await expect(second.result(id)).rejects.toMatchObject({
      code: 'message-failed',
      message: expect.stringContaining(detail),
    });
    const [letter] = await second.deadLetters();
    expect(letter).toMatchObject({
      triesTotal: 1,
      detail: expect.stringContaining('NonDeterminismError'),
    });
    await second.retry(letter!.key);
    await second.settled();
    expect(await second.result(id)).toBe('new');
  },
);

it.each<[string, Parameters<typeof agent<readonly [typeof Job]>>[2]]>([
  [
    'step cannot be used inside step "outer"',
    (_, ctx) => ctx.step('outer', () => ctx.step('inner', () => 1)),
  ],
  [
    'setState cannot be used inside step "outer"',
    (_, ctx) => ctx.step('outer', () => ctx.setState(null)),
  ],
  ['the result of step "code" cannot be stored', (_, ctx) => ctx.step('code', () => () => {})],
  ['never', (_, ctx) => ctx.step('final', () => Promise.reject(new NonRetryableError('never')))],
])(
  'a message is dead-lettered without a retry on the permanent error "%s"',
  async (detail, handler) => {
    const flow = await flowHome().open({
      inputs: [Job],
      agents: [agent('worker', { inputs: [Job] }, handler)],
    });
    await expect(flow.call(Job, { n: 0 })).rejects.toThrow(detail);
    expect(await flow.deadLetters()).toMatchObject([{ triesTotal: 1 }]);
  },
);

it('a wait neither reruns an at-most-once handler nor counts spending twice', async () => {
  let calls = 0;
  const spender = agent('spender', { inputs: [Job] }, async (_, ctx) => {
    ctx.spend({ tokens: 1 });
    await ctx.step('ask', () => ctx.spend({ tokens: 10 }));
    await ctx.sleep(20);
    ctx.spend({ tokens: 100 });
  });
  const payer = agent(
    'payer',
    { inputs: [Job], atMostOnce: true },
    (_, ctx) => ((calls += 1), ctx.sleep(20)),
  );
  const flow = await flowHome().open({ inputs: [Job], agents: [spender, payer] });
  await flow.call(Job, { n: 0 });
  expect(calls).toBe(1);
  expect((await flow.status()).budget?.total.tokens).toBe(111);
});

it('carries large inputs, steps, signals, state and results', async () => {
  const text = '😀"'.repeat(100_000);
  const Big = defineContract(
    'test.intent.big.v1',
    Type.Object({ key: Type.String(), text: Type.String() }),
    {
      orderingKey: 'key',
    },
  );
  const worker = agent('worker', { offers: [Big], state: '' }, async (data, ctx) => {
    const stored = await ctx.step('copy', () => data.text);
    ctx.setState(ctx.state + stored);
    return [ctx.state, stored, await ctx.waitForSignal('more')];
  });
  const flow = await flowHome().open({ agents: [worker] });
  for (const state of ['', text, text + text]) {
    const { id } = await flow.send(Big, { key: 'a', text });
    await suspended(flow);
    await flow.signal(id, 'more', text);
    expect(JSON.stringify(await flow.result(id)) === JSON.stringify([state, text, text])).toBe(
      true,
    );
  }
});

it('takes a signal by the short name of its contract, and checks its data', async () => {
  const worker = agent('worker', { offers: [Job] }, (_, ctx) => ctx.waitForSignal(Answer));
  const flow = await flowHome().open({ agents: [worker] });
  const { id } = await flow.send(Job, { n: 0 });
  await suspended(flow);
  await expect(flow.signal(id, 'answer', { yes: 1 })).rejects.toMatchObject({
    code: 'invalid-data',
  });
  await flow.signal(id, 'answer', { yes: true });
  expect(await flow.result(id)).toEqual({ yes: true });
});
