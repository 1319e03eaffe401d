/** A chat's history as items of the OpenAI Agents SDK. */
import { isUtf8 } from 'node:buffer';
import type { AgentInputItem, UserMessageItem } from '@openai/agents';
import { base64Content, type ChatFile, omittedFile } from '../chat/attachments.ts';
import type { HistoryFormat } from '../chat/compaction-rule.ts';
import type { ChatMessage } from '../chat/message.ts';
import { sdk } from './sdk.ts';

type UserPart = Exclude<UserMessageItem['content'], string>[number];

const AUDIO_FORMATS = new Map([
  ['audio/wav', 'wav'],
  ['audio/x-wav', 'wav'],
  ['audio/mpeg', 'mp3'],
  ['audio/mp3', 'mp3'],
]);

export function userItem({ text, files = [] }: ChatMessage): AgentInputItem {
  return sdk().user([
    ...files.map(filePart),
    ...(text === '' ? [] : [{ type: 'input_text', text } as const]),
  ]);
}

export const HISTORY: HistoryFormat<AgentInputItem> = {
  item: (role, text) => (role === 'user' ? sdk().user(text) : sdk().assistant(text)),

  cutResults: (items, cut) =>
    items.map((item) => {
      if (item.type !== 'function_call_result') return item;
      const { output } = item;
      const text = cut(
        typeof output === 'string'
          ? output
          : 'text' in output
            ? output.text
            : JSON.stringify(output),
      );
      return text === undefined ? item : { ...item, output: { type: 'text' as const, text } };
    }),

  withoutReasoning(items) {
    const kept = items.filter(({ type }) => type !== 'reasoning' && type !== 'hosted_tool_call');
    // The Responses API rejects an item with an id if the reasoning that preceded it is missing.
    return kept.length === items.length ? kept : kept.map(withoutId);
  },

  withoutFiles: (items) =>
    items.map((item) => {
      if (!('role' in item) || item.role !== 'user' || typeof item.content === 'string') {
        return item;
      }
      const content = item.content.map((part): UserPart =>
        part.type === 'input_text'
          ? part
          : {
              type: 'input_text',
              text: omittedFile('filename' in part ? part.filename : undefined),
            },
      );
      return { ...item, content };
    }),
};

function withoutId(item: AgentInputItem): AgentInputItem {
  const { id: _, ...fields } = item;
  return fields;
}

function filePart(file: ChatFile): UserPart {
  const { mediaType, url, filename = 'file' } = file;
  if (mediaType.startsWith('image/')) return { type: 'input_image', image: url };
  const format = AUDIO_FORMATS.get(mediaType);
  if (format !== undefined) return { type: 'audio', audio: base64Content(file), format };
  // The Chat Completions API takes no text as a file.
  const bytes = mediaType.startsWith('text/')
    ? Buffer.from(base64Content(file), 'base64')
    : undefined;
  if (bytes !== undefined && isUtf8(bytes)) {
    return {
      type: 'input_text',
      text: `[The file ${JSON.stringify(filename)}]\n${bytes.toString()}`,
    };
  }
  return { type: 'input_file', file: url, filename };
}
