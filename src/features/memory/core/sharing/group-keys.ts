/**
 * Encryption of the memory scope of a federation, so that only its members can read the payloads of
 * operations. Merging, syncing and signature checks need only headers and hashes, so a host without
 * a key can still store and forward everything.
 *
 *   payload   key number · the values, encrypted with XSalsa20-Poly1305
 *   nonce     log id (12 bytes) · sequence (4) · ms (6) · count (2), derived from the operation's position and never sent
 *
 * `ms` and `count` are the operation's hybrid timestamp. All members share a numbered group key,
 * which is rotated when a member leaves. The federation's founder encrypts ("boxes") the new key
 * for each remaining host with X25519. It publishes the boxes in the control scope, a second scope
 * that has the federation's membership.
 */
import {
  base64,
  canonicalJson,
  fromBase64,
  fromHex,
  hex,
  utf8,
} from '../../../../core/kernel/index.ts';
import type { Crypto, KeyPair } from '../../../../core/protocol/index.ts';
import { ByteReader, withWriter } from '../log/byte-codec.ts';

// An upper bound on the overhead per payload: a 16-byte tag and the key number.
export const ENCRYPTION_OVERHEAD_BYTES = 24;
const TAG_BYTES = 16;
const NO_BYTES = new Uint8Array(0);

/** An operation's position and timestamp, from which its nonce is derived. */
interface OperationPosition {
  /** The log's initial chain value: a 32-byte hash of scope, author and epoch. */
  readonly first: Uint8Array;
  readonly sequence: number;
  readonly ms: number;
  readonly count: number;
}

/** The group keys that this host has for one encrypted scope, by key number. */
export class GroupKeys {
  /**
   * The number of the newest group key issued to any host. A host without that key must not write,
   * because a revoked member may have the older keys.
   */
  latest = 0;
  /** The numbers of the keys that encrypted the payloads in this replica. */
  readonly used: Set<number> = new Set();
  readonly #crypto: Crypto;
  readonly #keys: Map<number, Uint8Array> = new Map();

  constructor(primitives: Crypto) {
    this.#crypto = primitives;
  }

  get mayWrite(): boolean {
    return this.#keys.has(this.latest);
  }

  /** Adds a key. Returns true if it makes stored payloads readable. */
  addKey(number: number, key: Uint8Array): boolean {
    const known = this.#keys.has(number);
    this.#keys.set(number, key);
    return !known && this.used.has(number);
  }

  seal(position: OperationPosition, values: Uint8Array): Uint8Array {
    this.used.add(this.latest);
    const box = this.#crypto.seal(this.#keys.get(this.latest)!, operationNonce(position), values);
    return withWriter((to) => {
      to.varint(this.latest);
      to.raw(box);
      return to.toBytes();
    });
  }

  /** Decrypts a payload. Returns null if this host lacks the key or authentication fails. */
  unseal(position: OperationPosition, payload: Uint8Array): Uint8Array | null {
    const from = new ByteReader(payload);
    const key = this.#keys.get(from.varint());
    const box = from.rest();
    return key === undefined
      ? null
      : this.#crypto.unseal(
          key,
          operationNonce(position),
          box,
          allocatePlaintext(box.length - TAG_BYTES),
        );
  }
}

const SLAB_BYTES = 65_536;
let slab = new Uint8Array(0);
let slabUsed = 0;

/**
 * Returns output space from a shared slab, or undefined for a large payload. Plaintext is
 * short-lived, and allocating a buffer for each would take as long as decrypting.
 */
function allocatePlaintext(bytes: number): Uint8Array | undefined {
  if (bytes < 0 || bytes > SLAB_BYTES / 8) return undefined;
  if (slabUsed + bytes > slab.length) {
    slab = new Uint8Array(SLAB_BYTES);
    slabUsed = 0;
  }
  slabUsed += bytes;
  return slab.subarray(slabUsed - bytes, slabUsed);
}

