/** The two adapters behind one interface, each with its real provider. */
import { createOpenAICompatible } from '@ai-sdk/openai-compatible';
import * as openai from '@openai/agents';
import * as ai from 'ai';
import * as aiSdk from 'skein/ai-sdk';
import * as openaiAgents from 'skein/openai-agents';
import { z } from 'zod';

openai.setTracingDisabled(true);

export const PRICE = { inputPerMillion: 3, outputPerMillion: 15 };
export const QUICK = { backoff: { initialMs: 1, maxMs: 2 } };
const Order = z.object({ order: z.string() });

export const aiModel = (baseURL) =>
  createOpenAICompatible({ name: 'mock', baseURL, includeUsage: true })('small');
export const openaiRunner = (baseURL) => ({
  modelProvider: new openai.OpenAIProvider({ baseURL, apiKey: 'none', useResponses: false }),
});

const aiSettings = (url, tools) => ({
  model: aiModel(url),
  instructions: 'Be brief.',
  tools: Object.fromEntries(
    Object.entries(tools).map(([name, one]) => [name, ai.tool({ inputSchema: Order, ...one })]),
  ),
});

const openaiAgent = (tools) =>
  new openai.Agent({
    name: 'support',
    model: 'small',
    instructions: 'Be brief.',
    tools: Object.entries(tools).map(([name, one]) =>
      openai.tool({ name, description: name, parameters: Order, execute: () => 'no page', ...one }),
    ),
  });

/** `tools`: `{ execute, needsApproval, isClient }` by name. */
export const SDKS = [
  {
    name: 'the AI SDK',
    ask: async (ctx, url, tools, prompt, options) =>
      (
        await new ai.ToolLoopAgent(
          aiSdk.durable(ctx, aiSettings(url, tools), { price: PRICE, stream: true, ...options }),
        ).generate({ prompt })
      ).text,
    chatAgent: (url, tools, options) =>
      aiSdk.chatAgent('support', aiSettings(url, tools), { price: PRICE, ...options }),
  },
  {
    name: 'the OpenAI Agents SDK',
    ask: async (ctx, url, tools, prompt, options) =>
      (
        await openaiAgents.durableRun(ctx, openaiAgent(tools), prompt, {
          price: PRICE,
          runner: openaiRunner(url),
          ...options,
        })
      ).finalOutput,
    chatAgent: (url, tools, options) =>
      openaiAgents.chatAgent('support', openaiAgent(tools), {
        price: PRICE,
        runner: openaiRunner(url),
        clientTools: Object.keys(tools).filter((name) => tools[name].isClient),
        ...options,
      }),
  },
];
