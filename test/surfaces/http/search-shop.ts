// A shop whose orders charge a card and book a courier, for the tests of the search and of bulk
// actions.
import { expect } from 'vitest';
import { agent, defineContract, fleet, NonRetryableError, Type } from '../../../src/entry/index.ts';

export const Order = defineContract(
  'shop.event.order.v1',
  Type.Object({
    email: Type.String(),
    cart: Type.String(),
    does: Type.String(),
    card: Type.Optional(Type.String()),
  }),
  { orderingKey: 'cart', user: 'email' },
);
const Receipt = defineContract('shop.event.receipt.v1', Type.Object({ topic: Type.String() }), {
  orderingKey: 'topic',
});
const Payment = defineContract('shop.event.payment.v1', Type.Object({ card: Type.String() }), {
  encrypted: ['card'],
});
export const PATIENT = { timeout: 50_000, interval: 100 };

export function shop({ name = 'shop', encrypts = false } = {}) {
  const world = { isDown: true, charged: [], booked: [] };
  const ship = agent(
    'ship',
    { inputs: [Order], outputs: [Receipt], concurrency: 32 },
    async ({ email, cart, does, card }, ctx) => {
      if (does === 'wait') await ctx.waitForSignal('go');
      await ctx.step('charge card', () => world.charged.push(cart));
      await ctx.step('book courier', () => {
        if (world.isDown && does === 'fail') {
          throw new NonRetryableError(`courier answered 503 for ${email} after ${cart.length} ms`);
        }
        if (world.isDown && does === 'lose') throw new NonRetryableError(`no address in "${cart}"`);
        return world.booked.push(cart);
      });
      if (does === 'mail') ctx.emit(Receipt, { topic: `about ${cart}` });
      ctx.setAttributes({ parcel: `P-${cart}`, card });
    },
  );
  const mail = agent(
    'mail',
    { inputs: encrypts ? [Receipt, Payment] : [Receipt] },
    async (_, ctx) => void (await ctx.waitForSignal('sent')),
  );
  return { world, definition: fleet({ name, agents: [ship, mail] }) };
}

/** Resolves when the order has ended, unless it waits. */
export async function order(
  app,
  cart,
  does = 'ship',
  { email = `${cart}@example.com`, card = 'none', ...options } = {},
) {
  const { id } = await app.send(
    Order,
    { email, cart, does, ...(card !== 'none' && { card }) },
    options,
  );
  if (does !== 'wait') {
    await app.result(id).catch((error) => expect(error.code).toBe('message-failed'));
  }
  return id;
}
