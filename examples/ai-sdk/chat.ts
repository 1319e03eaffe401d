import { serve } from '@hono/node-server';
import { tool } from 'ai';
import { chatAgent, chatHandler, currentStep } from 'skein/ai-sdk';
import { fleet } from 'skein/fleet';
import { z } from 'zod';
import { model, refundOrder, userOf } from './shop.ts';

const refund = tool({
  description: 'Refunds an order',
  inputSchema: z.object({ order: z.string() }),
  needsApproval: true,
  execute: ({ order }) => refundOrder(order, currentStep().idempotencyKey),
});
const settings = { model, instructions: 'Help customers with their orders.', tools: { refund } };
const price = { inputPerMillion: 3, outputPerMillion: 15 };
const support = chatAgent('support', settings, { price, budget: { usd: 5, perMs: 86_400_000 } });

const app = await fleet({ name: 'shop', agents: [support] }).open();
const fetch = chatHandler(app, support, { user: userOf });
serve({ fetch, hostname: '127.0.0.1', port: Number(process.env.PORT ?? 3000) });
