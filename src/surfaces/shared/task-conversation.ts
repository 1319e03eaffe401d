/** Puts together what people and the agent said in all rounds of a task. */
import type { work } from '../../core/contracts/index.ts';
import { textWithImages } from '../../features/run/verdict/evidence-display.ts';

export type ConversationEntry = Pick<work.TaskMessage, 'from' | 'by' | 'text' | 'at'>;

/** The questions and replies, and the agent's message with each change that a person could see. Oldest first. */
export function taskConversation(rounds: readonly work.TaskRecord[]): ConversationEntry[] {
  // A follow-up inherits the messages and continues the attempt numbers, but the agent's last words stay with their attempts.
  const { messages = [] } = rounds.at(-1)!;
  const lastWords = rounds.flatMap(({ attempts }) =>
    attempts
      .filter((attempt) => attempt.outcome === 'continued' || attempt.outcome === 'conflict' || attempt === attempts.at(-1))
      .filter(({ fence }) => !messages.some((message) => message.from === 'agent' && message.fence === fence))
      .map(({ agent, said = '', explanation, fence, startedAt, durationMs }) => ({
        from: 'agent' as const,
        by: agent,
        text: explanation ?? said,
        fence,
        at: startedAt + (durationMs ?? 0),
      })),
  );
  return [...messages, ...lastWords]
    .filter(({ text }) => text !== '')
    .toSorted((a, b) => (a.fence ?? Number.MAX_SAFE_INTEGER) - (b.fence ?? Number.MAX_SAFE_INTEGER))
    .map((message) => ({ from: message.from, by: message.by, text: textWithImages(message), at: message.at }));
}
