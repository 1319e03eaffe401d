import { agent, defineContract, fleet, Type } from 'skein/fleet';

const ticket = Type.Object({
  id: Type.String(),
  customer: Type.String(),
  text: Type.String({ minLength: 1, maxLength: 4096 }),
});
const refund = Type.Object({ id: Type.String(), amount: Type.Number() });
// Each has a memory of their own.
const Ticket = defineContract('shop.event.ticket.v1', ticket, { user: 'customer' });
const Quote = defineContract('shop.intent.quote.v1', Type.Object({ reports: Type.Integer() }), {
  result: Type.Number(),
});
const Refund = defineContract('shop.intent.refund.v1', refund);
const Paid = defineContract('shop.event.paid.v1', refund);

const triage = agent(
  'triage',
  { inputs: [Ticket], outputs: [Refund] },
  async ({ id, text }, ctx) => {
    const similar = await ctx.recall(text);
    const amount = await ctx.call(Quote, { reports: similar.length });
    ctx.learn(text);
    ctx.emit(Refund, { id, amount });
  },
);

// Other fleets in the state directory can call it too. A repeated complaint gets a full refund.
const quote = agent('quote', { offers: [Quote] }, ({ reports }) => (reports > 0 ? 79.9 : 19.99));

const pay = agent('pay', { inputs: [Refund], outputs: [Paid] }, async ({ id, amount }, ctx) => {
  await ctx.step(
    'transfer',
    ({ idempotencyKey }) => console.error(`paying ${amount} for ${id} (${idempotencyKey})`),
    {
      maxAttempts: 8,
      backoff: { initialMs: 1000, maxMs: 60_000 }, // outlasts an outage of a minute
    },
  );
  ctx.emit(Paid, { id, amount });
});

const policy = `@approval("refunds above 50.00 need a person")
  forbid (principal, action == Action::"shop.intent.refund.v1", resource)
  when { context.input.amount.greaterThan(decimal("50.00")) };`;

export default fleet({ name: 'support', agents: [triage, quote, pay], policy });
