/**
 * Runs model and tool calls as durable steps of a handler, with stored results, retries, budgets
 * and policy checks. The adapter of each model SDK builds on this file.
 *
 * The calls also write to the output stream of the message being handled. The answer's text is
 * written as strings, and everything else as chunks of the AI SDK's UI message protocol.
 */
import {
  checkArgument,
  checkOptions,
  is,
  errorMessage,
  type OptionRule,
} from '../../../core/kernel/index.ts';
import type { ApprovalRequest } from '../engine/approvals/approval-store.ts';
import type { AgentContext, Step, StepOptions } from '../engine/definition/context.ts';
import { NonRetryableError } from '../engine/definition/agent.ts';
import { type Decision, DECISION, type DecisionOptions } from '../engine/execution/run-log.ts';
import { runInTool } from '../engine/operations/map-items.ts';
import {
  failRunningStep,
  noteStepInput,
  reserveInStep,
  runningStep,
} from '../engine/operations/step-runner.ts';
import {
  A_PRICE,
  asObserved,
  asSeparate,
  modelSpend,
  type ModelUsage,
  type TokenPrice,
} from '../engine/definition/usage.ts';
import { messageRole } from '../engine/streams/model-messages.ts';
import { FOR_CALLER } from '../engine/streams/relayed-batch.ts';
import type { RelayRequest } from '../engine/core/handlers/steps.ts';
import type { CallEstimate } from '../engine/core/limits/budgets.ts';
import { CallEstimator } from '../engine/spending/call-estimates.ts';
import {
  currentObserver,
  unobserved,
  type UsageAccount,
} from '../engine/spending/observed-calls.ts';
import { findingEndpoint } from '../engine/spending/sdk-requests.ts';
import { warnOncePerProcess as warnOnce } from '../engine/spending/warnings.ts';
import { failedCall, restoreFailure } from './call-failures.ts';
import { replayClientCall, runsOnPage } from './chat/client-tools.ts';
import { TURN_HOOKS, type TurnHooks, type WithTurnHooks } from './chat/turn-hooks.ts';
import type { UiChunk } from './chat/ui-chunks.ts';
import { InlineCall } from './inline-tools.ts';
import { PromptLog } from './prompt-log.ts';
import { isModelRetryable, STEP_DEFAULTS, wasAccepted } from './retries.ts';
import {
  decisionName,
  defaultReason,
  type StoredDecision,
  StoredDecisions,
  taggedReason,
} from './stored-decisions.ts';
import { asCaller } from './sub-agents.ts';
import { toolKeys } from './tool-keys.ts';
import {
  combineSignals,
  enclosingTool,
  refuseInToolStep,
  type RunTool,
  toJson,
  type ToolCall,
  ToolSteps,
} from './tool-step.ts';
import { countingUsage } from './tool-usage.ts';
import { contextItem, runServices } from '../engine/execution/context-services.ts';
import { predates } from '../../../migrations/features/fleet/llm/step-log-markers.ts';

export { warnOnce };
export { currentStep, type ToolCall } from './tool-step.ts';

const SHOWN_OUTPUT_CHARS_MAX = 1_000_000;
const FREE: TokenPrice = { inputPerMillion: 0, outputPerMillion: 0 };

/** How model and tool calls run. */
export interface DurableOptions {
  /**
   * The model's prices, a function that finds them by its id, or 0 for a free model. Default: the
   * cost that the provider reports, or else the list price.
   */
  readonly price?: TokenPrice | 0 | ((model: string) => TokenPrice | undefined);
  /**
   * With `true` the model is asked to stream, and with `false` it is not, and nothing is written to
   * the message's stream. Default: `durable` streams if the SDK's call does, and everything else
   * streams.
   */
  readonly stream?: boolean;
  /**
   * Whether the journal keeps the new messages of each prompt, which the console shows to viewers.
   * Default: true.
   */
  readonly recordPrompts?: boolean;
  /**
   * The options of each model call's step. Default: 8 attempts with pauses from 1 to 60 s, and a
   * timeout of 10 minutes.
   */
  readonly modelStep?: StepOptions;
  /**
   * The step options for each tool, by its name. A tool that is set to `false` does not run as a
   * step, so it can use `ctx` to sleep, wait for a signal or run several steps.
   */
  readonly toolSteps?: Readonly<Record<string, StepOptions | false>>;
}

