/** A chat's history as messages of the AI SDK. */
import type { ModelMessage, ToolResultPart } from 'ai';
import { omittedFile } from '../chat/attachments.ts';
import type { HistoryFormat } from '../chat/compaction-rule.ts';
import type { ChatMessage } from '../chat/message.ts';

export function userMessage({ text, files = [] }: ChatMessage): ModelMessage {
  if (files.length === 0) return { role: 'user', content: text };
  const parts = files.map(
    ({ url, ...fields }) => ({ type: 'file', ...fields, data: url }) as const,
  );
  return {
    role: 'user',
    content: [...parts, ...(text === '' ? [] : [{ type: 'text', text } as const])],
  };
}

/**
 * A provider takes a message's content only as a list, whereas a compaction rule may return a
 * string.
 */
export function toProviderMessage<M>(message: M): M {
  const { role, content } = message as ModelMessage;
  return role !== 'system' && typeof content === 'string'
    ? { ...message, content: [{ type: 'text', text: content }] }
    : message;
}

export const HISTORY: HistoryFormat<ModelMessage> = {
  item: (role, content) => ({ role, content }),

  cutResults: (messages, cut) =>
    messages.map((message) =>
      message.role === 'tool'
        ? {
            ...message,
            content: message.content.map((part) =>
              part.type === 'tool-result' ? cutResult(part, cut) : part,
            ),
          }
        : message,
    ),

  withoutReasoning: (messages) =>
    messages.flatMap((message): ModelMessage[] => {
      if (message.role !== 'assistant' || typeof message.content === 'string') return [message];
      const kept = message.content.filter(
        (part) =>
          !part.type.startsWith('reasoning') &&
          part.type !== 'tool-result' &&
          !(part.type === 'tool-call' && part.providerExecuted === true),
      );
      if (kept.length === message.content.length) return [message];
      // A provider's ids and signatures refer to the reasoning, and are rejected without it.
      return kept.length === 0
        ? []
        : [{ ...message, content: kept.map((part) => ({ ...part, providerOptions: {} })) }];
    }),

  withoutFiles: (messages) =>
    messages.map((message) => {
      if (typeof message.content === 'string') return message;
      const content = message.content.map((part) =>
        part.type === 'file' ? { type: 'text', text: omittedFile(part.filename) } : part,
      );
      return { ...message, content } as ModelMessage;
    }),
};

function cutResult(
  part: ToolResultPart,
  cut: (text: string) => string | undefined,
): ToolResultPart {
  const { output } = part;
  if (!('value' in output)) return part;
  const value = cut(typeof output.value === 'string' ? output.value : JSON.stringify(output.value));
  return value === undefined
    ? part
    : { ...part, output: { type: output.type.startsWith('error') ? 'error-text' : 'text', value } };
}
