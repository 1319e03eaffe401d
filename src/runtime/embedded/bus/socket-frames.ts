/**
 * Framing and flow control for one socket bus connection. `Outgoing` batches envelopes into frames
 * and keeps them until they are acknowledged.
 *
 * The send window limits what is sent but not yet acknowledged: 1,024 messages or 4 MiB, plus a
 * reserve for urgent messages. Nothing is written while the socket's buffer is full. After a
 * reconnect, unacknowledged messages are resent first, in order. Authenticating ("sealing") a frame
 * is left to `SocketLink`.
 */
import type { Duplex } from 'node:stream';
import { Lanes, type Millis, type Priority } from '../../../core/kernel/index.ts';
import {
  type Envelope,
  FRAME_BYTES_MAX,
  FRAME_HEADER_BYTES,
  FRAME_MESSAGES_FLUSH,
  FrameBuilder,
  isSetupRecord,
  RECORD_BYTES_MAX,
  type Refusal,
  type WireTable,
} from '../../../core/protocol/index.ts';
import { needsAck } from './socket-control.ts';

const IN_FLIGHT_MAX = 1024;
const IN_FLIGHT_BYTES_MAX: number = 4 * 1024 * 1024;
// Extra room in the send window for priority 0: control messages and replies.
const IN_FLIGHT_RESERVE = 256;
const QUEUE_MAX: number = 64 * 1024; // the same limit as on the in-process bus
const QUEUE_RESERVE = 1024;
const FLUSH_MS = 1; // batching delay for messages that are not urgent; the minimum for a Node timer

/**
 * An ordered byte stream between two processes: a socket, or an equivalent over a message broker.
 * Emits `connect` when ready.
 */
export type Line = Duplex & { readonly bytesRead: number };

/** A connection on which frames may be sent. */
export interface FrameLine {
  readonly socket: Line;
  /** The contract numbers that both ends currently use. */
  readonly table: WireTable;
  /**
   * Authenticates and returns the builder's frame. Returns null if that is not possible yet. The
   * connection then calls `Outgoing.flushSoon` once it is.
   */
  seal(builder: FrameBuilder): Uint8Array | null;
}

interface InFlightFrame {
  readonly number: number;
  readonly envelopes: readonly Envelope[];
  readonly bytes: number;
  readonly since: Millis;
}

export interface OutgoingOptions {
  readonly now: () => Millis;
  /**
   * Returns the control message that must directly precede this message (its author's signature),
   * or null.
   */
  readonly before: (envelope: Envelope) => Envelope | null;
  readonly onRefused: (envelope: Envelope, refusal: Refusal) => void;
}

/** The send queue for one peer. It outlives individual connections. */
export class Outgoing {
  readonly #options: OutgoingOptions;
  /**
   * The envelopes that have not been sent yet, in one queue per priority. Priority 0 is the most
   * urgent.
   */
  readonly #lanes: Lanes<Envelope> = new Lanes(QUEUE_MAX, QUEUE_RESERVE);
  #builder: FrameBuilder | null = null;
  #table: WireTable | null = null;
  /** Envelopes that go out before those in `#lanes`, regardless of the send window. */
  #resend: Envelope[] = [];
  /** The latest acknowledgement for the other end. Acknowledgements are cumulative. */
  #latestAck: Envelope | null = null;
  #inFlight: InFlightFrame[] = [];
  #inFlightMessages = 0;
  #inFlightBytes = 0;
  #lastFrameNumber = 0;
  #line: FrameLine | null = null;
  #isSocketFull = false;
  #scheduled = false;
  #timer: NodeJS.Timeout | null = null;

  constructor(options: OutgoingOptions) {
    this.#options = options;
  }

  /** Messages that the other end has not acknowledged. */
  get size(): number {
    return this.#lanes.size + this.#resend.length + this.#inFlightMessages;
  }

  /** When the oldest frame that needs an acknowledgement was sent, or null if there is none. */
  get unackedSince(): Millis | null {
    return this.#inFlight.find(({ envelopes }) => needsAck(envelopes))?.since ?? null;
  }

