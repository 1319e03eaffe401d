/**
 * The in-memory state of an idempotency key while messages with that key are being processed.
 * `dedupe.ts` manages it.
 */
import type { Json, Millis } from '../kernel/index.ts';
import type { StoredKey } from './key-cache.ts';

/**
 * The state of one key. All messages with that key share it, so each sees whether an earlier one
 * was handled.
 */
export class Slot {
  readonly name: string;
  /** The key's stored record, null if it has none, or undefined while it is being looked up. */
  kept: StoredKey | null | undefined;
  /**
   * True if the message was handled but that is not durable yet, so the sender must keep its copy.
   */
  isPending = false;
  /** The number of references to this slot. The slot is removed when it reaches 0. */
  users = 0;

  constructor(name: string, kept: StoredKey | null | undefined) {
    this.name = name;
    this.kept = kept;
  }
}

/**
 * One message's lookup, from `Dedupe.lookUp` until `Dedupe.release`. `deed` is the message's full
 * deduplication key.
 */
export class Lookup {
  readonly deed: string;
  readonly slot: Slot;

  constructor(deed: string, slot: Slot) {
    this.deed = deed;
    this.slot = slot;
  }

  get isReady(): boolean {
    return this.slot.kept !== undefined;
  }

  /** The result of the earlier message with this key, or null if none is known. */
  earlier(now: Millis): { readonly result: Json; readonly isDurable: boolean } | null {
    const { kept, isPending } = this.slot;
    if (!isUnexpired(kept, now)) return null;
    const { result } = kept!;
    return { result: result === null ? null : (JSON.parse(result) as Json), isDurable: !isPending };
  }
}

export function isUnexpired(kept: StoredKey | null | undefined, now: Millis): boolean {
  return kept !== null && kept !== undefined && kept.until > now;
}
