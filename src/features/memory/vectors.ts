/**
 * Wires up the embedding vectors of an open memory: keeps them in step with its commits, and
 * searches them if a model is configured.
 */
import { setMaxListeners } from 'node:events';
import { join } from 'node:path';
import { checkOptions, InvalidOptionError, is, TIMER_MS_MAX } from '../../core/kernel/index.ts';
import { withAncestors } from '../../core/protocol/halts/halt-order.ts';
import { HaltRegister } from '../../runtime/embedded/halt/register.ts';
import { embedderOptions } from './embedding-options.ts';
import { MemoryRefused } from './errors.ts';
import type { Similar } from './io/index.ts';
import { Embedder } from './io/vectors/embedder.ts';
import { SemanticIndex, type EmbeddingStatus } from './io/vectors/semantic-index.ts';
import { VectorTracker, type VectorTrackerOptions } from './io/vectors/tracker.ts';
import type { MemoryOptions } from './options.ts';

export class Vectors {
  /**
   * Applies commits to the vector file. It runs without a model too, so that vectors are always
   * deleted with their memories.
   */
  readonly follower: VectorTracker;
  /** The semantic search of a recall: the caller's own, or the built-in one. */
  readonly similar: Similar | undefined;
  readonly #semantic: SemanticIndex | null;
  readonly #closing = new AbortController();

  /**
   * Validates the options, but opens no file.
   * @throws InvalidOptionError
   */
  constructor(
    { home, embeddings, embeddingLimits, similar, brief = false }: MemoryOptions,
    files: VectorTrackerOptions,
    haltScopes: readonly string[],
  ) {
    if (similar !== undefined && embeddings !== undefined && embeddings !== false) {
      throw new InvalidOptionError(
        'openMemory: "similar" replaces the search that "embeddings" configures: pass only one of them',
      );
    }
    const embedder = similar === undefined ? embedderOptions(embeddings) : null;
    const scopes = [...haltScopes, ...(embeddingLimits?.haltScopes ?? [])];
    setMaxListeners(0, this.#closing.signal);
    this.follower = new VectorTracker(files, () => this.#semantic?.wake());
    this.#semantic =
      embedder === null
        ? null
        : new SemanticIndex(
            new Embedder(embedder, () => describeHalt(home, scopes), embeddingLimits),
            this.follower,
            this.#closing.signal,
            brief,
          );
    this.similar = similar ?? this.#semantic ?? undefined;
  }

  /**
   * Opens the vector file. Call it once this process has locked the memory's store.
   * @throws NewerFormatError
   */
  start(): void {
    this.follower.start();
    this.#semantic?.wake();
  }

  async embed(options: { readonly timeoutMs?: number }): Promise<EmbeddingStatus> {
    checkOptions('embed', options, { timeoutMs: is.integer(1, TIMER_MS_MAX) });
    if (this.#semantic !== null) return this.#semantic.embed(options.timeoutMs ?? TIMER_MS_MAX);
    throw new MemoryRefused(
      'invalid',
      'no embedding model is configured: set SKEIN_EMBEDDINGS_URL and SKEIN_EMBEDDINGS_MODEL, or the option "embeddings", for the process that opens the memory',
    );
  }

  /** Resolves when the vectors of deleted memories have been removed from the file. */
  async scrub(): Promise<void> {
    await this.follower.scrub();
    this.#semantic?.wake();
  }

  /**
   * Call it after the last commit. An embedding request in progress is abandoned, and is repeated
   * when the memory is next opened.
   */
  close(): Promise<void> {
    this.#closing.abort(new Error('the memory is closed'));
    return this.follower.close();
  }
}

/** Describes the halt that covers one of these scopes, or returns null if there is none. */
export function describeHalt(home: string, scopes: readonly string[]): string | null {
  const register = new HaltRegister({ path: join(home, 'halt.db'), readOnly: true });
  try {
    const [halt] = register.read().inForce(withAncestors(['global', ...scopes]));
    return halt === undefined ? null : `${halt.order.scope} is ${halt.level}`;
  } finally {
    register.close();
  }
}