const nonce = new Uint8Array(24); // reused for every encryption and decryption
const nonceView = new DataView(nonce.buffer);

function operationNonce({ first, sequence, ms, count }: OperationPosition): Uint8Array {
  for (let i = 0; i < 12; i++) nonce[i] = first[i]!;
  nonceView.setUint32(12, sequence);
  nonceView.setUint16(16, Math.floor(ms / 4_294_967_296));
  nonceView.setUint32(18, ms % 4_294_967_296);
  nonceView.setUint16(22, count);
  return nonce;
}

/** A group key encrypted for one host, as stored in the control scope. */
export interface BoxedKey {
  readonly number: number;
  /** The sender's X25519 public key, as 64 hexadecimal digits. */
  readonly from: string;
  readonly box: string;
}

/**
 * Parses a boxed key, or returns null if it is malformed. The text comes from the founder's host
 * and is not trusted.
 */
export function readBoxed(text: string): BoxedKey | null {
  try {
    const { number, from, box } = JSON.parse(text) as Partial<BoxedKey>;
    const isValid =
      Number.isSafeInteger(number) &&
      number! > 0 &&
      typeof from === 'string' &&
      typeof box === 'string';
    return isValid ? { number: number!, from, box } : null;
  } catch {
    return null;
  }
}

/** Encrypts group keys for other hosts, and decrypts those addressed to this one. */
export class KeyBoxes {
  readonly #crypto: Crypto;
  readonly #secret: Uint8Array;
  readonly #own: KeyPair;
  readonly #shared: Map<string, Uint8Array | null> = new Map();
  /** Caches the last derived group key, because a new one is sent to hundreds of hosts at once. */
  #last: { readonly name: string; readonly key: Uint8Array } | null = null;

  constructor(primitives: Crypto, { secretKey }: KeyPair) {
    this.#crypto = primitives;
    this.#secret = secretKey;
    this.#own = primitives.agreementKeyPair(
      primitives.derive(secretKey, NO_BYTES, utf8('skein memory box 1'), 32),
    );
  }

  /** The public key with which others encrypt group keys for this host. */
  get publicKey(): string {
    return hex(this.#own.publicKey);
  }

  /**
   * Encrypts a group key for the public key `to`, or returns null if `to` is invalid. The group key
   * is derived from the founder's secret key on demand, so it is never stored.
   */
  box(federation: string, number: number, to: string): BoxedKey | null {
    const shared = this.#sharedWith(to);
    if (shared === null) return null;
    const name = `${number} ${federation}`;
    if (this.#last?.name !== name) {
      const key = this.#crypto.derive(
        this.#secret,
        utf8(federation),
        utf8(`skein memory group key ${number}`),
        32,
      );
      this.#last = { name, key };
    }
    const box = this.#crypto.seal(shared, this.#nonce(federation, number, to), this.#last.key);
    return { number, from: this.publicKey, box: base64(box) };
  }

  open(federation: string, { number, from, box }: BoxedKey): Uint8Array | null {
    const shared = this.#sharedWith(from);
    const bytes = fromBase64(box);
    if (shared === null || bytes === null) return null;
    return this.#crypto.unseal(shared, this.#nonce(federation, number, this.publicKey), bytes);
  }

  /**
   * A deterministic nonce is safe here, because the same federation, key number and recipient
   * always have the same plaintext.
   */
  #nonce(federation: string, number: number, to: string): Uint8Array {
    return this.#crypto
      .hash(utf8(canonicalJson(['skein memory key nonce 1', federation, number, to])))
      .slice(0, 24);
  }

  #sharedWith(other: string): Uint8Array | null {
    const known = this.#shared.get(other);
    if (known !== undefined) return known;
    const key = fromHex(other);
    const shared = key === null ? null : this.#crypto.boxKey(this.#own.secretKey, key);
    this.#shared.set(other, shared);
    return shared;
  }
}
