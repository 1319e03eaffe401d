/**
 * Observes the AI SDK's calls through a global telemetry integration, which works without loading
 * the SDK.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import type { Telemetry, wrapLanguageModel } from 'ai';
import type { CallUsage } from '../definition/usage.ts';
import { currentScope } from '../operations/step-runner.ts';
import {
  callKey,
  checkPlainCall,
  currentObserver,
  isBilled,
  type ObservedCalls,
  type OpenCall,
  plainCallObserver,
} from './observed-calls.ts';
import { isTokenless, type TokenlessCall } from './tokenless-calls.ts';

interface CallEvent {
  readonly callId: string;
  readonly modelId?: string;
  readonly provider?: string;
  readonly maxOutputTokens?: number | undefined;
  readonly usage?: CallUsage | undefined;
  readonly providerMetadata?: unknown;
  readonly finishReason?: string;
}

type Streamed = Awaited<ReturnType<ReturnType<typeof wrapLanguageModel>['doStream']>>;
type StreamPart = Streamed['stream'] extends ReadableStream<infer Part> ? Part : never;
type FinishPart = Extract<StreamPart, { type: 'finish' }>;

/**
 * Ends the `provider` of a model from `durable`. The SDK's events have nothing else that tells it
 * from the model that it wraps.
 */
export const DURABLE_PROVIDER = '.durable';

/**
 * Inside a language model's call: the usage of the calls that the model or its middleware has made.
 */
const innerUsage = new AsyncLocalStorage<Set<string>>();

const executeLanguageModelCall: NonNullable<Telemetry['executeLanguageModelCall']> = async ({
  execute,
  ...event
}) => {
  const inner = new Set<string>();
  const call = await start(event, [event.instructions, event.messages, event.tools], inner);
  try {
    const result = await innerUsage.run(inner, execute);
    const { stream } = result as { readonly stream?: ReadableStream<StreamPart> };
    if (stream === undefined || call === undefined || currentScope()?.budget === undefined) {
      return result;
    }
    return { ...result, stream: readAhead(stream, call) };
  } catch (error) {
    call?.fail(isBilled(error));
    throw error;
  }
};

const HOOKS: Telemetry = {
  executeLanguageModelCall,
  onStart: checkTokenless,
  experimental_onStreamTranscriptionStart: checkTokenless,
  experimental_onStreamTranscriptionEnd: endTokenless,
  onLanguageModelCallEnd: end,
  onObjectStepStart: (event) => startOrBlock(event, event.promptMessages),
  onObjectStepEnd: end,
  onEmbedStart: (event) =>
    startOrBlock({ ...event, callId: batchId(event), maxOutputTokens: 0 }, event.values),
  onEmbedEnd: (event) =>
    end({ ...event, callId: batchId(event), usage: { inputTokens: event.usage.tokens || 0 } }),
  experimental_onDecisionModelCallStart: (event) => startOrBlock(event, event),
  experimental_onDecisionModelCallEnd: end,
  onAbort: ({ callId }) => fail(callId, true),
  onError(event) {
    const { callId = '', error } = Object(event) as {
      readonly callId?: string;
      readonly error?: unknown;
    };
    fail(callId, isBilled(error));
  },
  onEnd(event) {
    endTokenless(event);
    fail((event as CallEvent).callId, true);
  },
};

/**
 * The SDK reads the hooks when a call begins. A call that is not observed finds none, and so is
 * unaffected.
 */
const INTEGRATION = new Proxy(HOOKS, {
  get: (hooks, name) => plainCallObserver() && (Reflect.get(hooks, name) as unknown),
});

export function observeAiSdk(): void {
  const integrations = (globalThis.AI_SDK_TELEMETRY_INTEGRATIONS ??= []);
  if (!integrations.includes(INTEGRATION)) integrations.push(INTEGRATION);
}

/** Converts the usage that a provider returns. */
export function toModelUsage(
  { inputTokens: input, outputTokens, raw }: FinishPart['usage'],
  providerMetadata?: unknown,
): CallUsage {
  const inputTokenDetails = {
    cacheReadTokens: input.cacheRead,
    cacheWriteTokens: input.cacheWrite,
  };
  return {
    inputTokens: input.total,
    outputTokens: outputTokens.total,
    inputTokenDetails,
    raw,
    providerMetadata,
  };
}

