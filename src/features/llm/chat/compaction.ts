/**
 * Decides when a chat's history is compacted: when it exceeds `maxHistoryTokens`, when the provider rejects a prompt as too long,
 * and when it outgrows the stored state. Only the model's history changes. The page and the audit read the turns' streams and steps.
 */
import { InvalidOptionError, PAYLOAD_BYTES_MAX } from '../../../core/kernel/index.ts';
import type { AgentContext } from '../../flow/context.ts';
import { asFinal } from '../../flow/failures.ts';
import { compactTurns, type HistoryFormat, type SizeLimit } from './compaction-rule.ts';
import { asObject } from './requests.ts';

/** The rest of the limit is left for the ids of the turns. */
const STATE_BYTES_MAX = PAYLOAD_BYTES_MAX - 2 * 2 ** 20;
const BYTES_PER_TOKEN = 4;
/** Providers count an image or a document by its content, which is unknown here. */
const TOKENS_PER_FILE = 1_500;
const FILE_TYPES: ReadonlySet<unknown> = new Set(['file', 'image', 'audio', 'input_file', 'input_image']);
const REJECTIONS_MAX = 12;
/** The codes for a prompt that is too long: OpenAI's, which many compatible servers share, and that of llama.cpp. */
const TOO_LONG_CODES: ReadonlySet<unknown> = new Set(['context_length_exceeded', 'exceed_context_size_error']);
const CONTENT_TOO_LARGE = 413;

/** The second argument of a `CompactionRule`. */
export interface CompactionContext<Item> extends SizeLimit<Item> {
  /** The context of the turn's handler. A rule that calls a model must do so through an adapter or in a step. */
  readonly ctx: AgentContext;
}

/**
 * Shortens a history that is too long. `turns` has the SDK's items of each turn, and the last turn is the one being answered.
 * Return as many turns or fewer: they replace the newest ones, and the others are removed.
 *
 * @example
 * compact: (turns) => turns.slice(-10)
 */
export type CompactionRule<Item> = (turns: Item[][], context: CompactionContext<Item>) => Item[][] | Promise<Item[][]>;

/** When and how a chat's history is compacted. */
export interface CompactionOptions<Item> {
  /**
   * The most tokens of history in a prompt, estimated as one for four bytes. Leave room for the instructions, the tools and the
   * answer. Default: no limit, until the provider reports with an error code that a prompt is too long.
   */
  readonly maxHistoryTokens?: number;
  /** Replaces the default rule, which removes old tool results and reasoning, then old files, then the oldest turns. */
  readonly compact?: CompactionRule<Item>;
}

/** The compaction of one run of a turn's handler. */
export class Compaction<Item> {
  /** Whether this turn has shortened a prompt or the history. */
  hasCompacted = false;
  readonly #ctx: AgentContext;
  readonly #format: HistoryFormat<Item>;
  readonly #rule: CompactionRule<Item> | undefined;
  #maxTokens: number;
  #wasRejected = false;

  constructor(ctx: AgentContext, format: HistoryFormat<Item>, { maxHistoryTokens, compact }: CompactionOptions<Item>) {
    this.#ctx = ctx;
    this.#format = format;
    this.#rule = compact;
    this.#maxTokens = maxHistoryTokens ?? Infinity;
  }

  /** Returns the same number of turns, within the limit on tokens. */
  forPrompt(turns: Item[][]): Promise<Item[][]> {
    return this.#fit(turns, { size: estimateTokens, maxSize: this.#maxTokens });
  }

