/** A fleet that calls another, for any release. A request's `item` says what its handler does. */
export const LONG_USER = 'u'.repeat(200);
export const LARGE_RESULT = 'x'.repeat(100_000);

export function defineFleets({ agent, defineContract, fleet, NonRetryableError, Type }, onQuote) {
  const Order = defineContract('order', Type.Object({ item: Type.String(), who: Type.String() }), {
    user: 'who',
  });
  const Quote = defineContract('quote', Type.Object({ item: Type.String(), lane: Type.String() }), {
    orderingKey: 'lane',
  });
  const Stock = defineContract('stock', Type.Object({ item: Type.String(), lane: Type.String() }));
  const buyer = agent('buyer', { offers: [Order], concurrency: 100 }, ({ item }, ctx) =>
    ctx.call(item === 'unoffered' ? Stock : Quote, {
      item,
      lane: item === 'accepted' ? 'running' : item,
    }),
  );
  const quote = (name, contract) =>
    agent('quote', { offers: [contract], concurrency: 100 }, async ({ item }, ctx) => {
      await ctx.step('quote', (step) => onQuote(item, step.idempotencyKey, ctx.message.id, name));
      if (/^(waiting|unanswered|answered|refused)/.test(item)) await ctx.waitForSignal('go');
      if (item === 'refused') throw new NonRetryableError('nothing to quote');
      return item.endsWith('large') ? LARGE_RESULT : `${item} by ${name}`;
    });
  return {
    Order,
    desk: fleet({ name: 'desk', agents: [buyer] }),
    pricing: (name = 'pricing') => fleet({ name, agents: [quote(name, Quote)] }),
    depot: fleet({ name: 'depot', agents: [quote('depot', Stock)] }),
  };
}
