/** What the parts of a clustered fleet see of the cluster: a link to it, and on a node also that node's leases. */
import type { HostBackend } from '../../../platform/host-backend.ts';
import type { HostCommands } from '../../../platform/host-commands.ts';
import type { NatsPlace } from '../../../core/ports/index.ts';
import type { StoreCipher } from '../../../runtime/embedded/crypto/store-cipher.ts';
import type { ControlAnswer, ControlRequest } from '../../../runtime/embedded/index.ts';
import type { Database } from '../../../runtime/postgres/index.ts';
import type { ClusterEvent, Labels } from './options.ts';
import type { SecurityOptions } from './security/options.ts';

/** How a process reaches a cluster. Both values may hold passwords. */
export interface ClusterAddress {
  readonly store: string;
  readonly nats?: string | NatsPlace | undefined;
  readonly security?: SecurityOptions | undefined;
}

/** What is stored when a fleet is created in the database. */
export interface FleetSettings {
  readonly name: string;
  /** Random. It keeps fleets of the same name in different databases apart on one NATS server. */
  readonly id: string;
  /** Without those that were added for a new placement: see `partitionCount`. */
  readonly partitions: number;
  readonly leaseMs: number;
}

/** A row of the roster. A node that stopped cleanly has none. */
export interface NodeInfo {
  readonly name: string;
  /** Random for each start of the node. */
  readonly session: string;
  /** `dead`: its lease has expired. */
  readonly state: 'up' | 'draining' | 'dead';
  readonly labels: Labels;
  /** From its certificate, if that has one. */
  readonly spiffeId?: string;
  readonly machine: string;
  readonly home: string;
  readonly pid: number;
  /** `none`: it was started without NATS. `down`: it has been disconnected for a lease period. */
  readonly nats: 'none' | 'up' | 'down';
  /** Present while it runs a sector coordinator of the mesh. */
  readonly isSector?: true;
  /** Absent on a node of Skein 0.2.0. */
  readonly seesAddedPartitions?: true;
  /** Milliseconds since the epoch, on the database's clock. */
  readonly startedAt: number;
  readonly expiresAt: number;
  /** The logical hosts that it is willing to hold. */
  readonly accepts: readonly string[];
  /** Why it does not hold the others, by host. */
  readonly refuses: Readonly<Record<string, string>>;
}

/** A logical host, such as the partition `support/3`, and the live node that has its lease. */
export interface HostOwner {
  readonly host: string;
  readonly node: string | null;
}

export type AskTarget = { readonly node: string } | { readonly host: string };

export interface AskOptions {
  /** Default: three lease periods, and at least 30 seconds. May be `Infinity`. */
  readonly timeoutMs?: number;
  readonly signal?: AbortSignal;
}

/** A connection to a cluster. A node is one; the CLI and `connectFleet` have one without leases. */
export interface ClusterLink {
  readonly database: Database;
  readonly fleet: FleetSettings;
  /** The roster as it is now, by name, including dead nodes. */
  nodes(): Promise<readonly NodeInfo[]>;
  /** For stored data; null if the fleet is not encrypted. Throws with the code `key-missing` or `key-wrong`. */
  cipher(): Promise<StoreCipher | null>;
  /** Every logical host of the fleet, with its present owner. */
  owners(): Promise<readonly HostOwner[]>;
  /**
   * Runs a command of a node (see `serve`) or of a logical host. The request may run more than once. Requests and answers are JSON of
   * up to 16 MiB, also when the target is local. A command that throws answers `ok: false`. For a host, it waits out a takeover.
   *
   * @throws SkeinError with the code `unreachable` if the node is dead or unknown, or nothing answers in time; `ClosedError` once the
   * link is closed; the reason of `signal`.
   */
  ask(target: AskTarget, request: ControlRequest, options?: AskOptions): Promise<ControlAnswer>;
  close(): Promise<void>;
}

