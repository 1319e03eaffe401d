/**
 * Counts the model calls that a tool makes without `durable`, such as those of a sub-agent, or warns of them. The SDK reports them
 * to a telemetry integration, which is registered when the first tool runs.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import { runningStep, tokensSpentInStep } from '../../flow/step-runner.ts';
import { aiUsage, type ModelUsage } from '../../flow/usage.ts';
import { type DurableCalls, warnOnce } from '../durable-calls.ts';
import { sdk } from './sdk.ts';

interface ObservedCall {
  readonly modelId: string;
  readonly provider: string;
  readonly usage: ModelUsage;
}

interface Observer {
  readonly onCall: (call: ObservedCall) => void;
  readonly onDurableCall?: () => void;
}

/** The SDK's functions whose cost it reports to no integration. */
const UNSEEN_CALL = /\b(?:experimental_)?(?:generateImage|generateSpeech|generateVideo)\b/;

const observers = new AsyncLocalStorage<Observer>();
let isRegistered = false;

function observing(observer: Observer, tool: () => Promise<unknown>): Promise<unknown> {
  if (!isRegistered) {
    const observe = ({ modelId, provider, usage }: ObservedCall): void =>
      observers.getStore()?.onCall({ modelId, provider, usage });
    sdk().registerTelemetry({
      onLanguageModelCallEnd: observe,
      onObjectStepEnd: observe,
      onEmbedEnd: (event) => observe({ ...event, usage: { inputTokens: event.usage.tokens || 0 } }),
    });
  }
  isRegistered = true;
  return observers.run(observer, tool);
}

/** Runs a tool inside its step, and then charges the calls that neither `durable` nor the tool itself has reported. */
export async function countPlainCalls(calls: DurableCalls, tool: () => Promise<unknown>): Promise<unknown> {
  const seen: ObservedCall[] = [];
  try {
    return await observing({ onCall: (call) => void seen.push(call) }, tool);
  } finally {
    let reported = tokensSpentInStep();
    for (const { modelId, provider, usage } of seen) {
      const { tokens } = aiUsage({ inputTokens: 0, ...usage });
      if (tokens > reported) calls.charge(modelId, provider, usage);
      else reported -= tokens;
    }
  }
}

/**
 * Runs a tool that is no step, and warns of its plain calls. They cannot be charged: a replay skips `ctx.spend` outside steps by
 * its position, and a step that the tool has started may report the cost itself.
 */
export function warnOfPlainCalls(name: string, tool: () => Promise<unknown>): Promise<unknown> {
  let durableCalls = 0;
  const warn = (modelId: string, problem: string): void =>
    warnOnce(`the tool ${name} calls the model ${modelId} without durable, so ${problem}`);
  const stepChecks: (() => void)[] = [];
  const onCall = ({ modelId }: ObservedCall): void => {
    if (runningStep() !== undefined)
      stepChecks.push(
        AsyncLocalStorage.bind(() => {
          if (tokensSpentInStep() === 0) warn(modelId, 'budgets do not count the call; report it with ctx.spend in its step');
        }),
      );
    else if (durableCalls > 0) durableCalls -= 1;
    else warn(modelId, 'budgets do not count the call, and each replay repeats it; pass its settings through durable');
  };
  const result = observing({ onCall, onDurableCall: () => void (durableCalls += 1) }, tool);
  const check = (): void => stepChecks.forEach((one) => one());
  result.then(check, check);
  return result;
}

/** Notes that the SDK is going to report a call which `durable` has counted. */
export function expectDurableCall(): void {
  observers.getStore()?.onDurableCall?.();
}

/** A lint rule for the calls that cannot be observed. It sees only the source of `execute` itself. */
export function warnOfUnseenCalls(name: string, execute: (...args: never[]) => unknown): void {
  const source = String(execute);
  const call = UNSEEN_CALL.exec(source)?.[0];
  if (call === undefined || /\b(?:durable|spend)\b/.test(source)) return;
  warnOnce(`the tool ${name} uses ${call}, which budgets count only through durable (for images) or ctx.spend`);
}
