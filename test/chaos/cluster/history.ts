/**
 * What the clients, the handlers and the test saw, as JSON lines in one file that is on no node's
 * disk. `at` is in milliseconds on the machine's monotonic clock, which all processes share.
 * checker.ts describes the entries.
 */
import { closeSync, fstatSync, openSync, readSync, writeSync } from 'node:fs';

export const now = () => Number(process.hrtime.bigint() / 1000n) / 1000;

export class History {
  readonly #file;
  readonly #entries = [];
  #offset = 0;

  constructor(path) {
    this.#file = openSync(path, 'a+');
  }

  /** One write to a file in append mode, so that lines neither mix nor go with a killed process. */
  add(kind, fields = {}) {
    const entry = { kind, at: now(), ...fields };
    writeSync(this.#file, `${JSON.stringify(entry)}\n`);
    return entry;
  }

  read() {
    const fresh = Buffer.alloc(fstatSync(this.#file).size - this.#offset);
    const length =
      fresh
        .subarray(0, readSync(this.#file, fresh, 0, fresh.length, this.#offset))
        .lastIndexOf('\n') + 1;
    this.#offset += length;
    for (const line of fresh.toString('utf8', 0, length).split('\n').slice(0, -1)) {
      this.#entries.push(JSON.parse(line));
    }
    return this.#entries;
  }

  close() {
    closeSync(this.#file);
  }
}
