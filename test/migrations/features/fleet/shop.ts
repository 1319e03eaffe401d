/**
 * The fleet of the stored fixtures. `record.ts` runs it under a release until its work is stuck in
 * every state, and the tests finish that work. It must keep running under every release from 0.2.0
 * on, so it gets the library as an argument.
 */

/** Skein hashes an ordering key of this length before it stores a state under it. */
export const LONG_ACCOUNT = 'a'.repeat(600);
const CENTURY_MS = 100 * 365 * 86_400_000;

export function defineContracts({ defineContract, Type }) {
  const closed = (fields) => Type.Object(fields, { additionalProperties: false });
  const text = Type.String();
  return {
    Order: defineContract('shop.intent.order.v1', closed({ name: text, lane: text }), {
      orderingKey: 'lane',
    }),
    Shipped: defineContract('shop.event.shipped.v1', closed({ name: text })),
    Deposit: defineContract('shop.intent.deposit.v1', closed({ account: text, note: text }), {
      orderingKey: 'account',
    }),
    Statement: defineContract('shop.event.statement.v1', closed({ notes: Type.Array(text) })),
  };
}

/**
 * An order that cannot be shipped. It has no stack, which would store the paths of the recording
 * machine.
 */
export function outOfStock(ErrorClass) {
  return Object.assign(new ErrorClass('out of stock'), { stack: '' });
}

/** `onEffect(what, idempotencyKey)` is awaited for each call that a handler makes outside. */
export function defineShop(skein, { onEffect, hasUsers = true }) {
  const { agent, defineContract, fleet, Type } = skein;
  const contracts = defineContracts(skein);
  const { Order, Shipped, Deposit, Statement } = contracts;

  const ship = agent(
    'ship',
    { inputs: [Order], outputs: [Shipped], timeoutMs: 600_000 },
    async ({ name }, ctx) => {
      await ctx.step('reserve', ({ idempotencyKey }) =>
        onEffect(`reserve ${name}`, idempotencyKey),
      );
      if (name === 'waiting') await ctx.waitForSignal('go');
      await ctx.step('pay', ({ idempotencyKey }) => onEffect(`pay ${name}`, idempotencyKey));
      ctx.emit(Shipped, { name });
    },
  );
  const bank = agent(
    'bank',
    { inputs: [Deposit], outputs: [Statement], state: [] },
    ({ note }, ctx) => {
      const notes = [...ctx.state, note];
      ctx.setState(notes);
      ctx.emit(Statement, { notes });
    },
  );
  const agents = [ship, bank];

  const question = Type.Object({ user: Type.String(), text: Type.String() });
  const Ask =
    hasUsers &&
    defineContract('shop.intent.ask.v1', question, { user: 'user', result: Type.String() });
  if (hasUsers) agents.push(agent('desk', { offers: [Ask] }, ({ text }) => `answer to ${text}`));
  return {
    ...contracts,
    Ask,
    definition: fleet({ name: 'shop', agents, keepResultsMs: CENTURY_MS }),
  };
}
