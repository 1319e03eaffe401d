/**
 * The key ring, which tracks the public keys that may sign for each *member* (a host, agent or
 * operator) at any time. It is built by applying the signed records of the realm's membership log
 * in order, so hosts that have read the same log have the same ring.
 *
 * A record *admits* a member's key, announces the *successor* of a key, or *revokes* a key. Only an
 * *authority*, a root key from the configuration, may admit. The key states follow NIST SP 800-57
 * part 1, section 5.3.4:
 *
 *   admitted ──▶ pending ──`from`──▶ active ──successor's `from`, or `until`──▶ verify-only
 *
 * A key in any state can be revoked permanently. Verify-only keys are kept forever, to verify old
 * ledger entries. Messages under such a key are accepted only during an overlap period, so that
 * those signed just before a rotation are not lost.
 *
 * A record takes effect no earlier than its log entry, whatever time the signer claims, because a
 * stolen key could claim any time.
 */
import { assert, type Millis } from '../../kernel/index.ts';
import type { Crypto } from './crypto.ts';
import { computeKeyId, keyText, type SigningContext, verifyInContext } from './keys.ts';
import { type Membership, membershipSigner, newKeyId, readMembership } from './membership.ts';
import type { Refusal } from '../refusal.ts';

/** The tolerated clock skew between two hosts. */
export const SKEW: Millis = 2000;
const DAY: Millis = 24 * 60 * 60 * 1000;
/** The longest lifetime of a message, which is the default of a contract's `ttlMax`. */
export const TTL_MAX: Millis = DAY;
/** How long messages under a key that is no longer active are accepted. */
export const KEY_OVERLAP: Millis = TTL_MAX + 60 * 60 * 1000;
/** The age at which a key is due for rotation. */
export const KEY_ROTATION: Millis = 30 * DAY;
/**
 * The longest time that a key may be active. The extra week lets a host rotate late if it was
 * offline.
 */
export const KEY_LIFE_MAX: Millis = KEY_ROTATION + 7 * DAY;
/**
 * How long a new key is announced before it signs, so that every host has read the record by then.
 */
export const KEY_ANNOUNCED: Millis = 60 * 60 * 1000;

const NEVER: Millis = Number.MAX_SAFE_INTEGER;
const KEYS_MAX = 1_048_576; // enough for 30,000 agents that rotate monthly for almost three years

export type KeyState = 'pending' | 'active' | 'verify-only' | 'revoked';

export interface Authority {
  readonly name: string;
  readonly publicKey: Uint8Array;
}

/** A description of one key in a ring, for display and auditing. */
export interface KeyRow {
  readonly member: string;
  /** 32 hexadecimal digits. */
  readonly id: string;
  readonly authority: boolean;
  readonly from: Millis;
  /** The end of the active period (exclusive), or null if the key never expires. */
  readonly until: Millis | null;
  /** Signatures from this time on are invalid. Null if the key was not revoked. */
  readonly revokedFrom: Millis | null;
}

interface Entry {
  readonly member: string;
  readonly publicKey: Uint8Array;
  readonly from: Millis;
  /** The end of the active period (exclusive). It moves earlier when a successor is announced. */
  until: Millis;
  revokedFrom: Millis;
  /** Whether a successor has been announced. */
  succeeded: boolean;
  readonly authority: boolean;
}

export class KeyRing {
  readonly #crypto: Crypto;
  readonly #overlap: Millis;
  readonly #entries: Map<string, Entry> = new Map();
  /**
   * For each member that has had a key revoked, all of its keys. This index makes `isOut` cheap.
   */
  readonly #keysOfRevokedMembers = new Map<string, Entry[]>();

  /**
   * `authorities` are the configured roots of trust, which alone can admit members. `overlap` must
   * be at least the longest TTL plus the clock skew.
   */
  constructor(
    authorities: readonly Authority[],
    primitives: Crypto,
    overlap: Millis = KEY_OVERLAP,
  ) {
    assert(
      overlap >= TTL_MAX + SKEW,
      `an overlap of ${overlap} ms loses messages: at least ${TTL_MAX + SKEW} ms, ttl and skew`,
    );
    this.#crypto = primitives;
    this.#overlap = overlap;
    for (const authority of authorities) this.trust(authority, 0);
  }

