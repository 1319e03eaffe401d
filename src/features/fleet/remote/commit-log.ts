/**
 * The actions that a member was told to commit, each with its run. A fleet that was restored may run an id again, and the member
 * then refuses it. A remote member stores the log beside its key, and a local one in the fleet's state directory.
 */
import { errorMessage, InvalidDataError, StorageError } from '../../../core/kernel/errors.ts';
import { type KeyStorage, openLogStorage, type StoredLog } from '../keys/key-storage.ts';

const KEPT = 10_000;
/** An entry has the hashes of the fleet with the id, and of the run. The pattern skips what a torn write has left. */
const ENTRY = /([0-9a-f]{16}) ([0-9a-f]{16})\n/g;
const ENTRY_CHARS = 34;

/** One execution of an action. */
export interface Execution {
  readonly fleet: string;
  readonly id: string;
  readonly run: string;
}

export class CommitLog {
  readonly #stored: StoredLog | null;
  readonly #runs = new Map<string, string>();
  /** The writes that have not succeeded yet, by entry. */
  readonly #writing = new Map<string, Promise<void>>();

  constructor(storage: KeyStorage | undefined) {
    this.#stored = storage === undefined ? null : openLogStorage(storage, KEPT * ENTRY_CHARS);
  }

  /** Reads the storage, which an earlier process has written or another one shares. */
  async reload(): Promise<void> {
    const text = (await this.#stored?.read()) ?? '';
    if (text.startsWith('{'))
      throw new InvalidDataError("the key's storage returns the key for every name: it must keep each item under its own name");
    for (const [, action, run] of text.matchAll(ENTRY)) this.#remember(action!, run!);
  }

  isRepeat(execution: Execution): boolean {
    const [action, run] = hashes(execution);
    return (this.#runs.get(action) ?? run) !== run;
  }

  /** Adds an execution that is no repeat. Returns null if there is no write to wait for. */
  add(execution: Execution): Promise<void> | null {
    const [action, run] = hashes(execution);
    const entry = `${action} ${run}\n`;
    if (this.#runs.has(action)) return this.#writing.get(entry) ?? null;
    this.#remember(action, run);
    if (this.#stored === null) return null;
    const written = this.#stored
      .append(entry)
      .catch((cause: unknown) => {
        this.#runs.delete(action); // no member commits it
        throw new StorageError(`it did not commit, because it cannot store the action's id: ${errorMessage(cause)}`, { cause });
      })
      .finally(() => this.#writing.delete(entry));
    this.#writing.set(entry, written);
    return written;
  }

  #remember(action: string, run: string): void {
    this.#runs.delete(action);
    if (this.#runs.set(action, run).size > KEPT) this.#runs.delete(this.#runs.keys().next().value!);
  }
}

export function repeatMessage(id: string): string {
  return `it may have already committed ${id}`;
}

function hashes({ fleet, id, run }: Execution): readonly [action: string, run: string] {
  return [fnv1a(`${fleet}\n${id}`), fnv1a(run)];
}

/** The 64-bit FNV-1a hash. WebCrypto has no synchronous one. */
function fnv1a(text: string): string {
  let hash = 0xcb_f2_9c_e4_84_22_23_25n;
  for (const byte of new TextEncoder().encode(text)) hash = BigInt.asUintN(64, (hash ^ BigInt(byte)) * 0x1_00_00_00_01_b3n);
  return hash.toString(16).padStart(16, '0');
}
