/**
 * The model's view of a chat, which is the agent's state, and its conversion from the messages of a
 * page.
 */
import { sha256Hex } from '../../../../core/kernel/index.ts';
import type { Thread, ThreadEntry } from '../../engine/storage/thread-queries.ts';
import { type ChatFile, omittedFile } from './attachments.ts';
import type { HistoryFormat } from './compaction-rule.ts';
import type { LearnedHashes } from './memory.ts';
import type { ChatMessage } from './message.ts';
import { asObject } from './requests.ts';
import type { UiMessage } from './turn-stream.ts';
import type { UiPart } from './ui-chunks.ts';

export interface Turn<Item = unknown> extends ThreadEntry, Pick<ChatMessage, 'messageId'> {
  readonly items: Item[];
  /** The `userTag` of the turn's user, if all earlier turns of the chat were theirs too. */
  readonly onlyUser?: string;
  readonly learned?: LearnedHashes;
  /** The id of the last turn that was copied from the shared chat of the same name. */
  readonly adopted?: string;
  /** Set in a chat that is one user's own. */
  readonly isPrivate?: true;
}

/** Builds the entries of an SDK's history. */
export interface ItemFactory<Item> {
  readonly format: HistoryFormat<Item>;
  userItem(message: ChatMessage): Item;
}

export function userTag(key: string, user: string | undefined): string {
  return sha256Hex(JSON.stringify([key, user ?? null])).slice(0, 16);
}

/**
 * The user's turns in a state. Where several users wrote, a `compact` rule may have put a summary
 * of them all into any turn, so the items are left out if the agent has a rule, or if they look as
 * if it had one.
 */
export function ownTurns<Item>(
  { entries, own, isShared }: Thread<Turn<Item>>,
  tag: string,
  mayHaveSummary: boolean,
): Turn<Item>[] {
  const ids = new Set(own);
  return entries.flatMap((turn, i) => {
    if (!ids.has(turn.id) && (turn.isKept === true || turn.onlyUser !== tag)) return [];
    const [first, ...rest] = turn.items.map((item) => asObject(item).role);
    const isExchange =
      first === 'user' && rest.length > 0 && !rest.includes('user') && !rest.includes('system');
    const isIntact = !mayHaveSummary && isExchange && entries[i - 1]?.items.length !== 0;
    return [!isShared || isIntact ? turn : { ...turn, items: [] }];
  });
}

export function joinTexts(parts: readonly UiPart[]): string {
  return parts.flatMap(({ type, text }) => (type === 'text' ? [text] : [])).join('\n');
}

/**
 * Tool calls become text, because a provider may reject calls that it has not made. Only a data URL
 * stays a file.
 */
export function toItems<Item>(messages: readonly UiMessage[], sdk: ItemFactory<Item>): Item[] {
  return messages.flatMap(({ role, parts }) => {
    const files: ChatFile[] = [];
    const lines = parts.flatMap((part) => {
      const { type, toolName = type.slice('tool-'.length), input, output, errorText, state } = part;
      if ('toolCallId' in part) {
        return `[The tool call ${String(toolName)} ${JSON.stringify(input)} ended with ${JSON.stringify(output ?? errorText ?? state)}.]`;
      }
      if (type !== 'file') return type === 'text' ? part.text! : [];
      const { url, mediaType, filename } = part as unknown as ChatFile;
      if (role !== 'user' || !/^data:[^,]*;base64,/.test(url)) return omittedFile(filename);
      files.push({ url, mediaType, ...(filename && { filename }) });
      return [];
    });
    const text = lines.join('\n');
    if (text === '' && files.length === 0) return [];
    const item =
      role === 'user' ? sdk.userItem({ chat: '', text, files }) : sdk.format.item(role, text);
    return [JSON.parse(JSON.stringify(item)) as Item];
  });
}
