/** The stored records of a run, as projections and reports read them. */
import type { BlobRef } from '../../ports/index.ts';
import type { AgentUsage, FileChange, Over, VetResult } from './attempt-activities.ts';
import type { ProbeResult } from './goal-protocol.ts';
import type { BaselineResult, CheckResult, Regeneration, UnusableCheck } from './landing-activities.ts';
import type { MergeRequest, MergeStart } from './merges.ts';
import type { LandedChange } from './results.ts';
import type { RouteReason } from './routing.ts';
import type { ProbeSpec, RunSpec, TaskSpec } from './specs.ts';
import type { ReviewReason, VerdictSummary, Violation } from './verdicts.ts';

/** Readers show an unfinished run whose host has died as `interrupted`. */
export type RunPhase = 'baseline' | 'working' | 'draining' | 'stopped' | 'finished';

/** The newest alert of a rule, for one of its labels. */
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
  /** The part of `tokens` that came from a provider's cache; missing = none was reported. */
  readonly cachedTokens?: number;
}

export interface TipBaseline {
  readonly blob: BlobRef;
  /** Checks that are not green. */
  readonly failing: readonly string[];
  readonly unusable: readonly UnusableCheck[];
}

export interface RunRecord {
  /** The tasks have records of their own. */
  readonly spec: Omit<RunSpec, 'tasks'>;
  readonly phase: RunPhase;
  /** Why it is draining, stopped or finished; '' while it works. */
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
    | 'review'
    | 'input'
    | 'baseline-failed'
    | 'landing-refused';
  /** More about the reason, for people. */
  readonly detail: string;
  /** True when what is in flight was cancelled rather than left to finish. */
  readonly cancelling: boolean;
  readonly tip: string;
  readonly landed: number;
  readonly startedAt: number;
  /** End of the current session's time limit. */
  readonly deadline: number;
  readonly endedAt: number | null;
  readonly spent: number;
  /** Attempts with neither a reported cost nor a declared price. */
  readonly unknownCosts: number;
  /** At most 50, the newest first. */
  readonly alerts?: readonly AlertRecord[];
  /** By agent: micro-units and tokens as reported, over all sessions. */
  readonly used?: Readonly<Record<string, Used>>;
  readonly baseline: BaselineResult | null;
  /** Check results of the tip, once they differ from `baseline`. Changes are compared with them. */
  readonly tipBaseline?: TipBaseline;
  /** The tree of the tip, once it has moved. */
  readonly tipTree?: string;
  /** The checks must run on the tip before anything lands, because it was moved from outside or a check was unusable. */
  readonly remeasure?: { readonly state: 'due' | 'running' | 'done'; readonly fence: number; readonly tip?: string };
  /** Scopes of halts that hold a part of it. */
  readonly held?: readonly string[];
  /** Times the branch was found moved from outside. */
  readonly moved: number;
  /** 1 for the first `run`, one more for each `resume`. */
  readonly sittings: number;
}

