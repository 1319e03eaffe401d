/**
 * The requests that a partition of a clustered fleet answers, under the control command
 * `partition`. Every request may run more than once.
 */
import type { Json, QuestionOf } from '../../../core/kernel/index.ts';
import type { DeadLetter } from '../../../core/contracts/host.ts';
import type { Askable } from '../../../platform/ask.ts';
import type { Input } from '../engine/client/input.ts';
import type { Advance, TransferBatch, FlowStatus, TransferReceipt } from '../engine/core/index.ts';
import type {
  OnBehalf,
  RetryOptions,
  Receipt,
  ApprovalRequest,
  FlowOutput,
} from '../engine/index.ts';
import type { AccessRequest } from '../engine/client/message-access.ts';
import type { FlagChange, PositionChange } from '../core/index.ts';
import type { JobRequest, Slice } from '../users/jobs.ts';
import type { PartitionTask } from '../users/types.ts';
import type { WireError } from '../client/wire.ts';
import type { Charge } from '../engine/core/limits/budgets.ts';
import type { StateAction } from '../schedules/actions.ts';
import type { SchedulePage, ScheduleQuery } from '../schedules/schedule-pages.ts';
import type { LoggedOutput } from '../subscriptions.ts';

/** The size limit for the list in a request or an answer. A single larger element is sent alone. */
export const BATCH_CHARS_MAX = 500_000;

export interface SentInput extends Input {
  /** Set if its sender will ask for the result. */
  readonly isCall?: true;
}

export interface PartitionRequests {
  message(request: AccessRequest): unknown;
  /**
   * Submits inputs. `via` lists the other partitions to which some inputs must be forwarded. The
   * answer waits until they have arrived there.
   */
  send(request: {
    inputs: readonly SentInput[];
    via: readonly number[];
  }): readonly PartitionReply<Receipt>[];
  /**
   * Long-polls for results. It answers as soon as one of the messages has ended, or after a short
   * timeout.
   */
  results(request: {
    ids: readonly string[];
  }): readonly (readonly [id: string, outcome: PartitionReply])[];
  signal(request: { id: string; name: string; data: Json; key: string } & OnBehalf): boolean;
  cancel(request: { id: string; key: string } & OnBehalf): boolean;
  'advance-canary'(request: { advance: Advance }): unknown;
  charge(request: { charge: Charge; key: string }): unknown;
  retry(request: { letter: string; key: string; options?: RetryOptions | undefined }): void;
  /** `room` is the actor's name on the wire. */
  ask(request: { room: string; question: unknown }): unknown;
  user(request: JobRequest & { task: PartitionTask }): Slice;
  state(request: { owner: string }): Json;
  schedules(request: ScheduleQuery): SchedulePage;
  'schedule-action'(request: { action: StateAction }): boolean;
  status(): FlowStatus;
  settled(): number;
  approvals(): readonly ApprovalRequest[];
  'flush-outputs'(): void;
  'dead-letters'(request: { after?: string | undefined }): readonly DeadLetter[];
  transfer(request: { from: number } & TransferBatch): TransferReceipt;
  /**
   * Copies a blob to this partition. It precedes the `transfer` request (messages forwarded from
   * another partition) that refers to the blob.
   */
  blob(request: { value: Json }): unknown;
  // The remaining requests go to the first partition, which stores the feature flags, the sources'
  // positions, the log of the fleet's outputs and its subscribers' cursors.
  flag(request: { change: FlagChange; token: string }): void;
  positions(request: { change: PositionChange }): unknown;
  outputs(request: { after: number; limit: number }): readonly FlowOutput[];
  start(request: { name: string; from?: 'earliest' | 'latest' }): number;
  read(request: { after: number; wait: boolean }): readonly LoggedOutput[];
  acknowledge(request: { name: string; number: number }): void;
  unsubscribe(request: { name: string }): boolean;
}

export type PartitionRequest<Name extends keyof PartitionRequests = keyof PartitionRequests> =
  QuestionOf<PartitionRequests, Name, 'op'>;

export type PartitionReply<T = unknown> = { readonly value: T } | { readonly error: WireError };

/**
 * `pending` means that the request is still running, and `again` gives the reason why it cannot be
 * served now. In both cases the caller repeats it.
 */
export type PartitionAnswer =
  | PartitionReply
  | { readonly pending: true }
  | { readonly again: string };

/** `Host.ask` for the partition that `send` reaches. */
export function partitionActors(
  send: (request: PartitionRequest<'ask'>) => Promise<unknown>,
): Askable {
  return { ask: (actor, question) => send({ op: 'ask', room: actor, question }) };
}

/**
 * Returns the longest prefix of a list that fits in one request or answer, and at least its first
 * element.
 */
export function takeBatch<T>(
  list: readonly T[],
  measure: (one: T) => number = (one) => JSON.stringify(one).length,
): T[] {
  let chars = 0;
  const overflowIndex = list.findIndex((one) => (chars += measure(one)) > BATCH_CHARS_MAX);
  return list.slice(0, overflowIndex === -1 ? list.length : Math.max(1, overflowIndex));
}

/**
 * Whether an error means that the partition is closing, reloading or lost, so that its next owner
 * may succeed.
 */
export function isTransientPartitionError({ code }: Pick<WireError, 'code'>): boolean {
  return ['closed', 'storage', 'host-failed', 'busy', 'fenced'].includes(code);
}
