/** Fleets of real agents on a real host: what their users are promised, one by one. */
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import {
  agent,
  type Contract,
  defineContract,
  fleet,
  type Flow,
  NonRetryableError,
  openRuns,
  replayFlow,
  Type,
} from '../../../../src/entry/index.ts';
import { decideCanary } from '../../../../src/features/fleet/engine/inspection/inspect.ts';
import { temporaryDirectory } from '../../../support/temporary.ts';

const closed = { additionalProperties: false } as const;
const contract = (type: string, terms = {}) =>
  defineContract(type, Type.Object({ item: Type.String(), n: Type.Integer() }, closed), {
    orderingKey: 'item',
    ...terms,
  });
const Asked = contract('shop.event.asked.v1', { durability: 'ephemeral' });
const Priced = contract('shop.event.priced.v1');
const Billed = contract('shop.event.billed.v1');
const Risky = contract('shop.intent.risky.v1', { risk: 'gated' });

let home = '';
const flows: Flow[] = [];
beforeEach(() => void (home = temporaryDirectory('flow')));
afterEach(async () => {
  for (const flow of flows.splice(0)) await flow.close();
});
const open = async ({ home: directory = home, ...options }): Promise<Flow> => {
  const flow = await fleet({ name: 'shop', outputs: [Billed], ...options }).open({
    home: directory,
  });
  flows.push(flow);
  return flow;
};
const forwardingAgent = (
  name: string,
  from: Contract,
  to: typeof Priced,
  work: (n: number) => unknown = () => {},
) =>
  agent(name, { inputs: [from], outputs: [to], maxAttempts: 2 }, async (data, { emit }) => {
    const { item, n } = data as { item: string; n: number };
    await work(n);
    emit(to, { item, n });
  });
const billed = async (flow: Flow): Promise<unknown[]> =>
  (await flow.outputs()).map(({ message }) => message.data);

/** Works until it is told to stop. */
const untilStopped = (signal: AbortSignal): Promise<unknown> => once(signal, 'abort');

