/**
 * The interface that `openRuns` returns: every operation on the runs, halts and ledgers of one
 * repository.
 */
import type { CheckOptions, CheckReport } from '../../features/runs/change-check/types.ts';
import type { DraftOptions, PlanDraft } from '../../features/runs/tasks/drafting/types.ts';
import type { host } from '../../core/contracts/index.ts';
import type { HaltAuthority } from '../../core/protocol/index.ts';
import type { AgentList } from '../../features/runs/history/reputation/types.ts';
import type {
  AgentChoice,
  RunView,
  LiveRun,
  RunReading,
  RunRow,
  RunRequest,
  Prepared,
  ReviewDecision,
  LandOptions,
  Merged,
  MergeOptions,
  NewTask,
  AddedTasks,
  AddTaskOptions,
  TaskEditOptions,
  PublishOptions,
  LandReport,
  LedgerReport,
  RunEvidence,
  PullRequest,
  ResumeOptions,
  StartOptions,
  ResumeLimits,
  ReplayReport,
  Replied,
  ReplyOptions,
  TaskCheckout,
  TaskPullRequest,
} from '../../features/runs/types.ts';
import type { Outcome, DeadLetterDone } from '../../platform/types.ts';
import type { Explanation } from '../ledger/types.ts';
import type { RaisedLimit } from '../../features/runs/plan/default-limits.ts';
import type {
  DrillReport,
  HaltRow,
  HaltRequest,
  HaltReport,
  ResumeReport,
  OperatorsReport,
} from '../../platform/halt/types.ts';
import type { FleetLedgers, ForkReport, EntryProofReport } from '../ledger/types.ts';

/**
 * The runs, halts and ledgers of one repository. An expected failure resolves to
 * `{ ok: false, problem }`; a rejected promise is a bug. A run is named by its number, as a string.
 * A `key` is the path of an operator's key file; null uses the repository's own key.
 */
