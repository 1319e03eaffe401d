/**
 * The hub of the socket bus: the process that routes and queues the messages of the other
 * processes, called spokes. The routing itself is done by the exchange (`#bus`), an in-process bus.
 * Queued messages are lost when the hub exits, so a sender that needs delivery keeps a message
 * until it is acknowledged.
 *
 * - Delivery. A spoke attaches the addresses at which it receives, and the hub sends it a limited
 *   number of messages in advance (prefetch). Messages queue in four lanes, one per priority.
 * - Pools. A message for a pool goes to any one member, and to another member if the first
 *   disconnects before consuming it.
 * - Backpressure. The hub tells spokes which destinations (audiences) are under backpressure, so
 *   `pressured` works in every process.
 * - Authorization. The hub checks that a spoke may send each message, and receiving spokes trust
 *   that check. If the contract requires the author's signature, the signature also travels with
 *   the message.
 * - Peer-to-peer mode (`options.direct`). The hub routes only its own host's messages.
 *
 * The control messages (`taken`, `resume` and so on) are defined in `socket-control.ts`.
 */
import { rmSync } from 'node:fs';
import { connect, createServer, type Server } from 'node:net';
import type { Priority } from '../../../core/kernel/index.ts';
import type { Bus, Membership, Receive } from '../../../core/ports/index.ts';
import { type Envelope, hasMembers, type Refusal } from '../../../core/protocol/index.ts';
import { inProcessBus } from './in-process-bus.ts';
import { AckScheduler, closeIfStalled, isFromPool, type SocketBusOptions } from './socket-bus.ts';
import type { Line, Outgoing } from './socket-frames.ts';
import type { SocketLink } from './socket-link.ts';
import { SocketTrust } from './socket-trust.ts';
import {
  isMessage,
  type ControlMessage,
  controlEnvelope,
  parseControlMessage,
} from './socket-control.ts';

const PREFETCH_MAX = 256; // prefetch per address: about what a receiver handles in one turn
/** Additional prefetch for priority 0, the most urgent. */
const PREFETCH_RESERVE = 256;
const SPOKES_MAX = 256; // processes on one machine, or hosts in one realm
// Senders whose spoke is remembered, in order to return undelivered messages.
const SOURCES_MAX: number = 64 * 1024;
const SWEEP_MS = 1000;
// A spoke that sends this many messages to full queues in one second is disconnected.
const OVERLOADS_MAX = 4096;
// How often to check whether backpressure has ended; short, so that receivers never run out of
// work.
const PRESSURE_POLL_MS = 1;

/**
 * Delivery state of one address on a spoke. `ahead` has the messages sent but not yet consumed, per
 * priority lane.
 */
interface AddressDelivery {
  spoke: Spoke;
  readonly ahead: [Envelope[], Envelope[], Envelope[], Envelope[]];
  /** The total number of messages in `ahead`. */
  count: number;
  /**
   * The exchange has demoted this slow receiver to pull mode, in which it must ask for messages
   * with `resume`.
   */
  pull: boolean;
  /** The receiver handed pool messages back. They go to other members until it sends `resume`. */
  full: boolean;
  /**
   * The spoke has been told that the address is in pull mode. From then on, only `resume` triggers
   * further deliveries, and `taken` does not.
   */
  told: boolean;
}

interface Spoke {
  readonly name: string;
  readonly outgoing: Outgoing;
  /** For each priority lane, the address that messages are currently being sent to. */
  to: [string, string, string, string];
  link: SocketLink | null;
  /** Messages from this spoke that found a full queue in the current second. */
  overloads: number;
  /**
   * The sender of the spoke's previous message, which saves updating `#sources` for each message.
   */
  lastSource: string;
}

export class SocketHub implements Bus, Membership {
  readonly #options: SocketBusOptions;
  readonly #bus: Bus & Membership;
  readonly #spokes = new Map<string, Spoke>();
  /** Delivery state by address. */
  readonly #forwards = new Map<string, AddressDelivery>();
  /** The spoke of each sender, to which its undelivered messages are returned. */
  readonly #sources = new Map<string, Spoke>();
  /** Audiences under backpressure, with the spokes that have been notified. */
  readonly #backpressure = new Map<string, Set<Spoke>>();
  readonly #links = new Set<SocketLink>();
  readonly #trust: SocketTrust;
  readonly #server: Server;
  readonly #maintenanceTimer: NodeJS.Timeout;

