/**
 * Runs model and tool calls as durable steps of a handler, with stored results, retries, budgets and policy checks. The adapter
 * of each model SDK builds on this file.
 *
 * The calls also write to the output stream of the message being handled. The answer's text is written as strings, and everything
 * else as chunks of the AI SDK's UI message protocol.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import {
  checkArgument,
  checkOptions,
  getField,
  is,
  type Json,
  errorMessage,
  type OptionRule,
  SkeinError,
} from '../../core/kernel/index.ts';
import type { ApprovalRequest } from '../flow/approval-store.ts';
import type { AgentContext, Step, StepOptions } from '../flow/context.ts';
import { parseToolValue } from '../flow/model-messages.ts';
import { NonRetryableError } from '../flow/open.ts';
import { failRunningStep, noteStepInput } from '../flow/step-runner.ts';
import { aiUsage, type ModelUsage, type TokenPrice } from '../flow/usage.ts';
import { encodeValue } from '../flow/values.ts';
import { failedCall, restoreFailure } from './call-failures.ts';
import { TURN_HOOKS, type TurnHooks, type WithTurnHooks } from './chat/turn-hooks.ts';
import { type ContextChanges, ContextTracker, isReference } from './context-changes.ts';
import { PromptLog } from './prompt-log.ts';
import { isModelRetryable, isToolRetryable, STEP_DEFAULTS, wasAccepted } from './retries.ts';

const CHARS_PER_TOKEN = 4;
const REASON_CHARS_MAX = 400;
const SHOWN_OUTPUT_CHARS_MAX = 1_000_000;
/** The field of a tool's stored result that holds its changes to the context. The output is then in `output`. */
const CHANGES_FIELD = '$skein:context';
const NAME_CHARS_MAX = 100; // a step's name combines a tool name and a call id, each cut to this length

/** How model and tool calls run. */
export interface DurableOptions {
  /** The model's prices, or a function that finds them by its id. A budget in dollars needs them. Default: only tokens are counted. */
  readonly price?: TokenPrice | ((model: string) => TokenPrice | undefined);
  /** Whether to stream from the model and write to the message's stream. Default: true. */
  readonly stream?: boolean;
  /** Whether the journal keeps the new messages of each prompt, which the console shows to viewers. Default: true. */
  readonly recordPrompts?: boolean;
  /** The options of each model call's step. Default: 8 attempts with pauses from 1 to 60 s, and a timeout of 10 minutes. */
  readonly modelStep?: StepOptions;
  /**
   * The step options for each tool, by its name. A tool that is set to `false` does not run as a step, so it can use `ctx` to
   * sleep, call another agent or run another model.
   */
  readonly toolSteps?: Readonly<Record<string, StepOptions | false>>;
}

/** The part of a handler's context that the adapters use. */
export type DurableContext = Pick<
  AgentContext,
  'step' | 'spend' | 'write' | 'authorize' | 'message' | 'runtime' | 'patched' | 'busy'
>;

type Verdict = Awaited<ReturnType<AgentContext['authorize']>>;

/** One attempt at a model call. */
export interface ModelAttempt {
  readonly signal: AbortSignal;
  /** Appends a piece of the answer's text, or a UI message chunk. */
  write(chunk: string | object): Promise<void>;
  /** Notes that the response has begun, with this many characters that are not written. A failed attempt is then charged. */
  received(chars?: number): void;
  /** Notes the usage that the provider has reported. If the attempt then fails, it is charged this instead of an estimate. */
  report(usage: ModelUsage): void;
}

export interface ModelCall<T> {
  readonly model: string;
  readonly provider?: string;
  /** Used only to estimate the tokens if the provider reports no usage. */
  readonly prompt: unknown;
  /** The SDK's messages, with the instructions. */
  readonly messages: readonly unknown[];
  readonly signal: AbortSignal | undefined;
  /** The step inside which the call is made. The call is then only counted: it is not stored, retried or streamed. */
  readonly step?: Step | undefined;
  run(attempt: ModelAttempt): Promise<{ readonly output: T; readonly usage: ModelUsage }>;
}

