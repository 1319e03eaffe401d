/** What a fleet's handlers need from its memory. */
import type { memory } from '../../../core/contracts/index.ts';

/** On whose behalf a fleet uses its memory or another fleet. */
export interface Caller {
  /** `agent:<fleet>/<agent>` */
  readonly agent: string;
  /** The `user` of the message. */
  readonly userKey?: string | undefined;
  readonly correlation: string;
  /** The same for every attempt. */
  readonly idempotencyKey: string;
  readonly signal: AbortSignal;
  /** Selects among the results of a search by their `why`. */
  readonly accepts?: ((why: string) => boolean) | undefined;
}

/**
 * A stored request of `ctx.learn`. `user` is the hash of the id of the message's end user, by which
 * an erasure finds the request.
 */
export type PendingLearn = memory.LearnRequest & { readonly user?: string };

/** A result of a search. `confidence` is weighted by the caller's trust in its authors. */
export interface Match {
  readonly id: string;
  readonly confidence?: number;
}

/** An agent's finding on another agent's memory. `check` says how it found out. */
export interface Verification {
  readonly holds: boolean;
  readonly check: string;
}

/** A fleet's memory. An error is retried unless it is a `NonRetryableError`. */
export interface RecallStore {
  /** The best matches, best first. */
  search(request: memory.RecallRequest, caller: Caller): Promise<readonly Match[]>;
  /**
   * Returns an entry, or null once it is erased. It is synchronous, so that a replaying handler
   * reaches its next stored step without a pause.
   */
  read(id: string): memory.EngramRecord | null;
  /**
   * All entries of the caller's end user, also those that have ended. It may include others, and
   * checks no access.
   */
  userRecords(caller: Caller): Promise<readonly memory.EngramRecord[]>;
  /** For a replica in a cluster: fetches what other nodes have learned. */
  catchUp?(signal: AbortSignal): Promise<void>;
  /**
   * Stores an entry once per idempotency key, and returns its id. `since` is the time at which the
   * handler committed the request.
   */
  learn(
    request: memory.LearnRequest | Promise<memory.LearnRequest>,
    caller: Caller,
    since: number,
  ): Promise<string>;
  /**
   * Revises an entry, or erases it if `revision` is null. Returns false if the caller cannot see
   * such an entry.
   */
  change(id: string, revision: memory.Revision | null, caller: Caller): Promise<boolean>;
  verify(id: string, verification: Verification, caller: Caller): Promise<void>;
  /**
   * The store for one agent. It differs from this store if the agent runs in a region that has its
   * own database.
   */
  of?(agent: string): RecallStore;
  /** Keeps requests until they are learned, so that their text stays out of the fleet's history. */
  readonly pending: {
    /** `item` is `<agent>/<message id>` of the handler that is about to commit the request. */
    put(key: string, request: PendingLearn, item: string): Promise<void>;
    get(key: string): Promise<PendingLearn>;
    remove(key: string): Promise<void>;
  };
}
