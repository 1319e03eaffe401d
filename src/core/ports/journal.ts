/**
 * The port for the journal, which records the inputs of a host's actors so that they can be
 * replayed or forked. An input is committed in the same transaction as its effects, so a crash
 * keeps both or neither.
 */
import type { Id, Millis } from '../kernel/index.ts';
import type { ColdActorInput } from './cold-records.ts';
import type { LocalInput } from './local-input.ts';
import type { RecordWrite, StoredWrite } from './store.ts';

/**
 * How long a journaled input is retained. `full`: as long as the ledger. `window`: only while it is
 * among the most recent. `none`: it is only counted, so that a replay can report the gap.
 */
export type JournalClass = 'full' | 'window' | 'none';

export interface JournalInput {
  /** The actor. An input is stored and hashed in this shape, so the field keeps its stored name. */
  readonly room: string;
  /**
   * `load` means that the actor was rebuilt from the records that the store returned when it was
   * opened.
   */
  readonly input: ColdActorInput | LocalInput | { readonly kind: 'load' };
  /** Host time at which it was handled. */
  readonly at: Millis;
  readonly causation: Id | null;
  /** The ids that were generated while it was handled, in order. */
  readonly ids: readonly Id[];
}

export interface Journal {
  /**
   * Call after the actor has handled the input and before its effects are committed. The next
   * `open` of the store drops uncommitted inputs.
   */
  record(input: JournalInput, keep: JournalClass): void;
  /**
   * Hexadecimal SHA-256, if the runtime has a faster implementation than the kernel. Used to hash
   * every activity outcome.
   */
  digest?(text: string): string;
}

/**
 * One commit with the inputs that led to it, in the order they were handled, and everything it
 * wrote.
 */
export interface JournaledCommit {
  readonly sequence: number;
  readonly inputs: readonly JournalInput[];
  readonly writes: readonly RecordWrite[];
}

/** The journal of one incarnation of a host, from opening its store until it stopped. */
export interface JournaledIncarnation {
  readonly incarnation: number;
  /** The records that the host loaded at startup, or null if the journal does not have them. */
  readonly records: readonly StoredWrite[] | null;
  readonly commits: readonly JournaledCommit[];
  /** Readable descriptions of what is missing from the journal. Empty if it is complete. */
  readonly gaps: readonly string[];
}
