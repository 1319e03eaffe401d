/**
 * The hub of the socket bus: one process with the exchange, and a place for each process that is a spoke. What a lost member of a pool
 * had not taken goes to another member. When the hub ends, what waits in its exchange is lost: whoever needs it keeps it until it is
 * answered. A spoke hears for which audiences much waits here, so that `pressured` means the same everywhere. The hub asks of every
 * message whether its spoke may say it; the spokes believe the hub in that, except where a contract needs its author's own signature,
 * which goes with the message to its receiver.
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

const AHEAD_MAX = 256; // a turn's worth for a receiver
const AHEAD_RESERVE = 256;
const SPOKES_MAX = 256; // processes of one machine, or hosts of one realm
const SOURCES_MAX: number = 64 * 1024; // of whom the hub knows where an undelivered message goes back to
const SWEEP_MS = 1000;
const OVERLOADS_MAX = 4096; // in a second: it sends on into a full queue, and others find no place in it
const EASED_MS = 1; // much less than what still waits then takes, so that a receiver is never without work

/** What a spoke's address was sent and has not taken. */
interface Forward {
  spoke: Spoke;
  readonly ahead: [Envelope[], Envelope[], Envelope[], Envelope[]];
  count: number;
  /** It was demoted. */
  pull: boolean;
  /** It gave back what came from a pool: another member has to take that, until its `resume`. */
  full: boolean;
  /** And the spoke knows: what it took is no reason to send more, its `resume` is. */
  told: boolean;
}

interface Spoke {
  readonly name: string;
  readonly outgoing: Outgoing;
  /** By lane: whose messages are being sent. */
  to: [string, string, string, string];
  link: SocketLink | null;
  /** In this second. */
  overloads: number;
  lastSource: string;
}

export class SocketHub implements Bus, Membership {
  readonly #options: SocketBusOptions;
  readonly #bus: Bus & Membership;
  readonly #spokes = new Map<string, Spoke>();
  /** By address. */
  readonly #forwards = new Map<string, Forward>();
  readonly #sources = new Map<string, Spoke>();
  /** Audiences for which much waits, and who was told so. */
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
    this.#server.maxConnections = 2 * SPOKES_MAX; // the other half may be strangers, for ten seconds each
    this.#tending = setInterval(() => this.#tend(), SWEEP_MS);
    this.#tending.unref();
  }

  /** For the `verify` of this process's host. */
  verify(envelope: Envelope, again: boolean): Refusal | null {
    return this.#trust.verify(envelope, again);
  }

  /** Shows the certificates once more, because there are new ones: to spokes that ask for them. */
  certify(): void {
    for (const spoke of this.#spokes.values()) if (spoke.link !== null) this.#certify(spoke);
  }

  /** A socket that a dead process left behind is replaced; a live one is an error. */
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

  /** Somebody wants to be a spoke. */
  accept(socket: Line): void {
    let spoke: Spoke | null = null;
    const answers = new Answers((frames) => {
      // On the next connection the same number would acknowledge what has not arrived.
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
    socket.on('error', () => {}); // `close` follows
    socket.on('close', () => {
      this.#links.delete(connection);
      answers.end();
      if (spoke?.link === connection) this.#lost(spoke);
    });
  }

  /** A process that comes again goes on where it was. */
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
    // What it had not taken is sent again from its forwards, once it has attached them.
    spoke.outgoing.connect(connection, (envelope) => linkOf(envelope)?.do === 'undelivered');
    if (this.#options.direct === true) this.#certify(spoke);
    return spoke;
  }

  /** No frame takes it, so the spoke will never say that it was taken. */
  #unsent(name: string, envelope: Envelope): void {
    for (const [address, forward] of this.#forwards) {
      const lane = forward.ahead[envelope.priority];
      if (forward.spoke.name !== name || !lane.includes(envelope)) continue;
      lane.splice(lane.indexOf(envelope), 1);
      forward.count -= 1;
      if (!forward.told) this.#bus.resume(address);
    }
  }

  /** Somebody who is away gives its place to somebody new; what it had not taken waits for it as for anybody. */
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

  /** Cuts who does not read; renewals are begun by the spokes. */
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

  /** What came from a pool goes to another member; the rest is for this address and waits until it is attached again. */
  #stop(address: string, forward: Forward): void {
    this.#bus.detach(address);
    forward.ahead.forEach((_, lane) => this.#takeBack(forward, lane as Priority, Infinity));
  }

  /** The first so many of a lane that came from a pool. */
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
    // Nobody takes what is for another host: whom a hub of its own serves could be anywhere.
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

  /** A spoke did not hand on what was said here: only it may say so of what is for it. */
  #refused(spoke: Spoke, { address, envelope, refusal }: Link): void {
    if (this.#options.direct !== true || this.#forwards.get(address)?.spoke !== spoke) return;
    this.#options.onUndelivered(envelope as Envelope, refusal as Refusal);
  }

  /** Tells a spoke of which audiences of its messages more waits than senders of bulk should add to. */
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

  /** The last who attaches an address has it, with everything that was not taken. */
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
    forward.full = false; // who attaches knows nothing of it, and would never say `resume`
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
      setImmediate(() => setImmediate(() => connection?.cut({ reason: 'overloaded', detail }))); // it hears of them first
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
