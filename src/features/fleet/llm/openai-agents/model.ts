/**
 * Wraps a model of the OpenAI Agents SDK so that each call is a durable step. The step streams from
 * the provider, and stores the response. Inside another step, the call is only counted.
 */
import { deflateRawSync, inflateRawSync } from 'node:zlib';
import type { Model, ModelRequest, ModelResponse, StreamEvent } from '@openai/agents';
import { NonDeterminismError } from '../../../../core/kernel/index.ts';
import type { Step } from '../../engine/definition/context.ts';
import { runningStep } from '../../engine/operations/step-runner.ts';
import type { ModelUsage } from '../../engine/definition/usage.ts';
import type { ModelAttempt } from '../durable-calls.ts';
import { brokenResponse } from '../retries.ts';
import { withoutStandIns } from './changed-tools.ts';
import { plainRun } from './nested-runs.ts';
import type { RunScope } from './scope.ts';
import { sdk } from './sdk.ts';
import { agentsUsage } from '../../engine/spending/openai-agents-calls.ts';
import { modelSource } from '../../../../platform/llm/model-source.ts';

type Response = Omit<ModelResponse, 'usage'> & { readonly usage: object };

interface StoredResponse extends Response {
  /**
   * The events of a streamed run, as compressed JSON. Uncompressed, they take hundreds of bytes for
   * each token.
   */
  readonly events?: string;
  /** The part of the message's stream that has the response's text. */
  readonly part?: number | undefined;
  /** The provider's conversation to which the call has added. */
  readonly conversationId?: string | undefined;
}

/** The fields of a Chat Completions chunk and of a Responses event that are read here. */
interface RawEvent {
  readonly type?: string;
  readonly delta?: string;
  readonly usage?: unknown;
  readonly choices?: readonly { readonly finish_reason?: string | null }[];
  readonly response?: { readonly error?: { readonly code?: string } | null };
}

export interface NamedModel {
  readonly model: Model;
  readonly name: string;
}

const PROVIDER_HISTORY = {
  role: 'system',
  content: [
    {
      type: 'omitted',
      text: 'The provider added the earlier messages that it keeps. They are not recorded.',
    },
  ],
};

const detached = new WeakSet<object>();
/** The usage in a Chat Completions stream. It may have the cost, which the SDK drops. */
const streamedUsage = new WeakMap<ModelAttempt, unknown>();

/** `before` is awaited before each call. */
export function durableModel(
  scope: RunScope,
  named: NamedModel,
  before: () => Promise<unknown> | undefined,
): Model {
  const call = (asked: ModelRequest, isStreamed: boolean): Promise<StoredResponse> => {
    const request = withoutStandIns(asked);
    // A chat may compact the prompts of its own agents, but not those of sub-agents.
    const turn = scope.calls === scope.outerCalls ? scope.calls.turn : undefined;
    if (turn === undefined || typeof request.input === 'string') return send(request, isStreamed);
    return turn.callModel(request.input, (input) => send({ ...request, input }, isStreamed));
  };
  const send = async (request: ModelRequest, isStreamed: boolean): Promise<StoredResponse> => {
    const { conversationId } = request;
    const pending = before();
    if (pending !== undefined) await pending;
    const run = async (attempt: ModelAttempt): Promise<StoredResponse> => {
      // Skein retries the step, so the `openai` client must not retry too.
      const own = { ...detach(request, { runnerManagedRetry: true }), signal: attempt.signal };
      const events: StreamEvent[] = [];
      const response = await (isStreamed || scope.calls.streams
        ? readStream(named, own, attempt, isStreamed ? (event) => events.push(event) : undefined)
        : named.model.getResponse(own));
      const packed = isStreamed
        ? { events: deflateRawSync(serialize(events, request)).toString('base64') }
        : {};
      const usage = new (sdk().Usage)(response.usage);
      return {
        ...(JSON.parse(serialize({ ...response, usage }, request)) as Response),
        ...packed,
        part: runningStep()!.at,
        conversationId,
      };
    };
    try {
      const stored = await callModel(scope, named, request, undefined, run);
      if (stored.conversationId !== undefined && stored.conversationId !== conversationId) {
        throw scope.calls.failMessage(changedConversation());
      }
      scope.answerPart = stored.part;
      scope.modelFailure = undefined;
      return stored;
    } catch (error) {
      scope.modelFailure = { error };
      throw error;
    }
  };
  return {
    supportsPromptModelSelection: named.model.supportsPromptModelSelection === true,
    // Stops `modelSettings.retry` from repeating a step that has used up its attempts.
    getRetryAdvice: () => ({
      suggested: false,
      replaySafety: 'unsafe',
      reason: 'Skein retries the call',
    }),
    async getResponse(request) {
      const {
        events: _events,
        part: _part,
        conversationId: _id,
        usage,
        providerData,
        ...response
      } = await call(request, false);
      const restored = providerData && {
        providerData: parse(JSON.stringify(providerData), request) as typeof providerData,
      };
      return { ...response, ...restored, usage: new (sdk().Usage)(usage) };
    },
    async *getStreamedResponse(request) {
      const { events, responseId: id = '', output, usage } = await call(request, true);
      // A step has no events if it was stored before the handler asked for a streamed result.
      if (events === undefined) {
        yield { type: 'response_done', response: { id, output, usage } } as StreamEvent;
      } else {
        yield* parse(
          inflateRawSync(Buffer.from(events, 'base64')).toString(),
          request,
        ) as StreamEvent[];
      }
    },
  };
}

