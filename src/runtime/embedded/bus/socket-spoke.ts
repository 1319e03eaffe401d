/**
 * A spoke of the socket bus: a process that reaches all others through the hub, which routes the
 * messages. It reconnects automatically until it is closed. After a reconnect it first resends the
 * unacknowledged messages, in order.
 *
 * The hub sends a limited number of messages in advance (prefetch). The main control messages are
 * below, and all are defined in `socket-control.ts`.
 * - `taken` tells the hub which messages were consumed.
 * - `back` returns pool messages that a busy receiver declined. Any member of a pool may handle
 *   them.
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
import { fullJitter } from '../../../core/structures/retry.ts';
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

const SWEEP_MS = 1000;
const RETRY_MS = 10;
const RETRY_MS_MAX = 1000;

/** One address attached on this spoke. */
interface LocalReceiver {
  readonly receive: Receive;
  prefetched: Exchange;
  /** The hub imposes pull mode on a slow receiver: it delivers only after each `resume`. */
  isPullMode: boolean;
  /** The receiver declined a pool message and has not called `resume` since. */
  isBusy: boolean;
  /** Counted since the last report to the hub. */
  consumedByPriority: [number, number, number, number];
}

export interface SocketSpokeOptions extends SocketBusOptions {
  /** The name of the hub's host. The handshake fails with any other host. */
  readonly hub: string;
  /** Opens a connection to the hub. Default: connect to the Unix socket. */
  readonly dial?: () => Line;
  /**
   * Called when nothing listens at the hub's address, or the hub stays silent past the handshake
   * timeout. Retries continue.
   */
  readonly onUnreachable?: () => void;
}

export class SocketSpoke implements Bus, Membership {
  readonly #options: SocketSpokeOptions;
  readonly #trust: SocketTrust;
  readonly #outgoing: Outgoing;
  #hub: { readonly host: string; readonly path: string };
  readonly #receivers = new Map<string, LocalReceiver>();
  readonly #memberships = new Map<string, Set<string>>();
  /** The destinations for which the hub has reported backpressure. */
  readonly #backpressure = new Set<string>();
  #socket: Line | null = null;
  /** Set once the handshake has completed. */
  #link: SocketLink | null = null;
  #recipientByPriority: [string, string, string, string] = ['', '', '', ''];
  #failures = 0;
  #reconnectTimer: NodeJS.Timeout | null = null;
  #isReportScheduled = false;
  readonly #stopSweeping: () => void;
  #closed = false;

  constructor(options: SocketSpokeOptions) {
    this.#options = options;
    this.#hub = { host: options.hub, path: options.path };
    const isAuthorizedByHub = !this.#isPeerToPeer;
    this.#trust = new SocketTrust(options, isAuthorizedByHub);
    this.#outgoing = this.#trust.outgoing(options.onUndelivered);
    this.#connect();
    this.#stopSweeping = sharedInterval(SWEEP_MS, () => this.#sweep());
  }

  get connected(): boolean {
    return this.#link !== null;
  }

  /** Checks the authenticity of a message on behalf of the local host. */
  verify(envelope: Envelope, isDeadLetterRetry: boolean): Refusal | null {
    return this.#trust.verify(envelope, isDeadLetterRetry);
  }

