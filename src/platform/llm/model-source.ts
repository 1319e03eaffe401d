/**
 * Reads a model's id, provider and endpoint from the model objects of both SDKs, to find its list
 * price.
 */
import type { ModelSource } from './list-prices.ts';

/** Only `modelId` and `provider` are public, so any other field may be missing. */
interface SdkModel {
  readonly modelId?: unknown;
  readonly provider?: unknown;
  readonly config?: { readonly baseURL?: unknown; readonly url?: (request: object) => unknown };
  readonly _model?: unknown;
  readonly _client?: { readonly baseURL?: unknown };
}

/** `given` is a model or its id. The result's `model` is empty if the object does not reveal it. */
export function modelSource(given: unknown): ModelSource {
  if (typeof given === 'string') return { model: given };
  const model = Object(given) as SdkModel;
  const { modelId, _model: responsesId, provider } = model;
  return {
    model: asText(modelId ?? responsesId) ?? '',
    provider: asText(provider),
    baseUrl: asText(endpoint(model)),
  };
}

function endpoint({ config, modelId, _client: client }: SdkModel): unknown {
  try {
    return client?.baseURL ?? config?.baseURL ?? config?.url?.({ path: '', modelId });
  } catch {
    // The provider lacks a setting, which its first request reports.
    return undefined;
  }
}

function asText(value: unknown): string | undefined {
  return typeof value === 'string' ? value : undefined;
}
