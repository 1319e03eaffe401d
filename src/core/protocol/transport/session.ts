/**
 * An authenticated session between two hosts. It protects *frames*, the batches of messages that
 * they exchange. It has a MAC key and a sequence counter for each direction, and a window of
 * received sequence numbers to reject replays.
 *
 * Sessions come from a handshake and are never persisted, so a restart cannot reuse a sequence
 * number under the same key. Both hosts know both keys, so a MAC proves nothing to a third party.
 */
import { assert, equalBytes, type Millis } from '../../kernel/index.ts';
import type { Crypto } from '../identity/crypto.ts';
import { ReplayWindow } from './replay-window.ts';
import type { Refusal } from '../refusal.ts';

/**
 * A new handshake is required after this time or after `SESSION_FRAMES_MAX` frames, which limits
 * the value of a stolen key.
 */
export const SESSION_LIFE: Millis = 60 * 60 * 1000;
export const SESSION_FRAMES_MAX: number = 2 ** 32;
/** Extra time for receiving frames that were sent just before the session expired. */
const SESSION_GRACE: Millis = 60 * 1000;
// Renewal starts after this fraction of the lifetime, which leaves 15 minutes for retrying the
// handshake.
const RENEWAL_SHARE = 0.75;

/**
 * What a handshake has established. `version` is the protocol version, and `since` is when the
 * session began.
 */
export interface SessionTerms {
  /** 8 bytes, the same on both sides. */
  readonly id: Uint8Array;
  /** The peer's name, and the key with which it authenticated. */
  readonly peer: string;
  readonly peerKeyId: Uint8Array;
  /** Hash over the other host's list of contracts. */
  readonly peerContracts: Uint8Array;
  readonly version: number;
  readonly since: Millis;
  readonly sendKey: Uint8Array;
  readonly receiveKey: Uint8Array;
}

export class PeerSession {
  readonly id: Uint8Array;
  readonly peer: string;
  readonly peerKeyId: Uint8Array;
  readonly peerContracts: Uint8Array;
  readonly version: number;
  readonly since: Millis;
  readonly #sendKey: Uint8Array;
  readonly #receiveKey: Uint8Array;
  readonly #crypto: Crypto;
  readonly #window: ReplayWindow = new ReplayWindow();
  #sent = 0;
  #wiped = false;

  /**
   * Normally called by the handshake. Any other caller must supply keys that have never been used.
   */
  constructor(terms: SessionTerms, primitives: Crypto) {
    assert(
      !equalBytes(terms.sendKey, terms.receiveKey),
      'a session has one key for each direction',
    );
    this.id = terms.id;
    this.peer = terms.peer;
    this.peerKeyId = terms.peerKeyId;
    this.peerContracts = terms.peerContracts;
    this.version = terms.version;
    this.since = terms.since;
    this.#sendKey = terms.sendKey;
    this.#receiveKey = terms.receiveKey;
    this.#crypto = primitives;
  }

  /**
   * Allocates the next frame's sequence number, from 1. Returns null if the session is exhausted or
   * expired.
   */
  next(now: Millis): number | null {
    if (this.#sent >= SESSION_FRAMES_MAX || now >= this.since + SESSION_LIFE) return null;
    this.#sent += 1;
    return this.#sent;
  }

  /** Whether a new handshake should start now, while this session still works. */
  renewalDue(now: Millis): boolean {
    return (
      this.#sent >= SESSION_FRAMES_MAX * RENEWAL_SHARE ||
      now >= this.since + SESSION_LIFE * RENEWAL_SHARE
    );
  }

  /** Whether the session no longer accepts frames. */
  isOver(now: Millis): boolean {
    return this.#wiped || now >= this.since + SESSION_LIFE + SESSION_GRACE;
  }

  /**
   * Computes the 32-byte MAC of an outgoing frame. `bytes` must include the session id and the
   * sequence number, because the MAC covers nothing else.
   */
  tag(bytes: Uint8Array): Uint8Array {
    assert(!this.#wiped, 'this session was wiped and can no longer authenticate frames');
    return computeTag(this.#sendKey, bytes, this.#crypto);
  }

  /**
   * Verifies an incoming frame, whose header has this `sequence`. The cheap age and replay checks
   * come first, and the number is marked as received only if the MAC is valid.
   */
  receive(sequence: number, bytes: Uint8Array, tag: Uint8Array, now: Millis): Refusal | null {
    if (this.isOver(now)) {
      return {
        reason: 'expired',
        detail: `the session with ${this.peer} expired after ${now - this.since} ms: repeat the handshake`,
      };
    }
    if (sequence > SESSION_FRAMES_MAX) {
      return {
        reason: 'invalid',
        detail: `frame ${sequence} from ${this.peer} exceeds the frame limit of a session`,
      };
    }
    const refused = this.#window.refuses(sequence);
    if (refused !== null) {
      return { reason: refused.reason, detail: `${this.peer}: ${refused.detail}` };
    }
    if (!sameTag(computeTag(this.#receiveKey, bytes, this.#crypto), tag)) {
      return {
        reason: 'bad-signature',
        detail: `frame ${sequence} from ${this.peer} failed authentication`,
      };
    }
    this.#window.accept(sequence);
    return null;
  }

  /** Overwrites the keys. The session can neither send nor receive afterwards. */
  wipe(): void {
    this.#sendKey.fill(0);
    this.#receiveKey.fill(0);
    this.#sent = SESSION_FRAMES_MAX;
    this.#wiped = true;
  }
}

/**
 * MACs the SHA-256 of the bytes. With hardware SHA-256, a 20 kB frame takes a third of the time of
 * a direct MAC.
 */
function computeTag(key: Uint8Array, bytes: Uint8Array, primitives: Crypto): Uint8Array {
  return primitives.mac(key, primitives.hash(bytes));
}

/** Constant-time comparison. */
function sameTag(a: Uint8Array, b: Uint8Array): boolean {
  if (a.length !== b.length) return false;
  let difference = 0;
  for (let i = 0; i < a.length; i++) difference |= a[i]! ^ b[i]!;
  return difference === 0;
}
