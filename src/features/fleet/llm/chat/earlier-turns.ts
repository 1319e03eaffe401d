/**
 * Changes to a chat's earlier turns, in its handler: importing them, copying them from a shared
 * chat, and removing them.
 */
import type { AgentContext } from '../../engine/definition/context.ts';
import { hasMarker } from '../../engine/execution/run-log.ts';
import { runServices } from '../../engine/execution/context-services.ts';
import type { Thread } from '../../engine/storage/thread-queries.ts';
import { fromItems } from '../../../../migrations/features/fleet/llm/state-only-turns.ts';
import type { ChatMessage } from './message.ts';
import {
  type ItemFactory,
  joinTexts,
  ownTurns,
  toItems,
  type Turn,
  userTag,
} from './model-view.ts';
import { decodeTurn, type PageTurn, questionId, toPageTurn, writeEarlier } from './turn-stream.ts';
import type { EndState } from './ui-chunks.ts';

const ADOPTION = 'skein: earlier turns';

/** What `chatStore` asks of the agent in place of an answer. */
export type ChatChange =
  | { readonly add: readonly PageTurn[] }
  | { readonly remove: readonly string[] };

/**
 * A message as it is stored. With `skeinThread`, which is the chat's name, `chat` is the key of a
 * user's own chat.
 */
export interface StoredMessage extends ChatMessage {
  readonly skeinThread?: string;
  readonly skeinChange?: ChatChange;
}

export function applyChange<Item>(
  ctx: AgentContext,
  stored: readonly Turn<Item>[],
  key: string,
  change: ChatChange,
  sdk: ItemFactory<Item>,
): Turn<Item>[] {
  if ('remove' in change) return stored.filter(({ id }) => !change.remove.includes(id));
  const known = new Set(stored.map(({ id }) => id));
  const added = change.add.filter(({ id }) => !known.has(id));
  writeEarlier(ctx, added);
  const fields = {
    isKept: true,
    isPrivate: true,
    onlyUser: userTag(key, ctx.message.user),
  } as const;
  return [
    ...stored,
    ...added.map(({ id, messageId, messages }) => ({
      id,
      messageId,
      items: toItems(messages, sdk),
      ...fields,
    })),
  ];
}

/**
 * Copies the user's new turns from `thread`, the shared chat `name`. That takes a step only if
 * there are any.
 */
export async function adoptTurns<Item>(
  ctx: AgentContext,
  stored: readonly Turn<Item>[],
  { name, thread }: { readonly name: string; readonly thread: Thread<Turn<Item>> | undefined },
  sdk: ItemFactory<Item>,
  mayHaveSummary: boolean,
): Promise<Turn<Item>[]> {
  const threads = runServices(ctx)?.threads;
  const address = { agent: ctx.runtime.name, key: name };
  const own =
    thread === undefined ? [] : ownTurns(thread, userTag(name, ctx.message.user), mayHaveSummary);
  const fresh = own.slice(own.findLastIndex(({ id }) => id === stored.at(-1)?.adopted) + 1);
  if ((fresh.length === 0 && !hasMarker(ctx, ADOPTION)) || !ctx.patched(ADOPTION)) return [];
  return ctx.step('earlier turns', async () => {
    const copies: Turn<Item>[] = [];
    for (const turn of fresh) {
      const { id } = turn;
      const message = thread!.messages.find((found) => found.id === id);
      const entries = message && (await threads!.read({ read: 'stream', ...address, id }));
      const inState = fromItems(turn);
      const state: EndState = message?.state === 'completed' ? 'completed' : 'failed';
      const page =
        entries === undefined
          ? inState
          : toPageTurn(id, questionId(turn), decodeTurn(entries, state));
      const [asked, remembered] = [page, inState].map(({ messages }) =>
        joinTexts(messages[0]?.parts ?? []),
      );
      const isRebuilt =
        thread!.isShared && asked !== remembered && message?.attributes.refused !== 'input';
      // The shared chat may expire before this one.
      writeEarlier(ctx, [page]);
      copies.push({
        id,
        messageId: page.messageId,
        items: isRebuilt ? toItems(page.messages, sdk) : turn.items,
        isKept: true,
      });
    }
    return copies;
  }) as Promise<Turn<Item>[]>;
}
