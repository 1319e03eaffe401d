/** A supervisor chat with sub-agents, for each SDK, and the script of their model. */
import * as openai from '@openai/agents';
import * as ai from 'ai';
import * as aiSdk from 'skein/ai-sdk';
import { agent, defineContract, Type } from 'skein/fleet';
import * as openaiAgents from 'skein/openai-agents';
import { z } from 'zod';
import { aiModel, openaiRunner, PRICE, SDKS } from './sdks.ts';

export const Billing = defineContract('billing', Type.String(), { result: Type.String() });

/** `supervisor` takes `[agent, options]` by tool name. */
export const TEAMS = [
  {
    ...SDKS[0],
    supervisor(url, subAgents, options, name = 'support') {
      const tools = Object.entries(subAgents).map(([tool, [target, own]]) => [
        tool,
        aiSdk.agentTool(target, { description: tool, ...own }),
      ]);
      return aiSdk.chatAgent(
        name,
        { model: aiModel(url), tools: Object.fromEntries(tools) },
        { price: PRICE, ...options },
      );
    },
  },
  {
    ...SDKS[1],
    supervisor(url, subAgents, { outputGuardrails, ...options } = {}, name = 'support') {
      const tools = Object.entries(subAgents).map(([tool, [target, own]]) =>
        openaiAgents.agentTool(target, { name: tool, description: tool, ...own }),
      );
      const lead = new openai.Agent({ name, model: 'small', tools, outputGuardrails });
      return openaiAgents.chatAgent(name, lead, {
        price: PRICE,
        runner: openaiRunner(url),
        ...options,
      });
    },
  },
];

/** A sub-agent whose tool `refund` needs approval. */
export const billingAgent = (sdk, url, execute, options) =>
  agent('billing', { offers: [Billing] }, (task, ctx) =>
    sdk.ask(
      ctx,
      url,
      { refund: { needsApproval: true, execute: (input) => execute(input, ctx) } },
      task,
      options,
    ),
  );

/** The same as a chat agent. */
export function billingChat(url, execute) {
  const refund = ai.tool({
    inputSchema: z.object({ order: z.string() }),
    needsApproval: true,
    execute,
  });
  return aiSdk.chatAgent('billing', { model: aiModel(url), tools: { refund } }, { price: PRICE });
}

export const textOf = ({ content }) =>
  typeof content === 'string' ? content : content.map((part) => part.text).join('');

/**
 * A model with the tool `refund` refunds the order that it is asked to. Any other passes each part
 * of `a; b` to its first tool.
 */
export function team({ messages, tools }) {
  const last = messages.at(-1);
  const { name, parameters } = tools[0].function;
  const results = messages
    .slice(messages.findLastIndex(({ role }) => role !== 'tool') + 1)
    .map(textOf);
  if (results.length > 0) {
    return { text: `${name === 'refund' ? 'Billing' : 'Lead'} reports: ${results.join(' + ')}` };
  }

  const text = textOf(last);
  const order = /refund (\S+)/.exec(text)?.[1];
  if (text === 'thanks') return { text: 'You are welcome.' };
  if (name === 'refund' && order === undefined) return { text: `Billing has read: ${text}` };
  if (name === 'refund') {
    return { text: `I will check ${order} now.`, calls: [['refund', { order }, 'call-1']] };
  }
  const [field] = Object.keys(parameters.properties);
  return { calls: text.split('; ').map((task) => [name, { [field]: task }]) };
}
