/**
 * Authenticates *frames*, the batches of messages that hosts send to each other. To *seal* a frame
 * is to append its authentication tag, which covers all preceding bytes. There are two kinds of
 * tag:
 * - The host's 64-byte signature. Anyone can verify it with the key ring, which holds the public
 *   keys of the realm's members.
 * - A 32-byte MAC, at a hundredth of the CPU cost. It needs a *session*: secret keys that two hosts
 *   agreed on in a handshake.
 *
 * The receiver also checks the header: the key must be valid and belong to the named sender, the
 * frame must be addressed to this host, and it must not be a replay.
 *
 * A *replay window* remembers the sequence numbers that were already received. It does not survive
 * a restart. After a restart, sessions are therefore renegotiated, and frames signed before this
 * host started are rejected. The sender resends the durable messages of a rejected frame in a new
 * frame.
 */
import { assert, hex, type Millis } from '../../kernel/index.ts';
import type { FrameHeader, Seal } from './frame.ts';
import { type KeyRing, SKEW } from '../identity/key-ring.ts';
import type { Signer } from '../identity/keys.ts';
import { ReplayWindow } from './replay-window.ts';
import type { Refusal } from '../refusal.ts';
import type { PeerSession } from './session.ts';

/** The header fields for one outgoing frame, and the function that computes its tag. */
export interface FrameSeal extends Pick<
  FrameHeader,
  'authentication' | 'key' | 'sequence' | 'signedAt'
> {
  readonly seal: Seal;
}

/**
 * Authenticates a frame with the host's signature. `sequence` counts this incarnation's frames to
 * one receiver, from 1.
 */
export function sealSigned(key: Signer, sequence: number, now: Millis): FrameSeal {
  assert(
    Number.isSafeInteger(sequence) && sequence >= 1,
    `a frame cannot have the sequence ${sequence}`,
  );
  const signedAt = Math.floor(now / 1000);
  return {
    authentication: 'signature',
    key: key.id,
    sequence,
    signedAt,
    seal: (bytes) => key.sign('frame', bytes),
  };
}

/**
 * Authenticates a frame with a session's MAC. Returns null if the session is exhausted or expired,
 * and a new handshake is needed.
 */
export function sealInSession(session: PeerSession, now: Millis): FrameSeal | null {
  const sequence = session.next(now);
  if (sequence === null) return null;
  return {
    authentication: 'session',
    key: session.id,
    sequence,
    signedAt: 0,
    seal: (bytes) => session.tag(bytes),
  };
}

const SESSIONS_PER_PEER = 2; // the current session, and the previous one for frames in flight
const INCARNATIONS_PER_PEER = 2;
const PEERS_MAX = 4096; // the most hosts in a realm, such as 34 machines with a hundred each

export interface FrameAuthenticatorOptions {
  readonly ring: KeyRing;
  readonly realm: string;
  /** This host, 12 hexadecimal digits. */
  readonly host: string;
  /** When this host started, by its own clock. */
  readonly since: Millis;
}

/** Authenticates the incoming frames of one host, and rejects replays. */
export class FrameAuthenticator {
  readonly #ring: KeyRing;
  readonly #realm: string;
  readonly #host: string;
  readonly #since: Millis;
  readonly #sessions: Map<string, PeerSession> = new Map();
  readonly #byPeer: Map<string, PeerSession[]> = new Map();
  /**
   * The replay windows for signed frames. The outer key is the sender and the addressee, which is
   * this host, or `*` for a frame to any host. The inner key is the sender's incarnation.
   */
  readonly #windows: Map<string, Map<number, ReplayWindow>> = new Map();

  constructor({ ring, realm, host, since }: FrameAuthenticatorOptions) {
    this.#ring = ring;
    this.#realm = realm;
    this.#host = host;
    this.#since = since;
  }

  /**
   * Accepts frames of this session from now on. Only the two latest sessions with a peer are kept,
   * and older ones are wiped.
   */
  add(session: PeerSession): Refusal | null {
    if (this.#byPeer.size >= PEERS_MAX && !this.#byPeer.has(session.peer)) {
      this.#dropExpiredPeers(session.since);
    }
    const known = this.#byPeer.get(session.peer) ?? [];
    if (known.length === 0 && this.#byPeer.size >= PEERS_MAX) {
      return {
        reason: 'overloaded',
        detail: `cannot open a session with ${session.peer}: the limit is ${PEERS_MAX} hosts`,
      };
    }
    known.push(session);
    for (const old of known.splice(0, Math.max(0, known.length - SESSIONS_PER_PEER))) {
      this.#drop(old);
    }
    this.#byPeer.set(session.peer, known);
    this.#sessions.set(hex(session.id), session);
    return null;
  }