  /** Returns the same number of turns, which can be stored whatever the user's rule does. */
  async forState(given: Item[][]): Promise<Item[][]> {
    const limit = { size: countBytes, maxSize: STATE_BYTES_MAX };
    const fits = (turns: Item[][]): boolean => countBytes(turns) <= STATE_BYTES_MAX;
    const history = this.#wasRejected ? await this.forPrompt(given) : given;
    if (fits(history)) return history;
    const byRule = await this.#fit(history, limit);
    if (fits(byRule)) return byRule;
    // The newest turn may be too large by itself. An empty turn after it lets the default rule shorten it like any other.
    return compactTurns([...byRule, []], limit, this.#format).slice(0, -1);
  }

  /** Sends a prompt within the limit. Each time the provider rejects it as too long, the limit falls below its size. */
  async callModel<R>(whole: Item[], send: (prompt: Item[]) => Promise<R>): Promise<R> {
    let prompt = await this.#fitPrompt(whole);
    /* oxlint-disable no-await-in-loop -- one attempt after another */
    for (let rejections = 1; ; rejections++)
      try {
        return await send(prompt);
      } catch (error) {
        if (!isTooLong(error) || rejections === REJECTIONS_MAX) throw error;
        const rejected = estimateTokens(prompt.filter((item) => !hasRole(item, 'system')));
        [this.#maxTokens, this.#wasRejected] = [Math.floor(0.75 * rejected), true];
        const shorter = await this.#fitPrompt(whole);
        if (estimateTokens(shorter) >= estimateTokens(prompt)) throw error;
        prompt = shorter;
      }
    /* oxlint-enable no-await-in-loop */
  }

  async #fitPrompt(prompt: Item[]): Promise<Item[]> {
    if (this.#maxTokens === Infinity) return prompt;
    const start = prompt.findIndex((item) => !hasRole(item, 'system'));
    const turns: Item[][] = [];
    for (const item of prompt.slice(start))
      if (turns.length === 0 || hasRole(item, 'user')) turns.push([item]);
      else turns.at(-1)!.push(item);
    return [...prompt.slice(0, start), ...(await this.forPrompt(turns)).flat()];
  }

  async #fit(turns: Item[][], limit: SizeLimit<Item>): Promise<Item[][]> {
    if (limit.maxSize === Infinity || limit.size(turns.flat()) <= limit.maxSize) return turns;
    this.hasCompacted = true;
    // The user's rule may run steps, which a turn that began before the rule was deployed has not stored.
    if (this.#rule === undefined || !this.#ctx.patched('compaction rule')) return compactTurns(turns, limit, this.#format);
    const { length } = turns;
    const kept: unknown = await this.#rule([...turns], { ...limit, ctx: this.#ctx });
    if (!Array.isArray(kept) || kept.length === 0 || kept.length > length || !kept.every(Array.isArray))
      throw asFinal(new InvalidOptionError(`chatAgent: "compact" must return 1 to ${length} turns, each a list of items`));
    return [...Array.from({ length: length - kept.length }, () => []), ...(kept as Item[][])];
  }
}

function hasRole(item: unknown, role: string): boolean {
  return asObject(item).role === role;
}

function countBytes(items: readonly unknown[]): number {
  return items.length === 0 ? 0 : Buffer.byteLength(JSON.stringify(items));
}

function estimateTokens(items: readonly unknown[]): number {
  let files = 0;
  const withoutFiles = (_: string, value: unknown): unknown => {
    if (value instanceof Uint8Array) return Buffer.from(value).toString();
    const { type, mediaType, data, file, image, audio } = asObject(value);
    if (!FILE_TYPES.has(type) || (data ?? file ?? image ?? audio) === undefined || String(mediaType).startsWith('text/'))
      return value;
    files += 1;
    return undefined;
  };
  if (items.length === 0) return 0;
  return Math.ceil(Buffer.byteLength(JSON.stringify(items, withoutFiles)) / BYTES_PER_TOKEN) + files * TOKENS_PER_FILE;
}

/** Looks for the code where the SDKs and their providers put it: in the error, its cause, or its parsed response. */
function isTooLong(error: unknown, depth = 0): boolean {
  const { code, type, status, statusCode, cause, data, error: inner } = asObject(error);
  if (TOO_LONG_CODES.has(code) || TOO_LONG_CODES.has(type) || (status ?? statusCode) === CONTENT_TOO_LARGE) return true;
  return depth < 4 && [cause, data, inner].some((one) => one !== undefined && isTooLong(one, depth + 1));
}
