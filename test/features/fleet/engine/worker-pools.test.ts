/** Workers under `Promise.all` that take their items after I/O outside a step, and the maps that look like them. */
import { randomUUID } from 'node:crypto';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { agent, defineContract, fleet, simulateFleet, Type } from '../../../../src/entry/index.ts';

const Job = defineContract('job', Type.Object({}));
const Charge = defineContract('charge', Type.Object({ n: Type.Integer(), token: Type.String() }));
const SWAPPED = /NonDeterminismError: .* (?:[cw]ould be swapped|the handler now)/;

const wrapped = (run) => (step) => run(step);
const moduleItems = new Map();
class Worker {
  constructor(n, charge) {
    Object.assign(this, { n, charge, id: randomUUID() });
  }
  run(step) {
    return this.charge(this.n, step);
  }
  start(ctx) {
    return ctx.step('charge', (step) => this.run(step));
  }
}
const charges = {
  'a deep object': (ctx, n, charge, job = { a: { b: { c: { d: { e: { n } } } } } }) =>
    ctx.step('charge', (step) => charge(job.a.b.c.d.e.n, step)),
  'a method': (ctx, n, charge, worker = new Worker(n, charge)) => ctx.step('charge', (step) => worker.run(step)),
  'a bound method': (ctx, n, charge, worker = new Worker(n, charge)) => ctx.step('charge', worker.run.bind(worker)),
  "a module's map": (ctx, n, charge, slot = randomUUID()) => {
    moduleItems.set(slot, n);
    return ctx.step('charge', (step) => charge(moduleItems.get(slot), step));
  },
  'a number': (ctx, n, charge) => ctx.step('charge', (step) => charge(n, step)),
  'an object': (ctx, n, charge, order = { customer: { id: n } }) => ctx.step('charge', (step) => charge(order.customer.id, step)),
  'a name of its own': (ctx, n, charge) => ctx.step(`charge ${n}`, (step) => charge(n, step)),
  'a bound function': (ctx, n, charge) => ctx.step('charge', charge.bind(null, n)),
  'a wrapped function': (ctx, n, charge) =>
    ctx.step(
      'charge',
      wrapped((step) => charge(n, step)),
    ),
  'a fresh token': (ctx, n, charge, token = randomUUID()) => ctx.step('charge', (step) => charge(n, step, token)),
  'a field of an object': (ctx, n, charge, job = { n, id: randomUUID() }) => ctx.step('charge', (step) => charge(job.n, step)),
  'the time first': async (ctx, n, charge) => (await ctx.currentTime(), ctx.step('charge', (step) => charge(n, step))),
  'a call': (ctx, n) => ctx.call(Charge, { n, token: randomUUID() }),
};

const range = (size) => Array.from({ length: size }, (_, n) => n);
const receipts = (size) => range(size).map((n) => `receipt ${n}`);
/** `when`: where a worker takes its item, relative to its I/O. */
const pool =
  (size, when = 'after') =>
  (io, each) => {
    const queue = range(size);
    const work = async (worker) => {
      while (queue.length > 0) {
        if (when !== 'before') await io(worker);
        const n = queue.shift();
        if (n === undefined) return;
        if (when !== 'after') await io(when === 'between' ? 2 * (2 - worker) : worker);
        await each(n);
      }
    };
    return Promise.all(range(3).map(work));
  };
const mapped = (io, each) => Promise.all(range(3).map(async (n) => (await io(n), each(n))));

/**
 * Runs a handler whose I/O ends in the opposite order in every other run. It is interrupted at its end, by a failure of the charge for
 * item 1, or by a crash during that charge. Checks that no effect was wrong, and returns the result or the error.
 */
