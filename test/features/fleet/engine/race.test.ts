/** `ctx.race`: the winner is stored, and the losers end. */
import { once } from 'node:events';
import { expect, it } from 'vitest';
import {
  agent,
  defineContract,
  fleet,
  NonRetryableError,
  simulateFleet,
  Type,
} from '../../../../src/entry/index.ts';

const DAY = 86_400_000;
const Job = defineContract('job', Type.Object({}));
const Slow = defineContract('slow', Type.Number(), { result: Type.String() });

async function simulate(handler, scenario = (app, id) => app.result(id), log = []) {
  const slow = agent('slow', { offers: [Slow] }, async (days, ctx) => {
    await ctx.step('begin', () => void log.push('begun'));
    await ctx.sleep(days * DAY);
    return ctx.step('end', () => (log.push('ended'), 'answer'));
  });
  const definition = fleet({
    name: 'test',
    agents: [agent('work', { offers: [Job] }, handler), slow],
  });
  const [{ value }] = await simulateFleet(definition, { faults: false }, async (app) =>
    scenario(app, (await app.send(Job, {})).id),
  );
  return value;
}

const approval = (ctx) =>
  ctx.race({ approved: ctx.waitForSignal('approved'), late: ctx.sleep('2d') });

it('ctx.race stores which operation won, and cancels the losing timer', async () => {
  let runs = 0;
  const handler = async (_, ctx) => (
    (runs += 1),
    [await approval(ctx), await ctx.waitForSignal('done')]
  );
  const result = await simulate(handler, async (app, id) => {
    await app.advance(DAY);
    await app.signal(id, 'approved', 'ada');
    await app.advance(5 * DAY);
    expect(runs).toBe(2);
    app.crash();
    await app.signal(id, 'done', true);
    return app.result(id);
  });
  expect(result).toEqual([{ name: 'approved', value: 'ada' }, true]);
});

it('a signal that arrives after its wait has lost a ctx.race goes to the next wait', async () => {
  const handler = async (_, ctx) => {
    const { name } = await approval(ctx);
    await ctx.sleep('5d');
    return [name, await ctx.waitForSignal('approved')];
  };
  const scenario = async (app, id) => (
    await app.advance(3 * DAY),
    await app.signal(id, 'approved', 'ada'),
    app.result(id)
  );
  expect(await simulate(handler, scenario)).toEqual(['late', 'ada']);
});

it.each([false, true])(
  'ctx.race requeues, in order, a signal that a losing wait had received (started early: %s)',
  async (isEarly) => {
    const handler = async (_, ctx) => {
      await ctx.sleep('1d');
      const waits = { a: ctx.waitForSignal('a'), b: ctx.waitForSignal('b') };
      if (isEarly) await ctx.sleep('1d');
      const { value } = await ctx.race(waits);
      await ctx.sleep('1d');
      return [value, await ctx.waitForSignal('b'), await ctx.waitForSignal('b')];
    };
    const scenario = async (app, id) => {
      for (const data of ['b1', 'b2', 'a1']) await app.signal(id, data[0], data);
      return app.result(id);
    };
    expect(await simulate(handler, scenario)).toEqual(['a1', 'b1', 'b2']);
  },
);

it.each([
  [1, { name: 'call', value: 'answer' }, ['begun', 'ended']],
  [3, { name: 'late' }, ['begun']],
])(
  'ctx.race between a two-day timer and a call that takes %i days cancels the call only if it loses',
  async (days, expected, steps) => {
    const log = [];
    const handler = async (_, ctx) => {
      const first = await ctx.race({ call: ctx.call(Slow, days), late: ctx.sleep('2d') });
      await ctx.sleep('10d');
      return first;
    };
    expect(await simulate(handler, undefined, log)).toEqual(expected);
    expect(log).toEqual(steps);
  },
);

it('ctx.race aborts a losing step, and does not run it again in a replay', async () => {
  const reasons = [];
  const handler = async (_, ctx) => {
    const stuck = ctx.step(
      'stuck',
      async ({ signal }) => (await once(signal, 'abort'), reasons.push(signal.reason.message)),
    );
    const { name } = await ctx.race({ stuck, quick: ctx.step('quick', () => {}) });
    await ctx.sleep('1d');
    return name;
  };
  expect(await simulate(handler)).toBe('quick');
  expect(reasons).toEqual(['the step has lost a race']);
});

it.each([Error, NonRetryableError])(
  'runs the whole ctx.race again when its failed winner is retried: %o',
  async (Failure) => {
    let count = 0;
    const handler = (_, ctx) => {
      const work = () => {
        if (++count === 1) throw new Failure('down');
        throw Object.assign(new Error('busy'), { retryAfterMs: 10 * DAY });
      };
      const options = count === 0 ? {} : { maxAttempts: 2 };
      return ctx.race({ work: ctx.step('work', work, options), late: ctx.sleep('2d') });
    };
    const scenario = async (app, id) => {
      await app.advance(1000);
      for (const { key } of await app.deadLetters()) await app.retry(key);
      await app.settled();
      return app.result(id);
    };
    expect(await simulate(handler, scenario)).toEqual({ name: 'late' });
    expect(count).toBe(2);
  },
);

it('a message becomes a dead letter if the first operation to end in its ctx.race always fails', async () => {
  const handler = (_, ctx) =>
    ctx.race({
      work: ctx.step('work', () => Promise.reject(new Error('down'))),
      late: ctx.sleep('2d'),
    });
  await expect(simulate(handler)).rejects.toThrow('down');
});

it('a replay reproduces a failure of ctx.race that the handler has caught', async () => {
  let count = 0;
  const handler = async (_, ctx) => {
    const work = ctx.step('work', () => Promise.reject(new Error(`failure ${++count}`)));
    const message = await ctx
      .race({ work, stop: ctx.waitForSignal('stop') })
      .catch((error) => error.message);
    await ctx.sleep('2d');
    return [message, await ctx.waitForSignal('stop')];
  };
  const scenario = async (app, id) => (
    await app.advance(DAY),
    await app.signal(id, 'stop', 1),
    app.result(id)
  );
  expect(await simulate(handler, scenario)).toEqual(['failure 5', 1]);
});

it.each([
  ['at least one operation', (ctx) => ctx.race({})],
  ['"a" must be the promise of', (ctx) => ctx.race({ a: ctx.sleep(1).then(() => 1) })],
  ['violates its contract', (ctx) => ctx.race({ a: ctx.call(Slow, 'x'), b: ctx.sleep(1) })],
  [
    '"stop" is already in a race',
    async (ctx, stop) => (await ctx.race({ stop, a: ctx.sleep(1) }), ctx.race({ stop })),
  ],
  [
    '"stop" has lost a ctx.race',
    async (ctx, stop) => (await ctx.race({ stop, a: ctx.sleep(1) }), await stop),
  ],
])('invalid use of ctx.race is refused with: %s', async (text, run) => {
  await expect(simulate((_, ctx) => run(ctx, ctx.waitForSignal('stop')))).rejects.toThrow(text);
});