  push(envelope: Envelope): boolean {
    if (!this.#lanes.push(envelope, envelope.priority)) return false;
    if (envelope.priority === 0 || this.#lanes.size >= FRAME_MESSAGES_FLUSH) {
      this.flushSoon();
    } else if (this.#timer === null && !this.#scheduled) {
      this.#timer = setTimeout(() => this.#flush(), FLUSH_MS);
    }
    return true;
  }

  /**
   * Queues an acknowledgement. It bypasses a full send window, because two ends with full windows
   * would otherwise deadlock.
   */
  answer(ack: Envelope): void {
    this.#latestAck = ack;
    this.#lanes.push(ack, ack.priority);
    this.flushSoon();
  }

  /**
   * Starts sending on a new connection. `keep` selects the pending envelopes that are still
   * relevant there.
   */
  connect(line: FrameLine, keep: (envelope: Envelope) => boolean): void {
    this.#resend = [
      ...this.#inFlight.flatMap(({ envelopes }) => envelopes),
      ...this.#resend,
    ].filter(keep);
    this.#lanes.remove((envelope) => !keep(envelope));
    this.#inFlight = [];
    this.#latestAck = null;
    this.#inFlightMessages = 0;
    this.#inFlightBytes = 0;
    this.#lastFrameNumber = 0;
    this.#line = line;
    this.#isSocketFull = false;
    line.socket.on('drain', () => {
      if (this.#line !== line) return;
      this.#isSocketFull = false;
      this.#flush();
    });
    this.flushSoon();
  }

  disconnect(): void {
    this.#line = null;
    if (this.#timer !== null) clearTimeout(this.#timer);
    this.#timer = null;
  }

  /** Returns every unacknowledged envelope in order, and empties the queue. */
  takeUnacknowledged(): readonly Envelope[] {
    return [
      ...this.#inFlight.flatMap(({ envelopes }) => envelopes),
      ...this.#resend,
      ...this.#lanes.remove(() => true),
    ];
  }

  /** Records that the other end has received this frame and all earlier ones. */
  acknowledged(number: number): void {
    while (this.#inFlight.length > 0 && this.#inFlight[0]!.number <= number) {
      const { envelopes, bytes } = this.#inFlight.shift()!;
      this.#inFlightMessages -= envelopes.length;
      this.#inFlightBytes -= bytes;
    }
    if (this.#lanes.size + this.#resend.length >= FRAME_MESSAGES_FLUSH || this.#timer === null) {
      this.flushSoon();
    }
  }

  /** Flushes at the end of this event loop turn, so that messages sent in one turn share frames. */
  flushSoon(): void {
    if (this.#scheduled) return;
    this.#scheduled = true;
    setImmediate(() => {
      this.#scheduled = false;
      this.#flush();
    });
  }

  /**
   * Builds and writes frames until the queue is empty, the send window is full or the socket's
   * buffer is full.
   */
  #flush(): void {
    if (this.#timer !== null) clearTimeout(this.#timer);
    this.#timer = null;
    while (this.#line !== null && !this.#isSocketFull) {
      const line = this.#line;
      if (this.#builder === null || this.#table !== line.table) {
        this.#builder = new FrameBuilder(line.table);
        this.#table = line.table;
      }
      // The window and its reserve are full, but the latest acknowledgement must still go out, so
      // put it in `#resend`, which bypasses the window. Do so only while the peer itself owes an
      // acknowledgement. A peer that stays silent is then disconnected, so the window cannot be
      // exceeded without limit.
      if (
        this.#inFlightMessages >= IN_FLIGHT_MAX + IN_FLIGHT_RESERVE &&
        this.#latestAck !== null &&
        this.unackedSince !== null
      ) {
        this.#resend.push(this.#latestAck);
        this.#latestAck = null;
      }
      const builder = this.#builder;
      const envelopes: Envelope[] = [];
      for (
        let next = this.#peekNext(envelopes.length);
        next !== undefined;
        next = this.#peekNext(envelopes.length)
      ) {
        // `isDue` means that the frame has enough messages to be sent.
        const added = builder.isDue ? 'full' : this.#add(builder, next);
        if (added === 'full') break;
        this.#shift(next.priority);
        if (added === 'added') envelopes.push(next);
        else this.#options.onRefused(next, added);
      }
      if (envelopes.length === 0) return builder.clear();
      const frame = line.seal(builder);
      if (frame === null) {
        this.#resend.unshift(...envelopes);
        return builder.clear();
      }
      this.#lastFrameNumber += 1;
      this.#inFlight.push({
        number: this.#lastFrameNumber,
        envelopes,
        bytes: frame.length,
        since: this.#options.now(),
      });
      this.#inFlightMessages += envelopes.length;
      this.#inFlightBytes += frame.length;
      // Wait for `drain`, or frames would pile up in memory.
      this.#isSocketFull = !line.socket.write(frame);
    }
  }

  /**
   * Adds an envelope to the frame, preceded by its signature if it has one. Refuses it if both do
   * not fit into an empty frame.
   */
  #add(builder: FrameBuilder, envelope: Envelope): 'added' | 'full' | Refusal {
    const before = this.#options.before(envelope);
    if (before === null) return builder.add(envelope);
    const wasFrameEmpty = builder.count === 0;
    const first = builder.add(before);
    if (first !== 'added') return first;
    const added = builder.add(envelope);
    // If only the signature fitted, both are added to the next frame.
    if (added !== 'full' || !wasFrameEmpty) return added;
    return {
      reason: 'invalid',
      detail: `message ${envelope.id} and its signature do not fit into ${FRAME_BYTES_MAX} bytes`,
    };
  }

