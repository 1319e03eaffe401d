/** Types for conflicts, and for a task that merges another commit into the run's branch. */
import type { BlobRef } from '../../../../core/ports/index.ts';
import type { HunkAnswer } from '../accounted-hunks.ts';
import type { ReviewReason } from './verdicts.ts';

/** The files in which both sides are kept, where both only inserted lines. */
export type Combines = 'all' | 'prose' | 'none';

/** The commits on the other side of a conflict. `described` has the messages of the newest. */
export interface OtherChanges {
  readonly described: readonly string[];
  readonly total: number;
}

/** How a task's earlier change is put in the workspace of an agent that can resolve conflicts. */
export interface Carry {
  /** The commit whose `.gitattributes` name the merge drivers. */
  readonly attributes: string;
  /** A change that could not be applied without an agent. */
  readonly rejected?: string;
  /** Set if that change failed the checks, for which any newer commit may be the cause. */
  readonly hasFailed?: true;
}

/** A hunk of one side that a resolution lacks. `lines` quote it as in a diff. */
export interface LostWork {
  readonly summary: string;
  readonly lines: readonly string[];
  /**
   * Absent in the entry that counts the hunks beyond the limit. `own` is the side of the agent that
   * resolves.
   */
  readonly hunk?: { readonly id: string; readonly side: 'own' | 'other'; readonly path: string };
  /** Set if someone other than the resolving task may have made the hunk. */
  readonly author?: 'person' | 'other-task';
  /** Set if the agent has given a valid answer. */
  readonly answer?: HunkAnswer;
}

/**
 * The ids of the hunks that an agent was asked about, in the order of their numbers, and its last
 * messages since then.
 */
export interface Answers {
  readonly asked: readonly string[];
  readonly messages: readonly string[];
}

/**
 * The conflicting files that an attempt left as it got them, or with markers. `files` has the
 * first 50.
 */
export type Unresolved = Pick<MarkedConflicts, 'files' | 'filesTotal'>;

/**
 * Whether a change that fails on a newer tip passes on its own base, and which tasks became ready
 * in between.
 */
export type AloneResult =
  | { readonly passes: false }
  | { readonly passes: true; readonly otherTasks: readonly (string | null)[] };

/** The conflicts that `change` has in a workspace. `files` has the first 50. */
export interface MarkedConflicts {
  readonly change: string;
  readonly files: readonly string[];
  readonly filesTotal: number;
  readonly others: OtherChanges;
}

/** A change as it was before it met another. The check's baseline describes that other side. */
export interface CheckedSides {
  readonly base: string;
  readonly change: string;
  /** The check results of `base`, if they are known. */
  readonly baseline?: BlobRef;
  /**
   * The files other than prose in which both sides' insertions were kept. Empty if an agent
   * resolved the conflict.
   */
  readonly combined: readonly string[];
  /** Set if the combination is rejected where coverage shows that an inserted line did not run. */
  readonly readsCoverage?: true;
}

/**
 * A task's change that conflicts with the tip. It is kept until a later change of the task is held
 * or is ready.
 */
export interface TaskConflict {
  /** Its position among the conflicted tasks. */
  readonly order: number;
  /** The attempt that made the change. */
  readonly fence: number;
  readonly change: string;
  /** The files that the task locks, or null for all. */
  readonly paths: readonly string[] | null;
  /**
   * Absent if the conflict was found when the agent was to continue its work. `said` describes the
   * change, `rejection` is why it cannot stand on the tip although it applies, and `replies` counts
   * the replies that it had seen. See also `Carry`.
   */
  readonly finished?: Pick<CheckedSides, 'base' | 'baseline'> & {
    readonly said: string;
    readonly rejection: string;
    readonly replies: number;
    readonly hasFailed?: true;
  };
  readonly approved?: {
    readonly change: string;
    readonly approval: { readonly by: string; readonly reasons: readonly ReviewReason[] };
  };
  /** What its agent was last given to resolve. */
  readonly marked?: MarkedConflicts;
  /** Set once its agent has shown that it cannot resolve conflicts. */
  readonly restarts?: true;
}

export interface MergeRequest {
  /** An idempotency key: the run accepts each id only once. */
  readonly id: string;
  readonly commit: string;
  /**
   * Set to put only this commit's change on `commit`, like a cherry-pick. The result is checked and
   * becomes the follow-up's commit, but the run's branch does not move.
   */
  readonly pick?: string;
  /** Why that failed without an agent, if git's conflicts are not the whole reason. */
  readonly rejection?: string;
}

/**
 * The result of git's automatic merge. The task's change is only the difference between `base` and
 * the agent's result.
 */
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
  /** Default: `none`. */
  readonly combines?: Combines;
  /** The first 50 files in which both sides' insertions were kept, and the merge base. */
  readonly combined?: { readonly files: readonly string[]; readonly fork: string };
  readonly others?: OtherChanges;
  /**
   * For a pick, the parent of the picked commit. That commit is then `start`, and `onto` and `base`
   * are the target.
   */
  readonly pickedFrom?: string;
}
