/**
 * The evidence that a change does its task, beyond passing the checks. One pipeline produces it for
 * runs, `skein watch`, `skein check` and `codingAgent`. Line numbers start at 1 and refer to the
 * changed version of a file.
 *
 * - A *reproduction* is a set of tests that fail without the change, written by an author who never
 *   saw the change.
 * - A *hunk* is a contiguous edit to a file that is not a test. Hunks that cannot change behaviour,
 *   such as comments, are ignored.
 * - A *mutant* is a small fault that is injected into a changed line.
 *
 * Every list is bounded, because the evidence is stored in task records. The counts beside the
 * lists are exact.
 */
import type { BlobRef } from '../../../../core/ports/index.ts';

/** `unverified` is shown as "unproven". */
export type EvidenceLabel = 'confirmed' | 'verified' | 'unverified';

/**
 * Lines `from` to `to` of a file, inclusive. For removed code, both are the line that now follows
 * it.
 */
export interface LineRange {
  readonly path: string;
  readonly from: number;
  readonly to: number;
}

/** Which of the changed executable lines ran during the tests. */
export interface LineCoverage {
  readonly total: number;
  readonly ran: number;
  /** At most 30 ranges. */
  readonly notRun: readonly LineRange[];
}

/**
 * The results of running the tests with one fault at a time. The faults that `caught`, `survived`
 * and `unbuildable` do not add up to were not tried, and `TestStrength.notMeasured` says why.
 */
export interface Trials<Survivor> {
  readonly total: number;
  /** A test failed or hung. */
  readonly caught: number;
  /** No test noticed. This includes faults in code that no test runs. */
  readonly survived: number;
  /** The code or its tests no longer compiled or loaded, which says nothing about the tests. */
  readonly unbuildable: number;
  /** At most 20 of those that survived. */
  readonly survivors: readonly Survivor[];
}

export interface SurvivingMutant {
  readonly path: string;
  readonly line: number;
  /**
   * Completes the sentence "no test would notice if", such as `< were <=`. At most 120 characters.
   */
  readonly change: string;
}

/**
 * How much of a change the tests pin down. A measurement that is absent or incomplete has an entry
 * in `notMeasured`.
 */
export interface TestStrength {
  readonly lines?: LineCoverage;
  /** Each hunk is reverted on its own. */
  readonly hunks?: Trials<LineRange>;
  readonly mutants?: Trials<SurvivingMutant>;
  /**
   * The test checks against which some fault was not tried, because their directory does not hold
   * its file. At most 10.
   */
  readonly otherChecks?: readonly string[];
  /** `why` is a short clause, such as `the time budget ran out`. At most 6 entries. */
  readonly notMeasured: readonly {
    readonly what: 'lines' | 'hunks' | 'mutants';
    readonly why: string;
  }[];
}

/** Something that the task asks for, as the author of a reproduction lists it. */
export interface Requirement {
  readonly text: string;
  /** The names of its tests. */
  readonly tests: readonly string[];
  /** Why no test is possible, if it has none. */
  readonly untestable?: string;
}

export interface RequirementResult {
  readonly text: string;
  /**
   * `shown`: a test of it fails without the change, and all pass with it. `left`: the reviewer must
   * judge it, as `why` says.
   */
  readonly status: 'shown' | 'failing' | 'left';
  /** The number of its tests that pass, or that fail if it is `failing`. */
  readonly tests: number;
  readonly why?: string;
  /** Set if a test that is listed for it did not run. */
  readonly hasUnrunTest?: true;
}

/** What the author of a reproduction changed after seeing it fail with a change. */
export interface Correction {
  /** The removed and added lines. At most 2,000 characters. */
  readonly diff: string;
  /** The ways in which it may demand less than before. Any of them holds the change. At most 5. */
  readonly concerns: readonly string[];
}

/** Why a task has no reproduction. */
export interface NoReproduction {
  readonly author: string;
  readonly missing: string;
  readonly requirements?: readonly Requirement[];
  /**
   * Set if the author's last message was a question. After a reply, it tries again at the commit
   * `base`.
   */
  readonly asked?: { readonly question: string; readonly base: string };
}

/**
 * A file of a reproduction that was committed as `path`, because someone else had created `from`
 * too.
 */
export interface RenamedTests {
  readonly from: string;
  readonly path: string;
  /** The identifiers that had to change with it, each with its new name. */
  readonly names: readonly { readonly from: string; readonly to: string }[];
}

/**
 * Tests that reproduce a task. Their files stay out of the repository until they land, so that no
 * fixing agent can read them.
 */