  constructor(options: SocketBusOptions) {
    this.#options = options;
    // `false`: incoming messages have not passed through another hub, so this one must authorize
    // them.
    this.#trust = new SocketTrust(options, false);
    this.#bus = inProcessBus({
      now: options.now,
      onUndelivered: (envelope, refusal) => this.#undelivered(envelope, refusal),
      ...(options.onConsumer === undefined ? {} : { onConsumer: options.onConsumer }),
      ...(options.queueMax === undefined ? {} : { queueMax: options.queueMax }),
    });
    this.#server = createServer((socket) => this.accept(socket));
    // Leaves room for unauthenticated connections, which time out after 10 s.
    this.#server.maxConnections = 2 * SPOKES_MAX;
    this.#maintenanceTimer = setInterval(() => this.#checkConnections(), SWEEP_MS);
    this.#maintenanceTimer.unref();
  }

  /**
   * Checks the authenticity of a message on behalf of the local host. `again` is true for a retried
   * dead letter.
   */
  verify(envelope: Envelope, again: boolean): Refusal | null {
    return this.#trust.verify(envelope, again);
  }

  /**
   * Resends this host's certificates, which let it send messages for its agents, to all connected
   * spokes. Call it when there are new ones.
   */
  certify(): void {
    for (const spoke of this.#spokes.values()) if (spoke.link !== null) this.#certify(spoke);
  }

  /**
   * Listens on the socket path. Replaces a socket left by a dead process, and throws if a live
   * process is listening.
   */
  async listen(): Promise<void> {
    const { path } = this.#options;
    if (await isListening(path)) {
      throw new Error(`another process listens on ${path}: connect to it instead`);
    }
    rmSync(path, { force: true });
    await new Promise<void>((resolve, reject) => {
      this.#server.once('error', reject);
      this.#server.listen(path, resolve);
    });
  }

  close(): Promise<void> {
    clearInterval(this.#maintenanceTimer);
    for (const { socket } of this.#links) socket.destroy();
    return new Promise((resolve) => this.#server.close(() => resolve()));
  }

  send(envelope: Envelope): void {
    const signed = this.#trust.sign(envelope);
    if (signed !== null) this.#bus.send(signed);
  }

  pressured(audience: string): boolean {
    return this.#bus.pressured(audience);
  }

  attach(address: string, receive: Receive): void {
    this.#bus.attach(address, this.#trust.wrapReceiver(receive));
  }

  detach(address: string): void {
    this.#bus.detach(address);
  }

  resume(address: string): void {
    this.#bus.resume(address);
  }

  join(address: string, to: string): void {
    this.#bus.join(address, to);
  }

  leave(address: string, from: string): void {
    this.#bus.leave(address, from);
  }

  /** Accepts an incoming connection from a would-be spoke. */
  accept(socket: Line): void {
    let spoke: Spoke | null = null;
    const acks = new AckScheduler((frames) => {
      // Frames are numbered per connection. Do not acknowledge if the spoke has reconnected,
      // because the number would refer to the wrong frames.
      if (spoke?.link === connection) {
        spoke.outgoing.answer(
          controlEnvelope({ do: 'got', counts: [frames] }, this.#options.now()),
        );
      }
    });
    const connection = this.#trust.link(socket, null, {
      // Called when the first handshake completes. `onKeyRenewed` is called after each later one,
      // which renews the connection's key.
      onFirstHandshake: () => (spoke = this.#registerSpoke(connection)),
      onKeyRenewed: () => spoke?.outgoing.flushSoon(),
      onFrame: (envelopes) => {
        if (spoke === null) return;
        for (const envelope of envelopes) this.#receive(spoke, connection, envelope);
        this.#signalBackpressure(spoke, envelopes);
        acks.recordFrame(envelopes);
      },
    });
    this.#links.add(connection);
    socket.on('error', () => {}); // the `close` event follows and cleans up
    socket.on('close', () => {
      this.#links.delete(connection);
      acks.end();
      if (spoke?.link === connection) this.#onDisconnect(spoke);
    });
  }

  /** Registers a spoke after its handshake. A spoke that reconnects keeps its state. */
  #registerSpoke(connection: SocketLink): Spoke | null {
    const name = connection.peer!;
    let spoke = this.#spokes.get(name);
    if (spoke === undefined) {
      if (this.#spokes.size >= SPOKES_MAX) this.#evictDisconnectedSpoke();
      if (this.#spokes.size >= SPOKES_MAX) {
        connection.closeWithError({
          reason: 'overloaded',
          detail: `${name} cannot connect: the bus has reached its limit of ${SPOKES_MAX} processes`,
        });
        return null;
      }
      const outgoing = this.#trust.outgoing((envelope, refusal) => {
        this.#releaseUnsent(name, envelope);
        this.#undelivered(envelope, refusal);
      });
      spoke = { name, outgoing, to: ['', '', '', ''], link: null, overloads: 0, lastSource: '' };
      this.#spokes.set(name, spoke);
    }
    if (spoke.link !== null) {
      const old = spoke.link;
      this.#onDisconnect(spoke);
      old.socket.destroy();
    }
    for (const notified of this.#backpressure.values()) notified.delete(spoke);
    spoke.link = connection;
    spoke.lastSource = '';
    spoke.to = ['', '', '', ''];
    // Of what was queued for the old connection, keep only the `undelivered` reports. Unconsumed
    // messages are resent from `#forwards` once the spoke attaches its addresses again.
    spoke.outgoing.connect(
      connection,
      (envelope) => parseControlMessage(envelope)?.do === 'undelivered',
    );
    if (this.#options.direct === true) this.#certify(spoke);
    return spoke;
  }

  /**
   * Releases the prefetch slot of a message that could not be put in a frame, since the spoke will
   * never report it as consumed.
   */
  #releaseUnsent(name: string, envelope: Envelope): void {
    for (const [address, forward] of this.#forwards) {
      const lane = forward.ahead[envelope.priority];
      if (forward.spoke.name !== name || !lane.includes(envelope)) continue;
      lane.splice(lane.indexOf(envelope), 1);
      forward.count -= 1;
      if (!forward.told) this.#bus.resume(address);
    }
  }

  /** Evicts one disconnected spoke to make room. Its unconsumed messages return to the exchange. */
  #evictDisconnectedSpoke(): void {
    const absent = [...this.#spokes.values()].find(({ link: connection }) => connection === null);
    if (absent === undefined) return;
    this.#spokes.delete(absent.name);
    for (const [address, forward] of this.#forwards) {
      if (forward.spoke !== absent) continue;
      this.#forwards.delete(address);
      for (const envelope of forward.ahead.flat()) this.#bus.send(envelope);
    }
  }

  #certify({ outgoing }: Spoke): void {
    for (const control of this.#trust.certificates()) {
      outgoing.push(controlEnvelope(control, this.#options.now()));
    }
  }

  /**
   * Runs every second to time out handshakes, close stalled connections and reset the overload
   * counts. It renews no connection keys, because the spokes start that.
   */
  #checkConnections(): void {
    for (const each of this.#links) each.checkTimeouts();
    for (const spoke of this.#spokes.values()) {
      spoke.overloads = 0;
      if (spoke.link !== null) closeIfStalled(spoke.link, spoke.outgoing, this.#options.now());
    }
  }

  #onDisconnect(spoke: Spoke): void {
    spoke.link = null;
    spoke.outgoing.disconnect();
    for (const [address, forward] of this.#forwards) {
      if (forward.spoke === spoke) this.#detachAddress(address, forward);
    }
  }

  /**
   * Detaches an address. Its pool messages go to other members, and the rest wait until it is
   * attached again.
   */
  #detachAddress(address: string, forward: AddressDelivery): void {
    this.#bus.detach(address);
    forward.ahead.forEach((_, lane) =>
      this.#requeuePoolMessages(forward, lane as Priority, Infinity),
    );
  }

  /** Returns the first `count` pool messages of a lane to the exchange. */
  #requeuePoolMessages(forward: AddressDelivery, lane: Priority, count: number): void {
    const requeued: Envelope[] = [];
    forward.ahead[lane] = forward.ahead[lane].filter((envelope) => {
      const isRequeued = requeued.length < count && isFromPool(envelope);
      if (isRequeued) requeued.push(envelope);
      return !isRequeued;
    });
    forward.count -= requeued.length;
    for (const envelope of requeued) this.#bus.send(envelope);
  }

  /**
   * Handles one envelope from a spoke: authorizes and routes an application message, or applies a
   * control message.
   */
  #receive(spoke: Spoke, connection: SocketLink, envelope: Envelope): void {
    if (isMessage(envelope)) {
      const refusal = this.#trust.authorize(envelope, connection);
      if (refusal !== null) {
        return void spoke.outgoing.push(
          controlEnvelope({ do: 'undelivered', envelope, refusal }, this.#options.now()),
        );
      }
      if (spoke.lastSource === envelope.source) return this.#bus.send(envelope);
      spoke.lastSource = envelope.source;
      if (this.#sources.size < SOURCES_MAX || this.#sources.has(envelope.source)) {
        this.#sources.set(envelope.source, spoke);
      }
      return this.#bus.send(envelope);
    }
    const control = parseControlMessage(envelope);
    if (control === null || this.#trust.handleTrustControl(control, connection)) return;
    const { address, other, counts } = control;
    // In peer-to-peer mode a spoke may use only its own host's addresses, so it cannot receive
    // another host's messages.
    if (this.#options.direct === true && !isPartOf(address, spoke.name)) return;
    const forward = this.#forwards.get(address);
    if (control.do === 'undelivered') return this.#onRejected(spoke, control);
    if (control.do === 'join' && (hasMembers(address) || !hasMembers(other))) {
      return connection.closeWithError({
        reason: 'invalid',
        detail: `${spoke.name} sent an invalid join request: an address may only join a group, a topic or a pool`,
      });
    }
    if (control.do === 'attach') {
      this.#attachSpoke(spoke, address);
    } else if (control.do === 'join') {
      this.#bus.join(address, other);
    } else if (control.do === 'leave') {
      this.#bus.leave(address, other);
    } else if (control.do === 'got') {
      // `got` acknowledges frames, which frees room in the spoke's queue, so deliver more.
      spoke.outgoing.acknowledged(counts[0] ?? 0);
      for (const [each, { spoke: of, told: notified }] of this.#forwards) {
        if (of === spoke && !notified) this.#bus.resume(each);
      }
    } else if (forward?.spoke !== spoke) {
      return;
    } else if (control.do === 'detach') {
      this.#detachAddress(address, forward);
    } else if (control.do === 'taken') {
      // `taken` has the number of consumed messages per lane. `other` is the id of the first one,
      // or '' for the head of the lane.
      counts.forEach((count, lane) => {
        const ahead = forward.ahead[lane as Priority];
        const from = other === '' ? 0 : ahead.findIndex(({ id }) => id === other);
        if (from >= 0) forward.count -= ahead.splice(from, count).length;
      });
      if (!forward.told) this.#bus.resume(address);
    } else if (control.do === 'back') {
      // `back`: the receiver is busy, and hands pool messages back.
      forward.full = true;
      counts.forEach((count, lane) => this.#requeuePoolMessages(forward, lane as Priority, count));
    } else if (control.do === 'resume') {
      forward.full = false;
      this.#bus.resume(address);
    }
  }

  /**
   * Handles a spoke's report that it rejected a message. Only the spoke that owns the address may
   * report this.
   */
  #onRejected(spoke: Spoke, { address, envelope, refusal }: ControlMessage): void {
    if (this.#options.direct !== true || this.#forwards.get(address)?.spoke !== spoke) return;
    this.#options.onUndelivered(envelope as Envelope, refusal as Refusal);
  }

  /** Notifies a spoke of backpressure on the audiences of the messages it has just sent. */
  #signalBackpressure(spoke: Spoke, envelopes: readonly Envelope[]): void {
    let last = '';
    for (const { audience } of envelopes) {
      if (audience === last) continue;
      last = audience;
      if (!this.#bus.pressured(audience)) continue;
      const notified = this.#backpressure.get(audience) ?? new Set();
      if (
        notified.has(spoke) ||
        !spoke.outgoing.push(
          controlEnvelope({ do: 'pressed', address: audience, counts: [1] }, this.#options.now()),
        )
      ) {
        continue;
      }
      if (this.#backpressure.size === 0) {
        setTimeout(() => this.#releaseBackpressure(), PRESSURE_POLL_MS).unref();
      }
      this.#backpressure.set(audience, notified.add(spoke));
    }
  }

  /** Notifies spokes when backpressure on an audience has ended. */
  #releaseBackpressure(): void {
    for (const [audience, notified] of this.#backpressure) {
      if (this.#bus.pressured(audience)) continue;
      for (const spoke of notified) {
        if (
          spoke.outgoing.push(
            controlEnvelope({ do: 'pressed', address: audience }, this.#options.now()),
          )
        ) {
          notified.delete(spoke);
        }
      }
      if (notified.size === 0) this.#backpressure.delete(audience);
    }
    if (this.#backpressure.size > 0) {
      setTimeout(() => this.#releaseBackpressure(), PRESSURE_POLL_MS).unref();
    }
  }

  /**
   * Attaches an address to a spoke. The latest spoke to attach an address takes it over, with all
   * unconsumed messages.
   */
  #attachSpoke(spoke: Spoke, address: string): void {
    const forward: AddressDelivery = this.#forwards.get(address) ?? {
      spoke,
      ahead: [[], [], [], []],
      count: 0,
      pull: false,
      full: false,
      told: false,
    };
    forward.spoke = spoke;
    forward.told = false;
    // A newly attached receiver would never send the `resume` that clears this flag.
    forward.full = false;
    this.#forwards.set(address, forward);
    for (const envelope of forward.ahead.flat()) this.#forward(forward, address, envelope);
    this.#bus.detach(address);
    this.#bus.attach(address, (envelope, pull) => {
      forward.pull = pull;
      if (forward.full && isFromPool(envelope)) return false;
      const limit = envelope.priority === 0 ? PREFETCH_MAX + PREFETCH_RESERVE : PREFETCH_MAX;
      if (forward.count >= limit || !this.#forward(forward, address, envelope)) return false;
      forward.ahead[envelope.priority].push(envelope);
      forward.count += 1;
      return true;
    });
  }

  /**
   * Queues a message for the spoke, preceded by a `to` message if the lane's recipient or the pull
   * mode has changed. Returns false if the spoke's queue is full.
   */
  #forward(forward: AddressDelivery, address: string, envelope: Envelope): boolean {
    const { spoke, pull } = forward;
    const lane = envelope.priority;
    if (spoke.to[lane] !== address || forward.told !== pull) {
      if (
        !spoke.outgoing.push(
          controlEnvelope(
            { do: 'to', address, counts: pull ? [1] : [] },
            this.#options.now(),
            lane,
          ),
        )
      ) {
        return false;
      }
      spoke.to[lane] = address;
      forward.told = pull;
    }
    return spoke.outgoing.push(envelope);
  }

  /**
   * Reports an undelivered message to the spoke that sent it, or to the local host if that is not
   * possible.
   */
  #undelivered(envelope: Envelope, refusal: Refusal): void {
    const spoke = this.#sources.get(envelope.source);
    if (
      spoke !== undefined &&
      refusal.reason === 'overloaded' &&
      (spoke.overloads += 1) === OVERLOADS_MAX
    ) {
      const detail = `${spoke.name} sent ${OVERLOADS_MAX} messages to a full queue within a second: check \`pressured\` before sending`;
      const { link: connection } = spoke;
      // Deferred by two event loop turns, so that the rejections are sent before the connection
      // closes.
      setImmediate(() =>
        setImmediate(() => connection?.closeWithError({ reason: 'overloaded', detail })),
      );
    }
    const undeliveredReport = (): Envelope =>
      controlEnvelope({ do: 'undelivered', envelope, refusal }, this.#options.now());
    if (spoke === undefined || spoke.link === null || !spoke.outgoing.push(undeliveredReport())) {
      this.#options.onUndelivered(envelope, refusal);
    }
  }
}

function isPartOf(address: string, host: string): boolean {
  return address === '' || address === host || address.startsWith(`${host}/`);
}

function isListening(path: string): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect(path);
    socket.once('connect', () => {
      socket.destroy();
      resolve(true);
    });
    socket.once('error', () => resolve(false));
  });
}
