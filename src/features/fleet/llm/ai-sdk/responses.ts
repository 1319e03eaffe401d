/**
 * Reads a language model's response into the form that a step stores, which is the result of
 * `doGenerate`, and turns that back into the stream that the provider sent.
 */
import type { wrapLanguageModel } from 'ai';
import { errorMessage } from '../../../../core/kernel/index.ts';
import { toModelUsage } from '../../engine/spending/ai-sdk-calls.ts';
import type { ModelAttempt } from '../durable-calls.ts';
import { brokenResponse, isModelRetryable } from '../retries.ts';
import { sdk } from '../../../../platform/llm/ai-sdk.ts';

export type Model = ReturnType<typeof wrapLanguageModel>;
export type Params = Parameters<Model['doGenerate']>[0];
export type Part =
  Awaited<ReturnType<Model['doStream']>>['stream'] extends ReadableStream<infer T> ? T : never;
type Output = Awaited<ReturnType<Model['doGenerate']>>;
type Content = Output['content'][number];
type Block = Extract<Content, { type: 'text' | 'reasoning' }>;
type Delta = Extract<Part, { type: 'text-delta' | 'reasoning-delta' | 'tool-input-delta' }>;

/** A part of a stream, which refers to the response's `content` instead of repeating it. */
type StoredPart =
  | Part
  | { readonly type: 'content'; readonly index: number }
  /** Consecutive deltas of the block `content[index]`, by their lengths. */
  | {
      readonly type: 'deltas';
      readonly first: Omit<Delta, 'delta'>;
      readonly index: number;
      readonly lengths: number[];
    }
  | { readonly type: 'input-deltas'; readonly id: string; readonly deltas: string[] };

export interface Response extends Output {
  /** Absent if the stream was not recorded, as for a caller that did not stream. */
  readonly parts?: readonly StoredPart[];
}

/**
 * The limits of the SDK's `timeout` setting that it cannot apply itself, because it gets a response
 * only once that is whole.
 */
export interface ChunkTimeouts {
  readonly firstChunkMs?: number | undefined;
  readonly chunkMs?: number | undefined;
}

export async function readWhole(
  model: Model,
  params: Params,
  attempt: ModelAttempt,
): Promise<Response> {
  const output = await model.doGenerate({ ...params, abortSignal: attempt.signal });
  attempt.report(toModelUsage(output.usage));
  await Promise.all(output.content.flatMap(toStreamChunks).map((chunk) => attempt.write(chunk)));
  return output;
}

/** Streams a response, forwarding its text as it arrives. */
export async function readStream(
  model: Model,
  params: Params,
  attempt: ModelAttempt,
  timeouts: ChunkTimeouts,
): Promise<Response> {
  const stalled = new AbortController();
  const { stream, request, response } = await model.doStream({
    ...params,
    abortSignal:
      (timeouts.firstChunkMs ?? timeouts.chunkMs) === undefined
        ? attempt.signal
        : AbortSignal.any([attempt.signal, stalled.signal]),
  });
  attempt.received();
  let timer: NodeJS.Timeout | undefined;
  const expectChunk = (label: string, ms: number | undefined): void => {
    clearTimeout(timer);
    if (ms !== undefined) {
      timer = setTimeout(
        () =>
          stalled.abort(new DOMException(`${label} timeout of ${ms}ms exceeded`, 'TimeoutError')),
        ms,
      );
    }
  };
  const assembly = new Assembly();
  let failure: { readonly error: unknown } | undefined;
  expectChunk('First chunk', timeouts.firstChunkMs);
  try {
    for await (const part of stream) {
      stalled.signal.throwIfAborted();
      // The usage of a failed response follows its error.
      if (part.type === 'error') failure ??= part;
      else if (part.type === 'finish') attempt.report(toModelUsage(part.usage));
      else if (part.type === 'tool-input-delta') attempt.received(part.delta.length);
      const isContent = assembly.add(part);
      if (isContent || 'delta' in part) expectChunk('Chunk', timeouts.chunkMs);
      if (part.type === 'text-delta') {
        await attempt.write(part.delta);
      } else if (part.type === 'reasoning-delta') {
        await attempt.write({ type: 'reasoning-delta', delta: part.delta });
      } else if (isContent) {
        await Promise.all(toStreamChunks(part as Content).map((chunk) => attempt.write(chunk)));
      }
    }
  } catch (error) {
    failure ??= { error };
  } finally {
    clearTimeout(timer);
  }
  if (failure !== undefined) throw toError(failure.error, model.modelId);
  const { content, warnings, metadata, end, parts } = assembly;
  if (end === undefined || isBrokenOff(end)) throw brokenResponse(model.modelId);
  return {
    content,
    warnings,
    response: { ...response, ...metadata },
    ...(request && { request }),
    ...end,
    parts,
  };
}

/** The parts of the stream from which a response was read. */
export function* toParts({
  parts = [],
  content,
  warnings,
  response = {},
  finishReason,
  usage,
  providerMetadata,
}: Response): Generator<Part> {
  const offsets = new Map<number, number>();
  const { headers: _headers, body: _body, ...metadata } = response;
  for (const part of parts) {
    if (part.type === 'content') {
      yield content[part.index] as Part;
    } else if (part.type === 'input-deltas') {
      yield* part.deltas.map((delta): Part => ({ type: 'tool-input-delta', id: part.id, delta }));
    } else if (part.type === 'stream-start') {
      yield { ...part, warnings };
    } else if (part.type === 'response-metadata') {
      yield { ...part, ...metadata };
    } else if (part.type === 'deltas') {
      for (const length of part.lengths) {
        const start = offsets.get(part.index) ?? 0;
        offsets.set(part.index, start + length);
        yield {
          ...part.first,
          delta: (content[part.index] as Block).text.slice(start, start + length),
        };
      }
    } else {
      yield part;
    }
  }
  yield { type: 'finish', finishReason, usage, ...(providerMetadata && { providerMetadata }) };
}

