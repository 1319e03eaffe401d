/**
 * The bus between processes of one machine, over a unix socket. One process is the hub: it has the exchange, so that groups,
 * pools, order and expiry mean what they mean inside one process. The others are spokes: what they send goes to the hub, what is
 * for their addresses comes from it, at most 256 messages ahead of what their receivers took (and as many more of priority 0).
 *
 *   spoke ── frames, acknowledged by number ──▶ hub: exchange ── frames ──▶ spoke: receiver ── `taken` ──▶ hub
 *
 * A connection that ends is made again, with a new handshake. What was under way is then sent again, so a message may come twice.
 * Here is what both ends have in common.
 */
import type { Millis } from '../../../core/kernel/index.ts';
import { type ConsumerNotice, type Envelope, parseSubject, type Refusal } from '../../../core/protocol/index.ts';
import type { Outgoing } from './socket-frames.ts';
import type { SocketIdentity, SocketLink } from './socket-link.ts';
import { isOwed } from './socket-control.ts';

const ANSWER_EVERY = 64; // frames; those that only acknowledge, too
const ANSWER_MESSAGES = 256; // a quarter of what may be unacknowledged: an answer costs as much as ten messages
const ANSWER_MS = 2;
const STALLED_MS = 30_000; // a peer that acknowledges nothing for so long does not read: its place goes to its next connection

export interface SocketBusOptions {
  /** Of the socket. Whoever is reached by other lines has none. */
  readonly path: string;
  readonly identity: SocketIdentity;
  /** The hub speaks for itself only: its spokes ask of every message whether it may, and tell it what they refuse. */
  readonly direct?: boolean;
  readonly now: () => Millis;
  readonly onUndelivered: (envelope: Envelope, refusal: Refusal) => void;
  readonly onConsumer?: (notice: ConsumerNotice) => void;
  /** Of the hub: messages in one queue. */
  readonly queueMax?: number;
  /** A connection was ended because of what came over it, or did not; with whom, if that was known. `told`: the other side says so. */
  readonly onBroken?: (refusal: Refusal, peer: string | null, told: boolean) => void;
  /** A host that belongs here sent what no honest one sends; it was refused. */
  readonly onBreach?: (breach: 'bad-signature' | 'gate-bypass', peer: string, detail: string) => void;
  /** Of a message under another minor version these properties were left out, for its receiver here. */
  readonly onProjected?: (type: string, dropped: readonly string[]) => void;
}

export function cutStalled(connection: SocketLink, { owedSince }: Outgoing, now: Millis): void {
  if (owedSince === null || now - owedSince < STALLED_MS) return;
  connection.cut({ reason: 'timed-out', detail: `no acknowledgement from ${connection.peer} for ${now - owedSince} ms` });
}

export function isFromPool({ audience }: Envelope): boolean {
  return parseSubject(audience)?.kind === 'pool';
}

/** When the frames of one connection are acknowledged: soon, many at a time, and seldom where they are only answers themselves. */
export class Answers {
  readonly #say: (frames: number) => void;
  #frames = 0;
  #messages = 0;
  #timer: NodeJS.Timeout | null = null;

  constructor(say: (frames: number) => void) {
    this.#say = say;
  }

  owe(envelopes: readonly Envelope[]): void {
    this.#frames += 1;
    if (isOwed(envelopes)) this.#messages += envelopes.length;
    if (this.#messages >= ANSWER_MESSAGES || this.#frames % ANSWER_EVERY === 0) this.#answer();
    else if (this.#messages > 0) this.#timer ??= setTimeout(() => this.#answer(), ANSWER_MS);
  }

  end(): void {
    if (this.#timer !== null) clearTimeout(this.#timer);
    this.#timer = null;
  }

  #answer(): void {
    this.end();
    this.#messages = 0;
    this.#say(this.#frames);
  }
}
