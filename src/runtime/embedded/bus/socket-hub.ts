/**
 * The hub of the socket bus: the process that owns the exchange (routing and queues) and serves the other processes, called
 * spokes. Pool messages that a disconnected member had not consumed go to another member. Queued messages are lost when the hub
 * exits, so a sender that needs delivery keeps a message until it is acknowledged.
 *
 * The hub tells spokes which audiences are under backpressure, so `pressured` works in every process. It also checks that a spoke
 * is authorized to send each message. Receiving spokes trust that check, unless the contract requires the author's signature,
 * which then travels with the message.
 */
import { rmSync } from 'node:fs';
import { connect, createServer, type Server } from 'node:net';
import type { Priority } from '../../../core/kernel/index.ts';
import type { Bus, Membership, Receive } from '../../../core/ports/index.ts';
import { type Envelope, hasMembers, type Refusal } from '../../../core/protocol/index.ts';
import { inProcessBus } from './in-process-bus.ts';
import { Answers, cutStalled, isFromPool, type SocketBusOptions } from './socket-bus.ts';
import type { Line, Outgoing } from './socket-frames.ts';
import type { SocketLink } from './socket-link.ts';
import { SocketTrust } from './socket-trust.ts';
import { isMessage, type Link, link, linkOf } from './socket-control.ts';

const AHEAD_MAX = 256; // prefetch per address: about what a receiver handles in one turn
const AHEAD_RESERVE = 256;
const SPOKES_MAX = 256; // processes on one machine, or hosts in one realm
const SOURCES_MAX: number = 64 * 1024; // senders whose spoke is remembered, in order to return undelivered messages
const SWEEP_MS = 1000;
const OVERLOADS_MAX = 4096; // per second; a spoke that keeps sending to a full queue crowds out the others
const EASED_MS = 1; // backpressure poll interval; far shorter than the backlog takes, so receivers never idle

/** Delivery state of one address on a spoke. `ahead` has the messages sent but not yet consumed, per priority lane. */
interface Forward {
  spoke: Spoke;
  readonly ahead: [Envelope[], Envelope[], Envelope[], Envelope[]];
  count: number;
  /** The exchange has demoted this slow receiver to pull mode, in which it must ask for messages with `resume`. */
  pull: boolean;
  /** The receiver handed pool messages back. They go to other members until it sends `resume`. */
  full: boolean;
  /** The spoke has been notified of pull mode, so only `resume` triggers further deliveries, and `taken` does not. */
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
  lastSource: string;
}

export class SocketHub implements Bus, Membership {
  readonly #options: SocketBusOptions;
  readonly #bus: Bus & Membership;
  readonly #spokes = new Map<string, Spoke>();
  /** Delivery state by address. */
  readonly #forwards = new Map<string, Forward>();
  readonly #sources = new Map<string, Spoke>();
  /** Audiences under backpressure, with the spokes that have been notified. */
  readonly #pressed = new Map<string, Set<Spoke>>();
  readonly #links = new Set<SocketLink>();
  readonly #trust: SocketTrust;
  readonly #server: Server;
  readonly #tending: NodeJS.Timeout;

