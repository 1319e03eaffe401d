/**
 * Key derivation, key ids and signatures for hosts and agents. All of a host's keys are derived
 * from one seed, which the runtime supplies. Agent keys are derived on first use, because few of a
 * host's thousands of agents ever sign.
 *
 *   key        = Ed25519(HKDF(seed, "skein/key/1", u32 generation || name of host or agent, 32))
 *   key id     = first 16 bytes of SHA-256(public key)
 *   signature  = Ed25519(secret, "skein/<context>/1" || 0x00 || SHA-256(bytes))
 *
 * The *generation* counts the rotations of a key. The *context* names the purpose of a signature,
 * so that a signature made for a batch of messages (a frame) is not valid for a certificate, for
 * example. Pre-hashing makes a 1 MiB frame cost one SHA-256 pass instead of two SHA-512 passes, and
 * the ledger already relies on SHA-256 being collision-resistant. See RFC 8032 and RFC 5869.
 */
import { assert, concat, hex, utf8 } from '../../kernel/index.ts';
import type { Crypto } from './crypto.ts';

export const KEY_ID_BYTES: number = 16;
export const SIGNATURE_BYTES: number = 64;
const SEED_BYTES = 32;
// Cache size: the current and next keys of 30,000 agents; an evicted key is derived again.
const KEYS_MAX = 65_536;
const NAME_BYTES_MAX = 255; // one length byte in certificates and membership records

const SALT = utf8('skein/key/1');

/** A signing key that does not expose its secret. */
export interface Signer {
  /** 16 bytes. */
  readonly id: Uint8Array;
  /** 32 bytes. */
  readonly publicKey: Uint8Array;
  /** Returns the 64-byte signature over `bytes` in this context. */
  sign(context: SigningContext, bytes: Uint8Array): Uint8Array;
}

/** The purpose of a signature. It is included in the signed bytes. */
export type SigningContext =
  | 'frame'
  | 'message'
  | 'batch'
  | 'certificate'
  | 'membership'
  | 'possession'
  | 'handshake-reply'
  | 'handshake-finish'
  | 'approval'
  | 'halt-order'
  | 'halt-lease';

/**
 * Whether `name` is `agent:<realm>/<path>`, `host:<realm>/<host>` or `operator:<realm>/<name>`,
 * with at most 255 printable ASCII characters and no spaces.
 */
export function isPrincipal(name: string): boolean {
  return name.length <= NAME_BYTES_MAX && /^(?:agent|host|operator):[\x21-\x7e]+$/.test(name);
}

/** The first 16 bytes of SHA-256 of the public key. */
export function computeKeyId(publicKey: Uint8Array, primitives: Crypto): Uint8Array {
  return primitives.hash(publicKey).slice(0, KEY_ID_BYTES);
}

/** A signer for the key of a 32-byte seed. It works until `wipe` is called. */
export class SeedSigner implements Signer {
  readonly id: Uint8Array;
  readonly publicKey: Uint8Array;
  readonly #secretKey: Uint8Array;
  readonly #crypto: Crypto;
  #wiped = false;

  constructor(seed: Uint8Array, primitives: Crypto) {
    const { publicKey, secretKey } = primitives.keyPair(seed);
    this.id = computeKeyId(publicKey, primitives);
    this.publicKey = publicKey;
    this.#secretKey = secretKey;
    this.#crypto = primitives;
  }

  sign(context: SigningContext, bytes: Uint8Array): Uint8Array {
    assert(!this.#wiped, `key ${keyText(this.id)} was wiped and can no longer sign`);
    return this.#crypto.sign(this.#secretKey, signedBytes(context, bytes, this.#crypto));
  }

  wipe(): void {
    this.#wiped = true;
    this.#secretKey.fill(0);
  }
}

/**
 * Verifies a signature in a context. It does not check that the key is authorized, which `KeyRing`
 * does. Never throws.
 */
export function verifyInContext(
  context: SigningContext,
  bytes: Uint8Array,
  signature: Uint8Array,
  publicKey: Uint8Array,
  primitives: Crypto,
): boolean {
  return primitives.verify(publicKey, signedBytes(context, bytes, primitives), signature);
}

const PREFIXES = new Map<SigningContext, Uint8Array>();

function signedBytes(context: SigningContext, bytes: Uint8Array, primitives: Crypto): Uint8Array {
  let prefix = PREFIXES.get(context);
  if (prefix === undefined) PREFIXES.set(context, (prefix = utf8(`skein/${context}/1\0`)));
  return concat(prefix, primitives.hash(bytes));
}

/** Derives and caches the keys of all members (the host and its agents) from one seed. */
export class KeyChain {
  readonly #crypto: Crypto;
  readonly #seed: Uint8Array;
  readonly #keys: Map<string, SeedSigner> = new Map();
  #wiped = false;

  /** The 32-byte `seed` is copied. */
  constructor(seed: Uint8Array, primitives: Crypto) {
    assert(seed.length === SEED_BYTES, `a host's seed has ${SEED_BYTES} bytes, not ${seed.length}`);
    this.#crypto = primitives;
    this.#seed = seed.slice();
  }

  key(member: string, generation: number): Signer {
    assert(
      isPrincipal(member),
      `"${member}" is not a valid member name: expected agent:<realm>/<path>`,
    );
    assert(
      Number.isInteger(generation) && generation >= 0 && generation < 2 ** 32,
      `generation ${generation} is not a 32-bit unsigned integer`,
    );
    assert(!this.#wiped, 'the seed of this host was wiped, so no more keys can be derived');
    const cacheKey = `${generation} ${member}`;
    const known = this.#keys.get(cacheKey);
    if (known !== undefined) return known;
    const number = new Uint8Array(4);
    new DataView(number.buffer).setUint32(0, generation);
    const seed = this.#crypto.derive(this.#seed, SALT, concat(number, utf8(member)), SEED_BYTES);
    const key = new SeedSigner(seed, this.#crypto);
    seed.fill(0);
    if (this.#keys.size >= KEYS_MAX) this.#keys.delete(this.#keys.keys().next().value!);
    this.#keys.set(cacheKey, key);
    return key;
  }

  /**
   * Overwrites the seed and the secret keys. This is best effort, because the garbage collector may
   * have left copies.
   */
  wipe(): void {
    this.#wiped = true;
    this.#seed.fill(0);
    for (const key of this.#keys.values()) key.wipe();
    this.#keys.clear();
  }
}

/** Formats a key id as 32 hexadecimal digits. */
export function keyText(id: Uint8Array): string {
  return hex(id);
}
