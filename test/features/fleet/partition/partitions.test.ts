import { describe, expect, it } from 'vitest';
import {
  addedPartitions,
  dividePartitions,
  buildLayout,
} from '../../../../src/features/fleet/partition/placement.ts';
import { subscribe } from '../../../../src/features/fleet/subscriptions.ts';
import { owningPartition } from '../../../../src/features/fleet/engine/core/index.ts';
import {
  agent,
  defineContract,
  fleet,
  NonRetryableError,
  Type,
} from '../../../../src/entry/index.ts';
import { until } from '../../../support/poll.ts';
import { openPartitions } from './partitions.ts';

const POLLING = { interval: 5 };

const fields = Type.Object({
  key: Type.String(),
  to: Type.Optional(Type.String()),
  n: Type.Optional(Type.Unknown()),
});
const keyed = (name, terms = {}) => defineContract(name, fields, { orderingKey: 'key', ...terms });
const [Job, Hop, Ask, Done] = [keyed('job'), keyed('hop'), keyed('ask'), keyed('done')];
const fleetWith = (...agents) => fleet({ name: 'test', agents });
const hopper = agent('hopper', { inputs: [Job], outputs: [Hop] }, ({ key, to, n = 0 }, ctx) =>
  ctx.emit(Hop, { key: to, to: key, n }),
);
const range = (length) => Array.from({ length }, (_, i) => i);
const statusOf = async (running, name) =>
  (await running.status()).agents.find((one) => one.name === name);

