/** Puts together what people and the agent said in all rounds of a task. */
import type { work } from '../../features/runs/contracts/index.ts';

export type ConversationEntry = Pick<work.TaskMessage, 'from' | 'by' | 'text' | 'at' | 'images'>;

/**
 * The questions, replies and rejections, and the agent's message with each change that a person
 * could see. Oldest first.
 */
export function taskConversation(rounds: readonly work.TaskRecord[]): ConversationEntry[] {
  // A follow-up inherits the messages and continues the attempt numbers, but the agent's last words
  // stay with their attempts.
  const { messages = [] } = rounds.at(-1)!;
  const lastWords = rounds.flatMap(({ attempts }) =>
    attempts
      .filter(
        (attempt) =>
          attempt.outcome === 'continued' ||
          attempt.outcome === 'conflict' ||
          attempt === attempts.at(-1),
      )
      .filter(
        ({ fence: attemptNumber }) =>
          !messages.some((message) => message.from === 'agent' && message.fence === attemptNumber),
      )
      .map(({ agent, said = '', explanation, fence, startedAt, durationMs }) => ({
        from: 'agent' as const,
        by: agent,
        text: explanation ?? said,
        fence,
        at: startedAt + (durationMs ?? 0),
      })),
  );
  // Only the ledger has the name of the person.
  const rejections = rounds
    .flatMap(({ attempts }) => attempts)
    .flatMap(({ violations: [first], fence: attemptNumber, startedAt, endedAt }) =>
      first?.rule === 'rejected-in-review'
        ? {
            from: 'person' as const,
            by: 'Rejected in review',
            text: first.detail,
            fence: attemptNumber + 1,
            at: endedAt ?? startedAt,
          }
        : [],
    );
  const entries: readonly (ConversationEntry & { readonly fence?: number })[] = [
    ...rejections,
    ...messages,
    ...lastWords,
  ];
  return entries
    .filter(({ text }) => text !== '')
    .toSorted((a, b) => (a.fence ?? Number.MAX_SAFE_INTEGER) - (b.fence ?? Number.MAX_SAFE_INTEGER))
    .map(({ from, by, text, at, images }) => ({ from, by, text, at, ...(images && { images }) }));
}