export interface ClusterNode extends Omit<ClusterLink, 'close'> {
  readonly name: string;
  readonly session: string;
  readonly home: string;
  readonly labels: Labels;
  /** The one connection that renews the lease, which commits cannot hold up. Only for short queries. */
  readonly heartbeatDatabase: Database;
  /** False from shortly before the lease can have expired until it is renewed. Reads a monotonic clock, so it is right after a pause. */
  readonly hasLease: boolean;
  /** The roster and the owners as of the last renewal. */
  readonly view: ClusterView;
  /** Adds commands for `ask({ node })`. Returns the function that removes them. */
  serve(commands: HostCommands): () => void;
  /** Offers to hold these logical hosts. Resolves once those that are free and fall to this node have been opened. */
  hold(hosts: readonly LeasedHost[]): Promise<void>;
  /** Calls `listener` after each renewal of the lease. Returns the function that stops it. */
  onRenewed(listener: (view: ClusterView) => void): () => void;
  /** Whether this node has the host open, so that `ask` reaches it without NATS. */
  holds(host: string): boolean;
  /** Adds to `/readyz` and `/metrics`. */
  monitor(source: NodeMonitor): void;
  /** Writes a line to the node's log. */
  report(level: ClusterEvent['level'], detail: string): void;
}

export interface ClusterView {
  readonly nodes: readonly NodeInfo[];
  readonly owners: readonly HostOwner[];
  /** When it was read, on the database's clock. */
  readonly now: number;
}

export interface NodeMonitor {
  /** Why the node is not ready. */
  notReady?(): readonly string[];
  /** Why it is degraded. */
  degraded?(): readonly string[];
  /** `labels` is empty, or in braces as Prometheus writes it. */
  metrics?(): readonly { readonly metric: string; readonly labels: string; readonly value: number }[];
}

/** A logical host that one node at a time has open. */
export interface LeasedHost {
  /** `partitionHost(fleet, n)` for a partition. */
  readonly name: string;
  /** Only a node with all of these labels holds it. */
  readonly labels?: Labels;
  /**
   * Called each time this node gets the lease. An error with the code `busy` is retried. After any other, the node reports it and
   * leaves the host to other nodes: throw one if this code cannot load what is stored.
   */
  open(lease: HostLease): Promise<HeldHost>;
}

export interface HostLease {
  /** For `openFlowWith`. It checks the lease when it opens the store, and serves the host's commands to `ask({ host })`. */
  readonly backend: HostBackend;
  /** Aborted when the lease is lost, and after the host has closed. */
  readonly lost: AbortSignal;
  /** Whether another process had the lease and did not release it. If not, no crash has interrupted the host's handlers. */
  readonly wasAbandoned: boolean;
  /** Whether the previous holder ended inside `isolate`. Only then may its end count against a message of this host. */
  readonly wasIsolating: boolean;
  /** Runs the handler of a message that is suspected of killing the process. The node runs one at a time over all its hosts. */
  isolate<T>(run: () => Promise<T>): Promise<T>;
  /** Whether the lease holds at this instant. After a pause of the process, other timers may run before the one that aborts `lost`. */
  isHeld(): boolean;
  /** Call it if the host has stopped by itself. The node closes it, and it is opened again here or elsewhere. */
  failed(error: Error): void;
}

export interface HeldHost {
  /** Stops starting work, waits for what is running, and closes. */
  drain(options: { readonly timeoutMs: number }): Promise<{ readonly unfinished: number }>;
  /** May be called during `drain`, and more than once. */
  close(): Promise<void>;
}

/** What a `start...(node)` function returns. Plug-ins are closed in reverse order, after the node's hosts. */
export interface NodePlugin {
  close(): void | Promise<void>;
}

/** Authenticates and encrypts what crosses NATS. A sealed message may be delivered more than once. */
export interface MessageSeal {
  /** `context` names the direction and the request. Both sides compute it, so it can be associated data. */
  seal(message: Uint8Array, context: string): Uint8Array | Promise<Uint8Array>;
  /** Throws to refuse the message. The sender of a request gets the error's text. */
  open(sealed: Uint8Array, context: string): Uint8Array | Promise<Uint8Array>;
}
