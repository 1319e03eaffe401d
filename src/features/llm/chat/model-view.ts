/** The model's view of a chat, which is the agent's state, and its conversion to and from the messages of a page. */
import { parseJson } from '../../../core/kernel/parse-json.ts';
import { sha256Hex } from '../../../core/kernel/index.ts';
import type { Thread, ThreadEntry } from '../../fleet/engine/storage/thread-queries.ts';
import { type ChatFile, omittedFile } from './attachments.ts';
import type { HistoryFormat } from './compaction-rule.ts';
import type { LearnedHashes } from './memory.ts';
import type { ChatMessage } from './message.ts';
import { asObject, type Fields } from './requests.ts';
import { type PageTurn, questionId, type UiMessage } from './turn-stream.ts';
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
 * The user's turns in a state. Where several users wrote, a `compact` rule may have put a summary of them all into any turn, so
 * the items are left out if the agent has a rule, or if they look as if it had one.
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
    const isExchange = first === 'user' && rest.length > 0 && !rest.includes('user') && !rest.includes('system');
    const isIntact = !mayHaveSummary && isExchange && entries[i - 1]?.items.length !== 0;
    return [!isShared || isIntact ? turn : { ...turn, items: [] }];
  });
}

export function joinTexts(parts: readonly UiPart[]): string {
  return parts.flatMap(({ type, text }) => (type === 'text' ? [text] : [])).join('\n');
}

/** Tool calls become text, because a provider may reject calls that it has not made. Only a data URL stays a file. */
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
    const item = role === 'user' ? sdk.userItem({ chat: '', text, files }) : sdk.format.item(role, text);
    return [JSON.parse(JSON.stringify(item)) as Item];
  });
}

/** Rebuilds a turn whose stream expired under Skein 0.4.0. It reads the items of both SDKs, because a reader may have neither. */
export function fromItems(turn: Turn): PageTurn {
  const question: UiPart[] = [];
  const answer: UiPart[] = [];
  for (const item of turn.items.map(asObject)) {
    const { role, content } = item;
    if (role === 'system') continue;
    const pieces = role === undefined ? [item] : Array.isArray(content) ? content.map(asObject) : [{ text: content }];
    for (const piece of pieces) addPart(role === 'user' ? question : answer, piece);
  }
  const messageId = questionId(turn);
  const messages: UiMessage[] = [
    { id: messageId, role: 'user', parts: question },
    { id: turn.id, role: 'assistant', parts: answer },
  ];
  return { id: turn.id, messageId, messages: messages.filter(({ parts }) => parts.length > 0) };
}

function addPart(parts: UiPart[], piece: Fields): void {
  const { type, callId, toolCallId = callId, name, toolName = name, refusal, text = refusal, filename, audio } = piece;
  const file =
    typeof audio === 'string' ? `data:audio/${String(piece.format)};base64,${audio}` : (piece.data ?? piece.image ?? piece.file);
  if (type === 'tool-call' || type === 'function_call') {
    parts.push({
      type: `tool-${String(toolName)}`,
      toolCallId,
      state: 'input-available',
      input: piece.input ?? parseOrKeep(piece.arguments),
    });
  } else if (type === 'tool-result' || type === 'function_call_result') {
    Object.assign(parts.findLast((part) => part.toolCallId === toolCallId) ?? {}, toolOutcome(piece.output, toolCallId));
  } else if (typeof text === 'string') {
    parts.push({ type: type === 'reasoning' ? type : 'text', text });
  } else if (type === 'reasoning' && Array.isArray(piece.content)) {
    for (const thought of piece.content) addPart(parts, { ...asObject(thought), type });
  } else if (typeof file === 'string') {
    const url = file.startsWith('data:') ? file : `data:${String(piece.mediaType)};base64,${file}`;
    parts.push({ type: 'file', mediaType: /^data:([^;,]*)/.exec(url)![1], filename, url });
  }
}

function toolOutcome(output: unknown, id: unknown): Fields {
  const { type, text, reason, value = parseOrKeep(text ?? output) } = asObject(output);
  if (type === 'execution-denied') return { state: 'output-denied', approval: { id, approved: false, reason } };
  if (!String(type).startsWith('error')) return { state: 'output-available', output: value };
  // A tool's error may quote a key or an internal address.
  return { state: 'output-error', errorText: 'The call failed.' };
}

function parseOrKeep(value: unknown): unknown {
  return typeof value === 'string' ? parseJson(value, value) : value;
}