export interface ToolCall {
  readonly id: string;
  readonly name: string;
  readonly input: unknown;
  /** Whether the tool's types are unknown when the application is compiled, as with the tools of an MCP server. */
  readonly isDynamic?: boolean;
  /** The context of the SDK's run. What the tool changes in it is stored with its result, and restored on a replay. */
  readonly context?: unknown;
  /** Whether the output may have to pass a guardrail, so that the adapter writes it with `showOutput`. */
  readonly isWithheld?: boolean;
  /** Whether the tool runs an agent whose own calls are steps. The tool is then not a step. */
  readonly isAgent?: boolean;
}

const anObject = is.rule('an object', (value) => typeof value === 'object' && value !== null);
const aContext = is.rule('the context of a handler', (ctx) => typeof (ctx as Partial<AgentContext> | null)?.step === 'function');
const aPrice = is.shape<TokenPrice>({
  inputPerMillion: is.required(is.number(0)),
  outputPerMillion: is.required(is.number(0)),
  cacheReadPerMillion: is.number(0),
  cacheWritePerMillion: is.number(0),
});

export const DURABLE_RULES: Readonly<Record<keyof DurableOptions, OptionRule>> = {
  price: (value, name) => (typeof value === 'function' ? null : aPrice(value, name)),
  stream: is.boolean,
  recordPrompts: is.boolean,
  modelStep: anObject,
  toolSteps: anObject,
};

const toolSteps = new AsyncLocalStorage<Step>();
/** By handler context: how many tool calls have asked for authorization. This numbers their approval ids. */
const authorizations = new WeakMap<object, number>();
const warned = new Set<string>();

/**
 * The step of the tool that is running, with an idempotency key that is the same in every attempt at this call.
 *
 * @throws SkeinError with the code `not-in-step` outside a tool that an adapter runs.
 * @example
 * execute: ({ order }) => payments.refund(order, { idempotencyKey: currentStep().idempotencyKey })
 */
export function currentStep(): Step {
  const step = toolSteps.getStore();
  if (step !== undefined) return step;
  throw new SkeinError('not-in-step', 'currentStep() works only in a tool that runs as a step of a durable agent');
}

/**
 * Whether a stored approval request is the one that the user sees as `approvalId`. They are matched by the tool call's number,
 * which `authorize` appends to both the id and the reason.
 *
 * If a policy also requires approval, the stored reason differs from the tool's own. The result is then false, because an
 * operator has to decide instead of the user.
 */
export function isToolApprovalRequest(
  { correlation, reason, data }: ApprovalRequest,
  messageId: string,
  approvalId: string,
): boolean {
  const isFromTool = reason === (data as { readonly approval?: unknown } | null)?.approval;
  return correlation === messageId && isFromTool && reason.endsWith(` [call ${approvalId.slice(messageId.length + 1)}]`);
}

export class DurableCalls {
  readonly streams: boolean;
  /** Set if the run answers the turn of a chat. */
  readonly turn: TurnHooks | undefined;
  readonly #ctx: DurableContext;
  readonly #options: DurableOptions;
  readonly #prompts: PromptLog;
  readonly #trackers = new WeakMap<object, ContextTracker>();
  readonly #sdk: () => object;
  /** Ends the run at its next call. It was thrown from a tool, where the SDK would only pass it to the model. */
  #failure: Error | undefined;

  /** `sdk` returns the exports of the SDK, among which a stored error finds its class again. */
  constructor(owner: string, ctx: DurableContext, options: DurableOptions, sdk: () => object = () => ({})) {
    checkArgument(owner, 'ctx', ctx, aContext);
    checkOptions<DurableOptions>(owner, options, DURABLE_RULES);
    this.#ctx = ctx;
    this.#options = options;
    this.#sdk = sdk;
    this.#prompts = new PromptLog(ctx);
    this.streams = options.stream !== false;
    this.turn = (options as WithTurnHooks)[TURN_HOOKS];
  }

