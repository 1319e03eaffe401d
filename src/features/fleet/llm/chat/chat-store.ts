/**
 * An application's access to the stored chats of its users: listing, reading, deleting and
 * importing them.
 */
import {
  checkArgument,
  checkOptions,
  InvalidDataError,
  is,
  isId,
  sha256Hex,
  SkeinError,
} from '../../../../core/kernel/index.ts';
import { userHash, userKey } from '../../../../core/protocol/user-key.ts';
import { threadOwner } from '../../engine/core/threads.ts';
import {
  aChatAgent,
  aFleet,
  type ChatFleet,
  Conversation,
  type ServedChat,
  toServedChat,
} from './conversation.ts';
import type { StoredMessage } from './earlier-turns.ts';
import { joinTexts } from './model-view.ts';
import { messagesInOrder } from './page-history.ts';
import { asObject, requireStorable } from './requests.ts';
import type { PageTurn, UiMessage } from './turn-stream.ts';
import type { ChatAgent } from './turns.ts';

const LIST_LIMIT = 50;
const TITLE_CHARS = 100;
const IMPORT_BYTES_MAX = 12 * 2 ** 20;

/** An entry of `list`. */
export interface ChatSummary {
  /** The id that the page or the sender gave the chat. */
  readonly id: string;
  /** The first 100 characters of its first message. */
  readonly title: string;
  /**
   * When its last turn began or it was imported, in milliseconds since the epoch. 0 if that time is
   * not stored.
   */
  readonly updatedAt: number;
}

/** The chats of one agent. Each method reaches only the chats of `user`. */
export interface ChatStore {
  /**
   * The user's chats, the most recently used first. `limit` defaults to 50, and `cursor` is the
   * `next` of the previous page.
   */
  list(
    user: string,
    options?: { readonly limit?: number | undefined; readonly cursor?: string | undefined },
  ): Promise<{ readonly chats: ChatSummary[]; readonly next: string | null }>;
  /**
   * The chat as its page shows it, without an answer that is still open. Empty if there is no such
   * chat.
   */
  messages(user: string, chat: string): Promise<UiMessage[]>;
  /**
   * Stops the chat, and erases it from the records and the history. False if there was none. Repeat
   * it if it rejects.
   */
  delete(user: string, chat: string): Promise<boolean>;
  /**
   * Stores a chat from `UIMessage`s, with their ids. It calls neither the model nor `onMessage`,
   * and is safe to repeat.
   *
   * @throws InvalidDataError if a message is invalid, or the chat already has other messages.
   */
  import(
    user: string,
    chat: string,
    messages: readonly {
      readonly id: string;
      readonly role: string;
      readonly parts: unknown;
      readonly metadata?: unknown;
    }[],
  ): Promise<void>;
}

const isValidId = (value: unknown): boolean =>
  typeof value === 'string' && value !== '' && value.length <= 200 && value.isWellFormed();
const aChatId = is.rule('a string of 1 to 200 characters', isValidId);

/**
 * Lists, reads, deletes and imports the chats that `chatHandler` and `forUser` serve.
 *
 * @example
 * const chats = chatStore(app, support);
 * for (const { id } of (await chats.list('ada')).chats) await chats.delete('ada', id);
 */
export function chatStore(fleet: ChatFleet, agent: ChatAgent | string): ChatStore {
  checkArgument('chatStore', 'fleet', fleet, aFleet);
  checkArgument('chatStore', 'agent', agent, aChatAgent);
  const served = toServedChat(agent);
  const open = (method: string, user: string, chat: string): Conversation => {
    checkArgument(method, 'user', user, is.text);
    checkArgument(method, 'chat', chat, aChatId);
    return new Conversation(fleet, served, user, chat);
  };
  return {
    list: (user, options = {}) => listChats(fleet, served, user, options),
    messages: async (user, chat) => open('messages', user, chat).messages(),
    delete: async (user, chat) => deleteChat(open('delete', user, chat), served, user),
    async import(user, chat, messages) {
      const conversation = open('import', user, chat);
      checkArgument('import', 'messages', messages, is.rule('a list of messages', Array.isArray));
      const turns = toTurns(messages);
      const { shown } = await conversation.history(await conversation.threads());
      const stored = shown.filter((turn) => turn.messages.length > 0);
      if (stored.slice(0, turns.length).some((turn, i) => turn.id !== turns[i]!.id)) {
        throw new InvalidDataError(
          `import: the chat ${JSON.stringify(chat)} has other messages: delete it, or choose another id`,
        );
      }
      for (const add of inBatches(turns.slice(stored.length))) {
        await change(fleet, served, {
          chat: conversation.key,
          user,
          skeinThread: chat,
          text: 'import',
          skeinChange: { add },
        });
      }
    },
  };
}