/**
 * waiting (for needs) -> ready -> preparing -> working -> taking -> vetting -> queued (composing and checking) -> landing -> landed;
 * or held (its change needs review), needs-input (its agent waits for a reply),
 * open (given up until a resume), blocked (a task it needs is open), failed (corrupt input, or cancelled).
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
  /** Why this agent got it. */
  readonly route?: RouteReason;
  /** In a run with quarantine: the other agents whose edits it started from. */
  readonly coauthors?: readonly string[];
  /** This person made the change, and no agent ran. `agent` is the one whose session the task keeps. */
  readonly editedBy?: string;
  /** Git made this merge, and no agent ran. */
  readonly automatic?: true;
  /** Where it ran, if not here. */
  readonly machine?: string;
  /** 1 first try, 2 the same agent again with its diff and the error, 3 a fresh agent with both failures. */
  readonly tier: 1 | 2 | 3;
  readonly startedAt: number;
  readonly endedAt: number | null;
  /**
   * candidate: vetted and waiting for its rivals; outscored: a rival's change landed; nothing: it had nothing to propose; asked: the agent
   * needs input; continued: a reply arrived before its change landed, and the next attempt starts from that change.
   */
  readonly outcome:
    | 'running'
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
  /** The limit that ended it. */
  readonly over?: Over;
  readonly vet: VetResult | null;
  readonly violations: readonly Violation[];
  readonly failure: string;
  /** Micro-units reserved for it while it runs; null or missing = no budget was set. */
  readonly budget?: number | null;
  readonly cost: number | null;
  /** Set when `cost` was estimated. */
  readonly isEstimate?: true;
  readonly durationMs: number | null;
  readonly change: string | null;
  readonly patch: BlobRef | null;
  /** The first 50. */
  readonly files: readonly FileChange[];
  readonly filesTotal: number;
  /** The agent's last message. */
  readonly said?: string;
  /** The next attempt continues its edits and its session, after an interruption or a reply. */
  readonly resumable?: boolean;
  /** The verdicts of `base`, where they are not those of the run's baseline. */
  readonly baseline?: BlobRef;
  /** Reasons for review that the diff or the reviewer gave, whether or not they are allowed. */
  readonly review?: readonly ReviewReason[];
  /** New dependencies and network calls in its diff. Those that `hold:` names are in `review` too. */
  readonly flagged?: readonly ReviewReason[];
  readonly altersChecks?: boolean;
  /** Micro-units that its most expensive review cost; not part of `cost`. */
  readonly reviewCost?: number;
  /** The results of its checks, if they held or rejected it. Those of a change that landed are the task's. */
  readonly verdicts?: readonly VerdictSummary[];
  /** A person approved exactly this change, for these reasons. */
  readonly approval?: { readonly by: string; readonly reasons: readonly ReviewReason[] };
}

/** Rivals try one task one after the other, from one base; the best candidate goes into the queue when all had their turn. */
export interface RivalRound {
  /** Commit that all of them start from; null until the first one starts. */
  readonly base: string | null;
  /** Who still has a turn, in order; the first one is running unless the task is ready. */
  readonly left: readonly string[];
  /** The fence before the first attempt of this chance: a resumed task gets a new one. */
  readonly since: number;
}

/** One row for each probe of the run, in the table `probe`, under its name. */
export interface ProbeRecord {
  readonly spec: ProbeSpec;
  readonly order: number;
  /** waiting: also what a stop cut short, for a resumed run. passed-over: it needs a full sandbox, as `detail` says. */
  readonly state: 'waiting' | 'running' | 'done' | 'failed' | 'passed-over';
  readonly detail: string;
  /** Grows with every try. */
  readonly fence: number;
  readonly startedAt: number | null;
  readonly endedAt: number | null;
  /** Without the tasks, which have records of their own; null until it is done. */
  readonly result: Omit<ProbeResult, 'tasks'> | null;
  /** Ids of the tasks it gave. */
  readonly tasks: readonly string[];
}

/** A change on its way to the branch. The queue is every task with a landing entry, by position. */
export interface LandingEntry {
  readonly position: number;
  /** The attempt whose change this is. */
  readonly fence: number;
  /**
   * waiting: for the commit before it; composing; composed: its exact tree is unchecked; checking; checked: a verdict on it and all
   * before it; conflicted: it does not apply on `onto`; landing: the branch is being moved, to it or to one behind it.
   */
  readonly stage: 'waiting' | 'composing' | 'composed' | 'checking' | 'checked' | 'conflicted' | 'landing';
  readonly change: string;
  readonly base: string;
  readonly onto: string;
  readonly commit: string;
  readonly tree: string;
  readonly violations: readonly Violation[];
  readonly failure: string;
  readonly conflicts: readonly string[];
  /** Hash of the baseline that its check compares with. The verdict is void once the tip has another baseline. */
  readonly against?: string;
  /** Its check could not use the network for the changes before it. If that left it untested, it is checked again once they land. */
  readonly early?: boolean;
  readonly regeneration?: Regeneration;
  /** What its check found besides violations. */
  readonly found?: Pick<CheckResult, 'review' | 'untested' | 'verifiedBy' | 'newTests' | 'flaky' | 'next'>;
}

