/** Puts a chat's stored turns in the order in which its page shows them. */
import type { ThreadMessage } from '../../engine/storage/thread-queries.ts';
import { fromItems } from '../../../../migrations/features/fleet/llm/state-only-turns.ts';
import type { Turn } from './model-view.ts';
import { type PageTurn, questionId, toPageTurn, type TurnContent } from './turn-stream.ts';

const STREAMS_AT_ONCE = 32;

/**
 * The user's part of one thread: their messages, and their turns of the state that may have no
 * stream.
 */
export interface OwnThread {
  readonly key: string;
  readonly isShared: boolean;
  readonly messages: readonly ThreadMessage[];
  readonly turns: readonly Turn[];
}

/** A message with the key of its thread. */
export type KeyedMessage = ThreadMessage & Pick<OwnThread, 'key'>;

export function messagesInOrder(threads: readonly OwnThread[]): KeyedMessage[] {
  return threads
    .flatMap(({ key, messages }) => messages.map((message) => ({ ...message, key })))
    .toSorted((a, b) => a.at - b.at);
}

/** `all` also has the turns that an edit or a regeneration has replaced. */
export async function readHistory(
  threads: readonly OwnThread[],
  read: (message: KeyedMessage) => Promise<TurnContent>,
): Promise<Record<'shown' | 'all', PageTurn[]>> {
  const messages = messagesInOrder(threads);
  const contents: TurnContent[] = [];
  for (let from = 0; from < messages.length; from += STREAMS_AT_ONCE) {
    contents.push(...(await Promise.all(messages.slice(from, from + STREAMS_AT_ONCE).map(read))));
  }
  const seen = new Set(messages.map(({ id }) => id));
  const all: PageTurn[] = [];
  for (const turn of [
    ...contents.flatMap(({ earlier }) => earlier),
    ...threads.flatMap(({ turns }) => turns.map(fromItems)),
  ]) {
    if (!seen.has(turn.id)) all.push(turn);
    seen.add(turn.id);
  }
  const shown = [...all];
  for (const [i, { id, attributes }] of messages.entries()) {
    const turn = toPageTurn(id, questionId({ id, messageId: attributes.messageId }), contents[i]!);
    const from =
      attributes.replaces === true
        ? shown.findIndex(({ messageId }) => messageId === turn.messageId)
        : -1;
    if (from >= 0) shown.length = from;
    shown.push(turn);
    all.push(turn);
  }
  return { shown, all };
}
