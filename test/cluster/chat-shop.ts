/** A fleet with a chat and a handler that uses `durable`, which release 0.4.0 can run too. Each refund adds a line to `file`. */
import { appendFileSync } from 'node:fs';
import { createOpenAICompatible } from '@ai-sdk/openai-compatible';
import { ToolLoopAgent } from 'ai';
import { chatAgent, durable } from 'skein/ai-sdk';
import { agent, defineContract, fleet, Type } from 'skein/fleet';
import { z } from 'zod';

export const Ask = defineContract('ask', Type.String(), { result: Type.String() });

function settings(baseURL, file) {
  const execute = ({ order }) => {
    appendFileSync(file, `${order}\n`);
    return 'refunded';
  };
  return {
    model: createOpenAICompatible({ name: 'mock', baseURL, includeUsage: true })('small'),
    tools: { refund: { inputSchema: z.object({ order: z.string() }), needsApproval: true, execute } },
  };
}

export async function answer(url, file, prompt, ctx) {
  return (await new ToolLoopAgent(durable(ctx, settings(url, file))).generate({ prompt })).text;
}

export function defineShop(url, file, isPlaced) {
  const placedIn = (region) => (isPlaced ? { placement: { region } } : {});
  const support = chatAgent('support', settings(url, file), placedIn('eu'));
  const desk = agent('desk', { offers: [Ask], ...placedIn('us') }, (prompt, ctx) => answer(url, file, prompt, ctx));
  return { support, shop: fleet({ name: 'shop', agents: [support, desk] }) };
}