/** One message between a task's agent and a person. */
export interface TaskMessage {
  readonly from: 'agent' | 'person';
  readonly by: string;
  /** Empty if the person only handed in edits. */
  readonly text: string;
  readonly at: number;
  /** Of a reply. */
  readonly id?: string;
  /** The attempt that wrote or received it. Missing while a reply waits for the next attempt. */
  readonly fence?: number;
}

export interface TaskMerge extends MergeRequest {
  /** Missing until git has merged, and again if the tip has moved in conflict. The checks are compared with `baseline`, that of `commit`. */
  readonly prepared?: MergeStart & { readonly baseline: TipBaseline; readonly unstable: readonly string[] };
}

export interface TaskRecord {
  readonly spec: TaskSpec;
  /** Position by upward rank: smaller goes first. */
  readonly order: number;
  readonly state: TaskState;
  readonly landing: LandingEntry | null;
  readonly detail: string;
  /** Grows with every attempt; results with an older fence are dropped. */
  readonly fence: number;
  /** Grows with every activity of this task. */
  readonly step: number;
  readonly failures: number;
  readonly conflicts: number;
  /** Attempts cut short by a crash, a stop or a refusal; they do not count as failures. */
  readonly interruptions: number;
  /** Operating failures in a row (a clone or a check that could not be made). */
  readonly errors: number;
  readonly session: string | null;
  readonly workspace: string | null;
  /** null or missing: it has no rivals. */
  readonly round?: RivalRound | null;
  readonly attempts: readonly AttemptRecord[];
  /** Commit on the run's branch. */
  readonly commit: string | null;
  /** What `commit` changed. Written once, when it lands. */
  readonly landedChange?: LandedChange;
  readonly verdicts: readonly VerdictSummary[];
  /** Commit whose tree the verdicts are about: its own, or the last one of the batch that it landed with. */
  readonly checkedAs?: string | null;
  /** Why the last attempt's change is held; empty or missing in every other state. */
  readonly needsReview?: readonly ReviewReason[];
  /** Of a landed task: the reasons for review that `allow:` or an approval covered. */
  readonly accepted?: readonly ReviewReason[];
  /** Of a landed task: tests or checks that failed before its change and pass with it. */
  readonly verifiedBy?: readonly string[];
  /** Of a landed task that is not verified: tests that pass with its change, and were not shown to fail without it. */
  readonly newTests?: readonly string[];
  /** Of a landed task: the derived files that were regenerated in its commit. */
  readonly regenerated?: Pick<Regeneration, 'files' | 'filesTotal'>;
  /** Tests that failed and then passed while its changes were checked. */
  readonly flaky?: readonly string[];
  /** It landed with permission to install its dependencies from the network. */
  readonly installOnline?: boolean;
  /** It has used its attempts, and the senior agent has the last one. */
  readonly escalated?: boolean;
  /** Who added it while the run was live. Its claims restrict it, but waive no review. */
  readonly addedBy?: string;
  /** Oldest first. The texts of old ones are emptied to fit the record; the ledger has all. */
  readonly messages?: readonly TaskMessage[];
  /** A reply has come, and the task continues for it as soon as its running step has ended. */
  readonly hasNewReply?: boolean;
  /** A person's edits, which become the change of the next attempt. */
  readonly edit?: { readonly change: string; readonly base: string; readonly by: string } | null;
  /** Of a task that a reply to a landed one has added: the first task of that conversation. */
  readonly follows?: string;
  /** Of a follow-up whose commit has another one as its second parent. */
  readonly merge?: TaskMerge;
  /** Each becomes a follow-up once this task has landed. */
  readonly merges?: readonly MergeRequest[];
  /** Who cancelled it. It becomes `failed` as soon as its running step has ended. */
  readonly cancelledBy?: string;
  /** What its running agent or reviewer has reported so far. */
  readonly metered?: AgentUsage | null;
  /** The reviewer has yet to finish with the last attempt's change; `budget` is reserved for it while it runs. */
  readonly reviewer?: { readonly budget: number | null } | null;
}
