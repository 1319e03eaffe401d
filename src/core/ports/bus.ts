/**
 * The port for messaging between hosts, with group membership and the connection settings of the
 * NATS implementation.
 */
import type { Envelope, Receive } from '../protocol/index.ts';

/**
 * Delivers envelopes between the hosts of one realm (a namespace of hosts). Delivery is at least
 * once, and ordered for each combination of sender, receiver and priority.
 */
export interface Bus {
  /**
   * True while the bus itself is down. Durable messages then wait for it to recover without using
   * up delivery attempts.
   */
  readonly isAway?: boolean;
  /**
   * Never fails and never blocks. Use `pressured` to detect that messages for a receiver are piling
   * up.
   */
  send(envelope: Envelope): void;
  /**
   * Backpressure signal: true while more than 1,024 messages are queued for this audience. Callers
   * should pause bulk work.
   */
  pressured(audience: string): boolean;
  /** Registers the one receiver of an address, which names a host, a group or a topic. */
  attach(address: string, receive: Receive): void;
  detach(address: string): void;
  /** Resumes delivery after the receiver at this address has freed space in its inbox. */
  resume(address: string): void;
}

/**
 * Subscriptions to addresses with many receivers. A member is an attached address, and its receiver
 * gets the messages.
 */
export interface Membership {
  /**
   * Subscribes `address` to a group (every member gets each message), a topic or one bucket of a
   * topic, or a pool (one member gets each message). Joining again has no effect.
   */
  join(address: string, to: string): void;
  leave(address: string, from: string): void;
}

/** How to connect to the NATS servers that link hosts on several machines. */
export interface NatsPlace {
  /**
   * `nats://10.0.0.5:4222` or `tls://…`, comma-separated for a cluster. A token or `user:password`
   * may precede an @.
   */
  readonly servers: string;
  readonly token?: string;
  readonly user?: string;
  readonly password?: string;
  /**
   * The path of a `.creds` file, with a user's JWT and seed. It is read again for each
   * reconnection.
   */
  readonly creds?: string;
  /** The path of a file with a user's NKey seed (`SU…`). It is read again for each reconnection. */
  readonly nkey?: string;
  /** Paths of PEM files. Without `ca`, the system's certificate authorities are used. */
  readonly tls?: {
    readonly ca?: string;
    readonly certificate?: string;
    readonly key?: string;
    /** Default: `TLSv1.2`. */
    readonly minVersion?: 'TLSv1.2' | 'TLSv1.3';
  };
  /** Replicas of the coordination store, set by the first host of a realm. Default: 1. */
  readonly copies?: 1 | 3 | 5;
}
