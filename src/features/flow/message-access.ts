/**
 * What `describe`, `find`, `stream`, `callback` and `approve` need of a flow. An open flow, the router of a cluster and a client in
 * another process each provide it, and `message-methods.ts` builds the same methods on all three.
 */
import type { Json } from '../../core/kernel/index.ts';
import type { ApprovalRequest } from './approval-store.ts';
import type { ApprovalDecision, Attributes, MessageWait, StoredError } from './core/index.ts';

export type MessagePhase = 'delayed' | 'queued' | 'running' | 'waiting' | 'completed' | 'failed' | 'cancelled';

/** One message at one agent. It is JSON. */
export interface MessagePart {
  readonly id: string;
  readonly agent: string;
  /** Null for a finished message of which only the result is kept. */
  readonly type: string | null;
  readonly state: MessagePhase;
  readonly isOffered: boolean;
  readonly waitsFor: readonly MessageWait[];
  /** False if it only points to the partition that handles the message. */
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

/** The JSON texts of the batches that follow a cursor. Empty if none does and the item is not open. */
export type StreamPage = readonly string[];

export interface AttributeQuery {
  readonly name: string;
  readonly value: Attributes[string];
  /** A position that an earlier search has returned, or empty. */
  readonly after: string;
  readonly limit: number;
}

export interface MessageAccess {
  /** Of the message with this id or chosen id. Empty if it is unknown. */
  parts(id: string): Promise<readonly MessagePart[]>;
  /** Positions in the form `<age>/<id>/<agent>`, in ascending order. */
  search(query: AttributeQuery): Promise<readonly string[]>;
  /** Null if it was stopped first. */
  read(cursor: StreamCursor, stop: Stop): Promise<StreamPage | null>;
  /** Delivers a signal only to a wait that has begun. `data` is the result of `encodeValue`, and `key` makes a repeat harmless. */
  deliver(to: PartAddress, name: string, data: Json, key: string): Promise<boolean>;
  /** The request with this id, or all. */
  approvals(id: string | null): Promise<readonly ApprovalRequest[]>;
  decide(decision: ApprovalDecision, correlation: string): Promise<unknown>;
}

/** The methods that take one request each when they are called in another process. */
export type SingleRequest = Exclude<keyof MessageAccess, 'read'>;

/** `replaces`: a poll that ends at once, because this one has taken over its cursors. */
export type AccessRequest = { readonly op: 'message' } & (
  | { readonly method: SingleRequest; readonly args: readonly unknown[] }
  | {
      readonly method: 'read';
      readonly poll: string;
      readonly cursors: readonly StreamCursor[];
      readonly replaces?: string | undefined;
    }
);

/** Ends the waits of many reads at once. An `AbortSignal` takes quadratic time for a thousand listeners. */
export class Stop {
  isStopped = false;
  readonly #waiters = new Set<() => void>();

  /** Resolves when it is stopped, or when the function that it adds to `others` is called. */
  wait(others: Set<() => void>): Promise<void> {
    return new Promise((resolve) => {
      const wake = (): void => {
        others.delete(wake);
        this.#waiters.delete(wake);
        resolve();
      };
      if (this.isStopped) return resolve();
      others.add(wake);
      this.#waiters.add(wake);
    });
  }

  readonly stop = (): void => {
    this.isStopped = true;
    for (const wake of this.#waiters) wake();
  };
}
