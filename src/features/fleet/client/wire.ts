/**
 * The requests and answers that a fleet and its clients exchange over the fleet's command socket,
 * under the control command `fleet`, and the encoding of errors.
 */
import {
  type AnswerTo,
  CancelledError,
  ClosedError,
  type FieldError,
  InvalidDataError,
  InvalidOptionError,
  MessageFailedError,
  errorMessage,
  OverloadedError,
  PAYLOAD_BYTES_MAX,
  PayloadTooLargeError,
  type QuestionOf,
  SkeinError,
  TimeoutError,
} from '../../../core/kernel/index.ts';
import type { AccessRequest } from '../engine/client/message-access.ts';
import type { OnBehalf, SendOptions } from '../engine/client/send-options.ts';
import type { FlagRequests } from '../flags/control.ts';
import type { ScheduleRequests } from '../schedules/control.ts';
import type { MeshRequest } from '../mesh/requests.ts';
import type { TranslationRequest } from '../mesh/translation-wire.ts';
import type { Assignment, DelegateRequest } from '../mesh/gather/delegation-wire.ts';
import type { GatherWireRequest } from '../mesh/gather/gather-wire.ts';
import type { AnswerRequest } from '../mesh/gather/person-answers.ts';
import type { JobRequest, Slice, UserRequest } from '../users/jobs.ts';
import type { TokenRequests } from '../users/token-types.ts';
import type { SignalState } from '../engine/core/handlers/steps.ts';
import type { FlowStatus } from '../engine/core/index.ts';
import type { ApprovalRequest, Receipt, RetryOptions } from '../engine/index.ts';
import type { ListedContract } from '../catalog/contract-list.ts';
import type { Offer } from '../shards/offers.ts';
import type { LoggedOutput } from '../subscriptions.ts';
import {
  type InputRejection,
  inputRejection,
  withRejection,
} from '../engine/client/input-rejection.ts';
import { inferRejection } from '../../../migrations/features/fleet/client/unmarked-rejections.ts';

/** A larger request does not fit the socket. It is passed as a file in `REQUEST_FOLDER`. */
export const INLINE_BYTES_MAX = 60_000;

/**
 * The requests of a client to a fleet. Every request is safe to repeat: if the caller gives no
 * idempotency key, the fleet recognizes a repeat by its `token`.
 *
 * Three operations serve a subscription to the fleet's numbered outputs. `start` opens the
 * subscription `name`, `read` fetches the outputs after a number, and `acknowledge` stores the
 * subscription's position.
 */
export interface FleetRequests extends TokenRequests, FlagRequests, ScheduleRequests {
  /**
   * With `allNodes`, a client of a cluster combines the answers of all live nodes. A node itself
   * ignores the field.
   */
  describe(request: { allNodes?: true }): FleetSummary;
  contracts(): ListedContract[];
  status(): FlowStatus;
  approvals(): Pick<ApprovalRequest, 'id' | 'reason' | 'correlation'>[];
  /** `AccessRequests` declares the answer to each method. */
  message(request: AccessRequest): unknown;
  send(request: SendRequest): Receipt;
  /**
   * The fleet's bid for another fleet's call. Without `request`, it only says whether it takes
   * calls of this contract.
   */
  bid(request: { id: string; type: string; request?: { readonly data: unknown } }): FleetBid;
  result(request: { id: string }): unknown;
  results(request: {
    ids: readonly string[];
    wait: boolean;
  }): (readonly [id: string, outcome: Exclude<FleetAnswer, { pending: true }>])[];
  signal(request: SignalRequest): boolean;
  /** With `sent`, `id` means the message that this signal has reached. */
  signals(request: {
    id: string;
    sent?: { readonly name: string; readonly data: unknown };
  }): SignalState;
  answer(request: AnswerRequest): boolean;
  cancel(request: { id: string } & OnBehalf): boolean;
  'forget-user'(request: UserRequest): Slice;
  'export-user'(request: UserRequest): Slice;
  'dead-letters'(request: JobRequest & { after?: string | undefined }): Slice;
  retry(request: { letter: string; options: RetryOptions; token: string }): void;
  /** Calls a method of the fleet's memory. */
  memory(request: JobRequest & { method: string; args: readonly unknown[] }): Slice;
  start(request: { name: string; from?: 'earliest' | 'latest' }): number;
  read(request: { after: number; wait: boolean }): readonly LoggedOutput[];
  acknowledge(request: { name: string; number: number }): void;
  unsubscribe(request: { name: string }): boolean;
  mesh(request: MeshRequest): unknown;
  'mesh-2'(request: MeshRequest): unknown;
  gather(request: GatherWireRequest): unknown;
  delegate(request: DelegateRequest): unknown;
  'user-delegate'(request: DelegateRequest): unknown;
  'stage-delegate'(request: DelegateRequest): unknown;
  'mesh-routing'(request: MeshRequest): unknown;
  /** Who got the task with this key. The answer is null until a member is chosen. */
  assignment(request: { key: string }): Assignment | null;
  translation(request: TranslationRequest): null;
}

