/**
 * The signing keys of one host and its agents (the *members*), and their rotation. All keys are
 * derived from one seed, the member's name and a *generation* number, which each rotation
 * increases.
 *
 * The current generation is not stored here. It is read from the *key ring*, the set of public keys
 * derived from the realm's membership log. Rotation is therefore crash-safe: either the log has the
 * rotation record, or the same successor key is proposed again.
 *
 * After `rotate`, the caller appends the returned record to the log. The successor key starts
 * signing `KEY_ANNOUNCED` ms later, and from then on the old key is used only for verification.
 */
import { assert, type Millis } from '../../kernel/index.ts';
import type { Crypto } from './crypto.ts';
import {
  KEY_ANNOUNCED,
  KEY_LIFE_MAX,
  KEY_ROTATION,
  type KeyRing,
  type KeyState,
} from './key-ring.ts';
import { KeyChain, type Signer, type SigningContext } from './keys.ts';
import { succeedKey } from './membership.ts';
import type { Refusal } from '../refusal.ts';

export type Rotation =
  | { readonly ok: true; readonly record: Uint8Array }
  | { readonly ok: false; readonly refusal: Refusal };

const RETIRED_STATES: ReadonlySet<KeyState | null> = new Set(['verify-only', 'revoked']);
const ACTIVATED_STATES: ReadonlySet<KeyState | null> = new Set([
  'active',
  'verify-only',
  'revoked',
]);

export class HostKeys {
  readonly host: string;
  readonly #chain: KeyChain;
  readonly #ring: KeyRing;
  /**
   * The last known generation of each member. Generations only increase, so the search resumes from
   * here.
   */
  readonly #generations: Map<string, number> = new Map();

  /**
   * `host` is `host:<realm>/<id>`, and the 32-byte `seed` is copied. The caller keeps `ring` up to
   * date from the membership log.
   */
  constructor(host: string, seed: Uint8Array, ring: KeyRing, primitives: Crypto) {
    assert(host.startsWith('host:'), `"${host}" is not a valid host name`);
    this.host = host;
    this.#chain = new KeyChain(seed, primitives);
    this.#ring = ring;
  }

  signer(member: string, now: Millis): Signer {
    return this.#chain.key(member, this.#currentGeneration(member, now));
  }

  /**
   * Whether the current key is old enough that its successor must be announced. False if the
   * membership log has no key for the member.
   */
  rotationDue(member: string, now: Millis): boolean {
    const from = this.#ring.activeSince(this.signer(member, now).id, now);
    return (
      from !== null &&
      now >= from + KEY_ROTATION - KEY_ANNOUNCED &&
      this.#successorState(member, now) === null
    );
  }

  /**
   * Creates the membership record that announces the successor key, signed by both the current key
   * and the successor.
   */
  rotate(member: string, now: Millis): Rotation {
    const current = this.signer(member, now);
    if (this.#ring.keyAt(current.id, now)?.state !== 'active') {
      return {
        ok: false,
        refusal: {
          reason: 'denied',
          detail: `${member} has no active key: an authority must admit it`,
        },
      };
    }
    if (this.#successorState(member, now) !== null) {
      return {
        ok: false,
        refusal: { reason: 'duplicate', detail: `the next key of ${member} is already announced` },
      };
    }
    const key = this.#chain.key(member, this.#currentGeneration(member, now) + 1);
    const from = now + KEY_ANNOUNCED;
    return {
      ok: true,
      record: succeedKey({ member, from, until: from + KEY_LIFE_MAX, key }, current),
    };
  }

  /** Verifies any member's signature as of `at`. Returns null if it is valid. */
  verify(
    id: Uint8Array,
    context: SigningContext,
    bytes: Uint8Array,
    signature: Uint8Array,
    at: Millis,
  ): Refusal | null {
    return this.#ring.verify(id, context, bytes, signature, at);
  }

  wipe(): void {
    this.#chain.wipe();
  }

  #currentGeneration(member: string, now: Millis): number {
    assert(
      member === this.host || member.startsWith('agent:'),
      `${this.host} has no key for ${member}`,
    );
    let generation = this.#generations.get(member) ?? 0;
    // Advance to the next generation in two cases. Either the current key may no longer sign, even
    // if no successor is logged yet, or its successor has become active.
    while (
      RETIRED_STATES.has(this.#keyState(member, generation, now)) ||
      ACTIVATED_STATES.has(this.#keyState(member, generation + 1, now))
    ) {
      generation += 1;
    }
    this.#generations.set(member, generation);
    return generation;
  }

  /** The state of the announced successor key, or null if there is none. */
  #successorState(member: string, now: Millis): KeyState | null {
    return this.#keyState(member, this.#currentGeneration(member, now) + 1, now);
  }

  #keyState(member: string, generation: number, now: Millis): KeyState | null {
    const known = this.#ring.keyAt(this.#chain.key(member, generation).id, now);
    return known === null || known.member !== member ? null : known.state;
  }
}
