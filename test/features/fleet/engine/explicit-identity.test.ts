/** `ctx.map` and `ctx.race` under random faults, and without asynchronous stack traces. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';
import { seededRandom } from '../../../../src/core/kernel/index.ts';
import {
  agent,
  defineContract,
  fleet,
  NonRetryableError,
  simulateFleet,
  Type,
} from '../../../../src/entry/index.ts';
import { scaled, SEED } from '../../../seeds.ts';
import { flowHome } from './fixture.ts';

const Job = defineContract('job', Type.Object({}));
const Echo = defineContract('echo', Type.String(), { result: Type.String() });
const [GROUPS, NAMES] = [
  ['x', 'y'],
  ['eur', 'jpy', 'usd'],
];
const ALL = GROUPS.flatMap((group) => NAMES.map((name) => group + name));

/** Every run sees the lists in another order, as after a deploy. */
async function play(seed, isKeyedByPosition) {
  const random = seededRandom(`${SEED} ${seed}`);
  const shuffled = (list) =>
    list
      .map((one) => [random.below(100), one])
      .toSorted(([a], [b]) => a - b)
      .map(([, one]) => one);
  const map = (ctx, list, run) => {
    const items = shuffled(list);
    const key = (item) => (isKeyedByPosition ? items.indexOf(item) : item);
    return ctx.map(items, { key, concurrency: 1 + random.below(3) }, run);
  };
  const charges = new Set();
  let failuresLeft = 4;
  const charge = (id, { idempotencyKey }, uuid) => {
    charges.add(`${id} ${idempotencyKey} ${uuid}`);
    if (random.below(3) === 0 && failuresLeft-- > 0) {
      throw new (random.below(2) === 0 ? Error : NonRetryableError)('lost');
    }
    return id;
  };
  const runItem = async (id, ctx) => {
    const uuid = ctx.uuid();
    await ctx.sleep(random.below(500));
    const charged = await ctx.race({
      done: ctx.step('charge', (step) => charge(id, step, uuid)),
      late: ctx.sleep('300d'),
    });
    const signals = [];
    while (signals.length < 2) {
      const first = await ctx.race({
        signal: ctx.waitForSignal(id),
        tick: ctx.sleep(200 + random.below(3000)),
      });
      if (first.name === 'signal') signals.push(first.value);
    }
    return `${id} ${charged.value} ${await ctx.call(Echo, id)} ${signals.join(',')}`;
  };
  const work = agent('work', { offers: [Job], maxAttempts: 20 }, (_, ctx) =>
    map(ctx, GROUPS, (group, ctx) => map(ctx, NAMES, (name, ctx) => runItem(group + name, ctx))),
  );
  const definition = fleet({
    name: 'test',
    agents: [work, agent('echo', { offers: [Echo], maxAttempts: 20 }, (text) => text)],
  });
  const options = { seed: random.below(1e9), faults: { duplicates: false } };
  const [{ value }] = await simulateFleet(definition, options, async (app) => {
    const { id } = await app.send(Job, {});
    let retries = 0;
    const retry = async () => {
      const letters = await app.deadLetters();
      expect((retries += letters.length), letters[0]?.error?.message).toBeLessThan(10);
      for (const { key } of letters) await app.retry(key);
      return letters.length > 0;
    };
    for (const number of [1, 2]) {
      for (const name of shuffled(ALL)) {
        await app.advance(random.below(800));
        checkCharges(charges);
        for (const { error } of await app.deadLetters()) expect(error?.message).toBe('lost');
        while (!(await app.signal(id, name, number))) expect(await retry()).toBe(true);
      }
    }
    do await app.advance(60_000);
    while (await retry());
    return app.result(id, { timeoutMs: 60_000 });
  });
  expect(value.flat().toSorted()).toEqual(ALL.map((id) => `${id} ${id} ${id} 1,2`));
  checkCharges(charges);
  expect(charges.size).toBe(ALL.length);
}

/** Each item has used one idempotency key and one UUID, which no other item has used. */
function checkCharges(charges) {
  for (const column of [0, 1, 2]) {
    expect(
      new Set([...charges].map((one) => one.split(' ')[column])).size,
      'exchanged identity',
    ).toBe(charges.size);
  }
}

it.for(Array.from({ length: scaled(12, 500) }, (_, seed) => seed))(
  'each item of ctx.map keeps its results, idempotency keys and signals through crashes, retries and reordering: seed %i',
  async (seed) => play(seed, false),
);

it("the test's checker detects a ctx.map that identifies its items by position instead of by key", async () => {
  await expect(play(0, true)).rejects.toThrow(/exchanged identity|NonDeterminismError/);
});

it.for([[[]], [['--no-async-stack-traces']]])(
  'a handler with ctx.map needs no promise hooks, asynchronous stack traces or inspector: node %j',
  async ([flags], { annotate }) => {
    await annotate('it starts a process');
    const program = `${import.meta.dirname}/without-stack-traces.ts`;
    const { stdout } = await promisify(execFile)(process.execPath, [
      ...flags,
      program,
      flowHome().home,
    ]);
    expect(JSON.parse(stdout)).toEqual({
      result: ['late', ['jpy: jpy, paid', 'eur: eur, paid'], 'yes'],
      ran: ['eur', 'jpy'],
      hooks: 0,
      inspectorSessions: 0,
    });
  },
);
