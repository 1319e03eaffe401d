/**
 * The verified result of a task. It is written once, when the task's change lands, and is passed to
 * the tasks that depend on it.
 */
import type { VerdictSummary } from './verdicts.ts';

export interface ChangedFile {
  readonly path: string;
  readonly status: 'added' | 'modified' | 'deleted';
}

export interface ChangedSignature {
  readonly path: string;
  readonly status: 'added' | 'changed' | 'removed';
  /**
   * The declaration on one line, without its body or value. For a removed declaration, its last
   * form.
   */
  readonly signature: string;
}

/** What one commit changed. It is read from git's objects and contains no claims by an agent. */
export interface LandedChange {
  readonly files: readonly ChangedFile[];
  readonly filesOmitted: number;
  readonly signatures: readonly ChangedSignature[];
  readonly signaturesOmitted: number;
}

/** One entry for each commit that became ready, in order. */
export type LandedChanges = readonly LandedChange[];

export interface Decision {
  readonly decision: string;
  /** Empty if the agent gave none. */
  readonly reason: string;
}

/**
 * The decisions that an agent stated in one attempt. They are its own claims, and untrusted text.
 * The record never changes.
 */
export interface DecisionRecord {
  /**
   * `none`: the agent stated no decisions. `unreadable`: it tried to, but not in the required
   * format.
   */
  readonly status: 'stated' | 'none' | 'unreadable';
  /**
   * At most 6. A text has one line of at most 240 characters, and ends with `[cut]` if it was
   * longer.
   */
  readonly decisions: readonly Decision[];
  /** The number of decisions that were left out. */
  readonly omitted: number;
}

/** The decisions of an earlier attempt at the same task, which did not land. */
export interface EarlierDecisions {
  readonly attempt: number;
  readonly agent: string;
  readonly landed: false;
  /** Why it did not land. */
  readonly why: string;
  readonly decisionRecord: DecisionRecord;
}

/**
 * What a task receives from earlier runs: the results whose changes are in its run's base, and
 * attempts that did not land.
 */
export interface Inherited extends Dependencies {
  readonly earlier?: { readonly attempts: readonly EarlierDecisions[]; readonly omitted: number };
}

export interface TaskResult extends LandedChange {
  readonly task: string;
  readonly title: string;
  readonly commit: string;
  /** The verdicts that let it land, at most 20. A check that was already failing may still fail. */
  readonly checks: readonly Pick<VerdictSummary, 'check' | 'status'>[];
  readonly checksOmitted: number;
  /** Tests or checks that failed before the change and pass with it. */
  readonly verifiedBy: readonly string[];
  /**
   * The record of the attempt that became ready. Absent if no agent made the change, or the attempt
   * has none.
   */
  readonly decisionRecord?: DecisionRecord;
  /**
   * Set in what an agent receives if the change was reverted before its attempt began. The
   * decisions are then left out.
   */
  readonly isReverted?: true;
}

/** The results of the tasks that a task needs, in the order of its `needs`. */
export interface Dependencies {
  readonly results: readonly TaskResult[];
  /** The number of results that were left out because of the size limit. */
  readonly resultsOmitted: number;
}
