/** Results of verifying and forking ledgers. */
import type { LedgerReport } from '../../features/run/types.ts';

/** All runs and other hosts of a repository, against their witness. */
export interface FleetLedgers {
  readonly sound: boolean;
  /** Over the last checkpoint of every run, 64 hexadecimal digits; null while nothing was countersigned. */
  readonly root: string | null;
  readonly ledgers: readonly {
    /** `run/12`, or another host. */
    readonly name: string;
    readonly sound: boolean;
    readonly entries: number;
    /** Entries up to here are countersigned. */
    readonly witnessed: number;
    /** The first thing that is wrong with it. */
    readonly finding: string | null;
    /** Of a fleet or flow whose journal and records were compared with it. */
    readonly journal?: NonNullable<LedgerReport['journal']>;
  }[];
  /** What concerns no ledger that is there. */
  readonly findings: readonly string[];
  /** The signed root and the checkpoints under it, as one text to be kept elsewhere. */
  readonly checkpoint: string | null;
}

export interface ForkReport {
  readonly run: string;
  readonly from: string;
  readonly entry: number;
  readonly records: number;
  readonly branch: string;
}

/** Proof of one entry; all bytes in hexadecimal. */
export interface EntryProofReport {
  readonly origin: string;
  readonly index: number;
  readonly header: string;
  readonly bodyHash: string;
  readonly body: string | null;
  readonly leaf: string;
  readonly size: number;
  readonly root: string;
  readonly path: readonly string[];
  readonly checkpoint: string | null;
}