  /** Adds a configured authority, trusted from `from` on. */
  trust({ name, publicKey }: Authority, from: Millis): void {
    const id = keyText(computeKeyId(publicKey, this.#crypto));
    if (this.#entries.has(id)) return;
    this.#entries.set(id, {
      member: name,
      publicKey: publicKey.slice(),
      from,
      until: NEVER,
      revokedFrom: NEVER,
      succeeded: false,
      authority: true,
    });
  }

  /** All keys, oldest first. */
  list(): readonly KeyRow[] {
    return [...this.#entries].map(([id, { member, authority, from, until, revokedFrom }]) => ({
      member,
      id,
      authority,
      from,
      until: until === NEVER ? null : until,
      revokedFrom: revokedFrom === NEVER ? null : revokedFrom,
    }));
  }

  /**
   * Applies the next record of the log, whose entry has the time `at`. Returns null on success. A
   * refusal leaves the ring unchanged.
   */
  apply(bytes: Uint8Array, at: Millis): Refusal | null {
    const signerId = membershipSigner(bytes);
    if (signerId === null) {
      return { reason: 'invalid', detail: `malformed membership record (${bytes.length} bytes)` };
    }
    const signer = this.#entries.get(keyText(signerId));
    if (signer === undefined || keyStateAt(signer, at) !== 'active') {
      const state = signer === undefined ? 'unknown' : keyStateAt(signer, at);
      return {
        reason: 'bad-signature',
        detail: `membership record signed by key ${keyText(signerId)}, which is ${state}`,
      };
    }
    const read = readMembership(bytes, signer.publicKey, this.#crypto);
    if (!('record' in read)) {
      return { reason: 'bad-signature', detail: `membership record: ${read.why}` };
    }
    return this.#applyRecord(read.record, signer, at);
  }

  /**
   * Checks that `signer` is entitled to make this record, and applies it. An authority may admit or
   * revoke any key, and a member may rotate or revoke only its own. `record.about` is the id of the
   * key being revoked or replaced.
   */
  #applyRecord(record: Membership, signer: Entry, at: Millis): Refusal | null {
    const { kind, member, from, until } = record;
    if (kind === 'revoked') {
      const entry = this.#entries.get(keyText(record.about));
      if (entry === undefined || entry.member !== member) {
        return refuse('not-found', `${member} has no key ${keyText(record.about)}`);
      }
      if (!signer.authority && (signer.member !== member || entry.authority)) {
        return refuse('denied', `${signer.member} may not revoke a key of ${member}`);
      }
      // Only an authority may backdate a revocation.
      const since = signer.authority ? from : Math.max(from, at);
      if (entry.revokedFrom <= since) {
        return refuse('duplicate', `key ${keyText(record.about)} of ${member} is already revoked`);
      }
      entry.revokedFrom = since; // a revocation can only move earlier
      if (!this.#keysOfRevokedMembers.has(member)) {
        this.#keysOfRevokedMembers.set(
          member,
          [...this.#entries.values()].filter((each) => each.member === member),
        );
      }
      return null;
    }
    const id = keyText(newKeyId(record, this.#crypto));
    if (this.#entries.has(id)) {
      return refuse(
        'duplicate',
        `key ${id} of ${this.#entries.get(id)!.member} is already registered`,
      );
    }
    if (this.#entries.size >= KEYS_MAX) {
      return refuse('overloaded', `the key ring is full (${KEYS_MAX} keys): create a new realm`);
    }
    const start = Math.max(from, at); // a key cannot become active before it is logged
    if (until <= start || until - start > KEY_LIFE_MAX) {
      return refuse(
        'invalid',
        `a key of ${member} is valid from ${start} to ${until}, but the limit is ${KEY_LIFE_MAX} ms`,
      );
    }
    if (kind === 'admitted' && !signer.authority) {
      return refuse('denied', `${signer.member} may not admit ${member}`);
    }
    if (kind === 'succeeded') {
      const previous = this.#entries.get(keyText(record.about));
      if (previous !== signer || signer.member !== member || signer.authority) {
        return refuse('denied', `${signer.member} may not rotate a key of ${member}`);
      }
      if (signer.succeeded) {
        return refuse(
          'conflict',
          `key ${keyText(record.about)} of ${member} already has a successor`,
        );
      }
      signer.succeeded = true;
      signer.until = Math.min(signer.until, start);
    }
    this.#entries.set(id, {
      member,
      publicKey: record.publicKey,
      from: start,
      until,
      revokedFrom: NEVER,
      succeeded: false,
      authority: false,
    });
    this.#keysOfRevokedMembers.get(member)?.push(this.#entries.get(id)!);
    return null;
  }

  /** The key's owner and its state at `time`, or null if the key is unknown. */
  keyAt(
    id: Uint8Array,
    time: Millis,
  ): { readonly member: string; readonly publicKey: Uint8Array; readonly state: KeyState } | null {
    const entry = this.#entries.get(keyText(id));
    return entry === undefined
      ? null
      : {
          member: entry.member,
          publicKey: entry.publicKey.slice(),
          state: keyStateAt(entry, time),
        };
  }

  /** When the key became active, or null if it is not active at `time`. */
  activeSince(id: Uint8Array, time: Millis): Millis | null {
    const entry = this.#entries.get(keyText(id));
    return entry !== undefined && keyStateAt(entry, time) === 'active' ? entry.from : null;
  }

  memberOf(id: Uint8Array): string | null {
    return this.#entries.get(keyText(id))?.member ?? null;
  }

  /**
   * Whether the key with this hexadecimal id is revoked at `at`. It is one lookup, cheap enough for
   * every message.
   */
  isRevoked(id: string, at: Millis): boolean {
    return at >= (this.#entries.get(id)?.revokedFrom ?? NEVER);
  }

  /** Whether any key has been revoked. If not, `isOut` is false for every member. */
  get hasRevoked(): boolean {
    return this.#keysOfRevokedMembers.size > 0;
  }

  /**
   * Whether the member is locked out: one of its keys was revoked, and none of the others is still
   * accepted at `at`.
   */
  isOut(member: string, at: Millis): boolean {
    return (
      this.#keysOfRevokedMembers
        .get(member)
        ?.every((entry) => at >= entry.revokedFrom || at >= entry.until + this.#overlap) === true
    );
  }

  /**
   * Whether the key may start something new, such as a session. It must be active, with a tolerance
   * of `SKEW`.
   */
  isActive(id: Uint8Array, at: Millis): boolean {
    const entry = this.#entries.get(keyText(id));
    return (
      entry !== undefined &&
      keyStateAt(entry, at) !== 'revoked' &&
      at >= entry.from - SKEW &&
      at < entry.until + SKEW
    );
  }

  /**
   * Returns null if messages under this key are accepted at `at`. A pending key is accepted `SKEW`
   * early, because the signer's clock may be ahead. A verify-only key is accepted until the overlap
   * ends.
   */
  accepts(id: Uint8Array, at: Millis): Refusal | null {
    const entry = this.#entries.get(keyText(id));
    return entry === undefined
      ? refuse('bad-signature', `key ${keyText(id)} is unknown`)
      : this.#checkAccepted(entry, id, at);
  }

  /**
   * Checks `accepts`, and then verifies the 64-byte signature over `bytes` in this context. Never
   * throws.
   */
  verify(
    id: Uint8Array,
    context: SigningContext,
    bytes: Uint8Array,
    signature: Uint8Array,
    at: Millis,
  ): Refusal | null {
    const entry = this.#entries.get(keyText(id));
    if (entry === undefined) return refuse('bad-signature', `key ${keyText(id)} is unknown`);
    const refused = this.#checkAccepted(entry, id, at);
    if (refused !== null) return refused;
    if (verifyInContext(context, bytes, signature, entry.publicKey, this.#crypto)) return null;
    return refuse('bad-signature', `the ${context} signature of ${entry.member} is invalid`);
  }

  #checkAccepted(entry: Entry, id: Uint8Array, at: Millis): Refusal | null {
    const keyLabel = `key ${keyText(id)} of ${entry.member}`;
    switch (keyStateAt(entry, at)) {
      case 'active':
        return null;
      case 'pending':
        return at >= entry.from - SKEW
          ? null
          : refuse('bad-signature', `${keyLabel} is not active for another ${entry.from - at} ms`);
      case 'verify-only':
        if (at < entry.until + this.#overlap) return null;
        return refuse(
          'expired',
          `${keyLabel} expired ${at - entry.until} ms ago: sign with its successor`,
        );
      case 'revoked':
        return refuse('bad-signature', `${keyLabel} was revoked`);
    }
  }
}

function keyStateAt(entry: Entry, time: Millis): KeyState {
  if (time >= entry.revokedFrom) return 'revoked';
  if (time < entry.from) return 'pending';
  return time < entry.until ? 'active' : 'verify-only';
}

function refuse(reason: Refusal['reason'], detail: string): Refusal {
  return { reason, detail };
}