export interface Runs {
  /**
   * Orders a halt of a scope, at the level that `request` names. Also works when no host is running
   * or a host hangs.
   */
  halt(request: HaltRequest): Promise<Outcome<HaltReport>>;
  /** Confirms lifting a halt. It is lifted once every required operator has confirmed. */
  resumeHalt(id: string, reason: string, key: string | null): Promise<Outcome<ResumeReport>>;
  /** Lists the limits of a run that `changed` would raise. */
  raised(run: string, changed: ResumeLimits): Promise<Outcome<readonly RaisedLimit[]>>;
  /** Lifts the freezes of a scope. */
  thaw(scope: string, key: string | null): Promise<Outcome<readonly ResumeReport[]>>;
  /** Lists the halts in force. */
  halts(): Promise<Outcome<readonly HaltRow[]>>;
  /** Lists the operators who may lift halts. */
  operators(key: string | null): Promise<Outcome<OperatorsReport>>;
  /** Confirms replacing the operators with those in `authority`. */
  setOperators(authority: HaltAuthority, key: string | null): Promise<Outcome<OperatorsReport>>;
  /** Tests that halts work: starts a test run, halts it, resumes it, and reports the result. */
  drill(): Promise<Outcome<DrillReport>>;
  /**
   * Absolute path of the top of the repository; without one, of the directory that contains `home`.
   */
  readonly repository: string;
  /** Absolute path of the state directory. */
  readonly home: string;
  /** Reads the tasks, resolves agents and checks, and plans a run without starting it. */
  prepare(request: RunRequest): Promise<Outcome<Prepared>>;
  /**
   * Has an agent draft a task file from a specification, like `skein plan --from`. `request` must
   * name exactly one agent, which works in a private clone under the limits of `request`. Once the
   * agent has started, the result is a `PlanDraft` with the cost, even if no valid draft was
   * produced.
   */
  draft(request: RunRequest, options: DraftOptions): Promise<Outcome<PlanDraft>>;
  /**
   * Judges the working tree, a branch or a range like `skein check`, and changes nothing in the
   * repository. A held or rejected change is a `CheckReport` too. The result is a problem if the
   * work is halted, or if no check can judge the change.
   *
   * @example
   * const checked = await runs.check({ change: 'fix-parser', require: 'verified' });
   * if (checked.ok) console.log(checked.value.verdict, checked.value.evidence?.label);
   */
  check(options?: CheckOptions): Promise<Outcome<CheckReport>>;
  /**
   * Starts a prepared run in this process. `record` journals every input; `listen` serves metrics
   * on a loopback port.
   */
  start(prepared: Prepared, options?: StartOptions): Promise<Outcome<LiveRun>>;
  /** Starts a new session of a stopped or interrupted run. A limit that is null keeps its value. */
  resume(run: string, limits: ResumeLimits, options?: ResumeOptions): Promise<Outcome<LiveRun>>;
  /**
   * Returns a run's metrics in the Prometheus text format, from its host if it is live and
   * otherwise from its records.
   */
  metrics(run: string): Promise<Outcome<string>>;
  /** Returns a run's state, processes and disk usage, whichever process runs it. */
  read(run: string): Promise<Outcome<RunReading>>;
  /**
   * Verifies a run's ledger and records. `against` is a signed checkpoint saved earlier; `keys` has
   * trusted public keys, one per line.
   */
  verify(
    run: string,
    options?: { readonly against?: string; readonly keys?: string; readonly since?: 'against' },
  ): Promise<Outcome<LedgerReport>>;
  /**
   * Verifies all ledgers and detects missing ones. `against` is the `checkpoint` of an earlier
   * result. With `since`, here and in `verify`, the entries that it covers are trusted and not read
   * again.
   */
  verifyAll(
    against: string | null,
    options?: { readonly since?: 'against' },
  ): Promise<Outcome<FleetLedgers>>;
  /**
   * Returns an inclusion proof for one ledger entry, which can be checked without the ledger or
   * Skein.
   */
  prove(run: string, entry: number): Promise<Outcome<EntryProofReport>>;
  /**
   * Replays a run's journaled inputs with this build and reports whether the results are the same.
   */
  replay(run: string): Promise<Outcome<ReplayReport>>;
  /** Creates a new run from the state at a ledger entry. The original is unchanged. */
  fork(run: string, entry: number): Promise<Outcome<ForkReport>>;
  /**
   * Traces a task or a message from cause to outcome. For a subject such as `halt/7`, `run` is
   * ignored.
   */
  explain(run: string, subject: string): Promise<Outcome<Explanation>>;
  /** Lists a run's dead letters, oldest first. */
  deadLetters(run: string): Promise<Outcome<readonly host.DeadLetter[]>>;
  /** Retries or drops one dead letter. */
  settleDeadLetter(
    run: string,
    key: string,
    action: 'retry' | 'drop',
  ): Promise<Outcome<DeadLetterDone>>;
  /**
   * Returns the diffs of these commits and the run's ledger. Never fails: what cannot be read is
   * left out.
   */
  evidence(run: string, commits: readonly string[]): Promise<RunEvidence>;
  /** Atomically writes a run's HTML report and returns its path. */
  keepReport(run: string, page: string): Promise<Outcome<string>>;
  /** Returns the path of a run's HTML report, or null if there is none. */
  reportOf(run: string): Promise<string | null>;
  /** Lists the runs, newest first. */
  list(): Promise<readonly RunRow[]>;
  /**
   * Approves or rejects a held change, while the run is live or after it has ended. An approved
   * change is checked again on the latest commit of the run's branch. Resolves with the run's state
   * after that check.
   *
   * A rejection starts the task's next attempt, as a reply does. If the run has ended, it continues
   * under its own limits, and the call resolves when it has ended again. The run of a fleet's
   * coding agent is continued only by that fleet.
   */
  review(run: string, decision: ReviewDecision): Promise<Outcome<RunView>>;
  /**
   * Adds a task to a live run, in whichever process it runs. Resolves with the task once it is
   * durable.
   */
  addTask(
    run: string,
    task: NewTask,
    options?: AddTaskOptions,
  ): Promise<Outcome<RunView['tasks'][number]>>;
  /**
   * Adds the tasks of a task file to a live run; `-` is standard input. Nothing is added unless all
   * of them are valid. Tasks that the run already has with the same id and content are skipped, so
   * an interrupted call can be repeated.
   */
  addTasks(run: string, file: string, options?: AddTaskOptions): Promise<Outcome<AddedTasks>>;
  /**
   * Cancels one task of a live run for good: its agent is stopped, its change does not land, and
   * its dependents are blocked.
   */
  cancelTask(
    run: string,
    task: string,
    options?: TaskEditOptions,
  ): Promise<Outcome<RunView['tasks'][number]>>;
  /**
   * Sets aside a task that is ready, is held, has failed or asks a question. It then no longer
   * waits for a person, `land` leaves it out unless it is named, and its list runs it again. That
   * ends when the task gets a reply or is worked on.
   */
  dismissTask(
    run: string,
    task: string,
    options?: TaskEditOptions,
  ): Promise<Outcome<RunView['tasks'][number]>>;
  /**
   * Sends a message to a task in any state, together with any edits that a person made in the
   * task's checkout (see `open`). `text` may be empty if there are edits. The task's agent
   * continues its conversation. Resolves once the reply is durable. A run that has ended is resumed
   * in this process, under the run's own limits.
   */
  reply(run: string, task: string, text: string, options?: ReplyOptions): Promise<Outcome<Replied>>;
  /**
   * Merges a commit into the run's branch. The merge is follow-up work for one of the run's tasks,
   * and happens after that task is ready. The task's agent starts only if there are conflicts or
   * the checks fail. Resolves once the request is durable. If the run has ended, it is resumed in
   * this process. `options.id` defaults to an id derived from the commit.
   */
  merge(run: string, commit: string, options?: MergeOptions): Promise<Outcome<Merged>>;
  /**
   * Creates or updates a checkout of a task's work for a person to edit. `reply` submits the edits.
   */
  open(run: string, task: string): Promise<Outcome<TaskCheckout>>;
  /** Lands the run, or only some of its tasks, on the branch that is checked out. */
  land(run: string, tasks: readonly string[], options?: LandOptions): Promise<Outcome<LandReport>>;
  /**
   * Pushes the run's branch and opens or updates its pull request, keeping what people added to the
   * pull request. If `text` is null, Skein writes the title and body. If there is no remote, or
   * neither the `gh` CLI nor a configured forge, returns the commands to run by hand instead.
   */
  publish(
    run: string,
    text: { readonly title: string; readonly body: string } | null,
    options?: PublishOptions,
  ): Promise<Outcome<PullRequest>>;
  /**
   * Like `publish`, but creates a separate branch and pull request for each of `tasks` and for the
   * tasks that they depend on. An empty list means every ready task. Each branch is checked before
   * it is pushed. If a task fails, its result has a `problem`, and the other tasks are still
   * published.
   */
  publishTasks(
    run: string,
    tasks: readonly string[],
    options?: PublishOptions,
  ): Promise<Outcome<readonly TaskPullRequest[]>>;
  /**
   * Removes a run with its branch and refs. Fails for a live run and, without `force`, for one with
   * unmerged or held changes.
   */
  drop(
    run: string,
    options: { readonly force: boolean },
  ): Promise<Outcome<{ readonly freedBytes: number | null }>>;
  /**
   * Removes ended runs that are not among the newest `keep` and are older than `days`, and returns
   * their numbers. `dryRun` only lists them.
   */
  prune(options: {
    readonly keep: number;
    readonly days: number;
    readonly dryRun: boolean;
  }): Promise<readonly string[]>;
  /**
   * Returns the description (card) and reputation of every agent that has worked in this
   * repository, and of the `configured` agents. `skein.yaml` is not read.
   */
  agents(configured?: readonly AgentChoice[]): Promise<Outcome<AgentList>>;
  /**
   * Resets an agent's reputation, so that its earlier attempts no longer count. Returns the number
   * of those attempts. Fails if the agent never made an attempt.
   */
  resetAgent(name: string): Promise<Outcome<{ readonly attempts: number }>>;
}

/** Finds the repository around a directory, or opens the state directory `home`. */
export type OpenRuns = (
  cwd: string,
  options?: { readonly home?: string; readonly sandbox?: boolean },
) => Promise<Outcome<Runs>>;
