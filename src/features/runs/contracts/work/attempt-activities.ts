/**
 * Payloads and results of the activities in one attempt of an agent at a task: prepare a workspace,
 * run the agent, *take* its diff, *vet* the diff with quick checks, run the reviewer, and discard
 * the workspace. The *reviewer* is an optional agent that compares the diff with its task. *Derived
 * files*, such as lock files, are rewritten by the run's `regenerate` command.
 *
 * `fence` is the attempt's number, `session` is the id of the agent program's own
 * conversation, and `setup` is the shell command that installs dependencies. Costs are in
 * micro-units (millionths of the currency unit).
 */
import type { Over } from '../../../../core/ports/resource-limits.ts';
import type { BlobRef } from '../../../../core/ports/index.ts';
import type { AccountedHunk } from '../accounted-hunks.ts';
import type { LeftOut } from '../left-out.ts';
import type {
  NoReproduction,
  Reproduction,
  RequirementResult,
  ReviewWithTests,
} from './evidence.ts';
import type { AttachedImage } from './fields.ts';
import type { Answers, Carry, Combines, LostWork, MarkedConflicts, Unresolved } from './merges.ts';
import type { DecisionRecord, Dependencies, EarlierDecisions } from './results.ts';
import type { AgentSpec, CheckSpec, RunSpec, TaskSpec } from './specs.ts';
import type { ReviewReason, Violation } from './verdicts.ts';

export type { Over };

/**
 * `work.workspace` (idempotent) creates a private repository at `base`, and applies an earlier
 * attempt's change if `from` is given.
 */
export interface WorkspacePayload {
  /**
   * On a remote worker: the ignore rules of the run's machine, which apply after the worker's own.
   */
  readonly excludes?: string;
  readonly run: string;
  readonly repository: string;
  readonly task: string;
  /**
   * For a follow-up task, the id of the task that it continues. That task's directory is reused,
   * because agent programs look up their conversations by directory.
   */
  readonly follows?: string;
  readonly fence: number;
  readonly base: string;
  /**
   * The commit of an earlier attempt to apply on top of `base`. Without `carry`, it is skipped if
   * it conflicts.
   */
  readonly from: string | null;
  readonly carry?: Carry;
  /** An earlier attempt's reproduction, whose files the workspace starts with. */
  readonly draft?: Reproduction;
  /**
   * True if the attempt corrects or revises a reproduction, and so must not reach the git objects
   * of a change.
   */
  readonly isCorrection?: true;
  readonly setup: string | null;
  readonly sandbox?: RunSpec['sandbox'];
  /** True when installing changed dependencies may use the network. */
  readonly installOnline?: boolean;
}
export interface WorkspaceResult {
  readonly path: string;
  readonly applied: boolean;
  readonly marked?: MarkedConflicts;
  readonly ms: number;
}

/**
 * `work.agent` (at most once) runs the agent's process. The agent gets the workspace, its task, its
 * earlier failures and the results of the tasks that it depends on.
 */