  /**
   * Returns the next envelope that the send window allows, without removing it. `adding` is the
   * number of envelopes in the frame being built. Once the window is full, only priority 0 may use
   * the reserve.
   */
  #peekNext(adding: number): Envelope | undefined {
    const resend = this.#resend[0];
    if (resend !== undefined) return resend; // a resent message was already admitted to the window
    const messages = this.#inFlightMessages + adding;
    if (messages >= IN_FLIGHT_MAX + IN_FLIGHT_RESERVE) return undefined;
    const isFull =
      messages >= IN_FLIGHT_MAX ||
      this.#inFlightBytes + this.#builder!.bytes >= IN_FLIGHT_BYTES_MAX;
    // The argument is the least urgent priority to consider.
    return this.#lanes.peek(isFull ? 0 : 3);
  }

  #shift(lane: Priority): void {
    if (this.#resend.length > 0) this.#resend.shift();
    else this.#lanes.shiftFrom(lane);
  }
}

/**
 * Splits the incoming byte stream into units, each a handshake record or a frame. Both have their
 * length at offset 8, as four big-endian bytes. Calls `broken` if a length is invalid.
 */
export function readUnits(
  socket: Line,
  onUnit: (unit: Uint8Array) => void,
  broken: (refusal: Refusal) => void,
): void {
  let rest: Uint8Array = new Uint8Array(0);
  socket.on('data', (chunk: Uint8Array) => {
    rest = rest.length === 0 ? chunk : Buffer.concat([rest, chunk]);
    while (rest.length >= 12 && !socket.destroyed && socket.writable) {
      const length = ((rest[8]! << 24) | (rest[9]! << 16) | (rest[10]! << 8) | rest[11]!) >>> 0;
      const [least, most] = isSetupRecord(rest)
        ? [12, RECORD_BYTES_MAX]
        : [FRAME_HEADER_BYTES, FRAME_BYTES_MAX];
      if (length < least || length > most) {
        rest = new Uint8Array(0);
        return broken({
          reason: 'corrupt',
          detail: `invalid frame length of ${length} bytes: closing the connection`,
        });
      }
      if (rest.length < length) return;
      const unit = rest.subarray(0, length);
      rest = rest.subarray(length);
      onUnit(unit);
    }
    if (socket.destroyed || !socket.writable) rest = new Uint8Array(0);
  });
}