export type FleetRequest<Op extends keyof FleetRequests = keyof FleetRequests> = QuestionOf<
  FleetRequests,
  Op,
  'op'
>;

export type FleetResult<Op extends keyof FleetRequests> = AnswerTo<FleetRequests, Op>;

interface SignalRequest extends OnBehalf {
  /**
   * Set if `data` is not plain JSON but was serialized by `encodeValue`, so that the fleet must
   * decode it.
   */
  readonly isEncoded?: true;
  /** The field that names the user in the signal's contract. */
  readonly userField?: string;
  readonly id: string;
  readonly name: string;
  readonly data: unknown;
  readonly token: string;
}

export interface SendRequest extends SendOptions {
  readonly op: 'send';
  readonly type: string;
  readonly data: unknown;
  readonly token: string;
  /** The idempotency key to use instead of `token`, if the message has no other. */
  readonly defaultKey?: string | undefined;
  /**
   * Set by a client with the option `queueWhenDown`, which stores messages in a backlog while the
   * fleet is down. The fleet submits this message only after that backlog. Such a message always
   * has an `id`, and may also have a `key`.
   */
  readonly afterBacklog?: true;
}

/**
 * The error codes with which a fleet answers another fleet's call without having tried to store it:
 * for good, or for now.
 */
export const REFUSED = 'call-refused';
export const RETIRING = 'retiring';

/** A fleet that is `paused`, as by a halt, may bid later. */
export type FleetBid =
  | { readonly offer: Offer }
  | { readonly paused: string }
  | { readonly declined: string };

/** `pending` means that the request is still running, and the client should repeat it. */
export type FleetAnswer =
  | { readonly value: unknown }
  | { readonly pending: true }
  | { readonly error: WireError };

/** The answer to `describe`. The lists hold contract types. */
export interface FleetSummary {
  readonly name: string;
  readonly pid: number;
  /** The name of the node that answers, if the fleet is a cluster. */
  readonly node?: string;
  /** The contract types that `send` accepts. */
  readonly accepts: readonly string[];
  /**
   * The contract types of the mesh actions that the fleet's agents handle. Absent if the fleet runs
   * a version of Skein without a mesh.
   */
  readonly actions?: readonly string[];
  readonly outputs: readonly string[];
}

export interface WireError {
  readonly code: string;
  readonly message: string;
  readonly retryable: boolean;
  readonly reason?: string;
  readonly path?: string;
  readonly fields?: readonly FieldError[];
  readonly rejection?: InputRejection;
}

export function encodeError(error: unknown): WireError {
  const { code = 'failed', retryable = false, reason, path } = (error ?? {}) as Partial<WireError>;
  const rejection = inputRejection(error);
  return {
    code,
    message: errorMessage(error),
    retryable,
    ...(typeof reason === 'string' ? { reason } : {}),
    ...(typeof path === 'string' ? { path } : {}),
    ...(error instanceof InvalidDataError && error.fields.length > 0 && { fields: error.fields }),
    ...(rejection !== undefined && { rejection }),
  };
}

export function decodeError(error: WireError): Error {
  return withRejection(createError(error), error.rejection ?? inferRejection(error.message));
}

function createError({ code, message, retryable, ...fields }: WireError): Error {
  switch (code) {
    case 'invalid-option':
      return new InvalidOptionError(message);
    case 'invalid-data':
      return new InvalidDataError(message, fields);
    case 'payload-too-large':
      return Object.assign(new PayloadTooLargeError('', PAYLOAD_BYTES_MAX), { message });
    case 'message-failed':
      return new MessageFailedError(message, fields);
    case 'cancelled':
      return new CancelledError(message);
    case 'overloaded':
      return new OverloadedError(message);
    case 'timeout':
      return new TimeoutError(message);
    case 'closed':
      return new ClosedError(message);
    default:
      return new SkeinError(code, message, { retryable });
  }
}
