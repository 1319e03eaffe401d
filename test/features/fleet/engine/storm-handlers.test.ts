/**
 * Real handlers with steps, sleeps, signals, calls and cancellation, in a simulated process that is
 * killed between any two events. SKEIN_SEEDS raises the number of seeds.
 */
import { expect, it } from 'vitest';
import { Scheduler } from '../../../../src/features/fleet/testing/scheduler.ts';
import {
  CRASHED,
  type Machine,
  SimulatedProcess,
} from '../../../../src/features/fleet/testing/process.ts';
import type { FlowClient } from '../../../../src/features/fleet/engine/client/client.ts';
import { describeFlow } from '../../../../src/features/fleet/engine/definition/description.ts';
import { offlineBlobs } from '../../../../src/features/fleet/engine/testing/offline.ts';
import { agent } from '../../../../src/features/fleet/engine/definition/agent.ts';
import { seededRandom } from '../../../../src/core/kernel/index.ts';
import type { Actor } from '../../../../src/core/ports/index.ts';
import { defineContract, Type } from '../../../../src/core/protocol/index.ts';
import { Oscillator, SimStore } from '../../../../src/runtime/simulation/index.ts';
import { changed } from './simulated.ts';

const SEEDS = Math.ceil(Number(process.env['SKEIN_SEEDS'] ?? 300) / 15);
const [COUNT, CRASHES] = [6, 12];
const ADDRESS = 'host:flow/aaaaaaaaaaaa';

const data = Type.Object({ key: Type.String(), n: Type.Integer() });
const Order = defineContract('storm.intent.order.v1', data, { orderingKey: 'key' });
const Price = defineContract('storm.intent.price.v1', data, {
  orderingKey: 'key',
  result: Type.Integer(),
});
const Done = defineContract('storm.event.done.v1', data);

