/**
 * Keeps a chat's answer off its stream until the guardrails have passed it, because a page cannot
 * forget what it has shown.
 */
import type { RunConfig, RunItem } from '@openai/agents';
import type { TurnHooks } from '../chat/turn-hooks.ts';
import type { DurableContext } from '../durable-calls.ts';
import type { AnyAgent } from './scope.ts';

/** Whether a guardrail can still block an answer after the model has begun it. */
export function guardrailMayBlock(root: AnyAgent, runner: Partial<RunConfig> = {}): boolean {
  const agents = new Set([root]);
  for (const { handoffs } of agents) {
    for (const one of handoffs) agents.add('onInvokeHandoff' in one ? one.agent : one);
  }
  return (
    [runner, root].some(({ inputGuardrails = [] }) =>
      inputGuardrails.some(({ runInParallel }) => runInParallel !== false),
    ) || [runner, ...agents].some(({ outputGuardrails = [] }) => outputGuardrails.length > 0)
  );
}

/**
 * For a run that the application starts inside a turn, and in which the turn takes no other part.
 */
const NO_HOOKS: TurnHooks = {
  rewrite: (chunk) => [chunk],
  startTool: () => undefined,
  callModel: (prompt, send) => send(prompt),
  describePrompt: () => undefined,
};

export function withoutText(hooks: TurnHooks = NO_HOOKS): TurnHooks {
  return {
    ...hooks,
    holdsText: true,
    rewrite(chunk) {
      if (typeof chunk === 'string' || chunk.type === 'reasoning-delta') return [];
      return hooks.rewrite(chunk.type === 'start-step' ? { ...chunk, isGuarded: true } : chunk);
    },
  };
}

/** Writes the text of a run that has passed its guardrails. */
export function writeHeldText(ctx: DurableContext, items: readonly RunItem[]): void {
  const texts = items.flatMap(
    (item) => (item.type === 'message_output_item' && item.content) || [],
  );
  if (texts.length > 0) void ctx.write(texts.join('\n\n'));
}
