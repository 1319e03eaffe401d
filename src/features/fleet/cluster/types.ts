/**
 * The interfaces through which the parts of a clustered fleet use the cluster. A cluster is a set
 * of nodes (processes) that share a PostgreSQL database. The roster is its table of nodes. A
 * logical host, usually a partition of the fleet, is open on the one node that has its lease.
 */
import type { HostBackend } from '../../../platform/host-backend.ts';
import type { HostCommands } from '../../../platform/host-commands.ts';
import type { NatsPlace } from '../../../core/ports/index.ts';
import type { StoreCipher } from '../../../runtime/embedded/crypto/store-cipher.ts';
import type { ControlAnswer, ControlRequest } from '../../../runtime/embedded/index.ts';
import type { Database } from '../../../runtime/postgres/index.ts';
import type { ClusterEvent, Labels } from './options.ts';
import type { SecurityOptions } from './security/options.ts';

/**
 * How a process reaches a cluster. `store` (the PostgreSQL URL) and `nats` may contain passwords.
 */
export interface ClusterAddress {
  readonly store: string;
  readonly nats?: string | NatsPlace | undefined;
  readonly security?: SecurityOptions | undefined;
}

/** What is stored when a fleet is created in the database. */
export interface FleetSettings {
  readonly name: string;
  /**
   * A random id. It separates fleets of the same name that use different databases but one NATS
   * server.
   */
  readonly id: string;
  /**
   * The initial number of partitions. More are added later if an agent gets a new `placement`
   * (required node labels); those are not counted here.
   */
  readonly partitions: number;
  readonly leaseMs: number;
}

/** A row of the roster. A node that stopped cleanly has none. */
export interface NodeInfo {
  readonly name: string;
  /** A random id for this process lifetime of the node. */
  readonly session: string;
  /** A node is `dead` once its lease has expired. */
  readonly state: 'up' | 'draining' | 'dead';
  readonly labels: Labels;
  /** The SPIFFE id in its certificate, if there is one. */
  readonly spiffeId?: string;
  readonly machine: string;
  readonly home: string;
  readonly pid: number;
  /**
   * `none` if it was started without NATS, and `down` if it has been disconnected for half a lease
   * period.
   */
  readonly nats: 'none' | 'up' | 'down';
  /**
   * Present while it runs a sector coordinator, the part of the mesh that manages the node's
   * members.
   */
  readonly isSector?: true;
  /** The format of its release's data and messages (see `format.ts`). */
  readonly format: number;
  /**
   * The run of PostgreSQL on which it has found all of its commits. Absent until its first renewal,
   * like `renewedAt`.
   */
  readonly server?: string;
  /** When it last renewed its lease, on its own clock. It grows with every renewal. */
  readonly renewedAt?: number;
  /** Milliseconds since the epoch, on the database's clock. */
  readonly startedAt: number;
  readonly expiresAt: number;
  /** The logical hosts that it is willing to own. */
  readonly accepts: readonly string[];
  /** Why it refuses the other hosts, by host. */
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
  /** Gives up instead of repeating the request, so that an answer is known to be the first. */
  readonly isOnce?: boolean;
}

/**
 * A connection to a cluster. A node is one (see `ClusterNode`). The CLI and `connectFleet` use a
 * plain link, which takes no leases.
 */
export interface ClusterLink {
  readonly database: Database;
  readonly fleet: FleetSettings;
  /** Reads the current roster, sorted by name and including dead nodes. */
  nodes(): Promise<readonly NodeInfo[]>;
  /**
   * The cipher for stored data, or null if the fleet is not encrypted. Throws with the code
   * `key-missing` or `key-wrong`.
   */
  cipher(): Promise<StoreCipher | null>;
  /** Every logical host of the fleet, with its present owner. */
  owners(): Promise<readonly HostOwner[]>;
  /**
   * Runs a command of a node (see `serve`) or of a logical host. The request may run more than
   * once. Requests and answers are JSON of up to 16 MiB, also when the target is local. A command
   * that throws answers `ok: false`. If a target host is moving to another node, the request waits
   * for the new owner.
   *
   * @throws SkeinError with the code `unreachable` if the node is dead or unknown, or nothing
   *   answers in time; `ClosedError` once the link is closed; the reason of `signal`.
   */
  ask(target: AskTarget, request: ControlRequest, options?: AskOptions): Promise<ControlAnswer>;
  close(): Promise<void>;
}

