/** Parallel code whose I/O outside steps ends in another order when the handler runs again. */
import { setTimeout as delay } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { agent, defineContract, NonRetryableError, Type } from '../../../../src/entry/index.ts';
import { flowHome, suspended } from './fixture.ts';

const Job = defineContract('test.intent.job.v1', Type.Object({}));
const ITEMS = [0, 1, 2, 3];

/** Runs `each` for all items, twice. The I/O of later items is slower in the first run, and faster in the second. */
async function runTwice(forAll, each) {
  const ran = [];
  let runs = 0;
  const worker = agent('worker', { offers: [Job] }, async (_, ctx) => {
    const isFirst = ++runs === 1;
    const io = (n) => delay(15 * (isFirst ? n + 1 : ITEMS.length - n));
    const step = (name, n) => ctx.step(name, () => (ran.push(`${name}: ${n}`), n));
    const results = await forAll((n) => each(io, step, n));
    await ctx.waitForSignal('go');
    return results;
  });
  const flow = await flowHome().open({ agents: [worker] });
  const { id } = await flow.send(Job, {});
  await suspended(flow);
  await flow.signal(id, 'go');
  const results = await flow.result(id).catch((error) => error);
  expect(runs).toBe(2);
  expect(ran).toEqual([...new Set(ran)]);
  return results;
}

const pool = async (task) => {
  const [queue, results] = [[...ITEMS], []];
  const work = async () => {
    for (let n = queue.shift(); n !== undefined; n = queue.shift()) results[n] = await task(n);
  };
  await Promise.all([work(), work()]);
  return results;
};
const awaitedInTurn = async (task) => {
  const results = [];
  for (const promise of ITEMS.map(task)) results.push(await promise);
  return results;
};
// As in p-limit, each task has two subscribers, which hides the `Promise.all` above it.
const limited = (task) =>
  Promise.all(
    ITEMS.map((n) => {
      const promise = task(n);
      promise.catch(() => {});
      return promise;
    }),
  );
const sameName = async (io, step, n) => (await io(n), step('load', n));

it.each([
  ['one name', sameName],
  ['their own names', async (io, step, n) => (await io(n), step(`load ${n}`, n))],
])('a replay gives each worker of a promise pool the results of its own steps, when the steps have %s', async (_, each) => {
  expect(await runTwice(pool, each)).toEqual(ITEMS);
});

it.each(Object.entries({ awaitedInTurn, limited }))(
  'a replay matches uniquely named parallel steps to their stored results in any order: %s',
  async (_, forAll) => {
    const each = async (io, step, n) => (await io(n), (await step(`load ${n}`, n)) + 10 * (await step('store', n)));
    expect(await runTwice(forAll, each)).toEqual([0, 11, 22, 33]);
  },
);

it.each(Object.entries({ awaitedInTurn, limited }))(
  'a replay fails rather than guess which stored result belongs to which parallel step of the same name: %s',
  async (_, forAll) => {
    expect(await runTwice(forAll, sameName)).toMatchObject({ message: expect.stringContaining('give each its own name') });
  },
);

it('sequential steps of the same name replay correctly even if stack traces do not show the handler awaiting them', async () => {
  const hiddenLoop = (task) => {
    const loop = (async () => [await task(0), await task(1), await task(2), await task(3)])();
    loop.catch(() => {});
    return loop;
  };
  expect(await runTwice(hiddenLoop, sameName)).toEqual(ITEMS);
});

it.for([
  ['both had started', ['a', 'b']],
  ['one had started', ['a']],
])('a retry fails rather than swap the idempotency keys of parallel steps of the same name: %s', async ([, firstRun]) => {
  const owners = new Map();
  const worker = agent('worker', { offers: [Job] }, async (_, ctx) => {
    const [allStarted, turn] = [Promise.withResolvers(), Promise.withResolvers()];
    const branches = (ctx.attempt === 1 ? firstRun : ['b', 'a']).map(async (who, index) => {
      if (index === 1) await turn.promise;
      await delay(1);
      turn.resolve();
      await ctx.step('charge', async ({ idempotencyKey }) => {
        owners.set(idempotencyKey, [...(owners.get(idempotencyKey) ?? []), who]);
        if (owners.size === firstRun.length) allStarted.resolve();
        await allStarted.promise;
        throw new Error('the reply was lost');
      });
    });
    for (const branch of branches) branch.catch(() => {});
    await Promise.all(branches);
  });
  const flow = await flowHome().open({ agents: [worker] });
  await expect(flow.call(Job, {})).rejects.toThrow(/NonDeterminismError: step "charge".*ctx\.map/);
  expect([...owners.values()]).toEqual(firstRun.map((who) => [who]));
});

it('retrying a dead letter from one step does not repeat a step that finished in parallel with it', async () => {
  const ran = [];
  const worker = agent('worker', { offers: [Job] }, async (_, ctx) => {
    const [mailing, charged] = [Promise.withResolvers(), Promise.withResolvers()];
    const mail = delay(1).then(() =>
      ctx.step('mail', async () => {
        ran.push('mail');
        mailing.resolve();
        await charged.promise;
        if (ran.length === 2) throw new NonRetryableError('bounced');
      }),
    );
    const charge = (ran.length === 0 ? mailing.promise : delay(1))
      .then(() => ctx.step('charge', () => void ran.push('charge')))
      .then(charged.resolve);
    for (const branch of [mail, charge]) branch.catch(() => {});
    await Promise.all([mail, charge]);
  });
  const flow = await flowHome().open({ agents: [worker] });
  const { id } = await flow.send(Job, {});
  await expect(flow.result(id)).rejects.toThrow('bounced');
  await flow.retry((await flow.deadLetters())[0].key, { from: 'mail' });
  await flow.result(id);
  expect(ran).toEqual(['mail', 'charge', 'mail']);
});
