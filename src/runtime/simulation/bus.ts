/**
 * A simulated bus between hosts and their callers. Delivery is at least once. Messages with the
 * same sender, receiver and priority form a *lane*, and arrive in order. Each message gets a seeded
 * delay and is sometimes duplicated. A message to a group goes to those who are members when it is
 * sent, and each copy travels independently. A message without a receiver waits until it expires.
 *
 * This class simulates only the transit. An `Exchange` queues the messages that have arrived and
 * hands them to their receivers.
 */
import type { Millis, Random } from '../../core/kernel/index.ts';
import type { Bus, Membership } from '../../core/ports/index.ts';
import {
  deliveryAddress,
  type Envelope,
  Exchange,
  type ExchangeOptions,
  PRESSURED_ABOVE,
  type Receive,
} from '../../core/protocol/index.ts';
import type { Scheduled, Timeline } from './timeline.ts';

export interface SimBusOptions extends Partial<Omit<ExchangeOptions, 'onReady'>> {
  readonly timeline: Timeline;
  readonly random: Random;
  readonly messageDelayMax?: () => Millis;
  /** The probability that a message is delivered twice. */
  readonly duplicate?: () => number;
  /** The clock that senders use to timestamp their messages. */
  readonly now?: () => Millis;
}

const LANES_MAX = 64 * 1024; // beyond this size, idle entries of `#lastAt` are dropped

export class SimBus implements Bus, Membership {
  readonly #timeline: Timeline;
  readonly #random: Random;
  readonly #messageDelayMax: () => Millis;
  readonly #duplicate: () => number;
  readonly #now: () => Millis;
  readonly #exchange: Exchange;
  /** The number of messages in transit, by receiver. */
  readonly #inFlight = new Map<string, number>();
  /** The arrival time of each lane's latest message. The next one arrives no earlier. */
  readonly #lastAt = new Map<string, Millis>();
  #arriving = false;
  #scheduledDelivery: Scheduled | null = null;
  #sweep: { readonly at: Millis; readonly scheduled: Scheduled } | null = null;

  constructor(options: SimBusOptions) {
    this.#timeline = options.timeline;
    this.#random = options.random;
    this.#messageDelayMax = options.messageDelayMax ?? (() => 1);
    this.#duplicate = options.duplicate ?? (() => 0);
    this.#now = options.now ?? (() => this.#timeline.now);
    this.#exchange = new Exchange({
      onUndelivered: () => {},
      ...options,
      onReady: () => {
        if (!this.#arriving) {
          this.#scheduledDelivery ??= this.#timeline.after(0, () => this.#deliver());
        }
      },
    });
  }

  send(envelope: Envelope): void {
    for (const address of this.#exchange.targets(deliveryAddress(envelope))) {
      this.#transmit(envelope, address);
      if (this.#random.chance(this.#duplicate())) this.#transmit(envelope, address);
    }
  }

  pressured(audience: string): boolean {
    return (this.#inFlight.get(audience) ?? 0) + this.#exchange.depth(audience) > PRESSURED_ABOVE;
  }

  attach(address: string, receive: Receive): void {
    this.#exchange.attach(address, receive);
  }

  detach(address: string): void {
    this.#exchange.detach(address);
  }

  resume(address: string): void {
    this.#exchange.resume(address);
  }

  join(address: string, to: string): void {
    this.#exchange.join(address, to);
  }

  leave(address: string, from: string): void {
    this.#exchange.leave(address, from);
  }

  #transmit(envelope: Envelope, address: string): void {
    const lane = `${envelope.source}\0${address}\0${envelope.priority}`;
    const delay = 1 + this.#random.below(this.#messageDelayMax());
    const at = Math.max(this.#lastAt.get(lane) ?? 0, this.#timeline.now + delay);
    this.#lastAt.set(lane, at);
    if (this.#lastAt.size > LANES_MAX) this.#dropIdleLanes();
    this.#inFlight.set(address, (this.#inFlight.get(address) ?? 0) + 1);
    this.#timeline.at(at, () => {
      const left = this.#inFlight.get(address)! - 1;
      if (left === 0) this.#inFlight.delete(address);
      else this.#inFlight.set(address, left);
      this.#arriving = true; // keeps `onReady` from scheduling a delivery, since one follows below
      this.#exchange.arrive(address, envelope);
      this.#arriving = false;
      this.#deliver();
    });
  }

  #deliver(): void {
    this.#scheduledDelivery?.cancel();
    this.#scheduledDelivery = null;
    this.#exchange.deliver(this.#now());
    this.#scheduleSweep();
  }

  /** Schedules the removal of expired messages for when the next one expires. */
  #scheduleSweep(): void {
    const left = this.#exchange.expiry - this.#now() + 1;
    if (!Number.isFinite(left)) return;
    const at = this.#timeline.now + Math.max(1, left);
    if (this.#sweep !== null && this.#sweep.at <= at) return;
    this.#sweep?.scheduled.cancel();
    const scheduled = this.#timeline.at(at, () => {
      this.#sweep = null;
      this.#exchange.sweep(this.#now());
      this.#scheduleSweep();
    });
    this.#sweep = { at, scheduled };
  }

  #dropIdleLanes(): void {
    for (const [lane, at] of this.#lastAt) if (at <= this.#timeline.now) this.#lastAt.delete(lane);
  }
}
