/**
 * Defines a chat agent, independently of the model SDK. Each message is one turn, whose stream is
 * kept for as long as the chat. The model's view of the turns is the agent's state for the chat's
 * ordering key.
 */
import { checkArgument, checkOptions, is, type OptionRule } from '../../../../core/kernel/index.ts';
import type { Contract } from '../../../../core/protocol/index.ts';
import type { AgentContext } from '../../engine/definition/context.ts';
import { type Agent, agent, type AgentOptions } from '../../engine/definition/agent.ts';
import type { DurableOptions } from '../durable-calls.ts';
import { answerTurn, type ChatOptions, type ChatSdk } from './answer-turn.ts';
import { aChatMemory } from './memory.ts';
import { chatContract, type ChatMessage } from './message.ts';
import type { Turn } from './model-view.ts';

// High defaults, because a turn mostly waits for its model. `waitingMax` limits the queued and
// running turns together.
const LIMITS = { concurrency: 1_024, waitingMax: 4_096 };

/** An agent that holds conversations. */
export interface ChatAgent extends Agent {
  /**
   * The contract that it offers. The result is the text of its last model call, or a notice if a
   * guardrail has refused the turn.
   */
  readonly contract: Contract<ChatMessage, string>;
  /** @internal Whether it has a `compact` rule. */
  readonly mayHaveSummary?: boolean;
}

const AGENT_OPTIONS = [
  'budget',
  'concurrency',
  'rateLimit',
  'perKey',
  'waitingMax',
  'breaker',
  'scopes',
  'placement',
  'slo',
] as const;

/**
 * The options of `agent` that a chat agent takes. `concurrency` defaults to 1,024, and `waitingMax`
 * to 4,096.
 */
export type ChatLimits = Pick<
  AgentOptions<[], null>,
  | 'budget'
  | 'concurrency'
  | 'rateLimit'
  | 'perKey'
  | 'waitingMax'
  | 'breaker'
  | 'scopes'
  | 'placement'
  | 'slo'
>;

/** A value, or a function that makes it for each run of a turn's handler. */
export type PerTurn<T> = T | ((message: ChatMessage, ctx: AgentContext) => T | Promise<T>);

const CHAT_RULES: Readonly<Record<keyof ChatOptions<unknown>, OptionRule>> = {
  maxHistoryTokens: is.integer(1),
  compact: is.function,
  messageMetadata: is.function,
  memory: aChatMemory,
  group: is.boolean,
  stableKeys: is.boolean,
  onMessage: is.function,
};

/** Defines the agent, whose handler is `answerTurn`. */
export function defineChat<Item, O extends DurableOptions>(
  name: string,
  options: O & ChatLimits & ChatOptions<Item>,
  sdk: ChatSdk<Item, O>,
): ChatAgent {
  checkArgument(
    'chatAgent',
    'name',
    name,
    is.matching(/^[a-z][a-z0-9-]*$/, 'lower-case letters, digits and hyphens'),
  );
  const owner = `chat agent ${name}`;
  checkOptions(owner, options, {
    ...sdk.rules,
    ...CHAT_RULES,
    ...Object.fromEntries(AGENT_OPTIONS.map((key) => [key, is.anything])),
  });
  const pick = (keys: readonly string[]): object =>
    Object.fromEntries(Object.entries(options).filter(([key]) => keys.includes(key)));
  const own = { chat: pick(Object.keys(CHAT_RULES)), adapter: pick(Object.keys(sdk.rules)) as O };
  const contract = chatContract(name, options.group, options.stableKeys);
  const definition = {
    ...LIMITS,
    ...pick(AGENT_OPTIONS),
    offers: [contract],
    state: [] as Turn<Item>[],
  };
  const defined = agent(name, definition, (message, ctx) =>
    answerTurn(sdk, own, message, ctx as AgentContext<Turn<Item>[]>),
  );
  return { ...defined, contract, mayHaveSummary: options.compact !== undefined };
}