describe('a fleet of several partitions', { timeout: 120_000 }, () => {
  it.each([1, 2, 3])(
    'never loses, duplicates or reorders messages under lost requests and restarts (seed %i)',
    async (seed) => {
      const counter = agent(
        'counter',
        { offers: [Ask], state: 0, maxAttempts: 1 },
        (_, ctx) => (ctx.setState(ctx.state + 1), ctx.state + 1),
      );
      const receiver = agent(
        'receiver',
        { inputs: [Hop], outputs: [Done], maxAttempts: 1 },
        async ({ key, to, n }, ctx) => {
          ctx.emit(Done, { key, to, n: [n, await ctx.call(Ask, { key: `${key}-count` })] });
        },
      );
      const total = agent(
        'total',
        { inputs: [Job], order: 'all', state: [] },
        ({ n }, ctx) => (ctx.setState([...ctx.state, n]), ctx.state),
      );
      const running = await openPartitions(fleetWith(hopper, receiver, counter, total), {
        seed,
        faults: 0.1,
      });
      const pick = () => `k${Math.floor(running.random() * 6)}`;
      const jobs = range(90).map((n) => ({ key: pick(), to: pick(), n }));
      const receipts = [];
      for (const round of range(3)) {
        receipts.push(
          ...jobs
            .slice(round * 30, round * 30 + 30)
            .map((job) => running.send(Job, job, job.n % 2 ? `job-${job.n}` : undefined)),
        );
        await receipts[round * 30];
        const number = Math.floor(running.random() * 3);
        await running.stop(number);
        await running.start(number);
      }
      expect(await running.result((await Promise.all(receipts)).at(-1).id)).toEqual(range(89));
      await running.settled();

      const outputs = await running.outputs(0, 1000);
      expect(outputs.map(({ number }) => number - 1)).toEqual(range(90));
      const done = outputs.map(({ message }) => message.data);
      for (const [to, list] of Map.groupBy(done, ({ key }) => key)) {
        expect(list.map(({ n }) => n[1] - 1)).toEqual(range(list.length));
        for (const [from, some] of Map.groupBy(list, (one) => one.to)) {
          expect(some.map(({ n }) => n[0])).toEqual(
            jobs.filter((job) => job.key === from && job.to === to).map(({ n }) => n),
          );
        }
      }
      expect(await running.status()).toMatchObject({
        open: 0,
        agents: range(4).map(() => ({ done: 90, failed: 0 })),
      });
      await until(
        async () =>
          (await running.records('span')).length + (await running.records('outbound')).length === 0,
        POLLING,
      );
    },
  );

  it('keeps the order of a key whose contracts enter at different partitions', async () => {
    const seen = [];
    const both = agent('both', { inputs: [Job, Hop] }, ({ key, n }) => void seen.push([key, n]));
    const running = await openPartitions(
      fleetWith(
        both,
        agent('audit', { inputs: [Job], order: 'all' }, () => {}),
      ),
    );
    const sent = range(18).map((n) => [running.keyIn(n % 3), n]);
    await Promise.all(sent.map(([key, n]) => running.send(n % 2 === 0 ? Job : Hop, { key, n })));
    await running.settled();
    expect(Map.groupBy(seen, ([key]) => key)).toEqual(Map.groupBy(sent, ([key]) => key));
  });

  it('recognises an idempotency key that comes with another ordering key, and refuses bad input', async () => {
    const running = await openPartitions(
      fleetWith(agent('echo', { offers: [Ask] }, ({ key }) => key)),
    );
    const { id } = await running.send(Ask, { key: running.keyIn(1) }, 'once');
    expect(
      await running.send(Ask, { key: running.keyIn(2) }, { key: 'once', onConflict: 'first' }),
    ).toEqual({
      id,
      conflict: true,
    });
    expect(await running.call(Ask, { key: running.keyIn(1) }, 'once')).toBe(running.keyIn(1));
    await expect(running.send(Ask, { key: 1 })).rejects.toMatchObject({ code: 'invalid-data' });
    await expect(running.send(Job, { key: 'a' })).rejects.toThrow('not an input');
    await expect(running.result('f'.repeat(32))).rejects.toMatchObject({ code: 'not-found' });
    await expect(running.result('')).rejects.toMatchObject({ code: 'invalid-option' });
  });

  it('carries large values and callAll through a restart of the caller', async () => {
    const text = 'é'.repeat(300_000);
    const caller = agent('caller', { offers: [Job] }, async ({ n }, ctx) =>
      ctx.callAll(
        Ask,
        range(8).map((i) => ({ key: `k${i}`, n: n + i })),
        { concurrency: 2 },
      ),
    );
    const running = await openPartitions(
      fleetWith(
        caller,
        agent('echo', { offers: [Ask] }, ({ n }) => n),
      ),
    );
    const { id } = await running.send(Job, { key: running.keyIn(1), n: text });
    await running.stop(1);
    await running.start(1);
    expect((await running.result(id)).map((one) => one.replace(text, ''))).toEqual(
      range(8).map(String),
    );
  });

  it('passes signals in order to a handler in another partition, whether they come before or after its wait', async () => {
    const go = Promise.withResolvers();
    const waiter = agent('waiter', { inputs: [Hop], outputs: [Done] }, async ({ key }, ctx) => {
      await ctx.busy(go.promise);
      const n = [];
      for (const _ of range(4)) n.push(await ctx.waitForSignal('word'));
      ctx.emit(Done, { key, n });
    });
    const running = await openPartitions(fleetWith(hopper, waiter), { faults: 0.1 });
    const { id } = await running.send(Job, { key: running.keyIn(1), to: running.keyIn(2) });
    await running.result(id);
    expect(await Promise.all(['a', 'b'].map((word) => running.signal(id, 'word', word)))).toEqual([
      true,
      true,
    ]);
    go.resolve();
    await until(async () => (await running.records('want')).length === 1, POLLING);
    await running.stop(1);
    await running.start(1);
    await Promise.all([
      running.signal(id, 'word', 'c', 'third'),
      running.signal(id, 'word', 'c', 'third'),
      running.signal(id, 'word', 'd'),
    ]);
    await running.settled();
    expect((await running.outputs()).map(({ message }) => message.data.n)).toEqual([
      ['a', 'b', 'c', 'd'],
    ]);
    await until(async () => (await running.records('span')).length === 0, POLLING);
    expect(await running.signal(id, 'word')).toBe(false);
  });

  it('keeps a signal for a later wait if the handler in the other partition has stopped waiting', async () => {
    const waiter = agent('waiter', { offers: [Ask] }, async (_, ctx) => {
      await ctx.waitForSignal('word', { timeoutMs: 1 }).catch(() => {});
      await ctx.waitForSignal('go');
    });
    const caller = agent(
      'caller',
      { offers: [Job] },
      async ({ to }, ctx) => (await ctx.call(Ask, { key: to }), ctx.waitForSignal('word')),
    );
    const running = await openPartitions(fleetWith(caller, waiter));
    const { id } = await running.send(Job, { key: running.keyIn(1), to: running.keyIn(2) });
    await until(async () => (await running.records('want')).length === 2, POLLING);
    await running.signal(id, 'word', 'late');
    await running.signal(id, 'go');
    expect(await running.result(id)).toBe('late');
  });

  it('cancels work that keeps moving between partitions, and a call that waits in another', async () => {
    const bouncer = agent('bouncer', { inputs: [Hop], outputs: [Hop] }, ({ key, to }, ctx) =>
      ctx.emit(Hop, { key: to, to: key }),
    );
    const caller = agent('caller', { inputs: [Job] }, ({ to }, ctx) => ctx.call(Ask, { key: to }));
    const running = await openPartitions(
      fleetWith(
        hopper,
        bouncer,
        caller,
        agent('waiter', { offers: [Ask] }, (_, ctx) => ctx.waitForSignal('never')),
      ),
    );
    const { id } = await running.send(Job, { key: running.keyIn(1), to: running.keyIn(2) });
    await until(
      async () =>
        (await statusOf(running, 'bouncer')).done > 4 &&
        (await statusOf(running, 'waiter')).suspended === 1,
      POLLING,
    );
    expect(await running.cancel(id)).toBe(true);
    await expect(running.result(id)).rejects.toMatchObject({ code: 'cancelled' });
    await running.settled();
    expect(await running.deadLetters()).toEqual([]);
    expect(await running.cancel(id)).toBe(false);
  });

  it("fails a cross-partition call cycle that returns to the caller's ordering key", async () => {
    const relay = agent('relay', { offers: [Ask] }, ({ key, to }, ctx) =>
      ctx.call(Ask, { key: to, to: key }),
    );
    const running = await openPartitions(fleetWith(relay));
    await expect(
      running.call(Ask, { key: running.keyIn(1), to: running.keyIn(2) }),
    ).rejects.toThrow('would deadlock');
  });

  it('lists and retries the dead letter of any partition, and resumes a subscription at its cursor', async () => {
    let isBroken = true;
    const fragile = agent('fragile', { inputs: [Hop], outputs: [Done] }, (hop, ctx) => {
      if (isBroken && hop.n === 1) throw new NonRetryableError('broken');
      ctx.emit(Done, hop);
    });
    const running = await openPartitions(fleetWith(hopper, fragile));
    const consume = async () => {
      const seen = [];
      await running.settled();
      await subscribe(running.log, { name: 'reader', follow: false }, ({ n }) => seen.push(n));
      return seen;
    };
    await Promise.all(
      range(3).map((n) => running.send(Job, { key: running.keyIn(1), to: running.keyIn(2), n })),
    );
    expect(await consume()).toEqual([0, 2]);
    isBroken = false;
    const [{ key }] = await running.deadLetters();
    await running.retry(key);
    expect(await consume()).toEqual([1]);
    await expect(running.retry(key)).rejects.toThrow('does not exist');
  });

  it('forwards a message only after it has passed the policy gate', async () => {
    const Pay = keyed('test.intent.pay.v1', { risk: 'gated' });
    const paid = [];
    const clerk = agent('clerk', { inputs: [Job], outputs: [Pay] }, ({ to, n }, ctx) =>
      ctx.emit(Pay, { key: to, n }),
    );
    const payer = agent('payer', { inputs: [Pay] }, ({ n }) => void paid.push(n));
    const rules = [{ kind: 'message', name: Pay.type }];
    const running = await openPartitions(fleet({ name: 'test', agents: [clerk, payer], rules }));
    await Promise.all(
      range(3).map((n) => running.send(Job, { key: running.keyIn(1), to: running.keyIn(2), n })),
    );
    await running.settled();
    expect(paid).toEqual([0, 1, 2]);
  });

  it('applies a policy to the sender of a forwarded message', async () => {
    const policy = `forbid (principal == Agent::"agent:test/hopper", action == Action::"${Hop.type}", resource);`;
    const running = await openPartitions(
      fleet({ name: 'test', agents: [hopper, agent('next', { inputs: [Hop] }, () => {})], policy }),
    );
    await running.send(Job, { key: running.keyIn(1), to: running.keyIn(2) });
    await running.settled();
    expect(await statusOf(running, 'next')).toMatchObject({ done: 0, given_up: 1 });
  });

  it("shares an agent's concurrency among the partitions of a node, and none starves", async () => {
    const release = [];
    let most = 0;
    const slow = agent('slow', { inputs: [Job], concurrency: 2, timeoutMs: Infinity }, async () => {
      await new Promise((resolve) => (most = Math.max(most, release.push(resolve))));
    });
    const running = await openPartitions(fleetWith(slow));
    await Promise.all(range(24).map((n) => running.send(Job, { key: `k${n}` })));
    expect(await statusOf(running, 'slow')).toMatchObject({ running: 2, waiting: 22 });
    for (const left of range(24).toReversed()) {
      await until(() => release.length === Math.min(2, left + 1), POLLING);
      release.shift()();
    }
    await running.settled();
    expect(most).toBe(2);
  });

  it('pauses a producer while the queue of its consumer in another partition is full', async () => {
    const go = Promise.withResolvers();
    const slow = agent(
      'slow',
      { inputs: [Hop], waitingMax: 4, timeoutMs: Infinity },
      () => go.promise,
    );
    const running = await openPartitions(fleetWith(hopper, slow));
    const job = { key: running.keyIn(1), to: running.keyIn(2) };
    for (const _ of range(4)) await running.call(Job, job);
    await until(
      async () =>
        (await statusOf(running, 'slow')).waiting === 3 &&
        (await running.records('outbound')).length === 0,
      POLLING,
    );
    const more = running.call(Job, job);
    // No event shows that a send is waiting. A slow machine can only hide a fault here, and never
    // fail the test.
    await new Promise((resolve) => setTimeout(resolve, 500));
    expect(await statusOf(running, 'hopper')).toMatchObject({ done: 4, running: 0 });
    go.resolve();
    await more;
  });

  it('holds a message for a partition whose code does not have its agent yet', async () => {
    const added = agent('added', { inputs: [Hop] }, () => {});
    const running = await openPartitions(fleetWith(hopper, added));
    await running.stop(2);
    await running.start(2, fleetWith(hopper));
    await running.call(Job, { key: running.keyIn(1), to: running.keyIn(2) });
    await until(() => running.notices.some((detail) => detail.includes('no agent added')), POLLING);
    expect((await running.status()).open).toBe(1);
    await running.stop(2);
    await running.start(2);
    await running.settled();
    expect(await statusOf(running, 'added')).toMatchObject({ done: 1, failed: 0 });
  });
});

