// A chat that survives crashes. For a real model, set MODEL_URL (such as http://127.0.0.1:8080/v1),
// MODEL and MODEL_API_KEY.
import { readFile } from 'node:fs/promises';
import { createOpenAICompatible } from '@ai-sdk/openai-compatible';
import { serve } from '@hono/node-server';
import { tool } from 'ai';
import { chatAgent, chatHandler } from 'skein/ai-sdk';
import { fleet } from 'skein/fleet';
import { z } from 'zod';
import { scriptedModel } from './scripted-model.ts';

const DAY_MS = 86_400_000;
const { MODEL_URL, MODEL = 'default', MODEL_API_KEY = '', PORT = '3000' } = process.env;
const baseURL = MODEL_URL || (await scriptedModel());
// The option `memory: true` sends a JSON schema. Remove supportsStructuredOutputs if your endpoint
// rejects those.
const features = { includeUsage: true, supportsStructuredOutputs: true };
const model = createOpenAICompatible({
  name: 'endpoint',
  baseURL,
  apiKey: MODEL_API_KEY,
  ...features,
})(MODEL);
// US dollars: put your model's prices here.
const price = { inputPerMillion: 3, outputPerMillion: 15 };

const refund = tool({
  description: 'Refunds an order',
  inputSchema: z.object({ order: z.string() }),
  needsApproval: true,
  execute: ({ order }) => {
    // One approval runs this once. To have it retried, send currentStep().idempotencyKey to a
    // service that drops duplicates.
    console.log(`refunded ${JSON.stringify(order)}`);
    return `Order ${order} is refunded.`;
  },
});

const settings = { model, instructions: 'Help customers with their orders.', tools: { refund } };
// Set maxHistoryTokens to about three quarters of your model's context. A longer history is
// compacted.
const support = chatAgent('support', settings, {
  price,
  maxHistoryTokens: 96_000,
  budget: { usd: 5, perMs: DAY_MS },
  stableKeys: true,
});
const retention = { maxAgeMs: 30 * DAY_MS }; // of the audit history; conversations stay
const app = await fleet({ name: 'chat', agents: [support], retention }).open();

// Everybody on this machine is one user. Before you serve others, return the signed-in user's id
// here, or null. To pass fields of the request to the agent, name them in bodyFields. They are
// stored with the turn.
const chat = chatHandler(app, support, { user: () => 'local' });

async function respond(request: Request): Promise<Response> {
  const { hostname, pathname } = new URL(request.url);
  // Another site could point its own name at this address.
  if (hostname !== '127.0.0.1' && hostname !== 'localhost') {
    return new Response('unknown host', { status: 403 });
  }
  if (pathname.startsWith('/api/chat')) return chat(request);
  if (pathname !== '/') return new Response('not found', { status: 404 });
  const headers = { 'content-type': 'text/html; charset=utf-8', 'x-frame-options': 'DENY' };
  return new Response(await readFile(new URL('chat.html', import.meta.url)), { headers });
}

serve({ fetch: respond, hostname: '127.0.0.1', port: Number(PORT) }, ({ port }) =>
  console.log(`Chat with ${MODEL_URL ? MODEL : 'a scripted model'} at http://127.0.0.1:${port}/`),
);
