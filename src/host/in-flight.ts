/** An activity between its durable intent and its outcome. */
import type { ActivityRequest, Decision, Outcome } from '../ports/index.ts';

export interface InFlight {
  readonly request: ActivityRequest;
  /** The outcome is in the inbox; nothing of it may be accepted twice. */
  settled: boolean;
  /** Given to the runtime, which owes an outcome for it. */
  started: boolean;
  /** How it ends in place of its start. */
  prevented: Outcome | null;
  /** What the gate said right before the start; the ledger has it with the outcome. */
  decision: Decision | null;
}

export function flightKey(room: string, key: string): string {
  return `${room}/${key}`;
}
