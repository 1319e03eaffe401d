import { serve } from '@hono/node-server';
import { tool } from 'ai';
import { agentTool, chatAgent, chatHandler, currentStep } from 'skein/ai-sdk';
import { fleet } from 'skein/fleet';
import { z } from 'zod';
import { model, refundOrder, userOf } from './shop.ts';

const price = { inputPerMillion: 3, outputPerMillion: 15 };
const refund = tool({
  description: 'Refunds an order',
  inputSchema: z.object({ order: z.string() }),
  needsApproval: true,
  execute: ({ order }) => refundOrder(order, currentStep().idempotencyKey),
});
const billing = chatAgent(
  'billing',
  { model, instructions: 'Handle refunds.', tools: { refund } },
  { price },
);

const tools = { billing: agentTool(billing, { description: 'Refunds orders' }) };
// For each user, with all that billing spends for them.
const perKey = { budget: { usd: 1, perMs: 86_400_000 } };
const support = chatAgent(
  'support',
  { model, instructions: 'Help customers with their orders.', tools },
  { price, perKey },
);

const app = await fleet({ name: 'shop', agents: [support, billing] }).open();
const fetch = chatHandler(app, support, { user: userOf });
serve({ fetch, hostname: '127.0.0.1', port: Number(process.env.PORT ?? 3000) });