  /** Verifies a frame's tag and header. Returns null if the frame may be read. Never throws. */
  unseal(header: FrameHeader, bytes: Uint8Array, tag: Uint8Array, now: Millis): Refusal | null {
    const sender = `host:${this.#realm}/${header.from}`;
    if (header.to !== null && header.to !== this.#host) {
      return {
        reason: 'not-for-me',
        detail: `a frame from ${sender} is for host ${header.to}, not for ${this.#host}`,
      };
    }
    switch (header.authentication) {
      case 'stub':
        return {
          reason: 'bad-signature',
          detail: `a frame from ${sender} is not authenticated, which is only allowed in simulations`,
        };
      case 'signature':
        return this.#verifySigned(sender, header, bytes, tag, now);
      case 'session':
        return this.#verifyInSession(sender, header, bytes, tag, now);
    }
  }

  /**
   * Drops the peers whose sessions have all expired. A live peer would have renewed its session.
   */
  #dropExpiredPeers(now: Millis): void {
    for (const [peer, sessions] of this.#byPeer) {
      if (!sessions.every((session) => session.isOver(now))) continue;
      for (const session of sessions) this.#drop(session);
      this.#byPeer.delete(peer);
    }
  }

  #drop(session: PeerSession): void {
    this.#sessions.delete(hex(session.id));
    session.wipe();
  }

  #verifySigned(
    sender: string,
    header: FrameHeader,
    bytes: Uint8Array,
    tag: Uint8Array,
    now: Millis,
  ): Refusal | null {
    const { key, sequence, to, incarnation } = header;
    const signedAt = header.signedAt * 1000;
    // Reject a frame that may have been signed before this host started, because an earlier process
    // may have accepted it. The sender's clock may be ahead by up to `SKEW`.
    if (signedAt <= this.#since + SKEW) {
      const detail = `a frame from ${sender} was signed before or just after this host started: send its messages again`;
      return { reason: 'unavailable', detail };
    }
    if (signedAt > now + SKEW) {
      return {
        reason: 'invalid',
        detail: `a frame from ${sender} is dated in the future: check the clocks of both hosts`,
      };
    }
    const member = this.#ring.memberOf(key);
    if (member !== null && member !== sender) {
      return { reason: 'bad-signature', detail: `a frame from ${sender} uses a key of ${member}` };
    }
    const streamKey = `${sender} ${to ?? '*'}`;
    const windows = this.#windows.get(streamKey) ?? new Map<number, ReplayWindow>();
    const window = windows.get(incarnation) ?? new ReplayWindow();
    const replayProblem = this.#acceptsIncarnation(windows, incarnation)
      ? window.refuses(sequence)
      : TOO_OLD;
    if (replayProblem !== null) {
      return { reason: replayProblem.reason, detail: `${sender}: ${replayProblem.detail}` };
    }
    const signatureProblem = this.#ring.verify(key, 'frame', bytes, tag, now);
    if (signatureProblem !== null) return signatureProblem;
    if (!this.#windows.has(streamKey) && this.#windows.size >= 2 * PEERS_MAX) {
      return {
        reason: 'overloaded',
        detail: `cannot accept frames from ${sender}: the limit is ${PEERS_MAX} hosts`,
      };
    }
    windows.set(incarnation, window);
    if (windows.size > INCARNATIONS_PER_PEER) windows.delete(Math.min(...windows.keys()));
    this.#windows.set(streamKey, windows);
    window.accept(sequence);
    return null;
  }

  /**
   * Whether frames of this incarnation of the sender may still be accepted. It is false for an old
   * incarnation whose replay window was evicted, because a new, empty window would accept replays
   * of its frames.
   */
  #acceptsIncarnation(windows: ReadonlyMap<number, ReplayWindow>, incarnation: number): boolean {
    if (windows.has(incarnation) || windows.size < INCARNATIONS_PER_PEER) return true;
    return incarnation > Math.min(...windows.keys());
  }

  #verifyInSession(
    sender: string,
    header: FrameHeader,
    bytes: Uint8Array,
    tag: Uint8Array,
    now: Millis,
  ): Refusal | null {
    const session = this.#sessions.get(hex(header.key));
    if (session === undefined) {
      return {
        reason: 'unavailable',
        detail: `a frame from ${sender} uses an unknown session: repeat the handshake`,
      };
    }
    if (session.peer !== sender || header.to === null) {
      return {
        reason: 'bad-signature',
        detail: `a frame from ${sender} uses the session with ${session.peer}`,
      };
    }
    // Check the peer's key again, so that a revocation since the handshake takes effect at once.
    return (
      this.#ring.accepts(session.peerKeyId, now) ??
      session.receive(header.sequence, bytes, tag, now)
    );
  }
}

const TOO_OLD: Refusal = {
  reason: 'duplicate',
  detail: 'a frame comes from an earlier process of its host',
};