async function listChats(
  fleet: ChatFleet,
  served: ServedChat,
  user: string,
  options: NonNullable<Parameters<ChatStore['list']>[1]>,
): ReturnType<ChatStore['list']> {
  checkArgument('list', 'user', user, is.text);
  checkOptions('list', options, {
    limit: is.integer(1, 1_000),
    cursor: is.matching(/^\d{16}[0-9a-f]{16}$/, 'the "next" of an earlier page'),
  });
  if (fleet.readThreads === undefined) throw unsupported('list');
  const { limit = LIST_LIMIT, cursor = '~' } = options;
  const found = await fleet.readThreads({
    read: 'list',
    agent: served.contract.name,
    user: userKey(user),
  });
  // A chat may have two threads, of which the newer counts.
  const times = new Map(found.toSorted((a, b) => a.at - b.at).map(({ name, at }) => [name, at]));
  const remaining = Array.from(times, ([id, updatedAt]) => ({
    id,
    updatedAt,
    position: String(updatedAt).padStart(16, '0') + sha256Hex(id).slice(0, 16),
  }))
    .filter(({ position }) => position < cursor)
    .toSorted((a, b) => (a.position < b.position ? 1 : -1));
  const chats: ChatSummary[] = [];
  for (const [i, { id, updatedAt }] of remaining.entries()) {
    if (chats.length === limit) return { chats, next: remaining[i - 1]!.position };
    const conversation = new Conversation(fleet, served, user, id);
    const { all } = await conversation.history(await conversation.threads({ isBrief: true }));
    const text = joinTexts(all.flatMap(({ messages }) => messages)[0]?.parts ?? []);
    if (all.length > 0) {
      chats.push({ id, title: Array.from(text).slice(0, TITLE_CHARS).join(''), updatedAt });
    }
  }
  return { chats, next: null };
}

async function deleteChat(
  conversation: Conversation,
  served: ServedChat,
  user: string,
): Promise<boolean> {
  const { fleet, key } = conversation;
  if (fleet.deleteThread === undefined) throw unsupported('delete');
  const threads = await conversation.threads({ hasAllEntries: true });
  // The newest first, so that no queued turn starts.
  for (const { id, state } of messagesInOrder(threads).toReversed()) {
    if (state !== 'completed') await fleet.cancel(id);
  }
  const ids = (await conversation.history(threads)).all.map(({ id }) => id);
  const used = threads.filter(
    (thread) => thread.key === key || thread.turns.length + thread.messages.length > 0,
  );
  // Only a handler can change a state that others use.
  for (const thread of used.filter(({ isShared }) => isShared)) {
    const remove = [...thread.turns, ...thread.messages].map(({ id }) => id);
    await change(fleet, served, { chat: thread.key, text: 'delete', skeinChange: { remove } });
  }
  const owners = used.flatMap((thread) =>
    thread.isShared ? [] : [threadOwner(served.contract.name, thread.key)],
  );
  await fleet.deleteThread({
    job: sha256Hex(`delete ${key}`),
    user: userHash(userKey(user)),
    ids: ids.filter((id) => isId(id)),
    owners,
  });
  return ids.length > 0;
}

async function change(
  fleet: ChatFleet,
  { contract }: ServedChat,
  message: StoredMessage,
): Promise<void> {
  const { id } = await fleet.send(contract, message, {});
  await fleet.stream(id).chunks();
}

/** Validates the messages. A turn begins at each message of the user. */
function toTurns(given: readonly unknown[]): PageTurn[] {
  const turns: UiMessage[][] = [];
  const ids = new Set<unknown>();
  for (const [i, { id, role, parts, metadata }] of given.map(asObject).entries()) {
    const invalid = (problem: string): Error =>
      new InvalidDataError(`import: message ${i + 1} ${problem}`);
    if (!isValidId(id) || ids.has(id)) {
      throw invalid('needs an "id" of 1 to 200 characters that no other message has');
    }
    if (role !== 'user' && role !== 'assistant') {
      throw invalid('needs the "role" user or assistant');
    }
    if (!Array.isArray(parts) || !parts.every(isPart)) {
      throw invalid(
        'needs "parts", each with a "type"; a text also needs "text", and a file "url" and "mediaType"',
      );
    }
    ids.add(id);
    if (role === 'user' || turns.length === 0) turns.push([]);
    try {
      turns.at(-1)!.push(JSON.parse(JSON.stringify({ id, role, parts, metadata })) as UiMessage);
      requireStorable({ messages: turns.at(-1) }, 'its turn', IMPORT_BYTES_MAX);
    } catch (error) {
      throw invalid(`cannot be stored: ${(error as Error).message}`);
    }
  }
  return turns.map((messages) => ({
    id: `import-${sha256Hex(JSON.stringify(messages.map(({ id }) => id))).slice(0, 24)}`,
    messageId: messages[0]!.id,
    messages,
  }));
}

function isPart(part: unknown): boolean {
  const { type, text, url, mediaType } = asObject(part);
  return (type === 'text' ? [text] : type === 'file' ? [url, mediaType] : [type]).every(
    (field) => typeof field === 'string',
  );
}

function inBatches(turns: readonly PageTurn[]): PageTurn[][] {
  const batches: PageTurn[][] = [];
  let room = 0;
  for (const turn of turns) {
    const bytes = Buffer.byteLength(JSON.stringify(turn));
    if (bytes > room) {
      batches.push([]);
      room = IMPORT_BYTES_MAX;
    }
    batches.at(-1)!.push(turn);
    room -= bytes;
  }
  return batches;
}

function unsupported(method: string): SkeinError {
  return new SkeinError(
    'unsupported',
    `chatStore: ${method} needs an open fleet or the result of connectFleet()`,
  );
}
