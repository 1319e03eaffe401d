/** A chat agent that runs an agent of the OpenAI Agents SDK. */
import type { AgentInputItem, JsonSchemaDefinition, Model } from '@openai/agents';
import { checkArgument, is } from '../../../../core/kernel/index.ts';
import type { AgentContext } from '../../engine/definition/context.ts';
import type { ChatOptions } from '../chat/answer-turn.ts';
import type { ClientTools } from '../chat/client-tools.ts';
import type { Extractor } from '../chat/memory.ts';
import { TURN_HOOKS, type TurnHooks } from '../chat/turn-hooks.ts';
import { type ChatAgent, type ChatLimits, defineChat, type PerTurn } from '../chat/turns.ts';
import { claimForAll } from '../context-changes.ts';
import { prepareTurn } from '../run-setup.ts';
import { HISTORY, userItem } from './chat-history.ts';
import {
  anSdkAgent,
  type AnyAgent,
  durableRun,
  type DurableRunOptions,
  RUN_RULES,
} from './durable-run.ts';
import { guardrailMayBlock, withoutText, writeHeldText } from './held-text.ts';
import { sdk } from './sdk.ts';
import { contextState } from '../run-state.ts';
import { predates } from '../../../../migrations/features/fleet/llm/step-log-markers.ts';

/** The options of `chatAgent`, besides its limits. */
export interface AgentChatOptions
  extends DurableRunOptions, ChatOptions<AgentInputItem, string | Model> {
  /**
   * The names of the tools that run in the browser. The turn waits for the page's `addToolOutput`,
   * and calls their `execute` only for a message that does not come from a page. Default: none.
   */
  readonly clientTools?: readonly string[];
}

/**
 * Defines an agent that holds conversations, from an `Agent` of the SDK. Each turn starts at that
 * agent and runs as with `durableRun`. The SDK's context defaults to the turn's `ChatMessage`. The
 * history is the agent's state for each chat. Serve it with `chatHandler`.
 *
 * @throws InvalidOptionError if an option is invalid.
 * @example
 * const support = chatAgent('support', new Agent({ name: 'Support', tools: [refund] }), { budget: { usd: 5 } });
 */
export function chatAgent(
  name: string,
  agent: PerTurn<AnyAgent>,
  options: AgentChatOptions & ChatLimits = {},
): ChatAgent {
  if (typeof agent !== 'function') checkArgument('chatAgent', 'agent', agent, anSdkAgent);
  sdk(); // a missing SDK is reported here, and not in the first turn
  claimForAll(options?.context);
  return defineChat<AgentInputItem, AgentChatOptions>(name, options, {
    rules: { ...RUN_RULES, clientTools: is.listOf(is.text) },
    format: HISTORY,
    userItem,
    async answer({
      history,
      message,
      ctx,
      options: { clientTools = [], ...own },
      hooks: givenHooks,
      client,
    }) {
      const given =
        typeof agent === 'function'
          ? await prepareTurn(ctx, own.modelStep, () => agent(message, ctx))
          : agent;
      if (typeof agent === 'function') contextState(ctx).hasVaryingTools = true;
      for (const tool of clientTools) client?.names.add(tool);
      const hooks = client === undefined ? givenHooks : withClientTools(givenHooks, client);
      const isHeld =
        own.stream !== false && guardrailMayBlock(given, own.runner) && !predates(ctx, 'heldText');
      const runOptions = {
        context: message,
        ...own,
        ...(client && { toolSteps: client.toolSteps(own.toolSteps) }),
        [TURN_HOOKS]: isHeld ? withoutText(hooks) : hooks,
      };
      const result = await durableRun(ctx, given, history, runOptions);
      if (isHeld) writeHeldText(ctx, result.newItems);
      const output: unknown = result.finalOutput ?? '';
      const { inputTokens, outputTokens, totalTokens } = result.state.usage;
      const text = typeof output === 'string' ? output : JSON.stringify(output);
      return {
        text,
        items: result.output,
        extractor: extractorOf(ctx, given, own),
        usage: { inputTokens, outputTokens, totalTokens },
      };
    },
  });
}

/**
 * Extracts facts with an agent that has no tools, and of the chat's runner only what selects and
 * reaches a model.
 */
function extractorOf(
  ctx: AgentContext,
  chat: AnyAgent,
  { runner: config = {} }: DurableRunOptions,
): Extractor {
  const { model: defaultModel, modelProvider } = config;
  const runner = {
    ...(defaultModel && { model: defaultModel }),
    ...(modelProvider && { modelProvider }),
  };
  return (given, options) =>
    async ({ instructions, prompt, schema }) => {
      const model = (given ?? chat.model) as string | Model;
      const outputType = {
        type: 'json_schema',
        name: 'facts',
        strict: true,
        schema,
      } as JsonSchemaDefinition;
      const agent = new (sdk().Agent)({
        name: 'memory',
        instructions,
        outputType,
        ...(model !== '' && { model }),
      });
      // The SDK's parser accepts nothing around the JSON, such as a code fence.
      agent.processFinalOutput = (text) => text;
      return (await durableRun(ctx, agent, prompt, { ...options, runner, maxTurns: 1 }))
        .finalOutput;
    };
}

function withClientTools(hooks: TurnHooks, client: ClientTools): TurnHooks {
  const fromPage = async (id: string): Promise<unknown> => {
    const result = await client.result(id);
    return 'errorText' in result
      ? `An error occurred while running the tool: ${result.errorText}`
      : result.output;
  };
  return {
    ...hooks,
    startTool: (call) =>
      hooks.startTool(call) ?? (client.names.has(call.name) ? () => fromPage(call.id) : undefined),
  };
}
