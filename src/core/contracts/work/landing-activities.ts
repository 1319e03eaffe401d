/** Payloads and results of the activities of the landing queue: baseline, compose, check and land. */
import type { BlobRef } from '../../ports/index.ts';
import type { MergeStart } from './merges.ts';
import type { LandedChanges } from './results.ts';
import type { CheckSpec, Regenerate, RunSpec } from './specs.ts';
import type { ReviewReason, VerdictSummary, Violation } from './verdicts.ts';

/** idempotent: both baselines of the base tree in fresh clones; `unstable` names what disagreed between the two. */
export interface BaselinePayload {
  readonly run: string;
  readonly repository: string;
  readonly commit: string;
  readonly tree: string;
  readonly checks: readonly CheckSpec[];
  readonly setup: string | null;
  /** ms that are left of the time limit. */
  readonly budget: number;
  readonly sandbox: RunSpec['sandbox'];
  /** It is tried on this tree, and is unusable if it fails. */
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
  /** Of each check that was red or did not end in time, what a person reads first: failing tests, findings or its last lines; at most 20. */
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

/** idempotent: the change as one commit on `onto`. The same payload gives the same commit id, if `regenerate` is deterministic. */
export interface ComposePayload {
  readonly run: string;
  readonly repository: string;
  readonly task: string;
  readonly fence: number;
  /** The commit that `take` made and the base it stands on. */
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
  /** Missing = the output of `regenerate` is not screened. */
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
  /** It failed, and the tree has none of its output. `byChange`: it works without the change. */
  readonly failed?: { readonly cause: string; readonly output: string; readonly byChange: boolean };
}
export type ComposeResult =
  | { readonly ok: true; readonly commit: string; readonly tree: string; readonly regeneration?: Regeneration }
  /** Paths in conflict; none = nothing is left of the change, because `onto` holds it already or `regenerate` has `undone` it. */
  | { readonly ok: false; readonly conflicts: readonly string[]; readonly undone?: boolean };

/** idempotent: the run's checks, and those of the tasks in the batch, on exactly this tree; compared with the baseline. */
export interface CheckPayload {
  readonly run: string;
  readonly repository: string;
  /** The last of the batch: its commit holds all of them. */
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
  /** Own checks of tasks that have landed: each must still pass. */
  readonly guards?: readonly { readonly task: string; readonly command: string }[];
  /** Set when `commit` adds exactly one change to the tree that `baseline` describes. */
  readonly single?: {
    /** The commit that it stands on. */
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
  /** The text an agent is given when it has to try again; at most 16 KiB. */
  readonly failure: string;
  /** Reasons for review that the checks found. Claims by name are already applied; `allow:` is not. */
  readonly review?: readonly ReviewReason[];
  /** Set when the checks could not run because changed dependencies could not be installed offline: says why. */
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
 * idempotent: moves the run's branch from `expected` to `commit` by compare-and-swap; the ref is the commit point. All of a batch lands
 * by the one move, or nothing of it.
 */
export interface LandPayload {
  readonly run: string;
  readonly repository: string;
  /** The last of the batch. */
  readonly task: string;
  readonly fence: number;
  readonly branch: string;
  readonly expected: string;
  readonly commit: string;
  /**
   * Every commit up to `commit`, oldest first, with its task. The first one stands on a commit with the tree of `expected`. Where a
   * `message` is given, the commit that lands is a copy with that message, the same tree and dates, and the landed parent.
   */
  readonly chain: readonly {
    readonly task: string;
    readonly fence: number;
    readonly commit: string;
    readonly message?: string;
  }[];
}
export type LandResult =
  /** `commits`: what each entry of the chain landed as; missing = the chain's own commits. */
  | {
      readonly ok: true;
      readonly commit: string;
      readonly already: boolean;
      readonly commits?: readonly string[];
      readonly changes?: LandedChanges;
    }
  /** `landed`: how many of the chain's first commits are on the branch already, by a try whose outcome got lost. */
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
