/**
 * Wraps an AI SDK model so that each call is a durable step. The step streams from the provider, and stores the whole response
 * without its request. `calls.model` runs the step, and `attempt.write` forwards output live to the stream of the message being
 * handled.
 */
import type { LanguageModel, wrapLanguageModel } from 'ai';
import { errorMessage } from '../../../core/kernel/index.ts';
import type { DurableCalls, ModelAttempt } from '../durable-calls.ts';
import { brokenResponse } from '../retries.ts';
import { sdk } from './sdk.ts';

type Model = ReturnType<typeof wrapLanguageModel>;
type Params = Parameters<Model['doGenerate']>[0];
type Output = Awaited<ReturnType<Model['doGenerate']>>;
type Content = Output['content'][number];
type Block = Extract<Content, { type: 'text' | 'reasoning' }>;

export function durableModel(calls: DurableCalls, given: LanguageModel): LanguageModel {
  const wrapGenerate = ({ model, params }: { model: Model; params: Params }): Promise<Output> =>
    calls.turn?.callModel(params.prompt, (prompt) => generate(model, { ...params, prompt })) ?? generate(model, params);
  const generate = (model: Model, params: Params): Promise<Output> =>
    calls.model({
      model: model.modelId,
      provider: model.provider,
      prompt: [params.prompt, params.tools],
      messages: params.prompt,
      signal: params.abortSignal,
      async run(attempt) {
        // Structured output is not streamed, because only a whole response shows which part of its text is that output.
        const read = calls.streams && params.responseFormat?.type !== 'json' ? readStream : readWhole;
        const { request: _, response = {}, ...output } = await read(model, { ...params, abortSignal: attempt.signal }, attempt);
        const { body: _body, headers: _headers, ...metadata } = response;
        const { inputTokens: input, outputTokens } = output.usage;
        const inputTokenDetails = { cacheReadTokens: input.cacheRead, cacheWriteTokens: input.cacheWrite };
        return {
          output: { ...output, response: metadata },
          usage: { inputTokens: input.total, outputTokens: outputTokens.total, inputTokenDetails },
        };
      },
    });
  const model = typeof given === 'string' ? (globalThis.AI_SDK_DEFAULT_PROVIDER ?? sdk().gateway).languageModel(given) : given;
  return sdk().wrapLanguageModel({ model, middleware: [sdk().simulateStreamingMiddleware(), { wrapGenerate }] });
}

async function readWhole(model: Model, params: Params, attempt: ModelAttempt): Promise<Output> {
  const output = await model.doGenerate(params);
  await Promise.all(output.content.flatMap(toStreamChunks).map((chunk) => attempt.write(chunk)));
  return output;
}

/** Streams a response, forwarding its text as it arrives, and assembles the same result that `doGenerate` would return. */
async function readStream(model: Model, params: Params, attempt: ModelAttempt): Promise<Output> {
  const { stream } = await model.doStream(params);
  const content: Content[] = [];
  const blocks = new Map<string, Block>();
  const getBlock = (type: Block['type'], id: string, providerMetadata: Block['providerMetadata'], isNew = false): Block => {
    let block = isNew ? undefined : blocks.get(type + id);
    if (block === undefined) {
      block = { type, text: '' } as Block;
      content.push(block);
      blocks.set(type + id, block);
    }
    if (providerMetadata !== undefined) block.providerMetadata = providerMetadata;
    return block;
  };
  let warnings: Output['warnings'] = [];
  let response: Output['response'] = {};
  let end: Pick<Output, 'finishReason' | 'usage' | 'providerMetadata'> | undefined;
  for await (const part of stream) {
    switch (part.type) {
      case 'text-start':
      case 'reasoning-start':
        getBlock(part.type === 'text-start' ? 'text' : 'reasoning', part.id, part.providerMetadata, true);
        break;
      case 'text-delta':
        getBlock('text', part.id, part.providerMetadata).text += part.delta;
        await attempt.write(part.delta);
        break;
      case 'reasoning-delta':
        getBlock('reasoning', part.id, part.providerMetadata).text += part.delta;
        await attempt.write({ type: 'reasoning-delta', delta: part.delta });
        break;
      case 'text-end':
        Object.assign(getBlock('text', part.id, part.providerMetadata), part.citations && { citations: part.citations });
        break;
      case 'reasoning-end':
        getBlock('reasoning', part.id, part.providerMetadata);
        break;
      case 'stream-start':
        ({ warnings } = part);
        break;
      case 'response-metadata':
        response = { ...response, ...withoutType(part) };
        break;
      case 'finish':
        end = withoutType(part);
        break;
      case 'error':
        if (sdk().InvalidResponseDataError.isInstance(part.error) && part.error.data === undefined)
          throw brokenResponse(model.modelId);
        throw part.error instanceof Error ? part.error : new Error(describeStreamError(part.error), { cause: part.error });
      case 'tool-input-start':
      case 'tool-input-delta':
      case 'tool-input-end':
      case 'ping':
      case 'raw':
        break;
      default:
        content.push(part);
        await Promise.all(toStreamChunks(part).map((chunk) => attempt.write(chunk)));
    }
  }
  const isCutOff = end === undefined || end.finishReason.unified === 'error';
  if (isCutOff) throw brokenResponse(model.modelId);
  return { content, warnings, response, ...end! };
}

/**
 * The stream chunks for a part of a response. Tool calls are written later, when they are authorized, because only then has their
 * input been validated.
 */
function toStreamChunks(part: Content): (string | object)[] {
  if (part.type === 'text') return [part.text];
  if (part.type === 'reasoning') return [{ type: 'reasoning-delta', delta: part.text }];
  if (part.type === 'source' && part.sourceType === 'url')
    return [{ type: 'source-url', sourceId: part.id, url: part.url, title: part.title }];
  return [];
}

function withoutType<T extends { type: string }>(part: T): Omit<T, 'type'> {
  const { type: _, ...fields } = part;
  return fields;
}

function describeStreamError(error: unknown): string {
  return `the model reported an error: ${errorMessage((error as { message?: unknown } | null)?.message ?? error)}`;
}
