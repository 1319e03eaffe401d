/** The entry point for one durable run of an agent of the OpenAI Agents SDK, and its options. */
import type {
  AgentInputItem,
  NonStreamRunOptions,
  RunConfig,
  RunResult,
  StreamedRunResult,
} from '@openai/agents';
import {
  checkArgument,
  checkOptions,
  InvalidOptionError,
  is,
  type OptionRule,
} from '../../../../core/kernel/index.ts';
import { asFinal } from '../../engine/failures.ts';
import { runningStep } from '../../engine/operations/step-runner.ts';
import { TURN_HOOKS, withHooksOf } from '../chat/turn-hooks.ts';
import { DURABLE_RULES, type DurableContext, type DurableOptions } from '../durable-calls.ts';
import { guardrailMayBlock, withoutText, writeHeldText } from './held-text.ts';
import type { OnEvent, RunOptions } from './nested-runs.ts';
import { durableRunner } from './run-agent.ts';
import type { AnyAgent } from './scope.ts';
import { sdk } from './sdk.ts';
import { runState } from '../run-state.ts';
import { predates } from '../../../../migrations/features/fleet/llm/step-log-markers.ts';

export type { AnyAgent };

type SdkOptions = Omit<NonStreamRunOptions<unknown>, 'context' | 'sandbox' | 'stream'>;
type ConversationOption =
  | 'session'
  | 'signal'
  | 'conversationId'
  | 'previousResponseId'
  | 'onEvent';

/**
 * The options of `durableRun`. It also takes those of the SDK's `run`, such as `session`,
 * `conversationId` and `maxTurns`.
 */
export interface DurableRunOptions extends DurableOptions, SdkOptions {
  /**
   * The SDK's context for tools, guardrails and instructions. A replay restores what they have
   * changed in it.
   */
  readonly context?: unknown;
  /**
   * The configuration of the SDK's `Runner`. Its tracing is off unless you turn it on, because a
   * replay would export spans again.
   */
  readonly runner?: Partial<RunConfig>;
  /**
   * Receives the SDK's stream events while the run proceeds, and again on a replay. A model call's
   * events arrive once it is stored. If a guardrail can still block the answer, all arrive after
   * the run has passed. Needs `stream: true`.
   */
  readonly onEvent?: OnEvent;
}

const anObject = is.rule('an object', (value) => typeof value === 'object' && value !== null);

/**
 * The options that belong to one conversation. A chat agent does not take them, because all its
 * chats would share them.
 */
const CONVERSATION_RULES: Readonly<Record<ConversationOption, OptionRule>> = {
  session: is.rule(
    'a Session of @openai/agents',
    (value) => typeof Reflect.get(Object(value), 'getItems') === 'function',
  ),
  signal: is.rule('an AbortSignal', (value) => value instanceof AbortSignal),
  conversationId: is.string,
  previousResponseId: is.string,
  onEvent: is.function,
};

/** `is.anything` leaves the validation of an option to the SDK. */
export const RUN_RULES: Readonly<
  Record<Exclude<keyof DurableRunOptions, ConversationOption>, OptionRule>
> = {
  ...DURABLE_RULES,
  context: is.anything,
  runner: is.rule(
    'the configuration of a Runner',
    (value) => typeof value === 'object' && value !== null,
  ),
  maxTurns: (value, name) => (value === null ? null : is.integer(1)(value, name)),
  callModelInputFilter: is.function,
  sessionInputCallback: is.function,
  toolErrorFormatter: is.function,
  errorHandlers: anObject,
  toolExecution: anObject,
  tracing: anObject,
  outputGuardrailBlockedMessage: is.anything,
  reasoningItemIdPolicy: is.anything,
  toolNameCollisionPolicy: is.anything,
  toolNotFoundBehavior: is.anything,
};

export const anSdkAgent: OptionRule = is.rule(
  'an Agent of @openai/agents',
  (value) => typeof (value as Partial<AnyAgent> | null)?.getAllTools === 'function',
);

/**
 * Like the SDK's `run`, with each model call, tool call and guardrail as a step, also after a
 * handoff and in `asTool`. Tokens go to the message's stream and usage to its budgets. A tool call
 * passes the fleet's policy, and waits for Skein's approval if `needsApproval` asks for one. It
 * resolves when the run has ended; with `stream: true`, the result then yields the run's events.
 *
 * @throws InvalidOptionError if an option is invalid, or a tool cannot be made durable: a computer
 *   or a patch editor.
 * @throws The SDK's own error if a guardrail trips. The handler is not retried.
 * @example
 * const { finalOutput } = await durableRun(ctx, assistant, question, { price });
 */
export function durableRun<A extends AnyAgent>(
  ctx: DurableContext,
  agent: A,
  input: string | AgentInputItem[],
  options: DurableRunOptions & { readonly stream: true },
): Promise<StreamedRunResult<unknown, A>>;
export function durableRun<A extends AnyAgent>(
  ctx: DurableContext,
  agent: A,
  input: string | AgentInputItem[],
  options?: DurableRunOptions,
): Promise<RunResult<unknown, A>>;
export async function durableRun(
  ctx: DurableContext,
  agent: AnyAgent,
  input: string | AgentInputItem[],
  options: DurableRunOptions = {},
): Promise<RunResult<unknown, AnyAgent>> {
  checkArgument('durableRun', 'agent', agent, anSdkAgent);
  checkOptions<DurableRunOptions>('durableRun', options, { ...RUN_RULES, ...CONVERSATION_RULES });
  if (options.onEvent !== undefined && options.stream !== true) {
    throw asFinal(new InvalidOptionError('durableRun: "onEvent" needs stream: true'));
  }
  const { durableOptions, sdkOptions } = splitOptions(options);
  const runner = new (sdk().Runner)({ tracingDisabled: true, ...options.runner });
  const isTextHeld = mustHoldText(ctx, agent, options);
  const hookSource = isTextHeld ? { [TURN_HOOKS]: withoutText() } : options;
  const runDurably = durableRunner(ctx, withHooksOf(hookSource, durableOptions));
  const result = await runDurably(runner, agent, input, sdkOptions);
  if (isTextHeld && sdkOptions.signal?.aborted !== true) writeHeldText(ctx, result.newItems);
  return result;
}

function splitOptions({ runner: _runner, ...options }: DurableRunOptions): {
  durableOptions: DurableOptions;
  sdkOptions: RunOptions;
} {
  const entries = Object.entries(options);
  const durableOptions = Object.fromEntries(entries.filter(([name]) => name in DURABLE_RULES));
  const others = Object.fromEntries(entries.filter(([name]) => !(name in DURABLE_RULES)));
  return {
    durableOptions,
    sdkOptions: { ...others, stream: options.stream === true } as RunOptions,
  };
}

/**
 * A sub-agent, and a run that a chat's tool starts, also stream to the chat's user, who must not
 * see text that a guardrail may still block.
 */
function mustHoldText(ctx: DurableContext, agent: AnyAgent, options: DurableRunOptions): boolean {
  const isInChatTurn =
    ctx != null && (runState(ctx).isChatTurn === true || ctx.message?.relay !== undefined);
  const isMainRunOfTurn = TURN_HOOKS in options;
  const streamsToChat =
    isInChatTurn && !isMainRunOfTurn && runningStep() === undefined && options.stream !== false;
  return (
    streamsToChat && guardrailMayBlock(agent, options.runner) && !predates(ctx, 'heldNestedText')
  );
}
