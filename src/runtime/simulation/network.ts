/**
 * The network between simulated hosts. It drops, duplicates, delays and reorders messages according
 * to the seed. Individual links can also be cut (in one or both directions) or clogged (stalled).
 * Without faults, it keeps order per sender, receiver and priority. A message to an address without
 * a listener is lost, as on a closed port, so senders must retry.
 *
 * Messages that are sent in one turn, with the same sender, receiver and priority, travel together
 * as a *frame*. A link acts as a connection: frames in flight are lost if the receiver crashes.
 *
 *   send ─▶ frame ─▶ encode (`Wire`) ─▶ link faults ─▶ decode or reject ─▶ receive
 */
import { assert, type Millis, type Priority, type Random } from '../../core/kernel/index.ts';
import type { Bus, Receive } from '../../core/ports/index.ts';
import { deliveryAddress, type Envelope, FRAME_MESSAGES_FLUSH } from '../../core/protocol/index.ts';
import type { Timeline } from './timeline.ts';

/** The faults that may hit a frame. Probabilities are between 0 and 1. */
export interface NetworkFaults {
  readonly drop: number;
  readonly duplicate: number;
  /**
   * Probability of an extra delay of up to `messageDelayMax`, during which later frames may
   * overtake it.
   */
  readonly reorder: number;
  /** Probability that a bit is flipped in transit. */
  readonly damage: number;
  readonly messageDelayMax: Millis;
}

/**
 * The encoding of frames in transit. `seal` encodes a frame. `open` decodes it for the receiver
 * `at`, and returns null if it was corrupted or fails authentication.
 */
export interface Wire {
  seal(envelopes: readonly Envelope[], from: string, to: string): EncodedFrame;
  open(sealed: EncodedFrame, at: string): readonly Envelope[] | null;
  /** Discards the in-memory state, such as sessions, of a process that crashed. */
  forget(address: string): void;
  /** Flips one bit of a frame. */
  damage(sealed: EncodedFrame, random: Random): EncodedFrame;
}

/** An encoded frame, opaque outside its `Wire`. */
export interface EncodedFrame {
  readonly tag: number;
  readonly content: readonly Envelope[] | Uint8Array;
}

export interface SimNetworkOptions {
  readonly timeline: Timeline;
  readonly random: Random;
  readonly faults: () => NetworkFaults;
  readonly wire?: Wire;
  /**
   * Called for everything that was sent but did not arrive. `from` and `to` are endpoint indexes,
   * and `to` is -1 for an unknown address.
   */
  readonly onLost?: (why: LossReason, from: number, to: number) => void;
}

export type LossReason = 'cut' | 'dropped' | 'damaged' | 'closed' | 'unknown' | 'overflow';

const ENDPOINTS_MAX = 128; // hosts plus callers; the per-link tables have an entry for each pair
const WAITING_MAX = 4096; // messages queued for a receiver that is full
// A receiver with more pending messages than this causes backpressure.
const BACKPRESSURE_THRESHOLD = 1024;
const PRIORITIES = 4;

interface Endpoint {
  readonly index: number;
  readonly address: string;
  receive: Receive | null;
  /**
   * Messages that have arrived but were not yet accepted, in one queue per priority. A message that
   * the receiver declines stays at the head of its queue.
   */
  readonly waiting: [Envelope[], Envelope[], Envelope[], Envelope[]];
  inFlight: number;
  /**
   * Incremented on every crash, so that frames sent before the crash can be recognized and dropped.
   */
  life: number;
  /**
   * The outgoing frames being filled in this turn, indexed by `receiver * PRIORITIES + priority`.
   */
  readonly filling: (Frame | null)[];
  /** The receiver declined a message, and gets no more until it calls `resume`. */
  full: boolean;
}

interface Frame {
  readonly from: Endpoint;
  readonly to: Endpoint;
  readonly priority: Priority;
  /** The frame's index in its sender's `filling`. */
  readonly line: number;
  readonly envelopes: Envelope[];
}

interface InFlightFrame {
  readonly to: Endpoint;
  /** The receiver's `life` when the frame was sent. */
  readonly life: number;
  readonly messages: number;
  readonly from: number;
  readonly priority: Priority;
  readonly sealed: EncodedFrame;
}

export class SimNetwork {
  readonly #timeline: Timeline;
  readonly #random: Random;
  /**
   * A separate random stream, so that the way a frame is corrupted does not affect other decisions.
   */
  readonly #damageRandom: Random;
  readonly #faults: () => NetworkFaults;
  readonly #wire: Wire;
  readonly #onLost: (why: LossReason, from: number, to: number) => void;
  readonly #endpoints: Endpoint[] = [];
  readonly #byAddress = new Map<string, Endpoint>();
  /** Per link: the number of active cuts, and the time until which it is clogged. */
  readonly #cuts = new Uint8Array(ENDPOINTS_MAX * ENDPOINTS_MAX);
  readonly #clogged = new Float64Array(ENDPOINTS_MAX * ENDPOINTS_MAX);
  /**
   * The arrival time of the latest frame, so that the next one arrives no earlier. Each sender has
   * an array with `PRIORITIES + 1` slots per receiver: one for each priority, and one for the
   * signals of `carry`.
   */
  readonly #lastAt: Float64Array[] = [];
  #healings = 0;
  readonly #onFrameArrival = (carried: InFlightFrame): void => this.#arrived(carried);
  readonly #onFrameDue = (frame: Frame): void => this.#sendFrame(frame);

