/**
 * The shop that every node runs. A purchase is quoted, paid in two equal instalments and shipped,
 * under three ordering keys, so that it crosses partitions. Each depot's state lists what it has
 * shipped.
 */
import { currentStep } from 'skein/ai-sdk';
import { agent, fleet } from 'skein/fleet';
import { SDKS } from '../../../features/fleet/llm/sdks.ts';
import {
  ListShipped,
  Profile,
  Purchase,
  Quote,
  Shipment,
  StablePurchase,
  SUBJECT,
} from './contracts.ts';
import { SERVICES_URL } from './services.ts';

const { CHAOS_NODE: node, SKEIN_NATS: nats } = process.env;

async function charge(id, fee, { idempotencyKey: key }) {
  const response = await fetch(`${SERVICES_URL}/charges`, {
    method: 'POST',
    body: JSON.stringify({ id, fee, key, node }),
  });
  return response.json();
}

const tools = { pay: { execute: ({ order }) => charge(order, 'instalment', currentStep()) } };

const checkout = agent(
  'checkout',
  { inputs: [Purchase], offers: [StablePurchase], outputs: [Shipment] },
  async (purchase, ctx) => {
    const { id, payer } = purchase;
    const quoted = await ctx.call(Quote, { id });
    if (quoted !== id) throw new Error(`${id} got the quote of ${quoted}`);

    if (payer === 'a step') {
      await ctx.step('pay', (step) => charge(id, 'instalment', step));
      await ctx.step('pay', (step) => charge(id, 'instalment', step));
    } else {
      await SDKS.find(({ name }) => name === payer).ask(ctx, `${SERVICES_URL}/v1`, tools, id, {
        stream: false,
      });
    }
    ctx.emit(Shipment, purchase);
    return id;
  },
);

const quote = agent('quote', { offers: [Quote] }, ({ id }) => id);

const depot = agent(
  'depot',
  { inputs: [Shipment], offers: [ListShipped], state: [] },
  async ({ id }, ctx) => {
    if (id === undefined) return ctx.state;
    await ctx.step('pay', (step) => charge(id, 'postage', step));
    return ctx.setState([...ctx.state, id]);
  },
);

const profile = agent('profile', { offers: [Profile], state: '' }, ({ secret }, ctx) => {
  if (secret === undefined) return ctx.state;
  ctx.setState(secret);
  ctx.learn(secret);
  return secret;
});

export default fleet({
  name: 'shop',
  agents: [checkout, quote, depot, profile],
  sources: [{ contract: Purchase, nats, subject: SUBJECT }],
});