/**
 * A model whose calls count against the budgets of the running step, and are otherwise unchanged.
 */
export function countedModel(scope: RunScope, named: NamedModel, step: Step): Model {
  const { model } = named;
  const own = (request: ModelRequest, { signal }: ModelAttempt): ModelRequest => ({
    ...detach(request),
    signal,
  });
  return {
    supportsPromptModelSelection: model.supportsPromptModelSelection === true,
    getRetryAdvice: (args) => model.getRetryAdvice?.(args),
    getResponse: (request) =>
      callModel(scope, named, request, step, (attempt) => model.getResponse(own(request, attempt))),
    getStreamedResponse(request) {
      let isCancelled = false;
      return new ReadableStream<StreamEvent>({
        async pull(events) {
          const forward = (event: StreamEvent): unknown => isCancelled || events.enqueue(event);
          await callModel(scope, named, request, step, (attempt) =>
            readStream(named, own(request, attempt), attempt, forward),
          );
          if (!isCancelled) events.close();
        },
        cancel: () => void (isCancelled = true),
      });
    },
  };
}

function callModel<T extends Response>(
  { calls }: RunScope,
  { name, model }: NamedModel,
  request: ModelRequest,
  step: Step | undefined,
  run: (attempt: ModelAttempt) => Promise<T>,
): Promise<T> {
  return calls.model<T>({
    model: name,
    baseUrl: modelSource(model).baseUrl,
    prompt: [request.systemInstructions, request.input, request.tools],
    maxOutputTokens: request.modelSettings.maxTokens,
    providerSettings: [
      request.prompt,
      request.conversationId,
      request.previousResponseId,
      request.modelSettings.providerData,
    ],
    messages: [
      { role: 'system', content: request.systemInstructions ?? '' },
      ...((request.conversationId ?? request.previousResponseId) === undefined
        ? []
        : [PROVIDER_HISTORY]),
      ...(typeof request.input === 'string'
        ? [{ role: 'user', content: request.input }]
        : request.input),
    ],
    signal: request.signal,
    step,
    async run(attempt) {
      try {
        const output = await run(attempt);
        const raw: unknown = streamedUsage.get(attempt) ?? output.providerData?.['usage'];
        return { output, usage: { ...toModelUsage(output.usage), raw } };
      } catch (error) {
        const usage = await findFailureUsage(error);
        if (usage.totalTokens! > 0) attempt.report(usage);
        throw request.signal?.reason instanceof sdk().ModelTimeoutError
          ? request.signal.reason
          : error;
      }
    },
  });
}

