/** A task that merges another commit into the run's branch. */

export interface MergeRequest {
  /** The run takes a request with this id only once. */
  readonly id: string;
  readonly commit: string;
}

/** What git makes of the merge. Only the difference between `base` and the agent's result is the task's change. */
export interface MergeStart {
  /** The run's tip, into which the commit was merged. */
  readonly onto: string;
  /** The merge, with every conflict decided for the other commit. */
  readonly base: string;
  /** A commit on `base` whose files have the conflict markers. */
  readonly start: string;
  /** The first 50 paths. */
  readonly conflicts: readonly string[];
  readonly conflictsTotal: number;
}
