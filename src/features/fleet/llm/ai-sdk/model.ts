/**
 * Wraps an AI SDK language model so that each call is a durable step. The SDK gets a response once
 * the step has stored it, while `attempt.write` forwards its text live to the stream of the message
 * being handled.
 */
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { LanguageModel, wrapProvider } from 'ai';
import { InvalidOptionError } from '../../../../core/kernel/index.ts';
import { asFinal } from '../../engine/failures.ts';
import { DURABLE_PROVIDER, toModelUsage } from '../../engine/spending/ai-sdk-calls.ts';
import type { DurableCalls } from '../durable-calls.ts';
import { expectDurableCall } from '../tool-usage.ts';
import type { ChangedTools } from './changed-tools.ts';
import {
  type ChunkTimeouts,
  type Model,
  type Params,
  type Part,
  readStream,
  readWhole,
  type Response,
  toParts,
} from './responses.ts';
import { sdk } from '../../../../platform/llm/ai-sdk.ts';
import { modelSource } from '../../../../platform/llm/model-source.ts';

/** The settings that decide how a response is read and what is stored of it. */
export interface ResponseSettings {
  readonly include?:
    | { readonly requestBody?: boolean; readonly responseBody?: boolean }
    | undefined;
  readonly timeout?: number | ChunkTimeouts | undefined;
}

/**
 * Starts a call of the model. `isAborted` is given for a streamed one, and tells whether the
 * application has stopped it.
 */
export type StartCall = (
  start: () => Promise<Response>,
  isAborted?: () => boolean,
) => Promise<Response>;

/**
 * `stream` is the option of that name. Without it, the provider gets the kind of request that the
 * SDK makes.
 */
export function durableModel(
  calls: DurableCalls,
  given: LanguageModel,
  { include, timeout }: ResponseSettings,
  stream: boolean | undefined,
  startCall: StartCall,
  changed: ChangedTools,
): LanguageModel {
  const respond = async (
    model: Model,
    asked: Params,
    isStreamed: boolean,
    onAborted?: () => void,
  ): Promise<Response> => {
    const params = changed.hide(asked);
    if (!Array.isArray(params.prompt)) throw unsupportedModel(model.modelId);
    // Structured output is read whole for a caller that does not stream: only then is it clear
    // which text is that output.
    const streams = isStreamed
      ? stream !== false
      : stream === true && params.responseFormat?.type !== 'json';
    const stored: Response = await calls.model({
      model: model.modelId,
      provider: model.provider,
      baseUrl: modelSource(model).baseUrl,
      prompt: [params.prompt, params.tools],
      maxOutputTokens: params.maxOutputTokens,
      providerSettings: [params.providerOptions],
      messages: params.prompt,
      signal: params.abortSignal,
      onAborted,
      async run(attempt) {
        const timeouts = isStreamed && typeof timeout === 'object' ? timeout : {};
        const { request, response, parts, ...rest } = await (streams
          ? readStream(model, params, attempt, timeouts)
          : readWhole(model, params, attempt));
        const output = {
          ...rest,
          // A request repeats the whole conversation.
          ...(include?.requestBody === true && request && { request }),
          response: storedMetadata(response, include?.responseBody === true),
          ...(isStreamed && parts && { parts }),
        };
        return { output, usage: toModelUsage(output.usage, output.providerMetadata) };
      },
    });
    expectDurableCall(model.modelId, toModelUsage(stored.usage));
    changed.noteResponse(stored);
    return stored;
  };
  const wrapStream = async ({
    model,
    params,
  }: {
    model: Model;
    params: Params;
  }): Promise<Awaited<ReturnType<Model['doStream']>>> => {
    let stored: Response;
    let wasAborted = false;
    const isAborted = (): boolean => wasAborted || params.abortSignal?.aborted === true;
    try {
      stored = await startCall(
        () => respond(model, params, true, () => (wasAborted = true)),
        isAborted,
      );
    } catch (error) {
      // The application has stopped the run itself, so it ends as it would without Skein.
      if (isAborted()) throw error;
      return { stream: failingStream(error) };
    }
    if (stored.parts === undefined) {
      return await sdk().simulateStreamingMiddleware().wrapStream!({
        doGenerate: async () => stored,
      } as never);
    }
    const { request = {}, response = {} } = stored;
    return { stream: ReadableStream.from(toParts(stored)), request, response };
  };
  const wrapGenerate = ({ model, params }: { model: Model; params: Params }): Promise<Response> =>
    startCall(
      () =>
        calls.turn?.callModel(params.prompt, (prompt) =>
          respond(model, { ...params, prompt }, false),
        ) ?? respond(model, params, false),
    );
  const model = typeof given === 'string' ? defaultProvider().languageModel(given) : given;
  return sdk().wrapLanguageModel({
    model,
    providerId: model.provider + DURABLE_PROVIDER,
    middleware: { wrapGenerate, wrapStream },
  });
}

export function defaultProvider(): ReturnType<typeof wrapProvider> {
  return sdk().wrapProvider({
    provider: globalThis.AI_SDK_DEFAULT_PROVIDER ?? sdk().gateway,
    languageModelMiddleware: [],
  });
}

export function unsupportedModel(id: string): Error {
  const problem = `durable: ${id} is not a language model, an embedding model or the object of an image model; call it in ctx.step, and report its cost with ctx.spend`;
  return asFinal(new InvalidOptionError(problem));
}

/** A response's metadata without its cookies, and by default without its body. */
export function storedMetadata<R extends { headers?: object | undefined; body?: unknown }>(
  response: R | undefined,
  hasBody = false,
): R {
  const { body, headers, ...metadata } = response ?? ({} as R);
  const kept =
    headers &&
    Object.fromEntries(
      Object.entries(headers).filter(([name]) => name.toLowerCase() !== 'set-cookie'),
    );
  return { ...metadata, ...(kept && { headers: kept }), ...(hasBody && { body }) } as R;
}

/**
 * A stream that reports an error to `onError` and then fails with it. After a mere report, the SDK
 * would end the run as if the model had answered, and the message would complete.
 */
function failingStream(error: unknown): ReadableStream<Part> {
  return new ReadableStream({
    start: (controller) => controller.enqueue({ type: 'error', error }),
    async pull() {
      // A failing stream drops its queued parts, so let the SDK pass the report on first.
      await nextTurn();
      throw error;
    },
  });
}
