/**
 * Semantic search over a memory's embeddings. It limits the time that a recall waits for the
 * embedding model, and reports what it could not search in `gaps`, a list of notes for the caller.
 *
 * Memories are embedded in chunks. The `VectorTracker` queues new chunks in the vector file, where
 * they are *pending* and numbered in order (`n`). `Backfill` embeds the pending chunks in the
 * background, and verifies that the provider still serves the model that made the stored vectors.
 */
import { errorMessage } from '../../../../core/kernel/index.ts';
import type { Similar, SimilarResult } from '../recall/similar.ts';
import { Backfill } from './backfill.ts';
import { standardScale, UNRELATED_TEXTS } from './calibration.ts';
import type { Embedder } from './embedder.ts';
import { nearest } from './nearest.ts';
import { EmbeddingError } from './providers.ts';
import type { VectorTracker } from './tracker.ts';
import type { Vector } from './vector.ts';

const CANDIDATES = 200; // more than any result limit, because duplicates are merged afterwards
// After a timeout, recalls skip the provider for this multiple of the timeout.
const PAUSE_TIMEOUTS = 2;
const WARNING_EVERY_MS = 600_000;
const REASON_CHARS_MAX = 400;

/** How far the memories have been embedded. */
export interface EmbeddingStatus {
  /** The name of the model. */
  readonly model: string;
  /** The number of memories that semantic recall covers. */
  readonly embedded: number;
  /** The number of memories that are still to be embedded. */
  readonly pending: number;
  /** The number of memories with text that the model rejected. */
  readonly rejected: number;
  /** Why embedding stopped, or null. An open memory retries by itself. */
  readonly error: string | null;
}

export class SemanticIndex implements Similar {
  readonly #embedder: Embedder;
  readonly #tracker: VectorTracker;
  readonly #backfill: Backfill;
  readonly #closed: AbortSignal;
  /**
   * Whether the memory is open for one short task only. It then embeds only on demand, and emits no
   * warnings.
   */
  readonly #isBrief: boolean;
  #verifying: Promise<void> | null = null;
  /** The vectors of `UNRELATED_TEXTS`, and the fingerprint of the model that made them. */
  #unrelated: { readonly model: string; readonly vectors: Promise<readonly Vector[]> } | null =
    null;
  #pause: { readonly until: number; readonly error: EmbeddingError } | null = null;
  /**
   * A recall has already timed out waiting for the chunks up to this number, so later recalls wait
   * only for newer ones.
   */
  #backlogTo = 0;
  #warnedAt = -Infinity;

  constructor(embedder: Embedder, tracker: VectorTracker, closed: AbortSignal, isBrief: boolean) {
    this.#embedder = embedder;
    this.#tracker = tracker;
    this.#closed = closed;
    this.#isBrief = isBrief;
    this.#backfill = new Backfill(embedder, tracker, closed, (error) => this.#handleFailure(error));
  }

  /** Starts embedding the pending chunks in the background. */
  wake(): void {
    if (!this.#isBrief) this.#backfill.wake();
  }

  /**
   * Returns the memories of `scopes` that are most similar to `text`, best first. Never rejects: a
   * failure is reported in `gaps`.
   */
  async near(
    text: string,
    scopes: readonly string[],
    _?: number,
    accepts?: (id: string) => boolean,
  ): Promise<SimilarResult> {
    if (this.#pause !== null && performance.now() < this.#pause.until) {
      return keywordsOnly(this.#pause.error);
    }
    const { timeoutMs } = this.#embedder.options;
    const deadline = performance.now() + timeoutMs;
    try {
      const [query, unrelated] = await this.#embedder.within(
        timeoutMs,
        this.#closed,
        async (signal) =>
          [await this.#embedQuery(text, signal), await this.#unrelatedVectors()] as const,
      );
      await this.#catchUp(deadline - performance.now());
      const { file } = this.#tracker;
      const hits = await nearest(file, query, scopes, CANDIDATES, accepts);
      const standardize = standardScale(unrelated, query);
      return {
        ids: hits.map(({ id }) => id),
        scores: hits.map(({ similarity }) => standardize(similarity)),
        gaps: this.#gaps(file.count('pending', scopes), file.count('rejected', scopes)),
      };
    } catch (error) {
      if (isTimeout(error)) {
        this.#pause = { until: performance.now() + timeoutMs * PAUSE_TIMEOUTS, error };
      }
      this.#backfill.expireVerification();
      this.#handleFailure(error);
      return keywordsOnly(error);
    }
  }

  /**
   * Embeds until nothing is pending, the provider fails, or `timeoutMs` have passed. Rejected texts
   * get another attempt.
   */
  async embed(timeoutMs: number): Promise<EmbeddingStatus> {
    let failure: unknown = null;
    try {
      await this.#embedder.within(timeoutMs, this.#closed, async (signal) => {
        const file = await this.#tracker.current();
        if (!this.#backfill.isRunning) {
          file.requeueRejected();
          this.#backfill.expireVerification();
        }
        // Verify the model here only if nothing is pending. Otherwise the backfill verifies it, and
        // because the backfill continues after `timeoutMs`, it also notices a provider that never
        // answers.
        if (file.pending(1).length === 0) {
          await this.#backfill
            .verify(signal)
            .catch((error: unknown) => (failure = signal.aborted ? null : error));
        }
        if (failure !== null) return;
        this.#backfill.start();
        await this.#backfill.until(() => false, signal);
        failure = this.#backfill.failure;
      });
    } catch (error) {
      if (!isTimeout(error)) throw error;
    }
    const file = await this.#tracker.current();
    return {
      model: this.#embedder.options.provider.model,
      embedded: file.countEmbedded(),
      pending: file.count('pending'),
      rejected: file.count('rejected'),
      error: failure === null ? null : errorMessage(failure),
    };
  }

