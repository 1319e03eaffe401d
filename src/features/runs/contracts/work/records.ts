/**
 * The stored records of a run (one execution of a task list by coding agents), which status
 * displays and reports read. Costs are in micro-units (millionths of the currency unit).
 * - The *tip* is the head of the run's branch.
 * - The field `fence` is an attempt's number.
 * - The *reviewer* is an optional agent that compares each diff with its task.
 * - The user's `allow:` setting lists the kinds of change that land without review, and `hold:` the
 *   flags that require review.
 * - A check is *unusable* if it cannot judge a change, for example because it fails only inside
 *   Skein.
 */
import type { BlobRef } from '../../../../core/ports/index.ts';
import type { AccountedHunk } from '../accounted-hunks.ts';
import type { LeftOut } from '../left-out.ts';
import type { AgentUsage, FileChange, Over, VetResult } from './attempt-activities.ts';
import type {
  CandidateComparison,
  Evidence,
  EvidenceLabel,
  NoReproduction,
  Reproduction,
  ReviewerTrial,
  ReviewWithTests,
} from './evidence.ts';
import type { AttachedImage } from './fields.ts';
import type { ProbeResult } from './goal-protocol.ts';
import type {
  AddedTests,
  AssessResult,
  BaselineResult,
  CheckResult,
  CommitContent,
  Regeneration,
  UnusableCheck,
} from './landing-activities.ts';
import type { Combines, MergeRequest, MergeStart, TaskConflict, Unresolved } from './merges.ts';
import type { DecisionRecord, LandedChange } from './results.ts';
import type { RouteReason } from './routing.ts';
import type { ProbeSpec, RunSpec, TaskSpec } from './specs.ts';
import type { ReviewReason, VerdictSummary, Violation } from './verdicts.ts';

/**
 * There is no phase for a crash. Commands show an unfinished run as `interrupted` if its host has
 * died.
 */
export type RunPhase = 'baseline' | 'working' | 'draining' | 'stopped' | 'finished';

/** The latest alert for one rule and set of labels. */
export interface AlertRecord {
  readonly rule: string;
  readonly severity: 'page' | 'ticket';
  readonly state: 'firing' | 'resolved';
  readonly labels: string;
  readonly detail: string;
  readonly runbook: string;
  readonly at: number;
}

export interface Used {
  readonly cost: number;
  /** Set when a part of `cost` was estimated. */
  readonly isEstimate?: true;
  readonly tokens: number;
  /** The part of `tokens` that came from a provider's cache. Absent if none was reported. */
  readonly cachedTokens?: number;
}

export interface TipBaseline {
  readonly blob: BlobRef;
  /** The names of the checks that do not pass. */
  readonly failing: readonly string[];
  readonly unusable: readonly UnusableCheck[];
}

/** A usage limit of a model provider, which pauses an agent until it resets. */
export interface UsageLimit {
  readonly agent: string;
  /** When the agent may start again. */
  readonly until: number;
  /**
   * False if the provider gave no usable reset time, so that `until` is only the time of the next
   * try.
   */
  readonly isResetKnown: boolean;
  /** How many times in a row the agent has been paused. */
  readonly pauses: number;
  /** The provider's own message. */
  readonly message: string;
}

/**
 * Where the time of a run's sessions went. `current` is the interval that has not been added yet.
 */
export interface TimeSpent {
  readonly agentsMs: number;
  readonly checksMs: number;
  readonly skeinMs: number;
  readonly current?: { readonly on: 'agentsMs' | 'checksMs' | 'skeinMs'; readonly since: number };
}

