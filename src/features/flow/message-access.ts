/**
 * The low-level access to messages that the public methods `describe`, `find`, `stream`, `callback` and `approve` need. An open
 * flow, the router of a cluster and a client in another process each provide it, and `message-methods.ts` builds the same methods
 * on all three.
 */
import type { Json } from '../../core/kernel/index.ts';
import type { ApprovalRequest } from './approval-store.ts';
import type { ApprovalDecision, Attributes, MessageWait, StoredError } from './core/index.ts';

export type MessagePhase = 'delayed' | 'queued' | 'running' | 'waiting' | 'completed' | 'failed' | 'cancelled';

/**
 * The state of one message at one agent. It can be serialized as JSON. `name` is the id that the sender chose, and `checksum` is
 * that of the data. `batches` counts the batches of chunks in the stream that the handler writes. `isOffered` says that the agent
 * can be called with this contract, and `isResuming` that a retried dead letter has not started again yet.
 */
export interface MessagePart {
  readonly id: string;
  readonly agent: string;
  /** Null for a finished message of which only the result is kept. */
  readonly type: string | null;
  readonly state: MessagePhase;
  readonly isOffered: boolean;
  readonly waitsFor: readonly MessageWait[];
  /** False if this record only points to another partition, which handles the message and has the details. */
  readonly isComplete: boolean;
  /** The partition that has its stream and its waits. */
  readonly partition?: number | undefined;
  readonly name?: string | undefined;
  readonly checksum?: string | undefined;
  readonly attributes?: Attributes | undefined;
  readonly status?: Json | undefined;
  readonly batches?: number | undefined;
  readonly error?: StoredError | undefined;
  readonly isResuming?: boolean;
}

export interface PartAddress extends Pick<MessagePart, 'id' | 'agent' | 'partition'> {}

export interface StreamCursor extends PartAddress {
  /** The number of the last batch that the reader has. */
  readonly after: number;
}

/** The JSON texts of the batches that follow a cursor. Empty if there are none and the agent has finished the message. */
export type StreamPage = readonly string[];

export interface AttributeQuery {
  readonly name: string;
  readonly value: Attributes[string];
  /** A position that an earlier search has returned, or empty. */
  readonly after: string;
  readonly limit: number;
}

export interface MessageAccess {
  /** The parts of the message with this id or chosen id. Empty if the message is unknown. */
  parts(id: string): Promise<readonly MessagePart[]>;
  /**
   * Searches the attribute index. Returns index positions in the form `<inverted time>/<id>/<agent>`, in ascending order, which
   * is newest first.
   */
  search(query: AttributeQuery): Promise<readonly string[]>;
  /** Waits for the next batches of a stream. Resolves with null if `stop` is stopped first. */
  read(cursor: StreamCursor, stop: StopToken): Promise<StreamPage | null>;
  /**
   * Delivers a signal, but only if a handler already waits for it. `data` is the result of `encodeValue`, and `key` is an
   * idempotency key.
   */
  deliver(to: PartAddress, name: string, data: Json, key: string): Promise<boolean>;
  /** The waiting approval request with this id, or all of them if `id` is null. */
  approvals(id: string | null): Promise<readonly ApprovalRequest[]>;
  decide(decision: ApprovalDecision, correlation: string): Promise<unknown>;
}

/** The methods that need only one request and one reply when they are called from another process. */
export type SingleRequest = Exclude<keyof MessageAccess, 'read'>;

/**
 * A call from another process. A `read` is a long poll with the id `poll`. `replaces` is the id of an earlier poll whose cursors
 * this poll takes over, so that the earlier poll ends at once.
 */
export type AccessRequest = { readonly op: 'message' } & (
  | { readonly method: SingleRequest; readonly args: readonly unknown[] }
  | {
      readonly method: 'read';
      readonly poll: string;
      readonly cursors: readonly StreamCursor[];
      readonly replaces?: string | undefined;
    }
);

/** Ends the waits of many reads at once. It replaces an `AbortSignal`, which takes quadratic time with thousands of listeners. */
export class StopToken {
  isStopped = false;
  readonly #waiters = new Set<() => void>();

  /**
   * Adds a wake-up function to the set `wakeUps`, through which the caller's data source can end the wait. Resolves when that
   * function is called, or on `stop`.
   */
  wait(wakeUps: Set<() => void>): Promise<void> {
    return new Promise((resolve) => {
      const wake = (): void => {
        wakeUps.delete(wake);
        this.#waiters.delete(wake);
        resolve();
      };
      if (this.isStopped) return resolve();
      wakeUps.add(wake);
      this.#waiters.add(wake);
    });
  }

  readonly stop = (): void => {
    this.isStopped = true;
    for (const wake of this.#waiters) wake();
  };
}
