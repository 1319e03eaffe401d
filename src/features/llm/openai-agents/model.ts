/**
 * Wraps a model of the OpenAI Agents SDK so that each call is a durable step. The step streams from the provider, and stores the
 * response's items.
 */
import type { Model, ModelRequest, ModelResponse } from '@openai/agents';
import type { DurableCalls, ModelAttempt } from '../durable-calls.ts';
import { brokenResponse } from '../retries.ts';
import { sdk } from './sdk.ts';

type Response = Pick<ModelResponse, 'output' | 'responseId'> & { readonly usage: object };

/** The fields of a Chat Completions chunk and of a Responses event that are read here. */
interface RawEvent {
  readonly type?: string;
  readonly delta?: string;
  readonly choices?: readonly { readonly finish_reason?: string | null }[];
}

export function durableModel(calls: DurableCalls, model: Model, name: string): Model {
  const { Usage } = sdk();
  const durable: Model = {
    supportsPromptModelSelection: model.supportsPromptModelSelection === true,
    async getResponse(request) {
      const stored = await calls.model<Response>({
        model: name,
        prompt: [request.systemInstructions, request.input, request.tools],
        messages: [
          { role: 'system', content: request.systemInstructions ?? '' },
          ...(typeof request.input === 'string' ? [{ role: 'user', content: request.input }] : request.input),
        ],
        signal: request.signal,
        async run(attempt) {
          const attemptRequest = { ...request, signal: attempt.signal };
          const response: Response = await (calls.streams
            ? readStream(model, attemptRequest, attempt, name)
            : model.getResponse(attemptRequest));
          const { inputTokens, outputTokens, totalTokens, inputTokensDetails, outputTokensDetails } = new Usage(response.usage);
          const counts = { inputTokens, outputTokens, totalTokens };
          const usage = { ...counts, inputTokensDetails, outputTokensDetails };
          const output = JSON.parse(
            JSON.stringify({ output: response.output, responseId: response.responseId, usage }),
          ) as Response;
          return { output, usage: { ...counts, cachedInputTokens: inputTokensDetails[0]?.cached_tokens } };
        },
      });
      return { ...stored, usage: new Usage(stored.usage) };
    },
    getStreamedResponse() {
      throw new Error("a durable run streams to its message's stream, not to its result");
    },
  };
  const { turn } = calls;
  if (turn === undefined) return durable;
  return {
    ...durable,
    getResponse: (request) =>
      typeof request.input === 'string'
        ? durable.getResponse(request)
        : turn.callModel(request.input, (input) => durable.getResponse({ ...request, input })),
  };
}

async function readStream(model: Model, request: ModelRequest, attempt: ModelAttempt, name: string): Promise<Response> {
  let response: Response | undefined;
  // Whether a Chat Completions chunk had a finish reason; undefined for other APIs. The SDK reports a response as done even if
  // the stream was cut off, so a missing finish reason is the only sign of that.
  let isFinished: boolean | undefined;
  for await (const event of model.getStreamedResponse(request)) {
    if (event.type === 'output_text_delta') await attempt.write(event.delta);
    if (event.type === 'response_done') {
      const { id, output, usage } = event.response;
      response = { responseId: id, output, usage };
    }
    if (event.type !== 'model') continue;
    const { type, delta, choices } = (event.event ?? {}) as RawEvent;
    if (choices !== undefined) isFinished ||= choices.some((choice) => typeof choice.finish_reason === 'string');
    if (type === 'response.reasoning_summary_text.delta') await attempt.write({ type: 'reasoning-delta', delta });
  }
  attempt.signal.throwIfAborted();
  if (response === undefined || isFinished === false) throw brokenResponse(name);
  return response;
}
