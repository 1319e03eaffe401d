/** The interface that `openFleet` returns: every operation on the runs, halts and ledgers of one repository. */
import type { host } from '../../contracts/index.ts';
import type { HaltAuthority } from '../../protocol/index.ts';
import type {
  RunView,
  LiveRun,
  RunReading,
  RunRow,
  RunRequest,
  Prepared,
  ReviewDecision,
  LandOptions,
  PublishOptions,
  LandReport,
  LedgerReport,
  RunEvidence,
  PullRequest,
  ResumeOptions,
  StartOptions,
  ResumeLimits,
  ReplayReport,
} from '../run/types.ts';
import type { Outcome, Explanation, DeadLetterDone, RaisedLimit } from '../../platform/types.ts';
import type { DrillReport, HaltRow, HaltRequest, HaltReport, ResumeReport, OperatorsReport } from '../../platform/halt/types.ts';
import type { FleetLedgers, ForkReport, EntryProofReport } from '../ledger/types.ts';

/**
 * The runs of one repository, as a surface holds them. Expected failures are outcomes; a rejected promise is a defect.
 * Only `start`, `resume`, `review` and `land` start programs; only `publish` may use the network.
 */
export interface Fleet {
  /** Halts, reduces or freezes from now on, also when no host runs or its loop hangs. */
  halt(request: HaltRequest): Promise<Outcome<HaltReport>>;
  /** Confirms the end of one halt; the last who has to confirm it ends it. */
  resumeHalt(id: string, reason: string, key: string | null): Promise<Outcome<ResumeReport>>;
  /** Which limits of a run these would raise. */
  raised(run: string, changed: ResumeLimits): Promise<Outcome<readonly RaisedLimit[]>>;
  /** Ends the freezes of a scope. */
  thaw(scope: string, key: string | null): Promise<Outcome<readonly ResumeReport[]>>;
  halts(): Promise<Outcome<readonly HaltRow[]>>;
  operators(key: string | null): Promise<Outcome<OperatorsReport>>;
  /** Confirms that these are the operators from now on. */
  setOperators(authority: HaltAuthority, key: string | null): Promise<Outcome<OperatorsReport>>;
  /** A halt of a run of its own, from its first agent to its resume. */
  drill(): Promise<Outcome<DrillReport>>;
  /** Absolute path of the top of the repository. */
  readonly repository: string;
  prepare(request: RunRequest): Promise<Outcome<Prepared>>;
  /** `record` journals every input, whatever its contract says. */
  start(prepared: Prepared, options?: StartOptions): Promise<Outcome<LiveRun>>;
  /** A new sitting of a run that stopped; null keeps a limit as it was. */
  resume(run: string, limits: ResumeLimits, options?: ResumeOptions): Promise<Outcome<LiveRun>>;
  /** What a run measures, as Prometheus reads it: by its host when it lives, else what its records say. */
  metrics(run: string): Promise<Outcome<string>>;
  read(run: string): Promise<Outcome<RunReading>>;
  /** Recomputes the run's ledger from its file; `against` is a signed checkpoint that was kept elsewhere, `keys` public keys, one a line. */
  verify(run: string, options?: { readonly against?: string; readonly keys?: string }): Promise<Outcome<LedgerReport>>;
  /** The same for all runs at once, and whether one is missing; `against` is what `checkpoint` was earlier. */
  verifyAll(against: string | null): Promise<Outcome<FleetLedgers>>;
  /** That one entry is in the run's ledger, for somebody who has neither the ledger nor this program. */
  prove(run: string, entry: number): Promise<Outcome<EntryProofReport>>;
  /** The run's inputs again, through the rooms of this build: does the same come of them? */
  replay(run: string): Promise<Outcome<ReplayReport>>;
  /** A new run from the state at a ledger entry; the old one stays as it is. */
  fork(run: string, entry: number): Promise<Outcome<ForkReport>>;
  /** The way from observation to outcome of a task or a message; of `halt/7`, whatever the run, from its order to its end. */
  explain(run: string, subject: string): Promise<Outcome<Explanation>>;
  /** What the run's host gave up on, oldest first. */
  deadLetters(run: string): Promise<Outcome<readonly host.DeadLetter[]>>;
  settleDeadLetter(run: string, key: string, action: 'retry' | 'drop'): Promise<Outcome<DeadLetterDone>>;
  /** The diffs of these commits and the run's ledger. Never fails: what cannot be read is missing. */
  evidence(run: string, commits: readonly string[]): Promise<RunEvidence>;
  /** Keeps a page about the run beside its records, whole or not at all; returns its path. */
  keepReport(run: string, page: string): Promise<Outcome<string>>;
  /** Where that page is; null when there is none. */
  reportOf(run: string): Promise<string | null>;
  /** Newest first. */
  list(): Promise<readonly RunRow[]>;
  /**
   * Approves or rejects a held change, while the run is live or after it has ended. An approved change is checked again on the run's
   * current tip. Resolves with the state after that; no agent is started.
   */
  review(run: string, decision: ReviewDecision): Promise<Outcome<RunView>>;
  /** Lands the run, or only some of its tasks, on the branch that is checked out. */
  land(run: string, tasks: readonly string[], options?: LandOptions): Promise<Outcome<LandReport>>;
  publish(
    run: string,
    text: { readonly title: string; readonly body: string },
    options?: PublishOptions,
  ): Promise<Outcome<PullRequest>>;
  /** Removes a run with its branch and refs. Refuses one that is live, or whose work is in no other branch unless forced. */
  drop(run: string, options: { readonly force: boolean }): Promise<Outcome<{ readonly freedBytes: number | null }>>;
  /** Removes what is older than both bounds; with `dryRun` only says which. */
  prune(options: { readonly keep: number; readonly days: number; readonly dryRun: boolean }): Promise<readonly string[]>;
}

/** Finds the repository around a directory. */
export type OpenFleet = (cwd: string) => Promise<Outcome<Fleet>>;