export interface RunRecord {
  /** The run's specification, without its tasks, which have records of their own. */
  readonly spec: Omit<RunSpec, 'tasks'>;
  readonly phase: RunPhase;
  /** Why the run is draining, stopped or finished. Empty while it is working. */
  readonly reason:
    | ''
    | 'done'
    | 'time'
    | 'budget'
    | 'limit'
    | 'drained'
    | 'killed'
    | 'agent-failing'
    | 'quota'
    | 'login'
    | 'exposed-server'
    | 'review'
    | 'input'
    | 'baseline-failed'
    | 'landing-refused';
  /** A readable explanation of `reason`. */
  readonly detail: string;
  /** With the reason `quota`: the agent that its provider refused. */
  readonly quotaAgent?: string;
  /** True if running work was cancelled instead of being allowed to finish. */
  readonly cancelling: boolean;
  readonly tip: string;
  readonly landed: number;
  readonly startedAt: number;
  /** End of the current session's time limit. */
  readonly deadline: number;
  readonly endedAt: number | null;
  readonly time?: TimeSpent;
  readonly spent: number;
  /** The number of attempts with neither a reported cost nor a declared price. */
  readonly unknownCosts: number;
  /** The latest warning about the price of each agent. */
  readonly priceNotes?: Readonly<Record<string, string>>;
  /** At most 50, the newest first. */
  readonly alerts?: readonly AlertRecord[];
  /** The reported cost and tokens of each agent, over all sessions. */
  readonly used?: Readonly<Record<string, Used>>;
  readonly baseline: BaselineResult | null;
  /** Check results of the tip, once they differ from `baseline`. Changes are compared with them. */
  readonly tipBaseline?: TipBaseline;
  /** The tree of the tip, once it has moved. */
  readonly tipTree?: string;
  /**
   * Set if the checks must run again on the tip before anything lands, because the branch was moved
   * outside Skein, a check was unusable, or the baseline was deferred.
   */
  readonly remeasure?: {
    readonly state: 'due' | 'running' | 'done';
    readonly fence: number;
    readonly tip?: string;
  };
  /** The scopes of the halts that currently pause part of the run. */
  readonly held?: readonly string[];
  /**
   * The latest usage limit of each agent that has not worked since. An entry whose `until` has
   * passed pauses nothing.
   */
  readonly usageLimits?: readonly UsageLimit[];
  /** How often the branch was found to have been moved outside Skein. */
  readonly moved: number;
  /** The number of sessions: 1 for the first `run`, plus one for each `resume`. */
  readonly sittings: number;
  /**
   * Set if this session was opened to resolve conflicts. It starts only these tasks and their
   * follow-ups.
   */
  readonly only?: readonly string[];
}

/**
 * The normal path is `waiting` (for dependencies), `ready` (to start), `preparing` (the workspace),
 * `working`, `taking` (the diff), `vetting` (quick checks), `queued` (composing and checking),
 * `landing` and `landed` (on the run's branch, which the manual calls ready). The other states are:
 * - `held`: its change needs review.
 * - `needs-input`: its agent waits for a reply.
 * - `open`: abandoned until the run is resumed.
 * - `blocked`: a dependency is `open`.
 * - `failed`: its input is corrupt, or it was cancelled.
 */
export type TaskState =
  | 'waiting'
  | 'ready'
  | 'preparing'
  | 'working'
  | 'taking'
  | 'vetting'
  | 'queued'
  | 'landing'
  | 'landed'
  | 'held'
  | 'needs-input'
  | 'open'
  | 'blocked'
  | 'failed';

