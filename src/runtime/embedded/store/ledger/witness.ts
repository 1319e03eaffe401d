/**
 * The witness of a machine's ledgers: a small SQLite file with its own key, shared by hosts and
 * kept outside their stores. It countersigns a checkpoint only if the ledger has merely grown since
 * the last one that it countersigned. The check runs under the file's lock, so of two conflicting
 * histories (a "split") at most one is countersigned.
 *
 * It keeps the newest checkpoint of each ledger and signs one root over all of them. The machine's
 * owner can still replace the witness, and only a copy of its checkpoints saved elsewhere can
 * reveal that.
 */
import { mkdirSync, statSync } from 'node:fs';
import { dirname } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import type { Millis } from '../../../../core/kernel/index.ts';
import { NewerStoreError } from '../../../../core/ports/store.ts';
import type { Checkpoint, Continuation, NoteSigner } from '../../../../core/protocol/index.ts';
import {
  checkpointText,
  countersign,
  parseNote,
  signNote,
} from '../../../../core/protocol/checkpoint.ts';
import { fleetRoot, judgeCheckpoint } from '../../../../core/protocol/witness.ts';
import { enableDurableWal, transaction } from '../../transaction.ts';
import { storeError } from '../database.ts';
import { signerBeside } from './host-key.ts';
import { readFrom } from '../reading.ts';
import { sha256 } from '../../crypto/sha256.ts';

const APPLICATION_ID = 0x536b5769; // "SkWi" in ASCII
const FORMAT = 1;
// Others hold the lock for one disk sync; on timeout, the next checkpoint retries.
const LOCK_WAIT_MS = 2000;
export const WITNESS_NAME = 'skein/witness';

/**
 * A `note` is the signed text of a checkpoint, and an `origin` is the line in it that identifies
 * the ledger.
 *
 * - `log` has the newest countersigned note of each ledger.
 * - `split` has each pair of conflicting notes, as evidence.
 * - `fleet` has one note with the combined root over all rows of `log`.
 */
const TABLES = `
CREATE TABLE log (origin TEXT PRIMARY KEY, name TEXT NOT NULL, note TEXT NOT NULL) STRICT, WITHOUT ROWID;
CREATE TABLE split (
  origin TEXT NOT NULL, detail TEXT NOT NULL, known TEXT NOT NULL, offered TEXT NOT NULL, PRIMARY KEY (origin, known)
) STRICT, WITHOUT ROWID;
CREATE TABLE fleet (one INTEGER PRIMARY KEY CHECK (one = 1), note TEXT NOT NULL) STRICT;
PRAGMA application_id = ${APPLICATION_ID};
PRAGMA user_version = ${FORMAT};
`;

/** A ledger's request for a countersignature. */
export interface WitnessOffer {
  /** The ledger's display name, such as `run/12`. */
  readonly name: string;
  readonly checkpoint: Checkpoint;
  readonly note: string;
  /**
   * Returns a consistency proof that the ledger extends its first `before` entries. Called at most
   * once.
   */
  readonly prove: (before: number) => Continuation;
}

export type Witnessed =
  | { readonly ok: true; readonly note: string }
  /** The checkpoint conflicts with the known one. Both are kept as evidence. */
  | { readonly ok: false; readonly detail: string };

export class WitnessFile {
  readonly #path: string;
  readonly #database: DatabaseSync;
  /**
   * Countersigns the checkpoints of ledgers. `#signer` has the same key, and signs the witness's
   * own root.
   */
  readonly #cosigner: NoteSigner;
  readonly #signer: NoteSigner;

  /** Opens the witness, creating its file and key if needed. Throws `StoreError`. */
  constructor(path: string) {
    this.#path = path;
    let database: DatabaseSync | undefined;
    try {
      mkdirSync(dirname(path), { recursive: true });
      this.#database = database = new DatabaseSync(path, { timeout: LOCK_WAIT_MS });
      checkFormat(database, path);
      enableDurableWal(this.#database, LOCK_WAIT_MS);
      [this.#signer, this.#cosigner] = transaction(this.#database, () => {
        const tables = Number(
          this.#database.prepare('SELECT count(*) AS n FROM sqlite_schema').get()!['n'],
        );
        if (tables === 0) this.#database.exec(TABLES);
        // `signerBeside` loads or creates the key beside the file. `true` selects the signer that
        // countersigns.
        return [signerBeside(path, WITNESS_NAME), signerBeside(path, WITNESS_NAME, true)] as const;
      });
    } catch (error) {
      database?.close();
      throw storeError(path, error);
    }
  }

