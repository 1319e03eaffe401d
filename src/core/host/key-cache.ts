/**
 * The most recently used idempotency keys. It has two generations and drops the older one whole, so
 * eviction costs nothing per key.
 */
import type { Millis } from '../kernel/index.ts';

const KEYS_MAX = 16_384; // about 3 MB
const CHARS_PER_KEY = 128; // a cached result counts as one more key for this many characters

/** The stored record of an idempotency key: when it expires, and the result of its message. */
export interface StoredKey {
  readonly until: Millis;
  /** The result as canonical JSON. */
  readonly result: string | null;
}

export class KeyCache {
  readonly #generationMax: number;
  #young = new Map<string, StoredKey>();
  #old = new Map<string, StoredKey>();
  #weight = 0;
  #hasEvicted = false;

  constructor(keysMax: number = KEYS_MAX) {
    this.#generationMax = Math.min(keysMax, KEYS_MAX) / 2;
  }

  /** False as long as the cache still has every key that it was given. */
  get hasEvicted(): boolean {
    return this.#hasEvicted;
  }

  get(name: string): StoredKey | undefined {
    return this.#young.get(name) ?? this.#old.get(name);
  }

  set(name: string, kept: StoredKey): void {
    if (this.#weight >= this.#generationMax) {
      this.#hasEvicted ||= this.#old.size > 0;
      this.#old = this.#young;
      this.#young = new Map();
      this.#weight = 0;
    }
    this.#young.set(name, kept);
    this.#weight += 1 + (kept.result?.length ?? 0) / CHARS_PER_KEY;
  }
}