export interface ClusterNode extends Omit<ClusterLink, 'close'> {
  readonly name: string;
  readonly session: string;
  readonly home: string;
  readonly labels: Labels;
  /**
   * The dedicated connection that renews the lease, so that commits cannot delay it. Use it only
   * for short queries.
   */
  readonly heartbeatDatabase: Database;
  /**
   * False from shortly before the lease can expire until it is renewed. It reads a monotonic clock,
   * so it is correct right after a process pause.
   */
  readonly hasLease: boolean;
  /** The roster and the owners as of the last renewal. */
  readonly view: ClusterView;
  /** Adds commands for `ask({ node })`. Returns the function that removes them. */
  serve(commands: HostCommands): () => void;
  /**
   * Offers to own these logical hosts. Resolves once those that are free and assigned to this node
   * have been opened.
   */
  hold(hosts: readonly LeasedHost[]): Promise<void>;
  /** Calls `listener` after each renewal of the lease. Returns the function that stops it. */
  onRenewed(listener: (view: ClusterView) => void): () => void;
  /** Whether this node has the host open, so that `ask` reaches it in this process. */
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
  /** Extra metrics. `labels` is empty, or a label set in braces as Prometheus writes it. */
  metrics?(): readonly {
    readonly metric: string;
    readonly labels: string;
    readonly value: number;
  }[];
}

/** A logical host that one node at a time has open. */
export interface LeasedHost {
  /** For a partition: `<fleet>` or `<fleet>/<number>`. */
  readonly name: string;
  /** Only a node with all of these labels may own it. */
  readonly labels?: Labels;
  /**
   * Opens the host. Called each time this node gets the lease.
   *
   * An error with the code `busy` is retried. After any other error the node reports it and leaves
   * the host to other nodes. Throw such an error if this version of the code cannot load the stored
   * data.
   */
  open(lease: HostLease): Promise<HeldHost>;
}

export interface HostLease {
  /**
   * The storage to open the host with. It checks the lease when it opens the store, and serves the
   * host's commands to `ask({ host })`.
   */
  readonly backend: HostBackend;
  /** Aborted when the lease is lost, and after the host has closed. */
  readonly lost: AbortSignal;
  /**
   * Whether another process had the lease and did not release it. If false, no crash has
   * interrupted the host's handlers.
   */
  readonly wasAbandoned: boolean;
  /**
   * Whether the previous owner died inside `isolate`. Only then can the crash be blamed on a
   * message of this host.
   */
  readonly wasIsolating: boolean;
  /**
   * Runs the handler of a message that is suspected of killing the process. The node runs such
   * handlers for only one of its hosts at a time.
   */
  isolate<T>(run: () => Promise<T>): Promise<T>;
  /**
   * Whether the lease is valid at this instant. After a process pause, other timers may fire before
   * the one that aborts `lost`.
   */
  isHeld(): boolean;
  /**
   * Call it if the host has stopped by itself. The node closes it, and it is opened again here or
   * elsewhere.
   */
  failed(error: Error): void;
}

export interface HeldHost {
  /** Stops starting work, waits for what is running, and closes. */
  drain(options: { readonly timeoutMs: number }): Promise<{ readonly unfinished: number }>;
  /** May be called during `drain`, and more than once. */
  close(): Promise<void>;
}

/**
 * A service that runs on a node, as returned by `startControl`, `startMemory` and the like.
 * Plug-ins are closed in reverse order, after the node's hosts.
 */
export interface NodePlugin {
  close(): void | Promise<void>;
}

/**
 * Encrypts and authenticates ("seals") the messages that cross NATS. A message may be delivered
 * more than once.
 */
export interface MessageSeal {
  /**
   * `context` identifies the direction and the request. Both sides compute it, so it can serve as
   * associated data.
   */
  seal(message: Uint8Array, context: string): Uint8Array | Promise<Uint8Array>;
  /** Decrypts a message, or throws to reject it. The sender of a request gets the error's text. */
  open(sealed: Uint8Array, context: string): Uint8Array | Promise<Uint8Array>;
}
