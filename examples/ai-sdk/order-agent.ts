// An ordinary AI SDK agent. It knows nothing of Skein.
import { type LanguageModel, tool, ToolLoopAgent } from 'ai';
import { z } from 'zod';

const ORDERS = new Map([['A-17', 'shipped on Monday']]);

export function orderAgent(model: LanguageModel) {
  const orderStatus = tool({
    description: 'Looks up the status of an order',
    inputSchema: z.object({ order: z.string() }),
    execute: ({ order }) => ORDERS.get(order) ?? 'unknown',
  });
  return new ToolLoopAgent({ model, instructions: 'Answer questions about orders.', tools: { orderStatus }, maxRetries: 0 });
}
