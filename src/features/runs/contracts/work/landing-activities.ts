/**
 * Payloads and results of the activities of a run's landing queue. `baseline` runs the checks
 * before any change, `compose` applies a change on top of those queued before it, `check` tests the
 * result, and `land` moves the run's branch to it. A *batch* is several queued changes that are
 * checked and made ready together.
 *
 * `fence` is an attempt's number, and `setup` is the shell command that installs dependencies.
 * `regenerate` is the user's command that rewrites *derived files*, such as lock files. A check is
 * *unusable* if it cannot judge a change (see `BaselineResult`).
 */
import type { BlobRef } from '../../../../core/ports/index.ts';
import type {
  CrossTest,
  EvidenceRequest,
  Measurements,
  KeptReproduction,
  RenamedTests,
  Reproduction,
  ReproductionResult,
  ReviewerTestRequest,
  ReviewerTrial,
} from './evidence.ts';
import type { AloneResult, CheckedSides, Combines, MergeStart } from './merges.ts';
import type { FileChange } from './attempt-activities.ts';
import type { LandedChanges } from './results.ts';
import type { CheckSpec, Regenerate, RunSpec } from './specs.ts';
import type { ReviewReason, VerdictSummary, Violation } from './verdicts.ts';

/**
 * `work.baseline` (idempotent) runs the checks on a fresh clone of the base tree, and repeats their
 * failures. The result's `unstable` lists the tests and checks whose results then differed.
 */
export interface BaselinePayload {
  readonly run: string;
  readonly repository: string;
  readonly commit: string;
  readonly tree: string;
  readonly checks: readonly CheckSpec[];
  readonly setup: string | null;
  /** The rest of the run's time limit, in ms. */
  readonly budget: number;
  readonly sandbox: RunSpec['sandbox'];
  /** If set, the activity may return `isDeferred`. */
  readonly mayDefer?: true;
  /**
   * The command that regenerates derived files. It is tried on this tree, and reported as unusable
   * if it fails.
   */
  readonly regenerate?: Regenerate;
  /**
   * Set if the baseline is for a task that merges another commit, instead of for the run. The
   * activity then merges `merge.commit` into the payload's `commit`, and runs the checks on
   * `merge.commit`.
   */
  readonly merge?: {
    readonly commit: string;
    readonly task: string;
    readonly fence: number;
    readonly pick?: string;
  } & Pick<ComposePayload, 'attributes' | 'combines'>;
}
export interface BaselineResult {
  readonly verdicts: readonly VerdictSummary[];
  readonly blob: BlobRef;
  readonly unstable: readonly string[];
  /**
   * True if the checks must run one at a time from the start. Otherwise they do so once they have
   * collided.
   */
  readonly serial: boolean;
  /** Set if the checks use little CPU time for their duration. */
  readonly mostlyWaits?: true;
  /**
   * Set if nothing ran, because an earlier baseline has shown that the checks work. They can then
   * run beside the first agents.
   */
  readonly isDeferred?: true;
  readonly notes: readonly string[];
  /**
   * For each check that failed or timed out, up to 20 lines to show first: failing tests, findings,
   * or the end of its output.
   */
  readonly red?: readonly { readonly check: string; readonly lines: readonly string[] }[];
  /**
   * Checks that cannot judge a change, because they fail only inside Skein or end before any test
   * runs.
   */
  readonly unusable?: readonly UnusableCheck[];
  readonly merge?: MergeStart;
}

export interface UnusableCheck {
  readonly check: string;
  /** One sentence: what goes wrong. */
  readonly cause: string;
  /** One sentence: the command or setting that fixes it. */
  readonly remedy: string;
  /** The last lines of the check's output, and the path of a file with the rest. */
  readonly output?: string;
  readonly log?: string;
}

/**
 * `work.compose` (idempotent) applies the change as one commit on `onto`. The same payload gives
 * the same commit id if `regenerate` is deterministic.
 */
