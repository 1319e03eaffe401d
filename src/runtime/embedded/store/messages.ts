/**
 * The messages between a SQLite store on the main thread and the worker thread that writes its
 * commits. `call` is a request id, which the reply repeats.
 */
import type {
  LedgerEntry,
  StoreError,
  StoredWrite,
  StoreQuery,
  TableName,
} from '../../../core/ports/index.ts';
import type { ProcessIdentity } from '../process-identity.ts';

export interface CommitThreadData {
  readonly path: string;
  readonly realm: string;
  readonly host: string;
  readonly owner: ProcessIdentity;
  /** A unique id for this opening of the store. */
  readonly instance: string;
  /** Which inputs are journaled: as each contract specifies, all of them in full, or none. */
  readonly journal: 'contracts' | 'full' | null;
  readonly witness: WitnessPlace | null;
  /** Whether deleted bytes are overwritten. */
  readonly erases: boolean;
  /** Tables that are not loaded at opening. */
  readonly cold?: readonly TableName[];
}

/** The witness that countersigns a store's checkpoints. */
export interface WitnessPlace {
  /**
   * The witness's database, shared by all hosts that use this witness. It is created if missing.
   */
  readonly path: string;
  /** The host's display name, such as `run/12`. */
  readonly name: string;
}

export type ToCommitThread =
  | {
      /**
       * A group of commits, packed into the first `length` bytes of `buffer`. `first` and `last`
       * are their sequence numbers.
       */
      readonly kind: 'commit';
      readonly buffer: ArrayBuffer;
      readonly length: number;
      readonly first: number;
      readonly last: number;
    }
  | { readonly kind: 'read'; readonly call: number; readonly index: number; readonly max: number }
  | { readonly kind: 'records'; readonly call: number; readonly queries: readonly StoreQuery[] }
  /** Purges deleted data from the files. The reply is a `read` with no entries. */
  | { readonly kind: 'scrub'; readonly call: number }
  | { readonly kind: 'close' };

/** A batch of records from one table, sent while the store is opening. */
export interface RecordPage {
  readonly actor: string;
  readonly table: string;
  readonly rows: readonly (readonly [key: string, version: number, value: string])[];
}

export type FromCommitThread =
  /** All pages come before `opened`. */
  | { readonly kind: 'page'; readonly page: RecordPage }
  | { readonly kind: 'opened'; readonly incarnation: number; readonly ledgerLength: number }
  | { readonly kind: 'committed'; readonly buffer: ArrayBuffer }
  | { readonly kind: 'read'; readonly call: number; readonly entries: readonly LedgerEntry[] }
  | {
      readonly kind: 'records';
      readonly call: number;
      readonly answers: readonly (readonly StoredWrite[])[];
    }
  | {
      readonly kind: 'read-failed';
      readonly call: number;
      readonly code: StoreError['code'];
      readonly message: string;
    }
  | { readonly kind: 'failed'; readonly code: StoreError['code']; readonly message: string }
  | { readonly kind: 'closed' };
