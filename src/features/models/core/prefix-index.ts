/**
 * What a server probably has in its prompt cache: the hashes of the blocks that went there last, up to a bound. Holds no text. The
 * first blocks of a prompt are touched last, so that the end of a prompt is forgotten before its beginning, as the servers do it.
 *
 * A prompt is a chain of blocks. The hash of each covers all before it: whoever has a block has the whole prompt up to there.
 * Sources: Kwon et al., PagedAttention, 2023; Zheng et al., SGLang (RadixAttention), 2024.
 */
import { hashKey, type KeySecret } from '../../../core/structures/index.ts';

const BLOCK_CHARS = 512; // some 128 tokens: a server's own blocks are smaller, and what is lost by that is half a block a prompt
const BLOCKS_MAX = 16_384; // two million tokens: longer than what any model takes

/** Hashes of the blocks of a prompt, its last, shorter one included. */
export function blocksOf(parts: readonly string[]): number[] {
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
    for (; rest.length - at >= BLOCK_CHARS && blocks.length < BLOCKS_MAX; at += BLOCK_CHARS)
      add(rest.slice(at, at + BLOCK_CHARS));
    rest = rest.slice(at);
  }
  if (rest !== '' && blocks.length < BLOCKS_MAX) add(rest);
  return blocks;
}

export class PrefixIndex {
  readonly #blocksMax: number;
  #held = new Set<number>();
  // One walk for good: it stands at the oldest entry, where a new one would pass all that were deleted before it.
  #oldest = this.#held.values();

  constructor(blocksMax: number) {
    this.#blocksMax = blocksMax;
  }

  get size(): number {
    return this.#held.size;
  }

  /** How many blocks from the first on are held. */
  held(blocks: readonly number[]): number {
    let count = 0;
    while (count < blocks.length && this.#held.has(blocks[count]!)) count += 1;
    return count;
  }

  touch(blocks: readonly number[]): void {
    for (let i = blocks.length - 1; i >= 0; i--) {
      this.#held.delete(blocks[i]!);
      this.#held.add(blocks[i]!);
      if (this.#held.size > this.#blocksMax) this.#held.delete(this.#oldest.next().value!);
    }
  }

  clear(): void {
    this.#held = new Set();
    this.#oldest = this.#held.values();
  }
}
