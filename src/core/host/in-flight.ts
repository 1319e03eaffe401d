/** An activity between its durable intent and its outcome. */
import type { ActivityRequest, Decision, Outcome } from '../ports/index.ts';

export interface InFlight {
  readonly request: ActivityRequest;
  /** Its `flightKey`, and the same with its fence. Made once, because a new string has to be hashed again. */
  readonly at: string;
  readonly attemptKey: string;
  /** Set once: nothing of it may be accepted twice. */
  outcome: Outcome | null;
  /** Given to the runtime, which owes an outcome for it. */
  started: boolean;
  /** How it ends in place of its start. */
  prevented: Outcome | null;
  /** What the gate said right before the start; the ledger has it with the outcome. */
  decision: Decision | null;
  /** An attempt with the same key and fence that starts when this one has stopped. */
  successor: InFlight | null;
}

export function flightKey(room: string, key: string): string {
  return `${room}/${key}`;
}
