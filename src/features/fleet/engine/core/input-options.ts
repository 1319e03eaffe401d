/**
 * The options that a sender can set for one message, as the flow actor receives them: a chosen id,
 * metadata, a start time and a priority.
 */
import type { MessageMetadata } from '../../../../core/structures/message-metadata.ts';

export type { Attributes } from '../../../../core/structures/message-metadata.ts';

/**
 * The record of a source that an input was made from. `log` names the source and its partition,
 * `epoch` counts the times that the offsets have started over, and `position` is the first offset
 * that the source would read again after a crash.
 */
export type Origin = readonly [log: string, epoch: number, position: number, offset: number];

export interface InputOptions extends MessageMetadata {
  /** The id that the sender chose. The message's own id is derived from it. */
  readonly name?: string;
  readonly delayMs?: number;
  /** When the message joins its queue, in milliseconds since the epoch. */
  readonly at?: number;
  readonly priority?: number;
  /** Until when the message may start: in milliseconds after it was sent, or since the epoch. */
  readonly ttl?: number;
  readonly expiresAt?: number;
  /** Set for an emitted message that is dropped if its receiver has had its idempotency field. */
  readonly mayBeDuplicate?: true;
  /**
   * The end user, unless the data names one: that of `forUser`, or of the message in another fleet
   * that has called this one.
   */
  readonly user?: string;
  /** For a call from another fleet: the calling agent, as `agent:<fleet>/<agent>`. */
  readonly caller?: string;
  /**
   * For a request of `ctx.gather`: the agent that asks (`from`), and the only agent that receives
   * it (`to`).
   */
  readonly from?: string;
  readonly to?: string;
  /** For such a request: the accounts of the asking handler. See `ItemRecord.payers`. */
  readonly payers?: readonly string[];
  readonly origin?: Origin;
  readonly workId?: string;
}

/**
 * The options travel in the envelope's subject, so that they are committed with the message and
 * share its idempotency key.
 */
const PREFIX = 'with:';

export function encodeInputOptions(options: InputOptions): string {
  return PREFIX + JSON.stringify(options);
}

export function decodeInputOptions(subject: string): InputOptions | undefined {
  return subject.startsWith(PREFIX)
    ? (JSON.parse(subject.slice(PREFIX.length)) as InputOptions)
    : undefined;
}
