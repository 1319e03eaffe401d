/**
 * A spoke of the socket bus: a process that reaches all others through the hub, which routes the messages. It reconnects
 * automatically until it is closed. After a reconnect it first resends the unacknowledged messages, in order.
 *
 * The hub sends a limited number of messages in advance (prefetch). The main control messages are below, and all are defined in
 * `socket-control.ts`.
 * - `taken` tells the hub which messages were consumed.
 * - `back` returns pool messages that a busy receiver declined. Any member of a pool may handle them.
 * - `to` comes from the hub, and names the recipient of the messages that follow.
 * - `got` acknowledges frames, the batches in which messages travel.
 * - `pressed` comes from the hub, and reports that backpressure on an address starts or ends.
 */
import { connect } from 'node:net';
import { assert, type Priority } from '../../../core/kernel/index.ts';
import type { Bus, Membership, Receive } from '../../../core/ports/index.ts';
import {
  assertJoinable,
  type Envelope,
  Exchange,
  HANDSHAKE_LIFE,
  PRESSURED_ABOVE,
  type Refusal,
} from '../../../core/protocol/index.ts';
import { sharedInterval } from '../shared-interval.ts';
import { fullJitter } from '../../../core/structures/index.ts';
import { AckScheduler, closeIfStalled, isFromPool, type SocketBusOptions } from './socket-bus.ts';
import type { Line, Outgoing } from './socket-frames.ts';
import type { SocketLink } from './socket-link.ts';
import { SocketTrust } from './socket-trust.ts';
import { isMessage, type ControlMessage, controlEnvelope, parseControlMessage } from './socket-control.ts';

const SWEEP_MS = 1000;
const RETRY_MS = 10;
const RETRY_MS_MAX = 1000;

/** One address attached on this spoke. `exchange` is its queue of prefetched messages, with four lanes, one per priority. */
interface LocalReceiver {
  readonly receive: Receive;
  exchange: Exchange;
  /** Pull mode, which the hub imposes on a slow receiver: it delivers only after each `resume`. */
  pull: boolean;
  /** The receiver declined a pool message and has not called `resume` since. */
  full: boolean;
  /** For each lane, the number of consumed messages that have not been reported to the hub yet. */
  taken: [number, number, number, number];
}

export interface SocketSpokeOptions extends SocketBusOptions {
  /** The name of the hub's host. The handshake fails with any other host. */
  readonly hub: string;
  /** Opens a connection to the hub. Default: connect to the Unix socket. */
  readonly dial?: () => Line;
  /** Called when nothing listens at the hub's address, or the hub stays silent past the handshake timeout. Retries continue. */
  readonly onUnreachable?: () => void;
}

export class SocketSpoke implements Bus, Membership {
  readonly #options: SocketSpokeOptions;
  readonly #trust: SocketTrust;
  readonly #outgoing: Outgoing;
  #hub: { readonly host: string; readonly path: string };
  readonly #receivers = new Map<string, LocalReceiver>();
  readonly #joined = new Map<string, Set<string>>();
  /** The destinations for which the hub has reported backpressure. */
  readonly #backpressure = new Set<string>();
  #socket: Line | null = null;
  /** Set once the handshake has completed. */
  #link: SocketLink | null = null;
  #recipientByLane: [string, string, string, string] = ['', '', '', ''];
  #failures = 0;
  #retry: NodeJS.Timeout | null = null;
  #reporting = false;
  readonly #stopSweeping: () => void;
  #closed = false;

  constructor(options: SocketSpokeOptions) {
    this.#options = options;
    this.#hub = { host: options.hub, path: options.path };
    // The second argument says that the hub has already authorized incoming messages. That is false in peer-to-peer mode
    // (`direct`).
    this.#trust = new SocketTrust(options, options.direct !== true);
    this.#outgoing = this.#trust.outgoing(options.onUndelivered);
    this.#connect();
    this.#stopSweeping = sharedInterval(SWEEP_MS, () => {
      const now = options.now();
      for (const { exchange } of this.#receivers.values()) if (exchange.expiry < now) exchange.sweep(now);
      if (this.#link !== null) closeIfStalled(this.#link, this.#outgoing, now);
    });
  }

  get connected(): boolean {
    return this.#link !== null;
  }

  /** Checks the authenticity of a message on behalf of the local host. `again` is true for a retried dead letter. */
  verify(envelope: Envelope, again: boolean): Refusal | null {
    return this.#trust.verify(envelope, again);
  }