export interface Reproduction {
  /** The agent that wrote it, or `user` if a person named the tests. */
  readonly author: string;
  /** JSON that maps each path to `{ mode, base64 }`. */
  readonly files: BlobRef;
  /** The first 20 paths. */
  readonly paths: readonly string[];
  /** The shell line that runs the tests, or null if the repository's test checks do. */
  readonly command: string | null;
  /** Text that the author expects in the output of the failing tests, or null. */
  readonly expect: string | null;
  /** Without a list, the task counts as one requirement. */
  readonly requirements?: readonly Requirement[];
  readonly correction?: Correction;
  readonly renamed?: readonly RenamedTests[];
  /**
   * Set once the tests are known to fail for the task's reason: the tree on which they failed, and
   * their verdicts there.
   */
  readonly failsAt?: { readonly tree: string; readonly verdicts: BlobRef };
}

/** A reproduction as the follow-ups of its task get it. */
export interface KeptReproduction
  extends Omit<Reproduction, 'failsAt'>, Pick<ReproductionResult, 'notRunByChecks'> {
  /** The tree to which its author added the tests. */
  readonly writtenFor: string;
  /** The commit of that tree, if it is known. */
  readonly writtenAt?: string;
  /** Empty if the tests were committed. */
  readonly leftOutBecause: string;
}

/**
 * The committed work that a follow-up continues. The evidence of the follow-up is about both
 * together.
 */
export interface EarlierWork {
  /** The id of the original task. */
  readonly task: string;
  /** The first commit of the run that has the work. */
  readonly commit: string;
  /** The commit on which the work is based. Default: the parent of `commit`. */
  readonly base?: string;
  readonly reproduction?: KeptReproduction | NoReproduction;
  /** These two are absent if the work's evidence is not known. */
  readonly label?: EvidenceLabel;
  readonly verifiedBy?: readonly string[];
  /** Set if screening kept the work from being confirmed. */
  readonly wasHeld?: true;
}

export interface ReproductionResult {
  /**
   * `passes`: its tests fail without the change and pass with it. `fails`: some still fail.
   * `missing`: there is no usable reproduction, as `detail` explains.
   */
  readonly status: 'passes' | 'fails' | 'missing';
  readonly author: string;
  readonly paths: readonly string[];
  /** The number of tests that fail without the change. 1 if the runner does not name its tests. */
  readonly total: number;
  /** The first 10 of them. */
  readonly tests: readonly string[];
  /** The number of tests that fail with the change, and the first 10 of them. */
  readonly failed: number;
  readonly failing: readonly string[];
  /**
   * For `fails`, the end of the failing tests' output. For `missing`, the reason. For `passes`, it
   * is empty unless the tests could not be added to the change, and then says why. At most 4,000
   * characters.
   */
  readonly detail: string;
  /**
   * Absent if no requirement was assessed, as for a missing reproduction whose author listed none.
   */
  readonly requirements?: readonly RequirementResult[];
  readonly correction?: Correction;
  /** The files that were added to the change, if no check reports their tests. */
  readonly notRunByChecks?: readonly string[];
  readonly renamed?: readonly RenamedTests[];
}

/**
 * A test of the reviewer agent that fails with the change. It is a regression if it passes without
 * the change.
 */
export interface Objection {
  readonly test: string;
  readonly isRegression: boolean;
}

/** A reviewer's answer, if it wrote tests. They are stored like those of a reproduction. */
export interface ReviewWithTests {
  readonly tests: Reproduction;
  /** The reason in its verdict, or null if it passed the change. */
  readonly hold: string | null;
  /** A further objection, which it could not put in a test. */
  readonly opinion?: string;
  /** The objections that went back to the change's agent. */
  readonly shown?: readonly Objection[];
}

/**
 * Asks `work.check` to run a reviewer's tests on two commits. `baseline` has the verdicts of
 * `base`.
 */
export interface ReviewerTestRequest {
  readonly tests: Reproduction;
  /** Those to an earlier version of the change. */
  readonly objections: readonly Objection[];
  readonly base: string;
  readonly change: string;
  readonly baseline: BlobRef;
}

/** How one change fares in a reviewer's tests. */
export interface ReviewerTrial {
  /** The first 10 of the `failed` tests. */
  readonly objections: readonly Objection[];
  readonly failed: number;
  /** The files with those tests, and the end of their output. */
  readonly source?: string;
  readonly output?: string;
  /** The files that the change passes. */
  readonly passing?: Reproduction;
  /** Why the tests are not usable or, with `passing`, why they are not committed. */
  readonly leftOut?: string;
}

export interface ReviewerEvidence extends Omit<ReviewerTrial, 'passing'> {
  readonly author: string;
  /** The objections to an earlier version, if this one passes all tests. */
  readonly repaired: readonly Objection[];
  /** The reviewer's files in the change's commit. */
  readonly committed: readonly string[];
  /** The reviewer's own words, and the answer of the change's agent. */
  readonly reason?: string;
  readonly response?: string;
}

/**
 * An image that a check writes differently with the change. The images are PNG, JPEG, GIF or WebP.
 */
