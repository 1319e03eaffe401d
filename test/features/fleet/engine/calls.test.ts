/**
 * Calls between agents, results, cancellation, backpressure and the end of a flow, on a real host.
 */
import { once } from 'node:events';
import { expect, it, vi } from 'vitest';
import { agent, defineContract, NonRetryableError, Type } from '../../../../src/entry/index.ts';
import { flowHome, suspended } from './fixture.ts';

const data = Type.Object({ key: Type.Optional(Type.String()), n: Type.Number() });
const contract = (name: string) =>
  defineContract(`test.intent.${name}.v1`, data, { orderingKey: 'key', result: Type.Number() });
const [Outer, Inner] = [contract('outer'), contract('inner')];
const Out = defineContract('test.event.out.v1', data);
const range = (length: number): number[] => Array.from({ length }, (_, n) => n);

it("ctx.callAll with more calls than the callee's queue holds keeps their order, its concurrency limit and one correlation id", async () => {
  let [running, most, runs] = [0, 0, 0];
  const correlations = new Set<string>();
  const inner = agent(
    'inner',
    { offers: [Inner], waitingMax: 2, concurrency: 64 },
    async ({ n }, ctx) => {
      correlations.add(ctx.message.correlation);
      most = Math.max(most, (running += 1));
      await ctx.step('work', () => {});
      running -= 1;
      return n / 2;
    },
  );
  const outer = agent('outer', { offers: [Outer], concurrency: 1 }, async ({ n }, ctx) => {
    runs += 1;
    const halves = await ctx.callAll(
      Inner,
      range(n).map((each) => ({ n: each })),
      { concurrency: 20 },
    );
    expect(halves).toEqual(range(n).map((each) => each / 2));
    expect(await ctx.callAll(Inner, [])).toEqual([]);
    return (await Promise.all([ctx.call(Inner, { n: 2 }), ctx.call(Inner, { n: 4 })])).reduce(
      (a, b) => a + b,
    );
  });
  const flow = await flowHome().open({ agents: [outer, inner] });
  const { id } = await flow.send(Outer, { n: 300 }, 'job');
  expect(await flow.result(id)).toBe(3);
  expect([...correlations]).toEqual([id]);
  expect(most <= 20).toBe(true);
  expect(runs <= 5).toBe(true);
  expect(await flow.send(Outer, { n: 300 }, 'job')).toEqual({ id });
  expect(await flow.call(Outer, { n: 300 }, 'job')).toBe(3);
});

it('rejects a call whose callee fails or returns an invalid result, and cancels the rest of a fan-out', async () => {
  const inner = agent('inner', { offers: [Inner], maxAttempts: 1 }, async ({ n }, ctx) => {
    if (n === 0) await ctx.sleep(Infinity);
    if (n === 1) throw new NonRetryableError('no price');
    return 'text' as never;
  });
  const errors: unknown[] = [];
  const outer = agent('outer', { offers: [Outer] }, async (_, ctx) => {
    const all = await ctx
      .callAll(Inner, [{ n: 0 }, { n: 1 }, { n: 0 }], { concurrency: 2 })
      .catch((error) => error);
    errors.push(all, await ctx.call(Inner, { n: 2 }).catch((error) => error));
    return 0;
  });
  const flow = await flowHome().open({ agents: [outer, inner] });
  await flow.call(Outer, { n: 0 });
  await flow.settled();
  expect(errors).toMatchObject([
    { name: 'MessageFailedError', message: `inner failed on ${Inner.type}: no price` },
    { code: 'message-failed', message: expect.stringContaining('the result of') },
  ]);
});

it('allows recursion at concurrency 1, but rejects a call that its own ordering key would block', async () => {
  const sum = agent(
    'sum',
    { offers: [Outer], concurrency: 1, waitingMax: 1 },
    async ({ key, n }, ctx) =>
      n === 0
        ? 0
        : n + (await ctx.call(Outer, { n: n - 1, ...(key === undefined ? {} : { key }) })),
  );
  const flow = await flowHome().open({ agents: [sum] });
  expect(await flow.call(Outer, { n: 10 })).toBe(55);
  await expect(flow.call(Outer, { key: 'a', n: 1 })).rejects.toThrow(
    'would deadlock: sum handles the ordering key "a"',
  );
});

