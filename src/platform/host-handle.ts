/** The handle that `openHost` returns. */
import type { host } from '../core/contracts/index.ts';
import type { Alert } from '../core/governance/index.ts';
import type { Acknowledge, Delivered } from '../core/host/index.ts';
import type { Json } from '../core/kernel/index.ts';
import type {
  Bus,
  Directory,
  LocalRequest,
  Membership,
  QueryAnswer,
  QueryRequest,
  RecordQuery,
  Register,
  StoredRecord,
} from '../core/ports/index.ts';
import type { Contract, Envelope, EnvelopeFields } from '../core/protocol/index.ts';
import type { ErasableStore } from '../runtime/embedded/store/erasable.ts';
import type { Member } from './membership.ts';

/** A running host. */
export interface OpenHost {
  /** `host:<realm>/<id>`: the audience of messages for this host. */
  readonly address: string;
  /**
   * Sends a message to an actor of this host. `spoken` overrides the message's headers. Resolves
   * with the actor's reply once the message is durably handled. Retries while the host is
   * overloaded or reloading, and rejects with the reason if the message is rejected.
   */
  say<T>(contract: Contract<T>, data: T, spoken?: Partial<EnvelopeFields<T>>): Promise<Json>;
  /**
   * Offers a complete envelope once, without retries. `acknowledge` is called when it is durably
   * handled or rejected.
   */
  deliver(envelope: Envelope, acknowledge?: Acknowledge): Delivered;
  /**
   * Queries an actor. The answer is returned only once the state that it is based on is durable.
   * The built-in actor named `host` reports on the host itself. Rejects if the host has failed.
   */
  ask(actor: string, question: unknown): Promise<unknown>;
  /** Searches committed records. The first call builds the index. */
  find(request: QueryRequest): Promise<QueryAnswer>;
  /**
   * Reads durable records from one of an actor's tables, by key or key range. This includes cold
   * tables, which are kept only on disk. Rejects if the query is invalid or the host is closed.
   */
  read(actor: string, query: RecordQuery): Promise<readonly StoredRecord[]>;
  /** The message bus that this host is attached to. */
  readonly bus: Bus & Membership;
  /** The coordination store of the realm, or `null` for a host without peers. */
  readonly register: Register | null;
  /** Maps each agent to the host that owns it, or `null` for a host without peers. */
  readonly directory: Directory | null;
  /**
   * Routes an agent's messages to this host. If another host owns the agent, pass the result of
   * `release` on that host as `left`.
   */
  adopt(agent: string, left?: Left): Promise<void>;
  /**
   * Stops accepting an agent's messages, which then wait for the host that adopts it. Actors hand
   * over their own state separately.
   */
  release(agent: string): Promise<Left>;
  /** The alerts that are firing now. */
  readonly alerts: readonly Alert[];
  /**
   * @internal Passes requests of running activities to their actor, and resolves once they are
   *   durably handled.
   */
  readonly submit?: (actor: string, requests: readonly LocalRequest[]) => Promise<unknown>;
  /** @internal Gives access to the host's store for erasing a user's data. */
  readonly erasable?: () => Promise<ErasableStore>;
  /** @internal Raises the alert for a failing store. */
  readonly reportStorageFailure?: (error: Error) => void;
  /** This host's membership of the realm, or `null` for a host without peers. */
  readonly member: Member | null;
  /** Stops the host and closes its store. */
  close(): Promise<void>;
}

/**
 * The result of `release`, to pass to `adopt`. It is plain data, so it can be sent to another
 * process.
 */
export interface Left {
  readonly agent: string;
  /**
   * The version of the agent's entry in the agent directory when it was released. It grows with
   * each move.
   */
  readonly epoch: number;
  /** The messages that the agent has handled, so that the new host can deduplicate them. */
  readonly handled: readonly host.Handled[];
}
