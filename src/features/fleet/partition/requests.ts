/**
 * The requests that a partition of a clustered fleet answers, under the control command `partition`. Every request may run more
 * than once.
 */
import type { Json } from '../../../core/kernel/index.ts';
import type { Input } from '../../flow/client/input.ts';
import type { Advance, TransferBatch } from '../../flow/core/index.ts';
import type { OnBehalf, RetryOptions } from '../../flow/index.ts';
import type { AccessRequest } from '../../flow/client/message-access.ts';
import type { FlagChange, PositionChange } from '../core/index.ts';
import type { JobRequest } from '../users/jobs.ts';
import type { PartitionTask } from '../users/types.ts';
import type { WireError } from '../client/wire.ts';
import type { Charge } from '../../flow/core/limits/budgets.ts';

/** The size limit for the list in a request or an answer. A single larger element is sent alone. */
export const BATCH_CHARS_MAX = 500_000;

export interface SentInput extends Input {
  /** Set if its sender will ask for the result. */
  readonly isCall?: true;
}

export type PartitionRequest =
  | AccessRequest
  /**
   * Submits inputs. `via` lists the other partitions to which some inputs must be forwarded. The answer waits until they have
   * arrived there.
   */
  | { readonly op: 'send'; readonly inputs: readonly SentInput[]; readonly via: readonly number[] }
  /** Long-polls for results. It answers as soon as one of the messages has ended, or after a short timeout. */
  | { readonly op: 'results'; readonly ids: readonly string[] }
  | ({ readonly op: 'signal'; readonly id: string; readonly name: string; readonly data: Json; readonly key: string } & OnBehalf)
  | ({ readonly op: 'cancel'; readonly id: string; readonly key: string } & OnBehalf)
  | { readonly op: 'advance-canary'; readonly advance: Advance }
  | { readonly op: 'charge'; readonly charge: Charge; readonly key: string }
  | { readonly op: 'retry'; readonly letter: string; readonly key: string; readonly options?: RetryOptions | undefined }
  | { readonly op: 'ask'; readonly room: string; readonly question: unknown }
  | (JobRequest & { readonly op: 'user'; readonly task: PartitionTask })
  | { readonly op: 'state'; readonly owner: string }
  | { readonly op: 'status' | 'settled' | 'approvals' | 'flush-outputs' }
  | { readonly op: 'dead-letters'; readonly after?: string | undefined }
  | ({ readonly op: 'transfer'; readonly from: number } & TransferBatch)
  /**
   * Copies a blob to this partition. It precedes the `transfer` request (messages forwarded from another partition) that refers
   * to the blob.
   */
  | { readonly op: 'blob'; readonly value: Json }
  // The remaining requests go to the first partition, which stores the feature flags, the sources' positions, the log of the fleet's outputs and its
  // subscribers' cursors.
  | { readonly op: 'flag'; readonly change: FlagChange; readonly token: string }
  | { readonly op: 'positions'; readonly change: PositionChange }
  | { readonly op: 'outputs'; readonly after: number; readonly limit: number }
  | { readonly op: 'start'; readonly name: string; readonly from?: 'earliest' | 'latest' }
  | { readonly op: 'read'; readonly after: number; readonly wait: boolean }
  | { readonly op: 'acknowledge'; readonly name: string; readonly number: number };

export type PartitionReply<T = unknown> = { readonly value: T } | { readonly error: WireError };

/**
 * `pending` means that the request is still running, and `again` gives the reason why it cannot be served now. In both cases the
 * caller repeats it.
 */
export type PartitionAnswer = PartitionReply | { readonly pending: true } | { readonly again: string };

/** Returns the longest prefix of a list that fits in one request or answer, and at least its first element. */
export function takeBatch<T>(list: readonly T[], measure: (one: T) => number = (one) => JSON.stringify(one).length): T[] {
  let chars = 0;
  const overflowIndex = list.findIndex((one) => (chars += measure(one)) > BATCH_CHARS_MAX);
  return list.slice(0, overflowIndex === -1 ? list.length : Math.max(1, overflowIndex));
}

/** Whether an error means that the partition is closing, reloading or lost, so that its next owner may succeed. */
export function isTransientPartitionError({ code }: Pick<WireError, 'code'>): boolean {
  return ['closed', 'storage', 'host-failed', 'busy', 'fenced'].includes(code);
}
