/**
 * Runs the real wire codec on the simulated network. By default, that network passes envelopes as
 * objects without encoding them. The codec is much slower, so only a few seeds use it, to show that
 * both behave alike.
 *
 * A *frame* is a batch of messages. Between two hosts, frames travel in a cryptographic *session*
 * that a handshake sets up. The session authenticates each frame with a MAC, rejects replays, and
 * ends when either process crashes. Frames to or from a caller that is not a host are signed
 * instead. The `crypto` argument decides whether keys and signatures are real or simulated.
 * Handshakes take no virtual time.
 */
import { assert, hex, type Millis, type Random, utf8 } from '../../core/kernel/index.ts';
import {
  type Contract,
  type Crypto,
  encodeFrame,
  type Envelope,
  type FrameHeader,
  Handshake,
  type HandshakeSelf,
  KeyRing,
  openFrame,
  type Seal,
  SeedSigner,
  type PeerSession,
  type Unseal,
  verifyInContext,
  WireTable,
} from '../../core/protocol/index.ts';
import type { Wire } from './network.ts';

const NOT_A_HOST = '000000000000'; // the host id in frames from callers that are not hosts
// A fixed time will do, since sessions do not expire in a simulation shorter than an hour.
const NOW: Millis = 0;

interface Peer {
  readonly key: SeedSigner;
  /** The host id, or null for a caller that is not a host. */
  readonly host: string | null;
  /** The number of frames that it has signed. */
  signed: number;
  /** The sessions for sending, by the receiver's address. */
  readonly speaks: Map<string, PeerSession>;
  /** The sessions for receiving, by session id. */
  readonly hears: Map<string, PeerSession>;
}

/**
 * Returns a `Wire` that encodes frames (`seal`), decodes them (`open`), drops a crashed process's
 * sessions (`forget`) and corrupts frames (`damage`). `contracts` must include the contract of
 * every message sent, or that message cannot be encoded.
 */
export function codecWire(crypto: Crypto, contracts: readonly Contract[]): Wire {
  const table = new WireTable(contracts);
  const contractsHash = crypto.hash(utf8(contracts.map(({ hash }) => hash).join()));
  const peers = new Map<string, Peer>();
  const keys = new Map<string, SeedSigner>();
  let handshakes = 0;

  const getPeer = (address: string): Peer => {
    let peer = peers.get(address);
    if (peer !== undefined) return peer;
    const key = new SeedSigner(crypto.hash(utf8(`simulated ${address}`)), crypto);
    const host = /^host:.*\/([0-9a-f]{12})$/.exec(address)?.[1] ?? null;
    peer = { key, host, signed: 0, speaks: new Map(), hears: new Map() };
    peers.set(address, peer);
    keys.set(hex(key.id), key);
    return peer;
  };
  /**
   * Returns the identity with which `address` enters a handshake with `other`. It trusts the public
   * keys of both ends.
   */
  const handshakeIdentity = (address: string, other: string): HandshakeSelf => {
    const authorities = [address, other].map((name) => ({
      name,
      publicKey: getPeer(name).key.publicKey,
    }));
    const ring = new KeyRing(authorities, crypto);
    return { crypto, ring, name: address, key: getPeer(address).key, contracts: contractsHash };
  };
  const seed = (): Uint8Array => crypto.hash(utf8(`simulated handshake ${(handshakes += 1)}`));
  const shakeHands = (from: string, to: string): PeerSession => {
    const { handshake, hello } = Handshake.initiate(handshakeIdentity(from, to), to, seed(), NOW);
    const answering = Handshake.respond(handshakeIdentity(to, from), seed(), NOW);
    const reply = answering.receive(hello, NOW);
    const finish = reply.ok ? handshake.receive(reply.send!, NOW) : reply;
    const ended = finish.ok ? answering.receive(finish.send!, NOW) : finish;
    assert(
      finish.ok && ended.ok,
      `${from} and ${to} shake hands: ${ended.ok ? '' : ended.refusal.detail}`,
    );
    for (const [address, peerAddress, session] of [
      [from, to, finish.session!],
      [to, from, ended.session!],
    ] as const) {
      getPeer(address).speaks.set(peerAddress, session);
      getPeer(address).hears.set(hex(session.id), session);
    }
    return finish.session!;
  };
  // Returns the function that authenticates frames received by the address `at`. Its result is a
  // refusal, or null to accept.
  const unseal =
    (at: string): Unseal =>
    ({ authentication, key, sequence, from }, bytes, tag) => {
      if (authentication === 'session') {
        const session = getPeer(at).hears.get(hex(key));
        if (session?.peer.endsWith(`/${from}`) === true) {
          return session.receive(sequence, bytes, tag, NOW);
        }
        return { reason: 'unavailable', detail: `a frame from ${from} uses an unknown session` };
      }
      const signer = keys.get(hex(key));
      if (signer !== undefined && verifyInContext('frame', bytes, tag, signer.publicKey, crypto)) {
        return null;
      }
      return { reason: 'bad-signature', detail: 'a frame is not signed by the host that it names' };
    };
  return {
    seal(envelopes, from, to) {
      const peer = getPeer(from);
      const other = getPeer(to);
      let header: FrameHeader;
      let tag: Seal;
      if (peer.host !== null && other.host !== null && peer !== other) {
        const session = peer.speaks.get(to) ?? shakeHands(from, to);
        const sequence = session.next(NOW);
        assert(sequence !== null, `the session of ${from} with ${to} is used up`);
        header = {
          authentication: 'session',
          key: session.id,
          sequence,
          from: peer.host,
          to: other.host,
          incarnation: 0,
          signedAt: 0,
        };
        tag = (bytes) => session.tag(bytes);
      } else {
        const { key, host } = peer;
        const sequence = (peer.signed += 1);
        header = {
          authentication: 'signature',
          key: key.id,
          sequence,
          from: host ?? NOT_A_HOST,
          to: null,
          incarnation: 0,
          signedAt: 0,
        };
        tag = (bytes) => key.sign('frame', bytes);
      }
      const frame = encodeFrame(header, envelopes, table, tag);
      assert(
        frame.ok,
        `a frame of ${from} cannot be written: ${frame.ok ? '' : frame.refusal.detail}`,
      );
      // This `tag` field is unused here: the encoded bytes contain their own MAC or signature.
      return { tag: 0, content: frame.value };
    },
    open({ content }, at) {
      const bytes = content as Uint8Array;
      const frame = openFrame(bytes, table, unseal(at));
      if (!frame.ok) return null;
      if (frame.value.header.authentication === 'session') {
        // Opens every session frame a second time, to check that a replay is rejected.
        const replay = openFrame(bytes, table, unseal(at));
        assert(
          !replay.ok && replay.refusal.reason === 'duplicate',
          `${at} accepted a replayed frame`,
        );
      }
      const envelopes: Envelope[] = [];
      for (const message of frame.value.messages) {
        const envelope = message.envelope();
        if (!envelope.ok) return null;
        envelopes.push(envelope.value);
      }
      return envelopes;
    },
    forget(address) {
      const peer = getPeer(address);
      for (const other of peers.values()) other.speaks.delete(address);
      peer.speaks.clear();
      for (const session of peer.hears.values()) session.wipe();
      peer.hears.clear();
    },
    damage({ tag, content }, random: Random) {
      const bytes = (content as Uint8Array).slice();
      bytes[random.below(bytes.length)]! ^= 1 << random.below(8);
      return { tag, content: bytes };
    },
  };
}