describe('the placement of agents on partitions by node labels', () => {
  const eu = { name: 'a', placement: { region: 'eu' } };
  const us = { name: 'b', placement: { region: 'us' } };

  it('never changes the partition of a key', () => {
    const layout = buildLayout('f', [], dividePartitions('f', [{ name: 'a' }], 12));
    expect(
      ['"acme"', '"é"', '1', '{"a":1}'].map((key) =>
        owningPartition(layout, { name: 'a', order: 'key' }, key),
      ),
    ).toMatchInlineSnapshot(`
      [
        10,
        0,
        0,
        7,
      ]
    `);
  });

  it("divides the partitions evenly among the agents' label sets, and fails if there are too few", () => {
    expect(dividePartitions('f', [us, eu, { name: 'c' }], 6).map((one) => one?.region)).toEqual([
      undefined,
      'eu',
      'us',
      undefined,
      'eu',
      'us',
    ]);
    expect(() => dividePartitions('f', [us, eu], 2)).toThrow('--partitions 3');
  });

  it('adds partitions for new label sets only when the node has the labels of one of them', () => {
    const stored = dividePartitions('f', [{ name: 'c' }], 12);
    const regions = (...args) => addedPartitions(...args).map(({ region }) => region);
    expect(regions([eu], stored, 12, {})).toEqual([]);
    expect(regions([eu], stored, 12, eu.placement)).toEqual(Array(6).fill('eu'));
    expect(regions([eu, us], stored, 12, eu.placement)).toEqual([
      ...Array(4).fill('eu'),
      ...Array(4).fill('us'),
    ]);
    expect(regions([eu], [...stored, eu.placement], 12, eu.placement)).toEqual([]);
    expect(regions([eu], [null], 1, eu.placement)).toEqual(['eu']);
    expect(regions([eu], Array(254).fill(null), 254, eu.placement)).toEqual(['eu', 'eu']);
    expect(() => regions([eu], Array(256).fill(null), 256, eu.placement)).toThrow('at most 256');
  });

  it('refuses an agent whose labels match no partition, have changed or are invalid', () => {
    const partitions = dividePartitions('f', [eu], 3);
    expect(() => buildLayout('f', [us], partitions)).toThrow('no partition of the fleet f does');
    expect(() => buildLayout('f', [eu], partitions, new Map([['a', null]]))).toThrow(
      'with no placement, and now has the placement region=eu',
    );
    for (const placement of [{}, 'eu', { region: 1 }, { region: 'e u' }]) {
      expect(() => agent('a', { inputs: [Job], placement }, () => {})).toThrow('placement');
    }
  });
});