export interface ComposePayload {
  readonly run: string;
  readonly repository: string;
  readonly task: string;
  readonly fence: number;
  /** The commit that holds the agent's change, and its parent commit. */
  readonly change: string;
  readonly base: string;
  readonly onto: string;
  /**
   * Only for a task that merges another commit: that commit, which becomes the second parent of the
   * new one. `base` is then the result of git's automatic merge.
   */
  readonly merge?: string;
  /** The commit whose `.gitattributes` name the merge drivers. */
  readonly attributes?: string;
  /** Default: `none`. */
  readonly combines?: Combines;
  readonly message: string;
  /** Seconds since the epoch, for author and committer. */
  readonly time: number;
  /**
   * The command to run after the change is applied. The files that it writes become part of the
   * commit.
   */
  readonly regenerate?: Regenerate & Pick<CheckPayload, 'setup' | 'sandbox' | 'installOnline'>;
  /**
   * The settings for screening the files that `regenerate` writes. If this is absent, those files
   * are not screened.
   */
  readonly screening?: OutputScreening;
  /** A reproduction whose files become part of the commit, and the settings for screening them. */
  readonly reproduction?: { readonly tests: Reproduction; readonly screening: OutputScreening };
  /** The same for the tests of a reviewer. */
  readonly reviewerTests?: { readonly tests: Reproduction; readonly screening: OutputScreening };
  /**
   * A committed reproduction that a reply has outdated. Its tests are removed, or replaced by those
   * of `reproduction`.
   */
  readonly supersedes?: KeptReproduction;
}

/** What screening needs to know about the run and the task to judge regenerated files. */
export interface OutputScreening {
  readonly checks: readonly CheckSpec[];
  /** Command lines of the task's own checks and of those of earlier tasks. */
  readonly commands: readonly string[];
  /**
   * The task's claims. A file that they list by name may be changed without review. Empty if the
   * task has no such exemption.
   */
  readonly claims: readonly string[];
  readonly hold: NonNullable<RunSpec['hold']>;
}

/** What the `regenerate` command did to a composed tree. */
export interface Regeneration {
  /** The files that it changed, at most 20. */
  readonly files: readonly string[];
  readonly filesTotal: number;
  /**
   * Reasons for review that screening found in the regenerated files, including those that the
   * user's `allow:` setting permits.
   */
  readonly review?: readonly ReviewReason[];
  /**
   * True if the regenerated files include a test, a check's script or configuration, or
   * dependencies.
   */
  readonly altersChecks?: boolean;
  /**
   * Set if the command failed, in which case the tree has none of its output. `byChange` is true if
   * the change caused the failure, because the command succeeds without the change.
   */
  readonly failed?: { readonly cause: string; readonly output: string; readonly byChange: boolean };
}
/**
 * Says that a composed commit contains a reproduction or a reviewer's tests, and what screening
 * found in those files.
 */
export interface AddedTests {
  readonly renamed?: readonly RenamedTests[];
  readonly review: readonly ReviewReason[];
}
/** What a commit changes. `files` has the first 50, and the counts cover all. */
export interface CommitContent {
  readonly commit: string;
  readonly files: readonly FileChange[];
  readonly filesTotal: number;
  readonly added: number;
  readonly removed: number;
}
export type ComposeResult =
  | {
      readonly ok: true;
      readonly commit: string;
      readonly tree: string;
      readonly regeneration?: Regeneration;
      readonly addedTests?: AddedTests;
      readonly addedReviewerTests?: AddedTests;
      readonly content?: CommitContent;
      /** The first 50 files in which both sides' insertions were kept. Prose comes last. */
      readonly combined?: readonly string[];
      /**
       * The tasks that changed the combined or conflicting files since `base`. Null stands for a
       * commit of no task.
       */
      readonly otherTasks?: readonly (string | null)[];
    }
  /**
   * The change could not be applied. If `conflicts` lists no path, nothing remains of the change,
   * for one of two reasons:
   * - `onto` already contains it.
   * - `regenerate` has reverted it. `undone` is then true.
   */
  | {
      readonly ok: false;
      readonly conflicts: readonly string[];
      readonly undone?: boolean;
      readonly otherTasks?: readonly (string | null)[];
    };

/**
 * `work.check` (idempotent) runs the run's checks and those of the batch's tasks on exactly this
 * tree, and compares them with the baseline.
 */