export interface AttemptRecord {
  readonly fence: number;
  readonly agent: string;
  readonly base: string;
  /** The earlier change that its workspace started with. */
  readonly from?: string;
  /**
   * Set if the attempt writes a reproduction instead of a change. Its `patch` has the tests, and
   * `change` stays null.
   */
  readonly role?: 'reproduction';
  /**
   * Set if the author of the reproduction was shown how it fails with a change, and could correct
   * it.
   */
  readonly isCorrection?: true;
  /**
   * Set if the author revises the reproduction after a person's reply. It sees neither a change nor
   * a failure.
   */
  readonly isRevision?: true;
  /**
   * Set if the attempt started beside another one of its task. It has a `lane` until the task gets
   * to it.
   */
  readonly isEarly?: true;
  readonly lane?: Lane;
  /** Why this agent was chosen. */
  readonly route?: RouteReason;
  /**
   * If the attempt started from other agents' edits, those agents. Recorded only if the run uses
   * `quarantine`, which holds the changes of new agents for review.
   */
  readonly coauthors?: readonly string[];
  /**
   * The person who made the change by hand. No agent ran, and `agent` only names the agent that the
   * person was replying to.
   */
  readonly editedBy?: string;
  /** Set if git merged a commit automatically, so that no agent ran. */
  readonly automatic?: true;
  /** The remote machine that it ran on, if any. */
  readonly machine?: string;
  /**
   * The retry strategy. 1 is a first attempt. 2 is the same agent again, given its diff and the
   * error. 3 is a fresh agent, given both failures.
   */
  readonly tier: 1 | 2 | 3;
  readonly startedAt: number;
  readonly endedAt: number | null;
  /**
   * The less obvious outcomes:
   * - `reproduced`: wrote the task's reproduction.
   * - `sent-back`: passed the checks, but failed the reproduction or a reviewer's test, or lacked
   *   the required evidence. Its change is still used if no later attempt does better.
   * - `candidate`: passed the quick checks, and waits for its rivals' attempts.
   *   A conflict resolution that loses work is sent back before the checks, with `violations`.
   * - `outscored`: a rival's change became ready instead.
   * - `nothing`: the agent proposed no change.
   * - `asked`: the agent needs input.
   * - `continued`: a reply arrived before the change became ready, and the next attempt starts from
   *   that change.
   */
  readonly outcome:
    | 'running'
    | 'reproduced'
    | 'sent-back'
    | 'candidate'
    | 'landed'
    | 'held'
    | 'outscored'
    | 'nothing'
    | 'asked'
    | 'continued'
    | 'refused'
    | 'conflict'
    | 'interrupted'
    | 'agent-failed';
  /**
   * For the outcome `conflict`: the first 50 files in conflict, and the tasks that changed them
   * first.
   */
  readonly conflict?: {
    readonly files: readonly string[];
    readonly filesTotal: number;
    readonly with: readonly string[];
  };
  /**
   * Set if the agent was given the change of the attempt with this number, in order to resolve its
   * conflicts.
   */
  readonly resolves?: number;
  /** For an attempt that was given conflicts. */
  readonly unresolved?: Unresolved;
  /**
   * The last message of an agent that resolved a conflict. `said` is then the description of the
   * change that it resolved.
   */
  readonly explanation?: string;
  /**
   * For a resolution that was sent back, the ids of the hunks that its agent has to account for.
   */
  readonly asked?: readonly string[];
  readonly accounted?: readonly AccountedHunk[];
  /** The limit that ended it. */
  readonly over?: Over;
  readonly vet: VetResult | null;
  readonly violations: readonly Violation[];
  readonly failure: string;
  /**
   * The micro-units that it was expected to cost, which are reserved while it runs. Null or absent
   * if unknown.
   */
  readonly budget?: number | null;
  readonly cost: number | null;
  /** Set when `cost` was estimated. */
  readonly isEstimate?: true;
  /** The model that the agent's output named. */
  readonly model?: string;
  readonly durationMs: number | null;
  readonly change: string | null;
  readonly patch: BlobRef | null;
  /** The first 50 changed files. */
  readonly files: readonly FileChange[];
  readonly filesTotal: number;
  /** The agent's last message. */
  readonly said?: string;
  /** Written once, when the agent ends. The ledger's `cost` entry of the attempt has its hash. */
  readonly decisionRecord?: DecisionRecord;
  /**
   * True if the next attempt continues this attempt's edits and its agent's conversation, after an
   * interruption or a reply.
   */
  readonly resumable?: boolean;
  /** The check results of `base`, if they differ from the run's baseline. */
  readonly baseline?: BlobRef;
  /**
   * Reasons for review from screening or from the reviewer, including those that `allow:` permits.
   */
  readonly review?: readonly ReviewReason[];
  /**
   * New dependencies and network calls in its diff. Those that `hold:` names are in `review` too.
   */
  readonly flagged?: readonly ReviewReason[];
  readonly leftOut?: LeftOut;
  readonly altersChecks?: boolean;
  /** Micro-units that its most expensive review cost; not part of `cost`. */
  readonly reviewCost?: number;
  /** The model that the reviewer's output named. */
  readonly reviewModel?: string;
  /**
   * The review of this change, or of the one whose objection it answers, and how this change fared
   * in its tests.
   */
  readonly reviewWithTests?: ReviewWithTests;
  readonly reviewerTrial?: ReviewerTrial;
  /** Set with `reviewerTrial` if the change brings no test that verifies it. */
  readonly isVerifiedByOthers?: true;
  /** Set if the reviewer was skipped because the change failed the reproduction. */
  readonly isReviewPostponed?: true;
  /**
   * The check results, kept here only if they caused the change to be held or rejected. For a
   * ready change, see `TaskRecord.verdicts`.
   */
  readonly verdicts?: readonly VerdictSummary[];
  /**
   * What the full checks found on the change's own base. A change is assessed before it is queued
   * if the run asks for a reproduction, for candidates or for a label.
   */
  readonly assessment?: Pick<
    AssessResult,
    'review' | 'untested' | 'verifiedBy' | 'measured' | 'crossTests'
  > &
    Partial<Pick<AssessResult, 'verdicts'>> & {
      /** Read it through `assessedEvidence`. */
      readonly label?: EvidenceLabel;
    };
  /**
   * For an assessed change, its agent's own conversation, which continues if this change is chosen.
   */
  readonly session?: string;
  /** The task's `slot` during this attempt, unless that is 0. */
  readonly slot?: number;
  /** Why the reproduction does not land with the change, although it passes. */
  readonly withoutReproduction?: string;
  /**
   * For a reproduction attempt, the tests that it left. The next such attempt continues from them.
   */
  readonly draft?: Reproduction;
  /** Set if the attempt is one of the candidates that the task was first given to. */
  readonly isCandidate?: true;
  /**
   * A person approved this change for these reasons, or an earlier version with the same lines. It
   * `isOffline` if this version has other dependencies, which may then not be downloaded.
   */
  readonly approval?: {
    readonly by: string;
    readonly reasons: readonly ReviewReason[];
    readonly isOffline?: true;
  };
}

