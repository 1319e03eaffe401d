// A fleet in which one ticket takes steps, a call, a signal, an approval and a failure, depending
// on its text.
import { expect, vi } from 'vitest';
import { agent, defineContract, fleet, NonRetryableError, Type } from '../../../src/entry/index.ts';

const ticket = Type.Object({
  customer: Type.String(),
  text: Type.String(),
  card: Type.Optional(Type.String()),
});
const Quote = defineContract('desk.intent.quote.v1', Type.Object({ id: Type.String() }), {
  orderingKey: 'id',
  result: Type.Integer(),
});
const Refund = defineContract(
  'desk.intent.refund.v1',
  Type.Object({ text: Type.String(), amount: Type.Integer() }),
  {
    orderingKey: 'text',
  },
);
const Paid = defineContract('desk.event.paid.v1', Type.Object({ amount: Type.Integer() }));

export const MARKUP =
  '<img src=x onerror="globalThis.hacked=1"><script>globalThis.hacked=1</script>';

export function desk({ encrypted, hasCanary = true } = {}) {
  const Ticket = defineContract('desk.event.ticket.v1', ticket, {
    orderingKey: 'customer',
    ...(encrypted && { encrypted }),
  });
  const bank = { isDown: true };
  const triage = agent(
    'triage',
    { inputs: [Ticket], outputs: [Refund] },
    async ({ text, card = 'none' }, ctx) => {
      await ctx.step('draft', () => ({ text, card }));
      ctx.spend({ tokens: 100, usd: 0.25 });
      if (text.startsWith('wait')) await ctx.waitForSignal('go');
      ctx.emit(Refund, {
        text: text.slice(0, 200),
        amount: await ctx.call(Quote, { id: text.slice(0, 200) }),
      });
    },
  );
  const price = ({ id }) => (id.includes('large') ? 900 : 5);
  const quote = agent(
    'quote',
    { offers: [Quote] },
    price,
    hasCanary ? { canary: { version: '2', handler: (data) => price(data) } } : undefined,
  );
  const pay = agent(
    'pay',
    { inputs: [Refund], outputs: [Paid], budget: { usd: 5 } },
    ({ text, amount }, ctx) => {
      if (text.startsWith('fail') && bank.isDown) {
        throw new NonRetryableError(`the bank declined ${text}`);
      }
      ctx.emit(Paid, { amount });
    },
  );
  const policy = `@approval("large refunds need a person")
    forbid (principal, action == Action::"desk.intent.refund.v1", resource) when { context.input.amount > 100 };`;
  return {
    Ticket,
    bank,
    definition: fleet({ name: 'desk', agents: [triage, quote, pay], policy, budget: { usd: 100 } }),
  };
}

export function timelinePath(id: string, name = 'desk') {
  return `/fleets/${name}/messages/${encodeURIComponent(id)}/timeline`;
}

export function reachesState(api, id: string, state: string) {
  return vi.waitFor(async () => expect((await api.get(timelinePath(id))).body.state).toBe(state), {
    timeout: 30_000,
    interval: 100,
  });
}

/** One line for each event. */
export function outlineOf({ items }) {
  return items.map(
    ({ agent: who, kind, name, status }) =>
      `${who ?? '-'} ${kind} ${name.replace(/\/\w+$/, '')}: ${status}`,
  );
}

/** The items of all pages. */
export async function allPages(api, path: string) {
  const items = [];
  for (let cursor = ''; cursor !== null;) {
    const { body } = await api.get(path + (cursor && `&cursor=${cursor}`));
    items.push(...body.items);
    cursor = body.next;
  }
  return items;
}