export interface CheckPayload {
  readonly run: string;
  readonly repository: string;
  /** The last task of the batch, whose commit includes all the batch's changes. */
  readonly task: string;
  readonly fence: number;
  readonly commit: string;
  readonly tree: string;
  readonly checks: readonly CheckSpec[];
  readonly taskChecks: readonly string[];
  /**
   * The names of the checks that the batch is meant to repair. Each must have a better result than
   * at the baseline.
   */
  readonly mends: readonly string[];
  readonly setup: string | null;
  readonly baseline: BlobRef;
  readonly unstable: readonly string[];
  readonly serial: boolean;
  readonly sandbox: RunSpec['sandbox'];
  /** The checks of tasks that are already ready. Each must still pass. */
  readonly guards?: readonly { readonly task: string; readonly command: string }[];
  /**
   * Set if the batch is a single change, applied directly on the tree that `baseline` describes.
   * Only then can test results be attributed to that change.
   */
  readonly single?: {
    /** The parent of `commit`. */
    readonly parent: string;
    readonly claims: readonly string[];
    /**
     * True if the change touches tests or checks. Their previous versions are then also run against
     * the new code.
     */
    readonly altersChecks: boolean;
    /**
     * The task's title and text. Set if tests already fail or are edited, because the task may name
     * them or what they expect.
     */
    readonly asked?: { readonly title: string; readonly text: string };
  };
  /** The parent of `commit`. Set if the batch has one change, but not `single`. */
  readonly parent?: string;
  /**
   * The `suspects` of an earlier check that included this change. They are repeated even if they
   * pass at first.
   */
  readonly suspects?: readonly string[];
  /** True when installing changed dependencies may use the network. */
  readonly installOnline?: boolean;
  /** Checks that were unusable on the tree that `baseline` describes. */
  readonly unusable?: readonly string[];
  /** What to measure about the batch's last change, if it passes. */
  readonly evidence?: EvidenceRequest;
  readonly reviewerTests?: ReviewerTestRequest;
  /**
   * Set for a change whose baseline has not been taken, so that `baseline` is an empty list. The
   * checks then run on this tree after the change, and only where their results leave a question
   * open or `isNeeded` is set.
   */
  readonly baseOnDemand?: { readonly tree: string; readonly isNeeded: boolean };
  /**
   * The tests and files of a reproduction that the commit contains, and that ran by a command of
   * their own.
   */
  readonly addedTests?: Pick<ReproductionResult, 'tests' | 'paths'>;
  /** Set if two changes met in the commit. The tests of each must then be seen to pass. */
  readonly sides?: CheckedSides;
  /**
   * Set if the change was made on an older commit than the parent of `commit`. If it fails, or
   * `hasFailed` while it was composed, it is also checked on that `base`, after `compose` has
   * regenerated its derived files there.
   */
  readonly alone?: Required<Pick<CheckPayload, 'baseline' | 'guards'>> & {
    readonly base: string;
    readonly change: string;
    readonly compose?: ComposePayload;
    readonly hasFailed?: true;
  };
  /**
   * A reproduction in `single.parent` that has been revised, and whose tests therefore no longer
   * have to pass.
   */
  readonly supersedes?: KeptReproduction;
}
export interface CheckResult {
  readonly verdicts: readonly VerdictSummary[];
  readonly violations: readonly Violation[];
  readonly blob: BlobRef;
  /** The feedback for the agent's next attempt. At most 16 KiB. */
  readonly failure: string;
  /**
   * The reasons for review that the checks found. Files that the task claims by name are already
   * exempted, but the user's `allow:` setting has not been applied yet.
   */
  readonly review?: readonly ReviewReason[];
  /** The first checks that cannot judge the change, with their diagnosis. */
  readonly unusable?: readonly UnusableCheck[];
  /**
   * The explanation, if the checks could not run because changed dependencies could not be
   * installed offline.
   */
  readonly untested?: string;
  /**
   * The evidence that the change works: tests or task checks that fail without it and pass with it.
   * At most 10, and only if the payload has `single`.
   */
  readonly verifiedBy?: readonly string[];
  /**
   * Weaker evidence, set if `verifiedBy` is empty: tests that the change adds, and tests that could
   * not be loaded without it. At most 10.
   */
  readonly newTests?: readonly string[];
  /**
   * Set if one of those ran and failed without the change, but through a new name that cannot be
   * emptied, such as a parameter. That earns no label, but shows whether the change survives a
   * merge.
   */
  readonly failsWithout?: true;
  /** Set if the payload has `evidence`, and there are no violations. */
  readonly measured?: Measurements;
  readonly alone?: AloneResult;
  /** Set if the payload has `reviewerTests`, and the change passed the checks. */
  readonly reviewerTrial?: ReviewerTrial;
  /** Set if no check reports any of the payload's `addedTests`. */
  readonly omitsTests?: true;
  /** Tests (`check: test`) or checks that failed and then passed on the same tree, at most 20. */
  readonly flaky?: readonly string[];
  /**
   * The tests or checks that a change may have made flaky, at most 20. One change gets a
   * `flaky-test` reason for each. A batch of several gets none, and its changes must be checked one
   * by one.
   */
  readonly suspects?: readonly string[];
  /**
   * The baseline for later changes, once the run's branch has this tree. `blob` has the verdicts of
   * the run's checks, without the tasks' own checks, and `unusable` names the checks that are still
   * unusable. Absent if no status, test or finding differs from the payload's `baseline`.
   */
  readonly next?: { readonly blob: BlobRef; readonly unusable: readonly string[] };
  /**
   * The baseline, if the payload has `baseOnDemand`. A check that did not have to run there has its
   * verdict with the change.
   */
  readonly base?: BaselineResult;
}

