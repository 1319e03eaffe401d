/** An activity between its durable intent and its outcome. */
import type { ActivityRequest, Decision, Outcome } from '../ports/index.ts';

export interface InFlight {
  readonly request: ActivityRequest;
  /** Its `flightKey`, and the same with its fence. Made once, because a new string has to be hashed again. */
  readonly at: string;
  readonly attemptKey: string;
  /** Set once, so that no attempt has two outcomes. */
  outcome: Outcome | null;
  /** Given to the runtime, which owes an outcome for it. */
  started: boolean;
  /** The outcome that it gets instead of being started. */
  prevented: Outcome | null;
  /** The gate's decision just before the start. The ledger records it with the outcome. */
  decision: Decision | null;
  /** An attempt with the same key and fence that starts when this one has stopped. */
  successor: InFlight | null;
}

export function flightKey(room: string, key: string): string {
  return `${room}/${key}`;
}