  constructor(options: SimNetworkOptions) {
    this.#timeline = options.timeline;
    this.#random = options.random;
    this.#damageRandom = options.random.stream('damage');
    this.#faults = options.faults;
    this.#wire = options.wire ?? FROZEN;
    this.#onLost = options.onLost ?? (() => {});
  }

  /** Returns the bus as seen from one address. */
  port(address: string): Bus {
    const from = this.#endpoint(address);
    return {
      send: (envelope) => this.#send(from, envelope),
      pressured: (audience) => {
        const to = this.#byAddress.get(audience);
        return to !== undefined && to.inFlight + waitingAt(to) > BACKPRESSURE_THRESHOLD;
      },
      attach: (at, receive) => {
        this.#endpoint(at).receive = receive;
        this.#resume(at);
      },
      detach: (at) => {
        const endpoint = this.#endpoint(at);
        endpoint.receive = null;
        endpoint.life += 1;
        endpoint.filling.fill(null);
        this.#wire.forget(at);
        // A crashed process loses whatever was queued in its socket.
        for (const lane of endpoint.waiting) lane.length = 0;
      },
      resume: (at) => this.#resume(at),
    };
  }

  /**
   * Simulates a signal that is not a message, such as an acknowledgement: calls `run(argument)`
   * when the signal would arrive over the link. Signals can be dropped or delayed like messages.
   * They are ordered among themselves, but not relative to messages.
   */
  carry<T>(from: string, to: string, run: (argument: T) => void, argument: T): void {
    const sender = this.#endpoint(from);
    const receiver = this.#endpoint(to);
    const at = this.#arrivalTime(sender.index, receiver.index, 0, 0, this.#faults());
    if (at >= 0) this.#timeline.post(at, run, argument);
  }

  /** Cuts a link in one direction. Cuts nest, so each needs its own `mend`. */
  cut(from: string, to: string): void {
    this.#cuts[this.#link(from, to)]! += 1;
  }

  mend(from: string, to: string): void {
    const link = this.#link(from, to);
    assert(this.#cuts[link]! > 0, `the link from ${from} to ${to} is not cut`);
    this.#cuts[link]! -= 1;
  }

  /** Stalls a link in one direction until the given time. */
  clog(from: string, to: string, until: Millis): void {
    const link = this.#link(from, to);
    this.#clogged[link] = Math.max(this.#clogged[link]!, until);
  }

  /**
   * The number of calls to `heal`. If it has changed since a caller made a cut, that cut is already
   * gone and must not be mended.
   */
  get healings(): number {
    return this.#healings;
  }

  /** Removes all cuts and clogs. */
  heal(): void {
    this.#healings += 1;
    this.#cuts.fill(0);
    this.#clogged.fill(0);
  }

  #send(from: Endpoint, envelope: Envelope): void {
    const to = this.#byAddress.get(deliveryAddress(envelope));
    if (to === undefined) return this.#onLost('unknown', from.index, -1);
    const { priority } = envelope;
    const line = to.index * PRIORITIES + priority;
    const filling = from.filling[line];
    if (filling !== null && filling !== undefined) {
      filling.envelopes.push(envelope);
      if (filling.envelopes.length >= FRAME_MESSAGES_FLUSH) this.#sendFrame(filling);
      return;
    }
    const frame: Frame = { from, to, priority, line, envelopes: [envelope] };
    from.filling[line] = frame;
    this.#timeline.post(this.#timeline.now, this.#onFrameDue, frame);
  }

  #sendFrame(frame: Frame): void {
    const { from, line } = frame;
    // It was sent early because it was full, or its sender crashed.
    if (from.filling[line] !== frame) return;
    from.filling[line] = null;
    this.#transmit(frame);
    const { duplicate } = this.#faults();
    if (duplicate > 0 && this.#random.chance(duplicate)) this.#transmit(frame);
  }

