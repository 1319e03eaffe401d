import type { Envelope, Receive } from '../protocol/index.ts';

/** Carries envelopes between the hosts of one realm: at least once, in order per sender, receiver and priority. */
export interface Bus {
  /** True while nobody can be reached, for a reason that is no receiver's: durable messages wait for its end, and no try is counted. */
  readonly isAway?: boolean;
  /** Never fails and never blocks. Above the peer's high water `pressured` answers true for it. */
  send(envelope: Envelope): void;
  /** True while more than 1,024 messages wait for this audience: stop feeding bulk work that fills it. */
  pressured(audience: string): boolean;
  /** `address` is a host, a group, or a topic; one receiver each. */
  attach(address: string, receive: Receive): void;
  detach(address: string): void;
  /** The receiver has room again. */
  resume(address: string): void;
}

/** Who hears what is said to many. A member is an attached address; its messages come to its one receiver. */
export interface Membership {
  /** `to` is a group (all members hear it), a topic or one bucket of it, or a pool (one member takes it). Twice is once. */
  join(address: string, to: string): void;
  leave(address: string, from: string): void;
}

/** How to connect to the NATS servers that link hosts on several machines. */
export interface NatsPlace {
  /** `nats://10.0.0.5:4222` or `tls://…`, comma-separated for a cluster. A token or `user:password` may precede an @. */
  readonly servers: string;
  readonly token?: string;
  readonly user?: string;
  readonly password?: string;
  /** The path of a `.creds` file, with a user's JWT and seed. It is read again for each reconnection. */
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