/** The part of a handler's context that the adapters use. */
export type DurableContext = Pick<
  AgentContext,
  'step' | 'spend' | 'write' | 'authorize' | 'message' | 'runtime' | 'patched' | 'busy'
> &
  Partial<Pick<AgentContext, 'idempotencyKey'>>;

/** What the application's settings say about a tool call. */
export interface ApprovalNeed {
  /** The call waits for a person, who is shown this text as the reason. */
  readonly approval?: string | undefined;
  /** The call is denied, for this reason. */
  readonly denial?: string | undefined;
}

/** One attempt at a model call. */
export interface ModelAttempt {
  readonly signal: AbortSignal;
  /** Appends a piece of the answer's text, or a UI message chunk. */
  write(chunk: string | object): Promise<void>;
  /**
   * Notes that the response has begun, with this many characters that are not written. A failed
   * attempt is then charged.
   */
  received(chars?: number): void;
  /**
   * Notes the usage that the provider has reported. If the attempt then fails, it is charged this
   * instead of an estimate.
   */
  report(usage: ModelUsage): void;
}

export interface ModelCall<T> {
  /**
   * Set for a model that is not a language model. It names the step, which writes nothing to the
   * stream.
   */
  readonly kind?: 'embedding' | 'image';
  /** In US dollars. */
  readonly pricePerImage?: number | undefined;
  readonly model: string;
  readonly provider?: string;
  readonly baseUrl?: string | null | undefined;
  /** This and the next three fields are used only to estimate the cost. */
  readonly prompt: unknown;
  readonly maxOutputTokens?: number | undefined;
  readonly imageCount?: number;
  readonly providerSettings?: readonly unknown[];
  /** The SDK's messages, with the instructions. */
  readonly messages: readonly unknown[];
  readonly signal: AbortSignal | undefined;
  /**
   * The step inside which the call is made. The call is then only counted: it is not stored,
   * retried or streamed.
   */
  readonly step?: Step | undefined;
  /**
   * Called before the error of a call that `signal` has aborted, also on a replay, where the signal
   * is not aborted.
   */
  readonly onAborted?: (() => void) | undefined;
  run(
    attempt: ModelAttempt,
  ): Promise<{ readonly output: T; readonly usage: ModelUsage; readonly images?: number }>;
}

const anObject = is.rule('an object', (value) => typeof value === 'object' && value !== null);
const aContext = is.rule(
  'the context of a handler',
  (ctx) => typeof (ctx as Partial<AgentContext> | null)?.step === 'function',
);

export const DURABLE_RULES: Readonly<Record<keyof DurableOptions, OptionRule>> = {
  price: (value, name) =>
    typeof value === 'function' || value === 0 ? null : A_PRICE(value, name),
  stream: is.boolean,
  recordPrompts: is.boolean,
  modelStep: anObject,
  toolSteps: anObject,
};

/**
 * Whether a stored approval request is the one that the user sees as `approvalId`. They are matched
 * by the tool call's number, which `authorize` appends to both the id and the reason.
 *
 * If a policy also requires approval, the stored reason differs from the tool's own. The result is
 * then false, because an operator has to decide instead of the user.
 */
export function isToolApprovalRequest(
  request: ApprovalRequest,
  messageId: string,
  approvalId: string,
): boolean {
  const { correlation, askedBy, reason } = request;
  const prefix = approvalPrefix(correlation, askedBy);
  const isSameCall =
    approvalId.startsWith(prefix) && reason.endsWith(` [call ${approvalId.slice(prefix.length)}]`);
  return correlation === messageId && isAskedByTool(request) && isSameCall;
}

export function isAskedByTool({ reason, data }: ApprovalRequest): boolean {
  return reason === (data as { readonly approval?: unknown } | null)?.approval;
}

/** Each sub-agent numbers its own calls, so the id of its approval has that of its message too. */
function approvalPrefix(messageId: string, subAgentId?: string): string {
  return subAgentId === undefined ? `${messageId}-` : `${messageId}-${subAgentId}-`;
}