/**
 * The progress of an early attempt, in the terms of `TaskRecord`. It is `ready` once its agent has
 * ended.
 */
export interface Lane extends Required<
  Pick<TaskRecord, 'detail' | 'slot' | 'workspace' | 'session' | 'metered'>
> {
  readonly state: 'preparing' | 'working' | 'ready';
  /** The number of replies that the task had when the attempt started. */
  readonly replies: number;
}

/**
 * A round in which rival agents try the same task in turn, from the same base. The best candidate
 * is queued for landing once all have tried.
 */
export interface RivalRound {
  /** Commit that all of them start from; null until the first one starts. */
  readonly base: string | null;
  /**
   * The agents that still have a turn, in order. The first one is running, unless the task is
   * `ready`.
   */
  readonly left: readonly string[];
  /**
   * The number of the task's latest attempt when the round began. Attempts with a higher number
   * belong to this round. A resumed task starts a new round.
   */
  readonly since: number;
}

/** One row for each probe of the run, in the table `probe`, under its name. */
export interface ProbeRecord {
  readonly spec: ProbeSpec;
  readonly order: number;
  /**
   * A probe that was interrupted by a stop returns to `waiting`. `passed-over` means that it was
   * skipped because it needs a full sandbox, as `detail` explains.
   */
  readonly state: 'waiting' | 'running' | 'done' | 'failed' | 'passed-over';
  readonly detail: string;
  /** Increases with every attempt. */
  readonly fence: number;
  readonly startedAt: number | null;
  readonly endedAt: number | null;
  /** Without the tasks, which have records of their own; null until it is done. */
  readonly result: Omit<ProbeResult, 'tasks'> | null;
  /** The ids of the tasks that it produced. */
  readonly tasks: readonly string[];
}

/**
 * A change in the landing queue. The queue consists of all tasks with a landing entry, ordered by
 * `position`.
 */