  /** Runs a model call as a step. Resolves with the call's output, which is all that the step stores. */
  async model<T>(call: ModelCall<T>): Promise<T> {
    if (this.#failure !== undefined) throw this.#failure;
    const spend = this.meter(call.model, call.provider);
    const promptRecord = call.step === undefined ? this.#prompts.next(call.model, call.messages) : undefined;
    const attempt = async ({ signal }: Step): Promise<T> => {
      // Record the prompt's new messages in the journal.
      if (promptRecord)
        noteStepInput(this.#options.recordPrompts === false ? undefined : promptRecord.messages, promptRecord.model);
      let chars = 0;
      let hasBegun = false;
      let reported: ModelUsage = {};
      const received = (more = 0): void => {
        hasBegun = true;
        chars += more;
      };
      const report = (usage: ModelUsage): void => {
        hasBegun = true;
        reported = usage;
      };
      const write = (chunk: string | object): Promise<void> => {
        chars += typeof chunk === 'string' ? chunk.length : ((chunk as { delta?: string }).delta?.length ?? 0);
        return call.step === undefined ? this.#write(chunk) : Promise.resolve();
      };
      try {
        await write({ type: 'start-step' });
        const { output, usage } = await call.run({ signal: combineSignals(signal, call.signal), write, received, report });
        const isReported = hasTokens(usage);
        if (!isReported)
          warnOnce(`the model ${call.model} reports no usage, so budgets count an estimate; turn on its provider's includeUsage`);
        spend(isReported ? usage : estimateUsage(call.prompt, JSON.stringify(output).length));
        return output;
      } catch (error) {
        // A provider bills an answer that failed or was cut off. It reports usage only at the end, so this may be an estimate.
        if (hasTokens(reported)) spend(reported);
        else if (hasBegun || chars > 0 || signal.aborted || wasAccepted(error)) spend(estimateUsage(call.prompt, chars));
        if (call.step !== undefined) throw error;
        throw failedCall(error, call.signal?.aborted !== true && isModelRetryable(error));
      }
    };
    if (call.step !== undefined) return await attempt(call.step);
    try {
      return await this.#ctx.step('model', attempt, { ...STEP_DEFAULTS, ...this.#options.modelStep });
    } catch (error) {
      throw restoreFailure(error, this.#sdk()).thrown;
    }
  }

  /** Returns a function that counts usage of the model. Throws if a budget in dollars needs a price that the model lacks. */
  meter(model: string, provider?: string): (usage: ModelUsage) => void {
    const price = this.#findPrice(model);
    return (usage) => this.#ctx.spend({ ...aiUsage(usage, price), model, provider });
  }

  /** Runs other code of the application as a step, such as a guardrail. It is retried and restored like a tool. */
  async step<T>(name: string, context: unknown, run: () => T): Promise<Awaited<T>> {
    return (await this.#toolStep(name, undefined, { id: '', name, input: null, context }, undefined, () => run())) as Awaited<T>;
  }

  /**
   * Checks a tool call against the policy, and writes the request and the decision to the stream.
   * - `approval`: the call also waits for a person, who is shown this text as the reason.
   * - `denial`: the application has already denied the call, and this text is returned as the reason.
   */
  async authorize(call: ToolCall, { approval, denial }: { approval?: string | undefined; denial?: string }): Promise<Verdict> {
    const { id: toolCallId, name } = call;
    const input = toJson(call.input);
    const number = (authorizations.get(this.#ctx) ?? 0) + 1;
    authorizations.set(this.#ctx, number);
    const approvalId = `${this.#ctx.message.id}-${number}`;
    const request = { type: 'tool-approval-request', approvalId, toolCallId };
    void this.#write({ type: 'tool-input-available', toolCallId, toolName: name, input, dynamic: call.isDynamic });
    if (approval !== undefined) void this.#write({ ...request, reason: approval });
    const shortened =
      approval !== undefined && approval.length > REASON_CHARS_MAX ? `${approval.slice(0, REASON_CHARS_MAX)}…` : approval;
    const options = shortened === undefined ? {} : { approval: `${shortened.toWellFormed()} [call ${number}]` };
    const verdict: Verdict =
      denial === undefined ? await this.#ctx.authorize(name, input, options) : { allowed: false, reason: denial };
    if (verdict.allowed && approval === undefined) return verdict;
    if (approval === undefined) void this.#write({ ...request, isAutomatic: true });
    const reason = verdict.allowed ? undefined : verdict.reason;
    void this.#write({ type: 'tool-approval-response', approvalId, approved: verdict.allowed, reason });
    if (!verdict.allowed) void this.#write({ type: 'tool-output-denied', toolCallId });
    return verdict;
  }

  /** Runs a tool call that has been authorized. */
  async tool(
    call: ToolCall,
    callerSignal: AbortSignal | undefined,
    run: (signal: AbortSignal | undefined) => unknown,
  ): Promise<unknown> {
    const { id: toolCallId, name } = call;
    if (this.#failure !== undefined) throw this.#failure;
    run = this.turn?.startTool(call) ?? run;
    const { toolSteps: byName = {} } = this.#options;
    const options = Object.hasOwn(byName, name) ? byName[name] : undefined;
    const stepName = `${name.slice(0, NAME_CHARS_MAX)} ${toolCallId.slice(1 - NAME_CHARS_MAX)}`;
    let output: unknown;
    try {
      output = await (options === false || call.isAgent === true
        ? run(callerSignal)
        : this.#toolStep(stepName, options, call, callerSignal, run));
    } catch (error) {
      void this.#write({ type: 'tool-output-error', toolCallId, errorText: errorMessage(error) });
      throw error;
    }
    if (call.isWithheld !== true) this.showOutput(toolCallId, output);
    return output;
  }

  /** Writes the output of a tool call to the stream. */
  showOutput(toolCallId: string, output: unknown): void {
    const isShown = !this.streams || JSON.stringify(toJson(output)).length <= SHOWN_OUTPUT_CHARS_MAX;
    const shown = isShown
      ? (output ?? null)
      : `The output has more than ${SHOWN_OUTPUT_CHARS_MAX} characters, so only the model gets it.`;
    void this.#write({ type: 'tool-output-available', toolCallId, output: shown });
  }

  /** Runs a tool as a step, which stores its output or error together with its changes to the context. */
  async #toolStep(
    stepName: string,
    options: StepOptions | undefined,
    call: ToolCall,
    callerSignal: AbortSignal | undefined,
    run: (signal: AbortSignal | undefined) => unknown,
  ): Promise<unknown> {
    const tracker = this.#trackerFor(call.context);
    const attempt = async (step: Step): Promise<unknown> => {
      noteStepInput(() => parseToolValue(toJson(call.input)));
      let hasEnded = false;
      const end = <T>(mayRepeat: boolean, store: (changes: ContextChanges | undefined) => T): T => {
        try {
          const changes = hasEnded ? undefined : tracker?.end(mayRepeat);
          hasEnded = true;
          return store(changes);
        } catch (cause) {
          hasEnded = true;
          const problem = `the tool ${call.name} changed the run's context in a way that a replay cannot restore: ${errorMessage(cause)}`;
          failRunningStep(new NonRetryableError(problem, { cause }));
          throw cause;
        }
      };
      // A tool that has timed out may never return.
      const abandon = (): void => {
        if (hasEnded) return;
        hasEnded = true;
        tracker?.abandon();
      };
      tracker?.begin();
      step.signal.addEventListener('abort', abandon);
      let output: unknown;
      try {
        output = toStorable(await toolSteps.run(step, run, combineSignals(step.signal, callerSignal)));
      } catch (error) {
        const isRetryable = callerSignal?.aborted !== true && isToolRetryable(error);
        throw end(isRetryable, (changes) => failedCall(error, isRetryable, changes));
      } finally {
        step.signal.removeEventListener('abort', abandon);
      }
      const isAmbiguous = getField(output, CHANGES_FIELD) !== undefined;
      return end(false, (changes) => (changes || isAmbiguous ? { [CHANGES_FIELD]: changes ?? null, output } : output));
    };
    let stored: unknown;
    try {
      stored = await this.#ctx.step(stepName, attempt, { ...STEP_DEFAULTS, ...options });
    } catch (error) {
      const { thrown, changes } = restoreFailure(error, this.#sdk());
      this.#restore(call, changes);
      throw thrown;
    }
    const changes = getField(stored, CHANGES_FIELD) as ContextChanges | null | undefined;
    this.#restore(call, changes ?? undefined);
    return changes === undefined ? stored : getField(stored, 'output');
  }

  #trackerFor(context: unknown): ContextTracker | undefined {
    if (!isReference(context)) return undefined;
    const tracker = this.#trackers.get(context) ?? new ContextTracker(context, this.#ctx.message.id);
    this.#trackers.set(context, tracker);
    return tracker;
  }

  #restore({ name, context }: ToolCall, changes: ContextChanges | undefined): void {
    try {
      if (changes !== undefined) this.#trackerFor(context)?.restore(changes);
    } catch (cause) {
      const problem = `the changes of the tool ${name} to the run's context cannot be restored: ${errorMessage(cause)}`;
      throw (this.#failure = new NonRetryableError(problem, { cause }));
    }
  }

  /**
   * Writes to the message's stream. `ctx.write` throws synchronously instead of rejecting, so the promise need not be awaited.
   */
  #write(chunk: string | object): Promise<void> {
    let written = Promise.resolve();
    if (!this.streams || chunk === '') return written;
    for (const one of this.turn?.rewrite(chunk as never) ?? [chunk])
      written = this.#ctx.write(typeof one === 'string' ? one : toJson(one));
    return written;
  }

  #findPrice(model: string): TokenPrice | undefined {
    const { price } = this.#options;
    const found = typeof price === 'function' ? price(model) : price;
    if (found !== undefined) checkArgument(`the model ${model}`, 'price', found, aPrice);
    else if (this.#ctx.runtime.hasDollarBudget)
      throw new NonRetryableError(
        `the model ${model} has no price, so the budget in dollars cannot limit it: pass "price", with 0 for a free model`,
      );
    return found;
  }
}

function toJson(value: unknown): Json {
  return JSON.parse(JSON.stringify(value, (_, one: unknown) => (typeof one === 'bigint' ? String(one) : one)) ?? 'null') as Json;
}

/**
 * Converts a tool's output to a value that a step can store. An instance of a class becomes the JSON that the model would get.
 */
function toStorable(output: unknown): unknown {
  try {
    if (output !== undefined) encodeValue(output, 'the output');
    return output;
  } catch {
    try {
      return toJson(output);
    } catch {
      // The step cannot store this, so the message becomes a dead letter; it is not retried, because the tool did run.
      return output;
    }
  }
}

function hasTokens({ inputTokens = 0, outputTokens = 0, totalTokens = 0 }: ModelUsage): boolean {
  return inputTokens + outputTokens + totalTokens > 0;
}

function estimateUsage(prompt: unknown, outputChars: number): ModelUsage {
  const tokens = (chars: number): number => Math.ceil(chars / CHARS_PER_TOKEN);
  const withoutFiles = (key: string, value: unknown): unknown => (key === 'data' || key === 'image' ? undefined : value);
  return { inputTokens: tokens(JSON.stringify(prompt, withoutFiles).length), outputTokens: tokens(outputChars) };
}

function combineSignals(signal: AbortSignal, other: AbortSignal | undefined): AbortSignal {
  return other === undefined ? signal : AbortSignal.any([signal, other]);
}

function warnOnce(message: string): void {
  if (warned.has(message)) return;
  warned.add(message);
  process.emitWarning(message, 'SkeinWarning');
}