export interface AgentPayload {
  readonly run: string;
  readonly repository: string;
  readonly task: TaskSpec;
  readonly fence: number;
  readonly agent: AgentSpec;
  readonly workspace: string;
  readonly failures: readonly string[];
  readonly session: string | null;
  /** The cost limit in micro-units, or null for no limit. */
  readonly budget: number | null;
  readonly sandbox: RunSpec['sandbox'];
  /**
   * True when the workspace holds the edits of an attempt that was interrupted, and this one
   * continues it.
   */
  readonly continues?: boolean;
  /** Set if the task would wait for a reply to the agent's question. */
  readonly mayAsk?: true;
  /** Set if the agent has to account for hunks in its final message, of which more is then kept. */
  readonly isAnswering?: true;
  /** The questions and replies so far, as text for the agent. */
  readonly conversation?: string;
  /**
   * Set if the agent makes no change. A `reviewer` reviews the change of the attempt that `fence`
   * identifies, and its transcript is stored separately from the author's. For `reproduction`, the
   * agent writes tests that reproduce the task.
   */
  readonly role?: 'reviewer' | 'reproduction';
  /**
   * Set if `failures` has the failure of the agent's reproduction with a change, so that it can
   * correct a mistake.
   */
  readonly isCorrection?: true;
  /** Set if the agent revises its reproduction from `conversation`. */
  readonly isRevision?: true;
  /**
   * For a revision that has no tests to start from: what their author asked instead of writing
   * them.
   */
  readonly question?: string;
  /** The first of the checks that will judge the change, and the number of the others. */
  readonly checks?: readonly (Pick<CheckSpec, 'command' | 'directory'> & {
    readonly name?: string;
  })[];
  readonly checksOmitted?: number;
  /**
   * What the agent's own services derive from: at most one check with a job, and the user's
   * settings.
   */
  readonly services?: Pick<RunSpec, 'checks' | 'access'>;
  /** The paragraph about them, which the activity adds. */
  readonly servicesText?: string;
  /** The directory with the run's attachments. */
  readonly attachments?: string;
  /** The images of the run and of the task's replies. */
  readonly images?: readonly AttachedImage[];
  /** Set if the task depends on other tasks. */
  readonly dependencies?: Dependencies;
  /**
   * The newest earlier attempts whose agents stated decisions, oldest first, and the number of the
   * others.
   */
  readonly earlier?: { readonly attempts: readonly EarlierDecisions[]; readonly omitted: number };
  /**
   * Set if the agent calls a model directly (kind `model`), or `dependencies` has decisions. `run`
   * is the commit that the run began with, and `attempt` is the commit in the workspace.
   */
  readonly commits?: { readonly run: string; readonly attempt: string };
}

/**
 * What a running agent has used so far. Reported while it runs, so that an interrupted attempt is
 * charged too.
 */
export interface AgentUsage {
  /** In micro-units, as reported or estimated from tokens. Null if unknown. */
  readonly cost: number | null;
  readonly isEstimate?: true;
  readonly tokens: number | null;
  readonly session: string | null;
  readonly model?: string;
}

/** The model provider refused the agent's request, which is not a failure of the attempt. */
export interface ProviderRefusal {
  /**
   * `rate-limit`: retry soon (429, 5xx). `usage-limit`: an allowance that resets is used up, such
   * as that of a subscription. `quota`: the credit is used up, and waiting does not help. `login`:
   * credentials are missing or invalid.
   */
  readonly kind: 'rate-limit' | 'usage-limit' | 'quota' | 'login';
  /** The provider's own message, at most 400 characters. */
  readonly message: string;
  readonly retryAfterMs?: number;
  /** When a usage limit resets, if the provider said so. */
  readonly resetsAt?: number;
  /**
   * Set if the run waits for every failure of a provider: the agent is paused until this time,
   * whatever the `kind`.
   */
  readonly pausedUntil?: number;
}

export interface AgentResult {
  readonly exitCode: number | null;
  /**
   * How the process ended. `exit` is a normal exit, `loop` means that the agent kept repeating
   * itself, and `over-limit` that it exceeded the limit in `over`.
   */
  readonly ended: 'exit' | 'timed-out' | 'output-limit' | 'over-limit' | 'loop' | 'signal';
  readonly over?: Over;
  readonly durationMs: number;
  /** In micro-units, or null if not reported. */
  readonly cost: number | null;
  /** Set when `cost` was estimated from tokens and list prices. */
  readonly isEstimate?: true;
  /** A warning that the agent's price is unknown or far too low. */
  readonly priceNote?: string;
  readonly tokens: number | null;
  readonly session: string | null;
  /** The model that the agent's output named. */
  readonly model?: string;
  /** The part of `tokens` that came from the provider's cache. */
  readonly cachedTokens?: number;
  readonly tail: string;
  readonly output: BlobRef | null;
  /**
   * Changes to the user's repository (refs, config, hooks, stash) that were detected while the
   * agent ran without a sandbox.
   */
  readonly touched: readonly string[];
  /**
   * Both are set only for an agent on a remote machine. `machine` is its name, and `violations`
   * lists problems in the agent's files that can be detected only there.
   */
  readonly machine?: string;
  readonly violations?: readonly Violation[];
  readonly provider?: ProviderRefusal;
  /**
   * Set if the agent was stopped, or not started, because its application could reach a server of
   * the user's.
   */
  readonly exposedServer?: string;
  /** The last 2,000 characters of the agent's final message, or 4,096 with `isAnswering`. */
  readonly said?: string;
  /** Absent if the agent has a `role`, or was not started. */
  readonly decisionRecord?: DecisionRecord;
  /** A one-line cause of the failure, if the output has a better explanation than its last line. */
  readonly cause?: string;
}

