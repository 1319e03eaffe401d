/** The state of an idempotency key while messages depend on it. */
import type { Json, Millis } from '../kernel/index.ts';
import type { Kept } from './key-cache.ts';

/** One key while messages depend on it. All of them share it, so each sees what an earlier one did. */
export class Slot {
  readonly name: string;
  /** Undefined while it is being looked up. */
  kept: Kept | null | undefined;
  /** Handled and not yet durable: a sender must not forget its copy. */
  isPending = false;
  users = 0;

  constructor(name: string, kept: Kept | null | undefined) {
    this.name = name;
    this.kept = kept;
  }
}

/** The key of one message, from `lookUp` until `release`. */
export class Lookup {
  readonly deed: string;
  readonly slot: Slot;
  readonly bare: Slot | null;

  constructor(deed: string, slot: Slot, bare: Slot | null) {
    this.deed = deed;
    this.slot = slot;
    this.bare = bare;
  }

  get isReady(): boolean {
    return this.slot.kept !== undefined && (this.bare === null || this.bare.kept !== undefined);
  }

  /** The earlier message with this key, as far as it is known. */
  earlier(now: Millis): { readonly result: Json; readonly isDurable: boolean } | null {
    const slot = this.bare === null || counts(this.slot.kept, now) ? this.slot : this.bare;
    if (!counts(slot.kept, now)) return null;
    const { result } = slot.kept!;
    return { result: result === null ? null : (JSON.parse(result) as Json), isDurable: !slot.isPending };
  }
}

export function counts(kept: Kept | null | undefined, now: Millis): boolean {
  return kept !== null && kept !== undefined && kept.until > now;
}
