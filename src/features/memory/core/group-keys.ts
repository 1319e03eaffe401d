/**
 * Sealed scopes: payloads that only members of a federation can open. The fold, the sketches and the chains need headers and hashes
 * alone, so a host without a key takes, stores, compares and forwards everything like any other, and reads nothing.
 *
 *   payload   number of the key · XSalsa20-Poly1305 of the values
 *   nonce     12 bytes of the log · sequence 4 · ms 6 · count 2          known from the place: none of it travels
 *
 * Whoever leaves makes the next key necessary; its founder boxes it (X25519) for each host that stays, in the control scope.
 */
import { base64, canonicalJson, fromBase64, fromHex, hex, utf8 } from '../../../core/kernel/index.ts';
import type { Crypto, KeyPair } from '../../../core/protocol/index.ts';
import { ByteReader, withWriter } from './lanes.ts';

export const SEALED_BYTES = 24; // a payload grows by less: a tag of 16, and a number
const TAG_BYTES = 16;
const NOTHING = new Uint8Array(0);

interface Place {
  /** 32 bytes: scope, author and epoch. */
  readonly first: Uint8Array;
  readonly sequence: number;
  readonly ms: number;
  readonly count: number;
}

/** The keys of one sealed scope that this host was given, by their numbers. */
export class GroupKeys {
  /** The newest that anybody was given. Who has an older one only writes nothing: he may be the one who is not to read it. */
  latest = 0;
  /** Numbers that payloads here were sealed with. */
  readonly used: Set<number> = new Set();
  readonly #crypto: Crypto;
  readonly #keys: Map<number, Uint8Array> = new Map();

  constructor(primitives: Crypto) {
    this.#crypto = primitives;
  }

  get mayWrite(): boolean {
    return this.#keys.has(this.latest);
  }

  /** Whether something that is here already can be read from now on. */
  learn(number: number, key: Uint8Array): boolean {
    const known = this.#keys.has(number);
    this.#keys.set(number, key);
    return !known && this.used.has(number);
  }

  seal(place: Place, values: Uint8Array): Uint8Array {
    this.used.add(this.latest);
    const box = this.#crypto.seal(this.#keys.get(this.latest)!, nonceOf(place), values);
    return withWriter((to) => {
      to.whole(this.latest);
      to.raw(box);
      return to.taken();
    });
  }

  /** Null where it is for others, or not what the author of this place sealed. */
  unseal(place: Place, payload: Uint8Array): Uint8Array | null {
    const from = new ByteReader(payload);
    const key = this.#keys.get(from.whole());
    const box = from.rest();
    return key === undefined ? null : this.#crypto.unseal(key, nonceOf(place), box, roomFor(box.length - TAG_BYTES));
  }
}

const ROOM_BYTES = 65_536;
let room = new Uint8Array(0);
let taken = 0;

/** What is opened is read and not kept: a buffer for each would take as long as opening it. */
function roomFor(bytes: number): Uint8Array | undefined {
  if (bytes < 0 || bytes > ROOM_BYTES / 8) return undefined;
  if (taken + bytes > room.length) [room, taken] = [new Uint8Array(ROOM_BYTES), 0];
  taken += bytes;
  return room.subarray(taken - bytes, taken);
}

const nonce = new Uint8Array(24); // of the box that is made or opened at the moment
const nonceView = new DataView(nonce.buffer);

function nonceOf({ first, sequence, ms, count }: Place): Uint8Array {
  for (let i = 0; i < 12; i++) nonce[i] = first[i]!;
  nonceView.setUint32(12, sequence);
  nonceView.setUint16(16, Math.floor(ms / 4_294_967_296));
  nonceView.setUint32(18, ms % 4_294_967_296);
  nonceView.setUint16(22, count);
  return nonce;
}

/** A group key for one host, as the control scope has it. */
export interface BoxedKey {
  readonly number: number;
  /** Of who boxed it: 64 hexadecimal digits. */
  readonly from: string;
  readonly box: string;
}

/** Null where the text is no boxed key: a founder may write anything. */
export function readBoxed(text: string): BoxedKey | null {
  try {
    const { number, from, box } = JSON.parse(text) as Partial<BoxedKey>;
    const whole = Number.isSafeInteger(number) && number! > 0 && typeof from === 'string' && typeof box === 'string';
    return whole ? { number: number!, from, box } : null;
  } catch {
    return null;
  }
}

/** Boxes group keys for other hosts and opens those that are for this one. */
export class KeyBoxes {
  readonly #crypto: Crypto;
  readonly #secret: Uint8Array;
  readonly #own: KeyPair;
  readonly #shared: Map<string, Uint8Array | null> = new Map();
  /** The key that was boxed last: a new one goes to hundreds of hosts at once. */
  #last: { readonly name: string; readonly key: Uint8Array } | null = null;

  constructor(primitives: Crypto, { secretKey }: KeyPair) {
    this.#crypto = primitives;
    this.#secret = secretKey;
    this.#own = primitives.agreementKeyPair(primitives.derive(secretKey, NOTHING, utf8('skein memory box 1'), 32));
  }

  /** Where others box for this host. */
  get publicKey(): string {
    return hex(this.#own.publicKey);
  }

  /** The founder works it out again whenever somebody joins: nothing secret is stored. Null where `to` is no key. */
  box(federation: string, number: number, to: string): BoxedKey | null {
    const shared = this.#sharedWith(to);
    if (shared === null) return null;
    const name = `${number} ${federation}`;
    if (this.#last?.name !== name) {
      const key = this.#crypto.derive(this.#secret, utf8(federation), utf8(`skein memory group key ${number}`), 32);
      this.#last = { name, key };
    }
    const box = this.#crypto.seal(shared, this.#nonce(federation, number, to), this.#last.key);
    return { number, from: this.publicKey, box: base64(box) };
  }

  open(federation: string, { number, from, box }: BoxedKey): Uint8Array | null {
    const [shared, bytes] = [this.#sharedWith(from), fromBase64(box)];
    if (shared === null || bytes === null) return null;
    return this.#crypto.unseal(shared, this.#nonce(federation, number, this.publicKey), bytes);
  }

  /** One box for each of them: always the same text. */
  #nonce(federation: string, number: number, to: string): Uint8Array {
    return this.#crypto.hash(utf8(canonicalJson(['skein memory key nonce 1', federation, number, to]))).slice(0, 24);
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
