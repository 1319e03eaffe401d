/** Keeps a host's copy of the halt record up to date: it reads the record when the host opens, follows it, and rereads it after a gap. */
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

  /** Calls back at once if the host has no halt record. */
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
   * Call when the permission lease shows that this host has missed a halt. If the read fails, the next refused effect triggers
   * another.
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
