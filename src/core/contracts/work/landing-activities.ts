/**
 * Payloads and results of the activities of a run's landing queue. `baseline` runs the checks before any change, `compose`
 * applies a change on top of those queued before it, `check` tests the result, and `land` moves the run's branch to it.
 */
import type { BlobRef } from '../../ports/index.ts';
import type { MergeStart } from './merges.ts';
import type { LandedChanges } from './results.ts';
import type { CheckSpec, Regenerate, RunSpec } from './specs.ts';
import type { ReviewReason, VerdictSummary, Violation } from './verdicts.ts';

/**
 * `work.baseline` (idempotent) runs the checks twice on fresh clones of the base tree. The result's `unstable` lists what
 * differed between the two.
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
  /** The command that regenerates derived files. It is tried on this tree, and reported as unusable if it fails. */
  readonly regenerate?: Regenerate;
  /** For an attempt of a merge task: this commit is merged into `commit`, and the checks run on it instead. */
  readonly merge?: { readonly commit: string; readonly task: string; readonly fence: number };
}
export interface BaselineResult {
  readonly verdicts: readonly VerdictSummary[];
  readonly blob: BlobRef;
  readonly unstable: readonly string[];
  readonly serial: boolean;
  readonly notes: readonly string[];
  /** For each check that failed or timed out, up to 20 lines to show first: failing tests, findings, or the end of its output. */
  readonly red?: readonly { readonly check: string; readonly lines: readonly string[] }[];
  /** Checks that cannot judge a change, because they fail only inside Skein or end before any test runs. */
  readonly unusable?: readonly UnusableCheck[];
  readonly merge?: MergeStart;
}

export interface UnusableCheck {
  readonly check: string;
  /** One sentence: what goes wrong. */
  readonly cause: string;
  /** One sentence: the command or setting that fixes it. */
  readonly remedy: string;
}

/**
 * `work.compose` (idempotent) applies the change as one commit on `onto`. The same payload gives the same commit id if
 * `regenerate` is deterministic.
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
  /** A second parent. `base` is then the commit into which it was merged. */
  readonly merge?: string;
  readonly message: string;
  /** Seconds since the epoch, for author and committer. */
  readonly time: number;
  /** The commit also gets what this command writes. */
  readonly regenerate?: Regenerate & Pick<CheckPayload, 'setup' | 'sandbox' | 'installOnline'>;
  /** If absent, the output of `regenerate` is not screened. */
  readonly screening?: OutputScreening;
}

/** What screening needs to know about the run and the task to judge regenerated files. */
export interface OutputScreening {
  readonly checks: readonly CheckSpec[];
  /** Command lines of the task's own checks and of those of earlier tasks. */
  readonly commands: readonly string[];
  /** The task's claims, if they waive a review. */
  readonly claims: readonly string[];
  readonly hold: NonNullable<RunSpec['hold']>;
}

/** What the `regenerate` command did to a composed tree. */
export interface Regeneration {
  /** The files that it changed, at most 20. */
  readonly files: readonly string[];
  readonly filesTotal: number;
  /** Reasons for review that its output gave, whether or not they are allowed. */
  readonly review?: readonly ReviewReason[];
  /** Its output changes a test, a check's script or configuration, or dependencies. */
  readonly altersChecks?: boolean;
  /**
   * Set if the command failed, in which case the tree has none of its output. `byChange` is true if it succeeds without the
   * change.
   */
  readonly failed?: { readonly cause: string; readonly output: string; readonly byChange: boolean };
}
export type ComposeResult =
  | { readonly ok: true; readonly commit: string; readonly tree: string; readonly regeneration?: Regeneration }
  /**
   * `conflicts` lists the conflicting paths. If it is empty, nothing remains of the change, because `onto` already has it or
   * `regenerate` has `undone` it.
   */
  | { readonly ok: false; readonly conflicts: readonly string[]; readonly undone?: boolean };

/**
 * `work.check` (idempotent) runs the run's checks and those of the batch's tasks on exactly this tree, and compares them with the
 * baseline.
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
  /** Names of checks that must be better than at the baseline. */
  readonly mends: readonly string[];
  readonly setup: string | null;
  readonly baseline: BlobRef;
  readonly unstable: readonly string[];
  readonly serial: boolean;
  readonly sandbox: RunSpec['sandbox'];
  /** The checks of tasks that have already landed. Each must still pass. */
  readonly guards?: readonly { readonly task: string; readonly command: string }[];
  /** Set when `commit` adds exactly one change to the tree that `baseline` describes. */
  readonly single?: {
    /** The parent of `commit`. */
    readonly parent: string;
    readonly claims: readonly string[];
    /** `TakeResult.altersChecks`: the previous version of its tests and checks is run against the new code. */
    readonly altersChecks: boolean;
    /** What the user asked for. Set when tests fail before the change, since it may name some of them. */
    readonly asked?: { readonly title: string; readonly text: string };
  };
  /** True when installing changed dependencies may use the network. */
  readonly installOnline?: boolean;
  /** Checks that were unusable on the tree that `baseline` describes. */
  readonly unusable?: readonly string[];
}
export interface CheckResult {
  readonly verdicts: readonly VerdictSummary[];
  readonly violations: readonly Violation[];
  readonly blob: BlobRef;
  /** The feedback for the agent's next attempt. At most 16 KiB. */
  readonly failure: string;
  /**
   * Reasons for review that the checks found. Waivers for files claimed by name are already applied, but the `allow:` setting is
   * not.
   */
  readonly review?: readonly ReviewReason[];
  /** The explanation, if the checks could not run because changed dependencies could not be installed offline. */
  readonly untested?: string;
  /** Tests or task checks that run and fail without the change, and pass with it; at most 10. Only with `single`. */
  readonly verifiedBy?: readonly string[];
  /** When nothing verifies the change: its new tests, and those that could not load without it; at most 10. */
  readonly newTests?: readonly string[];
  /** Tests (`check: test`) or checks that failed and then passed on the same tree, at most 20. */
  readonly flaky?: readonly string[];
  /**
   * The baseline for later changes, once this tree has landed: verdicts of the run's checks alone, and those of the unusable checks
   * that are still unusable. Missing when no status, test or finding differs from `baseline`.
   */
  readonly next?: { readonly blob: BlobRef; readonly unusable: readonly string[] };
}

/**
 * `work.land` (idempotent) moves the run's branch from `expected` to `commit` by compare-and-swap. That ref update is the commit
 * point, so a batch lands completely or not at all.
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
   * Every commit up to `commit`, oldest first, with its task. The first one's parent has the tree of `expected`. If a `message`
   * is given, the commit that lands is a copy with that message, the same tree and dates, and the landed parent.
   */
  readonly chain: readonly {
    readonly task: string;
    readonly fence: number;
    readonly commit: string;
    readonly message?: string;
  }[];
}
export type LandResult =
  /** `commits` has the id under which each entry of the chain landed. If it is absent, the ids are unchanged. */
  | {
      readonly ok: true;
      readonly commit: string;
      readonly already: boolean;
      readonly commits?: readonly string[];
      readonly changes?: LandedChanges;
    }
  /**
   * The branch was at `found` instead. `landed` counts the chain's leading commits that an earlier attempt, whose outcome was
   * lost, already put on it.
   */
  | {
      readonly ok: false;
      readonly found: string | null;
      readonly landed: number;
      /** Ids of those commits on the branch. */
      readonly commits?: readonly string[];
      readonly changes?: LandedChanges;
      /** The tree of `found`. */
      readonly tree?: string;
      /** Tasks that had landed up to `expected` and that `found` no longer contains. */
      readonly removed?: readonly string[];
    };
