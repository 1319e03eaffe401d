/** Types that several features share: outcomes, limits and explanations. */
import type { work } from '../core/contracts/index.ts';

/** Why an operation failed, in a form that can be shown to a user. */
export interface Problem {
  /** Determines the exit code of the CLI: 1, 2, 3 and 4, in this order. */
  readonly kind: 'refused' | 'usage' | 'policy' | 'missing';
  /** What failed, in one sentence. */
  readonly what: string;
  /** Further facts, one per line, such as each error in a file. */
  readonly details: readonly string[];
  /** What to do next, as a command where possible. Empty if there is nothing to do. */
  readonly next: string;
}

/** The result of an operation that can fail for an expected reason: a value or a {@link Problem}. */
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

/** Resource limits of a run. A limit that is left out keeps its previous value or its default. */
export interface Allowances {
  /** For the whole run. */
  readonly all: work.Allowance;
  /** For each attempt. */
  readonly each: work.Allowance;
  /** For all attempts of a named agent together. */
  readonly agents: readonly work.AgentAllowance[];
}
