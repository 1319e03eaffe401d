/**
 * The logic of one host that competes for a lease in a compare-and-swap store. Clocks need not be synchronized, only run at
 * nearly the same rate. The class does no I/O. The caller reads the record and passes it to `see`, calls `next` to learn what to
 * write, writes it against the revision that it read, and calls `wrote` on success.
 *
 * The record has no timestamp. The holder measures the TTL from *before* it requested the write. A contender waits for the TTL
 * plus a grace period from when it *saw* the record last change. So the holder stops before another host starts, provided that
 * the grace period covers the clock drift:
 *
 *   holder      requests write ── ttl ──────▶ stops
 *   contender             sees it ── ttl ── grace ──────▶ may acquire
 */
import { assert } from '../kernel/index.ts';

export interface SharedLease {
  readonly holder: string | null;
  /** The fencing token. It increases with every acquisition and is kept when the lease is released. */
  readonly token: number;
  /** Increases with every renewal, so that contenders see the record change. */
  readonly beat: number;
  readonly ttlMs: number;
}

export type LeaseStep = { readonly do: 'write'; readonly record: SharedLease } | { readonly do: 'wait'; readonly ms: number };

export class LeaseContender {
  readonly #hostId: string;
  readonly #ttlMs: number;
  readonly #graceMs: number;
  #lastRecord: SharedLease | null = null;
  #lastChangeSeenAt = 0;
  #heldUntil = 0; // When this host's lease ends, on the local clock. Meaningful only while `#lastRecord` names this host.
  #pendingWrite: { readonly record: SharedLease; readonly at: number } | null = null;

  constructor(hostId: string, ttlMs: number, graceMs: number) {
    assert(ttlMs >= 3 && graceMs >= 1, `a lease of ${ttlMs} ms with ${graceMs} ms grace cannot be renewed in time`);
    this.#hostId = hostId;
    this.#ttlMs = ttlMs;
    this.#graceMs = graceMs;
  }

  /** Reports the result of a read. `record` is null if none exists yet. */
  see(record: SharedLease | null, now: number): void {
    if (record === null || (this.#lastRecord !== null && isSameRecord(record, this.#lastRecord))) return;
    // Ignore a stale record, which a lagging replica of the store can return.
    if (this.#lastRecord !== null && isBefore(record, this.#lastRecord)) return;
    // This host has lost the lease if the record has another holder or another token.
    if (record.holder !== this.#hostId || record.token !== this.#lastRecord?.token) this.#heldUntil = 0;
    this.#lastRecord = record;
    this.#lastChangeSeenAt = now;
  }

  /**
   * Returns the record to write or the time to wait. A holder renews after a third of the TTL, which leaves time for two failed
   * attempts.
   */
  next(now: number): LeaseStep {
    const { holder, token, beat, ttlMs } = this.#lastRecord ?? { holder: null, token: 0, beat: 0, ttlMs: 0 };
    if (this.token(now) !== null) {
      const renewAt = this.#heldUntil - this.#ttlMs + Math.floor(this.#ttlMs / 3);
      if (now < renewAt) return { do: 'wait', ms: renewAt - now };
      return this.#requestWrite({ holder: this.#hostId, token, beat: beat + 1, ttlMs: this.#ttlMs }, now);
    }
    // A lease that is free or reserved for this host can be acquired at once. Another host's lease must first expire.
    const freeAt = holder === null || holder === this.#hostId ? now : this.#lastChangeSeenAt + ttlMs + this.#graceMs;
    if (now < freeAt) return { do: 'wait', ms: freeAt - now };
    return this.#requestWrite({ holder: this.#hostId, token: token + 1, beat: 0, ttlMs: this.#ttlMs }, now);
  }

  /**
   * Stops holding the lease and returns the record that releases it, or null if it was not held. The lease ends locally even if
   * that write fails.
   */
  release(now: number): SharedLease | null {
    return this.#stop(now, null);
  }

  /** Like `release`, but reserves the lease for `to`, which can acquire it at once under a new token. */
  handOver(to: string, now: number): SharedLease | null {
    return this.#stop(now, to);
  }

  /** Reports that the write requested by `next` has succeeded. */
  wrote(record: SharedLease, now: number): void {
    assert(
      this.#pendingWrite !== null && isSameRecord(record, this.#pendingWrite.record),
      'a write succeeded that was not asked for',
    );
    const { at } = this.#pendingWrite;
    this.#pendingWrite = null;
    if (this.#lastRecord !== null && isBefore(record, this.#lastRecord)) return; // a newer record has already been seen
    this.#lastRecord = record;
    this.#lastChangeSeenAt = now;
    this.#heldUntil = at + this.#ttlMs;
  }

  /** Returns the fencing token while this host holds the lease according to its own clock, and otherwise null. */
  token(now: number): number | null {
    return this.#lastRecord !== null && this.#lastRecord.holder === this.#hostId && now < this.#heldUntil
      ? this.#lastRecord.token
      : null;
  }

  #stop(now: number, next: string | null): SharedLease | null {
    const token = this.token(now);
    if (token === null) return null;
    this.#heldUntil = 0;
    return { holder: next, token, beat: this.#lastRecord!.beat + 1, ttlMs: this.#ttlMs };
  }

  #requestWrite(record: SharedLease, now: number): LeaseStep {
    this.#pendingWrite = { record, at: now };
    return { do: 'write', record };
  }
}

function isSameRecord(a: SharedLease, b: SharedLease): boolean {
  return a.token === b.token && a.beat === b.beat && a.holder === b.holder;
}

function isBefore(a: SharedLease, b: SharedLease): boolean {
  return a.token < b.token || (a.token === b.token && a.beat < b.beat);
}
