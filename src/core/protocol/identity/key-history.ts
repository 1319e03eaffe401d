/**
 * Reconstructs which signing key belonged to which member (a host, agent or operator), and when,
 * from a ledger's `membership` entries. The entries are verified by `KeyRing`, the same class in
 * which running hosts track valid keys, so the ledger's writer need not be trusted.
 *
 * Two things cannot be verified, and are taken as the ledger states them. One is the set of
 * *authorities*, the configured root keys that admit members. The other is the original time of a
 * record that predates the host's joining the realm.
 */
import { fromHex, fromUtf8, type Millis } from '../../kernel/index.ts';
import type { Crypto } from './crypto.ts';
import { type KeyRow, KeyRing } from './key-ring.ts';

/**
 * The body of a `membership` entry. Bytes are in lower-case hexadecimal. `at` is set if the fact
 * applied before the entry was written, as when a host that joins late learns of older keys.
 */
export type KeyFact =
  /** An authority that the configuration trusts. */
  | { readonly authority: string; readonly publicKey: string; readonly at?: Millis }
  /** A signed record that admits, rotates or revokes a key. `membership.ts` defines its format. */
  | { readonly record: string; readonly at?: Millis }
  /**
   * The public key that verifies this log's checkpoints from here on, in the text format of
   * `noteKey` in `checkpoint.ts`.
   */
  | { readonly checkpoints: string };

export class KeyHistory {
  readonly #ring: KeyRing;

  constructor(primitives: Crypto) {
    this.#ring = new KeyRing([], primitives);
  }

  /**
   * The verifier key that currently signs the log's checkpoints, or null if it is still the initial
   * one.
   */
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
      if (bytes.length !== 32) {
        return `the key of ${fact.authority} has ${bytes.length} bytes, not 32`;
      }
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
    if (typeof authority === 'string' && typeof publicKey === 'string') {
      return { authority, publicKey, ...since };
    }
    if (typeof record === 'string') return { record, ...since };
    return typeof checkpoints === 'string' ? { checkpoints } : null;
  } catch {
    return null;
  }
}
