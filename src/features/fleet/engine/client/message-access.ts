/**
 * The low-level access to messages that the public methods `describe`, `find`, `stream`, `callback`
 * and `approve` need. An open flow, the router of a cluster and a client in another process each
 * provide it, and `message-methods.ts` builds the same methods on all three.
 */
import type { Json } from '../../../../core/kernel/index.ts';
import type { MessageMetadata } from '../../../../core/structures/message-metadata.ts';
import type { ApprovalRequest } from '../approvals/approval-store.ts';
import type { ApprovalDecision, Attributes, MessageWait, StoredError } from '../core/index.ts';
import type { ThreadQuery, ThreadSlice } from '../storage/thread-queries.ts';

export type MessagePhase =
  | 'delayed'
  | 'queued'
  | 'running'
  | 'waiting'
  | 'completed'
  | 'failed'
  | 'cancelled';

/**
 * The state of one message at one agent, called a part of the message. It can be serialized as
 * JSON.
 */
export interface MessagePart extends MessageMetadata {
  readonly id: string;
  readonly agent: string;
  /** Null for a finished message of which only the result is kept. */
  readonly type: string | null;
  readonly state: MessagePhase;
  /** Whether the agent can be called with the message's contract. */
  readonly isOffered: boolean;
  readonly waitsFor: readonly MessageWait[];
  /**
   * False if this record only points to another partition, which handles the message and has the
   * details.
   */
  readonly isComplete: boolean;
  /** The partition that has its stream and its waits. */
  readonly partition?: number | undefined;
  /** The id that the sender chose. */
  readonly name?: string | undefined;
  /** The `userKey` of the message's end user. */
  readonly user?: string | undefined;
  /** The checksum of the message's data. */
  readonly checksum?: string | undefined;
  readonly status?: Json | undefined;
  /** The number of chunk batches in the stream that the handler writes. */
  readonly batches?: number | undefined;
  readonly error?: StoredError | undefined;
  /** Whether it is a retried dead letter that has not started again yet. */
  readonly isResuming?: boolean;
  /** Set for a chat's turn that has outlived its result, and so no longer holds its chosen id. */
  readonly isExpired?: boolean | undefined;
}

export interface PartAddress extends Pick<MessagePart, 'id' | 'agent' | 'partition'> {}

export interface StreamCursor extends PartAddress {
  /** The number of the last batch that the reader has. */
  readonly after: number;
}

/**
 * The JSON texts of the batches that follow a cursor. Empty if there are none and the agent has
 * finished the message.
 */
export type StreamPage = readonly string[];

export interface AttributeQuery {
  readonly name: string;
  readonly value: Attributes[string];
  /** A position that an earlier search has returned, or empty. */
  readonly after: string;
  readonly limit: number;
}

export interface MessageAccess {
  /**
   * The parts of the message with this id or chosen id. Empty if the message is unknown, or is not
   * of `user`, a `userKey`. Without a user, rejects with the code `ambiguous` if several messages
   * have that chosen id. With `isLatest`, a derived id stands for the user's last message with its
   * chosen id (see `reused-ids.ts`).
   */
  parts(id: string, user?: string, isLatest?: boolean): Promise<readonly MessagePart[]>;
  /** See `IdLookup`. It is present in the fleet's own process. */
  byName?(
    name: string,
    scope: string | undefined,
    owner: string | undefined,
  ): Promise<readonly MessagePart[]>;
  /**
   * Searches the attribute index. Returns index positions in the form
   * `<inverted time>/<id>/<agent>`, in ascending order, which is newest first.
   */
  search(query: AttributeQuery): Promise<readonly string[]>;
  /** Reads the threads of a chat. Returns the JSON text of the answer from the offset `from`. */
  threads(query: ThreadQuery, from: number): Promise<ThreadSlice>;
  /** Waits for the next batches of a stream. Resolves with null if `stop` is stopped first. */
  read(cursor: StreamCursor, stop: StopToken): Promise<StreamPage | null>;
  /**
   * Delivers a signal, but only if a handler already waits for it. `data` is the result of
   * `encodeValue`, and `key` is an idempotency key. The ledger names `person` as its sender.
   */
  deliver(
    to: PartAddress,
    name: string,
    data: Json,
    key: string,
    person?: string,
  ): Promise<boolean>;
  /** The waiting approval request with this id, or all of them if `id` is null. */
  approvals(id: string | null): Promise<readonly ApprovalRequest[]>;
  decide(decision: ApprovalDecision, correlation: string): Promise<unknown>;
}

/**
 * Limits lookups to the messages of a user, a `userKey`. It also checks the answers, whichever
 * source gave them.
 */
export function limitToUser(access: MessageAccess, user: string | undefined): MessageAccess {
  if (user === undefined) return access;
  return {
    ...access,
    async parts(id) {
      const parts = await access.parts(id, user);
      return parts.some((part) => part.user === user) ? parts : [];
    },
  };
}

/**
 * The methods that need only one request and one reply when they are called from another process.
 */
export type SingleRequest = Exclude<keyof MessageAccess, 'read' | 'byName'>;

/**
 * A call from another process. A `read` is a long poll, and `poll` is its id. `replaces` names an
 * earlier poll: the new poll takes over its cursors, and the earlier one ends at once.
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

/**
 * Ends the waits of many reads at once. It replaces an `AbortSignal`, which takes quadratic time
 * with thousands of listeners.
 */
export class StopToken {
  isStopped = false;
  readonly #waiters = new Set<() => void>();

  /**
   * Waits until `stop` is called or the data source has news. The source signals that by calling
   * the functions in `wakeUps`, to which this method adds one.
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
