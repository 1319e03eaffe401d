/**
 * `Deployment` abstracts where a fleet's state is kept: a state directory or a PostgreSQL database.
 * Every operating command is a function over this interface, so it behaves the same in both.
 * `test/operations/conformance.ts` tests both implementations.
 *
 * A method rejects with `ProblemError` for an expected failure, and with `SkeinError` if the
 * storage cannot be reached.
 */
import type { HaltAuthority } from '../core/protocol/index.ts';
import type {
  ActionRequest,
  ClusterClient,
  FleetOverview,
  FleetSource,
  FleetVitals,
  StoredOutline,
} from '../features/fleet/index.ts';
import type { CanaryDecisionEffect, FlowSnapshot } from '../features/fleet/engine/index.ts';
import type {
  HaltRequest,
  HaltRow,
  OperatorsReport,
  Outcome,
  PolicyFiles,
  Problem,
} from '../platform/index.ts';
import type { RecordedDecision, ResumeReport } from '../platform/index.ts';
import type { Health } from './attention.ts';
import type { BackupOptions, BackupReport, RestoreOptions, RestoreReport } from './backup/index.ts';
import type { LetterQuery, LetterStores } from './dead-letters.ts';
import type {
  EntryProofReport,
  LedgerSource,
  Period,
  Postmortem,
  PrunedHost,
} from './ledger/index.ts';
import type { Metrics } from './metrics.ts';
import type { Runs } from './repo/index.ts';
import type { SpendingRange, SpendingSheet } from './spending-sources.ts';
import type { Status } from './status.ts';
import type {
  StoredApprovals,
  Signer,
  RecordedHalt,
  HaltPlan,
  VerifyRequest,
  Verification,
  Explained,
  PruneRequest,
} from './types.ts';

export type Deployment = DirectoryDeployment | PostgresDeployment;

export interface DirectoryDeployment extends Storage {
  readonly kind: 'directory';
  readonly home: string;
  /**
   * Opens the coding runs of the repository. Without a repository, the list of runs is
   * empty.
   */
  runs(): Promise<Runs>;
}

/**
 * One fleet of a cluster. It connects on first use. All fleets in a database share their halts,
 * operators and policy, so changing those here affects them all.
 */
export interface PostgresDeployment extends Storage {
  readonly kind: 'postgres';
  /** The state directory of this process, if it has one. */
  readonly home: string | null;
  /** Whether a cluster node has run in `home`. */
  readonly isNode: boolean;
  /** Returns the connection to the cluster. */
  link(): Promise<ClusterClient>;
  /** Dismisses the reports of lost commits. Returns what happened, as sentences. */
  dismissLoss(by?: string): Promise<string[]>;
  close(): Promise<void>;
}

/**
 * The operations that both kinds of deployment offer. A `subject` is the user's name for a run, a
 * fleet or a host; null means all.
 */
interface Storage {
  readonly halts: HaltControl;
  status(subject: string | null): Promise<Status>;
  health(): Promise<Health>;
  metrics(subject: string | null): Promise<Metrics>;
  /** The records of what was spent, for `readSpending`. */
  spending(range: SpendingRange): Promise<SpendingSheet>;
  flows(): Promise<Flows>;
  /**
   * Returns null if `subject` names no fleet or flow, in which case it may name a run or a task.
   */
  flowLogs(subject: string | null): Promise<FlowLogs | null>;
  /** Returns null if there is no such fleet or flow. */
  fleet(name: string): Promise<StoredFleet | null>;
  /**
   * The approval requests. `isShown` selects, by id, the requests whose full payload the caller
   * will need.
   */
  approvals(isShown: (id: string) => boolean): Promise<StoredApprovals>;
  deadLetters(query: LetterQuery): Promise<LetterStores>;
  ledgers(): Promise<LedgerSource[]>;
  verify(request: VerifyRequest): Promise<Verification>;
  /**
   * Records that the signed checkpoints in this text are being saved, so that no retention deletes
   * what verifies them.
   */
  keepCheckpoints(text: string): Promise<void>;
  /** Returns a Merkle inclusion proof for one ledger entry. */
  prove(ledger: string | null, index: number): Promise<EntryProofReport>;
  explain(subject: string, run: string | null): Promise<Explained>;
  postmortem(subject: string | null, period: Period): Promise<Postmortem>;
  prune(request: PruneRequest): Promise<readonly PrunedHost[]>;
  /**
   * Calls `use` with the stored policy. With `mayCreate`, a database in which no fleet has run yet
   * is initialized, instead of being reported as a mistyped URL.
   */
  withPolicy<T>(use: (policy: StoredPolicy) => Promise<T>, mayCreate?: boolean): Promise<T>;
  backUp(options: Omit<BackupOptions, 'home'>): Promise<BackupReport>;
  restore(options: Omit<RestoreOptions, 'home'>): Promise<RestoreReport>;
}