export interface LandingEntry {
  readonly position: number;
  /** The attempt whose change this is. */
  readonly fence: number;
  /**
   * The entry's progress. To *compose* an entry is to apply its change on `onto`, the commit of the
   * preceding entry or the tip.
   * - `waiting`: the preceding entry has no commit yet.
   * - `composing`, `composed`: the change is being, or has been, applied. The result is unchecked.
   * - `checking`, `checked`: the checks are running, or have run, on it together with all earlier
   *   entries.
   * - `conflicted`: it does not apply on `onto`.
   * - `landing`: the branch is being moved to it or to a later entry.
   */
  readonly stage:
    | 'waiting'
    | 'composing'
    | 'composed'
    | 'checking'
    | 'checked'
    | 'conflicted'
    | 'landing';
  readonly change: string;
  readonly base: string;
  readonly onto: string;
  readonly commit: string;
  readonly tree: string;
  readonly violations: readonly Violation[];
  readonly failure: string;
  readonly conflicts: readonly string[];
  /** See `ComposeResult`. */
  readonly combined?: readonly string[];
  readonly otherTasks?: readonly (string | null)[];
  /** Set while a conflicted task has locked one of its files. The queue then passes it by. */
  readonly isParked?: true;
  /**
   * The hash of the baseline that the entry's check results were compared with. They are invalid
   * once the tip has a different baseline.
   */
  readonly against?: string;
  /**
   * True if the checks ran before the preceding entries were ready. New dependencies of those
   * entries may not be installed from the network until they land. If that kept the checks from
   * running, they run again after the landing.
   */
  readonly early?: boolean;
  /** True if the check was asked to try a failing change on its own base too. */
  readonly isTriedAlone?: boolean;
  readonly regeneration?: Regeneration;
  readonly addedTests?: AddedTests;
  readonly addedReviewerTests?: AddedTests;
  readonly content?: CommitContent;
  /** The results of the entry's checks, other than `violations`. */
  readonly found?: Pick<
    CheckResult,
    | 'review'
    | 'untested'
    | 'verifiedBy'
    | 'newTests'
    | 'failsWithout'
    | 'measured'
    | 'flaky'
    | 'next'
    | 'omitsTests'
    | 'alone'
  >;
}

/** One message between a task's agent and a person. */
export interface TaskMessage {
  readonly from: 'agent' | 'person';
  readonly by: string;
  /** Empty if the person only submitted edits. */
  readonly text: string;
  readonly at: number;
  readonly images?: readonly AttachedImage[];
  /** The id of a reply. */
  readonly id?: string;
  /** The attempt that wrote or received it. Missing while a reply waits for the next attempt. */
  readonly fence?: number;
}

export interface TaskMerge extends MergeRequest {
  /** Default: `all`. It is lowered when a combination fails the checks. */
  readonly combines?: Combines;
  /**
   * The result of git's automatic merge. It is absent until git has merged, and is cleared if the
   * tip moves in a conflicting way. `baseline` has the check results of the incoming `commit`, with
   * which the merged tree is compared.
   */
  readonly prepared?: MergeStart & {
    readonly baseline: TipBaseline;
    readonly unstable: readonly string[];
  };
}