/** Later calls would go to a conversation that lacks the stored ones. */
function changedConversation(): Error {
  const problem =
    'a stored model call belongs to another conversationId than in this replay; create the conversation in ctx.step';
  return new NonDeterminismError(`NonDeterminismError: ${problem}`);
}

async function readStream(
  { model, name }: NamedModel,
  request: ModelRequest,
  attempt: ModelAttempt,
  onEvent: ((event: StreamEvent) => unknown) | undefined,
): Promise<Response> {
  let response: Response | undefined;
  let outcome: RawEvent['response'];
  // Whether a Chat Completions chunk had a finish reason; undefined for other APIs. The SDK reports
  // a response as done even if the stream was cut off, so a missing finish reason is the only sign
  // of that.
  let isFinished: boolean | undefined;
  try {
    for await (const event of model.getStreamedResponse(request)) {
      onEvent?.(event);
      attempt.received();
      if (event.type === 'output_text_delta') await attempt.write(event.delta);
      if (event.type === 'response_done') {
        const { id, ...fields } = event.response;
        response = { responseId: id, ...fields };
      }
      if (event.type !== 'model') continue;
      const { type, delta, choices, response: snapshot, usage } = (event.event ?? {}) as RawEvent;
      outcome = snapshot ?? outcome;
      if (usage != null) streamedUsage.set(attempt, usage);
      if (choices !== undefined) {
        isFinished ||= choices.some((choice) => typeof choice.finish_reason === 'string');
      }
      if (type === 'response.reasoning_summary_text.delta') {
        await attempt.write({ type: 'reasoning-delta', delta });
      }
      if (type === 'response.function_call_arguments.delta') attempt.received(delta?.length);
    }
  } catch (error) {
    // The SDK's error for a failed response lacks the provider's code, which tells an outage from a
    // bad request.
    const code = outcome?.error?.code;
    throw code !== undefined && error instanceof Error ? Object.assign(error, { code }) : error;
  }
  attempt.signal.throwIfAborted();
  if (response === undefined || isFinished === false) throw brokenResponse(name);
  // Without streaming, `providerData` is the whole response of the Responses API.
  return outcome === undefined ? response : { ...response, providerData: outcome };
}

export function toModelUsage(reported: object): ModelUsage {
  return agentsUsage(new (sdk().Usage)(reported));
}

/**
 * A copy of the request whose failure is not reported to the SDK's run. The model then attaches its
 * usage to the error.
 */
function detach(request: ModelRequest, internal: object = {}): ModelRequest {
  const own = { ...(Reflect.get(request, '_internal') as object), ...internal };
  detached.add(own);
  return { ...request, _internal: own } as ModelRequest;
}

/** Whether the request, or the one that it is a copy of, comes from one of these wrappers. */
export function isCounted(request: ModelRequest): boolean {
  return detached.has(Reflect.get(request, '_internal') as object);
}

/**
 * The usage that a model has attached to its error. The SDK reveals it only by adding it to a run
 * that fails with that error.
 */
async function findFailureUsage(error: unknown): Promise<ModelUsage> {
  const { Agent, AgentsError, RunContext, Runner } = sdk();
  const context = new RunContext<unknown>();
  if (error instanceof AgentsError) {
    const model = { getResponse: () => Promise.reject(error) } as unknown as Model;
    await plainRun(new Runner({ tracingDisabled: true }), new Agent({ name: 'usage', model }), '', {
      context,
    }).catch(() => {});
    delete error.state;
  }
  return toModelUsage(context.usage);
}

/**
 * A response repeats the instructions. They are not stored, so that `recordPrompts: false` keeps
 * them out of the journal.
 */
function serialize(value: unknown, { systemInstructions }: ModelRequest): string {
  return JSON.stringify(value, (key, field: unknown) =>
    key === 'instructions' && typeof field === 'string' && field === systemInstructions
      ? true
      : field,
  );
}

function parse(text: string, { systemInstructions }: ModelRequest): unknown {
  return JSON.parse(text, (key, field: unknown) =>
    key === 'instructions' && field === true ? systemInstructions : field,
  );
}
