/** Connects an extraction to the memory of a handler, for `learnFacts` and for chats. */
import type { memory } from '../../../../core/contracts/index.ts';
import type { AgentContext, Step } from '../../engine/definition/context.ts';
import type { ExtractedFacts, KnownFact } from '../../../../platform/llm/extract-facts.ts';
import { userMemory } from '../../engine/execution/context-services.ts';

/**
 * Describes a memory that was recalled for a user. A common one gets no id, so the model cannot
 * name it.
 */
export function knownToUser({
  id,
  scope,
  text,
  subject,
  relation,
  object,
}: memory.EngramRecord): KnownFact {
  const fact = { text, subject, relation, object };
  return scope.startsWith('instance/~user/')
    ? { ...fact, id, isInOtherScope: scope.includes('/agent/') }
    : fact;
}

/**
 * Erases what the message's user has asked to forget, learns the new facts, and returns those.
 * Attributes show the invalid ones.
 */
export async function storeFacts(
  ctx: Pick<AgentContext, 'message' | 'runtime' | 'step' | 'learn' | 'setAttributes'>,
  { facts, forget, rejected }: ExtractedFacts,
): Promise<readonly memory.LearnRequest[]> {
  const own = userMemory(ctx);
  let learned = facts;
  if (forget !== null && own !== undefined) {
    // The step stores the facts, because a replay cannot compare them with the erased memories
    // again.
    const erase = (step: Step): Promise<typeof facts> => own.forget(forget, step).then(() => facts);
    learned = await ctx.step('forget', erase, { ledger: true, maxAttempts: 5 });
  }
  for (const fact of learned) ctx.learn(fact);
  if (rejected.length > 0) {
    const what =
      rejected.length === 1
        ? 'a fact was left out'
        : `${rejected.length} facts were left out, the first`;
    ctx.setAttributes({ memory: 'partly-learned', memoryReason: `${what} because ${rejected[0]}` });
  }
  return learned;
}
