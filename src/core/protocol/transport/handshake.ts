/**
 * The mutually authenticated key exchange between two hosts, with X25519 for key agreement and
 * Ed25519 for identity (after SIGMA, Krawczyk 2003, and ISO/IEC 9798-3). It is a state machine
 * without I/O. The runtime supplies the bytes, the time and a random 32-byte seed, and finally gets
 * a `PeerSession`.
 *
 *   initiator                                                          responder
 *      │── hello: versions, key id, addressee, ephemeral key, contracts ──▶│   not yet authenticated
 *      │◀─ reply: version, key id, ephemeral key, contracts, signature ────│
 *      │── finish: signature, MAC under the new session ──────────────────▶│
 *
 * Both signatures cover both identities, ephemeral keys, contract lists and version ranges, which
 * prevents impersonation and downgrades. Reflection is prevented by signing reply and finish in
 * different contexts, and by rejecting a peer with this host's own key or ephemeral key. Only the
 * original sender can finish a replayed hello. An invalid message changes no state, so injected
 * bytes can delay a handshake but not abort it.
 *
 * Message layouts, as offset and field:
 *
 *   hello, 108 bytes
 *     0 u8 type (1) · 1 u8 min version · 2 u8 max version · 3 u8 zero · 4 u64 time in ms · 12 key id (16 B)
 *     28 first half of SHA-256(addressee's name) · 44 ephemeral key (32 B) · 76 hash of the contract list (32 B)
 *   reply, 188 bytes
 *     0 u8 type (2) · 1 u8 version · 2 u8 min version · 3 u8 max version · 4 u64 time in ms · 12 key id (16 B)
 *     28 SHA-256(hello) · 60 ephemeral key (32 B) · 92 hash of the contract list (32 B)
 *     124 signature (64 B) over SHA-256(hello || the preceding bytes)
 *   finish, 132 bytes
 *     0 u8 type (3) · 1 three zeros · 4 SHA-256(reply) · 36 signature (64 B) over hello || reply
 *     100 MAC (32 B) over SHA-256(hello || reply || the preceding bytes)
 *
 * HKDF(X25519 secret, SHA-256(hello || reply), "skein/session/1") yields 104 bytes: the initiator's
 * key, the responder's key, the key of the finish MAC, and an 8-byte session id.
 */
import { assert, concat, equalBytes, type Millis, utf8 } from '../../kernel/index.ts';
import type { Crypto, KeyPair } from '../identity/crypto.ts';
import { type KeyRing, SKEW } from '../identity/key-ring.ts';
import { KEY_ID_BYTES, keyText, type Signer } from '../identity/keys.ts';
import type { Refusal } from '../refusal.ts';
import { PeerSession } from './session.ts';

const HELLO_BYTES = 108;
const REPLY_BYTES = 188;
const REPLY_SIGNED_BYTES = 124;
const FINISH_BYTES = 132;
const FINISH_TAGGED_BYTES = 100;
/** The timeout from hello to finish. A slower handshake may have been delayed by an attacker. */
export const HANDSHAKE_LIFE: Millis = 10_000;
const INFO = utf8('skein/session/1');
/** The protocol versions that this build supports. Version 2 uses frame layout 2. */
export const PROTOCOL_VERSIONS: { readonly min: number; readonly max: number } = { min: 2, max: 2 };

/** This host's identity and settings for a handshake. */
export interface HandshakeSelf {
  readonly crypto: Crypto;
  /**
   * The public keys of the realm's members. A peer without an active key is rejected before any
   * cryptography is done.
   */
  readonly ring: KeyRing;
  /** This host's name and its current key. */
  readonly name: string;
  readonly key: Signer;
  /** Hash over this host's list of contracts, 32 bytes. */
  readonly contracts: Uint8Array;
  readonly versions?: { readonly min: number; readonly max: number };
}

/**
 * The result of one message: any bytes to send to the peer, and the session once the handshake is
 * complete.
 */
export type HandshakeStep =
  | { readonly ok: true; readonly send: Uint8Array | null; readonly session: PeerSession | null }
  | { readonly ok: false; readonly refusal: Refusal };

/** `at` names the message that this side is waiting for. */
type Phase =
  | { readonly at: 'hello' }
  | { readonly at: 'reply'; readonly hello: Uint8Array; readonly peer: string }
  | { readonly at: 'finish'; readonly agreed: Agreed }
  | { readonly at: 'done' };

