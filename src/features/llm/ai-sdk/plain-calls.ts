/**
 * Counts the model calls that a tool makes without `durable`, such as those of a sub-agent. The SDK reports them to a telemetry
 * integration, which is registered when the first tool runs.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import { tokensSpentInStep } from '../../flow/step-runner.ts';
import { aiUsage, type ModelUsage } from '../../flow/usage.ts';
import type { DurableCalls } from '../durable-calls.ts';
import { sdk } from './sdk.ts';

interface ObservedCall {
  readonly modelId: string;
  readonly provider: string;
  readonly usage: ModelUsage;
}

const observed = new AsyncLocalStorage<ObservedCall[]>();
const observe = ({ modelId, provider, usage }: ObservedCall): void =>
  void observed.getStore()?.push({ modelId, provider, usage });
let isRegistered = false;

/** Runs a tool inside its step, and then charges the calls that neither `durable` nor the tool itself has reported. */
export async function countPlainCalls(calls: DurableCalls, tool: () => unknown): Promise<unknown> {
  if (!isRegistered)
    sdk().registerTelemetry({
      onLanguageModelCallEnd: observe,
      onObjectStepEnd: observe,
      onEmbedEnd: (event) => observe({ ...event, usage: { inputTokens: event.usage.tokens || 0 } }),
    });
  isRegistered = true;
  const seen: ObservedCall[] = [];
  try {
    return await observed.run(seen, tool);
  } finally {
    let reported = tokensSpentInStep();
    for (const { modelId, provider, usage } of seen) {
      const { tokens } = aiUsage({ inputTokens: 0, ...usage });
      if (tokens > reported) calls.charge(modelId, provider, usage);
      else reported -= tokens;
    }
  }
}
