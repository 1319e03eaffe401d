/**
 * Remembers the size of the shortened history that a chat's model has rejected, so that the next
 * turn tries a smaller one. A failed turn commits no state. So the size is an attribute of its
 * message, or stays in memory if that has no user, because only the messages of a user can be found
 * by their chat.
 */
import type { AgentContext } from '../../engine/definition/context.ts';
import { anonymousUser } from '../../engine/core/users.ts';
import { runServices } from '../../engine/execution/context-services.ts';

const CHATS_MAX = 10_000;

/** By chat and last stored turn, so that an answered turn ends an entry. */
const inMemory = new Map<string, number>();

/** Call its methods inside a step. */
export class RejectedTrials {
  readonly #ctx: AgentContext;
  readonly #chat: string;
  readonly #key: string;

  constructor(ctx: AgentContext, chat: string, lastTurn: string = ctx.message.id) {
    this.#ctx = ctx;
    this.#chat = chat;
    this.#key = JSON.stringify([ctx.runtime.name, chat, lastTurn]);
  }

  /** The lowest limit on tokens that was rejected since the last answer, or Infinity. */
  async lowest(): Promise<number> {
    const { message, runtime } = this.#ctx;
    const query = {
      read: 'thread',
      agent: runtime.name,
      key: this.#chat,
      user: message.user ?? '',
    } as const;
    const { messages = [] } = (await runServices(this.#ctx)?.threads?.read(query)) ?? {};
    const failed = messages.slice(messages.findLastIndex(({ state }) => state === 'completed') + 1);
    const limits = [
      inMemory.get(this.#key),
      ...failed.map(({ attributes }) => attributes.rejectedTokens),
    ];
    return Math.min(...limits.filter((limit) => typeof limit === 'number'));
  }

  add(rejectedTokens: number): void {
    const { user, correlation } = this.#ctx.message;
    if (user !== undefined && user !== anonymousUser(correlation)) {
      this.#ctx.setAttributes({ rejectedTokens });
    } else if (inMemory.set(this.#key, rejectedTokens).size > CHATS_MAX) {
      inMemory.delete(inMemory.keys().next().value!);
    }
  }
}
