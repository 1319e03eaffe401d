/** A durable message in the outbox that its receiver has not acknowledged yet. */
import type { host } from '../contracts/index.ts';
import type { Envelope, Refusal } from '../protocol/index.ts';

export interface Pending {
  readonly envelope: Envelope;
  readonly actor: string;
  /** The contract and the value of its ordering key, or null if it is unordered. */
  readonly order: string | null;
  /** True if its contract requires an approval from the policy gate. */
  readonly gated: boolean;
  readonly bytes: number;
  /** Redeliveries so far. */
  redeliveries: number;
  history: readonly host.DeadTry[];
  /** Key of the timer that waits for its acknowledgement, once there is one. */
  timer: string | null;
  /** The refusal of the halt that prevented the last attempt to send it, or null. */
  withheld: Refusal | null;
}
