/**
 * Adapts the AI SDK to a fleet's handlers: wraps the models, tools and approvals in a call's settings, so that each model or tool
 * call is a durable step whose result is stored and not repeated.
 */
import type { LanguageModel, ModelMessage, ToolApprovalStatus, ToolSet } from 'ai';
import { checkArgument, is } from '../../../core/kernel/index.ts';
import { DurableCalls, type DurableContext, type DurableOptions, type ToolCall } from '../durable-calls.ts';
import { durableModel } from './model.ts';
import { sdk } from './sdk.ts';

/** The settings of `generateText`, `streamText` or a `ToolLoopAgent`. */
export interface ModelSettings {
  /** The model, or its id for the AI SDK's default provider. */
  readonly model: LanguageModel;
  /** The tools, which may come from an MCP client. */
  readonly tools?: ToolSet | undefined;
}

interface ApprovalQuery {
  readonly toolCall: { toolCallId: string; toolName: string; input: unknown; providerExecuted?: boolean; dynamic?: boolean };
  readonly tools: ToolSet | undefined;
  readonly toolsContext: Readonly<Record<string, unknown>> | undefined;
  readonly runtimeContext: unknown;
  readonly messages: ModelMessage[];
}

type MaybeAsyncFunction<A extends unknown[], R> = (...args: A) => R | PromiseLike<R>;
type ToolApproval =
  | MaybeAsyncFunction<[ApprovalQuery], ToolApprovalStatus>
  | Readonly<Record<string, ToolApprovalStatus | MaybeAsyncFunction<[unknown, object], ToolApprovalStatus>>>;

interface Settings extends Partial<ModelSettings> {
  readonly toolApproval?: ToolApproval;
  readonly prepareStep?: MaybeAsyncFunction<[unknown], Settings | undefined>;
  readonly prepareCall?: MaybeAsyncFunction<[unknown], Settings | undefined>;
}

export const someSettings: ReturnType<typeof is.rule> = is.rule(
  'the settings of generateText or of a ToolLoopAgent, with a model',
  (value) => {
    const model = (value as Settings | null)?.model;
    return typeof model === 'string' || typeof model?.doGenerate === 'function';
  },
);

/**
 * Returns the settings with each model call and each tool call as a step. Tokens go to the message's stream and usage to its budgets.
 * A tool call passes the fleet's policy, and waits for Skein's approval if `needsApproval` or `toolApproval` asks for one.
 *
 * @throws InvalidOptionError if the settings have no model, or an option is unknown or invalid.
 * @example
 * const { text } = await new ToolLoopAgent(durable(ctx, { model, tools }, { price })).generate({ prompt });
 */
