/**
 * Adapts the AI SDK to a fleet's handlers: wraps the models, tools and approvals in a call's
 * settings, so that each model or tool call is a durable step whose result is stored and not
 * repeated.
 */
import { isDeepStrictEqual, types } from 'node:util';
import type {
  EmbeddingModel,
  ImageModel,
  LanguageModel,
  ModelMessage,
  ToolApprovalStatus,
  ToolSet,
} from 'ai';
import { checkArgument, is, type Json } from '../../../../core/kernel/index.ts';
import { hasMarker } from '../../engine/execution/run-log.ts';
import { NonRetryableError } from '../../engine/definition/agent.ts';
import { runningStep } from '../../engine/operations/step-runner.ts';
import { claimContext, isReference } from '../context-changes.ts';
import {
  type ApprovalNeed,
  DurableCalls,
  type DurableContext,
  type DurableOptions,
  type ToolCall,
  warnOnce,
} from '../durable-calls.ts';
import { approvalMarker, defaultReason, notRun } from '../stored-decisions.ts';
import { CALLS_AGENT } from '../sub-agents.ts';
import { enclosingTool } from '../tool-step.ts';
import { approvedInput, ChangedTools, type ToolSettings } from './changed-tools.ts';
import { durableModel, type ResponseSettings, type StartCall, unsupportedModel } from './model.ts';
import { durableEmbeddingModel, durableImageModel } from './other-models.ts';
import { findLostChange, type StepQuery } from './prepared-steps.ts';
import { sdk } from '../../../../platform/llm/ai-sdk.ts';
import {
  type CallSettings,
  checkToolSteps,
  type DurableCallOptions,
  findUnknownTool,
  type ModelSettings,
  type OnlySettings,
  type PreparedSettings,
} from './settings.ts';
import { StreamedCalls } from './streamed-calls.ts';
import {
  asHashedDecision,
  type HashedDecision,
  isUnverifiedApproval,
} from '../../../../migrations/features/fleet/llm/hashed-decisions.ts';
import { predates } from '../../../../migrations/features/fleet/llm/step-log-markers.ts';

export type { ModelSettings } from './settings.ts';

interface ApprovalQuery {
  readonly toolCall: {
    toolCallId: string;
    toolName: string;
    input: unknown;
    providerExecuted?: boolean;
    dynamic?: boolean;
  };
  readonly tools: ToolSet | undefined;
  readonly toolsContext: Readonly<Record<string, unknown>> | undefined;
  readonly runtimeContext: unknown;
  readonly messages: ModelMessage[];
}

type MaybeAsyncFunction<A extends unknown[], R> = (...args: A) => R | PromiseLike<R>;
type ToolApproval =
  | MaybeAsyncFunction<[ApprovalQuery], ToolApprovalStatus>
  | Readonly<
      Record<string, ToolApprovalStatus | MaybeAsyncFunction<[unknown, object], ToolApprovalStatus>>
    >;

interface ExecuteOptions {
  readonly toolCallId: string;
  readonly abortSignal?: AbortSignal;
  readonly context?: unknown;
}

/** A tool call that the approval hook has allowed. */
interface AllowedCall {
  readonly contexts: object;
  readonly isApproved: boolean;
  /** The input that its approver saw. */
  readonly approved: Json | undefined;
  /** Why it must not run, unless its result is stored. */
  readonly refusal: string | undefined;
}

interface Settings extends Partial<ModelSettings>, ResponseSettings, ToolSettings {
  readonly runtimeContext?: unknown;
  readonly toolsContext?: unknown;
  readonly toolApproval?: ToolApproval;
  readonly prepareStep?: MaybeAsyncFunction<[StepQuery], Settings | undefined>;
  readonly prepareCall?: MaybeAsyncFunction<[unknown], Settings | undefined>;
}

