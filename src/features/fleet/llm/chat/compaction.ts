/**
 * Decides when a chat's history is compacted: when it exceeds `maxHistoryTokens`, when the provider
 * rejects a prompt as too long, and when it outgrows the stored state. Only the model's history
 * changes. The page and the audit read the turns' streams and steps.
 *
 * Some providers do not say why a request is invalid. A *trial* is one shorter prompt, sent to find
 * out whether length was why.
 */
import { InvalidOptionError, PAYLOAD_BYTES_MAX } from '../../../../core/kernel/index.ts';
import type { AgentContext } from '../../engine/definition/context.ts';
import { asFinal } from '../../engine/failures.ts';
import { failedCall, restoreFailure } from '../call-failures.ts';
import { compactTurns, type HistoryFormat, type SizeLimit } from './compaction-rule.ts';
import type { RejectedTrials } from './rejected-trials.ts';
import { asObject } from './requests.ts';

/** The rest of the limit is left for the ids of the turns. */
const STATE_BYTES_MAX = PAYLOAD_BYTES_MAX - 2 * 2 ** 20;
const BYTES_PER_TOKEN = 4;
/** Providers count an image or a document by its content, which is unknown here. */
const TOKENS_PER_FILE = 1_500;
const FILE_TYPES: ReadonlySet<unknown> = new Set([
  'file',
  'image',
  'audio',
  'input_file',
  'input_image',
]);
const REJECTIONS_MAX = 12;
/**
 * The codes for a prompt that is too long: OpenAI's, which many compatible servers share, and that
 * of llama.cpp.
 */
const TOO_LONG_CODES: ReadonlySet<unknown> = new Set([
  'context_length_exceeded',
  'exceed_context_size_error',
]);
const CONTENT_TOO_LARGE_STATUS = 413;
/**
 * Other providers report a prompt that is too long like any invalid request, and give the reason
 * only in words.
 */
const INVALID_REQUEST_STATUSES: ReadonlySet<unknown> = new Set([400, 422]);
/**
 * A turn has one trial, so it has to fit a common context even if the history is many times larger,
 * as after an import.
 */
const TRIAL_TOKENS_MAX = 128_000;
const SHARE_OF_REJECTED_TRIAL = 0.25;

/** The second argument of a `CompactionRule`. */
export interface CompactionContext<Item> extends SizeLimit<Item> {
  /**
   * The context of the turn's handler. A rule that calls a model must do so through an adapter or
   * in a step.
   */
  readonly ctx: AgentContext;
}

/**
 * Shortens a history that is too long. `turns` has the SDK's items of each turn, and the last turn
 * is the one being answered. Return as many turns or fewer: they replace the newest ones, and the
 * others are removed.
 *
 * @example
 * compact: (turns) => turns.slice(-10)
 */
export type CompactionRule<Item> = (
  turns: Item[][],
  context: CompactionContext<Item>,
) => Item[][] | Promise<Item[][]>;

/** When and how a chat's history is compacted. */
export interface CompactionOptions<Item> {
  /**
   * The most tokens of history in a prompt, estimated as one for four bytes. Leave room for the
   * instructions, the tools and the answer. Default: no limit, until the provider rejects a prompt
   * and accepts a shorter one.
   */
  readonly maxHistoryTokens?: number;
  /**
   * Replaces the default rule, which removes old tool results and reasoning, then old files, then
   * the oldest turns.
   */
  readonly compact?: CompactionRule<Item>;
}

/** The compaction of one run of a turn's handler. */
export class Compaction<Item> {
  /** Whether this turn has shortened a prompt or the history. */
  hasCompacted = false;
  readonly #ctx: AgentContext;
  readonly #format: HistoryFormat<Item>;
  readonly #customRule: CompactionRule<Item> | undefined;
  readonly #rejectedTrials: RejectedTrials;
  #maxTokens: number;
  #hasFoundProviderLimit = false;

  constructor(
    ctx: AgentContext,
    format: HistoryFormat<Item>,
    { maxHistoryTokens, compact }: CompactionOptions<Item>,
    trials: RejectedTrials,
  ) {
    this.#rejectedTrials = trials;
    this.#ctx = ctx;
    this.#format = format;
    this.#customRule = compact;
    this.#maxTokens = maxHistoryTokens ?? Infinity;
  }

