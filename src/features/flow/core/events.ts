/** What happens to messages, for log lines. Events are records in a ring, so that a listener hears of them only once they are durable. */
import type { Id } from '../../../kernel/index.ts';

export const EVENT_TABLE = 'event';

const RING = 1_024; // more than one commit usually has

/** Something that happened to a message. `failed` is one attempt, `waiting` a sleep, signal or call, `paused` a halt or an approval. */
export interface FlowEvent {
  readonly kind: 'completed' | 'failed' | 'dead-letter' | 'waiting' | 'paused' | 'cancelled' | 'signal-discarded';
  readonly agent: string;
  /** The id of the message. */
  readonly id: Id;
  /** The id of the input that the message goes back to. */
  readonly correlation: Id;
  /** The type of its contract. */
  readonly type: string;
  /** From 1. */
  readonly attempt: number;
  /** The error, or what it waits for. */
  readonly detail?: string;
  /** For a traced message: the W3C `traceparent` of the handler's span, or else that of the message. */
  readonly traceparent?: string;
}

export function eventKey(count: number): string {
  return String(count % RING);
}
