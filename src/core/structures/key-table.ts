/**
 * A fixed-size set of keys with expiry times, for deduplication at about 100,000 lookups a second.
 * It stores a 64-bit keyed hash of each key. A `Map` of strings would take ten times the memory,
 * and forty times as long to evict. The table never allocates after construction and never evicts
 * an unexpired key. When it is full, `add` returns `full` and the caller applies backpressure.
 *
 * It uses open addressing with linear probing. Each `add` sweeps a few slots and removes expired
 * keys by backward-shift deletion (Knuth, TAOCP 3, 6.4, algorithm R), so there are no tombstones.
 * The hash is HalfSipHash-2-4 (Aumasson and Bernstein, 2012), so an attacker without the secret can
 * cause neither clustering nor collisions. A new key collides by chance with probability n / 2^64,
 * which is once in two years at 3 million keys and 100,000 new keys a second.
 */
import { assert } from '../kernel/index.ts';

/**
 * Each slot has four 32-bit words: hash low, hash high, expiry low and expiry high. An expiry of 0
 * marks an empty slot.
 */
const WORDS = 4;
const LOAD = 0.75; // maximum load factor: under 3 probes on average; 3,145,728 keys take 67 MB
const SWEEP_EACH = 8; // slots swept by each `add`, so a full pass takes slots / 8 calls
const SWEEP_FULL = 1024; // slots swept when the table is full, about a microsecond of work
const CAPACITY_MAX = 50_331_648; // 1 GiB

/**
 * `known`: the key is present and unexpired. `full`: the key was not added, because the table has
 * no space until a key expires.
 */
export type KeyAddResult = 'added' | 'known' | 'full';

export class KeyTable {
  readonly capacity: number;
  readonly bytes: number;
  readonly #words: Int32Array;
  readonly #mask: number;
  #cursor = 0;
  #size = 0;

  /**
   * Allocates space for `capacity` keys. The number of 16-byte slots is 4/3 of `capacity`, rounded
   * up to a power of two.
   */
  constructor(capacity: number) {
    assert(
      Number.isInteger(capacity) && capacity > 0 && capacity <= CAPACITY_MAX,
      `a key table holds 1..${CAPACITY_MAX} keys, not ${capacity}`,
    );
    let slots = 8;
    while (slots * LOAD < capacity) slots *= 2;
    this.capacity = capacity;
    this.#words = new Int32Array(slots * WORDS);
    this.#mask = slots - 1;
    this.bytes = this.#words.byteLength;
  }

  /** The number of stored keys, including expired ones that have not been swept yet. */
  get size(): number {
    return this.#size;
  }

  /** Whether the key is present and unexpired. `low` and `high` are the halves of its `hashKey`. */
  has(low: number, high: number, now: number): boolean {
    const at = this.#find(low, high);
    return at >= 0 && this.#expiry(at) > now;
  }

