/** Types for a task that merges another commit into the run's branch. */

export interface MergeRequest {
  /** An idempotency key: the run accepts each id only once. */
  readonly id: string;
  readonly commit: string;
}

/** The result of git's automatic merge. The task's change is only the difference between `base` and the agent's result. */
export interface MergeStart {
  /** The run's tip, into which the commit was merged. */
  readonly onto: string;
  /** The merge commit, with every conflict resolved in favor of the incoming commit. */
  readonly base: string;
  /** A commit on `base` whose files have the conflict markers. */
  readonly start: string;
  /** The first 50 conflicting paths. */
  readonly conflicts: readonly string[];
  readonly conflictsTotal: number;
}