export interface ChangedPicture {
  readonly check: string;
  /** Relative to the top of the checkout. */
  readonly path: string;
  readonly takenBy: 'tests' | 'reproduction';
  /** Null if no check wrote it without the change. */
  readonly before: BlobRef | null;
  /** Set if `before` comes from running the new tests on the code without the change. */
  readonly isFromNewTests?: true;
  /** Null if the check no longer writes it. */
  readonly after: BlobRef | null;
}

/** A file with the name of an image that a check wrote, and why it was not kept. */
export interface LeftOutPicture {
  readonly path: string;
  readonly why: string;
}

export interface PictureList {
  readonly changed: readonly ChangedPicture[];
  /** At most 100 for each check. */
  readonly leftOut: readonly LeftOutPicture[];
}

/**
 * How the images that the checks write differ with the change, and how many image files it changes.
 */
export interface Pictures {
  readonly changed: number;
  readonly unchanged: number;
  readonly leftOut: number;
  readonly files: number;
  /** The JSON of a `PictureList`. */
  readonly list: BlobRef;
}

/**
 * A step that changes the schema of an empty private `database`, and fails if one of `paths` is
 * made invalid.
 */
export interface AppliedMigrations {
  readonly check: string;
  readonly database: string;
  readonly paths: readonly string[];
  /**
   * Its result on the database that the base's job left. `failed` rejects a change, unless that
   * rewrites a migration of the base.
   */
  readonly upgrade: 'passed' | 'failed' | 'untested';
  /** Absent if the upgrade passed. */
  readonly why?: string;
}

/** What `work.check` measures about one change. */
export interface Measurements extends TestStrength {
  /** Absent if none was asked for. */
  readonly reproduction?: ReproductionResult;
  /** Absent unless a reviewer agent wrote tests. */
  readonly reviewer?: ReviewerEvidence;
  /**
   * For a verified change, whether it brings the tests that verify it. Absent if that is unknown.
   */
  readonly verifiedByAuthor?: boolean;
  /**
   * The first 10 migrations of the change. `check` and `database` are those of the first step that
   * applies any.
   */
  readonly migrations?: {
    readonly paths: readonly string[];
    readonly total: number;
    readonly check?: string;
    readonly database?: string;
    /** Absent if the steps were not observed. */
    readonly applied?: readonly AppliedMigrations[];
    /**
     * Set if another step may apply them unseen. It says why, or is empty if the checks may have a
     * database that is no private server.
     */
    readonly unobserved?: string;
  };
  /** See `RunSpec`. */
  readonly jobsNotRun?: readonly string[];
  /**
   * For a follow-up, set if the lines, hunks and mutants include those of the task's earlier work.
   */
  readonly isCumulative?: true;
  /** For a follow-up, set if screening kept the task's earlier work from being confirmed. */
  readonly wasHeld?: true;
  /** Absent if no check writes an image and no image file changes. */
  readonly pictures?: Pictures;
}

/**
 * Tests that the candidate `testsOf` added and passes, but that the code of the candidate `codeOf`
 * fails.
 */
export interface CrossTest {
  readonly codeOf: number;
  readonly testsOf: number;
  readonly failed: number;
  /** The first 3 of them. */
  readonly failing: readonly string[];
}

/**
 * What ranks one candidate above another, most important first. `order` means that nothing else
 * tells them apart.
 */
export type RankingCriterion =
  | 'screening'
  | 'dependencies'
  | 'reproduction'
  | 'rival-tests'
  | 'label'
  | 'review'
  | 'hunks'
  | 'mutants'
  | 'order';

/** The outcome of giving a task to several attempts. Attempts are identified by their numbers. */
export interface CandidateComparison {
  /** The number of attempts that were started as candidates. */
  readonly total: number;
  /** Those that passed the checks, best first. */
  readonly ranked: readonly number[];
  /** For each of `ranked` but the last, the criterion that puts it above the next. */
  readonly decidedBy?: readonly RankingCriterion[];
  /** Tests on which those behave differently. At most 10. */
  readonly differences: readonly {
    readonly test: string;
    readonly passes: readonly number[];
    readonly fails: readonly number[];
  }[];
  readonly differencesOmitted: number;
}

export interface Evidence extends Measurements {
  readonly label: EvidenceLabel;
  readonly candidates?: CandidateComparison;
}

/** Asks `work.check` for `Measurements` of the change from `parent` to the checked commit. */
export interface EvidenceRequest {
  readonly parent: string;
  /**
   * What `TestStrength` measures. `quick` is the changed lines. `full` tries every fault
   * within a generous limit, and `off` measures nothing.
   */
  readonly depth: 'off' | 'quick' | 'full';
  readonly reproduction?: Reproduction;
  readonly earlier?: EarlierWork;
}
