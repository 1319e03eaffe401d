/** A chat agent that runs the AI SDK's tool loop. */
import type { LanguageModel, ModelMessage, ToolLoopAgentSettings, ToolSet } from 'ai';
import { checkArgument, InvalidOptionError } from '../../../../core/kernel/index.ts';
import { asFinal } from '../../engine/failures.ts';
import type { ChatOptions } from '../chat/answer-turn.ts';
import type { ClientTools } from '../chat/client-tools.ts';
import type { Extractor } from '../chat/memory.ts';
import { TURN_HOOKS, type TurnHooks } from '../chat/turn-hooks.ts';
import { type ChatAgent, type ChatLimits, defineChat, type PerTurn } from '../chat/turns.ts';
import { claimForAll } from '../context-changes.ts';
import { DURABLE_RULES, type DurableOptions } from '../durable-calls.ts';
import { prepareTurn } from '../run-setup.ts';
import { HISTORY, toProviderMessage, userMessage } from './chat-history.ts';
import { durable, durableTurn, someSettings } from './durable.ts';
import { sdk } from '../../../../platform/llm/ai-sdk.ts';
import { checkToolSteps, type DurableCallOptions } from './settings.ts';

/**
 * Defines an agent that holds conversations, from the settings of the AI SDK's `ToolLoopAgent`. In
 * each turn, every model call and tool call is a stored step, as with `durable`. The agent keeps
 * the history of each chat as its state. Serve it with `chatHandler`. A tool without `execute` runs
 * in the browser, and the turn waits for the page's `addToolOutput`.
 *
 * @throws InvalidOptionError if an option is invalid.
 * @example
 * const support = chatAgent('support', { model, instructions, tools: { refund } }, { budget: { usd: 5 } });
 */
export function chatAgent<Tools extends ToolSet = {}>(
  name: string,
  settings: PerTurn<ToolLoopAgentSettings<never, Tools>>,
  options: Omit<DurableCallOptions<NoInfer<Tools>>, 'pricePerImage' | 'requireAnswer'> &
    ChatLimits &
    ChatOptions<ModelMessage, LanguageModel> = {},
): ChatAgent {
  if (typeof settings !== 'function') {
    checkArgument('chatAgent', 'settings', settings, someSettings);
    if ('group' in settings) {
      throw new InvalidOptionError('chatAgent: "group" belongs in the options, the third argument');
    }
    // `prepareCall` may bring other tools.
    if (!settings.prepareCall) checkToolSteps('chatAgent', options?.toolSteps, settings.tools);
    // Every turn gets these same objects, so none of them may be taken for one turn's own data.
    for (const key of ['runtimeContext', 'toolsContext']) claimForAll(Reflect.get(settings, key));
  }

  const { ToolLoopAgent } = sdk();
  return defineChat<ModelMessage, DurableOptions>(name, options as DurableOptions, {
    rules: DURABLE_RULES,
    format: HISTORY,
    userItem: userMessage,
    async answer({ history: messages, message, ctx, options: turnOptions, hooks, client }) {
      const turnSettings = (typeof settings === 'function'
        ? await prepareTurn(ctx, turnOptions.modelStep, () => settings(message, ctx))
        : settings) as unknown as ToolLoopAgentSettings;
      const agentSettings =
        client === undefined ? turnSettings : withClientTools(turnSettings, client);

      // The hooks may compact the prompt, after which it needs the provider's format again.
      const callModel: TurnHooks['callModel'] = (prompt, send) =>
        hooks.callModel(prompt, (sent) => send(sent.map(toProviderMessage)));
      const durableOptions = {
        ...turnOptions,
        ...(client && { toolSteps: client.toolSteps(turnOptions.toolSteps) }),
        [TURN_HOOKS]: { ...hooks, callModel },
      };
      const agent = new ToolLoopAgent(durableTurn(ctx, agentSettings, durableOptions));
      const { text, responseMessages: items, totalUsage } = await agent.generate({ messages });
      const { inputTokens, outputTokens, totalTokens } = totalUsage;

      // How the turn extracts facts for the user's memory, by default with its own model.
      const extractor: Extractor = (model, stepOptions) =>
        durable(ctx, { model: (model ?? turnSettings.model) as LanguageModel }, stepOptions);
      const unanswered = findUnanswered(items);
      if (unanswered === undefined) {
        return { text, items, extractor, usage: { inputTokens, outputTokens, totalTokens } };
      }
      const problem = `the call of the tool ${unanswered} has no result; a tool needs "execute" unless a page runs it, and the model needs enough output tokens`;
      throw asFinal(new InvalidOptionError(problem));
    },
  });
}

/** Gives each tool without `execute` one that waits for the page. */
function withClientTools(
  settings: ToolLoopAgentSettings,
  client: ClientTools,
): ToolLoopAgentSettings {
  const tools: ToolSet = { ...settings?.tools };
  for (const [name, tool] of Object.entries(tools)) {
    if (tool.execute !== undefined || tool.type === 'provider') continue;
    client.names.add(name);
    const execute = async (
      _: unknown,
      { toolCallId }: { toolCallId: string },
    ): Promise<unknown> => {
      const result = await client.result(toolCallId);
      if ('errorText' in result) throw new Error(result.errorText);
      const checked =
        tool.outputSchema && (await sdk().asSchema(tool.outputSchema).validate?.(result.output));
      if (checked?.success === false) {
        throw new Error(`The page returned an invalid output: ${checked.error.message}`);
      }
      return result.output;
    };
    tools[name] = { ...tool, execute } as ToolSet[string];
  }
  return client.names.size === 0 ? settings : { ...settings, tools };
}

/**
 * Returns the name of a tool call that has no result. The model would reject a history with such a
 * call in every later turn.
 */
function findUnanswered(messages: readonly ModelMessage[]): string | undefined {
  const open = new Map<string, string>();
  for (const { content } of messages) {
    for (const part of typeof content === 'string' ? [] : content) {
      if (part.type === 'tool-call') open.set(part.toolCallId, part.toolName);
      else if (part.type === 'tool-result') open.delete(part.toolCallId);
    }
  }
  return open.values().next().value;
}
