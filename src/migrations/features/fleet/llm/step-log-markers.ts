/**
 * Tells whether a message began under a release whose LLM adapters stored less: 0.3.0 or 0.4.0.
 * Each change of the step log has a marker of `ctx.patched`. A message that has passed the place of
 * a change without it continues as it began, so that its steps keep their positions and idempotency
 * keys.
 */
import type { AgentContext } from '../../../../features/fleet/engine/definition/context.ts';

const MARKERS = {
  // Since 0.4.0.
  /**
   * Before it, guardrails, hooks and handoffs stored nothing, and every tool call interrupted the
   * SDK's run.
   */
  guardrailSteps: 'skein: guardrails are steps',
  /** Before it, a chat wrote its text although a guardrail could still block it. */
  heldText: 'held text',
  heldNestedText: 'skein: nested text is held',
  /** Before it, a message could complete although its streamed call had failed. */
  requiredAnswers: 'skein: streams need an answer',
  /** Before it, `toolSteps` could name an unknown tool. */
  checkedToolSteps: 'skein: toolSteps are checked',

  // Since 0.5.0.
  handoffSteps: 'skein: handoffs are steps',
  /** Before it, the steps of a chat's settings function were stored in the order of all others. */
  unorderedSettings: 'skein: settings are unordered',
  storedDenials: 'skein: denials are stored',
  /** Before it, a tool that is no step stored no result. */
  storedToolResults: 'skein: tool results are stored',
} as const;

/**
 * Whether the message has passed this point without the change. Otherwise it stores the marker, so
 * call it outside a step.
 */
export function predates(
  ctx: Pick<AgentContext, 'patched'>,
  change: keyof typeof MARKERS,
): boolean {
  return !ctx.patched(MARKERS[change]);
}