export const someSettings: ReturnType<typeof is.rule> = is.rule(
  'the settings of generateText or of a ToolLoopAgent, with a model',
  (value) => {
    const model = (value as Settings | null)?.model;
    return (
      typeof model === 'string' ||
      typeof model?.doGenerate === 'function' ||
      hasMethod(model, 'doEmbed')
    );
  },
);

/**
 * Returns the settings with each model call and each tool call as a step. Tokens go to the
 * message's stream and usage to its budgets. A tool call passes the fleet's policy, and waits for
 * Skein's approval if `needsApproval` or `toolApproval` asks for one. The settings may also be
 * those of `embed`, `embedMany` or `generateImage`.
 *
 * @throws InvalidOptionError if the settings have no model, an option is unknown or invalid, or
 *   `toolSteps` names no tool.
 * @example
 * const { text } = await new ToolLoopAgent(durable(ctx, { model, tools }, { price })).generate({ prompt });
 */
export function durable<
  S extends CallSettings,
  Tools extends ToolSet = ToolSet,
  // oxlint-disable-next-line typescript/no-unnecessary-type-parameters -- inferred from `runtimeContext`, for the callbacks
  Context extends Record<string, unknown> = Record<string, unknown>,
  Name extends string = string,
>(
  ctx: DurableContext,
  settings: S & PreparedSettings<Tools, Context, Name> & NoInfer<OnlySettings<S>>,
  options?: DurableCallOptions<NoInfer<Tools>>,
): S;
/** For settings without `prepareStep`. */
export function durable<S extends CallSettings>(
  // The check is on `ctx`, because in an intersection `S` would lose the alias from which the SDK
  // infers its own types.
  ctx: DurableContext & NoInfer<OnlySettings<S>>,
  settings: S,
  options?: DurableCallOptions<NoInfer<NonNullable<S['tools']>>>,
): S;
export function durable(
  ctx: DurableContext,
  given: CallSettings,
  allOptions: DurableCallOptions = {},
): unknown {
  checkArgument('durable', 'options', allOptions, is.object);
  const { pricePerImage, requireAnswer = true, ...options } = allOptions;
  checkArgument('durable', 'pricePerImage', pricePerImage, is.optional(is.number(0)));
  checkArgument('durable', 'requireAnswer', requireAnswer, is.boolean);
  const calls = new DurableCalls('durable', ctx, options as DurableOptions, sdk);
  const model: unknown = (given as CallSettings | null)?.model;
  if (hasMethod(model, 'doRerank')) throw unsupportedModel((model as { modelId: string }).modelId);
  checkArgument('durable', 'settings', given, someSettings);
  if (
    hasMethod(model, 'doEmbed') ||
    (typeof model === 'string' && ('value' in given || 'values' in given))
  ) {
    return {
      ...given,
      model: durableEmbeddingModel(calls, model as EmbeddingModel),
      maxRetries: 0,
    };
  }
  if (typeof model === 'object' && 'maxImagesPerCall' in model!) {
    return {
      ...given,
      model: durableImageModel(calls, model as ImageModel, pricePerImage),
      maxRetries: 0,
    };
  }
  const settings = given as Settings;
  const problem =
    settings.prepareCall === undefined
      ? findUnknownTool('durable', options.toolSteps, settings.tools)
      : null;
  if (problem !== null && runningStep() === undefined && predates(ctx, 'checkedToolSteps')) {
    warnOnce(problem);
  } else if (problem !== null) {
    checkToolSteps('durable', options.toolSteps, settings.tools);
  }
  return durableSettings(
    ctx,
    calls,
    settings,
    options as DurableOptions,
    requireAnswer ? StreamedCalls.of(ctx) : undefined,
  );
}

/**
 * `durable` for a turn of a chat. It streams, and only warns of an unknown tool, which other turns
 * or users may have.
 */