  constructor(options: SocketBusOptions) {
    this.#options = options;
    this.#trust = new SocketTrust(options, false);
    this.#bus = inProcessBus({
      now: options.now,
      onUndelivered: (envelope, refusal) => this.#undelivered(envelope, refusal),
      ...(options.onConsumer === undefined ? {} : { onConsumer: options.onConsumer }),
      ...(options.queueMax === undefined ? {} : { queueMax: options.queueMax }),
    });
    this.#server = createServer((socket) => this.accept(socket));
    this.#server.maxConnections = 2 * SPOKES_MAX; // leaves room for unauthenticated connections, which time out after 10 s
    this.#tending = setInterval(() => this.#tend(), SWEEP_MS);
    this.#tending.unref();
  }

  /** Checks the authenticity of a message on behalf of the local host. */
  verify(envelope: Envelope, again: boolean): Refusal | null {
    return this.#trust.verify(envelope, again);
  }

  /** Resends this host's certificates to all connected spokes. Call it when there are new ones. */
  certify(): void {
    for (const spoke of this.#spokes.values()) if (spoke.link !== null) this.#certify(spoke);
  }

  /** Listens on the socket path. Replaces a socket left by a dead process, and throws if a live process is listening. */
  async listen(): Promise<void> {
    const { path } = this.#options;
    if (await isListening(path)) throw new Error(`another process listens on ${path}: connect to it instead`);
    rmSync(path, { force: true });
    await new Promise<void>((resolve, reject) => {
      this.#server.once('error', reject);
      this.#server.listen(path, resolve);
    });
  }

  close(): Promise<void> {
    clearInterval(this.#tending);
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
    this.#bus.attach(address, this.#trust.reader(receive));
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
    const answers = new Answers((frames) => {
      // Frame numbers are per connection. On a newer connection, this number would acknowledge the wrong frames.
      if (spoke?.link === connection) spoke.outgoing.answer(link({ do: 'got', counts: [frames] }, this.#options.now()));
    });
    const connection = this.#trust.link(socket, null, {
      onMet: () => (spoke = this.#welcome(connection)),
      onRenewed: () => spoke?.outgoing.flushSoon(),
      onFrame: (envelopes) => {
        if (spoke === null) return;
        for (const envelope of envelopes) this.#take(spoke, connection, envelope);
        this.#press(spoke, envelopes);
        answers.owe(envelopes);
      },
    });
    this.#links.add(connection);
    socket.on('error', () => {}); // the `close` event follows and cleans up
    socket.on('close', () => {
      this.#links.delete(connection);
      answers.end();
      if (spoke?.link === connection) this.#lost(spoke);
    });
  }

  /** Registers a spoke after its handshake. A spoke that reconnects keeps its state. */
  #welcome(connection: SocketLink): Spoke | null {
    const name = connection.peer!;
    let spoke = this.#spokes.get(name);
    if (spoke === undefined) {
      if (this.#spokes.size >= SPOKES_MAX) this.#forgetAbsent();
      if (this.#spokes.size >= SPOKES_MAX) {
        connection.cut({
          reason: 'overloaded',
          detail: `${name} cannot connect: the bus has reached its limit of ${SPOKES_MAX} processes`,
        });
        return null;
      }
      const outgoing = this.#trust.outgoing((envelope, refusal) => {
        this.#unsent(name, envelope);
        this.#undelivered(envelope, refusal);
      });
      spoke = { name, outgoing, to: ['', '', '', ''], link: null, overloads: 0, lastSource: '' };
      this.#spokes.set(name, spoke);
    }
    if (spoke.link !== null) {
      const old = spoke.link;
      this.#lost(spoke);
      old.socket.destroy();
    }
    for (const told of this.#pressed.values()) told.delete(spoke);
    spoke.link = connection;
    spoke.lastSource = '';
    spoke.to = ['', '', '', ''];
    // Unconsumed messages are resent from `#forwards` once the spoke attaches its addresses again.
    spoke.outgoing.connect(connection, (envelope) => linkOf(envelope)?.do === 'undelivered');
    if (this.#options.direct === true) this.#certify(spoke);
    return spoke;
  }

  /**
   * Releases the prefetch slot of a message that could not be put in a frame, since the spoke will never report it as consumed.
   */
  #unsent(name: string, envelope: Envelope): void {
    for (const [address, forward] of this.#forwards) {
      const lane = forward.ahead[envelope.priority];
      if (forward.spoke.name !== name || !lane.includes(envelope)) continue;
      lane.splice(lane.indexOf(envelope), 1);
      forward.count -= 1;
      if (!forward.told) this.#bus.resume(address);
    }
  }

  /** Evicts one disconnected spoke to make room. Its unconsumed messages return to the exchange. */
  #forgetAbsent(): void {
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
    for (const said of this.#trust.certificates()) outgoing.push(link(said, this.#options.now()));
  }

  /** Runs every second to time out handshakes and close stalled connections. Session renewal is started by the spokes. */
  #tend(): void {
    for (const each of this.#links) each.tend();
    for (const spoke of this.#spokes.values()) {
      spoke.overloads = 0;
      if (spoke.link !== null) cutStalled(spoke.link, spoke.outgoing, this.#options.now());
    }
  }

  #lost(spoke: Spoke): void {
    spoke.link = null;
    spoke.outgoing.disconnect();
    for (const [address, forward] of this.#forwards) if (forward.spoke === spoke) this.#stop(address, forward);
  }

  /** Detaches an address. Its pool messages go to other members, and the rest wait until it is attached again. */
  #stop(address: string, forward: Forward): void {
    this.#bus.detach(address);
    forward.ahead.forEach((_, lane) => this.#takeBack(forward, lane as Priority, Infinity));
  }

  /** Returns the first `count` pool messages of a lane to the exchange. */
  #takeBack(forward: Forward, lane: Priority, count: number): void {
    const back: Envelope[] = [];
    forward.ahead[lane] = forward.ahead[lane].filter((envelope) => {
      const goes = back.length < count && isFromPool(envelope);
      if (goes) back.push(envelope);
      return !goes;
    });
    forward.count -= back.length;
    for (const envelope of back) this.#bus.send(envelope);
  }

  #take(spoke: Spoke, connection: SocketLink, envelope: Envelope): void {
    if (isMessage(envelope)) {
      const refusal = this.#trust.hear(envelope, connection);
      if (refusal !== null) return void spoke.outgoing.push(link({ do: 'undelivered', envelope, refusal }, this.#options.now()));
      if (spoke.lastSource === envelope.source) return this.#bus.send(envelope);
      spoke.lastSource = envelope.source;
      if (this.#sources.size < SOURCES_MAX || this.#sources.has(envelope.source)) this.#sources.set(envelope.source, spoke);
      return this.#bus.send(envelope);
    }
    const said = linkOf(envelope);
    if (said === null || this.#trust.heard(said, connection)) return;
    const { address, other, counts } = said;
    // In peer-to-peer mode a spoke may use only its own host's addresses, so it cannot receive another host's messages.
    if (this.#options.direct === true && !isPartOf(address, spoke.name)) return;
    const forward = this.#forwards.get(address);
    if (said.do === 'undelivered') return this.#refused(spoke, said);
    if (said.do === 'join' && (hasMembers(address) || !hasMembers(other)))
      return connection.cut({
        reason: 'invalid',
        detail: `${spoke.name} sent an invalid join request: an address may only join a group, a topic or a pool`,
      });
    if (said.do === 'attach') this.#attachSpoke(spoke, address);
    else if (said.do === 'join') this.#bus.join(address, other);
    else if (said.do === 'leave') this.#bus.leave(address, other);
    else if (said.do === 'got') {
      spoke.outgoing.acknowledged(counts[0] ?? 0);
      for (const [each, { spoke: of, told }] of this.#forwards) if (of === spoke && !told) this.#bus.resume(each);
    } else if (forward?.spoke !== spoke) return;
    else if (said.do === 'detach') this.#stop(address, forward);
    else if (said.do === 'taken') {
      counts.forEach((count, lane) => {
        const ahead = forward.ahead[lane as Priority];
        const from = other === '' ? 0 : ahead.findIndex(({ id }) => id === other);
        if (from >= 0) forward.count -= ahead.splice(from, count).length;
      });
      if (!forward.told) this.#bus.resume(address);
    } else if (said.do === 'back') {
      forward.full = true;
      counts.forEach((count, lane) => this.#takeBack(forward, lane as Priority, count));
    } else if (said.do === 'resume') {
      forward.full = false;
      this.#bus.resume(address);
    }
  }

  /** Handles a spoke's report that it rejected a message. Only the spoke that owns the address may report this. */
  #refused(spoke: Spoke, { address, envelope, refusal }: Link): void {
    if (this.#options.direct !== true || this.#forwards.get(address)?.spoke !== spoke) return;
    this.#options.onUndelivered(envelope as Envelope, refusal as Refusal);
  }

  /** Notifies a spoke of backpressure on the audiences of the messages it has just sent. */
  #press(spoke: Spoke, envelopes: readonly Envelope[]): void {
    let last = '';
    for (const { audience } of envelopes) {
      if (audience === last) continue;
      last = audience;
      if (!this.#bus.pressured(audience)) continue;
      const told = this.#pressed.get(audience) ?? new Set();
      if (told.has(spoke) || !spoke.outgoing.push(link({ do: 'pressed', address: audience, counts: [1] }, this.#options.now())))
        continue;
      if (this.#pressed.size === 0) setTimeout(() => this.#ease(), EASED_MS).unref();
      this.#pressed.set(audience, told.add(spoke));
    }
  }

  /** Notifies spokes when backpressure on an audience has ended. */
  #ease(): void {
    for (const [audience, told] of this.#pressed) {
      if (this.#bus.pressured(audience)) continue;
      for (const spoke of told) {
        if (spoke.outgoing.push(link({ do: 'pressed', address: audience }, this.#options.now()))) told.delete(spoke);
      }
      if (told.size === 0) this.#pressed.delete(audience);
    }
    if (this.#pressed.size > 0) setTimeout(() => this.#ease(), EASED_MS).unref();
  }

  /** Attaches an address to a spoke. The latest spoke to attach an address takes it over, with all unconsumed messages. */
  #attachSpoke(spoke: Spoke, address: string): void {
    const forward: Forward = this.#forwards.get(address) ?? {
      spoke,
      ahead: [[], [], [], []],
      count: 0,
      pull: false,
      full: false,
      told: false,
    };
    forward.spoke = spoke;
    forward.told = false;
    forward.full = false; // the spoke does not know this flag was set, so it would never send `resume`
    this.#forwards.set(address, forward);
    for (const envelope of forward.ahead.flat()) this.#forward(forward, address, envelope);
    this.#bus.detach(address);
    this.#bus.attach(address, (envelope, pull) => {
      forward.pull = pull;
      if (forward.full && isFromPool(envelope)) return false;
      const limit = envelope.priority === 0 ? AHEAD_MAX + AHEAD_RESERVE : AHEAD_MAX;
      if (forward.count >= limit || !this.#forward(forward, address, envelope)) return false;
      forward.ahead[envelope.priority].push(envelope);
      forward.count += 1;
      return true;
    });
  }

  #forward(forward: Forward, address: string, envelope: Envelope): boolean {
    const { spoke, pull } = forward;
    const lane = envelope.priority;
    if (spoke.to[lane] !== address || forward.told !== pull) {
      if (!spoke.outgoing.push(link({ do: 'to', address, counts: pull ? [1] : [] }, this.#options.now(), lane))) return false;
      spoke.to[lane] = address;
      forward.told = pull;
    }
    return spoke.outgoing.push(envelope);
  }

  #undelivered(envelope: Envelope, refusal: Refusal): void {
    const spoke = this.#sources.get(envelope.source);
    if (spoke !== undefined && refusal.reason === 'overloaded' && (spoke.overloads += 1) === OVERLOADS_MAX) {
      const detail = `${spoke.name} sent ${OVERLOADS_MAX} messages to a full queue within a second: check \`pressured\` before sending`;
      const { link: connection } = spoke;
      // Deferred, so the rejections are sent first.
      setImmediate(() => setImmediate(() => connection?.cut({ reason: 'overloaded', detail })));
    }
    const back = (): Envelope => link({ do: 'undelivered', envelope, refusal }, this.#options.now());
    if (spoke === undefined || spoke.link === null || !spoke.outgoing.push(back())) {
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