  /** Returns the same number of turns, within the limit on tokens. */
  forPrompt(turns: Item[][]): Promise<Item[][]> {
    return this.#compactToLimit(turns, { size: estimateTokens, maxSize: this.#maxTokens });
  }

  /** Returns the same number of turns, which can be stored whatever the user's rule does. */
  async forState(given: Item[][]): Promise<Item[][]> {
    const limit = { size: countBytes, maxSize: STATE_BYTES_MAX };
    const fits = (turns: Item[][]): boolean => countBytes(turns) <= STATE_BYTES_MAX;
    const history = this.#hasFoundProviderLimit ? await this.forPrompt(given) : given;
    if (fits(history)) return history;
    const compacted = await this.#compactToLimit(history, limit);
    if (fits(compacted)) return compacted;
    // The newest turn may be too large by itself. An empty turn after it lets the default rule
    // shorten it like any other.
    return compactTurns([...compacted, []], limit, this.#format).slice(0, -1);
  }

  /**
   * Sends a prompt within the limit. Each time the provider rejects it as too long, the limit falls
   * below its size.
   */
  async callModel<R>(fullPrompt: Item[], send: (prompt: Item[]) => Promise<R>): Promise<R> {
    let prompt = await this.#fitPrompt(fullPrompt);
    for (let rejections = 1; ; rejections++) {
      try {
        return await send(prompt);
      } catch (error) {
        if (rejections === REJECTIONS_MAX) throw error;
        if (!isTooLong(error)) return await this.#sendShorterTrial(error, fullPrompt, prompt, send);
        this.#maxTokens = tokenLimitBelow(prompt);
        this.#hasFoundProviderLimit = true;
        const shorter = await this.#fitPrompt(fullPrompt);
        if (estimateTokens(shorter) >= estimateTokens(prompt)) throw error;
        prompt = shorter;
      }
    }
  }

  /** If the trial is rejected too, the history stays as it was. */
  async #sendShorterTrial<R>(
    error: unknown,
    fullPrompt: Item[],
    rejected: Item[],
    send: (prompt: Item[]) => Promise<R>,
  ): Promise<R> {
    if (!isInvalidRequest(error) || !this.#ctx.patched('skein: try a shorter prompt')) throw error;
    if (
      this.#customRule === undefined &&
      rejected.filter((item) => !hasRole(item, 'system')).length === 1
    ) {
      throw error;
    }
    const limit = await this.#ctx.step('history limit', async () =>
      Math.min(
        tokenLimitBelow(rejected),
        TRIAL_TOKENS_MAX,
        Math.ceil(SHARE_OF_REJECTED_TRIAL * (await this.#rejectedTrials.lowest())),
      ),
    );
    // If the new message is too long by itself, the trial says nothing about the history.
    const newMessageFits =
      estimateTokens(rejected.filter((item) => hasRole(item, 'user')).slice(-1)) < limit;
    const before = { maxTokens: this.#maxTokens, hasCompacted: this.hasCompacted };
    try {
      this.#maxTokens = limit;
      const shorter = await this.#fitPrompt(fullPrompt);
      if (estimateTokens(shorter) >= estimateTokens(rejected)) throw error;
      const response = await send(shorter);
      this.#hasFoundProviderLimit = true;
      return response;
    } catch (trialError) {
      this.#maxTokens = before.maxTokens;
      this.hasCompacted = before.hasCompacted;
      if (!isInvalidRequest(trialError)) throw trialError;
    }
    await this.#failUntilRetried(error, newMessageFits ? limit : undefined);
    return this.callModel(fullPrompt, send);
  }

  /**
   * Throws the error, and returns once the turn's dead letter is retried. A retry repeats the last
   * failed step, which must not be the trial: after the cause is fixed, that would succeed and
   * shorten a history that fits.
   */
  async #failUntilRetried(error: unknown, rejectedLimit: number | undefined): Promise<void> {
    let isBeforeRetry = false;
    await this.#ctx.step('keep history', () => {
      isBeforeRetry = true;
      if (rejectedLimit !== undefined) this.#rejectedTrials.add(rejectedLimit);
    });
    try {
      await this.#ctx.step('model rejected', () => {
        if (isBeforeRetry) throw failedCall(error, false);
      });
    } catch (failure) {
      throw restoreFailure(failure, {}).thrown;
    }
  }

  async #fitPrompt(prompt: Item[]): Promise<Item[]> {
    if (this.#maxTokens === Infinity) return prompt;
    const historyStart = prompt.findIndex((item) => !hasRole(item, 'system'));
    const turns: Item[][] = [];
    for (const item of prompt.slice(historyStart)) {
      if (turns.length === 0 || hasRole(item, 'user')) turns.push([item]);
      else turns.at(-1)!.push(item);
    }
    return [...prompt.slice(0, historyStart), ...(await this.forPrompt(turns)).flat()];
  }

  async #compactToLimit(turns: Item[][], limit: SizeLimit<Item>): Promise<Item[][]> {
    if (limit.maxSize === Infinity || limit.size(turns.flat()) <= limit.maxSize) return turns;
    this.hasCompacted = true;
    // The user's rule may run steps, which a turn that began before the rule was deployed has not
    // stored.
    if (this.#customRule === undefined || !this.#ctx.patched('compaction rule')) {
      return compactTurns(turns, limit, this.#format);
    }
    const { length } = turns;
    const kept: unknown = await this.#customRule([...turns], { ...limit, ctx: this.#ctx });
    if (
      !Array.isArray(kept) ||
      kept.length === 0 ||
      kept.length > length ||
      !kept.every(Array.isArray)
    ) {
      throw asFinal(
        new InvalidOptionError(
          `chatAgent: "compact" must return 1 to ${length} turns, each a list of items`,
        ),
      );
    }
    return [...Array.from({ length: length - kept.length }, () => []), ...(kept as Item[][])];
  }
}

