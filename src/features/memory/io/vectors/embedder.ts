/**
 * Turns texts into embedding vectors. It validates what the provider returns, applies timeouts, and
 * bisects a failed batch to isolate the texts that the provider rejects.
 */
import type { ModelSource } from '../../../../platform/llm/model-prices.ts';
import { split } from './chunks.ts';
import { EmbeddingError, type Provider } from './providers.ts';
import { cosine, isZero, mean, quantize, type Vector } from './vector.ts';

/**
 * OpenAI accepts 2,048 inputs, but batches are kept small because a local CPU server must finish
 * one before it answers a query.
 */
export const BATCH_MAX = 32;
const DIMENSIONS_MAX = 16_384;
// A shorter text cannot have been rejected for its length, so it is not split.
const DIVISIBLE_BYTES = 96;
const REQUEST_TIMEOUTS = 12; // the timeout of one provider request, as a multiple of `timeoutMs`
const GROW_AFTER = 64; // after this many successful requests, a reduced batch size doubles
// Vectors this similar count as equal, because a model's results vary with the batch and the
// hardware.
const SAME_COSINE = 0.98;
const BYTES_PER_TOKEN = 4; // for a provider that reports no usage
/** Fixed texts that are embedded to identify a model and to test whether the provider works. */
const PROBE = 'The quick brown fox jumps over the lazy dog.';
const OTHER_PROBE = 'Prices rose by three percent last year.';

export interface EmbedderOptions {
  readonly provider: Provider;
  readonly queryPrefix: string;
  readonly documentPrefix: string;
  /** How long a recall waits. */
  readonly timeoutMs: number;
  /** 0 for a free model, undefined for the list price. */
  readonly usdPerMillionTokens: number | undefined;
  readonly source: ModelSource;
}

/** The budget that pays for requests. */
export interface EmbeddingAccount {
  /** Reserves for a request, or returns why it may not start. */
  readonly reserve: (
    request: Pick<EmbedderOptions, 'source' | 'usdPerMillionTokens'> & {
      readonly texts: readonly string[];
    },
    signal: AbortSignal,
  ) => Promise<EmbeddingReservation | string>;
}

interface EmbeddingReservation {
  /** Makes the request so that the calling step does not count it too. */
  readonly run: <T>(request: () => T) => T;
  /** Call it once, with 0 if the request was not billed. */
  readonly settle: (tokens: number, isEstimate: boolean) => void;
}

/**
 * Identifies a model by its name and its vector for a fixed text, because a server can change the
 * model behind a name.
 */
export interface Fingerprint {
  readonly name: string;
  readonly probe: Vector;
}

export class Embedder {
  readonly options: EmbedderOptions;
  /** The model's name and document prefix. Vectors made under another name are not comparable. */
  readonly name: string;
  readonly #halt: () => string | null;
  readonly #account: EmbeddingAccount | undefined;
  #batchMax = BATCH_MAX;
  #successes = 0;
  #rejections = 0;

  /** `halt` returns a description of the halt in force, or null. */
  constructor(
    options: EmbedderOptions,
    halt: () => string | null,
    account: EmbeddingAccount | undefined,
  ) {
    this.#halt = halt;
    this.#account = options.usdPerMillionTokens === 0 ? undefined : account;
    this.options = options;
    this.name = JSON.stringify([options.provider.model, options.documentPrefix]);
  }

