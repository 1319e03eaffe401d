/**
 * What remains of a turn that a guardrail has ended: a notice for the page, and a note for the
 * model's history.
 */
import type { AgentContext } from '../../engine/definition/context.ts';
import type { GuardrailRefusal } from '../refusal.ts';
import { REFUSAL_PART, type UiChunk } from './ui-chunks.ts';

/** The result of a refused turn, and the text that its page shows. */
export const REFUSED_TEXT = 'This request was refused.';

/**
 * Tells the turn's readers that it was refused. They drop its last model step, which the guardrail
 * has blocked.
 */
export function publishRefusal(ctx: AgentContext, { stage, guardrail }: GuardrailRefusal): void {
  void ctx.write({ type: REFUSAL_PART, data: { stage, guardrail } });
  void ctx.write(REFUSED_TEXT);
  ctx.setAttributes({ refused: stage });
}

/**
 * Removes what no guardrail has judged from the stream of a turn that was stopped or has failed.
 * The text of a guarded model step is not in the stream, but the arguments of its tool calls are,
 * and those of the last step may be the answer.
 */
export function withoutUnjudged<E extends { readonly data: unknown }>(events: readonly E[]): E[] {
  const from = events.findLastIndex(
    ({ data }) =>
      (data as UiChunk | null)?.type === 'start-step' && (data as UiChunk).isGuarded === true,
  );
  return events.map((event, i) => {
    const chunk = event.data as UiChunk | null;
    const isUnjudged = from >= 0 && i > from && chunk?.type === 'tool-input-available';
    return isUnjudged ? { ...event, data: { ...chunk, input: { withheld: true } } } : event;
  });
}

/**
 * What later prompts have in place of the blocked answer. It names the tools that were called, so
 * that the model does not repeat them, but has none of their arguments or outputs.
 */
export function refusalNote(calledTools: readonly string[]): string {
  return [
    ...calledTools.map((name) => `[The tool ${name} was called.]`),
    '[This answer was withheld.]',
  ].join('\n');
}