/**
 * `work.review` (at most once) has the run's reviewer examine a change in a separate workspace.
 * Only its new test files are kept.
 */
export interface ReviewerPayload extends Pick<
  AgentPayload,
  | 'run'
  | 'repository'
  | 'task'
  | 'fence'
  | 'agent'
  | 'budget'
  | 'sandbox'
  | 'attachments'
  | 'images'
  | 'services'
  | 'checks'
  | 'checksOmitted'
> {
  /** Those that the reproduction leaves to the reviewer. */
  readonly requirements?: readonly RequirementResult[];
  readonly accounted?: readonly AccountedHunk[];
  /** The tests of the task's previous review. */
  readonly draft?: Reproduction;
  readonly installOnline?: boolean;
  readonly base: string;
  readonly change: string;
  readonly patch: BlobRef;
  readonly setup: string | null;
}
export interface ReviewerResult
  extends AgentResult, Partial<Pick<ReviewWithTests, 'tests' | 'opinion'>> {
  /** Set if it ended normally, with a verdict. */
  readonly hasVerdict?: true;
  /** Why the test files that it wrote were not taken. */
  readonly testsLeftOut?: string;
  /** Why the change is held; null only when the reviewer clearly passed it. */
  readonly hold: string | null;
}

export interface FileChange {
  readonly path: string;
  readonly status: 'added' | 'modified' | 'deleted' | 'renamed' | 'mode';
  readonly added: number;
  readonly removed: number;
  readonly binary: boolean;
}

/**
 * `work.take` (idempotent) copies the diff from the workspace into the user's object store under
 * refs/skein/. Its result is null if the workspace is gone because the run was forked or the cache
 * was cleared.
 */
export interface TakePayload {
  /**
   * True if claims exempt no file from review. Normally, a file that the task's claims list by name
   * may be changed without review.
   */
  readonly waivesNothing?: boolean;
  /**
   * Set if an edit outside the claims needs review instead of being a violation, because a person
   * may have asked for it.
   */
  readonly holdsUnclaimed?: true;
  /** Set if the change consists of a person's edits. */
  readonly isEdit?: true;
  readonly run: string;
  readonly repository: string;
  readonly task: string;
  readonly fence: number;
  readonly workspace: string;
  readonly base: string;
  /** The task's specification, whose claims and checks are used to screen the change. */
  readonly spec: TaskSpec;
  /**
   * The run's checks. A change needs review if it touches a file that a check's command names, or a
   * check's configuration.
   */
  readonly checks?: readonly CheckSpec[];
  /**
   * The commands of the checks of tasks that are already ready. Later changes must pass these
   * checks too.
   */
  readonly guards?: readonly string[];
  /**
   * Globs of the derived files. Edits to derived files outside the task's claims are left out of
   * the change.
   */
  readonly derived?: readonly string[];
  /** Set if the change resolves the merge of `commit` into `onto`. */
  readonly merge?: {
    readonly commit: string;
    readonly onto: string;
    readonly attributes?: string;
    readonly combines?: Combines;
  };
  /**
   * Set if the change resolves the conflicts of the task's earlier `change` with `base`. It
   * `isRevised` after a reply.
   */
  readonly resolves?: Carry & { readonly change: string; readonly isRevised?: true };
  /** Set if the resolution has been sent back for work that it lacks. */
  readonly answers?: Answers;
  /** An earlier change of the task that a person approved, and the reasons. */
  readonly approved?: string;
  readonly approvedReasons?: readonly ReviewReason[];
  /**
   * Set to collect a reproduction by this agent instead of a change. Only test files are collected,
   * and nothing is written to the repository: the result's `commit` and `tree` are those of `base`.
   */
  readonly reproductionBy?: string;
  /** For a reviewer's tests: the reviewed commit. Files that it or `base` has are not collected. */
  readonly reviewed?: string;
}
export interface TakeResult {
  /** A commit on `base` that holds the change, kept by refs/skein/<run>/<task>/<attempt>. */
  readonly commit: string;
  readonly tree: string;
  /** The first 200 changed files. */
  readonly files: readonly FileChange[];
  readonly filesTotal: number;
  /** Every folder with a change, including ancestors: `infra`, `infra/live`. */
  readonly folders: readonly string[];
  readonly patch: BlobRef;
  /**
   * Violations found in the diff itself: suppressions, skipped tests, conflict markers and
   * excessive size.
   */
  readonly violations: readonly Violation[];
  /**
   * The reasons for review that screening found in the diff. Files that the task claims by name are
   * already exempted, but the user's `allow:` setting has not been applied yet.
   */
  readonly review?: readonly ReviewReason[];
  readonly leftOut?: LeftOut;
  /** New dependencies and network calls. */
  readonly flagged?: readonly ReviewReason[];
  /**
   * True if the change touches a test, a check's script or configuration, or dependencies, even if
   * the task claims those files. The change is then checked on its own instead of in a batch.
   */
  readonly altersChecks?: boolean;
  /** Set if the payload has `reproductionBy`. It has not been run yet. */
  readonly reproduction?: Reproduction;
  /** Set instead if its author states that there is nothing to reproduce. */
  readonly noReproduction?: NoReproduction;
  /**
   * Set if every file that was given conflict markers still has them, or if the agent made its
   * earlier edits a second time.
   */
  readonly isUnresolved?: true;
  readonly unresolved?: Unresolved;
  readonly lost?: readonly LostWork[];
  /**
   * If the payload has `approved`, the reasons whose lines are the same, and how the lines of the
   * others differ.
   */
  readonly stillApproved?: readonly ReviewReason[];
  readonly unapproved?: readonly string[];
  /** The payload's, so that a ledger shows whose diff this is.  */
  readonly fence?: number;
}

