/** A post-mortem as data. Times are milliseconds since the epoch. */

/** A reference to a ledger entry, which `skein verify LEDGER --proof ENTRY` can prove. */
export interface Citation {
  readonly ledger: string;
  readonly entry: number;
  readonly at: number;
}

export type EventKind =
  | 'start'
  | 'restart'
  | 'stop'
  | 'halt'
  | 'resume'
  | 'denial'
  | 'approval-request'
  | 'approval'
  | 'rejection'
  | 'failure'
  | 'dead-letter'
  | 'dead-letter-retried'
  | 'dead-letter-dropped'
  | 'flag'
  | 'schedule'
  | 'canary'
  | 'alert'
  | 'completed';

/** A number of entries, with the first and the last of them. */
export interface Counted {
  readonly count: number;
  readonly first: Citation;
  readonly last: Citation;
}

/**
 * One event, or several of the same kind and source in close succession. `text` describes the
 * first.
 */
export interface TimelineRow extends Counted {
  readonly kind: EventKind;
  readonly text: string;
}

/** The course of one halt, from its order to the recovery. */
export interface HaltAccount {
  /** Such as `halt/3`. */
  readonly id: string;
  readonly scope: string;
  readonly level: string;
  readonly by: string;
  readonly reason: string;
  readonly orderedAt: number;
  /**
   * The entry of the last host that applied the halt. `timeToHaltMs` is the time from the order to
   * that entry.
   */
  readonly applied: Citation;
  readonly timeToHaltMs: number;
  /**
   * The failures, denials and dead letters between the previous halt, or the start of the period,
   * and this one.
   */
  readonly before: Counted | null;
  /** The messages and tasks that were completed while the halt was in force. */
  readonly during: Counted | null;
  /**
   * The entry that records the lifting, with who lifted the halt and how long after the order. Null
   * if no ledger records it.
   */
  readonly lifted: (Citation & { readonly by: string; readonly afterMs: number }) | null;
  /**
   * The first work completed after the halt was lifted or the host restarted. `timeToRecoverMs`
   * counts from the order.
   */
  readonly recovered: Citation | null;
  readonly timeToRecoverMs: number | null;
}

export interface LedgerAccount {
  readonly name: string;
  readonly verified: boolean;
  readonly finding: string | null;
  readonly entries: number;
  /** The number of entries that the witness has countersigned. */
  readonly witnessed: number;
  /**
   * Entries that were pruned or damaged, and entries of the period whose body is erased or
   * encrypted.
   */
  readonly unreadable: number;
}

export interface Postmortem {
  /** Whether every ledger passed verification and none is missing. */
  readonly verified: boolean;
  readonly ledgers: readonly LedgerAccount[];
  /** Failures of verification that concern no single ledger. */
  readonly findings: readonly string[];
  /** The first and last entry of the period; null if it has none. */
  readonly period: { readonly first: Citation; readonly last: Citation } | null;
  /** Every event of the period by kind, including those that the timeline omits. */
  readonly impact: Readonly<Partial<Record<EventKind, Counted>>>;
  /** The dead letters and approval requests of the period that were still unresolved at its end. */
  readonly open: { readonly deadLetters: Counted | null; readonly approvals: Counted | null };
  readonly halts: readonly HaltAccount[];
  readonly timeline: readonly TimelineRow[];
  /** Events that did not fit into the timeline. */
  readonly omitted: number;
}

export interface Period {
  readonly since: number;
  readonly until: number;
}
