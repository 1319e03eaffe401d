/**
 * The messages of a model agent's attempt, kept within the model's context window. The task is
 * never dropped. Does no I/O.
 */
import type { ModelMessage } from './messages.ts';
import { fitHistory, historyChars, prune, type ToolExchange } from './pruning.ts';
import { messageText } from './schema-calls.ts';
import type { Progress } from './session.ts';

export interface HistoryOptions {
  readonly instructions: string;
  /** Repository context, which follows the instructions for as long as it fits. */
  readonly prefix: string;
  readonly task: string;
  /** An earlier conversation to continue. `task` replaces it if it does not fit. */
  readonly resumed?: Progress | null | undefined;
  readonly toolCount: number;
  /** In tokens, or undefined if it is unknown. */
  readonly window: number | undefined;
  readonly note: (text: string) => void;
}

const REPLY_TOKENS_MAX = 4_096; // kept free for the reply, or a quarter of a small window
const TOKENS_PER_TOOL = 100;
const TOKENS_PER_MESSAGE = 12;

export class History {
  readonly messages: ModelMessage[];
  readonly exchanges: ToolExchange[];
  readonly #options: HistoryOptions;
  #prefix: string;
  #charsMax: number | undefined;
  /** The server's latest count of tokens, divided by the estimate. */
  #scale = 1;

  constructor(options: HistoryOptions) {
    this.#options = options;
    this.#prefix = options.prefix;
    this.#charsMax = options.window === undefined ? undefined : Infinity;
    this.messages = [...(options.resumed?.messages ?? [{ role: 'user', content: options.task }])];
    this.exchanges = [...(options.resumed?.exchanges ?? [])];
  }

  get instructions(): string {
    return [this.#options.instructions, this.#prefix].filter((part) => part !== '').join('\n\n');
  }

  /** The estimated size of the next request. */
  get tokens(): number {
    const overhead =
      this.#options.toolCount * TOKENS_PER_TOOL + this.messages.length * TOKENS_PER_MESSAGE;
    const texts = [this.instructions, ...this.messages.map(messageText)];
    return Math.ceil(
      this.#scale * texts.reduce((sum, text) => sum + estimateTokens(text), overhead),
    );
  }

  /**
   * Takes the server's count for the current messages. A very low one may be that of a truncated
   * prompt.
   */
  calibrate(inputTokens: number): void {
    this.#scale = Math.min(3, Math.max(0.75, (this.#scale * inputTokens) / this.tokens));
  }

  /** Makes room for the next reply. With `pruneAtStep`, obsolete results are dropped first. */
  fit(pruneAtStep: number | null): void {
    const { window, note } = this.#options;
    const before = this.#chars;
    if (pruneAtStep !== null) prune(this.messages, this.exchanges, pruneAtStep);
    fitHistory(this.messages, this.#charsMax);
    if (window !== undefined) {
      const tokensMax = window - Math.min(window / 4, REPLY_TOKENS_MAX);
      while (this.tokens > tokensMax && this.#drop());
    }
    if (this.#chars < before) {
      note(`dropped ${before - this.#chars} characters from earlier messages`);
    }
  }

  /**
   * Shortens a request that the server found too long. Returns false if nothing is left to drop.
   */
  shorten(): boolean {
    const before = this.#chars;
    const rejectedChars = historyChars(this.messages);
    if (this.#dropOldResults()) this.#charsMax = rejectedChars - 1;
    else if (!this.#drop()) return false;
    this.#options.note(
      `the request was too long for the model; dropped ${before - this.#chars} characters`,
    );
    return true;
  }

  get #chars(): number {
    return this.#prefix.length + historyChars(this.messages);
  }

  /** The position of the latest reply. The model has not seen the results after it. */
  get #latest(): number {
    return Math.max(
      1,
      this.messages.findLastIndex(({ role }) => role === 'assistant'),
    );
  }

  /**
   * Drops the first of these that is left: old results, the prefix, old replies, the latest
   * results.
   */
  #drop(): boolean {
    if (this.#dropOldResults()) return true;
    if (this.#prefix !== '') {
      this.#prefix = '';
      return true;
    }

    const replies = this.messages.flatMap(({ role }, at) => (role === 'assistant' ? at : []));
    // Before its first reply, an attempt can give up the whole earlier conversation, because the
    // task includes its last message.
    const isEarlier =
      replies.length === 1 && this.messages.at(-1) === this.#options.resumed?.messages.at(-1);
    if (replies.length < 2 && !isEarlier) {
      return fitHistory(this.messages, historyChars(this.messages) - 1) !== null;
    }

    const content = `${this.#options.task}\n\n[Your first steps were dropped for lack of space. Their edits are in the files.]`;
    const count = isEarlier ? this.messages.length : replies[Math.floor(replies.length / 2)]!;
    this.messages.splice(0, count, { role: 'user', content });
    this.exchanges.length = 0;
    return true;
  }

  #dropOldResults(): boolean {
    const latest = this.messages.splice(this.#latest);
    const dropped = fitHistory(this.messages, historyChars(this.messages) - 1);
    this.messages.push(...latest);
    return dropped !== null;
  }
}

/**
 * Errs on the high side, also for numbers and scripts other than Latin, which take far more than a
 * token per four characters.
 */
function estimateTokens(text: string): number {
  const pieces = text.match(/[A-Z]?[a-z]{1,6}|[A-Z]{1,3}| {2,8}|[^ ]/g)?.length ?? 0;
  return pieces + (Buffer.byteLength(text) - text.length) / 2;
}
