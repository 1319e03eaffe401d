// A fleet for the tests of the HTTP API.
import { agent, defineContract, fleet, NonRetryableError, Type } from '../../../src/entry/index.ts';

export const Order = defineContract('shop.intent.order.v1', Type.Object({ item: Type.String() }), {
  result: Type.String(),
});
export const Note = defineContract('shop.event.note.v1', Type.String());
export const Noted = defineContract('shop.event.noted.v1', Type.String());
export const Sold = defineContract('shop.event.sold.v1', Type.Object({ item: Type.String() }));
export const Reprice = defineContract(
  'shop.intent.reprice.v1',
  Type.Object({ factor: Type.Number() }),
);

export function shop(options = {}) {
  const seller = agent('seller', { offers: [Order], outputs: [Sold] }, async ({ item }, ctx) => {
    if (item === 'unicorn') throw new NonRetryableError('there are no unicorns');
    const extra = item.startsWith('custom') ? ` ${String(await ctx.waitForSignal('colour'))}` : '';
    if (item === 'trace') return ctx.message.traceparent ?? '';
    ctx.emit(Sold, { item });
    return `one ${item}${extra}`;
  });
  const clerk = agent('clerk', { inputs: [Note], outputs: [Noted] }, (text, ctx) =>
    ctx.emit(Noted, text),
  );
  const till = agent('till', { actions: [Reprice] }, { prepare() {}, commit() {} });
  return fleet({ name: 'shop', agents: [seller, clerk, till], ...options });
}

export async function take(events, count) {
  const taken = [];
  for await (const event of events) if (taken.push(event) === count) break;
  return taken;
}
