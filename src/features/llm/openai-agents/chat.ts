/** A chat agent that runs an agent of the OpenAI Agents SDK. */
import type { AgentInputItem } from '@openai/agents';
import { checkArgument } from '../../../core/kernel/index.ts';
import { type ChatAgent, type ChatLimits, defineChat, type PerTurn } from '../chat/turns.ts';
import { anSdkAgent, type AnyAgent, durableRun, type DurableRunOptions, RUN_RULES } from './durable-run.ts';
import { holdsText, withoutText } from './held-text.ts';
import { sdk } from './sdk.ts';

/**
 * Defines an agent that holds conversations, from an `Agent` of the SDK. Each turn starts at that agent and runs as with `durableRun`.
 * The SDK's context defaults to the turn's `ChatMessage`. The history is the agent's state for each chat. Serve it with `chatHandler`.
 *
 * @throws InvalidOptionError if an option is invalid, or its budget is in dollars and there is no `price`.
 * @example
 * const support = chatAgent('support', new Agent({ name: 'Support', tools: [refund] }), { price, budget: { usd: 5 } });
 */
export function chatAgent(name: string, agent: PerTurn<AnyAgent>, options: DurableRunOptions & ChatLimits = {}): ChatAgent {
  if (typeof agent !== 'function') checkArgument('chatAgent', 'agent', agent, anSdkAgent);
  const { assistant, user } = sdk();
  return defineChat<AgentInputItem, DurableRunOptions>(name, options, {
    rules: RUN_RULES,
    item: (role, text) => (role === 'user' ? user(text) : assistant(text)),
    async answer(history, message, ctx, own) {
      const given = typeof agent === 'function' ? await agent(message, ctx) : agent;
      const isHeld = own.stream !== false && holdsText(given, own.runner) && ctx.patched('held text');
      const result = await durableRun(ctx, given, history, { context: message, ...(isHeld ? withoutText(own) : own) });
      for (const item of isHeld ? result.newItems : []) if (item.type === 'message_output_item') void ctx.write(item.content);
      const output: unknown = result.finalOutput ?? '';
      return { text: typeof output === 'string' ? output : JSON.stringify(output), items: result.output };
    },
  });
}
