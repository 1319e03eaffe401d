/** Keeps a chat's answer off its stream until the guardrails have passed it, because a page cannot forget what it has shown. */
import type { RunConfig } from '@openai/agents';
import type { TurnHooks } from '../chat/turn-hooks.ts';
import type { AnyAgent } from './scope.ts';

/** Whether a guardrail can still block an answer after the model has begun it. */
export function holdsText(root: AnyAgent, runner: Partial<RunConfig> = {}): boolean {
  const agents = new Set([root]);
  for (const { handoffs } of agents) for (const one of handoffs) agents.add('onInvokeHandoff' in one ? one.agent : one);
  return (
    [runner, root].some(({ inputGuardrails = [] }) => inputGuardrails.some(({ runInParallel }) => runInParallel !== false)) ||
    [runner, ...agents].some(({ outputGuardrails = [] }) => outputGuardrails.length > 0)
  );
}

export function withoutText(hooks: TurnHooks): TurnHooks {
  return {
    ...hooks,
    rewrite: (chunk) => (typeof chunk === 'string' || chunk.type === 'reasoning-delta' ? [] : hooks.rewrite(chunk)),
  };
}