describe('a fleet', () => {
  it('passes each message through all agents exactly once, in key order and with its causation', async () => {
    const flow = await open({
      agents: [forwardingAgent('price', Asked, Priced), forwardingAgent('bill', Priced, Billed)],
    });
    const all = Array.from({ length: 30 }, (_, n) => ({ item: `i${n % 3}`, n }));
    await Promise.all(all.map((one) => flow.send(Asked, one, `ask ${one.n}`)));
    await flow.send(Asked, all[0]!, 'ask 0');
    await flow.settled();
    const said = await flow.outputs();
    expect(said).toHaveLength(30);
    for (const item of ['i0', 'i1', 'i2']) {
      const seen = (await billed(flow)).filter((one) => (one as { item: string }).item === item);
      expect(seen).toEqual(all.filter((one) => one.item === item));
    }
    expect(new Set(said.map(({ message }) => message.correlation)).size).toBe(30);
    expect((await flow.status()).agents.map(({ done, waiting }) => [done, waiting])).toEqual([
      [30, 0],
      [30, 0],
    ]);
  });

  it('keeps state per key, discarding the changes of a failed attempt', async () => {
    let fails = 2;
    const count = agent(
      'count',
      { inputs: [Asked], outputs: [Billed], state: { sum: 0 } },
      ({ item, n }, { emit, state, setState }) => {
        emit(Billed, { item, n: state.sum + n });
        setState({ sum: state.sum + n });
        if (item === 'b' && fails-- > 0) throw new Error('not now');
      },
    );
    const flow = await open({ agents: [count] });
    for (const [item, n] of [
      ['a', 1],
      ['b', 10],
      ['a', 2],
      ['b', 20],
    ] as const) {
      await flow.send(Asked, { item, n });
    }
    await flow.settled();
    const by = async (item: string): Promise<unknown[]> =>
      (await billed(flow)).flatMap((one) =>
        (one as { item: string }).item === item ? [(one as { n: number }).n] : [],
      );
    expect(await by('a')).toEqual([1, 3]);
    expect(await by('b')).toEqual([10, 30]);
  });

  it('dead-letters a message after its last attempt, and retries it at the agent that failed', async () => {
    let broken = true;
    const seen: number[] = [];
    const price = forwardingAgent('price', Asked, Priced, (n) => {
      if (broken && n === 2) throw new Error('no price for it');
    });
    const flow = await open({
      agents: [
        price,
        forwardingAgent('watch', Asked, Billed, (n) => seen.push(n)),
        forwardingAgent('bill', Priced, Billed),
      ],
    });
    for (const n of [1, 2, 3]) await flow.send(Asked, { item: 'a', n });
    await flow.settled();
    const [letter, ...more] = await flow.deadLetters();
    expect(more).toEqual([]);
    expect(letter).toMatchObject({ type: Asked.type, detail: 'no price for it', triesTotal: 2 });
    expect(letter!.audience).toMatch(/\/flow\/price$/);
    await flow.retry(letter!.key); // it fails again, and is another one
    await flow.settled();
    broken = false;
    const [again] = await flow.deadLetters();
    await flow.retry(again!.key);
    await flow.settled();
    expect(await flow.deadLetters()).toEqual([]);
    expect(seen).toEqual([1, 2, 3]);
    expect(await billed(flow)).toHaveLength(6);
  });

  it('dead-letters a message whose handler throws NonRetryableError or emits invalid data', async () => {
    const refuse = agent('refuse', { inputs: [Asked], outputs: [Billed] }, ({ n }, { emit }) => {
      if (n === 1) throw new NonRetryableError('never');
      emit(Billed, { item: 'a', n: 1.5 });
    });
    const flow = await open({
      agents: [
        { ...refuse, plan: { ...refuse.plan, retry: { ...refuse.plan.retry, triesMax: 1 } } },
      ],
    });
    await flow.send(Asked, { item: 'a', n: 1 });
    await flow.send(Asked, { item: 'a', n: 2 });
    await flow.settled();
    expect((await flow.deadLetters()).map(({ detail }) => detail).toSorted()).toEqual([
      'never',
      expect.stringContaining('/n: must be integer'),
    ]);
  });

  it('interrupts a handler at a halt and continues its message after the resume', async () => {
    const top = home;
    execFileSync('git', ['init', '-q'], { cwd: top });
    home = join(top, '.skein');
    const began: (() => void)[] = [];
    let ended = 0;
    const wait = agent(
      'wait',
      { inputs: [Asked], outputs: [Billed] },
      async (data, { emit, signal }) => {
        const isFirst = began.shift();
        isFirst?.();
        if (isFirst !== undefined) {
          await new Promise((_, reject) =>
            signal.addEventListener('abort', () => reject(new Error(`ended ${(ended += 1)}`))),
          );
        }
        emit(Billed, data);
      },
    );
    const flow = await open({ agents: [wait] });
    const working = new Promise<void>((resolve) => began.push(resolve));
    await flow.send(Asked, { item: 'a', n: 1 });
    await working;
    const runs = await openRuns(top);
    if (!runs.ok) throw new Error(runs.problem.what);
    const halted = await runs.value.halt({
      scope: 'agent/wait',
      level: 'HALTED',
      reason: 'test',
      key: null,
    });
    if (!halted.ok) throw new Error(halted.problem.what);
    expect(halted.value.answers).toMatchObject([{ who: 'host shop', left: [] }]);
    await flow.send(Asked, { item: 'b', n: 2 });
    expect(ended).toBe(1);
    expect(await flow.outputs()).toEqual([]);
    expect((await flow.status()).open).toBe(2);
    await runs.value.resumeHalt(halted.value.id, 'test', null);
    await flow.settled();
    expect(await billed(flow)).toEqual([
      { item: 'a', n: 1 },
      { item: 'b', n: 2 },
    ]);
    expect(await flow.deadLetters()).toEqual([]);
    home = top;
  });

  it('dead-letters a message of a high-risk contract that no policy permits or that a halt blocks', async () => {
    const top = home;
    execFileSync('git', ['init', '-q'], { cwd: top });
    home = join(top, '.skein');
    const agents = [forwardingAgent('ask', Asked, Risky), forwardingAgent('act', Risky, Billed)];
    const strict = await open({ agents });
    await strict.send(Asked, { item: 'a', n: 1 });
    await strict.settled();
    expect(await strict.deadLetters()).toMatchObject([
      { type: Risky.type, reason: 'denied', detail: expect.stringContaining('no-rule') },
    ]);
    await expect(strict.send(Risky, { item: 'a', n: 1 })).rejects.toThrow(
      /needs an approval.*emit it from an agent/,
    );
    await flows.pop()!.close();
    const flow = await open({
      agents,
      rules: [{ kind: 'message', name: Risky.type, principal: '*' }],
    });
    await flow.retry((await flow.deadLetters())[0]!.key);
    await flow.settled();
    expect(await billed(flow)).toEqual([{ item: 'a', n: 1 }]);
    const runs = await openRuns(top);
    if (!runs.ok) throw new Error(runs.problem.what);
    const halted = await runs.value.halt({
      scope: 'agent/act',
      level: 'HALTED',
      reason: 'test',
      key: null,
    });
    if (!halted.ok) throw new Error(halted.problem.what);
    await flow.send(Asked, { item: 'a', n: 2 });
    await flow.settled();
    await runs.value.resumeHalt(halted.value.id, 'test', null);
    const [letter] = await flow.deadLetters();
    expect(await billed(flow)).toMatchObject([{ n: 1 }]);
    expect(letter).toMatchObject({ type: Risky.type, reason: 'halted' });
    await flow.retry(letter!.key);
    await flow.settled();
    expect(await billed(flow)).toHaveLength(2);
    home = top;
  });

  it('alerts when an agent misses its latency target for three intervals', async () => {
    vi.useFakeTimers({ toFake: ['setInterval'] });
    const alerts: string[] = [];
    const slow = agent(
      'slow',
      { inputs: [Asked], outputs: [Billed], slo: { p95: 1 } },
      async (data, { emit }) => {
        await new Promise((resolve) => setTimeout(resolve, 5));
        emit(Billed, data);
      },
    );
    const slo = { p95: 60_000, until: Billed };
    const flow = await open({
      agents: [slow],
      slo,
      onAlert: ({ rule, labels }) => void (rule === 'flow-slo-missed' && alerts.push(labels)),
    });
    for (let n = 0; n < 3; n++) {
      expect(alerts).toEqual([]);
      await flow.send(Asked, { item: 'a', n });
      await flow.settled();
      vi.advanceTimersByTime(10_000);
    }
    vi.useRealTimers();
    expect(alerts).toEqual(['{class="slow"}']);
    expect((await flow.status()).whole).toMatchObject({ done: 3, p95: expect.any(Number) });
  });

  it('replays deterministically and reports where a changed agent first diverges', async () => {
    const sum = (factor: number) =>
      agent(
        'sum',
        { inputs: [Asked], outputs: [Billed], state: 0 },
        ({ item, n }, { emit, state, setState }) => {
          const next = state + (n > 2 ? n * factor : n);
          emit(Billed, { item, n: next });
          setState(next);
        },
      );
    const flow = await open({ agents: [sum(1)] });
    for (const n of [1, 2, 3, 4]) await flow.send(Asked, { item: 'a', n });
    await flow.settled();
    const same = await replayFlow({ home, name: 'shop', agents: [sum(1)] });
    expect(same).toMatchObject({
      messages: 4,
      differing: 0,
      first: null,
      missing: 0,
      after: same.before,
    });
    const other = await replayFlow({ home, name: 'shop', agents: [sum(2)] });
    expect(other).toMatchObject({
      messages: 4,
      differing: 2,
      before: same.before,
      first: { agent: 'sum', took: Asked.type },
    });
    expect(other.first!.expected).toEqual(expect.stringContaining('"n":6'));
    expect(other.first!.actual).toEqual(expect.stringContaining('"n":9'));
  });

  it.each([1, 1000, 100_000])(
    'reports changed state values on replay, but not reordered keys (%i characters)',
    async (chars) => {
      const keep = (make: (n: number, text: string) => object) =>
        agent('keep', { inputs: [Asked], outputs: [Billed] }, ({ n }, ctx) =>
          ctx.setState(make(n, 'x'.repeat(chars)) as never),
        );
      const flow = await open({ agents: [keep((n, text) => ({ n, text }))] });
      for (const n of [1, 2, 3]) await flow.send(Asked, { item: 'a', n });
      await flow.settled();
      const replay = (make: Parameters<typeof keep>[0]) =>
        replayFlow({ home, name: 'shop', agents: [keep(make)] });
      expect(await replay((n, text) => ({ text, n }))).toMatchObject({ messages: 3, differing: 0 });
      expect(await replay((n, text) => ({ n: n + 1, text }))).toMatchObject({
        messages: 3,
        differing: 3,
      });
    },
  );

  it('rolls back a failing canary without losing messages, until its source changes', async () => {
    const called: string[] = [];
    const count = (canary: {
      version: string;
      handler: (data: { item: string; n: number }) => unknown;
    }) =>
      agent(
        'count',
        { inputs: [Asked], outputs: [Billed], state: 0, maxAttempts: 1 },
        ({ item }, { emit, state, setState }) => {
          emit(Billed, { item, n: state + 1 });
          setState(state + 1);
        },
        { canary: { ...canary, share: 50 } },
      );
    const broken = {
      version: '2',
      handler({ item }: { item: string }): void {
        called.push(item);
        throw new Error('cannot count');
      },
    };
    const ask = async (flow: Flow, from: number): Promise<void> => {
      const numbers = Array.from({ length: 60 }, (_, n) => from + n);
      await Promise.all(numbers.map((n) => flow.send(Asked, { item: `i${n % 20}`, n })));
      await flow.settled();
    };
    const first = await open({ agents: [count(broken)] });
    await ask(first, 0);
    const { release } = (await first.status()).agents[0]!;
    expect(release).toMatchObject({
      state: 'rolled-back',
      share: 0,
      why: expect.stringContaining('failed'),
    });
    expect(await first.deadLetters()).toEqual([]);
    expect((await first.outputs()).length).toBe(60);
    await flows.pop()!.close();
    const again = await open({ agents: [count(broken)] });
    const before = called.length;
    await ask(again, 60);
    expect(called.length).toEqual(before);
    expect((await again.status()).agents[0]!.release).toEqual(release);
    await flows.pop()!.close();
    const other = { version: '2', handler: ({ item }: { item: string }) => void called.push(item) };
    await ask(await open({ agents: [count(other)] }), 120);
    expect(called.length).toBeGreaterThan(before);
  });

  it("confines a handler's mutations of state and message to that attempt", async () => {
    const terms = { inputs: [Asked], outputs: [Billed], state: { sum: 0 }, maxAttempts: 1 };
    const count = agent('count', terms, (data, { emit, state, setState }) => {
      const { item, n } = data;
      state.sum += n;
      data.n = 0;
      if (n === 10) throw new Error('not this one');
      emit(Billed, { item, n: state.sum });
      setState(state);
    });
    const flow = await open({ agents: [count] });
    for (const n of [1, 10, 100]) await flow.send(Asked, { item: 'a', n });
    await flow.settled();
    await flow.send(Asked, { item: 'b', n: 2 });
    await flow.settled();
    expect(await billed(flow)).toMatchObject([{ n: 1 }, { n: 101 }, { n: 2 }]);
    expect((await flow.deadLetters())[0]!.bytes).toContain('"n":10');
  });

  it('applies backpressure to senders at a full queue, preserving their order', async () => {
    const bill = agent(
      'bill',
      { inputs: [Asked], outputs: [Billed], waitingMax: 8 },
      (data, { emit }) => emit(Billed, data),
    );
    const flow = await open({ agents: [bill] });
    const all = Array.from({ length: 20 }, (_, n) => ({ item: 'a', n }));
    await Promise.all(all.map((one) => flow.send(Asked, one)));
    await flow.settled();
    expect((await flow.deadLetters()).length).toBe(0);
    expect(await billed(flow)).toEqual(all);
  });

  it('does not rerun an at-most-once agent after an error or a halt', async () => {
    execFileSync('git', ['init', '-q'], { cwd: home });
    const begun: number[] = [];
    const working = Promise.withResolvers<void>();
    const pay = agent(
      'pay',
      { inputs: [Asked], outputs: [Billed], atMostOnce: true },
      async ({ n }, { signal }) => {
        const isAgain = begun.includes(n);
        begun.push(n);
        if (isAgain) return;
        if (n === 1) throw new Error('the bank did not answer');
        working.resolve();
        await untilStopped(signal);
      },
    );
    const flow = await open({ home: join(home, '.skein'), agents: [pay] });
    for (const n of [1, 2]) await flow.send(Asked, { item: 'a', n });
    await working.promise;
    const runs = await openRuns(home);
    if (!runs.ok) throw new Error(runs.problem.what);
    const halted = await runs.value.halt({
      scope: 'agent/pay',
      level: 'HALTED',
      reason: 'test',
      key: null,
    });
    if (!halted.ok) throw new Error(halted.problem.what);
    await runs.value.resumeHalt(halted.value.id, 'test', null);
    await flow.settled();
    expect(begun).toEqual([1, 2]);
    expect(await flow.deadLetters()).toMatchObject([
      { reason: 'unavailable' },
      { reason: 'halted' },
    ]);
  });

  it('does not resume an interrupted message on a version that was since rolled back', async () => {
    let calls = 0;
    const working = Promise.withResolvers<void>();
    const bill = agent(
      'bill',
      { inputs: [Asked], outputs: [Billed], maxAttempts: 1 },
      (data, { emit }) => emit(Billed, data),
      {
        canary: {
          version: '2',
          async handler(_, { signal }) {
            working.resolve();
            if ((calls += 1) === 1) await untilStopped(signal);
          },
        },
      },
    );
    const trial = { agent: 'bill', version: bill.plan.canary!.version };
    const first = await open({ agents: [bill] });
    await decideCanary(home, 'shop', trial, 'promoted', 'ann');
    await first.send(Asked, { item: 'a', n: 1 });
    await working.promise;
    await flows.pop()!.close();
    await decideCanary(home, 'shop', trial, 'rolled-back', 'ann');
    const again = await open({ agents: [bill] });
    await again.settled();
    expect(calls).toBe(1);
    expect(await billed(again)).toEqual([{ item: 'a', n: 1 }]);
  });

  it("does not count downtime towards a message's timeout", async () => {
    const working = Promise.withResolvers<void>();
    const terms = { inputs: [Asked], outputs: [Billed], maxAttempts: 1 };
    const cut = agent('bill', terms, (_, { signal }) => {
      working.resolve();
      return untilStopped(signal);
    });
    await (await open({ agents: [cut] })).send(Asked, { item: 'a', n: 1 });
    await working.promise;
    await flows.pop()!.close();
    vi.useFakeTimers({ toFake: ['Date'], now: Date.now() + 60_000 });
    onTestFinished(() => void vi.useRealTimers());
    const bill = agent('bill', terms, async (data, { emit, signal, now }) => {
      if (now < Date.now() - 30_000) await untilStopped(signal); // no time is left for this try
      emit(Billed, data);
    });
    const again = await open({ agents: [bill] });
    await again.settled();
    expect((await again.status()).agents).toMatchObject([{ done: 1, failed: 0, given_up: 0 }]);
  });

  it('refuses to open without an agent that has pending messages', async () => {
    const never = agent('later', { inputs: [Asked], outputs: [Billed] }, () =>
      Promise.reject(new Error('not yet')),
    );
    const flow = await open({ agents: [never] });
    await flow.send(Asked, { item: 'a', n: 1 });
    await flows.pop()!.close();
    await expect(open({ agents: [forwardingAgent('other', Asked, Billed)] })).rejects.toThrow(
      'a shop.event.asked.v1 message is still queued for agent later: keep that agent and contract in the flow until its queue is empty',
    );
  });

  it('refuses an input that no agent receives and an output that none emits', () => {
    const define = () =>
      fleet({
        name: 'x',
        inputs: [Billed],
        outputs: [Risky],
        agents: [forwardingAgent('price', Asked, Priced)],
      });
    expect(define).toThrow(
      'shop.event.billed.v1 is an input of the flow, but no agent receives it',
    );
    expect(define).toThrow('shop.intent.risky.v1 is an output of the flow, but no agent emits it');
  });
});