/** Returns what went wrong, by checker, and the number of crashes. */
async function storm(seed: number, plant: (actor: Actor) => Actor = (actor) => actor) {
  const random = seededRandom(`handlers ${seed}`);
  const scheduler = new Scheduler();
  const { timeline } = scheduler;
  const violations: string[] = [];
  /** Steps whose result a handler has seen. */
  const stored = new Set<string>();
  const repeated = Promise.withResolvers<unknown>();
  const price = agent(
    'price',
    { offers: [Price], concurrency: 2, maxAttempts: 50 },
    async ({ n }, ctx) => {
      await ctx.sleep(n % 3);
      return n * 2;
    },
  );
  const order = agent(
    'order',
    { offers: [Order], outputs: [Done], state: 0, concurrency: 2, maxAttempts: 50 },
    async ({ key, n }, ctx) => {
      const step = async (value: number): Promise<number> => {
        const name = `${n}/${value}`;
        const result = await ctx.step('work', () => {
          if (stored.has(name)) repeated.resolve(violations.push(`repeated: step ${name}`));
          if (random.chance(0.1)) throw new Error('try again');
          return value;
        });
        if (result !== value) violations.push(`mixed up: step ${name} returned ${result}`);
        stored.add(name);
        return result;
      };
      const [a, b] = await Promise.all([step(1), step(2)]);
      const branches = [3, 4].map(async (value) =>
        ctx.call(Price, { key: 'one', n: await ctx.call(Price, { key: `k${value}`, n: value }) }),
      );
      const prices = [
        ...(await Promise.all(branches)),
        ...(await ctx.callAll(
          Price,
          [5, 6, 7].map((one) => ({ key, n: one })),
          { concurrency: 2 },
        )),
      ];
      const signal = await ctx.waitForSignal('go');
      await ctx.waitForSignal('never', { timeoutMs: 30 });
      ctx.setState(ctx.state + 1);
      ctx.emit(Done, { key, n: ctx.state + 1 });
      return [a, b, ...prices, signal, await step(8)];
    },
  );
  const description = describeFlow(
    { name: 'storm', fleet: 'storm', agents: [order, price], inputs: [], outputs: [Done] },
    ADDRESS,
  );
  const delayMsMax = [0, 5, 50][seed % 3]!;
  const store = new SimStore({
    timeline,
    realm: 'flow',
    host: ADDRESS.slice(-12),
    random: random.stream('store'),
    commitDelayMax: () => 1 + delayMsMax,
  });
  const machine: Machine = {
    scheduler,
    seed,
    store,
    delayMsMax,
    random: random.stream('machine'),
    address: ADDRESS,
    home: '',
    rules: [],
    oscillator: new Oscillator(timeline, 0),
    blobs: offlineBlobs(undefined),
    description: {
      ...description,
      actors: description.actors.map((make) => () => plant(make())),
    },
    approvals: {
      wrapGate: (gate: unknown) => gate,
      commands: () => ({}),
    } as never,
    onCommitted() {},
    onFailed: (error) => void violations.push(`failed: ${error.message}`),
  };

  let process = new SimulatedProcess(machine);
  let opened = Promise.withResolvers<void>();
  let crashes = 0;
  process.open().then(opened.resolve, opened.reject);
  scheduler.onEvent = () => {
    if (crashes === CRASHES || !random.chance([0.01, 0.04][seed % 2]!)) return;
    crashes += 1;
    const waiting = opened;
    opened = Promise.withResolvers();
    waiting.resolve(opened.promise);
    process.kill();
    process = new SimulatedProcess(machine);
    process.open().then(opened.resolve, opened.reject);
  };
  const attempt = async <T>(call: (client: FlowClient) => Promise<T>): Promise<T> => {
    await opened.promise;
    return call(process.engine.client).catch((error) =>
      error === CRASHED ? attempt(call) : Promise.reject(error),
    );
  };
  const pause = (): Promise<void> =>
    new Promise((resolve) => timeline.after(random.below(20 + 20 * delayMsMax), resolve));

  const scenario = async (): Promise<void> => {
    const results = await Promise.all(
      Array.from({ length: COUNT }, async (_, n) => {
        const { id } = await attempt((client) =>
          client.send(Order, { key: `k${n % 3}`, n }, `order ${n}`),
        );
        await pause();
        const isCancelled = n % 3 === seed % 3 && n < 3;
        await attempt((client) =>
          isCancelled ? client.cancel(id) : client.signal(id, 'go', n, 'once'),
        );
        const result = await attempt((client) => client.result(id)).catch((error) =>
          error.code === 'cancelled' ? 'cancelled' : error.message,
        );
        const expected = isCancelled ? 'cancelled' : [1, 2, 12, 16, 10, 12, 14, n, 8];
        if (JSON.stringify(result) !== JSON.stringify(expected)) {
          violations.push(`result: ${n} gave ${JSON.stringify(result)}`);
        }
        return isCancelled ? [] : [`k${n % 3}`];
      }),
    );
    await attempt((client) => client.settled());
    const outputs = (await attempt((client) => client.outputs())).map(({ message }) =>
      Object.values(message.data as object).join(' '),
    );
    const counted = results
      .flat()
      .map(
        (key, at, keys) => `${key} ${keys.slice(0, at + 1).filter((one) => one === key).length}`,
      );
    if (outputs.toSorted().join() !== counted.toSorted().join()) {
      violations.push(`outputs: ${outputs.join()}`);
    }
    const left = store
      .records()
      .filter(({ table }) => ['item', 'payload', 'step', 'wait', 'dead'].includes(table));
    if (left.length > 0) {
      violations.push(`left over: ${left.map(({ table, key }) => `${table} ${key}`).join()}`);
    }
  };
  await scheduler
    .run(scheduler.drive('the storm', Promise.race([scenario(), repeated.promise])))
    .catch((error) => violations.push(`stuck: ${error.message}`));
  return { violations, crashes };
}

it('no stored step runs again, and every call, wait and cancellation ends once, whenever the process is killed', async () => {
  let crashes = 0;
  for (let seed = 0; seed < SEEDS; seed++) {
    const result = await storm(seed);
    expect(result.violations, `seed ${seed}`).toEqual([]);
    crashes += result.crashes;
  }
  expect(crashes).toBeGreaterThan(SEEDS);
});

it.each([
  [
    'the length of its step logs',
    'repeated',
    (table: string, value: object | null) =>
      table === 'item' && value !== null ? { ...value, log: undefined } : value,
  ],
  [
    'the caller of a call',
    'stuck',
    (table: string, value: object | null) =>
      table === 'item' && value !== null ? { ...value, caller: undefined } : value,
  ],
  [
    'its waits',
    'stuck',
    (table: string, value: object | null) => (table === 'wait' ? null : value),
  ],
])('the checker detects a flow that loses %s in a crash', async (_, checker, tamper) => {
  const plant = (actor: Actor): Actor =>
    changed(actor, {
      handle: (next) => (input, context, out) =>
        next(input, context, {
          ...out,
          put: (table, key, value) => out.put(table, key, tamper(table, value)),
        }),
    });
  for (let seed = 0; seed < 20; seed++) {
    if ((await storm(seed, plant)).violations.some((one) => one.startsWith(checker))) return;
  }
  expect.fail(`20 seeds, and nothing was ${checker}`);
});