class Assembly {
  readonly content: Content[] = [];
  readonly parts: StoredPart[] = [];
  warnings: Output['warnings'] = [];
  metadata: Output['response'] = {};
  end: Pick<Output, 'finishReason' | 'usage' | 'providerMetadata'> | undefined;
  /** The position in `content` of each text or reasoning block, by its type and id. */
  readonly #blocks = new Map<string, number>();

  /** Returns whether the part is a whole piece of content, such as a tool call. */
  add(part: Part): boolean {
    const last = this.parts.at(-1);
    switch (part.type) {
      case 'text-start':
      case 'reasoning-start':
      case 'text-end':
      case 'reasoning-end': {
        const block = this.content[this.#findBlock(part)]!;
        if (part.type === 'text-end' && part.citations) {
          Object.assign(block, { citations: part.citations });
        }
        this.parts.push(part);
        break;
      }
      case 'text-delta':
      case 'reasoning-delta': {
        const { delta, ...first } = part;
        const index = this.#findBlock(part);
        (this.content[index] as Block).text += delta;
        const continues = last?.type === 'deltas' && last.index === index;
        if (continues && (part.providerMetadata ?? last.first.providerMetadata) === undefined) {
          last.lengths.push(delta.length);
        } else {
          this.parts.push({ type: 'deltas', first, index, lengths: [delta.length] });
        }
        break;
      }
      case 'tool-input-delta':
        if (part.providerMetadata !== undefined) this.parts.push(part);
        else if (last?.type === 'input-deltas' && last.id === part.id) last.deltas.push(part.delta);
        else this.parts.push({ type: 'input-deltas', id: part.id, deltas: [part.delta] });
        break;
      case 'stream-start':
        this.warnings = part.warnings;
        this.parts.push({ ...part, warnings: [] });
        break;
      case 'response-metadata':
        this.metadata = { ...this.metadata, ...withoutType(part) };
        this.parts.push({ type: part.type });
        break;
      case 'finish':
        this.end = withoutType(part);
        break;
      case 'tool-input-start':
      case 'tool-input-end':
      case 'raw':
        this.parts.push(part);
        break;
      case 'error':
      case 'ping':
        break;
      default:
        this.parts.push({ type: 'content', index: this.content.push(part) - 1 });
        return true;
    }
    return false;
  }

  #findBlock(
    part: Extract<Part, { type: `${Block['type']}-${'start' | 'delta' | 'end'}` }>,
  ): number {
    const type = part.type.startsWith('text') ? 'text' : 'reasoning';
    let index = part.type.endsWith('start') ? undefined : this.#blocks.get(type + part.id);
    if (index === undefined) {
      this.#blocks.set(type + part.id, (index = this.content.push({ type, text: '' }) - 1));
    }
    if (part.providerMetadata !== undefined) {
      (this.content[index] as Block).providerMetadata = part.providerMetadata;
    }
    return index;
  }
}

/**
 * A provider's adapter finishes a stream whose connection has ended too, but then has no reason
 * from the provider.
 */
function isBrokenOff({
  finishReason: { unified, raw },
  usage,
}: Pick<Output, 'finishReason' | 'usage'>): boolean {
  return (
    raw === undefined &&
    (unified === 'error' || (unified === 'other' && usage.outputTokens.total === undefined))
  );
}

/**
 * The error of a stream as the SDK would report it. Providers send it as an error or as their own
 * JSON.
 */
function toError(error: unknown, model: string): Error {
  const { InvalidResponseDataError, StreamProviderError } = sdk();
  if (InvalidResponseDataError.isInstance(error) && error.data === undefined) {
    return brokenResponse(model);
  }
  if (error instanceof Error) return error;
  type Payload = Partial<ConstructorParameters<typeof StreamProviderError>[0]> & {
    error?: Payload;
    response?: Payload;
  };
  const outer = (error ?? {}) as Payload;
  const details = outer.response?.error ?? outer.error ?? outer;
  const { message = error, type, code, statusCode, data = error } = details;
  const isRetryable = isModelRetryable(details);
  const fields = { message: errorMessage(message), type, code, statusCode, isRetryable, data };
  // Early releases of `ai` 7 lack the class.
  return StreamProviderError === undefined
    ? Object.assign(new Error(fields.message), fields)
    : new StreamProviderError(fields);
}

/**
 * The chunks of the message's stream for a part of a response. Tool calls are written later, when
 * they are authorized, because only then has their input been validated.
 */
function toStreamChunks(part: Content): (string | object)[] {
  if (part.type === 'text') return [part.text];
  if (part.type === 'reasoning') return [{ type: 'reasoning-delta', delta: part.text }];
  if (part.type === 'source' && part.sourceType === 'url') {
    return [{ type: 'source-url', sourceId: part.id, url: part.url, title: part.title }];
  }
  return [];
}

function withoutType<T extends { type: string }>(part: T): Omit<T, 'type'> {
  const { type: _, ...fields } = part;
  return fields;
}
