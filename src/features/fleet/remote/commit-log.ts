/**
 * The actions that a member was told to commit, each with its run. A fleet that was restored may
 * run an id again, and the member then refuses it. A remote member stores the log beside its key,
 * and a local one in the fleet's state directory.
 */
import { errorMessage, InvalidDataError, StorageError } from '../../../core/kernel/errors.ts';
import { type KeyStorage, openLogStorage, type StoredLog } from '../keys/key-storage.ts';
import { operationKey } from '../mesh/operation-key.ts';

const KEPT = 10_000;
/**
 * An entry has the hashes of the fleet with the id, and of the run, after its time if it expires.
 * The pattern skips what a torn write has left.
 */
const ENTRY = /(?:@(\d+) )?([0-9a-f]{16}) ([0-9a-f]{16})\n/g;
const ENTRY_CHARS = 34;
const TIME_CHARS = 15;

/** One execution of an action. */
export interface Execution {
  readonly fleet: string;
  readonly id: string;
  readonly run: string;
  /** When the member was asked to prepare. Default: now. */
  readonly begunAt?: number;
  /** Whether a caller may use the id for another action once it has expired. */
  readonly isReusable?: boolean;
}

export class CommitLog {
  readonly #stored: StoredLog | null;
  readonly #keepMs: number;
  readonly #runs = new Map<string, { readonly run: string; readonly at: number }>();
  /** The writes that have not succeeded yet, by entry. */
  readonly #writing = new Map<string, Promise<void>>();

  /** After `keepMs`, a reusable id is no longer refused, because the fleet has let it expire. */
  constructor(storage: KeyStorage | undefined, keepMs: number = Infinity) {
    const entryChars = ENTRY_CHARS + (keepMs === Infinity ? 0 : TIME_CHARS);
    this.#keepMs = keepMs;
    this.#stored = storage === undefined ? null : openLogStorage(storage, KEPT * entryChars);
  }

  /** Reads the storage, which an earlier process has written or another one shares. */
  async reload(): Promise<void> {
    const text = (await this.#stored?.read()) ?? '';
    if (text.startsWith('{')) {
      throw new InvalidDataError(
        "the key's storage returns the key for every name: it must keep each item under its own name",
      );
    }
    // An entry without a time is at least as old as the next one.
    let at = Date.now();
    const newestFirst = [...text.matchAll(ENTRY)].toReversed();
    const entries = newestFirst.map(
      ([, time, action, run]) => [action!, run!, (at = Number(time ?? at))] as const,
    );
    for (const entry of entries.toReversed()) this.#remember(...entry);
    const [last] = newestFirst;
    if (this.#keepMs !== Infinity && last !== undefined && last[1] === undefined) {
      await this.#stored!.append(`@${Date.now()} ${last[0]}`);
    }
  }

  isRepeat(execution: Execution): boolean {
    const [action, run] = hashes(execution);
    const known = this.#runs.get(action);
    if (known === undefined || known.run === run) return false;
    return execution.isReusable !== true || Date.now() - known.at < this.#keepMs;
  }

  /** Adds an execution that is no repeat. Returns null if there is no write to wait for. */
  add(execution: Execution): Promise<void> | null {
    const [action, run] = hashes(execution);
    const entry = `${action} ${run}\n`;
    if (this.#runs.get(action)?.run === run) return this.#writing.get(entry) ?? null;
    const { begunAt = Date.now() } = execution;
    this.#remember(action, run, begunAt);
    if (this.#stored === null) return null;
    const written = this.#stored
      .append(this.#keepMs === Infinity ? entry : `@${begunAt} ${entry}`)
      .catch((cause: unknown) => {
        this.#runs.delete(action); // no member commits it
        throw new StorageError(
          `it did not commit, because it cannot store the action's id: ${errorMessage(cause)}`,
          { cause },
        );
      })
      .finally(() => this.#writing.delete(entry));
    this.#writing.set(entry, written);
    return written;
  }

  #remember(action: string, run: string, at: number): void {
    this.#runs.delete(action);
    if (this.#runs.set(action, { run, at }).size > KEPT) {
      this.#runs.delete(this.#runs.keys().next().value!);
    }
  }
}

export function repeatMessage(id: string): string {
  return `it may have already committed ${id}`;
}

function hashes({ fleet, id, run }: Execution): readonly [action: string, run: string] {
  return [fnv1a(`${fleet}\n${operationKey(id)}`), fnv1a(run)];
}

/** The 64-bit FNV-1a hash. WebCrypto has no synchronous one. */
function fnv1a(text: string): string {
  let hash = 0xcb_f2_9c_e4_84_22_23_25n;
  for (const byte of new TextEncoder().encode(text)) {
    hash = BigInt.asUintN(64, (hash ^ BigInt(byte)) * 0x1_00_00_00_01_b3n);
  }
  return hash.toString(16).padStart(16, '0');
}