  #transmit({ from, to, priority, envelopes }: Frame): void {
    const faults = this.#faults();
    const at = this.#arrivalTime(from.index, to.index, priority, 1, faults);
    if (at < 0) return;
    let sealed = this.#wire.seal(envelopes, from.address, to.address);
    const { damage } = faults;
    if (damage > 0 && this.#random.chance(damage)) {
      sealed = this.#wire.damage(sealed, this.#damageRandom);
    }
    const messages = envelopes.length;
    to.inFlight += messages;
    this.#timeline.post(at, this.#onFrameArrival, {
      to,
      life: to.life,
      messages,
      from: from.index,
      priority,
      sealed,
    });
  }

  /**
   * Applies the link's faults. Returns the arrival time, or -1 if the frame is lost. `lane` is 1
   * for messages, which are ordered per priority, and 0 for the signals of `carry`, which have an
   * order of their own.
   */
  #arrivalTime(
    from: number,
    to: number,
    priority: Priority,
    lane: 0 | 1,
    faults: NetworkFaults,
  ): Millis {
    const link = from * ENDPOINTS_MAX + to;
    if (this.#cuts[link]! > 0) {
      this.#onLost('cut', from, to);
      return -1;
    }
    if (faults.drop > 0 && this.#random.chance(faults.drop)) {
      this.#onLost('dropped', from, to);
      return -1;
    }
    let at =
      Math.max(this.#timeline.now, this.#clogged[link]!) +
      1 +
      this.#random.below(faults.messageDelayMax);
    const lastArrivals = (this.#lastAt[from] ??= new Float64Array(
      ENDPOINTS_MAX * (PRIORITIES + 1),
    ));
    const slot = to * (PRIORITIES + 1) + (lane === 0 ? PRIORITIES : priority);
    if (faults.reorder > 0 && this.#random.chance(faults.reorder)) {
      return at + this.#random.below(faults.messageDelayMax + 1);
    }
    at = Math.max(at, lastArrivals[slot]!);
    lastArrivals[slot] = at;
    return at;
  }

  /**
   * Hands a frame's messages to the receiver, and queues those that it cannot take yet. The
   * receiver may crash on any message, so its `life` is checked around each delivery.
   */
  #arrived({ to, life, messages, from, priority, sealed }: InFlightFrame): void {
    to.inFlight -= messages;
    if (to.receive === null || to.life !== life) return this.#onLost('closed', from, to.index);
    const envelopes = this.#wire.open(sealed, to.address);
    if (envelopes === null) return this.#onLost('damaged', from, to.index);
    const lane = to.waiting[priority];
    for (const envelope of envelopes) {
      if (to.life !== life) return this.#onLost('closed', from, to.index);
      if (lane.length === 0 && !to.full && to.receive(envelope, false)) continue;
      if (to.life !== life) return this.#onLost('closed', from, to.index);
      if (waitingAt(to) >= WAITING_MAX) return this.#onLost('overflow', from, to.index);
      lane.push(envelope);
      to.full = true;
    }
  }

  #resume(address: string): void {
    const endpoint = this.#endpoint(address);
    endpoint.full = false;
    if (waitingAt(endpoint) > 0) this.#timeline.after(0, () => this.#drain(endpoint));
  }

  #drain(endpoint: Endpoint): void {
    for (const lane of endpoint.waiting) {
      while (lane.length > 0 && endpoint.receive !== null && !endpoint.full) {
        const envelope = lane.shift()!;
        if (endpoint.receive(envelope, false)) continue;
        lane.unshift(envelope);
        endpoint.full = true;
      }
    }
  }

  #link(from: string, to: string): number {
    return this.#endpoint(from).index * ENDPOINTS_MAX + this.#endpoint(to).index;
  }

  #endpoint(address: string): Endpoint {
    let endpoint = this.#byAddress.get(address);
    if (endpoint === undefined) {
      const index = this.#endpoints.length;
      assert(index < ENDPOINTS_MAX, `a simulated network has at most ${ENDPOINTS_MAX} endpoints`);
      endpoint = {
        index,
        address,
        receive: null,
        waiting: [[], [], [], []],
        inFlight: 0,
        life: 0,
        filling: Array.from({ length: ENDPOINTS_MAX * PRIORITIES }, () => null),
        full: false,
      };
      this.#endpoints.push(endpoint);
      this.#byAddress.set(address, endpoint);
    }
    return endpoint;
  }
}

function waitingAt({ waiting }: Endpoint): number {
  return waiting[0].length + waiting[1].length + waiting[2].length + waiting[3].length;
}

/**
 * The default `Wire`, which serializes nothing and passes the envelopes as frozen objects. The tag
 * imitates a MAC: it is the number of envelopes, so a tag with a flipped bit fails to match.
 */
export const FROZEN: Wire = {
  seal(envelopes) {
    for (const envelope of envelopes) {
      freeze(envelope.data);
      Object.freeze(envelope);
    }
    return { tag: envelopes.length, content: envelopes };
  },
  open: ({ tag, content }) => (tag === content.length ? (content as readonly Envelope[]) : null),
  forget: () => {},
  damage: ({ tag, content }, random) => ({ tag: tag ^ (1 << random.below(32)), content }),
};

function freeze(value: unknown): void {
  if (typeof value !== 'object' || value === null || Object.isFrozen(value)) return;
  Object.freeze(value);
  for (const part of Object.values(value)) freeze(part);
}
