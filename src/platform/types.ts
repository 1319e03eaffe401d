/** Types that several features share: outcomes, limits and explanations. */
import type { NextStep } from './next-step.ts';

/** Why an operation failed, in a form that can be shown to a user. */
export interface Problem {
  /**
   * Determines the exit code of the CLI: 1 for `refused`, 2 for `usage`, 3 for `policy` and 4 for
   * `missing`.
   */
  readonly kind: 'refused' | 'usage' | 'policy' | 'missing';
  /** What failed, in one sentence. */
  readonly what: string;
  /** Further facts, one per line, such as each error in a file. */
  readonly details: readonly string[];
  /** What to do next, as a command where possible. Empty if there is nothing to do. */
  readonly next: string;
  /**
   * The same as `next`, for a surface without a terminal. Absent if `next` suits every surface, or
   * needs a terminal.
   */
  readonly step?: NextStep;
}

/**
 * The result of an operation that can fail for an expected reason: a value or a {@link Problem}.
 */
export type Outcome<T> =
  | { readonly ok: true; readonly value: T }
  | { readonly ok: false; readonly problem: Problem };

/**
 * One event in the output of `skein explain`, which traces a subject from its cause to its outcome.
 */
export interface ExplanationLine {
  /**
   * The index in the ledger. Null for an input, which comes from the journal, and for the `outcome`
   * line, which comes from the task's record.
   */
  readonly entry: number | null;
  readonly at: number;
  readonly incarnation: number;
  readonly commit: number;
  readonly kind: string;
  /** The actor, agent or operator that made the decision or sent the message. */
  readonly who: string;
  readonly what: string;
  /** The event in the user's terms. Absent for a step that only shows how Skein works. */
  readonly plain?: string | undefined;
  /** With `plain`, the number of the task's attempt that it is about. */
  readonly attempt?: number | undefined;
}

export interface SubjectTrace {
  readonly subject: string;
  readonly lines: readonly ExplanationLine[];
  /** The number of further lines that were left out. */
  readonly left: number;
}

/**
 * The result of retrying or dropping a dead letter. `handed-in`: it was redelivered. `noted`: its
 * host is stopped, and will redeliver it when it next opens.
 */
export type DeadLetterDone = 'handed-in' | 'dropped' | 'noted';

/** The outcome of a retry or a drop. `isGone` means that it failed because there is no such letter. */
export type DeadLetterOutcome = Outcome<DeadLetterDone> & { readonly isGone?: boolean };