it('breaks a deadlock between two messages that call into each other’s ordering key', async () => {
  const swap = agent('swap', { offers: [Outer] }, async ({ key, n }, ctx) => {
    if (n === 0) return 1;
    await ctx.waitForSignal('go');
    return ctx
      .call(Outer, { key: key === 'a' ? 'b' : 'a', n: 0 })
      .catch(({ code }) => (code === 'deadlock' ? -1 : 0));
  });
  const flow = await flowHome().open({ agents: [swap] });
  const sent = await Promise.all(['a', 'b'].map((key) => flow.send(Outer, { key, n: 1 })));
  await Promise.all(sent.map(({ id }) => flow.signal(id, 'go')));
  expect(
    (await Promise.all(sent.map(({ id }) => flow.result(id)))).toSorted((a, b) => a - b),
  ).toEqual([-1, 1]);
});

it('cancels queued, running and suspended work with everything that it has called, without dead letters', async () => {
  const started = Promise.withResolvers<AbortSignal>();
  const inner = agent('inner', { offers: [Inner], outputs: [Out] }, async ({ n }, ctx) => {
    ctx.emit(Out, { n });
    if (n === 0) await ctx.sleep(3_600_000);
    started.resolve(ctx.signal);
    await once(ctx.signal, 'abort');
    return n;
  });
  const outer = agent('outer', { offers: [Outer] }, async ({ n }, ctx) =>
    n === 0 ? (await ctx.callAll(Inner, [{ n: 0 }, { n: 1 }])).length : n,
  );
  const flow = await flowHome().open({ outputs: [Out], agents: [outer, inner] });
  const [first, queued, last] = await Promise.all(
    [0, 1, 2].map((n) => flow.send(Outer, { key: 'a', n })),
  );
  const signal = await started.promise;
  await suspended(flow, 2);
  await expect(flow.result(first!.id, { timeoutMs: 1 })).rejects.toMatchObject({ code: 'timeout' });
  expect(await flow.cancel(queued!.id)).toBe(true);
  expect(await flow.cancel(first!.id)).toBe(true);
  expect(await flow.cancel(first!.id)).toBe(false);
  await expect(flow.result(first!.id)).rejects.toMatchObject({ code: 'cancelled' });
  expect(await flow.result(last!.id)).toBe(2);
  expect(signal.reason.code).toBe('cancelled');
  await flow.settled();
  expect(await flow.deadLetters()).toEqual([]);
  expect(await flow.outputs()).toEqual([]);
  await expect(flow.result('0'.repeat(32))).rejects.toMatchObject({ code: 'not-found' });
});

it('pauses a producer while the next queue is full, and takes any number of emitted messages', async () => {
  let [read, ahead] = [0, 0];
  const split = agent(
    'split',
    { inputs: [Outer], outputs: [Inner], concurrency: 1 },
    ({ n }, { emit }) => {
      ahead = Math.max(ahead, n * 300 - read);
      for (const each of range(300)) emit(Inner, { n: each });
    },
  );
  const reader = agent(
    'read',
    { inputs: [Inner], waitingMax: 50, concurrency: 32 },
    () => void (read += 1),
  );
  const flow = await flowHome().open({ inputs: [Outer], agents: [split, reader] });
  await Promise.all(range(3).map((n) => flow.send(Outer, { n })));
  await flow.settled();
  expect(read).toBe(900);
  expect(ahead < 50).toBe(true);
  expect(await flow.deadLetters()).toEqual([]);
});

it('spaces attempts by the rate limit, also across a restart', async () => {
  const { open } = flowHome();
  const starts: number[] = [];
  const limited = (perMs: number) =>
    agent('limited', { offers: [Outer], rateLimit: { max: 1, perMs } }, (_, { now }) =>
      starts.push(now),
    );
  const fast = await open({ agents: [limited(20)] });
  await Promise.all(range(4).map((n) => fast.call(Outer, { n })));
  expect(starts.slice(1).filter((at, n) => at - starts[n]! < 20)).toEqual([]);
  await fast.close();
  const slow = await open({ agents: [limited(3_600_000)] });
  await slow.send(Outer, { n: 0 });
  expect((await slow.status()).agents).toMatchObject([{ waiting: 1, running: 0 }]);
});