  async #embedQuery(text: string, signal: AbortSignal): Promise<Vector> {
    this.#verifying ??= this.#backfill.verify(signal).finally(() => (this.#verifying = null));
    const [verified, embedded] = await Promise.allSettled([
      this.#verifying,
      this.#embedder.query(text, signal),
    ]);
    // Throw this error first, because its message includes the provider's explanation.
    if (verified.status === 'rejected') throw verified.reason;
    if (embedded.status === 'rejected') throw embedded.reason;
    const query = embedded.value;
    if (query === null) throw this.#embedder.invalid('no vector for the query');
    // A vector of another length means that the provider may have changed its model, which is then
    // verified again.
    if (this.#backfill.hasModelDimensions(query)) return query;
    this.#backfill.expireVerification();
    await this.#backfill.verify(signal);
    if (!this.#backfill.hasModelDimensions(query)) {
      throw this.#embedder.invalid('vectors of different lengths');
    }
    return query;
  }

  /**
   * Embeds `UNRELATED_TEXTS` once for each model. The request outlives a recall that times out, so
   * that the next one has them.
   */
  #unrelatedVectors(): Promise<readonly Vector[]> {
    const model = String(this.#tracker.file.model?.probe);
    if (this.#unrelated?.model === model) return this.#unrelated.vectors;
    const vectors = this.#embedder
      .documents(UNRELATED_TEXTS, this.#closed)
      .then((all) =>
        all
          .filter((vector) => vector !== null)
          .filter((vector) => this.#backfill.hasModelDimensions(vector)),
      );
    this.#unrelated = { model, vectors };
    vectors.catch(() => (this.#unrelated = null));
    return vectors;
  }

  /** Waits up to `ms` for the vectors of the memories that were written before the recall. */
  async #catchUp(ms: number): Promise<void> {
    const deadline = performance.now() + ms;
    const file = await this.#tracker.current();
    const latest = file.pending(1)[0]?.n ?? 0;
    if (latest === 0) {
      this.#backlogTo = 0;
      return;
    }
    this.#backfill.start();
    const isDone = (): boolean => (file.pending(1, latest)[0]?.n ?? 0) <= this.#backlogTo;
    try {
      await this.#embedder.within(
        Math.max(0, deadline - performance.now()),
        this.#closed,
        (signal) => this.#backfill.until(isDone, signal),
      );
    } catch (error) {
      if (!isTimeout(error)) throw error;
      this.#backlogTo = latest;
    }
    this.#tracker.flush();
  }

  #gaps(pending: number, rejected: number): readonly string[] {
    const { failure } = this.#backfill;
    const searched = (count: number): string =>
      `${count} ${count === 1 ? 'memory was' : 'memories were'} searched by keywords only`;
    const next = failure === null ? 'skein memory embed finishes it' : shortMessage(failure);
    return [
      ...(pending === 0
        ? []
        : [`${searched(pending)}, because embedding is not complete: ${next}`]),
      ...(rejected === 0
        ? []
        : [`${searched(rejected)}, because the embedding model rejected the text`]),
    ];
  }

  /**
   * Handles a failure. It also emits a rate-limited warning, because callers such as `ctx.recall`
   * do not see gaps.
   */
  #handleFailure(error: unknown): void {
    if (this.#closed.aborted) return;
    this.#tracker.recover(error);
    if (this.#isBrief || performance.now() - this.#warnedAt < WARNING_EVERY_MS) return;
    this.#warnedAt = performance.now();
    process.emitWarning(
      `semantic recall falls back to keywords: ${shortMessage(error)}`,
      'SkeinWarning',
    );
  }
}

function keywordsOnly(error: unknown): SimilarResult {
  return {
    ids: [],
    gaps: [`semantic search is unavailable, so only keywords were used: ${shortMessage(error)}`],
  };
}

function shortMessage(error: unknown): string {
  return errorMessage(error).slice(0, REASON_CHARS_MAX).toWellFormed();
}

function isTimeout(error: unknown): error is EmbeddingError {
  return error instanceof EmbeddingError && error.kind === 'timeout';
}
