/**
 * Computes embeddings in the background for the chunks of memory text that have none yet. The queue
 * of chunks and their vectors are in a `VectorFile`, which the `VectorTracker` keeps in step with
 * the memory's store. A *run* of this loop embeds batches, newest first, until the queue is empty.
 * While the embedding provider fails, it is retried with backoff.
 */
import { EventEmitter, once } from 'node:events';
import { backoffMs } from '../../../../core/structures/retry.ts';
import { BATCH_MAX, type Embedder } from './embedder.ts';
import { EmbeddingError } from './providers.ts';
import type { VectorTracker } from './tracker.ts';
import type { Vector } from './vector.ts';
import type { VectorFile } from './vector-file.ts';

const VERIFIED_MS = 60_000; // how long the provider is assumed to serve the same model
const RETRY_MS_MIN = 500;
const RETRY_MS_MAX = 60_000;

export class Backfill {
  /** Why the last run stopped early, or null. */
  failure: unknown = null;
  readonly #embedder: Embedder;
  readonly #tracker: VectorTracker;
  readonly #closed: AbortSignal;
  readonly #onFailure: (error: unknown) => void;
  readonly #steps = new EventEmitter().setMaxListeners(0);
  #isRunning = false;
  #retry: NodeJS.Timeout | null = null;
  #failures = 0;
  #verifiedAt = -Infinity;
  /**
   * Incremented when the model is replaced, so that a batch that is still in flight does not store
   * vectors of the old model.
   */
  #generation = 0;

  constructor(
    embedder: Embedder,
    tracker: VectorTracker,
    closed: AbortSignal,
    onFailure: (error: unknown) => void,
  ) {
    this.#embedder = embedder;
    this.#tracker = tracker;
    this.#closed = closed;
    this.#onFailure = onFailure;
    closed.addEventListener('abort', () => clearTimeout(this.#retry ?? undefined));
  }

  get isRunning(): boolean {
    return this.#isRunning;
  }

  /** Starts a run, unless a retry is already scheduled. */
  wake(): void {
    if (this.#retry === null) this.start();
  }

  start(): void {
    if (this.#isRunning || this.#closed.aborted) return;
    clearTimeout(this.#retry ?? undefined);
    this.#retry = null;
    this.#isRunning = true;
    void this.#run();
  }

  /**
   * Resolves when `isDone` returns true after a batch, or the run has ended. Rejects when `signal`
   * is aborted.
   */
  async until(isDone: () => boolean, signal: AbortSignal): Promise<void> {
    while (this.#isRunning && !isDone()) await once(this.#steps, 'step', { signal });
  }

  /**
   * Checks that the stored vectors come from the provider's current model, and queues all chunks
   * again if they do not.
   */
  async verify(signal: AbortSignal): Promise<void> {
    const known = this.#tracker.file.model;
    if (known !== null && performance.now() - this.#verifiedAt < VERIFIED_MS) return;
    const generation = this.#generation;
    const model = await this.#embedder.identify(known, signal);
    if (model !== known && generation === this.#generation) {
      this.#tracker.file.replaceModel(model);
      this.#generation += 1;
    }
    this.#verifiedAt = performance.now();
  }

  /** Forces the next `verify` to ask the provider. */
  expireVerification(): void {
    this.#verifiedAt = -Infinity;
  }

  /**
   * Whether the vector has the same length as `probe`, the stored model's vector for a fixed text.
   */
  hasModelDimensions(vector: Vector): boolean {
    return vector.length === this.#tracker.file.model?.probe.length;
  }

  async #run(): Promise<void> {
    try {
      for (
        let file = await this.#tracker.current();
        this.#hasWork(file);
        file = await this.#tracker.current()
      ) {
        await this.#embedBatch();
        this.#failures = 0;
        this.#steps.emit('step');
      }
      this.failure = null;
    } catch (error) {
      this.failure = error;
      if (!this.#closed.aborted) this.#retryLater(error);
    } finally {
      this.#isRunning = false;
      this.#steps.emit('step');
    }
  }

  /** Whether chunks are queued, or the stored vectors come from a model with another name. */
  #hasWork(file: VectorFile): boolean {
    return (
      file.pending(1).length > 0 || (file.model !== null && file.model.name !== this.#embedder.name)
    );
  }

  async #embedBatch(): Promise<void> {
    await this.verify(this.#closed);
    const file = await this.#tracker.current();
    const generation = this.#generation;
    const pending = file.pending(BATCH_MAX);
    const memories = new Map(
      [...new Set(pending.map(({ id }) => id))].map((id) => [id, this.#tracker.read(id)]),
    );
    // Bring the vector file up to date with these memories first, because the memory's store can be
    // one commit ahead of that file.
    file.transaction(() => memories.forEach((memory, id) => file.update(id, memory)));
    const chunks = pending.filter(({ id, digest }) => memories.get(id)?.chunks.has(digest));
    const texts = chunks.map(({ id, digest }) => memories.get(id)!.chunks.get(digest)!);
    const vectors = await this.#embedder.documents(texts, this.#closed);
    if (vectors.includes(null)) {
      // Check whether the provider is broken before marking these texts as rejected.
      this.expireVerification();
      await this.verify(this.#closed);
    }
    // Discard the vectors if the file or the model was replaced during the request.
    if (file !== (await this.#tracker.current()) || generation !== this.#generation) return;
    if (vectors.some((vector) => vector !== null && !this.hasModelDimensions(vector))) {
      throw this.#embedder.invalid('vectors of different lengths');
    }
    file.store(chunks, vectors);
    this.failure = null;
  }

  #retryLater(error: unknown): void {
    this.expireVerification();
    this.#onFailure(error);
    const askedMs =
      error instanceof EmbeddingError ? Math.min(error.retryAfterMs, RETRY_MS_MAX) : 0;
    const waitMs = backoffMs(this.#failures++, RETRY_MS_MIN, RETRY_MS_MAX);
    this.#retry = setTimeout(() => this.start(), Math.max(waitMs, askedMs)).unref();
  }
}
