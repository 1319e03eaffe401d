// Operations that fail before their handler awaits them. An unhandled rejection would end a program
// that embeds the fleet.
import { agent, defineContract, fleet, NonRetryableError, Type } from 'skein/fleet';
import { expect, it, onTestFinished, vi } from 'vitest';
import { runServices } from '../../../src/features/fleet/engine/execution/context-services.ts';
import { opened } from './running-fleets.ts';

const [Job, Quote] = ['job', 'quote'].map((name) =>
  defineContract(name, Type.String(), { result: Type.Unknown() }),
);
const refuse = () => Promise.reject(new NonRetryableError('refused'));
const pause = () => new Promise((resolve) => setTimeout(resolve, 5));

async function open(handler, options) {
  const unhandled = vi.fn();
  process.on('unhandledRejection', unhandled);
  onTestFinished(() => process.off('unhandledRejection', unhandled));
  const agents = [
    agent('work', { offers: [Job], maxAttempts: 1 }, handler),
    agent('carrier', { offers: [Quote] }, refuse),
  ];
  return { app: await opened(fleet({ name: 'shop', agents }), options), unhandled };
}

/** Waits until every operation has ended, without subscribing to one. */
const untilEnded = (ctx) =>
  ctx.step('wait', async () => {
    const { created } = runServices(ctx).execution;
    while (created.some(({ state, name }) => state === 'open' && name !== 'wait')) await pause();
    await pause();
  });

it(
  'a step or call that fails before the handler awaits it throws at the await, with no unhandled rejection',
  { timeout: 60_000 },
  async () => {
    const operations = {
      step: (ctx) => ctx.step('quote', refuse),
      call: (ctx) => ctx.call(Quote, ''),
      callAll: (ctx) => ctx.callAll(Quote, ['']),
      map: (ctx) => ctx.map([1], { key: String }, (_, own) => own.call(Quote, '')),
      race: (ctx) => ctx.race({ quote: ctx.call(Quote, '') }),
      result: (ctx, child) => ctx.result(child.id),
      revise: (ctx) => ctx.revise('0'.repeat(32), 'text'),
      callback: (ctx) => ctx.callback({ timeoutMs: 'soon' }),
      busy: (ctx) => ctx.busy(refuse()),
    };
    const { app, unhandled } = await open(async (name, ctx) => {
      const early = operations[name](ctx, await ctx.start(Quote, ''));
      await untilEnded(ctx);
      return early.then(
        () => 'succeeded',
        () => `caught ${name}`,
      );
    });
    for (const name of Object.keys(operations)) {
      expect(await app.call(Job, name)).toBe(`caught ${name}`);
    }
    expect(unhandled).not.toHaveBeenCalled();
  },
);

it.each(['handler', 'item'])(
  'an invalid argument to any ctx method of the %s causes no unhandled rejection',
  { timeout: 60_000 },
  async (place) => {
    const callEach = async (ctx) => {
      const promises = Object.entries(ctx).flatMap(([name, method]) => {
        try {
          return [[name, method(Symbol('invalid'))]];
        } catch {
          return [];
        }
      });
      await untilEnded(ctx);
      const results = await Promise.allSettled(promises.map(([, promise]) => promise));
      return promises
        .filter((_, index) => results[index].status === 'rejected')
        .map(([name]) => name);
    };
    const { app, unhandled } = await open(async (_, ctx) =>
      place === 'item'
        ? (await ctx.map([1], { key: String }, (_item, own) => callEach(own)))[0]
        : callEach(ctx),
    );
    expect(await app.call(Job, '')).toEqual([
      'call',
      'callAll',
      'callback',
      'act',
      'cascade',
      'gather',
      'delegate',
      'recall',
      'revise',
      'forget',
      'verify',
    ]);
    expect(unhandled).not.toHaveBeenCalled();
  },
);

it(
  'fails a message with a failed operation only if its handler never awaits it',
  { timeout: 60_000 },
  async () => {
    const handler = async (text, ctx) => {
      if (text === 'forgetful') void ctx.call(Quote, 7);
      const recalled = ctx.recall(7);
      await untilEnded(ctx);
      await recalled.catch(() => {});
    };
    const { app } = await open(handler);
    expect(await app.call(Job, '')).toBeNull();
    await expect(app.call(Job, 'forgetful')).rejects.toThrow(Quote.type);
  },
);

it(
  'parallel ctx.callback waits keep the Promise.all branch ids that stored messages expect',
  { timeout: 60_000 },
  async () => {
    const { app } = await open(async (_, ctx) => {
      await Promise.all([ctx.callback(), ctx.callback()]);
      return runServices(ctx).execution.created.flatMap(({ kind, branch }) =>
        kind === 'signal' ? [branch] : [],
      );
    });
    expect(await app.call(Job, '')).toEqual(['0', '1']);
  },
);
