/**
 * Keeps a host's copy of the shared log of halts up to date. It reads the log when the host opens,
 * follows new records, and rereads the log if it has missed one.
 */
import type { Halt, HaltRecord } from '../ports/index.ts';
import { HaltRecords } from './halt-records.ts';

export class HaltReader {
  readonly records: HaltRecords = new HaltRecords();
  readonly #halt: Halt | undefined;
  readonly #onNew: (record: HaltRecord) => void;
  #isRereading = false;

  constructor(halt: Halt | undefined, onNew: (record: HaltRecord) => void) {
    this.#halt = halt;
    this.#onNew = onNew;
    halt?.onRecord((record) => this.#merge(record));
  }

  /** Reads the whole log. Calls back at once if the host was created without support for halts. */
  read(done: (error: Error | null) => void): void {
    if (this.#halt === undefined) return done(null);
    this.#halt.read((error, records) => {
      if (error !== null) return done(error);
      for (const record of records) this.#merge(record);
      this.records.complete();
      done(null);
    });
  }

  /**
   * Call when this host has missed a halt, which shows when its lease to start effects names a
   * newer epoch than it knows. If the read fails, the next refused effect triggers another read.
   */
  reread(): void {
    if (this.#isRereading) return;
    this.#isRereading = true;
    this.read(() => (this.#isRereading = false));
  }

  #merge(record: HaltRecord): void {
    if (this.records.merge(record)) this.#onNew(record);
  }
}