  /** Resends this host's certificates, which let it send messages for its agents. Call it when there are new ones. */
  certify(): void {
    for (const control of this.#trust.certificates()) this.#sendControl(control);
  }

  send(unsigned: Envelope): void {
    const envelope = this.#trust.sign(unsigned);
    if (envelope === null || this.#outgoing.push(envelope)) return;
    const detail = `cannot send ${envelope.type} to ${envelope.audience}: ${this.#outgoing.size} messages are waiting for the hub; try again later`;
    this.#options.onUndelivered(envelope, { reason: 'overloaded', detail });
  }

  /** All messages pass through the hub, so a backlog to the hub is backpressure on every audience. */
  pressured(audience: string): boolean {
    return this.#outgoing.size > PRESSURED_ABOVE || this.#backpressure.has(audience);
  }

  attach(address: string, receive: Receive): void {
    assert(!this.#receivers.has(address), `${address} already has a receiver on this bus`);
    const local: LocalReceiver = {
      receive: this.#trust.wrapReceiver(receive),
      exchange: this.#createExchange(address),
      pull: false,
      full: false,
      taken: [0, 0, 0, 0],
    };
    this.#receivers.set(address, local);
    this.#attachLocal(address, local);
    this.#sendControl({ do: 'attach', address });
  }

  detach(address: string): void {
    if (this.#receivers.delete(address)) this.#sendControl({ do: 'detach', address });
  }

  resume(address: string): void {
    const local = this.#receivers.get(address);
    local?.exchange.resume(address);
    if (local?.pull !== true && local?.full !== true) return;
    local.full = false;
    this.#sendControl({ do: 'resume', address });
  }

  join(address: string, to: string): void {
    assertJoinable(address, to);
    const joined = this.#joined.get(address) ?? new Set();
    this.#joined.set(address, joined.add(to));
    this.#sendControl({ do: 'join', address, other: to });
  }

  leave(address: string, from: string): void {
    if (this.#joined.get(address)?.delete(from) !== true) return;
    const control = { do: 'leave', address, other: from } as const;
    // The hub keeps the memberships of disconnected spokes, so a `leave` must be queued until the next connection.
    if (this.#link === null) this.#outgoing.push(controlEnvelope(control, this.#options.now()));
    else this.#sendControl(control);
  }

  /** Switches to a new hub. Messages that the old hub had not acknowledged are sent to the new one first, in order. */
  follow(host: string, path: string): void {
    if (host === this.#hub.host && path === this.#hub.path) return;
    this.#hub = { host, path };
    this.#failures = 0;
    if (this.#retry === null) return void this.#socket?.destroy(); // the `close` handler reconnects
    clearTimeout(this.#retry);
    this.#connect();
  }

  /** Closes the spoke and returns the unacknowledged messages in order, so that its replacement can resend them. */
  close(): readonly Envelope[] {
    this.#closed = true;
    this.#stopSweeping();
    if (this.#retry !== null) clearTimeout(this.#retry);
    this.#socket?.destroy();
    return this.#outgoing.takeUnacknowledged().filter(isMessage);
  }

  #connect(): void {
    this.#retry = null;
    const { host, path } = this.#hub;
    const socket = this.#options.dial?.() ?? connect(path);
    const began = performance.now();
    this.#socket = socket;
    const acks = new AckScheduler((frames) =>
      this.#outgoing.answer(controlEnvelope({ do: 'got', counts: [frames] }, this.#options.now())),
    );
    const connection = this.#trust.link(socket, host, {
      // Called when the first handshake completes. `onRenewed` is called after each later one, which renews the connection's key.
      onMet: () => this.#onHandshake(connection),
      onRenewed: () => this.#outgoing.flushSoon(),
      onFrame: (envelopes) => {
        for (const envelope of envelopes) this.#receive(connection, envelope);
        acks.recordFrame(envelopes);
      },
    });
    const stopTimeoutChecks = sharedInterval(SWEEP_MS, () => {
      if (!this.#closed) connection.checkTimeouts(); // after `close()`, the keys may be wiped before this timer is stopped
    });
    let absent = false;
    socket.on('connect', () => connection.startHandshake());
    // The `close` event follows and reconnects.
    socket.on('error', ({ code }: NodeJS.ErrnoException) => (absent = code === 'ECONNREFUSED' || code === 'ENOENT'));
    socket.on('close', () => {
      stopTimeoutChecks();
      acks.end();
      const hangs = socket.bytesRead === 0 && performance.now() - began >= HANDSHAKE_LIFE;
      if (!this.#closed && (absent || hangs)) this.#options.onUnreachable?.();
      if (this.#link === connection) {
        this.#link = null;
        this.#outgoing.disconnect();
      }
      if (this.#closed) return;
      const wait = fullJitter(this.#failures, RETRY_MS, RETRY_MS_MAX, Math.random());
      this.#failures += 1;
      this.#retry = setTimeout(() => this.#connect(), wait);
    });
  }

  /** Restores this spoke's state on a new connection: its certificates, attached addresses and memberships. */
  #onHandshake(connection: SocketLink): void {
    this.#link = connection;
    this.#failures = 0;
    this.#recipientByLane = ['', '', '', ''];
    this.#backpressure.clear();
    this.#outgoing.connect(connection, (envelope) => isMessage(envelope) || parseControlMessage(envelope)?.do === 'leave');
    for (const control of this.#trust.certificates()) this.#sendControl(control);
    for (const [address, local] of this.#receivers) {
      // The hub resends everything not reported as consumed. Drop the buffered messages, or they would be duplicated and
      // reordered.
      local.exchange = this.#createExchange(address);
      local.taken = [0, 0, 0, 0];
      local.pull = false;
      local.full = false;
      this.#attachLocal(address, local);
      this.#sendControl({ do: 'attach', address });
    }
    for (const [address, joined] of this.#joined) for (const other of joined) this.#sendControl({ do: 'join', address, other });
  }

  #receive(connection: SocketLink, envelope: Envelope): void {
    if (isMessage(envelope)) {
      const address = this.#recipientByLane[envelope.priority];
      const refusal = this.#trust.authorize(envelope, connection);
      if (refusal !== null) return this.#reject(address, envelope, refusal);
      // If the address has been detached, the message is ignored here. The hub keeps it until it is reported as consumed.
      return this.#receivers.get(address)?.exchange.arrive(address, envelope);
    }
    const control = parseControlMessage(envelope);
    if (control !== null && this.#trust.handleTrustControl(control, connection)) return;
    if (control?.do === 'to') {
      this.#recipientByLane[envelope.priority] = control.address;
      const local = this.#receivers.get(control.address);
      if (local !== undefined) local.pull = control.counts[0] === 1;
    } else if (control?.do === 'got') this.#outgoing.acknowledged(control.counts[0] ?? 0);
    else if (control?.do === 'pressed' && control.counts[0] === 1) this.#backpressure.add(control.address);
    else if (control?.do === 'pressed') this.#backpressure.delete(control.address);
    else if (control?.do === 'undelivered') this.#options.onUndelivered(control.envelope as Envelope, control.refusal as Refusal);
  }

  #createExchange(address: string): Exchange {
    const exchange: Exchange = new Exchange({
      onReady: () =>
        void setImmediate(() => this.#receivers.get(address)?.exchange === exchange && exchange.deliver(this.#options.now())),
      onUndelivered: (envelope, refusal) => {
        this.#reject(address, envelope, refusal);
        if (this.#options.direct !== true) this.#options.onUndelivered(envelope, refusal);
      },
    });
    return exchange;
  }

  /**
   * Rejects a message, and reports it as `taken` to free its prefetch slot. The report names the message by id, because others
   * may be queued before it.
   *
   * The reason is sent only in peer-to-peer mode (`direct`), where the hub is the message's sender. A hub that relays for others
   * does its own checks.
   */
  #reject(address: string, envelope: Envelope, refusal: Refusal): void {
    this.#sendControl({ do: 'taken', address, other: envelope.id, counts: [0, 0, 0, 0].with(envelope.priority, 1) });
    if (this.#options.direct === true) this.#sendControl({ do: 'undelivered', address, envelope, refusal });
  }

  #attachLocal(address: string, local: LocalReceiver): void {
    local.exchange.attach(address, (envelope) => {
      const taken = local.receive(envelope, local.pull);
      if (taken) this.#countConsumed(address, envelope.priority);
      else if (!local.full && isFromPool(envelope)) {
        local.full = true;
        this.#reportSoon();
      }
      return taken;
    });
  }

  /** Counts a consumed message for the next report to the hub. */
  #countConsumed(address: string, lane: Priority): void {
    const local = this.#receivers.get(address);
    if (local === undefined) return;
    local.taken[lane] += 1;
    this.#reportSoon();
  }

  /**
   * Once per event loop turn, reports the consumed messages and hands back the pool messages of full receivers. `taken` must
   * precede `back`, because the hub counts both from the head of a lane.
   */
  #reportSoon(): void {
    if (this.#reporting) return;
    this.#reporting = true;
    setImmediate(() => {
      this.#reporting = false;
      for (const [address, { taken, full, exchange }] of this.#receivers) {
        if (taken.some((count) => count > 0)) this.#sendControl({ do: 'taken', address, counts: [...taken] });
        taken.fill(0);
        const back = full ? exchange.withdraw(address, isFromPool) : [];
        if (back.length === 0) continue;
        const counts = [0, 0, 0, 0];
        for (const { priority } of back) counts[priority]! += 1;
        this.#sendControl({ do: 'back', address, counts });
      }
    });
  }

  /** Sends a control message if connected. Otherwise it is dropped, since a new connection resends all attachments and joins. */
  #sendControl(control: Partial<ControlMessage> & Pick<ControlMessage, 'do'>): void {
    if (this.#link === null || this.#outgoing.push(controlEnvelope(control, this.#options.now()))) return;
    this.#link.socket.destroy(); // even the queue's reserve is full, so reconnect and resend the state
  }
}
