/**
 * One authenticated connection between two hosts. It performs the handshake (`ConnectionSetup`),
 * which yields a session: here, a shared key with a limited lifetime. It then exchanges frames
 * (batches of messages). A new handshake renews the session when it is due, or when either host's
 * key has changed.
 *
 * On an error the link sends the peer the reason and closes. Queueing and routing are left to its
 * users, `SocketHub` and `SocketSpoke`.
 */
import { randomBytes } from 'node:crypto';
import { assert, equalBytes, type Millis } from '../../../core/kernel/index.ts';
import {
  type ContractRegistry,
  type Crypto,
  type Envelope,
  type FrameBuilder,
  type FrameAuthenticator,
  HANDSHAKE_LIFE,
  isSetupRecord,
  type KeyRing,
  ConnectionSetup,
  type ConnectionSetupOptions,
  type EstablishedConnection,
  openFrame,
  type Refusal,
  refusalRecord,
  sealInSession,
  sealSigned,
  type Signer,
  parseRefusalRecord,
  type WireTable,
} from '../../../core/protocol/index.ts';
import { type FrameLine, type Line, readUnits } from './socket-frames.ts';
import { isCertificate } from './socket-control.ts';

const HELLO = 1; // record types, stored in byte 4 of a handshake record
const REFUSAL = 5;
const CLOSE_GRACE_MS = 1000; // time for the peer to read the reason before the socket is destroyed

/** The identity and keys that a host uses on its connections. */
export interface SocketIdentity {
  readonly realm: string;
  /** The host id, 12 hexadecimal digits. */
  readonly host: string;
  /** Increases with every start of the host. */
  readonly incarnation: number;
  readonly crypto: Crypto;
  /** The public keys of the realm's members. */
  readonly ring: KeyRing;
  /**
   * Updates the key ring from the membership log, in case the peer has just joined. May return a
   * promise, which never rejects.
   */
  readonly refresh?: () => void | Promise<void>;
  /** Returns the current signing key of this host or of one of its agents. */
  readonly signer: (member: string, now: Millis) => Signer;
  /** The contracts that this host supports. The bus adds its own control contract. */
  readonly contracts: ContractRegistry;
  /** Returns the current certificates that authorize this host to send on behalf of its agents. */
  readonly certificates?: () => readonly Uint8Array[];
  /**
   * How frames are authenticated. `session` (default) uses a MAC. `signature` uses the host's key,
   * so third parties can verify.
   */
  readonly frames?: 'session' | 'signature';
}

export interface LinkOptions {
  readonly socket: Line;
  readonly identity: SocketIdentity;
  /** Authenticates each incoming frame. */
  readonly door: FrameAuthenticator;
  readonly now: () => Millis;
  /** The host with which this side starts the handshake, or null on the listening side. */
  readonly peer: string | null;
  /**
   * Returns the sequence number of the next signed frame to `peer`. It counts across all
   * connections of this incarnation.
   */
  readonly nextSigned: (peer: string) => number;
  /** Called once, when the first handshake completes and frames may be sent. */
  readonly onFirstHandshake: (link: SocketLink) => void;
  /** Called after every session renewal. */
  readonly onKeyRenewed: () => void;
  readonly onFrame: (envelopes: readonly Envelope[]) => void;
  /** Called when a frame does not verify under the key that it names. */
  readonly onForged: (refusal: Refusal, key: Uint8Array) => void;
  /**
   * Called when the connection is closed with an error. The last argument is true if the peer
   * reported it.
   */
  readonly onBroken: (refusal: Refusal, peer: string | null, fromPeer: boolean) => void;
}

export class SocketLink implements FrameLine {
  readonly socket: Line;
  readonly #options: LinkOptions;
  readonly #self: ConnectionSetupOptions;
  readonly #openedAt: Millis;
  #handshake: ConnectionSetup | null = null;
  #handshakeStartedAt: Millis = 0;
  #handshakeCount = 0;
  #established: EstablishedConnection | null = null;
  #closed = false;
  /**
   * Input buffered behind a frame that is waiting for a key ring refresh. Null if no frame is
   * waiting.
   */
  #buffered: Uint8Array[] | null = null;