async function interrupted(forAll, charging, how, isReordered = true) {
  const [keys, charged, wrong] = [new Map(), [], []];
  let runs = 0;
  let crash;
  const charge = (n, { idempotencyKey }) => {
    if ((keys.get(n) ?? idempotencyKey) !== idempotencyKey) wrong.push(`${n} is charged under another key`);
    const isFirst = n === 1 && !keys.has(n);
    keys.set(n, idempotencyKey);
    if (isFirst && how === 'a failure') throw new Error('503');
    if (isFirst && how === 'a crash') return new Promise(() => void crash());
    charged.push(n);
    return `receipt ${n}`;
  };
  const worker = agent('worker', { offers: [Job] }, async (_, ctx) => {
    const isReversed = ++runs % 2 === 0 && isReordered;
    const io = async (branch) => {
      for (let turn = 0; turn <= 2 * (isReversed ? 4 - branch : branch); turn++) await nextTurn();
    };
    const results = [];
    void ctx.signal; // so that it is not kept in memory
    await forAll(
      (branch) => ctx.busy(io(branch)),
      async (n) => {
        const receipt = (results[n] = await charging(ctx, n, charge));
        await ctx.step('mail', () => receipt === `receipt ${n}` || wrong.push(`${receipt} is mailed for ${n}`));
      },
      ctx,
    );
    if (how === 'a suspension') await ctx.sleep(1000);
    return results;
  });
  const bank = agent('bank', { offers: [Charge] }, ({ n }, ctx) => charge(n, ctx));
  const [{ value }] = await simulateFleet(
    fleet({ name: 'test', agents: [worker, bank], strictReplay: false }),
    { faults: false },
    async (app) => {
      crash = () => setImmediate(() => app.crash());
      return app.result((await app.send(Job, {})).id).catch((error) => error.message);
    },
  );
  expect(runs).toBeGreaterThan(1);
  expect(wrong).toEqual([]);
  if (how !== 'a crash') expect(charged).toEqual([...new Set(charged)]);
  return value;
}

const cases = Object.keys(charges).flatMap((name) =>
  (name === 'a call' ? ['a suspension'] : ['a suspension', 'a failure', 'a crash']).map((how) => [name, how]),
);

it.each(cases)(
  "a handler's promise pool fails before a replay can swap its items' step results, with %s and after %s",
  async (name, how) => {
    // With three items, no worker has a second one.
    for (const size of [3, 7]) expect(await interrupted(pool(size), charges[name], how)).toMatch(SWAPPED);
  },
);

it.each(cases)(
  'a handler that maps items to parallel steps replays with the right results, with %s and after %s',
  async (name, how) => {
    expect(await interrupted(mapped, charges[name], how)).toEqual(receipts(3));
  },
);

it.each(['a suspension', 'a failure', 'a crash'])(
  "a handler's promise pool replays correctly after %s if each worker gets the same items",
  async (how) => {
    expect(await interrupted(pool(3), charges['a fresh token'], how, false)).toEqual(receipts(3));
    expect(await interrupted(pool(7, 'before'), charges['a fresh token'], how)).toEqual(receipts(7));
  },
);

const throughThis = (ctx, n, charge) => new Worker(n, charge).start(ctx);

it.each(['a suspension', 'a failure', 'a crash'])(
  'parallel steps that read their input through `this` fail on replay after %s only if their order changed',
  async (how) => {
    for (const size of [3, 7]) expect(await interrupted(pool(size), throughThis, how)).toMatch(SWAPPED);
    expect(await interrupted(mapped, throughThis, how, false)).toEqual(receipts(3));
  },
);

it('parallel steps whose closures capture only the same client object replay in any order', async () => {
  const sampling = (io, each, ctx) => {
    const client = new Worker({ a: { b: { c: { d: {} } } } }, () => 'a sample');
    return Promise.all(range(3).map(async (n) => (await io(n), await ctx.step('sample', () => client.run()), each(n))));
  };
  expect(await interrupted(sampling, charges['a number'], 'a suspension')).toEqual(receipts(3));
});

it('a resumed handler fails with NonDeterminismError if I/O timing decides which worker of its pool takes an item', async () => {
  expect(await interrupted(pool(3, 'between'), charges['a number'], 'a suspension')).toMatch(SWAPPED);
});

it('a resumed handler fails with NonDeterminismError if a different worker of its pool now takes the last item', async () => {
  let runs = 0;
  const oneWorker = (io, each) => {
    const lucky = runs++ % 2;
    return Promise.all(range(2).map(async (worker) => (await io(worker), worker === lucky && each(0))));
  };
  expect(await interrupted(oneWorker, charges['a number'], 'a suspension')).toMatch(SWAPPED);
  expect(await interrupted(oneWorker, throughThis, 'a suspension')).toMatch(SWAPPED);
});

it('a parallel map in a loop continues although its steps read shared mutable values', async () => {
  let runs = 0;
  const looping = async (io, each, ctx) => {
    runs += 1;
    let count = 0;
    const load = async (n) => {
      for (let page = 0; page < 2; page++) {
        await io(n);
        const exists = (n + runs) % 2 === 0;
        const stock = 10 + n - runs;
        count += 1;
        await ctx.step('load', () => [n, page, exists, count, stock]);
      }
      await each(n);
    };
    await Promise.all(range(3).map(load));
  };
  expect(await interrupted(looping, charges['a number'], 'a suspension')).toEqual(receipts(3));
});