  /**
   * Countersigns the checkpoint, or records the conflict. The result is durable on return. Throws
   * `StoreError`.
   */
  countersignOffer({ name, checkpoint, note, prove }: WitnessOffer, now: Millis): Witnessed {
    try {
      return transaction(this.#database, () => {
        checkFormat(this.#database, this.#path);
        const row = this.#database
          .prepare('SELECT note FROM log WHERE origin = ?')
          .get(checkpoint.origin);
        const text = row === undefined ? null : String(row['note']);
        const before = text === null ? null : parseNote(text);
        if (before !== null) {
          const { size } = before.checkpoint;
          const proofs = size > 0 && size < checkpoint.size ? [prove(size)] : [];
          const comparison = judgeCheckpoint(
            [{ checkpoint: before.checkpoint, note: text! }],
            checkpoint,
            proofs,
            sha256,
          );
          if (comparison.kind !== 'continued') {
            const detail =
              comparison.kind === 'split'
                ? comparison.detail
                : `it has ${checkpoint.size} entries and had ${size}`;
            this.#database
              .prepare('INSERT OR IGNORE INTO split VALUES (?, ?, ?, ?)')
              .run(checkpoint.origin, detail, text, note);
            return { ok: false, detail };
          }
        }
        const signed = countersign(note, this.#cosigner, now, sha256);
        this.#database
          .prepare('INSERT OR REPLACE INTO log VALUES (?, ?, ?)')
          .run(checkpoint.origin, name, signed);
        this.#signCombinedRoot(now);
        return { ok: true, note: signed };
      });
    } catch (error) {
      throw storeError(this.#path, error);
    }
  }

  /**
   * Forgets a ledger that was deleted on purpose, so that verification does not report it as
   * missing.
   */
  forget(name: string, now: Millis): void {
    transaction(this.#database, () => {
      this.#database
        .prepare('DELETE FROM split WHERE origin IN (SELECT origin FROM log WHERE name = ?)')
        .run(name);
      this.#database.prepare('DELETE FROM log WHERE name = ?').run(name);
      this.#signCombinedRoot(now);
    });
  }

  /**
   * Starts afresh with a ledger that has lost entries. Its last checkpoint stays as evidence, until
   * `dismissLosses`.
   */
  recordLoss(name: string, detail: string, now: Millis): void {
    transaction(this.#database, () => {
      this.#database
        .prepare("INSERT OR IGNORE INTO split SELECT origin, ?, note, '' FROM log WHERE name = ?")
        .run(detail, name);
      this.#database.prepare('DELETE FROM log WHERE name = ?').run(name);
      this.#signCombinedRoot(now);
    });
  }

  dismissLosses(): void {
    this.#database.exec("DELETE FROM split WHERE offered = ''");
  }

  close(): void {
    this.#database.close();
  }

  #signCombinedRoot(at: Millis): void {
    const rows = this.#database.prepare('SELECT note FROM log').all();
    const all = rows.flatMap(({ note }) => parseNote(String(note))?.checkpoint ?? []);
    const text = checkpointText({ origin: WITNESS_NAME, ...fleetRoot(all, sha256), at });
    this.#database
      .prepare('INSERT OR REPLACE INTO fleet VALUES (1, ?)')
      .run(signNote(text, this.#signer, sha256));
  }
}

/** The witness's contents, for verification. The signatures have not been checked yet. */
export interface WitnessReading {
  readonly logs: readonly {
    readonly origin: string;
    readonly name: string;
    readonly note: string;
  }[];
  readonly splits: readonly { readonly origin: string; readonly detail: string }[];
  /** The signed root over all of `logs`, or null before the first checkpoint. */
  readonly fleet: string | null;
}

/** Returns null if there is no witness. Throws `StoreError` if it cannot be read. */
export function readWitness(path: string): WitnessReading | null {
  if (statSync(path, { throwIfNoEntry: false }) === undefined) return null;
  return readFrom(path, (database) => {
    checkFormat(database, path);
    // The file exists before the transaction that creates its tables has committed.
    if (database.prepare('SELECT 1 FROM sqlite_schema').get() === undefined) return null;
    const combinedRoot = database.prepare('SELECT note FROM fleet').get();
    return {
      logs: database
        .prepare('SELECT origin, name, note FROM log ORDER BY name')
        .all() as unknown as WitnessReading['logs'],
      splits: database
        .prepare('SELECT origin, detail FROM split')
        .all() as unknown as WitnessReading['splits'],
      fleet: combinedRoot === undefined ? null : String(combinedRoot['note']),
    };
  });
}

/**
 * Throws `NewerStoreError` if a later version of Skein wrote the witness. Other errors are ignored,
 * because they must not prevent a host from opening.
 */
export function refuseNewerWitness(path: string): void {
  if (statSync(path, { throwIfNoEntry: false }) === undefined) return;
  try {
    readFrom(path, (database) => checkFormat(database, path));
  } catch (error) {
    if (error instanceof NewerStoreError) throw error;
  }
}

function checkFormat(database: DatabaseSync, path: string): void {
  const format = Number(database.prepare('PRAGMA user_version').get()!['user_version']);
  if (format > FORMAT) {
    throw new NewerStoreError(
      `${path} has witness format ${format}, this version reads ${FORMAT}: use a newer Skein`,
    );
  }
}
