/**
 * The reasons for which a message or an activity can be refused, and whether each is retryable. The
 * list is fixed: actors add detail text, never new reasons.
 */
export const REFUSALS = {
  expired: 'terminal',
  duplicate: 'terminal',
  'bad-signature': 'terminal',
  'not-for-me': 'terminal',
  'unknown-contract': 'terminal',
  invalid: 'terminal',
  denied: 'terminal',
  halted: 'retryable',
  'over-budget': 'terminal',
  overloaded: 'retryable',
  'stale-fence': 'terminal',
  moved: 'retryable',
  'not-leader': 'retryable',
  'not-found': 'terminal',
  conflict: 'retryable',
  'timed-out': 'retryable',
  unavailable: 'retryable',
  corrupt: 'terminal',
} as const;

export type RefusalReason = keyof typeof REFUSALS;

export interface Refusal {
  readonly reason: RefusalReason;
  /** A readable explanation of what happened and what to do next. It is never parsed. */
  readonly detail: string;
  /** Set by a host for a sender in its own process: the disk of its local store is full. */
  readonly isDiskFull?: true;
}

export function isRetryable(reason: RefusalReason): boolean {
  return REFUSALS[reason] === 'retryable';
}
