/**
 * Estimates the contents of a model server's prompt cache with a bounded LRU set of block hashes.
 * It stores no text.
 *
 * A prompt is a chain of blocks, and each hash covers all earlier blocks, so a matching hash means
 * that the whole prefix matches. A prompt's first blocks are touched last, so its end is evicted
 * before its beginning, as in the servers. Sources: Kwon et al., PagedAttention, 2023; Zheng et
 * al., SGLang (RadixAttention), 2024.
 */
import { hashKey, type KeySecret } from '../../../core/structures/index.ts';

// About 128 tokens; servers use smaller blocks, so half a block per prompt is missed on average.
const BLOCK_CHARS = 512;
const BLOCKS_MAX = 16_384; // two million tokens, more than any model's context

/**
 * Splits a prompt into blocks and returns their chained hashes, including that of a shorter last
 * block.
 */
export function hashPromptBlocks(parts: readonly string[]): number[] {
  const blocks: number[] = [];
  const hash = new Int32Array(2);
  let rest = '';
  const add = (text: string): void => {
    hashKey([hash[0]!, hash[1]!] satisfies KeySecret, text, hash);
    blocks.push(hash[0]!);
  };
  for (const part of parts) {
    rest += part;
    let at = 0;
    for (; rest.length - at >= BLOCK_CHARS && blocks.length < BLOCKS_MAX; at += BLOCK_CHARS) {
      add(rest.slice(at, at + BLOCK_CHARS));
    }
    rest = rest.slice(at);
  }
  if (rest !== '' && blocks.length < BLOCKS_MAX) add(rest);
  return blocks;
}

export class PrefixIndex {
  readonly #blocksMax: number;
  #blocks = new Set<number>();
  // A long-lived iterator that points at the oldest entry. Creating an iterator for each eviction
  // would be slow, because it would have to skip all the deleted entries first.
  #oldest = this.#blocks.values();

  constructor(blocksMax: number) {
    this.#blocksMax = blocksMax;
  }

  get size(): number {
    return this.#blocks.size;
  }

  /** The number of leading blocks that are cached. */
  cachedPrefixLength(blocks: readonly number[]): number {
    let count = 0;
    while (count < blocks.length && this.#blocks.has(blocks[count]!)) count += 1;
    return count;
  }

  /**
   * Marks a prompt's blocks as most recently used, and evicts the oldest blocks if the index is
   * full.
   */
  touch(blocks: readonly number[]): void {
    for (let i = blocks.length - 1; i >= 0; i--) {
      this.#blocks.delete(blocks[i]!);
      this.#blocks.add(blocks[i]!);
      if (this.#blocks.size > this.#blocksMax) this.#blocks.delete(this.#oldest.next().value!);
    }
  }

  clear(): void {
    this.#blocks = new Set();
    this.#oldest = this.#blocks.values();
  }
}
