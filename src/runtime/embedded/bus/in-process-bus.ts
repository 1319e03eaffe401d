/**
 * The message bus within one process. It drives an `Exchange`, which routes and queues messages,
 * and delivers in a later turn of the event loop, so a receiver is never re-entered. Messages for
 * an address without a receiver are queued. A message that expires or finds its queue full is
 * reported to `onUndelivered`.
 */
import type { Millis } from '../../../core/kernel/index.ts';
import type { Bus, Membership } from '../../../core/ports/index.ts';
import { Exchange, type ExchangeOptions, PRESSURED_ABOVE } from '../../../core/protocol/index.ts';

const SWEEP_MS = 1000; // how often queued messages are checked for expiry

export interface BusOptions extends Omit<ExchangeOptions, 'onReady'> {
  /** The clock that senders use to timestamp their messages. */
  readonly now: () => Millis;
}

export function inProcessBus(options: BusOptions): Bus & Membership {
  const exchange = new Exchange({ ...options, onReady: () => void setImmediate(turn) });
  let sweeping = false;

  const sweepLater = (): void => {
    sweeping = true;
    // Unreferenced: a caller that awaits a reply is responsible for keeping the process alive.
    setTimeout(sweep, SWEEP_MS).unref();
  };
  const sweep = (): void => {
    sweeping = false;
    const now = options.now();
    if (exchange.expiry < now) exchange.sweep(now);
    if (exchange.waiting > 0) sweepLater();
  };
  const turn = (): void => {
    exchange.deliver(options.now());
    if (exchange.waiting > 0 && !sweeping) sweepLater();
  };

  return {
    send(envelope) {
      exchange.send(envelope);
      // No receiver can take the message now.
      if (!sweeping && !exchange.ready && exchange.waiting > 0) sweepLater();
    },
    pressured: (audience) => exchange.depth(audience) > PRESSURED_ABOVE,
    attach: (address, receive) => exchange.attach(address, receive),
    detach: (address) => exchange.detach(address),
    resume: (address) => exchange.resume(address),
    join: (address, to) => exchange.join(address, to),
    leave: (address, from) => exchange.leave(address, from),
  };
}