export function durableTurn<S extends ModelSettings>(
  ctx: DurableContext,
  settings: S,
  given: DurableOptions,
): S {
  const options = { ...given, stream: given.stream ?? true };
  checkArgument('chatAgent', 'settings', settings, someSettings);
  const problem =
    'prepareCall' in settings
      ? null
      : findUnknownTool('chatAgent', options.toolSteps, settings.tools);
  if (problem !== null) warnOnce(problem);
  return durableSettings(
    ctx,
    new DurableCalls('chatAgent', ctx, options, sdk),
    settings,
    options,
  ) as S;
}

/** Wraps the settings of a language model. */
function durableSettings(
  ctx: DurableContext,
  calls: DurableCalls,
  settings: Settings,
  options: DurableOptions,
  streamed?: StreamedCalls,
): Settings {
  streamed?.unused.add(calls);
  const startCall: StartCall = (start, isAborted) => {
    streamed?.unused.delete(calls);
    return streamed === undefined ? start() : streamed.track(ctx, start, isAborted);
  };
  const wrapped = new WeakSet<object>();
  const wrappedExecutes = new WeakSet<object>();
  const changed = new ChangedTools(calls.decisions);
  // By id and tool: the calls that have not run yet. A response may repeat an id, so each is also
  // known by its parsed input.
  const authorized = new Map<string, AllowedCall>();
  const authorizedInputs = new WeakMap<object, AllowedCall>();
  const claim = (given: Pick<Settings, 'toolsContext' | 'runtimeContext'> | undefined): void => {
    for (const context of [given?.toolsContext, given?.runtimeContext]) {
      claimContext(context, ctx.message.id);
    }
  };
  // Parallel tools get one object that holds both contexts, so that their changes are tracked
  // together.
  const contexts = new WeakMap<object, Pick<ApprovalQuery, 'toolsContext' | 'runtimeContext'>>();
  const findContexts = ({ toolsContext, runtimeContext }: ApprovalQuery): object => {
    const key = toolsContext ?? settings;
    const known = contexts.get(key);
    if (known === undefined || known.runtimeContext !== runtimeContext) {
      contexts.set(key, { toolsContext, runtimeContext });
    }
    return contexts.get(key)!;
  };
  const wrapOnce = <T>(value: T, wrap: (value: T) => T): T => {
    if (wrapped.has(value as object)) return value;
    const result = wrap(value);
    wrapped.add(result as object);
    return result;
  };

  const wrapTool = (name: string, tool: ToolSet[string]): ToolSet[string] => {
    const execute = tool.execute as MaybeAsyncFunction<[unknown, object], unknown> | undefined;
    if (execute === undefined) return tool;
    const run = async (
      input: unknown,
      given: ExecuteOptions,
      onProgress?: (outputs: readonly unknown[]) => void,
    ): Promise<unknown> => {
      const { toolCallId: id, abortSignal: callerSignal } = given;
      const allowed = authorizedInputs.get(input as object) ?? authorized.get(id + name);
      authorizedInputs.delete(input as object);
      const { contexts: context = given.context, refusal = changed.findRefusal(input) } =
        allowed ?? {};
      let approved = allowed?.approved;
      const call: ToolCall = {
        id,
        name,
        input,
        modelInput: changed.modelInput(id, name),
        writtenInput: changed.hasOwnId(id, name) ? changed.modelInput(id, name) : undefined,
        isOutdated: refusal !== undefined,
        isDynamic: tool.type === 'dynamic',
        subAgent: CALLS_AGENT in tool ? { hidesText: false } : undefined,
        context,
        ...(onProgress && { onProgress }),
      };
      // Authorize the call here if the approval hook has not done so. That happens if the caller
      // has replaced `toolApproval`, or if another tool calls this tool.
      if (!authorized.delete(id + name)) {
        const verdict = await calls.authorize(call, {});
        if (!verdict.allowed) throw new Error(verdict.reason);
        approved ??= verdict.approved?.input;
      }
      const isApproved =
        approved !== undefined || (allowed?.isApproved ?? Boolean(tool.needsApproval));
      return await calls.tool(
        { ...call, isApproved },
        callerSignal,
        async (abortSignal, progress) => {
          if (refusal !== undefined) throw new Error(refusal);
          const checked =
            approved === undefined ? input : await approvedInput(name, tool, input, approved);
          return await finalOutput(
            execute.call(tool, checked, { ...given, abortSignal }),
            progress,
          );
        },
      );
    };
    // The SDK reports the outputs of a generator as preliminary, so only a generator is wrapped in
    // one.
    async function* runGenerator(input: unknown, given: ExecuteOptions): AsyncGenerator {
      const progress: unknown[] = [];
      const output = await run(input, given, (outputs) =>
        outputs.forEach((one) => progress.push(one)),
      );
      // The last preliminary output is the final one, unless it was too large to store twice.
      yield* isDeepStrictEqual(progress.at(-1), output) ? progress.slice(0, -1) : progress;
      yield output;
    }
    const isGenerator = types.isGeneratorFunction(execute) && types.isAsyncFunction(execute);
    const durableExecute = isGenerator
      ? runGenerator
      : (input: unknown, given: ExecuteOptions): unknown => run(input, given);
    wrappedExecutes.add(durableExecute);
    return { ...tool, execute: durableExecute };
  };

  // Replaces the SDK's approval hook. It evaluates the application's own settings, and then lets
  // Skein decide and wait for a person. `not-applicable` tells the SDK to run the tool without
  // asking again.
  const wrapApproval =
    (appApproval: ToolApproval): ToolApproval =>
    async (query: ApprovalQuery): Promise<ToolApprovalStatus> => {
      const { toolCallId: id, toolName: name, input, providerExecuted, dynamic } = query.toolCall;
      // A context that was passed beside the result of `durable` first appears here.
      claim(query);
      if (providerExecuted === true || query.tools?.[name]?.execute === undefined) {
        return await evaluateAppApproval(appApproval, query);
      }
      const call = {
        id,
        name,
        input,
        modelInput: changed.modelInput(id, name),
        isDynamic: dynamic === true,
      };
      let refusal = changed.findRefusal(input);
      let stored = calls.decisions.find(call);
      const isDecided = stored?.isPreceded === false || refusal !== undefined;
      const status = isDecided ? undefined : await evaluateAppApproval(appApproval, query);
      const need = toNeed(name, status);
      let hashed: HashedDecision | undefined;
      if (need.denial === undefined) {
        stored ??= calls.decisions.find(call, need.approval);
        if (stored === undefined) {
          stored = hashed = asHashedDecision(calls.decisions.nextCall, name);
        }
        // The earlier run has found the call invalid, and has told the model so.
        if (
          stored === undefined &&
          calls.turn !== undefined &&
          calls.decisions.nextCall !== undefined
        ) {
          return { type: 'denied', reason: `The tool ${name} did not run.` };
        }
      }
      const verdict = await calls.authorize(call, need, stored);
      if (!verdict.allowed) return { type: 'denied', reason: verdict.reason };
      if (isUnverifiedApproval(hashed, verdict)) refusal ??= notRun(name, 'changed');
      // A replay does not ask the application again, so its own approval is stored.
      const isGranted = (typeof status === 'object' ? status.type : status) === 'approved';
      if (isGranted) ctx.patched(approvalMarker(call));
      const isApproved =
        isGranted || stored?.wasAsked === true || hasMarker(ctx, approvalMarker(call));
      const allowed = {
        contexts: findContexts(query),
        isApproved,
        approved: verdict.approved?.input,
        refusal,
      };
      authorized.set(id + name, allowed);
      if (isReference(input)) authorizedInputs.set(input, allowed);
      return 'not-applicable';
    };

  const wrapModel = (given: Settings | undefined, outer: Settings): object | undefined => {
    const givenModel: unknown = given?.model;
    return givenModel === undefined
      ? given
      : {
          ...given,
          model: wrapOnce(givenModel, (model) =>
            durableModel(calls, model as LanguageModel, outer, options.stream, startCall, changed),
          ),
        };
  };

  const wrap = (own: Settings, isComplete: boolean): Settings => {
    const given = isComplete ? changed.extend(own) : own;
    const { tools, toolApproval = {}, prepareStep, prepareCall } = given;
    claim(given);
    const entries = Object.entries(tools ?? {}).map(([name, tool]) => [
      name,
      wrappedExecutes.has(tool.execute!) ? tool : wrapTool(name, tool),
    ]);
    const result: Record<string, unknown> = {
      ...wrapModel(given, given),
      toolApproval: wrapOnce(toolApproval, wrapApproval),
      // The step retries a failed model call, so the SDK must not.
      maxRetries: 0,
    };
    if (tools) result.tools = Object.fromEntries(entries);
    if (prepareStep) {
      result.prepareStep = wrapOnce(prepareStep, () => async (step: StepQuery) => {
        const prepared = await prepareStep(step);
        claim(prepared);
        const problem =
          enclosingTool(ctx) === undefined ? findLostChange(ctx, step, prepared) : null;
        // The model call throws the error, because `streamText` would only report one from here.
        if (problem !== null) calls.failNextCall(new NonRetryableError(problem));
        return wrapModel(changed.activate(prepared), given);
      });
    }
    if (prepareCall) {
      result.prepareCall = async (call: Settings) => {
        const prepared = (await prepareCall(call)) ?? call;
        // Another call may have the tool.
        const problem = findUnknownTool('durable', options.toolSteps, {
          ...tools,
          ...prepared.tools,
        });
        if (problem !== null) warnOnce(problem);
        return wrap(prepared, true);
      };
    }
    return result;
  };
  return wrap(settings, settings.prepareCall === undefined);
}