async function start(
  event: CallEvent,
  prompt: unknown,
  inner?: ReadonlySet<string>,
): Promise<OpenCall | undefined> {
  const { callId, modelId: model = '', maxOutputTokens } = event;
  const { observer, provider, isDurable } = findObserver(event);
  if (observer === undefined) return undefined;
  if (!isDurable) checkPlainCall(model);
  // The SDK does not report an attempt that it retries.
  observer.open.get(callId)?.fail(false);
  const outer = innerUsage.getStore();
  const call = await observer.start(
    { model, provider, prompt, maxOutputTokens },
    outer !== undefined,
  );
  observer.open.set(callId, {
    fail: call.fail,
    end(usage) {
      const key = callKey('', usage);
      outer?.add(key);
      // A model that only forwards to another one reports the same usage again.
      if (inner?.has(key) === true) call.fail(false);
      else call.end(usage);
    },
  });
  return observer.open.get(callId);
}

/**
 * Settles the call when the provider has finished, because the step may read this stream only after
 * a call that waits for it.
 */
function readAhead(stream: ReadableStream<StreamPart>, call: OpenCall): ReadableStream<StreamPart> {
  const transform = (
    part: StreamPart,
    output: TransformStreamDefaultController<StreamPart>,
  ): void => {
    if (part.type === 'finish' && part.usage?.inputTokens?.total) {
      call.end(toModelUsage(part.usage, part.providerMetadata));
    }
    output.enqueue(part);
  };
  return stream.pipeThrough(
    new TransformStream({ transform }, undefined, { highWaterMark: Infinity }),
  );
}

/**
 * The SDK ignores a hook's error. If the call is refused, or its step is given up while it waits,
 * only blocking prevents it.
 */
async function startOrBlock(event: CallEvent, prompt: unknown): Promise<void> {
  await start(event, prompt).catch(() => new Promise(() => {}));
}

async function checkTokenless(event: object): Promise<void> {
  try {
    if (isTokenless(event)) checkPlainCall((event as CallEvent).modelId ?? '');
  } catch {
    await new Promise(() => {});
  }
}

function endTokenless(event: object): void {
  const call = event as CallEvent & TokenlessCall;
  if (isTokenless(call)) {
    plainCallObserver()?.observeTokenless(
      { model: call.modelId ?? '', provider: call.provider },
      call,
    );
  }
}

function findObserver({ provider }: CallEvent): {
  readonly observer: ObservedCalls | undefined;
  readonly provider: string | undefined;
  readonly isDurable: boolean;
} {
  if (provider?.endsWith(DURABLE_PROVIDER) !== true) {
    return { observer: plainCallObserver(), provider, isDurable: false };
  }
  return {
    observer: currentObserver(),
    provider: provider.slice(0, -DURABLE_PROVIDER.length),
    isDurable: true,
  };
}

function end(event: CallEvent): void {
  const { callId, modelId: model = '', usage, providerMetadata, finishReason } = event;
  const { observer, provider } = findObserver(event);
  const call = observer?.open.get(callId);
  observer?.open.delete(callId);
  if (call === undefined) observer?.observe({ model, provider }, { ...usage, providerMetadata });
  else if (finishReason === 'error' && !usage?.inputTokens) call.fail(true);
  else call.end({ ...usage, providerMetadata });
}

/** Ends what is still open of an SDK function's call. */
function fail(callId: string, wasBilled: boolean): void {
  for (const [id, call] of plainCallObserver()?.open ?? []) {
    if (id === callId || id.startsWith(`${callId} `)) call.fail(wasBilled);
  }
}

/** Identifies a batch of an embedding call across retries, which the SDK's own id does not. */
function batchId({
  callId,
  values,
}: {
  readonly callId: string;
  readonly values: readonly unknown[];
}): string {
  return `${callId} ${JSON.stringify(values)}`;
}