  /**
   * Resends this host's certificates, which let it send messages for its agents. Call it when there
   * are new ones.
   */
  certify(): void {
    for (const control of this.#trust.certificates()) this.#sendControl(control);
  }

  send(unsigned: Envelope): void {
    const envelope = this.#trust.sign(unsigned);
    if (envelope === null || this.#outgoing.push(envelope)) return;
    const detail = `cannot send ${envelope.type} to ${envelope.audience}: ${this.#outgoing.size} messages are waiting for the hub; try again later`;
    this.#options.onUndelivered(envelope, { reason: 'overloaded', detail });
  }

  /**
   * All messages pass through the hub, so a backlog to the hub is backpressure on every audience.
   */
  pressured(audience: string): boolean {
    return this.#outgoing.size > PRESSURED_ABOVE || this.#backpressure.has(audience);
  }

  attach(address: string, receive: Receive): void {
    assert(!this.#receivers.has(address), `${address} already has a receiver on this bus`);
    const local: LocalReceiver = {
      receive: this.#trust.wrapReceiver(receive),
      prefetched: this.#createPrefetchQueue(address),
      isPullMode: false,
      isBusy: false,
      consumedByPriority: [0, 0, 0, 0],
    };
    this.#receivers.set(address, local);
    this.#consumePrefetched(address, local);
    this.#sendControl({ do: 'attach', address });
  }

  detach(address: string): void {
    if (this.#receivers.delete(address)) this.#sendControl({ do: 'detach', address });
  }

  resume(address: string): void {
    const local = this.#receivers.get(address);
    local?.prefetched.resume(address);
    if (local?.isPullMode !== true && local?.isBusy !== true) return;
    local.isBusy = false;
    this.#sendControl({ do: 'resume', address });
  }

  join(address: string, to: string): void {
    assertJoinable(address, to);
    const joined = this.#memberships.get(address) ?? new Set();
    this.#memberships.set(address, joined.add(to));
    this.#sendControl({ do: 'join', address, other: to });
  }

  leave(address: string, from: string): void {
    if (this.#memberships.get(address)?.delete(from) !== true) return;
    const control = { do: 'leave', address, other: from } as const;
    // The hub keeps the memberships of disconnected spokes, so a `leave` must be queued until the
    // next connection.
    if (this.#link === null) this.#outgoing.push(controlEnvelope(control, this.#options.now()));
    else this.#sendControl(control);
  }

  /**
   * Switches to a new hub. Messages that the old hub had not acknowledged are sent to the new one
   * first, in order.
   */
  follow(host: string, path: string): void {
    if (host === this.#hub.host && path === this.#hub.path) return;
    this.#hub = { host, path };
    this.#failures = 0;
    // The `close` handler reconnects.
    if (this.#reconnectTimer === null) return void this.#socket?.destroy();
    clearTimeout(this.#reconnectTimer);
    this.#connect();
  }

  /**
   * Closes the spoke and returns the unacknowledged messages in order, so that its replacement can
   * resend them.
   */
  close(): readonly Envelope[] {
    this.#closed = true;
    this.#stopSweeping();
    if (this.#reconnectTimer !== null) clearTimeout(this.#reconnectTimer);
    this.#socket?.destroy();
    return this.#outgoing.takeUnacknowledged().filter(isMessage);
  }

  get #isPeerToPeer(): boolean {
    return this.#options.direct === true;
  }

  #sweep(): void {
    const now = this.#options.now();
    for (const { prefetched } of this.#receivers.values()) {
      if (prefetched.expiry < now) prefetched.sweep(now);
    }
    if (this.#link !== null) closeIfStalled(this.#link, this.#outgoing, now);
  }

  #connect(): void {
    this.#reconnectTimer = null;
    const { host, path } = this.#hub;
    const socket = this.#options.dial?.() ?? connect(path);
    const began = performance.now();
    this.#socket = socket;
    const acks = new AckScheduler((frames) =>
      this.#outgoing.answer(controlEnvelope({ do: 'got', counts: [frames] }, this.#options.now())),
    );
    const connection = this.#trust.link(socket, host, {
      onFirstHandshake: () => this.#onHandshake(connection),
      onKeyRenewed: () => this.#outgoing.flushSoon(),
      onFrame: (envelopes) => {
        for (const envelope of envelopes) {
          if (isMessage(envelope)) this.#receiveMessage(connection, envelope);
          else this.#receiveControl(connection, envelope);
        }
        acks.recordFrame(envelopes);
      },
    });
    const stopTimeoutChecks = sharedInterval(SWEEP_MS, () => {
      // After `close()`, the keys may be wiped before this timer is stopped.
      if (!this.#closed) connection.checkTimeouts();
    });
    let isHubAbsent = false;
    socket.on('connect', () => connection.startHandshake());
    // The `close` event follows and reconnects.
    socket.on(
      'error',
      ({ code }: NodeJS.ErrnoException) =>
        (isHubAbsent = code === 'ECONNREFUSED' || code === 'ENOENT'),
    );
    socket.on('close', () => {
      stopTimeoutChecks();
      acks.end();
      const isHubSilent = socket.bytesRead === 0 && performance.now() - began >= HANDSHAKE_LIFE;
      if (!this.#closed && (isHubAbsent || isHubSilent)) this.#options.onUnreachable?.();
      if (this.#link === connection) {
        this.#link = null;
        this.#outgoing.disconnect();
      }
      if (!this.#closed) this.#reconnectWithBackoff();
    });
  }

  #reconnectWithBackoff(): void {
    const delayMs = fullJitter(this.#failures, RETRY_MS, RETRY_MS_MAX, Math.random());
    this.#failures += 1;
    this.#reconnectTimer = setTimeout(() => this.#connect(), delayMs);
  }

  /**
   * Restores this spoke's state on a new connection: its certificates, attached addresses and
   * memberships.
   */
  #onHandshake(connection: SocketLink): void {
    this.#link = connection;
    this.#failures = 0;
    this.#recipientByPriority = ['', '', '', ''];
    this.#backpressure.clear();
    this.#outgoing.connect(
      connection,
      (envelope) => isMessage(envelope) || parseControlMessage(envelope)?.do === 'leave',
    );
    for (const control of this.#trust.certificates()) this.#sendControl(control);
    for (const [address, local] of this.#receivers) {
      // The hub resends everything not reported as consumed. Drop the buffered messages, or they
      // would be duplicated and reordered.
      local.prefetched = this.#createPrefetchQueue(address);
      local.consumedByPriority = [0, 0, 0, 0];
      local.isPullMode = false;
      local.isBusy = false;
      this.#consumePrefetched(address, local);
      this.#sendControl({ do: 'attach', address });
    }
    for (const [address, joined] of this.#memberships) {
      for (const other of joined) this.#sendControl({ do: 'join', address, other });
    }
  }

  #receiveMessage(connection: SocketLink, envelope: Envelope): void {
    const address = this.#recipientByPriority[envelope.priority];
    const refusal = this.#trust.authorize(envelope, connection);
    if (refusal !== null) return this.#reject(address, envelope, refusal);
    // If the address has been detached, the message is ignored here. The hub keeps it until it is
    // reported as consumed.
    this.#receivers.get(address)?.prefetched.arrive(address, envelope);
  }

  #receiveControl(connection: SocketLink, envelope: Envelope): void {
    const control = parseControlMessage(envelope);
    if (control === null || this.#trust.handleTrustControl(control, connection)) return;
    const { do: kind, address, counts } = control;
    if (kind === 'to') {
      this.#recipientByPriority[envelope.priority] = address;
      const local = this.#receivers.get(address);
      if (local !== undefined) local.isPullMode = counts[0] === 1;
    } else if (kind === 'got') {
      const [lastFrame = 0] = counts;
      this.#outgoing.acknowledged(lastFrame);
    } else if (kind === 'pressed') {
      const hasBackpressure = counts[0] === 1;
      if (hasBackpressure) this.#backpressure.add(address);
      else this.#backpressure.delete(address);
    } else if (kind === 'undelivered') {
      this.#options.onUndelivered(control.envelope as Envelope, control.refusal as Refusal);
    }
  }

  #createPrefetchQueue(address: string): Exchange {
    const deliverUnlessReplaced = (): void => {
      if (this.#receivers.get(address)?.prefetched === queue) queue.deliver(this.#options.now());
    };
    const queue: Exchange = new Exchange({
      onReady: () => void setImmediate(deliverUnlessReplaced),
      onUndelivered: (envelope, refusal) => {
        this.#reject(address, envelope, refusal);
        if (!this.#isPeerToPeer) this.#options.onUndelivered(envelope, refusal);
      },
    });
    return queue;
  }

  /**
   * Rejects a message, and reports it as `taken` to free its prefetch slot. The report names the
   * message by id, because others may be queued before it.
   *
   * The reason is sent only in peer-to-peer mode, where the hub is the message's sender. A hub that
   * relays for others does its own checks.
   */
  #reject(address: string, envelope: Envelope, refusal: Refusal): void {
    this.#sendControl({
      do: 'taken',
      address,
      other: envelope.id,
      counts: [0, 0, 0, 0].with(envelope.priority, 1),
    });
    if (this.#isPeerToPeer) this.#sendControl({ do: 'undelivered', address, envelope, refusal });
  }

  #consumePrefetched(address: string, local: LocalReceiver): void {
    local.prefetched.attach(address, (envelope) => {
      const isConsumed = local.receive(envelope, local.isPullMode);
      if (isConsumed) {
        this.#countConsumed(address, envelope.priority);
      } else if (!local.isBusy && isFromPool(envelope)) {
        local.isBusy = true;
        this.#reportSoon();
      }
      return isConsumed;
    });
  }

  #countConsumed(address: string, priority: Priority): void {
    const local = this.#receivers.get(address);
    if (local === undefined) return;
    local.consumedByPriority[priority] += 1;
    this.#reportSoon();
  }

  #reportSoon(): void {
    if (this.#isReportScheduled) return;
    this.#isReportScheduled = true;
    setImmediate(() => {
      this.#isReportScheduled = false;
      for (const [address, local] of this.#receivers) {
        // The order matters, because the hub counts both from the head of each priority's queue.
        this.#reportConsumed(address, local);
        if (local.isBusy) this.#returnPoolMessages(address, local);
      }
    });
  }

  #reportConsumed(address: string, { consumedByPriority }: LocalReceiver): void {
    if (consumedByPriority.some((count) => count > 0)) {
      this.#sendControl({ do: 'taken', address, counts: [...consumedByPriority] });
    }
    consumedByPriority.fill(0);
  }

  #returnPoolMessages(address: string, { prefetched }: LocalReceiver): void {
    const returned = prefetched.withdraw(address, isFromPool);
    if (returned.length === 0) return;
    const counts = [0, 0, 0, 0];
    for (const { priority } of returned) counts[priority]! += 1;
    this.#sendControl({ do: 'back', address, counts });
  }

  /**
   * Sends a control message if connected. Otherwise it is dropped, since a new connection resends
   * all attachments and joins.
   */
  #sendControl(control: Partial<ControlMessage> & Pick<ControlMessage, 'do'>): void {
    if (this.#link === null || this.#outgoing.push(controlEnvelope(control, this.#options.now()))) {
      return;
    }
    // Even the queue's reserve is full, so reconnect and resend the state.
    this.#link.socket.destroy();
  }
}