export function durable<S extends ModelSettings>(ctx: DurableContext, settings: S, options: DurableOptions = {}): S {
  const calls = new DurableCalls('durable', ctx, options, sdk);
  checkArgument('durable', 'settings', settings, someSettings);
  const wrapped = new WeakSet<object>();
  // The tool calls that the approval hook has allowed and that have not run yet.
  const authorized = new Set<string>();
  const wrapOnce = <T>(value: T, wrap: (value: T) => T): T => {
    if (wrapped.has(value as object)) return value;
    const result = wrap(value);
    wrapped.add(result as object);
    return result;
  };

  const wrapTool = (name: string, tool: ToolSet[string]): ToolSet[string] => {
    const execute = tool.execute as MaybeAsyncFunction<[unknown, object], unknown> | undefined;
    if (execute === undefined) return tool;
    const run = async (input: unknown, executeOptions: { toolCallId: string; abortSignal?: AbortSignal }): Promise<unknown> => {
      const call: ToolCall = { id: executeOptions.toolCallId, name, input, isDynamic: tool.type === 'dynamic' };
      // Authorize the call here if the approval hook has not done so. That happens if the caller has replaced `toolApproval`, or
      // if another tool calls this tool.
      if (!authorized.delete(call.id + name)) {
        const verdict = await calls.authorize(call, {});
        if (!verdict.allowed) throw new Error(verdict.reason);
      }
      return await calls.tool(call, executeOptions.abortSignal, (abortSignal) =>
        finalOutput(execute.call(tool, input, { ...executeOptions, abortSignal })),
      );
    };
    return { ...tool, execute: run } as ToolSet[string];
  };

  // Replaces the SDK's approval hook. It evaluates the application's own settings, and then lets Skein decide and wait for a
  // person. `not-applicable` tells the SDK to run the tool without asking again.
  const wrapApproval =
    (appApproval: ToolApproval): ToolApproval =>
    async (query: ApprovalQuery): Promise<ToolApprovalStatus> => {
      const { toolCallId: id, toolName: name, input, providerExecuted, dynamic } = query.toolCall;
      const status = await evaluateAppApproval(appApproval, query);
      if (providerExecuted === true || query.tools?.[name]?.execute === undefined) return status;
      const { type, reason } = typeof status === 'object' ? status : { type: status, reason: undefined };
      const verdict = await calls.authorize(
        { id, name, input, isDynamic: dynamic === true },
        type === 'denied'
          ? { denial: reason ?? `The tool ${name} is not allowed` }
          : { approval: type === 'user-approval' ? (reason ?? `The tool ${name} needs approval`) : undefined },
      );
      if (!verdict.allowed) return { type: 'denied', reason: verdict.reason };
      authorized.add(id + name);
      return 'not-applicable';
    };

  const wrapModel = (given: Settings | undefined): object | undefined => {
    const givenModel: unknown = given?.model;
    return givenModel === undefined
      ? given
      : { ...given, model: wrapOnce(givenModel, (model) => durableModel(calls, model as LanguageModel)) };
  };

  const wrap = (given: Settings): Settings => {
    const { tools, toolApproval = {}, prepareStep, prepareCall } = given;
    const entries = Object.entries(tools ?? {}).map(([name, tool]) => [name, wrapOnce(tool, (one) => wrapTool(name, one))]);
    const result: Record<string, unknown> = {
      ...wrapModel(given),
      toolApproval: wrapOnce(toolApproval, wrapApproval),
      // The step retries a failed model call, so the SDK must not.
      maxRetries: 0,
    };
    if (tools) result.tools = Object.fromEntries(entries);
    if (prepareStep) result.prepareStep = async (step: unknown) => wrapModel(await prepareStep(step));
    if (prepareCall) result.prepareCall = async (call: Settings) => wrap((await prepareCall(call)) ?? call);
    return result;
  };
  return wrap(settings) as S;
}

/** Evaluates the application's own approval settings, as the AI SDK would without Skein. */
async function evaluateAppApproval(appApproval: ToolApproval, query: ApprovalQuery): Promise<ToolApprovalStatus> {
  if (typeof appApproval === 'function') return await appApproval(query);
  const { toolCall, tools, toolsContext, runtimeContext, messages } = query;
  const { toolCallId, toolName, input } = toolCall;
  const context = toolsContext?.[toolName];
  const rule = Object.hasOwn(appApproval, toolName) ? appApproval[toolName] : undefined;
  if (typeof rule === 'function') return await rule(input, { toolCallId, messages, toolContext: context, runtimeContext });
  if (rule != null) return rule;
  const needs = tools?.[toolName]?.needsApproval as boolean | MaybeAsyncFunction<[unknown, object], boolean> | undefined;
  return (typeof needs === 'function' ? await needs(input, { toolCallId, messages, context }) : needs)
    ? 'user-approval'
    : undefined;
}

/** Returns a tool's final output. A tool may yield preliminary outputs first. */
async function finalOutput(returned: unknown): Promise<unknown> {
  if (typeof (returned as Partial<AsyncIterable<unknown>> | null)?.[Symbol.asyncIterator] !== 'function') return returned;
  let output: unknown;
  for await (output of returned as AsyncIterable<unknown>);
  return output;
}
