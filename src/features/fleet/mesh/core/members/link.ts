/**
 * A reliable session between two tiers of a fleet's mesh (member host, node coordinator, root). It
 * turns frames that may be lost, duplicated or reordered into messages that arrive once and in
 * order. It also measures the latency and the peer's clock offset with pings.
 */
import { backoffMs } from '../../../../../core/structures/retry.ts';
import { ClockBound, type ClockEstimate, DRIFT_PPM } from '../clock-bound.ts';
import type { Frame } from './messages.ts';

export const LINK_TIMEOUT_MS = 10_000;
const PING_MS = 1_000;
const PINGS_KEPT = 8;
const OPEN_PINGS_MAX = 64;
/** The first pings follow each other at once, so that a new link is soon usable. */
const QUICK_PINGS = 4;
const RETRANSMIT_MS_MIN = 30;
const RETRANSMIT_MS_MAX = 2_000;
/**
 * Limits a retransmission, so that a peer that is merely busy does not get the whole backlog twice.
 */
const RETRANSMIT_FRAMES_MAX = 16;
/**
 * A clock offset is treated as zero if it is at most this and also within its error bound. That is
 * typical of two processes on one machine.
 */
const SAME_CLOCK_MS = 2;
const MEMBERS_PER_MESSAGE = 250;

/** Splits a list so that no frame is large. An empty list gives no chunks. */
export function chunks<T>(items: readonly T[]): T[][] {
  const parts: T[][] = [];
  for (let from = 0; from < items.length; from += MEMBERS_PER_MESSAGE) {
    parts.push(items.slice(from, from + MEMBERS_PER_MESSAGE));
  }
  return parts;
}

/** Returns the most that two clocks can drift apart in this time. */
export function driftMs(durationMs: number): number {
  return (Math.max(0, durationMs) * DRIFT_PPM) / 1_000_000;
}

/** Estimates the usual one-way delay, and one that is seldom exceeded, from recent round trips. */
export function oneWayDelays(roundTripsMs: readonly number[]): {
  readonly delayMs: number;
  readonly slowDelayMs: number;
} {
  const sorted = roundTripsMs.toSorted((a, b) => a - b);
  // The slowest of the recent round trips is ignored as an outlier.
  const slowMs = sorted.at(sorted.length > QUICK_PINGS ? -2 : -1)!;
  return { delayMs: sorted[(sorted.length - 1) >> 1]! / 2, slowDelayMs: slowMs - sorted[0]! / 2 };
}

export class Link<Out> {
  /**
   * The lower tier's id for this connection. `accepted` is the upper tier's id, once it is known.
   * Frames carry both.
   */
  readonly session: string;
  accepted: string | undefined;
  /** The usual one-way delay. */
  delayMs = 0;
  /**
   * A one-way delay that is seldom exceeded. It assumes the worst case, that all of a slow round
   * trip's extra delay was in one direction.
   */
  slowDelayMs = 0;
  readonly #timeoutMs: number;
  readonly #isDirect: boolean;
  readonly #clock = new ClockBound();
  /** The recent round-trip times in milliseconds. */
  readonly #roundTripsMs: number[] = [];
  /**
   * When the unanswered pings were sent. A reply that names another time would let the peer choose
   * its own delay.
   */
  readonly #openPings: number[] = [];
  /** Received messages that cannot be delivered yet, by sequence number. */
  readonly #undelivered = new Map<number, unknown>();
  readonly #unacknowledged: Out[] = [];
  /**
   * The number of sent messages that the peer has acknowledged. `#transmitted` counts those that
   * were sent at least once.
   */
  #acknowledged = 0;
  #transmitted = 0;
  #received = 0;
  #owesAck = false;
  /**
   * The peer's pings that need a reply. Each is a pair of the peer's send time and the local
   * arrival time.
   */
  #pongs: (readonly [number, number])[] = [];
  #pingAt = -Infinity;
  #retransmitAt = Infinity;
  #retries = 0;
  /**
   * The time since the peer's last frame. It advances only when a ping is sent, so a local stall
   * does not count against the peer.
   */
  #silentMs = 0;

  /**
   * Both ends of a direct link are in one process and use one clock. It loses no frames, so it
   * stops pinging after the handshake and never retransmits. Otherwise, each idle link would wake
   * the coordinator, which then visits all of its links.
   */
  constructor(session: string, accepted: string | undefined, timeoutMs: number, isDirect = false) {
    this.#isDirect = isDirect;
    this.session = session;
    this.accepted = accepted;
    this.#timeoutMs = timeoutMs;
  }

  /**
   * Whether a round trip has been measured, so that the peer's clock is known. Messages are
   * delivered only from then on.
   */
  get isReady(): boolean {
    return this.#roundTripsMs.length > 0;
  }

  get isLost(): boolean {
    return this.#silentMs > this.#timeoutMs;
  }

  /** Returns the peer's clock minus the local one. */
  clock(now: number): ClockEstimate {
    const measured = this.#clock.at(now) ?? { offsetMs: 0, boundMs: 0 };
    const size = Math.abs(measured.offsetMs);
    return size <= Math.min(SAME_CLOCK_MS, measured.boundMs)
      ? { offsetMs: 0, boundMs: measured.boundMs + size }
      : measured;
  }

