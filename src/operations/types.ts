/** The requests and results that pass between the operations and a `Deployment`. */
import type { NodeAnswer } from '../features/fleet/index.ts';
import type { FlowApprovals, Signers } from '../features/fleet/engine/index.ts';
import type { LedgerReport } from '../features/runs/index.ts';
import type { HaltReport } from '../platform/index.ts';
import type { Explanation } from './ledger/types.ts';
import type { ClusterLedgers, FleetLedgers } from './ledger/index.ts';

export interface StoredApprovals {
  readonly flows: readonly FlowApprovals[];
  readonly unreadable: readonly string[];
  /** Reads who may approve or reject. Resolves with a function that opens the signing key. */
  readonly signers: () => Promise<() => Signers>;
}

export interface Signer {
  /** The path of an operator's key file, or null for the key of the state directory. */
  readonly key: string | null;
  /** The person for whom a server signs. */
  readonly person?: string | undefined;
}

export interface RecordedHalt extends HaltReport {
  /** Whether the cluster was reached. If not, the halt applies only in the state directory. */
  readonly cluster?: { readonly reached: boolean; readonly error?: string };
  readonly nodes?: readonly Omit<NodeAnswer, 'unknown'>[];
}

/** What a halt would reach, and what it would take to resume. */
export interface HaltPlan {
  readonly cluster: boolean;
  readonly participants: readonly { readonly name: string; readonly live: boolean }[];
  /** The fleets, agents and runs that could be halted. */
  readonly scopes: readonly string[];
  /** The number of operators with different roles who must confirm a resume. */
  readonly resumeNeeds: number;
  /** The roles that can confirm a resume. */
  readonly roles: readonly string[];
  /** Whether this process's own key has one of those roles. */
  readonly serverCanResume: boolean;
}

export interface VerifyRequest {
  /** The ledger to verify. Null means the newest run if there is one, and otherwise all ledgers. */
  readonly ledger: string | null;
  readonly all?: boolean;
  /** The text of a checkpoint that was saved elsewhere. */
  readonly against?: string | null;
  /** Trusts the entries that `against` covers, and verifies only the later ones. */
  readonly isContinued?: boolean;
  /** Trusted public keys, one per line. */
  readonly keys?: string | null;
  /**
   * Keeps the event loop free while `all` ledgers are verified, for a process that also runs a
   * fleet.
   */
  readonly inBackground?: boolean;
}

export type Verification =
  | { readonly of: 'run' | 'ledger'; readonly name: string; readonly report: LedgerReport }
  | { readonly of: 'directory'; readonly report: FleetLedgers }
  | { readonly of: 'cluster'; readonly fleet: string; readonly report: ClusterLedgers };

export interface Explained extends Explanation {
  /** The run that the subject belongs to, or null if it is not a task or message of a run. */
  readonly run: string | null;
}

export interface PruneRequest {
  /** The host to prune, or null for every host. */
  readonly host: string | null;
  /** History from before this time is deleted. */
  readonly before: number;
  readonly dryRun: boolean;
}
