/**
 * The port for the coordination store, a key-value store for small values that hosts must agree on,
 * such as the leader, leases and halts. Reads and compare-and-swap writes are linearizable.
 * Callbacks never run before the call has returned.
 */

import { assert } from '../kernel/index.ts';

export interface Registered {
  readonly key: string;
  readonly value: string;
  /**
   * The revision of the key's last change. Revisions increase across all keys and are never reused,
   * so they can serve as fencing tokens.
   */
  readonly revision: number;
}

/** A key that changed: its newest value, or null when it was deleted. */
export interface RegisterChange {
  readonly key: string;
  readonly value: string | null;
  readonly revision: number;
}

export type Swapped =
  | { readonly ok: true; readonly revision: number }
  /** The key was not at the expected revision, so nothing was changed. */
  | { readonly ok: false; readonly current: Registered | null };

/**
 * A failure of the coordination store. A failed swap may still have taken effect, so read the key
 * before relying on its value.
 */
export class RegisterError extends Error {
  override readonly name = 'RegisterError';
  readonly code: 'unavailable' | 'full' | 'failed';

  constructor(code: RegisterError['code'], message: string, options?: { cause?: unknown }) {
    super(message, options);
    this.code = code;
  }
}

const KEY_CHARS_MAX = 256;
// Enough for a lease, a halt or a placement; larger values belong in a record or a blob.
const VALUE_CHARS_MAX = 64 * 1024;

/**
 * Asserts that a key and its value are within the size limits. Exceeding them is a bug in the
 * caller, not a store error.
 */
export function assertFits(key: string, value: string | null): void {
  assert(
    key.length >= 1 && key.length <= KEY_CHARS_MAX,
    `a coordination store key must have 1 to 256 characters, got ${key.length}`,
  );
  const length = value?.length ?? 0;
  assert(
    length <= VALUE_CHARS_MAX,
    `the value of ${key} has ${length} characters, the coordination store's limit is ${VALUE_CHARS_MAX}`,
  );
}

export interface Register {
  read(key: string, done: (error: RegisterError | null, entry: Registered | null) => void): void;
  /**
   * Compare-and-swap: writes `value` if the key is at revision `expected`. A null value deletes the
   * key, and `expected` 0 requires it to be absent.
   */
  swap(
    key: string,
    expected: number,
    value: string | null,
    done: (error: RegisterError | null, swapped: Swapped | null) => void,
  ): void;
  /**
   * Reports the current entries under `prefix` and then their changes, in revision order for each
   * key. Rapid changes may be coalesced into the last one. Returns a function that stops watching.
   */
  watch(prefix: string, onChange: (change: RegisterChange) => void): () => void;
}
