/**
 * Authenticates the stream over which two memories sync. Each side has already sent a *greeting*, a
 * line of JSON with its address, its Ed25519 public key and an ephemeral X25519 key. Each side now
 * signs both greetings with its Ed25519 key. Everything after that carries an HMAC tag, under a key
 * that is derived from the X25519 keys for that direction. `design/formats/identity.md` describes
 * the exchange.
 */
import { createHmac, randomBytes, timingSafeEqual } from 'node:crypto';
import { hex } from '../../../core/kernel/index.ts';
import type { Crypto, KeyPair } from '../../../core/protocol/index.ts';
import { MemoryRefused } from '../errors.ts';
import type { FrameTags, FramedStream } from './stream-framing.ts';
import type { TrustedPeer } from './stream-trust.ts';

const CONTEXT = 'skein memory stream authentication 1';
const TAG_BYTES = 16;

interface Greeting {
  readonly address: string;
  readonly key: string;
  readonly ephemeral?: unknown;
}

/** The last step of the handshake, in which each side sends one tagged value. */
export interface TaggedExchange {
  send(value: object): void;
  receive(): Promise<unknown>;
}

export class StreamAuth {
  /** The public X25519 key for this side's greeting. */
  readonly ephemeral: string;
  readonly #crypto: Crypto;
  readonly #keys: KeyPair;
  readonly #agreement: KeyPair;
  readonly #trusted: readonly TrustedPeer[] | undefined;

  /**
   * `trusted` lists the peers to accept. If it is undefined, every peer that proves its key is
   * accepted.
   */
  constructor(crypto: Crypto, keys: KeyPair, trusted: readonly TrustedPeer[] | undefined) {
    this.#crypto = crypto;
    this.#keys = keys;
    this.#trusted = trusted;
    this.#agreement = crypto.agreementKeyPair(randomBytes(32));
    this.ephemeral = hex(this.#agreement.publicKey);
  }

  /**
   * Exchanges and verifies the signatures, after the greetings.
   * @throws MemoryRefused if either side does not accept the other.
   */
  async authenticate(
    channel: FramedStream,
    own: Greeting,
    peer: Greeting,
  ): Promise<TaggedExchange> {
    if (peer.ephemeral === undefined) {
      throw denied('the peer cannot prove its key: upgrade Skein there');
    }
    // The `trusted` entries come from cards, the identity strings that `skein memory card` prints.
    // A card must match the peer's key and host. Its agent is not compared, because the CLI opens a
    // program's memory under the name of the user who runs it.
    if (
      this.#trusted?.some(
        ({ key, host = peer.address }) => key === peer.key && host === peer.address,
      ) === false
    ) {
      channel.sendLine({ untrusted: true });
      throw denied(
        `the peer ${peer.address} matches no trusted card: run skein memory card there, and pass the output as --trust or trust`,
      );
    }
    const crypto = this.#crypto;
    const theirs = decodeHex(peer.ephemeral);
    // Reject this side's own key, which an attacker could reflect back.
    const isUsable = theirs.length === 32 && hex(theirs) !== this.ephemeral;
    const secret = isUsable ? crypto.agree(this.#agreement.secretKey, theirs) : null;
    if (secret === null) throw denied('the peer sent an invalid session key');
    // The order of the greetings gives each direction its own signature and key.
    const transcript = (...greetings: Greeting[]): Buffer =>
      Buffer.from(`${CONTEXT}\n${JSON.stringify(greetings)}`);
    const outgoing = transcript(own, peer);
    const incoming = transcript(peer, own);
    const keyFor = (bytes: Buffer): Uint8Array =>
      crypto.derive(secret, crypto.hash(bytes), Buffer.from(CONTEXT), 32);
    const tags = frameTags(keyFor(outgoing), keyFor(incoming));
    channel.authenticate(tags);
    channel.sendLine({ signature: hex(crypto.sign(this.#keys.secretKey, outgoing)) });
    // Each side sends three lines of JSON: its greeting (0), its signature (1) and the tagged value
    // (2).
    const { signature, untrusted } = Object(await channel.readLine(1)) as Record<string, unknown>;
    if (untrusted === true) {
      throw denied('the peer does not trust this memory: give it the output of skein memory card');
    }
    if (!crypto.verify(decodeHex(peer.key), incoming, decodeHex(signature))) {
      throw denied(`the peer did not prove that it holds the key ${peer.key}`);
    }
    return {
      send: (value) =>
        channel.sendLine({ value, tag: hex(tags.next(Buffer.from(JSON.stringify(value)))) }),
      async receive() {
        const { value = null, tag } = Object(await channel.readLine(2)) as Record<string, unknown>;
        const failure = tags.check(Buffer.from(JSON.stringify(value)), decodeHex(tag));
        if (failure !== null) throw failure;
        return value;
      },
    };
  }
}

/**
 * Creates the HMAC tags of both directions. A tag covers the frame's position, so a dropped,
 * repeated or reordered frame fails like a modified one.
 */
function frameTags(sendKey: Uint8Array, receiveKey: Uint8Array): FrameTags {
  let sent = 0;
  let received = 0;
  const computeTag = (key: Uint8Array, position: number, bytes: Uint8Array): Buffer =>
    createHmac('sha256', key).update(`${position}\n`).update(bytes).digest().subarray(0, TAG_BYTES);
  return {
    bytes: TAG_BYTES,
    next: (bytes) => computeTag(sendKey, sent++, bytes),
    check: (bytes, tag) =>
      tag.length === TAG_BYTES && timingSafeEqual(tag, computeTag(receiveKey, received++, bytes))
        ? null
        : denied('data from the peer was changed in transit'),
  };
}

function decodeHex(text: unknown): Buffer {
  return Buffer.from(typeof text === 'string' ? text : '', 'hex');
}

function denied(message: string): MemoryRefused {
  return new MemoryRefused('denied', message);
}
