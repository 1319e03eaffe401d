/** Results of verifying and forking ledgers. */
import type { work } from '../../features/runs/contracts/index.ts';
import type { SubjectTrace } from '../../platform/types.ts';
import type { MemoryVerdict } from '../../features/memory/index.ts';
import type { LedgerReport } from '../../features/runs/types.ts';

/**
 * The result of verifying all ledgers of a state directory against their witness, a second key that
 * countersigns checkpoints. `sound` means that verification passed.
 */
export interface FleetLedgers {
  readonly sound: boolean;
  /**
   * The Merkle root over the last checkpoint of every ledger, as 64 hexadecimal digits. Null until
   * one is countersigned.
   */
  readonly root: string | null;
  readonly ledgers: readonly {
    /** Such as `run/12`, or the name of another host. */
    readonly name: string;
    readonly sound: boolean;
    readonly entries: number;
    /** The number of entries that the witness has countersigned. */
    readonly witnessed: number;
    /**
     * Set if the verification continued from a checkpoint: the number of entries at the start that
     * were not read.
     */
    readonly skipped?: number;
    /** The first problem that was found, or null. */
    readonly finding: string | null;
    /** For a fleet or flow, the result of comparing its journal and records with the ledger. */
    readonly journal?: NonNullable<LedgerReport['journal']>;
  }[];
  /** Problems that concern no existing ledger, such as a missing one. */
  readonly findings: readonly string[];
  /** The signed root and the checkpoints that it covers, as one text to be saved elsewhere. */
  readonly checkpoint: string | null;
  /** Set if the store could not record that `checkpoint` must stay verifiable under a retention. */
  readonly checkpointWarning?: string;
  /**
   * The result of comparing each memory's records with its signed logs. Absent if there is no
   * memory.
   */
  readonly memories?: readonly NamedMemoryVerdict[];
  /**
   * Set if encrypted data was not checked for lack of its key. `sound` then covers only the rest.
   */
  readonly keyMissing?: true;
}

export interface NamedMemoryVerdict extends MemoryVerdict {
  readonly name: string;
}

/** The result of forking the run `from` at a ledger entry into the new run `run`. */
export interface ForkReport {
  readonly run: string;
  readonly from: string;
  readonly entry: number;
  readonly records: number;
  readonly branch: string;
}

/** A Merkle inclusion proof for one ledger entry. All bytes are in hexadecimal. */
export interface EntryProofReport {
  /** The ledger's identity in its checkpoints. */
  readonly origin: string;
  readonly index: number;
  readonly header: string;
  readonly bodyHash: string;
  readonly body: string | null;
  readonly leaf: string;
  readonly size: number;
  readonly root: string;
  /**
   * The sibling hashes that lead from the entry's `leaf` hash to `root`, in a tree of `size`
   * entries.
   */
  readonly path: readonly string[];
  readonly checkpoint: string | null;
  /** Set if the store could not record that `checkpoint` must stay verifiable under a retention. */
  readonly checkpointWarning?: string;
}

/** What `skein explain` shows about a subject. */
export interface Explanation extends SubjectTrace {
  /** The record of the subject, if it is a task. */
  readonly task?: work.TaskRecord;
  /** With `task`, the ids of its follow-ups. */
  readonly followUps?: readonly string[];
  /** With `task`, how the run's records differ from its ledger. */
  readonly mismatches?: readonly string[];
}