/** What the hello and the reply have established. */
interface Agreed {
  readonly hello: Uint8Array;
  readonly reply: Uint8Array;
  readonly peer: string;
  readonly peerKeyId: Uint8Array;
  readonly peerContracts: Uint8Array;
  readonly version: number;
  /**
   * 104 bytes: the initiator's key, the responder's key, the key of the finish MAC, and the session
   * id.
   */
  readonly secrets: Uint8Array;
}

export class Handshake {
  readonly #self: HandshakeSelf;
  readonly #versions: { readonly min: number; readonly max: number };
  readonly #ephemeral: KeyPair;
  readonly #startedAt: Millis;
  #phase: Phase = { at: 'hello' };

  private constructor(self: HandshakeSelf, seed: Uint8Array, now: Millis) {
    assert(
      self.contracts.length === 32,
      `a hash of contracts has 32 bytes, not ${self.contracts.length}`,
    );
    this.#self = self;
    this.#versions = self.versions ?? PROTOCOL_VERSIONS;
    this.#ephemeral = self.crypto.agreementKeyPair(seed);
    this.#startedAt = now;
  }

  /**
   * Starts a handshake with the host named `peer`. `seed` must be 32 random bytes that are used for
   * nothing else.
   */
  static initiate(
    self: HandshakeSelf,
    peer: string,
    seed: Uint8Array,
    now: Millis,
  ): { readonly handshake: Handshake; readonly hello: Uint8Array } {
    const handshake = new Handshake(self, seed, now);
    const hello = new Uint8Array(HELLO_BYTES);
    hello[0] = 1;
    hello[1] = handshake.#versions.min;
    hello[2] = handshake.#versions.max;
    new DataView(hello.buffer).setBigUint64(4, BigInt(now));
    hello.set(self.key.id, 12);
    hello.set(hashHostName(peer, self.crypto), 28);
    hello.set(handshake.#ephemeral.publicKey, 44);
    hello.set(self.contracts, 76);
    handshake.#phase = { at: 'reply', hello, peer };
    return { handshake, hello };
  }

  /** Creates the responding side of one handshake. */
  static respond(self: HandshakeSelf, seed: Uint8Array, now: Millis): Handshake {
    return new Handshake(self, seed, now);
  }

  /**
   * Processes the peer's next message, which is untrusted. A refusal leaves the state unchanged.
   * The returned `send` may be retransmitted.
   */
  receive(bytes: Uint8Array, now: Millis): HandshakeStep {
    const phase = this.#phase;
    if (phase.at !== 'done' && now >= this.#startedAt + HANDSHAKE_LIFE) {
      return refuse(
        'expired',
        `the handshake timed out after ${now - this.#startedAt} ms: reconnect`,
      );
    }
    switch (phase.at) {
      case 'hello':
        return this.#onHello(bytes, now);
      case 'reply':
        return this.#onReply(phase.hello, phase.peer, bytes, now);
      case 'finish':
        return this.#onFinish(phase.agreed, bytes, now);
      case 'done':
        return refuse('duplicate', 'this handshake has already finished');
    }
  }

  /** Responder: handles the hello and builds the reply. */
  #onHello(hello: Uint8Array, now: Millis): HandshakeStep {
    const { crypto: primitives, key, name, contracts } = this.#self;
    if (hello.length !== HELLO_BYTES || hello[0] !== 1 || hello[3] !== 0) {
      return refuse('invalid', 'malformed handshake hello');
    }
    const peerKeyId = hello.slice(12, 12 + KEY_ID_BYTES);
    const identified = this.#identifyPeer(peerKeyId, hello, 44, now);
    if ('refusal' in identified) return identified;
    if (!equalBytes(hello.subarray(28, 44), hashHostName(name, primitives))) {
      return refuse(
        'not-for-me',
        `${identified.peer} tried to connect to a host other than ${name}`,
      );
    }
    const version = this.#commonVersion(hello[1]!, hello[2]!);
    if (version === null) return this.#refuseVersion(identified.peer, hello[1]!, hello[2]!);
    const shared = primitives.agree(this.#ephemeral.secretKey, hello.subarray(44, 76));
    if (shared === null) {
      return refuse('bad-signature', `${identified.peer} sent an ephemeral key of low order`);
    }
    const signed = new Uint8Array(REPLY_SIGNED_BYTES);
    signed.set([2, version, this.#versions.min, this.#versions.max]);
    new DataView(signed.buffer).setBigUint64(4, BigInt(now));
    signed.set(key.id, 12);
    signed.set(primitives.hash(hello), 28);
    signed.set(this.#ephemeral.publicKey, 60);
    signed.set(contracts, 92);
    const reply = concat(signed, key.sign('handshake-reply', concat(hello, signed)));
    const secrets = this.#deriveSecrets(shared, hello, reply);
    const peerContracts = hello.slice(76, 108);
    const agreed = {
      hello: hello.slice(),
      reply,
      peer: identified.peer,
      peerKeyId,
      peerContracts,
      version,
      secrets,
    };
    this.#phase = { at: 'finish', agreed };
    return { ok: true, send: reply, session: null };
  }

  /** Initiator: handles the reply and builds the finish message. */
  #onReply(hello: Uint8Array, peer: string, reply: Uint8Array, now: Millis): HandshakeStep {
    const { crypto: primitives, ring, key } = this.#self;
    if (reply.length !== REPLY_BYTES || reply[0] !== 2) {
      return refuse('invalid', `malformed handshake reply from ${peer}`);
    }
    const peerKeyId = reply.slice(12, 12 + KEY_ID_BYTES);
    const identified = this.#identifyPeer(peerKeyId, reply, 60, now);
    if ('refusal' in identified) return identified;
    if (identified.peer !== peer) {
      return refuse(
        'bad-signature',
        `expected a reply from ${peer}, but ${identified.peer} answered`,
      );
    }
    if (!equalBytes(reply.subarray(28, 60), primitives.hash(hello))) {
      return refuse('bad-signature', `${peer} replied to a different hello`);
    }
    const covered = concat(hello, reply.subarray(0, REPLY_SIGNED_BYTES));
    const signatureProblem = ring.verify(
      peerKeyId,
      'handshake-reply',
      covered,
      reply.subarray(REPLY_SIGNED_BYTES),
      now,
    );
    if (signatureProblem !== null) return { ok: false, refusal: signatureProblem };
    const version = this.#commonVersion(reply[2]!, reply[3]!);
    if (version === null) return this.#refuseVersion(peer, reply[2]!, reply[3]!);
    if (reply[1] !== version) {
      return refuse(
        'bad-signature',
        `${peer} chose protocol version ${reply[1]}, although both hosts support ${version}`,
      );
    }
    const shared = primitives.agree(this.#ephemeral.secretKey, reply.subarray(60, 92));
    if (shared === null) {
      return refuse('bad-signature', `${peer} sent an ephemeral key of low order`);
    }
    const secrets = this.#deriveSecrets(shared, hello, reply);
    const tagged = new Uint8Array(FINISH_TAGGED_BYTES);
    tagged[0] = 3;
    tagged.set(primitives.hash(reply), 4);
    tagged.set(key.sign('handshake-finish', concat(hello, reply)), 36);
    const finish = concat(
      tagged,
      primitives.mac(secrets.subarray(64, 96), primitives.hash(concat(hello, reply, tagged))),
    );
    const agreed = {
      hello,
      reply,
      peer,
      peerKeyId,
      peerContracts: reply.slice(92, 124),
      version,
      secrets,
    };
    return { ok: true, send: finish, session: this.#createSession(agreed, 'initiator', now) };
  }

  /** Responder: handles the finish message. */
  #onFinish(agreed: Agreed, finish: Uint8Array, now: Millis): HandshakeStep {
    const { crypto: primitives, ring } = this.#self;
    const { hello, reply, peer, peerKeyId, secrets } = agreed;
    if (
      finish.length !== FINISH_BYTES ||
      finish[0] !== 3 ||
      (finish[1]! | finish[2]! | finish[3]!) !== 0
    ) {
      return refuse('invalid', `malformed final handshake message from ${peer}`);
    }
    if (!equalBytes(finish.subarray(4, 36), primitives.hash(reply))) {
      return refuse('bad-signature', `${peer} finished a different handshake`);
    }
    const signatureProblem = ring.verify(
      peerKeyId,
      'handshake-finish',
      concat(hello, reply),
      finish.subarray(36, FINISH_TAGGED_BYTES),
      now,
    );
    if (signatureProblem !== null) return { ok: false, refusal: signatureProblem };
    const covered = primitives.hash(concat(hello, reply, finish.subarray(0, FINISH_TAGGED_BYTES)));
    if (
      !equalBytes(
        finish.subarray(FINISH_TAGGED_BYTES),
        primitives.mac(secrets.subarray(64, 96), covered),
      )
    ) {
      return refuse('bad-signature', `${peer} did not prove that it has the session secret`);
    }
    return { ok: true, send: null, session: this.#createSession(agreed, 'responder', now) };
  }

  /**
   * Identifies the sender of a hello or reply. The sender must be another host with an active key,
   * and the message's timestamp must be recent. `ephemeralAt` is the offset of the ephemeral key in
   * `bytes`.
   */
  #identifyPeer(
    id: Uint8Array,
    bytes: Uint8Array,
    ephemeralAt: number,
    now: Millis,
  ): { readonly peer: string } | { readonly ok: false; readonly refusal: Refusal } {
    const { ring, key, name } = this.#self;
    const peer = ring.memberOf(id);
    if (peer === null || !ring.isActive(id, now)) {
      return refuse(
        'bad-signature',
        `key ${keyText(id)} of ${peer ?? 'an unknown host'} is not currently valid for a session`,
      );
    }
    const ephemeral = bytes.subarray(ephemeralAt, ephemeralAt + 32);
    if (
      peer === name ||
      equalBytes(id, key.id) ||
      equalBytes(ephemeral, this.#ephemeral.publicKey)
    ) {
      return refuse('bad-signature', `${name} was offered a session with itself`);
    }
    if (!peer.startsWith('host:')) {
      return refuse('denied', `${peer} is not a host: only hosts can open sessions`);
    }
    const time = Number(
      new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength).getBigUint64(4),
    );
    if (Math.abs(now - time) > HANDSHAKE_LIFE + SKEW) {
      return refuse(
        'expired',
        `the handshake message of ${peer} is ${now - time} ms old: check the clocks of both hosts and reconnect`,
      );
    }
    return { peer };
  }

  /** The highest version that both hosts support, or null if there is none. */
  #commonVersion(min: number, max: number): number | null {
    const version = Math.min(this.#versions.max, max);
    return version >= Math.max(this.#versions.min, min) ? version : null;
  }

  #refuseVersion(peer: string, min: number, max: number): HandshakeStep {
    const own = `${this.#versions.min} to ${this.#versions.max}`;
    return refuse(
      'invalid',
      `${peer} supports protocol versions ${min} to ${max} and this host supports ${own}: upgrade the older one`,
    );
  }

  #deriveSecrets(shared: Uint8Array, hello: Uint8Array, reply: Uint8Array): Uint8Array {
    const { crypto: primitives } = this.#self;
    const secrets = primitives.derive(shared, primitives.hash(concat(hello, reply)), INFO, 104);
    shared.fill(0);
    return secrets;
  }

  #createSession(agreed: Agreed, role: 'initiator' | 'responder', now: Millis): PeerSession {
    const { secrets, peer, peerKeyId, peerContracts, version } = agreed;
    const initiatorKey = secrets.slice(0, 32);
    const responderKey = secrets.slice(32, 64);
    const session = new PeerSession(
      {
        id: secrets.slice(96, 104),
        peer,
        peerKeyId,
        peerContracts,
        version,
        since: now,
        sendKey: role === 'initiator' ? initiatorKey : responderKey,
        receiveKey: role === 'initiator' ? responderKey : initiatorKey,
      },
      this.#self.crypto,
    );
    secrets.fill(0);
    this.#ephemeral.secretKey.fill(0);
    this.#phase = { at: 'done' };
    return session;
  }
}

/** Hashes a host's name to 16 bytes. */
function hashHostName(name: string, primitives: Crypto): Uint8Array {
  return primitives.hash(utf8(name)).slice(0, 16);
}

function refuse(
  reason: Refusal['reason'],
  detail: string,
): { readonly ok: false; readonly refusal: Refusal } {
  return { ok: false, refusal: { reason, detail } };
}
