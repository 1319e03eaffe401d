/**
 * Observes the calls of the OpenAI Agents SDK's own models that no adapter makes. The SDK has no
 * hook for that, so their methods are wrapped once the application has loaded it.
 */
import type * as Sdk from '@openai/agents';
import { findSdk } from '../../../../platform/llm/installed-sdk.ts';
import { modelSource } from '../../../../platform/llm/model-source.ts';
import type { CallUsage } from '../definition/usage.ts';
import {
  checkPlainCall,
  isBilled,
  type ObservedCalls,
  type OpenCall,
  plainCallObserver,
} from './observed-calls.ts';

/** The SDK defines this global when it loads. */
const LOADED = Symbol.for('openai.agents.core.traceProvider');

/** A response or a chunk, as the provider has sent it. */
interface RawResponse {
  readonly model?: unknown;
  readonly usage?: unknown;
}

/**
 * A Chat Completions model hides its id, which is known only from its provider or its first
 * response.
 */
const modelIds = new WeakMap<object, string>();
let isInstalled = false;

export function observeOpenAiAgents(): void {
  if (isInstalled || !(LOADED in globalThis)) return;
  isInstalled = true;
  const sdk = findSdk('@openai/agents') as typeof Sdk | undefined;
  if (sdk === undefined) return;
  for (const { prototype } of [sdk.OpenAIChatCompletionsModel, sdk.OpenAIResponsesModel]) {
    wrapModel(prototype, sdk);
  }
  const getModel = Reflect.get(sdk.OpenAIProvider.prototype, 'getModel');
  sdk.OpenAIProvider.prototype.getModel = function (name, ...rest) {
    const found = getModel.call(this, name, ...rest);
    found.then((model) => modelIds.set(model, name || sdk.getDefaultModel())).catch(() => {});
    return found;
  };
}

/** Converts the SDK's `Usage`. */
export function agentsUsage(
  usage: Required<Pick<CallUsage, 'inputTokens' | 'outputTokens' | 'totalTokens'>> & {
    readonly inputTokensDetails: readonly Record<string, number>[];
  },
): CallUsage {
  const { inputTokens, outputTokens, totalTokens, inputTokensDetails } = usage;
  const sum = (key: string): number =>
    inputTokensDetails.reduce((total, details) => total + (details[key] ?? 0), 0);
  const inputTokenDetails = {
    cacheReadTokens: sum('cached_tokens'),
    cacheWriteTokens: sum('cache_write_tokens'),
  };
  return { inputTokens, outputTokens, totalTokens, inputTokenDetails };
}

function wrapModel(prototype: Sdk.Model, sdk: typeof Sdk): void {
  const getResponse = Reflect.get(prototype, 'getResponse');
  const getStreamedResponse = Reflect.get(prototype, 'getStreamedResponse');
  const idOf = (model: Sdk.Model): string | undefined =>
    modelSource(model).model || modelIds.get(model);
  const start = (
    observer: ObservedCalls,
    model: Sdk.Model,
    request: Sdk.ModelRequest,
  ): Promise<OpenCall> => {
    const id = idOf(model) ?? sdk.getDefaultModel();
    checkPlainCall(id);
    return observer.start({
      ...modelSource(model),
      model: id,
      prompt: [request.systemInstructions, request.input, request.tools],
      maxOutputTokens: request.modelSettings?.maxTokens,
      isReportable: true,
    });
  };
  const end = (
    call: OpenCall,
    model: Sdk.Model,
    usage: object,
    raw: RawResponse | undefined,
  ): void => {
    if (idOf(model) === undefined) {
      modelIds.set(model, typeof raw?.model === 'string' ? raw.model : 'unknown');
    }
    call.end({ ...agentsUsage(new sdk.Usage(usage)), raw: raw?.usage }, idOf(model));
  };

  async function respond(
    observer: ObservedCalls,
    model: Sdk.Model,
    request: Sdk.ModelRequest,
  ): Promise<Sdk.ModelResponse> {
    const call = await start(observer, model, request);
    try {
      const response = await getResponse.call(model, request);
      end(call, model, response.usage, response.providerData);
      return response;
    } catch (error) {
      call.fail(isBilled(error) || error instanceof sdk.ModelBehaviorError);
      throw error;
    }
  }

  async function* stream(
    observer: ObservedCalls,
    model: Sdk.Model,
    request: Sdk.ModelRequest,
  ): AsyncIterable<Sdk.StreamEvent> {
    const call = await start(observer, model, request);
    let raw: RawResponse | undefined;
    try {
      for await (const event of getStreamedResponse.call(model, request)) {
        if (event.type === 'model') raw = event.event as RawResponse;
        if (event.type === 'response_done') end(call, model, event.response.usage, raw);
        yield event;
      }
    } finally {
      call.fail(raw !== undefined || request.signal?.aborted === true);
    }
  }

  prototype.getResponse = function (request) {
    const observer = plainCallObserver();
    return observer === undefined
      ? getResponse.call(this, request)
      : respond(observer, this, request);
  };
  prototype.getStreamedResponse = function (request) {
    const observer = plainCallObserver();
    return observer === undefined
      ? getStreamedResponse.call(this, request)
      : stream(observer, this, request);
  };
}
