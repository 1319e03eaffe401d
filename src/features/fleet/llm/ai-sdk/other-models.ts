/** Wraps the AI SDK's embedding and image models so that each call is a durable step. */
import type { EmbeddingModel, ImageModel } from 'ai';
import { DURABLE_PROVIDER } from '../../engine/spending/ai-sdk-calls.ts';
import type { DurableCalls } from '../durable-calls.ts';
import { expectDurableCall } from '../tool-usage.ts';
import { defaultProvider, storedMetadata } from './model.ts';
import { sdk } from '../../../../platform/llm/ai-sdk.ts';
import { modelSource } from '../../../../platform/llm/model-source.ts';

/** A step stores at most 16 MiB. That holds this many vectors of 4,096 numbers. */
const EMBEDDINGS_PER_STEP_MAX = 128;

export function durableEmbeddingModel(calls: DurableCalls, given: EmbeddingModel): EmbeddingModel {
  const embedder = typeof given === 'string' ? defaultProvider().embeddingModel(given) : given;
  return sdk().wrapEmbeddingModel({
    model: embedder as never,
    providerId: embedder.provider + DURABLE_PROVIDER,
    middleware: {
      overrideMaxEmbeddingsPerCall: async ({ model }) =>
        Math.min((await model.maxEmbeddingsPerCall) ?? Infinity, EMBEDDINGS_PER_STEP_MAX),
      async wrapEmbed({ model, params }) {
        const stored = await calls.model({
          kind: 'embedding',
          model: model.modelId,
          provider: model.provider,
          baseUrl: modelSource(model).baseUrl,
          prompt: params.values,
          maxOutputTokens: 0,
          messages: [],
          signal: params.abortSignal,
          async run({ signal }) {
            const { response, ...output } = await model.doEmbed({ ...params, abortSignal: signal });
            // A provider that reports no usage gives NaN.
            return {
              output: { ...output, response: storedMetadata(response) },
              usage: { inputTokens: output.usage?.tokens || 0 },
            };
          },
        });
        expectDurableCall(model.modelId, { inputTokens: stored.usage?.tokens || 0 });
        return stored;
      },
    },
  });
}

export function durableImageModel(
  calls: DurableCalls,
  model: ImageModel,
  pricePerImage: number | undefined,
): ImageModel {
  return sdk().wrapImageModel({
    model: model as never,
    middleware: {
      wrapGenerate: ({ model: inner, params }) =>
        calls.model({
          kind: 'image',
          pricePerImage,
          model: inner.modelId,
          provider: inner.provider,
          prompt: params.prompt ?? '',
          imageCount: params.n,
          messages: [],
          signal: params.abortSignal,
          async run({ signal }) {
            const output = await inner.doGenerate({ ...params, abortSignal: signal });
            const usage = { inputTokens: 0, ...output.usage };
            return {
              output: { ...output, response: storedMetadata(output.response) },
              usage,
              images: output.images.length,
            };
          },
        }),
    },
  });
}
