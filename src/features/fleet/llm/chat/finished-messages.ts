/**
 * The option `onMessage` of a chat agent: hands the messages of a turn to the application, as its
 * page shows them.
 */
import { errorMessage } from '../../../../core/kernel/index.ts';
import type { AgentContext } from '../../engine/definition/context.ts';
import { hasMarker } from '../../engine/execution/run-log.ts';
import { runServices } from '../../engine/execution/context-services.ts';
import type { StoredMessage } from './earlier-turns.ts';
import { decodeTurn, questionId, toPageTurn, type UiMessage } from './turn-stream.ts';
import type { EndState } from './ui-chunks.ts';

const STEP = { maxAttempts: 8 };

/** The argument of `onMessage`. */
export interface FinishedMessage {
  /** The id of the chat, as the page or the sender gave it. */
  readonly chat: string;
  /** The id of its user. */
  readonly user: string;
  /** The user's message or the answer, with the id that the page has. */
  readonly message: UiMessage;
  /** How an answer has ended. A user's message is always `completed`. */
  readonly state: 'completed' | 'failed' | 'cancelled';
  /**
   * True for a user's message that was edited or is answered again. The messages after it have left
   * the chat.
   */
  readonly replaces: boolean;
}

export class FinishedMessages {
  readonly #ctx: AgentContext;
  readonly #message: StoredMessage;
  readonly #receive: ((finished: FinishedMessage) => unknown) | undefined;

  constructor(
    ctx: AgentContext,
    message: StoredMessage,
    receive: ((finished: FinishedMessage) => unknown) | undefined,
  ) {
    this.#ctx = ctx;
    this.#message = message;
    this.#receive = receive;
  }

  async begin(): Promise<void> {
    if (this.#receive !== undefined) {
      this.#ctx.onAbort('stopped answer', () => this.#deliverAnswer('cancelled'), STEP);
    }
    const { id } = this.#ctx.message;
    const { messages } = toPageTurn(id, questionId({ ...this.#message, id }), {
      question: this.#message,
      chunks: [],
    });
    await this.#step('finished question', () => this.#deliver(messages[0]!, 'completed'));
  }

  complete(): Promise<void> {
    return this.#step('finished answer', () => this.#deliverAnswer('completed'));
  }

  /**
   * This is no step: after one, a retry would take the failure as handled, and not repeat the call
   * that failed.
   */
  async fail(): Promise<void> {
    if (this.#receive === undefined || this.#ctx.signal.aborted) return;
    const warn = (error: unknown): void =>
      process.emitWarning(
        `onMessage did not take the failed answer ${this.#ctx.message.id}: ${errorMessage(error)}`,
        'SkeinWarning',
      );
    await this.#ctx.busy(this.#deliverAnswer('failed').catch(warn));
  }

  /** The option may be added or removed while a turn waits. */
  async #step(name: string, run: () => Promise<void>): Promise<void> {
    const marker = `skein: ${name}`;
    const isWanted = this.#receive !== undefined || hasMarker(this.#ctx, marker);
    if (isWanted && this.#ctx.patched(marker)) await this.#ctx.step(name, run, STEP);
  }

  async #deliverAnswer(state: EndState): Promise<void> {
    const { message, runtime } = this.#ctx;
    const threads = runServices(this.#ctx)?.threads;
    if (threads === undefined) return;
    await threads.flush();
    const entries = await threads.read({
      read: 'stream',
      agent: runtime.name,
      key: this.#message.chat,
      id: message.id,
    });
    const [answer] = toPageTurn(message.id, '', {
      ...decodeTurn(entries, state),
      question: undefined,
    }).messages;
    if (answer !== undefined) await this.#deliver(answer, state);
  }

  async #deliver(message: UiMessage, state: EndState): Promise<void> {
    const { chat, skeinThread = chat, user = this.#ctx.message.user!, replaces } = this.#message;
    await this.#receive?.({
      chat: skeinThread,
      user,
      message,
      state,
      replaces: replaces === true && message.role === 'user',
    });
  }
}