  constructor(options: LinkOptions) {
    const { identity, socket } = options;
    const name = `host:${identity.realm}/${identity.host}`;
    this.socket = socket;
    this.#options = options;
    this.#openedAt = options.now();
    this.#self = { ...identity, name, signer: (now) => identity.signer(name, now) };
    readUnits(
      socket,
      (unit) => this.#receive(unit),
      (refusal) => this.closeWithError(refusal),
    );
  }

  get table(): WireTable {
    assert(this.#established !== null, 'frames cannot be sent before the handshake');
    return this.#established.table;
  }

  /** The name of the other host, or null until it has authenticated. */
  get peer(): string | null {
    return this.#established?.session.peer ?? null;
  }

  /** Starts a handshake, either the first or a renewal. */
  startHandshake(): void {
    const { now, peer } = this.#options;
    assert(peer !== null, 'the listening side must not start the handshake');
    void this.#options.identity.refresh?.();
    const { meeting, send } = ConnectionSetup.begin(this.#self, peer, randomBytes(32), now());
    this.#handshake = meeting;
    this.#handshakeStartedAt = now();
    this.socket.write(send);
  }

  /**
   * Call about once a second. Times out a slow handshake, and renews the session when it is due or
   * a key has changed.
   */
  checkTimeouts(): void {
    const now = this.#options.now();
    if (this.#established === null) {
      if (now > this.#openedAt + HANDSHAKE_LIFE) {
        this.closeWithError({
          reason: 'timed-out',
          detail: `no handshake within ${HANDSHAKE_LIFE} ms`,
        });
      }
      return;
    }
    if (
      this.#options.peer === null ||
      (this.#handshake !== null && now < this.#handshakeStartedAt + HANDSHAKE_LIFE)
    ) {
      return;
    }
    const { session, ownKeyId } = this.#established;
    const { ring } = this.#options.identity;
    const rotated =
      !equalBytes(this.#self.signer(now).id, ownKeyId) || !ring.isActive(session.peerKeyId, now);
    if (rotated || session.renewalDue(now)) this.startHandshake();
  }

  /**
   * Finishes an outgoing frame with a MAC or a signature. Returns null if the session must be
   * renewed first.
   */
  seal(builder: FrameBuilder): Uint8Array | null {
    const { identity, now, nextSigned } = this.#options;
    const { session } = this.#established!;
    const { host, incarnation } = identity;
    const sealed =
      identity.frames === 'signature'
        ? sealSigned(this.#self.signer(now()), nextSigned(session.peer), now())
        : sealInSession(session, now());
    if (sealed === null) {
      this.checkTimeouts(); // the session is exhausted, so start a renewal
      return null;
    }
    // `seal` computes the frame's MAC or signature. The `claims` are the header fields that it
    // authenticates, such as the key used.
    const { seal, ...claims } = sealed;
    return builder.seal(
      { ...claims, from: host, to: session.peer.slice(-host.length), incarnation },
      seal,
    );
  }

  /**
   * Closes the connection and sends the reason to the peer. The second argument is true if the peer
   * reported the error.
   */
  closeWithError(refusal: Refusal, fromPeer = false): void {
    if (this.#closed) return;
    this.#closed = true;
    const { socket } = this;
    if (!socket.destroyed) {
      setTimeout(() => socket.destroy(), CLOSE_GRACE_MS).unref();
      socket.end(refusalRecord(refusal), () => socket.destroy());
    }
    this.#options.onBroken(refusal, this.peer, fromPeer);
  }

  /**
   * Handles one unit of the byte stream: a handshake record, or a frame to authenticate and decode.
   */
  #receive(unit: Uint8Array): void {
    if (this.#closed) return;
    if (this.#buffered !== null) return void this.#buffered.push(unit);
    if (isSetupRecord(unit)) return this.#handleHandshakeRecord(unit);
    const established = this.#established;
    if (established === null) {
      return this.closeWithError({
        reason: 'denied',
        detail: 'received a frame before the handshake',
      });
    }
    const { door, identity, now, onForged } = this.#options;
    const opened = openFrame(unit, established.table, (claims, bytes, tag) => {
      const { peer, peerKeyId } = established.session;
      const refusal: Refusal | null =
        `host:${identity.realm}/${claims.from}` === peer
          ? door.unseal(claims, bytes, tag, now())
          : {
              reason: 'bad-signature',
              detail: `${peer} sent a frame in the name of host ${claims.from}`,
            };
      if (refusal?.reason === 'bad-signature') {
        onForged(refusal, claims.authentication === 'signature' ? claims.key : peerKeyId);
      }
      return refusal;
    });
    if (!opened.ok) return this.closeWithError(opened.refusal);
    const envelopes: Envelope[] = [];
    for (const message of opened.value.messages) {
      const read = message.envelope();
      if (!read.ok) return this.closeWithError(read.refusal);
      envelopes.push(read.value);
    }
    // A certificate lets the peer send for an agent. That agent may have just joined the realm, and
    // the certificate is sent only once, so refresh the key ring before it is checked.
    const refreshing = envelopes.some(isCertificate) ? identity.refresh?.() : undefined;
    if (refreshing === undefined) this.#options.onFrame(envelopes);
    else void this.#deliverAfterRefresh(refreshing, envelopes);
  }

  async #deliverAfterRefresh(
    refreshing: Promise<void>,
    envelopes: readonly Envelope[],
  ): Promise<void> {
    const buffered: Uint8Array[] = [];
    this.#buffered = buffered;
    this.socket.pause();
    await refreshing;
    this.#buffered = null;
    // The frame stays unacknowledged, so the peer resends it on its next connection.
    if (this.#closed || this.socket.destroyed) return;
    this.socket.resume(); // takes effect in a later tick
    this.#options.onFrame(envelopes);
    for (const unit of buffered) this.#receive(unit);
  }

  /**
   * Advances the handshake, or begins to answer a new one. Each step may yield a record to `send`,
   * and `met` is the established connection once the handshake is complete.
   */
  #handleHandshakeRecord(bytes: Uint8Array): void {
    const { now, peer } = this.#options;
    const time = now();
    if (bytes[4] === REFUSAL) return this.closeWithError(parseRefusalRecord(bytes), true);
    if (bytes[4] === HELLO) this.#handshake = null; // the peer abandoned any earlier handshake
    if (this.#handshake === null) {
      if (peer !== null) {
        return this.closeWithError({
          reason: 'invalid',
          detail: `${peer} sent an unexpected handshake reply`,
        });
      }
      this.#handshakeCount += 1;
      // Each handshake costs a key exchange, so allow a burst of three and then one per second.
      if (this.#handshakeCount > 3 + (time - this.#openedAt) / 1000) {
        return this.closeWithError({
          reason: 'overloaded',
          detail: `too many handshakes on one connection (${this.#handshakeCount}): wait between them`,
        });
      }
      void this.#options.identity.refresh?.();
      this.#handshake = ConnectionSetup.answer(this.#self, randomBytes(32), time);
    }
    const step = this.#handshake.receive(bytes, time);
    if (!step.ok) return this.closeWithError(step.refusal);
    const { send, met } = step.value;
    if (met !== null) {
      this.#handshake = null;
      const previousPeer = this.peer;
      // Register the session with the frame authenticator (`door`). A renewal must come from the
      // same host as before.
      const refused =
        previousPeer === null || previousPeer === met.session.peer
          ? this.#options.door.add(met.session)
          : ({
              reason: 'bad-signature',
              detail: `${met.session.peer} renewed the session of ${previousPeer}`,
            } as const);
      if (refused !== null) return this.closeWithError(refused);
      this.#established = met;
      if (send !== null) this.socket.write(send);
      if (previousPeer === null) this.#options.onFirstHandshake(this);
      else this.#options.onKeyRenewed();
    } else if (send !== null) {
      this.socket.write(send);
    }
  }
}
