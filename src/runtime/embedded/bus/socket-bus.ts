/**
 * Options and acknowledgement logic shared by both ends of the socket bus, which connects processes
 * over a Unix socket.
 *
 * One process is the hub. It does all routing and queueing, so ordering, expiry, groups (every
 * member gets a message) and pools (one member gets it) work as they do within one process. The
 * other processes are spokes, which send and receive everything through the hub.
 *
 * Messages travel in batches called frames. A spoke reports the messages that its receiver has
 * consumed with the control message `taken`. The hub sends a receiver at most 256 messages that are
 * not yet consumed, plus another 256 of priority 0, the most urgent.
 *
 *   spoke ── frames, acknowledged by number ──▶ hub ── frames ──▶ spoke's receiver ── `taken` ──▶ hub
 *
 * A lost connection is reopened with a new handshake, and in-flight messages are resent, so
 * delivery is at least once.
 */
import type { Millis } from '../../../core/kernel/index.ts';
import {
  type ConsumerNotice,
  type Envelope,
  parseSubject,
  type Refusal,
} from '../../../core/protocol/index.ts';
import type { Outgoing } from './socket-frames.ts';
import type { SocketIdentity, SocketLink } from './socket-link.ts';
import { needsAck } from './socket-control.ts';

// Acknowledge at least every 64 frames, counting those that contain only acknowledgements.
const ACK_EVERY_FRAMES = 64;
// Acknowledge after this many messages, a quarter of those that may be in flight. Acknowledgements
// are batched because each costs as much as ten messages.
const ACK_EVERY_MESSAGES = 256;
const ACK_DELAY_MS = 2;
// A peer that acknowledges nothing for this long is not reading, and is disconnected.
const STALLED_MS = 30_000;

export interface SocketBusOptions {
  /** Path of the Unix socket. Empty when another transport is used. */
  readonly path: string;
  readonly identity: SocketIdentity;
  /**
   * Peer-to-peer mode, in which the hub sends only its own host's messages. Each spoke then checks
   * the sender's authority itself, and reports rejections to the hub.
   */
  readonly direct?: boolean;
  readonly now: () => Millis;
  readonly onUndelivered: (envelope: Envelope, refusal: Refusal) => void;
  readonly onConsumer?: (notice: ConsumerNotice) => void;
  /** Hub only: the maximum number of messages in one queue. */
  readonly queueMax?: number;
  /**
   * Called when a connection is closed for a protocol error or timeout. `peer` is null before the
   * handshake. The last argument is true if the other side reported the error.
   */
  readonly onBroken?: (refusal: Refusal, peer: string | null, fromPeer: boolean) => void;
  /**
   * Called when a member of the realm sent something that a correct host never sends: a forged
   * signature, or a message that bypassed its policy gate. The message was rejected.
   */
  readonly onBreach?: (
    breach: 'bad-signature' | 'gate-bypass',
    peer: string,
    detail: string,
  ) => void;
  /**
   * Called when properties were dropped from an incoming message, because it uses another minor
   * version of its contract and the local version does not know them.
   */
  readonly onProjected?: (type: string, dropped: readonly string[]) => void;
}

/** Closes the connection if the peer has owed an acknowledgement for too long. */
export function closeIfStalled(
  connection: SocketLink,
  { unackedSince: owedSince }: Outgoing,
  now: Millis,
): void {
  if (owedSince === null || now - owedSince < STALLED_MS) return;
  connection.closeWithError({
    reason: 'timed-out',
    detail: `no acknowledgement from ${connection.peer} for ${now - owedSince} ms`,
  });
}

export function isFromPool({ audience }: Envelope): boolean {
  return parseSubject(audience)?.kind === 'pool';
}

/**
 * Decides when to acknowledge the frames of one connection. Acknowledgements are batched and
 * delayed by at most 2 ms. Frames that contain only acknowledgements do not start that timer.
 */
export class AckScheduler {
  readonly #sendAck: (frames: number) => void;
  #frames = 0;
  #messages = 0;
  #timer: NodeJS.Timeout | null = null;

  constructor(sendAck: (frames: number) => void) {
    this.#sendAck = sendAck;
  }

  recordFrame(envelopes: readonly Envelope[]): void {
    this.#frames += 1;
    if (needsAck(envelopes)) this.#messages += envelopes.length;
    if (this.#messages >= ACK_EVERY_MESSAGES || this.#frames % ACK_EVERY_FRAMES === 0) {
      this.#acknowledge();
    } else if (this.#messages > 0) {
      this.#timer ??= setTimeout(() => this.#acknowledge(), ACK_DELAY_MS);
    }
  }

  end(): void {
    if (this.#timer !== null) clearTimeout(this.#timer);
    this.#timer = null;
  }

  #acknowledge(): void {
    this.end();
    this.#messages = 0;
    this.#sendAck(this.#frames);
  }
}