export interface TaskRecord {
  readonly spec: TaskSpec;
  /**
   * The scheduling position by upward rank (the length of the longest chain of dependent work).
   * Smaller positions start first.
   */
  readonly order: number;
  readonly state: TaskState;
  readonly landing: LandingEntry | null;
  readonly detail: string;
  /** Increases with every attempt. Results with an older number are dropped. */
  readonly fence: number;
  /** Increases with every activity of this task. */
  readonly step: number;
  readonly failures: number;
  readonly conflicts: number;
  readonly conflict?: TaskConflict;
  /**
   * The number of attempts interrupted by a crash, a stop or a refusal. They do not count as
   * failures.
   */
  readonly interruptions: number;
  /**
   * The number of consecutive infrastructure errors, such as a clone or a check that could not be
   * run.
   */
  readonly errors: number;
  /** The id of the agent program's own conversation, which a later attempt can resume. */
  readonly session: string | null;
  readonly workspace: string | null;
  /**
   * Tells apart the directories of candidates that run at the same time. 0 or absent means the
   * task's own directory.
   */
  readonly slot?: number;
  /** Null or absent unless the task has rivals, or its candidates are being tried. */
  readonly round?: RivalRound | null;
  /**
   * The last is the attempt that the task is following. The others are oldest first, except that an
   * early attempt begins at the front, and that any attempt moves to the end when the task turns to
   * it.
   */
  readonly attempts: readonly AttemptRecord[];
  /** The task's reproduction, or why it has none. Absent until one has been attempted. */
  readonly reproduction?: Reproduction | NoReproduction;
  /** Set while the reproduction's author is to be shown this failure, which the best change has. */
  readonly correcting?: string;
  /**
   * Set while the reproduction is revised after a person's reply (`writing`), and the change is
   * then assessed again.
   */
  readonly revision?: 'writing' | 'assessing';
  /** How many of people's replies and rejections the reproduction accounts for. Default: 0. */
  readonly repliesReproduced?: number;
  /** How many of them there were when an objection last went back to the agent. */
  readonly objectedAtReply?: number;
  /** Set once the task's candidates have been compared. */
  readonly comparison?: CandidateComparison;
  /** The ready commit. It is on the run's branch, unless `merge.pick` is set. */
  readonly commit: string | null;
  /**
   * For a ready or held task, the commit that was checked, with its reproduction and derived
   * files. Absent for a merge.
   */
  readonly content?: CommitContent;
  /** What `commit` changed. Written once, when it lands. */
  readonly landedChange?: LandedChange;
  readonly verdicts: readonly VerdictSummary[];
  /**
   * The commit on which `verdicts` were obtained. If several tasks were checked and made ready
   * together, it is the last of their commits.
   */
  readonly checkedAs?: string | null;
  /** Why the last attempt's change is held. Empty or absent unless the task is `held`. */
  readonly needsReview?: readonly ReviewReason[];
  /** For a ready task, the reasons for review that `allow:` or an approval covered. */
  readonly accepted?: readonly ReviewReason[];
  /** For a ready task, the tests or checks that failed before its change and pass with it. */
  readonly verifiedBy?: readonly string[];
  /**
   * For a ready task that is not verified, the tests that pass with its change but were not shown
   * to fail without it.
   */
  readonly newTests?: readonly string[];
  /** See `CheckResult`. */
  readonly failsWithout?: true;
  /** The evidence for a ready or held change. Without it, the change is at most `verified`. */
  readonly evidence?: Evidence;
  /** For a ready task, the derived files that were regenerated in its commit. */
  readonly regenerated?: Pick<Regeneration, 'files' | 'filesTotal'>;
  /**
   * For a ready or held task, the first 50 files in which its insertions and those of others were
   * both kept, with no agent.
   */
  readonly combined?: readonly string[];
  /** Tests that failed and then passed while its changes were checked. */
  readonly flaky?: readonly string[];
  /**
   * Tests that its change, or another in the same batch, may have made flaky. Its later checks
   * repeat them.
   */
  readonly suspects?: readonly string[];
  /** True if the task became ready with permission to install its dependencies from the network. */
  readonly installOnline?: boolean;
  /**
   * True if the task has used up its attempts, and gets a final one by the `senior` agent of the
   * run's routing settings.
   */
  readonly escalated?: boolean;
  /**
   * The person who added the task while the run was live. The claims of such a task restrict what
   * it may change, but do not exempt the claimed files from review.
   */
  readonly addedBy?: string;
  /**
   * Oldest first. Old texts are emptied to keep the record within its size limit, but the ledger
   * keeps them all.
   */
  readonly messages?: readonly TaskMessage[];
  /** True if a reply has arrived, which the task handles as soon as its running step has ended. */
  readonly hasNewReply?: boolean;
  /** A person's edits, which become the change of the next attempt. */
  readonly edit?: { readonly change: string; readonly base: string; readonly by: string } | null;
  /**
   * For a follow-up task, created by a reply to a ready task: the first task of that conversation.
   */
  readonly follows?: string;
  /** Set for a follow-up task that merges another commit into the run's branch. */
  readonly merge?: TaskMerge;
  /** Pending merges, each of which becomes a follow-up task once this task is ready. */
  readonly merges?: readonly MergeRequest[];
  /** The person who cancelled it. It becomes `failed` as soon as its running step has ended. */
  readonly cancelledBy?: string;
  /** Set from when a session finds the unfinished task dismissed until a reply reopens it. */
  readonly isDismissed?: true;
  /** The usage that its running agent or reviewer has reported so far. */
  readonly metered?: AgentUsage | null;
  /** Set while the edits of its finished agent wait for the baseline. */
  readonly awaitsBaseline?: true;
  /** True while the state is `vetting` because the change is being assessed. */
  readonly isAssessing?: boolean;
  /**
   * Set until the reviewer has finished with the last attempt's change. `budget` is reserved for
   * the reviewer while it runs.
   */
  readonly reviewer?: { readonly budget: number | null } | null;
}