export class DurableCalls {
  readonly streams: boolean;
  /** Set if the run answers the turn of a chat. */
  readonly turn: TurnHooks | undefined;
  readonly decisions: StoredDecisions;
  readonly #ctx: DurableContext;
  readonly #options: DurableOptions;
  readonly #prompts: PromptLog;
  readonly #sdk: () => object;
  readonly #tools: ToolSteps;
  /** The ids of the calls whose real output is only in the stream, where nothing may replace it. */
  readonly #lostResults = new Set<string>();
  /**
   * In a sub-agent: the ids of the calls that have asked for approval, which its caller's chat
   * shows.
   */
  readonly #askedCalls = new Set<string>();
  readonly #account: UsageAccount = {
    spend: (report) => this.#ctx.spend(report),
    findPrice: (model) => this.#givenPrice(model),
    fail: (error) => {
      this.failNextCall(error);
      if (runningStep() === undefined) this.failMessage(error);
      else failRunningStep(error);
    },
  };

  /** `sdk` returns the exports of the SDK, among which a stored error finds its class again. */
  constructor(
    owner: string,
    ctx: DurableContext,
    options: DurableOptions,
    sdk: () => object = () => ({}),
  ) {
    checkArgument(owner, 'ctx', ctx, aContext);
    checkOptions<DurableOptions>(owner, options, DURABLE_RULES);
    // An SDK that streams calls the model outside the handler's stack.
    runServices(ctx)?.execution.guard.noteCaller();
    this.#ctx = ctx;
    this.decisions = new StoredDecisions(ctx);
    this.#options = options;
    this.#sdk = sdk;
    this.#tools = new ToolSteps(ctx, sdk);
    this.#prompts = new PromptLog(ctx);
    this.streams = options.stream !== false;
    this.turn = (options as WithTurnHooks)[TURN_HOOKS];
  }

  /**
   * Runs a model call as a step. Resolves with the call's output, which is all that the step
   * stores. Inside a tool's step, the call is a part of that step.
   */
  async model<T>(call: ModelCall<T>): Promise<T> {
    if (this.#tools.failure !== undefined) throw this.#tools.failure;
    // Only the AI SDK's models have a provider.
    if (call.provider !== undefined && call.kind !== 'image') {
      currentObserver()?.handOver(call.model);
    }
    const price = this.#findPrice(call);
    const step = call.step ?? enclosingTool(this.#ctx)?.step;
    const estimator = new CallEstimator(this.#ctx.runtime, { ...call, price });
    const estimate = (): CallEstimate => estimator.estimate();
    if (step !== undefined) {
      const settle = await reserveInStep(estimate, call.signal);
      return await this.#callModel(call, price, estimator, step.signal, false).finally(settle);
    }
    const record =
      call.kind === undefined
        ? this.#prompts.next(call.model, call.messages, this.turn?.describePrompt())
        : undefined;
    const attempt = async ({ signal }: Step): Promise<T> => {
      // Record the prompt's new messages in the journal.
      const { model, messages } = record?.(this.#options.recordPrompts !== false) ?? {};
      if (model) noteStepInput(messages && (() => messages), model);
      try {
        return await this.#callModel(call, price, estimator, signal, call.kind === undefined);
      } catch (error) {
        const wasAborted = call.signal?.aborted === true;
        throw failedCall(error, !wasAborted && isModelRetryable(error), { wasAborted });
      }
    };
    try {
      const options = {
        ...STEP_DEFAULTS,
        ...this.#options.modelStep,
        estimate,
        identify: () => identifyModelCall(call),
      };
      return (await this.#ctx.step(call.kind ?? 'model', attempt, options)) as T;
    } catch (error) {
      const { thrown, wasAborted } = restoreFailure(error, this.#sdk());
      if (wasAborted === true) call.onAborted?.();
      throw thrown;
    }
  }

  /** Makes every further model or tool call of this run throw the error. */
  failNextCall(error: Error): void {
    this.#tools.failure = error;
  }

  /**
   * Makes the message a dead letter, whether the SDK passes the error to the model or the handler
   * catches it.
   */
  failMessage(error: Error): Error {
    runServices(this.#ctx)?.execution.fail(error);
    return error;
  }

  /**
   * Makes one attempt at a model call, and charges it whether or not it succeeds. `isShown`: it
   * writes to the stream.
   */
  async #callModel<T>(
    call: ModelCall<T>,
    price: TokenPrice | undefined,
    estimator: CallEstimator,
    stepSignal: AbortSignal,
    isShown: boolean,
  ): Promise<T> {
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
      chars +=
        typeof chunk === 'string'
          ? chunk.length
          : ((chunk as { delta?: string }).delta?.length ?? 0);
      return isShown ? this.#write(chunk) : Promise.resolve();
    };
    const endpoint = { baseUrl: call.baseUrl };
    const spend = (usage: ModelUsage, images = 0, isEstimate = false): void => {
      const cost = modelSpend(usage, { ...call, ...endpoint, price }, isEstimate);
      const charged = Object.assign(cost, { usd: cost.usd + images * (call.pricePerImage ?? 0) });
      this.#ctx.spend(call.step === undefined ? asSeparate(charged) : asObserved(charged));
    };
    const signal = combineSignals(stepSignal, call.signal);
    signal.throwIfAborted();
    try {
      await write({ type: 'start-step' });
      const request = (): ReturnType<typeof call.run> =>
        call.run({ signal, write, received, report });
      const { output, usage, images } = await unobserved(() => findingEndpoint(endpoint, request));
      const isReported = hasTokens(usage) || call.kind === 'image';
      if (!isReported) {
        warnOnce(
          `the model ${call.model} reports no usage, so budgets count an estimate; turn on its provider's includeUsage`,
        );
      }
      const counted = isReported
        ? usage
        : estimator.usage(call.kind === undefined ? answerChars(output) : 0);
      spend(counted, images, !isReported);
      estimator.learn(counted, endpoint.baseUrl);
      return output;
    } catch (error) {
      // A provider bills an answer that failed or was cut off. It reports usage only at the end, so
      // this may be an estimate.
      if (hasTokens(reported)) {
        spend(reported);
      } else if (hasBegun || chars > 0 || signal.aborted || wasAccepted(error)) {
        spend(estimator.usage(chars), call.imageCount, true);
      }
      throw error;
    }
  }

  /**
   * Reserves for a call until the running step ends, and returns a function that counts its usage.
   */
  async meter(model: string, prompt: unknown): Promise<(usage: ModelUsage) => void> {
    const price = this.#findPrice({ model });
    const estimator = new CallEstimator(this.#ctx.runtime, { model, price, prompt });
    const settle = await reserveInStep(() => estimator.estimate());
    return (usage) => {
      this.#ctx.spend(asSeparate(modelSpend(usage, { model, price })));
      estimator.learn(usage);
      settle();
    };
  }

  /**
   * Runs other code of the application as a step, such as a guardrail. It is retried and restored
   * like a tool.
   */
  async step<T>(name: string, context: unknown, run: () => T): Promise<Awaited<T>> {
    const call = { id: '', name, stepName: name, input: null, context };
    return (await this.#tools.run(
      call,
      undefined,
      undefined,
      () => countingUsage(this.#account, run),
      () => {},
    )) as Awaited<T>;
  }

  /**
   * Checks a tool call against the policy, and writes the request and the decision to the stream.
   * A stored decision stands, whatever the settings say now.
   */
  async authorize(
    call: ToolCall,
    need: ApprovalNeed,
    stored: StoredDecision | undefined = this.decisions.find(call),
  ): Promise<Decision> {
    const { id: toolCallId, name } = call;
    const outer = enclosingTool(this.#ctx)?.name;
    if (outer !== undefined) {
      throw refuseInToolStep(outer, `the tool ${name} cannot be called inside the tool ${outer}`);
    }
    toolKeys(this.#ctx); // its marker has to precede the first decision
    const input = toJson(call.input);
    const wasAsked = stored?.wasAsked ?? need.approval !== undefined;
    const approval = wasAsked ? (need.approval ?? defaultReason(name)) : undefined;
    const nextTag = this.decisions.nextTag();
    const tag = stored?.tag ?? nextTag;
    const { id, correlation, relay } = this.#ctx.message;
    const approvalId =
      (relay === undefined ? approvalPrefix(id) : approvalPrefix(correlation, id)) + tag;
    if (relay !== undefined && wasAsked) this.#askedCalls.add(toolCallId);
    else this.#askedCalls.delete(toolCallId);
    const request = { type: 'tool-approval-request', approvalId, toolCallId };
    void this.#write({
      type: 'tool-input-available',
      toolCallId,
      toolName: name,
      input,
      dynamic: call.isDynamic,
    });
    if (approval !== undefined) void this.#write({ ...request, reason: approval });
    const { denial } = need;
    const options: DecisionOptions = {
      ...(approval !== undefined && { approval: taggedReason(approval, tag) }),
      [DECISION]: { name: stored?.name ?? decisionName(call, wasAsked ? tag : undefined), denial },
    };
    const isUnstored =
      stored === undefined && denial !== undefined && predates(this.#ctx, 'storedDenials');
    const verdict: Decision = isUnstored
      ? { allowed: false, reason: denial }
      : await this.#ctx.authorize(name, input, options);
    if (verdict.allowed && approval === undefined) return verdict;
    if (approval === undefined) void this.#write({ ...request, isAutomatic: true });
    const reason = verdict.allowed ? undefined : verdict.reason;
    void this.#write(
      { type: 'tool-approval-response', approvalId, approved: verdict.allowed, reason },
      toolCallId,
    );
    if (!verdict.allowed) void this.#write({ type: 'tool-output-denied', toolCallId });
    return verdict;
  }

  /** Runs a tool call that has been authorized. */
  async tool(
    call: ToolCall,
    callerSignal: AbortSignal | undefined,
    given: RunTool,
  ): Promise<unknown> {
    const { id: toolCallId, name } = call;
    if (this.#tools.failure !== undefined) throw this.#tools.failure;
    const fromPage = this.turn && replayClientCall(this.#ctx, call);
    const execute = this.turn?.startTool(call) ?? fromPage ?? given;
    const run: RunTool = (...args) => countingUsage(this.#account, () => execute(...args));
    const { toolSteps: byName = {} } = this.#options;
    const options = Object.hasOwn(byName, name) ? byName[name] : undefined;
    const show = (output: unknown): void =>
      void this.#write({
        type: 'tool-output-available',
        toolCallId,
        output: output ?? null,
        preliminary: true,
      });
    const execution = runningStep() === undefined ? runServices(this.#ctx)?.execution : undefined;
    const inline =
      execution &&
      new InlineCall(
        this.#ctx,
        execution,
        fromPage === undefined ? call : { ...call, isOutdated: false },
      );
    const caller = { ctx: this.#ctx as AgentContext, relay: this.#relay(call) };
    const runInline = (): unknown =>
      asCaller(caller, () => run(callerSignal, (preliminary) => call.onProgress?.([preliminary])));
    const isInline =
      options === false ||
      fromPage !== undefined ||
      call.isAgent === true ||
      call.subAgent !== undefined;
    // A page may never answer, so a stop does not wait for its tools.
    const isShielded =
      call.isApproved === true && !runsOnPage(this.#ctx, name) && fromPage === undefined;
    let endShield: (() => void) | undefined;
    let output: unknown;
    try {
      output = await this.withKeys(call, () => {
        endShield =
          execution &&
          runServices(this.#ctx)!.beginShield(execution.items.tool?.id ?? toolCallId, isShielded);
        if (isInline || inline?.wasInline === true) return inline?.run(runInline) ?? runInline();
        return this.#tools.run(call, options, callerSignal, run, show);
      });
    } catch (error) {
      void this.#write({ type: 'tool-output-error', toolCallId, errorText: errorMessage(error) });
      throw error;
    } finally {
      endShield?.();
    }
    if (inline?.isResultLost === true) this.#lostResults.add(toolCallId);
    if (call.isWithheld !== true) this.showOutput(toolCallId, output);
    return output;
  }

  /**
   * Where an agent that this tool calls writes to: this message's stream or, in a sub-agent, that
   * of its own caller.
   */
  #relay({ id, subAgent }: ToolCall): RelayRequest | undefined {
    const relay = this.#ctx.message.relay ?? (this.streams ? { call: id } : undefined);
    const hidesText =
      !this.streams || this.turn?.holdsText === true || subAgent?.hidesText === true;
    return relay !== undefined && hidesText ? { ...relay, hidesText } : relay;
  }

  /**
   * Runs a tool call, or one of its guardrails, with idempotency keys that do not depend on the
   * call's id.
   */
  withKeys<T>(call: ToolCall, run: () => T): T {
    const keys = runningStep() === undefined ? toolKeys(this.#ctx) : null;
    return runInTool(keys?.identify(call, contextItem(this.#ctx)), run);
  }

  /** Writes the output of a tool call to the stream. */
  showOutput(toolCallId: string, output: unknown): void {
    if (this.#lostResults.delete(toolCallId)) return;
    const isWritten = this.streams || this.#askedCalls.has(toolCallId);
    const isShown = !isWritten || JSON.stringify(toJson(output)).length <= SHOWN_OUTPUT_CHARS_MAX;
    const shown = isShown
      ? (output ?? null)
      : `The output has more than ${SHOWN_OUTPUT_CHARS_MAX} characters, so only the model gets it.`;
    void this.#write({ type: 'tool-output-available', toolCallId, output: shown });
  }

  /**
   * Writes to the message's stream. `ctx.write` throws synchronously instead of rejecting, so the
   * promise need not be awaited.
   */
  #write(
    given: string | object,
    toolCallId = (given as Partial<UiChunk>).toolCallId,
  ): Promise<void> {
    let written = Promise.resolve();
    const isForCaller = toolCallId !== undefined && this.#askedCalls.has(toolCallId);
    if (!(this.streams || isForCaller) || given === '') return written;
    const chunk = isForCaller ? { ...(given as object), [FOR_CALLER]: true } : given;
    for (const one of this.turn?.rewrite(chunk as never) ?? [chunk]) {
      written = this.#ctx.write(typeof one === 'string' ? one : toJson(one));
    }
    return written;
  }

  /** The user's price. Throws under a budget in dollars if an image has none. */
  #findPrice(
    call: Pick<ModelCall<unknown>, 'model' | 'kind' | 'pricePerImage'>,
  ): TokenPrice | undefined {
    const { model, kind, pricePerImage } = call;
    // A price for each image replaces the list price of its tokens.
    const found = this.#givenPrice(model) ?? (pricePerImage === undefined ? undefined : FREE);
    if (kind !== 'image' || pricePerImage !== undefined || !this.#ctx.runtime.hasDollarBudget) {
      return found;
    }
    const error = new NonRetryableError(
      `the model ${model} has no price, so the budget in dollars cannot limit it: pass "pricePerImage", with 0 for a free model`,
    );
    if (enclosingTool(this.#ctx) !== undefined) failRunningStep(error);
    throw error;
  }

  #givenPrice(model: string): TokenPrice | undefined {
    const { price } = this.#options;
    if (price === 0) return FREE;
    const found = typeof price === 'function' ? price(model) : price;
    if (found !== undefined) checkArgument(`the model ${model}`, 'price', found, A_PRICE);
    return found;
  }
}

function hasTokens({ inputTokens = 0, outputTokens = 0, totalTokens = 0 }: ModelUsage): boolean {
  return inputTokens + outputTokens + totalTokens > 0;
}

/** The length of a stored response, without the parts that only describe how it was sent. */
function answerChars(output: unknown): number {
  return JSON.stringify((output as { readonly content?: unknown } | null)?.content ?? output)
    .length;
}

/**
 * A call that continues after a tool is identified by that tool's result, so that a deploy can
 * still change the instructions.
 */
function identifyModelCall({ model, messages, prompt }: ModelCall<unknown>): string {
  const last = messages.at(-1);
  if (last !== undefined && messageRole(last) === 'tool') return JSON.stringify(toJson(last));
  return JSON.stringify(toJson([model, messages.length > 0 ? messages : prompt]));
}
