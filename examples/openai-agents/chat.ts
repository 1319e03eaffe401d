import { serve } from '@hono/node-server';
import { Agent, tool } from '@openai/agents';
import { fleet } from 'skein/fleet';
import { chatAgent, chatHandler, currentStep } from 'skein/openai-agents';
import { z } from 'zod';
import { model, refundOrder, userOf } from './shop.ts';

const refund = tool({
  name: 'refund',
  description: 'Refunds an order',
  parameters: z.object({ order: z.string() }),
  needsApproval: true,
  execute: ({ order }) => refundOrder(order, currentStep().idempotencyKey),
});
const instructions = 'Help customers with their orders.';
const helper = new Agent({ name: 'Support', model, instructions, tools: [refund] });
const price = { inputPerMillion: 3, outputPerMillion: 15 };
const support = chatAgent('support', helper, { price, budget: { usd: 5, perMs: 86_400_000 } });

const app = await fleet({ name: 'shop', agents: [support] }).open();
const fetch = chatHandler(app, support, { user: userOf });
serve({ fetch, hostname: '127.0.0.1', port: Number(process.env.PORT ?? 3000) });