function hasRole(item: unknown, role: string): boolean {
  return asObject(item).role === role;
}

function tokenLimitBelow(prompt: readonly unknown[]): number {
  return Math.floor(0.75 * estimateTokens(prompt.filter((item) => !hasRole(item, 'system'))));
}

function countBytes(items: readonly unknown[]): number {
  return items.length === 0 ? 0 : Buffer.byteLength(JSON.stringify(items));
}

function estimateTokens(items: readonly unknown[]): number {
  let files = 0;
  const withoutFiles = (_: string, value: unknown): unknown => {
    if (value instanceof Uint8Array) return Buffer.from(value).toString();
    const { type, mediaType, data, file, image, audio } = asObject(value);
    if (
      !FILE_TYPES.has(type) ||
      (data ?? file ?? image ?? audio) === undefined ||
      String(mediaType).startsWith('text/')
    ) {
      return value;
    }
    files += 1;
    return undefined;
  };
  if (items.length === 0) return 0;
  return (
    Math.ceil(Buffer.byteLength(JSON.stringify(items, withoutFiles)) / BYTES_PER_TOKEN) +
    files * TOKENS_PER_FILE
  );
}

function isTooLong(error: unknown): boolean {
  return errorLayers(error).some(
    ({ code, type, status, statusCode }) =>
      TOO_LONG_CODES.has(code) ||
      TOO_LONG_CODES.has(type) ||
      (status ?? statusCode) === CONTENT_TOO_LARGE_STATUS,
  );
}

/** An error inside a stream has no status of its own, and gateways give it as the code. */
function isInvalidRequest(error: unknown): boolean {
  return errorLayers(error).some(({ code, status, statusCode }) =>
    [code, status, statusCode].some((value) => INVALID_REQUEST_STATUSES.has(value)),
  );
}

/**
 * The places where the SDKs and their providers put a code: the error, its cause, and its parsed
 * response.
 */
function errorLayers(error: unknown, depth = 0): Readonly<Record<string, unknown>>[] {
  if (error === undefined || depth > 4) return [];
  const fields = asObject(error);
  return [
    fields,
    ...[fields.cause, fields.data, fields.error].flatMap((inner) => errorLayers(inner, depth + 1)),
  ];
}