  /**
   * Stores a key until `expiresAt`, an integer from 1 to 2^53 - 1. A key that is present and
   * unexpired keeps its expiry.
   */
  add(low: number, high: number, expiresAt: number, now: number): KeyAddResult {
    this.#sweep(now);
    let at = this.#find(low, high);
    if (at >= 0) {
      if (this.#expiry(at) > now) return 'known';
    } else {
      if (this.#size >= this.capacity) return 'full';
      at = ~at;
      this.#words[at * WORDS] = low;
      this.#words[at * WORDS + 1] = high;
      this.#size += 1;
    }
    this.#words[at * WORDS + 2] = expiresAt | 0;
    this.#words[at * WORDS + 3] = (expiresAt / 0x1_0000_0000) | 0;
    return 'added';
  }

  /**
   * Returns the key's slot. If the key is absent, returns the bitwise complement of the empty slot
   * where it belongs.
   */
  #find(low: number, high: number): number {
    const words = this.#words;
    for (let at = low & this.#mask; ; at = (at + 1) & this.#mask) {
      const word = at * WORDS;
      if (words[word] === low && words[word + 1] === high && !this.#isEmpty(at)) return at;
      if (this.#isEmpty(at)) return ~at;
    }
  }

  #isEmpty(at: number): boolean {
    return (this.#words[at * WORDS + 2]! | this.#words[at * WORDS + 3]!) === 0;
  }

  #expiry(at: number): number {
    return this.#words[at * WORDS + 3]! * 0x1_0000_0000 + (this.#words[at * WORDS + 2]! >>> 0);
  }

  #sweep(now: number): void {
    for (
      let swept = 0;
      swept < SWEEP_EACH || (this.#size >= this.capacity && swept < SWEEP_FULL);
      swept++
    ) {
      if (!this.#isEmpty(this.#cursor) && this.#expiry(this.#cursor) <= now) {
        this.#remove(this.#cursor);
      }
      // A removal keeps the cursor, to check the key that shifted in.
      else {
        this.#cursor = (this.#cursor + 1) & this.#mask;
      }
    }
  }

  /** Backward-shift deletion: moves later keys of the probe sequence into the emptied slot. */
  #remove(gap: number): void {
    const words = this.#words;
    const mask = this.#mask;
    for (let at = (gap + 1) & mask; !this.#isEmpty(at); at = (at + 1) & mask) {
      const preferredSlot = words[at * WORDS]! & mask;
      // The key cannot move before its preferred slot.
      if (((at - preferredSlot) & mask) < ((at - gap) & mask)) continue;
      for (let i = 0; i < WORDS; i++) words[gap * WORDS + i] = words[at * WORDS + i]!;
      gap = at;
    }
    for (let i = 0; i < WORDS; i++) words[gap * WORDS + i] = 0;
    this.#size -= 1;
  }
}

/**
 * The hash key: two random 32-bit words that the table's owner generates once. It may be persisted
 * but must be kept from peers.
 */
export type KeySecret = readonly [number, number];

/**
 * HalfSipHash-2-4 of the UTF-16 code units of a text (little endian): 64 bits into `out[0]` (low)
 * and `out[1]` (high).
 */
export function hashKey([k0, k1]: KeySecret, text: string, out: Int32Array): void {
  let v0 = k0 | 0;
  let v1 = k1 ^ 0xee;
  let v2 = k0 ^ 0x6c796765;
  let v3 = k1 ^ 0x74656462;
  const pairs = text.length >> 1;
  // Each iteration of the loop absorbs two code units. After those, one iteration absorbs any odd
  // code unit together with the length, and the last two produce the output words with four
  // SipRounds each.
  for (let i = 0; i <= pairs + 2; i++) {
    let word = 0;
    let rounds = 2;
    if (i < pairs) {
      word = text.charCodeAt(2 * i) | (text.charCodeAt(2 * i + 1) << 16);
    } else if (i === pairs) {
      word = (text.length % 2 === 1 ? text.charCodeAt(2 * i) : 0) | (text.length << 25);
    } else {
      rounds = 4;
      if (i === pairs + 1) {
        v2 ^= 0xee;
      } else {
        out[0] = v1 ^ v3;
        v1 ^= 0xdd;
      }
    }
    v3 ^= word;
    for (; rounds > 0; rounds--) {
      v0 = (v0 + v1) | 0;
      v1 = ((v1 << 5) | (v1 >>> 27)) ^ v0;
      v0 = (v0 << 16) | (v0 >>> 16);
      v2 = (v2 + v3) | 0;
      v3 = ((v3 << 8) | (v3 >>> 24)) ^ v2;
      v0 = (v0 + v3) | 0;
      v3 = ((v3 << 7) | (v3 >>> 25)) ^ v0;
      v2 = (v2 + v1) | 0;
      v1 = ((v1 << 13) | (v1 >>> 19)) ^ v2;
      v2 = (v2 << 16) | (v2 >>> 16);
    }
    v0 ^= word;
  }
  out[1] = v1 ^ v3;
}
