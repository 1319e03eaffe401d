import { expect, test } from 'vitest';
import { fleet } from '../../../src/features/fleet/index.ts';
import { agent, defineContract, NonRetryableError, Type } from '../../../src/entry/index.ts';
import { newHome, opened } from './running-fleets.ts';

const Quote = defineContract('shop.intent.quote.v1', Type.Object({ items: Type.Integer() }), {
  result: Type.Number(),
});
const Order = defineContract('shop.intent.order.v1', Type.Array(Type.Integer()));
const buyer = agent('buyer', { offers: [Order], maxAttempts: 1 }, async ([first, ...rest], ctx) => [
  await ctx.call(Quote, { items: first }),
  ...(await ctx.callAll(
    Quote,
    rest.map((items) => ({ items })),
  )),
]);
const shop = fleet({ name: 'shop', agents: [buyer] });
const pricing = (handler) =>
  fleet({ name: 'pricing', agents: [agent('quote', { offers: [Quote] }, handler)] });

test('a call goes to another fleet of the state directory, and its failure comes back', async () => {
  const home = newHome();
  const quote = ({ items }) => {
    if (items === 0) throw new NonRetryableError('nothing to quote');
    return items * 0.5;
  };
  await opened(pricing(quote), { home });
  const app = await opened(shop, { home });
  const { id } = await app.send(Order, [1, 2, 3]);
  expect(await app.result(id)).toEqual([0.5, 1, 1.5]);
  await expect(app.call(Order, [0])).rejects.toThrow('nothing to quote');
});

test('a remote call survives a restart of its caller without running twice, and ends when its message is cancelled', async () => {
  const home = newHome();
  const started = [];
  const quote = async ({ items }, ctx) => {
    await ctx.step('start', () => started.push(ctx.message.id));
    await ctx.waitForSignal('go');
    return items;
  };
  const provider = await opened(pricing(quote), { home });
  const first = await opened(shop, { home });
  const { id } = await first.send(Order, [7]);
  await expect.poll(() => started.length).toBe(1);
  await first.drain({ timeoutMs: 600_000 }); // would outlast the test if it waited for the call
  const second = await opened(shop, { home });
  await provider.signal(started[0], 'go', true);
  expect(await second.result(id)).toEqual([7]);
  expect(started).toHaveLength(1);

  const cancelled = await second.send(Order, [8]);
  await expect.poll(() => started.length).toBe(2);
  await second.cancel(cancelled.id);
  await expect(provider.result(started[1])).rejects.toMatchObject({ code: 'cancelled' });
});
