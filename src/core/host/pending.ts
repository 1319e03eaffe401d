/** A durable message in the outbox that its receiver has not acknowledged yet. */
import type { host } from '../contracts/index.ts';
import type { Envelope, Refusal } from '../protocol/index.ts';

export interface Pending {
  readonly envelope: Envelope;
  readonly room: string;
  /** The contract and the value of its ordering key, or null if it is unordered. */
  readonly order: string | null;
  readonly gated: boolean;
  readonly bytes: number;
  /** Redeliveries so far. */
  redeliveries: number;
  history: readonly host.DeadTry[];
  /** Key of the timer that waits for its acknowledgement, once there is one. */
  timer: string | null;
  /** The halt that withheld its last attempt. */
  withheld: Refusal | null;
}