/**
 * `work.assess` (idempotent) runs the full checks on a change at its own base and gathers its
 * evidence, before the change is queued for landing. It also runs the change against the tests of
 * the task's earlier candidates, and those against its tests.
 */
export interface AssessPayload extends Omit<CheckPayload, 'tree'> {
  readonly evidence: EvidenceRequest;
  /**
   * Set if derived files must be regenerated, or outdated tests removed, before the checks can run.
   */
  readonly compose?: ComposePayload;
  /**
   * Composes the change without a committed reproduction that predates a reply, to tell whether it
   * fails only those tests.
   */
  readonly withoutOlderTests?: ComposePayload;
  readonly rivals: readonly { readonly fence: number; readonly change: string }[];
}
export interface AssessResult extends CheckResult {
  readonly crossTests: readonly CrossTest[];
}

/**
 * `work.land` (idempotent) moves the run's branch from `expected` to `commit` by compare-and-swap.
 * That ref update is the commit point, so a batch lands completely or not at all.
 */
export interface LandPayload {
  readonly run: string;
  readonly repository: string;
  /** The last task of the batch. */
  readonly task: string;
  readonly fence: number;
  readonly branch: string;
  readonly expected: string;
  readonly commit: string;
  /**
   * The commits to land, oldest first and ending with `commit`. The first one's parent has the same
   * tree as `expected`.
   *
   * An entry with a `message` is reworded: a copy with that message lands instead. The copy keeps
   * the tree and the dates, and its parent is the commit that became ready before it.
   */
  readonly chain: readonly {
    readonly task: string;
    readonly fence: number;
    readonly commit: string;
    readonly message?: string;
  }[];
  /** See `RunSpec.commitAsUser`. */
  readonly asUser?: true;
}
export type LandResult =
  /**
   * `already` is true if an earlier try of this activity had moved the branch. `commits` has the id
   * under which each entry of `chain` is on the branch, and is absent if the ids are unchanged.
   */
  | {
      readonly ok: true;
      readonly commit: string;
      readonly already: boolean;
      readonly commits?: readonly string[];
      readonly changes?: LandedChanges;
    }
  /**
   * The compare-and-swap failed, because the branch pointed to `found` instead of `expected`.
   * `landed` counts the first commits of `chain` that are on the branch anyway, from an earlier try
   * whose outcome was lost.
   */
  | {
      readonly ok: false;
      readonly found: string | null;
      readonly landed: number;
      /** The ids under which those `landed` commits are on the branch. */
      readonly commits?: readonly string[];
      readonly changes?: LandedChanges;
      /** The tree of `found`. */
      readonly tree?: string;
      /** Tasks that were ready earlier, but whose commits the branch no longer contains. */
      readonly removed?: readonly string[];
    };
