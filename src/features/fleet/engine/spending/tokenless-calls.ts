/**
 * Estimates the cost of the AI SDK's calls that are not billed by tokens. The rates are above what
 * providers usually charge.
 */
import { hasListPrice, type ModelSource } from '../../../../platform/llm/model-prices.ts';

const SPEECH_USD_PER_CHAR = 0.0003;
const TRANSCRIPTION_USD_PER_MINUTE = 0.03;
/** For audio whose duration the provider does not report: 16 kbit/s, a low rate for speech. */
const AUDIO_BYTES_PER_SECOND = 2_000;
const RERANK_USD_PER_BATCH = 0.005;
const RERANK_BATCH_DOCUMENTS = 100;

/** The fields of the SDK's event at the end of such a call. */
export interface TokenlessCall {
  readonly operationId?: string;
  readonly text?: string;
  readonly durationInSeconds?: number | undefined;
  readonly audio?: { readonly byteLength?: number | undefined };
  readonly documents?: readonly unknown[];
}

const transcriptionUsd = ({ audio, durationInSeconds }: TokenlessCall): number =>
  ((durationInSeconds ?? (audio?.byteLength ?? 0) / AUDIO_BYTES_PER_SECOND) / 60) *
  TRANSCRIPTION_USD_PER_MINUTE;

const COSTS = new Map<string | undefined, (call: TokenlessCall) => number>([
  ['ai.generateSpeech', ({ text = '' }) => text.length * SPEECH_USD_PER_CHAR],
  ['ai.transcribe', transcriptionUsd],
  ['ai.streamTranscribe', transcriptionUsd],
  [
    'ai.rerank',
    ({ documents = [] }) =>
      Math.ceil(documents.length / RERANK_BATCH_DOCUMENTS) * RERANK_USD_PER_BATCH,
  ],
]);

export function isTokenless({ operationId }: TokenlessCall): boolean {
  return COSTS.has(operationId);
}

/** In US dollars. A local model is free. */
export function estimateTokenless(call: TokenlessCall, source: ModelSource): number {
  return hasListPrice(source) ? (COSTS.get(call.operationId)?.(call) ?? 0) : 0;
}
