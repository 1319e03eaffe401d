/** A chat agent that runs the AI SDK's tool loop. */
import type { ModelMessage, ToolLoopAgentSettings, ToolSet } from 'ai';
import { checkArgument, InvalidOptionError } from '../../../core/kernel/index.ts';
import { asFinal } from '../../flow/failures.ts';
import { type ChatAgent, type ChatLimits, defineChat, type PerTurn } from '../chat/turns.ts';
import { DURABLE_RULES, type DurableOptions } from '../durable-calls.ts';
import { durableTurn, someSettings } from './durable.ts';
import { sdk } from './sdk.ts';
import { checkToolSteps, type DurableCallOptions } from './settings.ts';

/**
 * Defines an agent that holds conversations, from the settings of the AI SDK's `ToolLoopAgent`. In each turn, every model call
 * and tool call is a stored step, as with `durable`. The agent keeps the history of each chat as its state. Serve it with
 * `chatHandler`.
 *
 * @throws InvalidOptionError if an option is invalid, or its budget is in dollars and there is no `price`.
 * @example
 * const support = chatAgent('support', { model, instructions, tools: { refund } }, { price, budget: { usd: 5 } });
 */
export function chatAgent<Tools extends ToolSet = {}>(
  name: string,
  settings: PerTurn<ToolLoopAgentSettings<never, Tools>>,
  options: Omit<DurableCallOptions<NoInfer<Tools>>, 'pricePerImage'> & ChatLimits = {},
): ChatAgent {
  if (typeof settings !== 'function') checkArgument('chatAgent', 'settings', settings, someSettings);
  if (typeof settings !== 'function' && !settings.prepareCall) checkToolSteps('chatAgent', options?.toolSteps, settings.tools);
  const { ToolLoopAgent } = sdk();
  return defineChat<ModelMessage, DurableOptions>(name, options as DurableOptions, {
    rules: DURABLE_RULES,
    item: (role, content) => ({ role, content }),
    async answer(messages, message, ctx, durableOptions) {
      const given: unknown = typeof settings === 'function' ? await settings(message, ctx) : settings;
      const agent = new ToolLoopAgent(durableTurn(ctx, given as ToolLoopAgentSettings, durableOptions));
      const { text, responseMessages: items } = await agent.generate({ messages });
      const unanswered = findUnanswered(items);
      if (unanswered === undefined) return { text, items };
      const problem = `the call of the tool ${unanswered} has no result; a chat agent's tools need "execute", and its model enough output tokens`;
      throw asFinal(new InvalidOptionError(problem));
    },
  });
}

/** Returns the name of a tool call that has no result. The model would reject a history with such a call in every later turn. */
function findUnanswered(messages: readonly ModelMessage[]): string | undefined {
  const open = new Map<string, string>();
  for (const { content } of messages)
    for (const part of typeof content === 'string' ? [] : content)
      if (part.type === 'tool-call') open.set(part.toolCallId, part.toolName);
      else if (part.type === 'tool-result') open.delete(part.toolCallId);
  return open.values().next().value;
}
