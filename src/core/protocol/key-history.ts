/**
 * Reconstructs which key belonged to which member, and when, from a ledger's `membership` entries. The entries are verified by
 * the same `KeyRing` that hosts use, so the ledger's writer need not be trusted. The exceptions are the initial authorities and
 * the original times of records from a realm that the host joined later, which the ledger can only assert.
 */
import { fromHex, fromUtf8, type Millis } from '../kernel/index.ts';
import type { Crypto } from './crypto.ts';
import { type KeyRow, KeyRing } from './key-ring.ts';

/**
 * The body of a `membership` entry. Bytes are in lower-case hexadecimal. `at` is the time from which it applies, if that precedes
 * the entry: a host that joins late learns of keys that were valid earlier.
 */
export type KeyFact =
  /** An authority that the configuration trusts. */
  | { readonly authority: string; readonly publicKey: string; readonly at?: Millis }
  /** A key was admitted, succeeded or revoked: the signed record (`membership.ts`). */
  | { readonly record: string; readonly at?: Millis }
  /** The verifier key (see `noteKey`) that signs this log's checkpoints from here on. */
  | { readonly checkpoints: string };

export class KeyHistory {
  readonly #ring: KeyRing;

  constructor(primitives: Crypto) {
    this.#ring = new KeyRing([], primitives);
  }

  /** The verifier key that currently signs the log's checkpoints, or null if it is still the initial one. */
  checkpoints: string | null = null;

  /** Applies the next entry, which was written at `at`. Returns why it is invalid, or null. */
  next(body: Uint8Array, at: Millis): string | null {
    const fact = parseKeyFact(body);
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

  /** Every key that the ledger has recorded, oldest first. */
  keys(): readonly KeyRow[] {
    return this.#ring.list();
  }
}

function parseKeyFact(body: Uint8Array): KeyFact | null {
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
