/** The options and the result of `skein check`, which judges a change that no run made. */
import type { work } from '../contracts/index.ts';
import type { Prepared, RunRequest } from '../types.ts';
import type { ReproductionFile } from '../verdict/reproduction/reproduction-files.ts';

/**
 * What to check, and the settings that take precedence over the `skein.yaml` of the base commit.
 */
export interface CheckOptions {
  /**
   * A branch, a commit, `A..B` or `A...B`. Default: the working tree, with its staged, unstaged and
   * untracked files.
   */
  readonly change?: string;
  /**
   * The change is compared with its merge base with this revision. Default: HEAD, or the default
   * branch if HEAD contains it.
   */
  readonly base?: string;
  /** What the change is meant to do. Screening uses it like the text of a task. */
  readonly message?: string;
  /** Test files that were written without seeing the change, relative to `cwd`. */
  readonly reproduction?: readonly string[];
  /** The shell line that runs those files. Default: the repository's test checks. */
  readonly reproductionCommand?: string;
  /**
   * An agent, named as for `--agent`, that examines a change which has passed the checks. It costs
   * one attempt. Default: none.
   */
  readonly reviewer?: string;
  /** The most that the reviewer may spend, in USD. Default: as for a run. */
  readonly maxCostUsd?: number;
  /** Default: the top of the repository. */
  readonly cwd?: string;
  /** Shell lines that replace the configured or detected checks. */
  readonly checks?: readonly string[];
  /** Kinds of change that pass without review. */
  readonly allow?: readonly work.ReviewKind[];
  /** Screening flags that hold the change. */
  readonly hold?: readonly ('new-dependency' | 'network-call' | 'special-case')[];
  /** A change with a weaker label is held. Default: `none`. */
  readonly require?: 'verified' | 'confirmed' | 'none';
  /** How much to measure of what the tests pin down. Default: `quick`. */
  readonly evidence?: 'off' | 'quick' | 'full';
  /** The names of environment variables that the checks receive. */
  readonly passEnv?: readonly string[];
  /**
   * Paths, git-ignored files and local services that the checks may use, in addition to those of
   * `skein.yaml`.
   */
  readonly access?: Partial<work.Access>;
  /**
   * False is like `--no-sandbox`. Default: true, unless `skein.yaml` turns it off both in the base
   * and in the working tree.
   */
  readonly sandbox?: boolean;
  /** Stops the checks. The result is then a problem of the kind `policy`. */
  readonly signal?: AbortSignal;
  /** If true, the checks run again even if their results are cached. Default: false. */
  readonly rerun?: boolean;
  /** Called when the checks start on the change, and on the base if they have to run there. */
  readonly onStage?: (stage: 'baseline' | 'change') => void;
  /**
   * Called at most once, if the verdict is known while evidence is still being gathered. The report
   * has no evidence yet.
   */
  readonly onVerdict?: (report: CheckReport) => void;
}

/** One change to judge, with everything that its report depends on besides its files. */
export interface CheckJob {
  /**
   * The settings, as the request of a run without tasks or agents. Its `cwd` is the top of the
   * repository.
   */
  readonly request: RunRequest;
  /** Remarks on the settings. */
  readonly notes: readonly string[];
  readonly range: Pick<CheckReport, 'base' | 'change'>;
  readonly reproduction: readonly ReproductionFile[];
  readonly options: CheckOptions;
  /** Prepares that run at the base commit. Throws `ProblemError`. */
  prepare(): Promise<Pick<Prepared, 'spec' | 'notes'>>;
  /**
   * Reserves the reviewer's share of the daily budget under this name, and returns the limits with
   * it. Throws `ProblemError`.
   */
  reserveBudget(name: string, spec: Prepared['spec']): Promise<work.Limits>;
}

/** The verdict on one change, with its reasons and evidence. */
export interface CheckReport {
  /**
   * `held` means that no check got worse but a person must review the change. An `empty` change was
   * not checked.
   */
  readonly verdict: 'passed' | 'held' | 'rejected' | 'empty';
  /** The commit that the change was compared with, and the revision from which it was derived. */
  readonly base: { readonly name: string; readonly commit: string };
  /** `commit` is null for the working tree. */
  readonly change: { readonly name: string; readonly commit: string | null };
  /** Whether any check was run on the base. False if none had to be, or its results were cached. */
  readonly ranBase: boolean;
  /** The first 200 changed files. */
  readonly files: readonly work.FileChange[];
  readonly filesTotal: number;
  /**
   * The results with the change. Empty if screening rejected it, or its dependencies could not be
   * installed.
   */
  readonly verdicts: readonly work.VerdictSummary[];
  /** Why the change is rejected. */
  readonly violations: readonly work.Violation[];
  /** The violations with the output of the failing checks. Empty unless the change is rejected. */
  readonly failure: string;
  /** Why the change is held. */
  readonly reasons: readonly work.ReviewReason[];
  /**
   * True if the change is held because a check could not run on it, or the reviewer gave no
   * verdict.
   */
  readonly isIncomplete: boolean;
  /** True if the change is held without the label that `require` asks for. */
  readonly lacksRequiredLabel: boolean;
  /** The checks that cannot judge a change, with the end of their output. */
  readonly unusable: readonly work.UnusableCheck[];
  /** The reasons for review that `allow` covers. */
  readonly allowed: readonly work.ReviewReason[];
  /** The screening flags that `hold` does not list. */
  readonly flagged: readonly work.ReviewReason[];
  /** Tests that fail without the change and pass with it. */
  readonly verifiedBy: readonly string[];
  /** Tests that the change adds, but that were not shown to fail without it. */
  readonly newTests: readonly string[];
  /** Null if the change is rejected or empty, or could not be tested. */
  readonly evidence: work.Evidence | null;
  /**
   * Set if a reviewer ran: its cost in millionths of a USD, or null if that is unknown, and the
   * test files that it wrote.
   */
  readonly review?: {
    readonly agent: string;
    readonly cost: number | null;
    readonly files: readonly { readonly path: string; readonly text: string }[];
  };
  /** Tests that failed and then passed on the same tree. */
  readonly flaky: readonly string[];
  readonly notes: readonly string[];
}