  /**
   * Fingerprints the provider's model, and returns `known` if it is unchanged. A new model must
   * pass sanity checks first.
   */
  async identify(known: Fingerprint | null, signal: AbortSignal): Promise<Fingerprint> {
    const probe = await this.#probe(PROBE, signal);
    if (known?.name === this.name && isSame(known.probe, probe)) return known;
    if (!isSame(probe, await this.#probe(PROBE, signal))) {
      throw this.invalid('different vectors for the same text');
    }
    if (known !== null) {
      const other = await this.#probe(OTHER_PROBE, signal);
      if (other.every((value, i) => value === probe[i])) {
        throw this.invalid('the same vector for different texts');
      }
    }
    return { name: this.name, probe };
  }

  /**
   * Embeds documents. The result has null for each text that the provider rejects.
   * @throws EmbeddingError if the provider fails regardless of the text.
   */
  documents(texts: readonly string[], signal: AbortSignal): Promise<readonly (Vector | null)[]> {
    return this.#embed(texts, this.options.documentPrefix, signal);
  }

  /**
   * Embeds a query. A long one gets the mean of its chunks' vectors. Returns null if the provider
   * rejects all of it.
   */
  async query(text: string, signal: AbortSignal): Promise<Vector | null> {
    const vectors = (await this.#embed(split(text), this.options.queryPrefix, signal)).filter(
      (vector) => vector !== null,
    );
    return vectors.length === 0 ? null : mean(vectors);
  }

  invalid(what: string): EmbeddingError {
    return new EmbeddingError('unavailable', `${this.options.provider.label} returned ${what}`);
  }

  /**
   * Embeds the texts. A batch that is too large, or that the provider rejects, is split in halves
   * recursively.
   */
  async #embed(
    texts: readonly string[],
    prefix: string,
    signal: AbortSignal,
  ): Promise<readonly (Vector | null)[]> {
    if (texts.length === 0) return [];
    const inHalves = async (): Promise<readonly (Vector | null)[]> => {
      const half = Math.ceil(texts.length / 2);
      return [
        ...(await this.#embed(texts.slice(0, half), prefix, signal)),
        ...(await this.#embed(texts.slice(half), prefix, signal)),
      ];
    };
    const batchMax = Math.min(
      this.#batchMax,
      Math.max(1, (await this.options.provider.batchMax) ?? Infinity),
    );
    if (texts.length > batchMax) return inHalves();
    const vectors = await this.#attempt(texts, prefix, signal);
    if (vectors !== null) return vectors;
    await this.#probe(PROBE, signal); // throws if the provider also fails on a harmless text
    // The provider works, so the texts or the size of the batch caused the failure.
    if (texts.length === 1) return [await this.#embedRejected(texts[0]!, prefix, signal)];
    const rejections = this.#rejections;
    const halves = await inHalves();
    // Both halves succeeded, so the batch was too large.
    if (this.#rejections === rejections) this.#shrink(texts.length);
    return halves;
  }

  /**
   * Retries a text that the provider rejected. A long text is split, and gets the mean of its
   * parts' vectors. A short text gets a second attempt.
   */
  async #embedRejected(text: string, prefix: string, signal: AbortSignal): Promise<Vector | null> {
    const bytes = Buffer.byteLength(text);
    if (bytes <= DIVISIBLE_BYTES) return (await this.#attempt([text], prefix, signal))?.[0] ?? null;
    const vectors: Vector[] = [];
    for (const part of split(text, Math.ceil(bytes * 0.6), 0)) {
      const [vector = null] = await this.#embed([part], prefix, signal);
      if (vector === null) return null;
      vectors.push(vector);
    }
    return mean(vectors);
  }

  /** Sends one batch. Returns null if the request failed and its texts may be the cause. */
  async #attempt(
    texts: readonly string[],
    prefix: string,
    signal: AbortSignal,
  ): Promise<readonly (Vector | null)[] | null> {
    try {
      const vectors = await this.#request(
        texts.map((text) => prefix + text),
        signal,
      );
      if (++this.#successes % GROW_AFTER === 0) {
        this.#batchMax = Math.min(BATCH_MAX, this.#batchMax * 2);
      }
      return vectors.map((vector) => (isZero(vector) ? null : vector));
    } catch (error) {
      if (!(error instanceof EmbeddingError)) throw error;
      if (error.kind === 'timeout' && texts.length > 1) this.#shrink(texts.length);
      if (error.kind !== 'input') throw error;
      this.#rejections += 1;
      return null;
    }
  }

  #shrink(failedBatchSize: number): void {
    this.#batchMax = Math.ceil(failedBatchSize / 2);
    this.#successes = 0;
  }

  async #probe(text: string, signal: AbortSignal): Promise<Vector> {
    try {
      return (await this.#request([this.options.documentPrefix + text], signal))[0]!;
    } catch (error) {
      if (!(error instanceof EmbeddingError) || error.detail === '') throw error;
      throw new EmbeddingError(
        error.kind,
        `${error.message}: ${error.detail}`,
        '',
        error.retryAfterMs,
      );
    }
  }

  async #request(texts: readonly string[], signal: AbortSignal): Promise<readonly Vector[]> {
    const { provider, timeoutMs } = this.options;
    const vectors = await this.within(timeoutMs * REQUEST_TIMEOUTS, signal, (bounded) =>
      this.#send(texts, bounded),
    );
    if (!Array.isArray(vectors) || vectors.length !== texts.length || !vectors.every(isVector)) {
      throw new EmbeddingError(
        'input',
        `${provider.label} did not return one vector of numbers for each text`,
      );
    }
    return vectors.map((vector) => quantize(Array.from(vector)));
  }

