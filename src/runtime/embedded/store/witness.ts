/**
 * The witness of one machine's logs: a small SQLite file with a key of its own, outside of every store, that hosts share. It
 * countersigns a checkpoint only when the log continues the one it countersigned before, under the file's lock, so that of two
 * histories one stays without a witness. It keeps the newest checkpoint of each log and signs one root over all of them.
 * Whoever owns the machine can write a new witness too: what shows that is its text kept elsewhere.
 */
import { mkdirSync, statSync } from 'node:fs';
import { dirname } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import type { Millis } from '../../../core/kernel/index.ts';
import { NewerStoreError } from '../../../core/ports/store.ts';
import type { Checkpoint, Continuation, NoteSigner } from '../../../core/protocol/index.ts';
import { checkpointText, countersign, parseNote, signNote } from '../../../core/protocol/checkpoint.ts';
import { fleetRoot, judgeCheckpoint } from '../../../core/protocol/witness.ts';
import { shareDurably, transaction } from '../transaction.ts';
import { storeError } from './database.ts';
import { signerBeside } from './host-key.ts';
import { readFrom } from './reading.ts';
import { sha256 } from '../crypto/sha256.ts';

const APPLICATION_ID = 0x536b5769; // "SkWi"
const FORMAT = 1;
const LOCK_WAIT_MS = 2000; // others hold it for a sync of the disk; who waits longer comes again with its next checkpoint
export const WITNESS_NAME = 'skein/witness';

const TABLES = `
CREATE TABLE log (origin TEXT PRIMARY KEY, name TEXT NOT NULL, note TEXT NOT NULL) STRICT, WITHOUT ROWID;
CREATE TABLE split (
  origin TEXT NOT NULL, detail TEXT NOT NULL, known TEXT NOT NULL, offered TEXT NOT NULL, PRIMARY KEY (origin, known)
) STRICT, WITHOUT ROWID;
CREATE TABLE fleet (one INTEGER PRIMARY KEY CHECK (one = 1), note TEXT NOT NULL) STRICT;
PRAGMA application_id = ${APPLICATION_ID};
PRAGMA user_version = ${FORMAT};
`;

/** What a log says to its witness. */
export interface WitnessOffer {
  /** For people: `run/12`. */
  readonly name: string;
  readonly checkpoint: Checkpoint;
  readonly note: string;
  /** That the log continues its first `before` entries; asked for at most once. */
  readonly prove: (before: number) => Continuation;
}

export type Witnessed =
  | { readonly ok: true; readonly note: string }
  /** The two texts are kept as evidence. */
  | { readonly ok: false; readonly detail: string };

export class WitnessFile {
  readonly #path: string;
  readonly #database: DatabaseSync;
  readonly #cosigner: NoteSigner;
  readonly #signer: NoteSigner;

  /** Makes file and key where there are none. Throws `StoreError`. */
  constructor(path: string) {
    this.#path = path;
    let database: DatabaseSync | undefined;
    try {
      mkdirSync(dirname(path), { recursive: true });
      this.#database = database = new DatabaseSync(path, { timeout: LOCK_WAIT_MS });
      checkFormat(database, path);
      shareDurably(this.#database, LOCK_WAIT_MS);
      [this.#signer, this.#cosigner] = transaction(this.#database, () => {
        const tables = Number(this.#database.prepare('SELECT count(*) AS n FROM sqlite_schema').get()!['n']);
        if (tables === 0) this.#database.exec(TABLES);
        return [signerBeside(path, WITNESS_NAME), signerBeside(path, WITNESS_NAME, true)] as const;
      });
    } catch (error) {
      database?.close();
      throw storeError(path, error);
    }
  }

  /** Countersigns, or keeps the evidence. Durable when it returns. Throws `StoreError`. */
  look({ name, checkpoint, note, prove }: WitnessOffer, now: Millis): Witnessed {
    try {
      return transaction(this.#database, () => {
        checkFormat(this.#database, this.#path);
        const row = this.#database.prepare('SELECT note FROM log WHERE origin = ?').get(checkpoint.origin);
        const text = row === undefined ? null : String(row['note']);
        const before = text === null ? null : parseNote(text);
        if (before !== null) {
          const { size } = before.checkpoint;
          const proofs = size > 0 && size < checkpoint.size ? [prove(size)] : [];
          const judged = judgeCheckpoint([{ checkpoint: before.checkpoint, note: text! }], checkpoint, proofs, sha256);
          if (judged.kind !== 'continued') {
            const detail = judged.kind === 'split' ? judged.detail : `it has ${checkpoint.size} entries and had ${size}`;
            this.#database.prepare('INSERT OR IGNORE INTO split VALUES (?, ?, ?, ?)').run(checkpoint.origin, detail, text, note);
            return { ok: false, detail };
          }
        }
        const signed = countersign(note, this.#cosigner, now, sha256);
        this.#database.prepare('INSERT OR REPLACE INTO log VALUES (?, ?, ?)').run(checkpoint.origin, name, signed);
        this.#signFleet(now);
        return { ok: true, note: signed };
      });
    } catch (error) {
      throw storeError(this.#path, error);
    }
  }

  /** A log was removed on purpose: nobody has to answer for it any more. */
  forget(name: string, now: Millis): void {
    transaction(this.#database, () => {
      this.#database.prepare('DELETE FROM split WHERE origin IN (SELECT origin FROM log WHERE name = ?)').run(name);
      this.#database.prepare('DELETE FROM log WHERE name = ?').run(name);
      this.#signFleet(now);
    });
  }

  close(): void {
    this.#database.close();
  }

  #signFleet(at: Millis): void {
    const rows = this.#database.prepare('SELECT note FROM log').all();
    const all = rows.flatMap(({ note }) => parseNote(String(note))?.checkpoint ?? []);
    const text = checkpointText({ origin: WITNESS_NAME, ...fleetRoot(all, sha256), at });
    this.#database.prepare('INSERT OR REPLACE INTO fleet VALUES (1, ?)').run(signNote(text, this.#signer, sha256));
  }
}

/** What the witness knows, for whoever verifies; nothing of it is proven yet. */
export interface WitnessReading {
  readonly logs: readonly { readonly origin: string; readonly name: string; readonly note: string }[];
  readonly splits: readonly { readonly origin: string; readonly detail: string }[];
  /** Signed over all of `logs`; null before the first. */
  readonly fleet: string | null;
}

/** Null where there is none. Throws `StoreError` when it cannot be read. */
export function readWitness(path: string): WitnessReading | null {
  if (statSync(path, { throwIfNoEntry: false }) === undefined) return null;
  return readFrom(path, (database) => {
    checkFormat(database, path);
    // The file exists before the transaction that creates its tables has committed.
    if (database.prepare('SELECT 1 FROM sqlite_schema').get() === undefined) return null;
    const fleet = database.prepare('SELECT note FROM fleet').get();
    return {
      logs: database.prepare('SELECT origin, name, note FROM log ORDER BY name').all() as unknown as WitnessReading['logs'],
      splits: database.prepare('SELECT origin, detail FROM split').all() as unknown as WitnessReading['splits'],
      fleet: fleet === undefined ? null : String(fleet['note']),
    };
  });
}

/** Throws `NewerStoreError` if a later version wrote the witness. Any other trouble with it must not keep a host from opening. */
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
  if (format > FORMAT)
    throw new NewerStoreError(`${path} has witness format ${format}, this version reads ${FORMAT}: use a newer Skein`);
}
