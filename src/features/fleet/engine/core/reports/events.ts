/**
 * The events that a flow actor reports about its messages, from which log lines are made. Events
 * are written as records in a ring buffer, so that a listener receives them only once they are
 * durable.
 */
import type { ErrorInfo, Id } from '../../../../../core/kernel/index.ts';

export const EVENT_TABLE = 'event';

const RING = 1_024; // slots in the ring buffer: more events than one commit usually has

/**
 * Something that happened to a message. `failed` means that one attempt of the handler or of a step
 * failed. `waiting` means that it waits for a sleep, signal or call, and `paused` that a halt, an
 * approval or a budget holds it. `resumed` means that its dead letter was retried.
 * `signal-discarded` means that a signal was invalid or never read, and `duplicate` that an emitted
 * message was dropped for its idempotency field. `too-late` means that code which the handler did
 * not await used `ctx` after the message was complete, without effect. A circuit breaker's events
 * name the message that caused them.
 */
export interface FlowEvent {
  readonly kind:
    | 'completed'
    | 'failed'
    | 'dead-letter'
    | 'waiting'
    | 'paused'
    | 'cancelled'
    | 'signal-discarded'
    | 'duplicate'
    | 'too-late'
    | 'resumed'
    | 'breaker-opened'
    | 'breaker-closed';
  readonly agent: string;
  /** The id of the message. */
  readonly id: Id;
  /** The id of the input that led to the message. */
  readonly correlation: Id;
  /** The type of its contract. */
  readonly type: string;
  /** The number of the attempt, starting at 1. */
  readonly attempt: number;
  /** The error message, or what the message waits for. */
  readonly detail?: string;
  /** The class, the stack and the cause of the error. */
  readonly error?: ErrorInfo;
  /**
   * The step or call that failed. If the step is retried by itself, `attempt` counts its attempts.
   */
  readonly step?: string;
  /**
   * For a traced message: the W3C `traceparent` of the handler's span, or else that of the message.
   */
  readonly traceparent?: string;
}

export type EventSubject = Pick<FlowEvent, 'agent' | 'type' | 'id' | 'correlation' | 'attempt'>;

export type EventDetails = {
  readonly [K in 'detail' | 'error' | 'step' | 'attempt']?: FlowEvent[K] | undefined;
};

export function eventKey(count: number): string {
  return String(count % RING);
}
