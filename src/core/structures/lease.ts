/**
 * Leases with fencing tokens, as pure functions on a record. One authority, such as an actor or a scheduler, stores the record
 * and supplies all times from its own clock, preferably a monotonic one. For hosts that compete through the coordination store
 * without a common clock, see `lease-contender.ts`.
 *
 * A lease ends at `expiresAt`. For a further `graceMs`, only the last holder may acquire it, which gives a slow holder time to
 * stop.
 *
 * The token increases with every acquisition and is never reused. Writers present their token, and the protected
 * resource rejects any below the highest that it has seen (`Fence`). See Gray and Cheriton, Leases, 1989, and Kleppmann, How to
 * do distributed locking, 2016.
 */
import { assert } from '../kernel/index.ts';

export interface LeaseRecord {
  /** Null if the lease was never acquired. */
  readonly holder: string | null;
  readonly token: number;
  readonly expiresAt: number;
}

export type LeaseChange =
  | { readonly ok: true; readonly record: LeaseRecord }
  | { readonly ok: false; readonly reason: 'held'; readonly holder: string; readonly retryAfterMs: number }
  /** The caller does not hold the lease under this token, and must acquire it before writing. */
  | { readonly ok: false; readonly reason: 'expired' | 'not-holder'; readonly token: number; readonly agoMs: number };

export const NO_LEASE: LeaseRecord = { holder: null, token: 0, expiresAt: 0 };

/** Acquires the lease under a new token. The current holder may acquire it again, and also gets a new token. */
export function acquireLease(record: LeaseRecord, claimant: string, now: number, ttlMs: number, graceMs = 0): LeaseChange {
  const { holder, token, expiresAt } = record;
  if (holder !== null && holder !== claimant && now < expiresAt + graceMs) {
    return { ok: false, reason: 'held', holder, retryAfterMs: expiresAt + graceMs - now };
  }
  return { ok: true, record: heldRecord(claimant, token + 1, now, ttlMs) };
}

/**
 * Extends the lease, and never shortens it. An expired lease cannot be renewed even if it is still free, because decisions may
 * have relied on its expiry.
 */
export function renewLease(record: LeaseRecord, claimant: string, token: number, now: number, ttlMs: number): LeaseChange {
  const refused = checkHolder(record, claimant, token, now);
  if (refused !== null) return refused;
  return {
    ok: true,
    record: { ...record, expiresAt: Math.max(record.expiresAt, heldRecord(claimant, token, now, ttlMs).expiresAt) },
  };
}

/** The fencing check of a protected resource: rejects any token below the highest that it has seen. */
export class Fence {
  #highest: number;

  constructor(highest = 0) {
    this.#highest = highest;
  }

  admit(token: number): boolean {
    if (token < this.#highest) return false;
    this.#highest = token;
    return true;
  }
}

function checkHolder(record: LeaseRecord, claimant: string, token: number, now: number): LeaseChange | null {
  const agoMs = Math.max(0, now - record.expiresAt);
  if (record.holder !== claimant || record.token !== token) {
    return { ok: false, reason: 'not-holder', token: record.token, agoMs };
  }
  return now < record.expiresAt ? null : { ok: false, reason: 'expired', token, agoMs };
}

function heldRecord(holder: string, token: number, now: number, ttlMs: number): LeaseRecord {
  assert(ttlMs > 0, `a lease must last longer than 0 ms, got ${ttlMs}`);
  assert(token <= Number.MAX_SAFE_INTEGER, 'the tokens of a lease are used up');
  return { holder, token, expiresAt: now + ttlMs };
}