it('drains: running handlers finish, queued messages stay, and callers get a ClosedError', async () => {
  const { open } = flowHome();
  const [started, release] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  const worker = agent(
    'worker',
    { offers: [Outer], concurrency: 1, atMostOnce: true },
    async ({ n }, ctx) => {
      started.resolve();
      await release.promise;
      if (n === 2) await once(ctx.signal, 'abort');
      return ctx.step('last', () => n);
    },
  );
  const first = await open({ agents: [worker] });
  const running = first.call(Outer, { n: 0 });
  const { id } = await first.send(Outer, { n: 1 });
  const queued = first.result(id).catch((error) => error);
  await started.promise;
  const drained = first.drain();
  await expect(first.send(Outer, { n: 9 })).rejects.toMatchObject({
    code: 'closed',
    rejection: 'closing',
  });
  await first.signal(id, 'after the stop');
  release.resolve();
  expect(await drained).toMatchObject({ unfinished: 0 });
  expect(await running).toBe(0);
  expect(await queued).toMatchObject({ code: 'closed' });
  expect(await queued).not.toHaveProperty('rejection');
  await expect(first.status()).rejects.toMatchObject({ code: 'closed' });
  const second = await open({ agents: [worker] });
  expect(await second.result(id)).toBe(1);
  await second.send(Outer, { n: 2 });
  expect(await second.drain({ timeoutMs: 10 })).toEqual({ unfinished: 1 });
});

it('copies values when they are handed over, and survives an onOutput that throws', async () => {
  const warned = vi.spyOn(process, 'emitWarning').mockImplementation(() => {});
  const echo = agent(
    'echo',
    { inputs: [Outer], outputs: [Out], order: 'all', state: { n: 0 } },
    ({ n }, ctx) => {
      const row = { n: n + ctx.state.n };
      ctx.emit(Out, row);
      ctx.setState(row);
      row.n = -1;
    },
  );
  const flow = await flowHome().open({
    inputs: [Outer],
    outputs: [Out],
    agents: [echo],
    onOutput() {
      throw new Error('broken');
    },
  });
  const row = { n: 0 };
  await Promise.all([0.5, 1.25, 2].map((n) => flow.send(Outer, Object.assign(row, { n }))));
  await flow.settled();
  expect((await flow.outputs()).map(({ message }) => message.data)).toEqual([
    { n: 0.5 },
    { n: 1.75 },
    { n: 3.75 },
  ]);
  expect(
    warned.mock.calls.filter(([text]) => /^onOutput of fleet test failed .*: broken$/.test(text)),
  ).toHaveLength(1);
  warned.mockRestore();
});

it('keeps the newest outputs and expires results', async () => {
  const { open } = flowHome();
  const echo = agent(
    'echo',
    { offers: [Outer], outputs: [Out] },
    ({ n }, { emit }) => (emit(Out, { n }), n),
  );
  const first = await open({ outputs: [Out], agents: [echo], keepOutputs: 4 });
  const sent = await Promise.all(range(6).map((n) => first.send(Outer, { key: 'a', n })));
  await first.settled();
  expect((await first.outputs(0, 3)).map(({ number }) => number)).toEqual([3, 4, 5]);
  expect((await first.status()).outputs).toEqual({ first: 3, last: 6 });
  await first.close();
  const second = await open({ outputs: [Out], agents: [echo], keepOutputs: 1, keepResultsMs: 1 });
  await expect.poll(() => second.result(sent[5]!.id).catch(({ code }) => code)).toBe('not-found');
  expect(await second.outputs()).toMatchObject([{ number: 6 }]);
});

it('stores a growing state as diffs, and reads it back exactly', async () => {
  const lines = range(150).map((n) => `${'😀'.repeat(n % 7)}${n}`.repeat(9));
  const wrong: number[] = [];
  const talk = agent(
    'talk',
    { inputs: [Outer], state: { lines: [] as string[], count: 0 } },
    ({ n }, { state, setState }) => {
      if (state.lines.join() !== lines.slice(0, n).join()) wrong.push(n);
      setState(n === lines.length ? null : { count: n, lines: [...state.lines, lines[n]!] });
    },
  );
  const flow = await flowHome().open({ inputs: [Outer], agents: [talk] });
  const parts = () => flow.host.read('flow', { table: 'state', prefix: '', limit: 100 });
  await Promise.all(lines.map((_, n) => flow.send(Outer, { key: 'a', n })));
  await flow.settled();
  expect((await parts()).length > 1).toBe(true);
  expect(wrong).toEqual([]);
  await flow.call(Outer, { key: 'a', n: lines.length });
  expect(await parts()).toEqual([]);
  expect(wrong).toEqual([]);
});

it.each<[object, string]>([
  [{ concurency: 2 }, 'did you mean "concurrency"'],
  [{ timeoutMs: Number.NaN }, '"timeoutMs" must be'],
  [{ rateLimit: { max: 1 } }, '"rateLimit.perMs" is required'],
  [{ state: { run() {} } }, 'cannot be stored'],
])('rejects the agent options %o', (options, text) => {
  expect(() => agent('a', { inputs: [Outer], ...options }, () => {})).toThrow(text);
});