/**
 * `work.vet` (idempotent) evaluates a change quickly before it queues for the full checks. It runs
 * the task's judge, and the tests that import the changed files. It returns at once if there is no
 * judge.
 */
export interface VetPayload {
  readonly run: string;
  readonly repository: string;
  readonly task: TaskSpec;
  readonly fence: number;
  /** The commit that `take` made, its tree, and its parent commit. */
  readonly change: string;
  readonly tree: string;
  readonly base: string;
  /** The first 200 changed paths. */
  readonly paths: readonly string[];
  /** All changed folders and the agent's name, for policies on which agent may change what. */
  readonly folders: readonly string[];
  readonly agent: string;
  readonly checks: readonly CheckSpec[];
  readonly setup: string | null;
  readonly baseline: BlobRef;
  /** The tests and checks whose results differed when the baseline repeated them. */
  readonly unstable: readonly string[];
  /**
   * True if the checks must run one at a time, for example because they share a port or a database.
   */
  readonly serial: boolean;
  readonly sandbox: RunSpec['sandbox'];
  /**
   * True when derived files or outdated tests are replaced before the full checks, so no test runs
   * here.
   */
  readonly regenerates?: boolean;
  /**
   * Set to test whether this reproduction fails on `tree` for the task's reason, instead of
   * evaluating a change.
   */
  readonly reproduction?: Reproduction;
  /** Set if `reproduction` corrects the `original`, whose author was shown the `failure`. */
  readonly corrects?: { readonly original: Reproduction; readonly failure: string };
}
export interface VetResult {
  /**
   * The diagnostics, findings and failing tests that the change fixes, sorted. At most 500, and
   * `more` counts the rest.
   */
  readonly closed: readonly string[];
  readonly more: number;
  readonly violations: readonly Violation[];
  /** The feedback for the agent's next attempt. At most 16 KiB. */
  readonly failure: string;
  /**
   * The number of test files that ran because they import a changed file. 0 if none could be
   * identified.
   */
  readonly testFiles: number;
  /** The payload's reproduction with its `failsAt`, if it is valid. */
  readonly reproduction?: Reproduction;
  readonly durationMs: number;
}

/** `work.discard` (idempotent) removes the workspace of a finished attempt. */
export interface DiscardPayload {
  /** Set if the conversation of a reproduction's author is to be removed too. */
  readonly endsReproduction?: true;
  readonly follows?: string;
  readonly run: string;
  readonly task: string;
  readonly fence: number;
}
