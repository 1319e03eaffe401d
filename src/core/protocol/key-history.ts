/**
 * Which key spoke for whom, and when, as a ledger tells it: entries of kind `membership` in their order. What they say is folded by
 * the same key ring that hosts use, so nobody has to believe whoever wrote the log about it; whom it trusted to begin with, and
 * when a realm that it joined later took a record, it can only state.
 */
import { fromHex, fromUtf8, type Millis } from '../kernel/index.ts';
import type { Crypto } from './crypto.ts';
import { type KeyRow, KeyRing } from './key-ring.ts';

/**
 * The body of an entry of kind `membership`; bytes are lower-case hexadecimal. `at`: since when it counts, where that was before the
 * entry: who joins late is told of keys that have ended, and they were good in their time.
 */
export type KeyFact =
  /** Trusted from the configuration. */
  | { readonly authority: string; readonly publicKey: string; readonly at?: Millis }
  /** A key was admitted, succeeded or revoked: the signed record (`membership.ts`). */
  | { readonly record: string; readonly at?: Millis }
  /** The line of the key that signs this log's checkpoints from here on. */
  | { readonly checkpoints: string };

export class KeyHistory {
  readonly #ring: KeyRing;

  constructor(primitives: Crypto) {
    this.#ring = new KeyRing([], primitives);
  }

  /** The line of the key that signs the log's checkpoints from here on; null while it is the first one. */
  checkpoints: string | null = null;

  /** Takes the next entry, written at that time. Answers why it does not hold, null when it does. */
  next(body: Uint8Array, at: Millis): string | null {
    const fact = factOf(body);
    if (fact === null) return 'it is not a key record';
    if ('checkpoints' in fact) {
      this.checkpoints = fact.checkpoints;
      return null;
    }
    const since = Math.min(fact.at ?? at, at);
    const bytes = fromHex('record' in fact ? fact.record : fact.publicKey);
    if (bytes === null) return 'its key is not hexadecimal';
    if ('authority' in fact) {
      if (bytes.length !== 32) return `the key of ${fact.authority} has ${bytes.length} bytes, not 32`;
      this.#ring.trust({ name: fact.authority, publicKey: bytes }, since);
      return null;
    }
    return this.#ring.apply(bytes, since)?.detail ?? null;
  }

  /** Every key that was ever in it, in the order in which they came. */
  keys(): readonly KeyRow[] {
    return this.#ring.list();
  }
}

function factOf(body: Uint8Array): KeyFact | null {
  try {
    const value: unknown = JSON.parse(fromUtf8(body));
    if (typeof value !== 'object' || value === null) return null;
    const { authority, publicKey, record, checkpoints, at } = value as Record<string, unknown>;
    const since = Number.isSafeInteger(at) ? { at: at as Millis } : {};
    if (typeof authority === 'string' && typeof publicKey === 'string') return { authority, publicKey, ...since };
    if (typeof record === 'string') return { record, ...since };
    return typeof checkpoints === 'string' ? { checkpoints } : null;
  } catch {
    return null;
  }
}