export interface HaltControl {
  /** Orders a halt. Resolves once every host or node has answered, or after five seconds. */
  order(request: HaltRequest, person: string | undefined): Promise<RecordedHalt>;
  /** The active halts, most severe first. Writes nothing. */
  active(): Promise<readonly HaltRow[]>;
  /**
   * Lists the halts. In a cluster, a halt may exist only in the node's state directory, and is then
   * marked `local`. Unless `keepsLocal` is set, such halts are first copied to the cluster, which
   * gives them new ids.
   */
  list(keepsLocal?: boolean): Promise<readonly (HaltRow & { readonly local?: true })[]>;
  resume(ids: readonly string[], reason: string, signer: Signer): Promise<readonly ResumeReport[]>;
  /** What a halt of the scope would reach, and what it would take to resume. Changes nothing. */
  plan(scope: string): Promise<HaltPlan>;
  /**
   * Lists the operators who may halt and resume. `key` is the path of an operator's key file, or
   * null for the state directory's key.
   */
  operators(key: string | null): Promise<OperatorsReport>;
  setOperators(authority: HaltAuthority, key: string | null): Promise<OperatorsReport>;
}

export interface Flows {
  /**
   * The fleets and flows. A clustered fleet has no single process, and lists its `nodes` instead.
   */
  readonly flows: readonly (FlowSnapshot & { readonly nodes?: readonly string[] })[];
  readonly unreadable: readonly string[];
  /** Promotes or rolls back a canary version of an agent. */
  decide(
    name: string,
    canary: { agent: string; version: string },
    to: 'promoted' | 'rolled-back',
    by: string,
  ): Promise<Outcome<CanaryDecisionEffect>>;
}

export interface FlowLogs {
  readonly ledgers: readonly FlowLedger[];
  readonly agents: readonly string[];
  readonly unreadable: readonly string[];
}

/** The ledger of a flow or of a partition. */
export interface FlowLedger {
  readonly fleet: string;
  readonly partition?: string;
  read(
    from: number,
    count: number,
  ): Promise<{ readonly length: number; readonly decisions: readonly RecordedDecision[] }>;
}

/** What a fleet or flow has committed, whether it runs or not. */
export interface StoredFleet {
  readonly source: FleetSource;
  readonly outline: StoredOutline;
  overview(): Promise<FleetOverview>;
  vitals(isRunning: boolean): Promise<FleetVitals>;
  /**
   * Pauses, resumes or deletes a schedule: through the fleet if it runs, and otherwise in its
   * store.
   */
  changeSchedule(request: ActionRequest): Promise<unknown>;
}

export interface StoredPolicy {
  /** The policy's files. For a cluster, they are a temporary copy. */
  readonly files: PolicyFiles;
  /**
   * Uploads the changes in `files` to the cluster. Resolves with null on success, or if there is no
   * cluster.
   */
  readonly share: () => Promise<Problem | null>;
}
