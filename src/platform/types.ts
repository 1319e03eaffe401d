/** Types that several features share: outcomes, limits and explanations. */
import type { work } from '../contracts/index.ts';

/** Why something could not be done, ready to be shown. The kind decides the exit code: 1, 2, 3, 4 in this order. */
export interface Problem {
  readonly kind: 'refused' | 'usage' | 'policy' | 'missing';
  /** What happened, to whom. */
  readonly what: string;
  /** One line each: `tasks.md:7: needs "parse", which is no task`. */
  readonly details: readonly string[];
  /** What to do next; a command where there is one. */
  readonly next: string;
}

export type Outcome<T> = { readonly ok: true; readonly value: T } | { readonly ok: false; readonly problem: Problem };

/** One step on the way from an observation to its outcome. */
export interface ExplanationLine {
  /** Null for an input, which is in the journal, and for `outcome`: how the task stands, by its record. */
  readonly entry: number | null;
  readonly at: number;
  readonly incarnation: number;
  readonly commit: number;
  readonly kind: string;
  /** Who decided or said it. */
  readonly who: string;
  readonly what: string;
}

export interface Explanation {
  readonly subject: string;
  readonly lines: readonly ExplanationLine[];
  /** Steps after the last line shown. */
  readonly left: number;
}

/** noted: its host hands it in when it opens. */
export type DeadLetterDone = 'handed-in' | 'dropped' | 'noted';

/** `to`: null = there would be none any more. */
export interface RaisedLimit {
  /** `costMax`, `all.tokens`, `each.memory`, `claude.cost`. Money in millionths, memory in bytes. */
  readonly what: string;
  readonly from: number;
  readonly to: number | null;
}

/** Limits that somebody said, by whom they are for; what is missing stays as it was or as it usually is. */
export interface Allowances {
  readonly all: work.Allowance;
  readonly each: work.Allowance;
  readonly agents: readonly work.AgentAllowance[];
}
