/** An activity between its durable intent and its outcome. */
import type { ActivityRequest, Decision, ActivityOutcome } from '../ports/index.ts';

export interface InFlight {
  readonly request: ActivityRequest;
  /**
   * `at` is its `flightKey`, and `attemptKey` adds the fence. Both are built once, because a new
   * string would have to be hashed again.
   */
  readonly at: string;
  readonly attemptKey: string;
  /** Set once, so that no attempt has two outcomes. */
  outcome: ActivityOutcome | null;
  /** True once it was passed to the runtime, which must then report an outcome. */
  started: boolean;
  /** If set, the activity ends with this outcome instead of being started. */
  prevented: ActivityOutcome | null;
  /** The gate's decision just before the start. The ledger records it with the outcome. */
  decision: Decision | null;
  /** An attempt with the same key and fence that starts when this one has stopped. */
  successor: InFlight | null;
}

export function flightKey(actor: string, key: string): string {
  return `${actor}/${key}`;
}