function hasMethod(value: unknown, name: string): boolean {
  return typeof (value as Record<string, unknown> | null | undefined)?.[name] === 'function';
}

/** Evaluates the application's own approval settings, as the AI SDK would without Skein. */
async function evaluateAppApproval(
  appApproval: ToolApproval,
  query: ApprovalQuery,
): Promise<ToolApprovalStatus> {
  if (typeof appApproval === 'function') return await appApproval(query);
  const { toolCall, tools, toolsContext, runtimeContext, messages } = query;
  const { toolCallId, toolName, input } = toolCall;
  const context = toolsContext?.[toolName];
  const rule = Object.hasOwn(appApproval, toolName) ? appApproval[toolName] : undefined;
  if (typeof rule === 'function') {
    return await rule(input, { toolCallId, messages, toolContext: context, runtimeContext });
  }
  if (rule != null) return rule;
  const needs = tools?.[toolName]?.needsApproval as
    | boolean
    | MaybeAsyncFunction<[unknown, object], boolean>
    | undefined;
  return (
    typeof needs === 'function' ? await needs(input, { toolCallId, messages, context }) : needs
  )
    ? 'user-approval'
    : undefined;
}

function toNeed(name: string, status: ToolApprovalStatus): ApprovalNeed {
  const { type, reason } =
    typeof status === 'object' ? status : { type: status, reason: undefined };
  if (type === 'denied') return { denial: reason ?? `The tool ${name} is not allowed` };
  return type === 'user-approval' ? { approval: reason ?? defaultReason(name) } : {};
}

/** Returns a tool's final output. A tool may yield preliminary outputs first. */
async function finalOutput(
  returned: unknown,
  progress: (output: unknown) => void,
): Promise<unknown> {
  if (
    typeof (returned as Partial<AsyncIterable<unknown>> | null)?.[Symbol.asyncIterator] !==
    'function'
  ) {
    return returned;
  }
  let output: unknown;
  for await (output of returned as AsyncIterable<unknown>) progress(output);
  return output;
}
