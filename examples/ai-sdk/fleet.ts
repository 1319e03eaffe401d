import { gateway, type LanguageModelMiddleware, wrapLanguageModel } from 'ai';
import { agent, type AgentContext, aiUsage, defineContract, fleet } from 'skein/fleet';
import { z } from 'zod';
import { mockModel } from './mock-model.ts';
import { orderAgent } from './order-agent.ts';

const Ask = defineContract('ask', z.object({ question: z.string() }), { result: z.string() });
const model = process.env.MODEL === undefined ? mockModel : gateway(process.env.MODEL);
const PRICES = { inputPerMillion: 3, outputPerMillion: 15 }; // US dollars

/** Makes each model call a step, so that it is paid for once, and charges it to the budget. */
export function durableCalls(ctx: Pick<AgentContext, 'step' | 'spend'>): LanguageModelMiddleware {
  return {
    wrapGenerate: ({ doGenerate }) =>
      ctx.step('model', async () => {
        const { content, finishReason, usage, warnings } = await doGenerate();
        ctx.spend(aiUsage({ inputTokens: usage.inputTokens.total, outputTokens: usage.outputTokens.total }, PRICES));
        return { content, finishReason, usage, warnings };
      }),
  };
}

// These attempts outlast an outage of a minute.
const retries = { maxAttempts: 8, backoff: { initialMs: 1000, maxMs: 60_000 } };

const assistant = agent('assistant', { offers: [Ask], timeoutMs: 120_000, ...retries }, async ({ question }, ctx) => {
  const durable = wrapLanguageModel({ model, middleware: durableCalls(ctx) });
  const { text } = await orderAgent(durable).generate({ prompt: question, abortSignal: ctx.signal });
  return text;
});

export default fleet({ name: 'orders', agents: [assistant], budget: { usd: 5, perMs: 86_400_000 } });