  send(message: Out): void {
    this.#unacknowledged.push(message);
  }

  /** Processes a frame, and returns the messages that can now be delivered in order. */
  receive(frame: Frame, now: number): unknown[] {
    this.#silentMs = 0;
    if (frame.ping !== undefined) this.#pongs.push([frame.ping, now]);
    if (frame.pong !== undefined) this.#measure(frame.pong, now);
    if (
      frame.ack !== undefined &&
      frame.ack > this.#acknowledged &&
      frame.ack <= this.#transmitted
    ) {
      this.#unacknowledged.splice(0, frame.ack - this.#acknowledged);
      this.#acknowledged = frame.ack;
      this.#retries = 0;
      this.#retransmitAt = Infinity;
    }
    if (frame.seq !== undefined) {
      this.#owesAck = true;
      if (frame.seq >= this.#received) this.#undelivered.set(frame.seq, frame.message);
    }
    const messages: unknown[] = [];
    while (this.isReady && this.#undelivered.has(this.#received)) {
      messages.push(this.#undelivered.get(this.#received));
      this.#undelivered.delete(this.#received++);
      this.#owesAck = true;
    }
    return messages;
  }

  /**
   * Returns the frames to send now: replies to pings, a ping if one is due, retransmissions, new
   * messages or an acknowledgement.
   */
  flush(now: number): Frame[] {
    if (now < this.wakeAt()) return [];
    const head = {
      session: this.session,
      ...(this.accepted !== undefined && { accepted: this.accepted }),
      ack: this.#received,
    };
    const frames: Frame[] = this.#pongs.map(([sent, received]) => ({
      ...head,
      pong: [sent, received, now],
    }));
    this.#pongs = [];
    if (now >= this.#pingAt) {
      const intervalMs = Math.min(
        this.#timeoutMs / 10,
        this.#roundTripsMs.length < PINGS_KEPT ? PING_MS / 4 : PING_MS,
      );
      this.#pingAt = this.#isDirect ? Infinity : now + intervalMs;
      this.#silentMs += intervalMs;
      frames.push({ ...head, ping: now });
      if (this.#openPings.push(now) > OPEN_PINGS_MAX) this.#openPings.shift();
    }
    const isRetry = now >= this.#retransmitAt;
    const end = this.#acknowledged + this.#unacknowledged.length;
    const messageFrame = (seq: number): Frame => ({
      ...head,
      seq,
      message: this.#unacknowledged[seq - this.#acknowledged],
    });
    const repeatTo = isRetry
      ? Math.min(this.#transmitted, this.#acknowledged + RETRANSMIT_FRAMES_MAX)
      : 0;
    for (let seq = this.#acknowledged; seq < repeatTo; seq++) frames.push(messageFrame(seq));
    for (let seq = this.#transmitted; seq < end; seq++) frames.push(messageFrame(seq));
    this.#transmitted = end;
    if (isRetry) this.#retries = Math.min(this.#retries + 1, 8);
    if (isRetry || this.#needsRetransmitTimer()) {
      const waitMs = backoffMs(this.#retries, RETRANSMIT_MS_MIN, RETRANSMIT_MS_MAX);
      this.#retransmitAt = now + this.delayMs + this.slowDelayMs + waitMs;
    }
    if (this.#owesAck && frames.length === 0) frames.push(head);
    this.#owesAck = false;
    return frames;
  }

  wakeAt(): number {
    const inFlight = this.#transmitted - this.#acknowledged;
    const hasOutput =
      this.#owesAck || this.#pongs.length > 0 || this.#unacknowledged.length > inFlight;
    if (hasOutput || this.#needsRetransmitTimer()) return -Infinity;
    return Math.min(this.#pingAt, this.#retransmitAt);
  }

  #needsRetransmitTimer(): boolean {
    return (
      !this.#isDirect && this.#retransmitAt === Infinity && this.#transmitted > this.#acknowledged
    );
  }

  /**
   * Updates the clock offset and the delays from the reply to a ping. The ping was `sent` on the
   * local clock, and `received` and `answered` on the peer's.
   */
  #measure([sent, received, answered]: readonly [number, number, number], now: number): void {
    if (this.#isDirect) return void (this.#roundTripsMs[0] = 0);
    const index = this.#openPings.indexOf(sent);
    if (index === -1) return;
    this.#openPings.splice(0, index + 1);
    // The round trip, without the time that the peer held the ping. Clock drift can make that
    // negative for a very short trip, so it is clamped at zero.
    const tripMs = Math.max(0, now - sent - Math.max(0, answered - received));
    // Describe the exchange as if the peer had answered at once. Pad both ends by the possible
    // clock drift, which widens the error bound of the offset.
    const padMs = driftMs(now - sent);
    const exchange = {
      sent: now - tripMs - padMs,
      received: answered,
      answered,
      returned: now + padMs,
    };
    if (this.#clock.addExchange(exchange) === 'impossible') return;
    if (this.#roundTripsMs.push(tripMs) > PINGS_KEPT) this.#roundTripsMs.shift();
    if (this.#roundTripsMs.length < QUICK_PINGS) this.#pingAt = -Infinity;
    Object.assign(this, oneWayDelays(this.#roundTripsMs));
  }
}