  async #send(texts: readonly string[], signal: AbortSignal): Promise<unknown> {
    let reservation =
      this.#halt() ?? (await this.#account?.reserve({ ...this.options, texts }, signal));
    if (typeof reservation === 'string') throw paused(reservation);
    const settle = (tokens: number, isEstimate = false): void => {
      if (typeof reservation === 'object') reservation.settle(tokens, isEstimate);
      reservation = undefined;
    };
    const charge = (reported: unknown): void => {
      const isReported =
        typeof reported === 'number' && Number.isSafeInteger(reported) && reported > 0;
      settle(
        isReported ? reported : Math.ceil(Buffer.byteLength(texts.join('')) / BYTES_PER_TOKEN),
        !isReported,
      );
    };

    try {
      const halt = this.#halt();
      if (halt !== null) throw paused(halt);
      signal.throwIfAborted();
      // The provider may bill a request that is given up.
      signal.addEventListener('abort', () => charge(undefined));
      const embed = (): Promise<unknown> => this.options.provider.embed(texts, signal, charge);
      return await (reservation?.run(embed) ?? embed());
    } finally {
      settle(0);
    }
  }

  /** Rejects after `ms`, or when `signal` is aborted, even if `work` ignores its signal. */
  async within<T>(
    ms: number,
    signal: AbortSignal,
    work: (signal: AbortSignal) => Promise<T>,
  ): Promise<T> {
    signal.throwIfAborted();
    const bounded = new AbortController();
    const stopped = Promise.withResolvers<never>();
    const stop = (reason: unknown): void => {
      stopped.reject(reason);
      bounded.abort(reason);
    };
    const onAbort = (): void => stop(signal.reason);
    const onTimeout = (): void =>
      stop(
        new EmbeddingError(
          'timeout',
          `${this.options.provider.label} did not answer within ${ms} ms`,
        ),
      );
    const timer = setTimeout(onTimeout, ms);
    signal.addEventListener('abort', onAbort);
    try {
      return await Promise.race([stopped.promise, work(bounded.signal)]);
    } finally {
      clearTimeout(timer);
      signal.removeEventListener('abort', onAbort);
    }
  }
}

function paused(reason: string): EmbeddingError {
  return new EmbeddingError('unavailable', `embedding is paused: ${reason}`);
}

function isVector(value: unknown): value is ArrayLike<number> {
  const isList =
    Array.isArray(value) || value instanceof Float32Array || value instanceof Float64Array;
  return (
    isList &&
    value.length > 0 &&
    value.length <= DIMENSIONS_MAX &&
    Array.from<unknown>(value).every(Number.isFinite)
  );
}

function isSame(a: Vector, b: Vector): boolean {
  return cosine(a, b) >= SAME_COSINE || (a.length === b.length && isZero(a) && isZero(b));
}
