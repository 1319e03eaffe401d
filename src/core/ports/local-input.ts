/**
 * How running activities report to their actor before they end, as a handler does with each step.
 * Such an input never leaves the process, so it has no envelope, id or idempotency key, and passes
 * neither signature checks nor the policy gate for messages.
 */

export interface LocalRequest {
  /** The key of the activity that makes the request. */
  readonly key: string;
}

/** The requests of one or more activities, which are committed together. */
export interface LocalInput {
  readonly kind: 'local';
  readonly requests: readonly LocalRequest[];
}
