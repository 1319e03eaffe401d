/**
 * The halt record of one repository: a small SQLite file that hosts, wardens and commands share, with its signed orders and who
 * acknowledged them. An order gets its epoch under the file's lock and is synced before anybody is told; rows are never changed
 * or removed. A row that cannot be believed counts as a halt of everything: who can write here can stop, never start.
 * SQLite because Node cannot lock a file, and because its journal survives a writer that is killed.
 */
import { mkdirSync, statSync } from 'node:fs';
import { dirname } from 'node:path';
import { DatabaseSync, type StatementSync } from 'node:sqlite';
import type { Millis, MonotonicMillis } from '../../../core/kernel/index.ts';
import { SkeinError } from '../../../core/kernel/errors.ts';
import type { Crypto, HaltAuthority, HaltOrder, HaltSignature, Refusal, SignedHaltOrder } from '../../../core/protocol/index.ts';
import { HaltLog } from '../../../core/protocol/halt-log.ts';
import { LEASE_LIFE } from '../../../core/protocol/lease-keeper.ts';
import { nodeCrypto } from '../crypto/node-crypto.ts';
import { checkFileFormat, NewerFormatError } from '../format-version.ts';
import { machineName } from '../machine-name.ts';
import { ownIdentity, type ProcessIdentity } from '../process-identity.ts';
import { shareDurably, transaction } from '../transaction.ts';
import { clusterLeaseLeft } from './cluster-lease.ts';
import { isHaltPending } from './pending.ts';

const APPLICATION_ID = 0x536b486c; // "SkHl"
const FORMAT = 1;
const LOCK_WAIT_MS = 5000; // the longest that another writer may sync, and a good deal more
const ROW_CHARS_MAX = 64 * 1024; // sixteen signatures, a scope, two texts
const ACK_CHARS_MAX = 4 * 1024 * 1024; // 30,000 agents by name

const TABLES = `
CREATE TABLE authority (one INTEGER PRIMARY KEY CHECK (one = 1), value TEXT NOT NULL) STRICT;
CREATE TABLE halt_order (epoch INTEGER PRIMARY KEY, value TEXT NOT NULL, signatures TEXT NOT NULL) STRICT;
CREATE TABLE acknowledged (
  epoch INTEGER NOT NULL, who TEXT NOT NULL, value TEXT NOT NULL, PRIMARY KEY (epoch, who)
) STRICT, WITHOUT ROWID;
${['authority', 'halt_order', 'acknowledged']
  .flatMap((table) => ['UPDATE', 'DELETE'].map((verb) => [table, verb]))
  .map(
    ([table, verb]) =>
      `CREATE TRIGGER ${table}_${verb} BEFORE ${verb} ON ${table} BEGIN SELECT raise(ABORT, 'the halt record only grows'); END;`,
  )
  .join('\n')}
PRAGMA application_id = ${APPLICATION_ID};
PRAGMA user_version = ${FORMAT};
`;
/** Who is there to answer now, how long the holder of a record that is followed permits to go on, and what was judged: no history.
 *  Made in older records when they are opened. */
const PRESENT = `
CREATE TABLE IF NOT EXISTS present (who TEXT PRIMARY KEY, value TEXT NOT NULL) STRICT, WITHOUT ROWID;
CREATE TABLE IF NOT EXISTS permitted (one INTEGER PRIMARY KEY CHECK (one = 1), until REAL NOT NULL, at INTEGER NOT NULL) STRICT;
CREATE TABLE IF NOT EXISTS judged (one INTEGER PRIMARY KEY CHECK (one = 1), epoch INTEGER NOT NULL) STRICT;
`;
const REBOOT_MS = 60_000; // the monotonic clock of a machine begins anew with it: what is older by the calendar is of another life

/** For which levels whoever halts waits for somebody. stop: HALTED and KILLED; ease: FROZEN and REDUCING. */
export type Answers = 'stop' | 'ease' | 'all';

/** Somebody with programs or agents, who acknowledges halts while its process lives. */
export interface Present {
  readonly who: string;
  readonly scopes: readonly string[];
  /** The scopes that only some of its work is in, such as `agent/triage`. */
  readonly activityScopes?: readonly string[];
  readonly answers: Answers;
  readonly process: ProcessIdentity;
  /** Where its process groups are recorded; null = it has none. */
  readonly record: string | null;
}

/** Whether a halt may cover what somebody in these scopes does. What is of a venue or an agent may run anywhere. */
export function concerns(scopes: readonly string[], halted: string): boolean {
  return !/^(?:run|host|mesh)(?:\/|$)/.test(halted) || scopes.includes(halted);
}

/** What one host or warden says about a halt it saw. */
export interface HaltAck {
  readonly epoch: number;
  /** `warden run/12`, `host run/12`. */
  readonly who: string;
  readonly at: number;
  /** Agents and programs that have stopped, by name. */
  readonly stopped: readonly string[];
  /** Those that have not. */
  readonly left: readonly string[];
  /** The hosts that it works with over the network, as `host/<realm>/<id>`. They may not share this record. */
  readonly peers?: readonly string[];
  /** Of a machine that follows this record and has applied the halt: the scopes of what runs there. */
  readonly scopes?: readonly string[];
  readonly detail: string;
}

export type Appended = { readonly ok: true; readonly order: HaltOrder } | { readonly ok: false; readonly refusal: Refusal };

/** Fails when the record cannot be opened, read or written; then nothing is permitted. */
export class HaltRecordError extends SkeinError {
  override readonly name = 'HaltRecordError';

  constructor(message: string, options: ErrorOptions = {}) {
    super('unavailable', message, { ...options, retryable: true });
  }

  /** The record is intact, but a later version of Skein wrote it. */
  get isNewer(): boolean {
    return this.cause instanceof NewerFormatError;
  }
}

// Orders carry signatures and hashes, no session codes: what a warden needs is in Node itself, without native code to load.
export const primitives: Crypto = nodeCrypto(() => {
  throw new Error('the halt record has no session codes');
});

export interface HaltRegisterOptions {
  readonly path: string;
  /** Written into a new file; an older file keeps its own. Without it a new file has nobody who may sign, until it is opened with one. */
  readonly authority?: HaltAuthority;
  /** For who may change nothing: the file is there already, and stays as it is. */
  readonly readOnly?: boolean;
}

export class HaltRegister {
  readonly #path: string;
  readonly #inode: number;
  readonly #database: DatabaseSync;
  readonly #version: StatementSync;
  readonly #after: StatementSync;
  #log: HaltLog | null = null;
  #seen = -1;
  /** What was read of the file itself; the log may be ahead of it by an order of its own for a row it does not believe. */
  #row = 0;
  #permitted = { until: 0, at: 0 };

  /** Throws `HaltRecordError`. */
  constructor({ path, authority, readOnly = false }: HaltRegisterOptions) {
    this.#path = path;
    try {
      if (!readOnly) mkdirSync(dirname(path), { recursive: true });
      this.#database = new DatabaseSync(path, { timeout: LOCK_WAIT_MS, readOnly });
      this.#inode = statSync(path).ino;
      checkFileFormat(this.#database, 'it', FORMAT);
      if (!readOnly) {
        shareDurably(this.#database, LOCK_WAIT_MS);
        transaction(this.#database, () => this.#prepare(authority));
      }
      this.#version = this.#database.prepare('PRAGMA data_version');
      this.#after = this.#database.prepare('SELECT epoch, value, signatures FROM halt_order WHERE epoch > ? ORDER BY epoch');
    } catch (cause) {
      throw this.#error(cause);
    }
  }

  get path(): string {
    return this.#path;
  }

  get isOpen(): boolean {
    return this.#database.isOpen;
  }

  /** False after `git clean -fdx`, for example: this one can be read on, and whoever halts writes into another. */
  get isInPlace(): boolean {
    return statSync(this.#path, { throwIfNoEntry: false })?.ino === this.#inode;
  }

  /** The record as it is now: one read of a counter when nobody wrote. Throws `HaltRecordError`. */
  read(): HaltLog {
    try {
      if (!this.isInPlace) throw new Error('it was removed or replaced while this was running');
      if (isHaltPending(this.#path)) throw new Error('`skein halt` was run while it could not be written');
      const version = Number(this.#version.get()!['data_version']);
      if (version !== this.#seen || this.#log === null) {
        checkFileFormat(this.#database, 'it', FORMAT); // a later version may have migrated it meanwhile
        this.#take();
        const row = this.#database.prepare('SELECT until, at FROM permitted').get();
        this.#permitted = { until: Number(row?.['until'] ?? 0), at: Number(row?.['at'] ?? 0) };
        this.#seen = version;
      }
      return this.#log!;
    } catch (cause) {
      throw this.#error(cause);
    }
  }

  /** How long ago the record was read where it is held: 0 here, unless it follows another machine's; a lease's life when nobody there
   *  was heard for so long. As of the last `read`. */
  get heardAgo(): Millis {
    if (this.#log?.followed == null) return 0;
    if (this.#log.cluster !== null) return LEASE_LIFE - Math.min(Math.max(clusterLeaseLeft(this.#path), 0), LEASE_LIFE);
    const left = Date.now() - this.#permitted.at > REBOOT_MS ? 0 : this.#permitted.until - machineNow();
    // No lease is longer than its life: one that seems so is by the clock of before a reboot.
    return left > LEASE_LIFE ? LEASE_LIFE : LEASE_LIFE - Math.max(left, 0);
  }

  /** A lease came from where the followed record is held. `until`: by `machineNow`. */
  permit(until: MonotonicMillis): void {
    this.#permitted = { until, at: Date.now() };
    this.#change('INSERT OR REPLACE INTO permitted (one, until, at) VALUES (1, ?, ?)', until, this.#permitted.at);
  }

  /** The last order that the rules about people's orders looked at; 0 = none yet. Throws `HaltRecordError`. */
  get judged(): number {
    try {
      return Number(this.#database.prepare('SELECT epoch FROM judged').get()?.['epoch'] ?? 0);
    } catch (cause) {
      throw this.#error(cause);
    }
  }

  judgedTo(epoch: number): void {
    this.#change('INSERT INTO judged VALUES (1, ?) ON CONFLICT (one) DO UPDATE SET epoch = max(epoch, excluded.epoch)', epoch);
  }

  /** Who could sign before the first order. */
  get firstAuthority(): HaltAuthority {
    const row = this.#database.prepare('SELECT value FROM authority').get();
    return row === undefined ? { signers: [], resumeNeeds: 1 } : (JSON.parse(String(row['value'])) as HaltAuthority);
  }

  /** What follows this epoch, as it was signed. */
  signed(after: number): readonly SignedHaltOrder[] {
    return [...this.#after.iterate(after)].map(({ value, signatures }) => ({
      order: JSON.parse(String(value)) as HaltOrder,
      signatures: JSON.parse(String(signatures)) as HaltSignature[],
    }));
  }

  /** Makes the next order durable. `draft` is signed for the epoch that it gets, by who may sign in `log`. Throws `HaltRecordError`. */
  append(
    draft: Omit<HaltOrder, 'epoch'>,
    sign: (order: HaltOrder, log: HaltLog) => readonly HaltSignature[],
    now: number = draft.at,
  ): Appended {
    try {
      return transaction(this.#database, () => {
        this.#take();
        const order: HaltOrder = { epoch: this.#log!.epoch + 1, from: machineName(), ...draft };
        const signatures = sign(order, this.#log!);
        const refusal = this.#log!.admit({ order, signatures }, now);
        if (refusal !== null) return { ok: false, refusal };
        this.#database
          .prepare('INSERT INTO halt_order (epoch, value, signatures) VALUES (?, ?, ?)')
          .run(order.epoch, JSON.stringify(order), JSON.stringify(signatures));
        this.#row = order.epoch;
        return { ok: true, order };
      });
    } catch (cause) {
      this.#log = null; // what was admitted may not be in the file
      throw this.#error(cause);
    }
  }

  /** Of somebody whose key counts for nothing here: a row that nobody believes halts everything. Throws `HaltRecordError`. */
  alarm(draft: Omit<HaltOrder, 'epoch'>): HaltOrder {
    try {
      return transaction(this.#database, () => {
        this.#take();
        const epoch = this.#log!.epoch + 1;
        this.#database.prepare('INSERT INTO halt_order VALUES (?, ?, ?)').run(epoch, JSON.stringify({ epoch, ...draft }), '[]');
        this.#take();
        return this.#log!.halt(epoch)!;
      });
    } catch (cause) {
      this.#log = null;
      throw this.#error(cause);
    }
  }

  /** From now on whoever halts waits for this one. Throws `HaltRecordError`. */
  enter(present: Partial<Present> & { who: string }): void {
    const { who, scopes = [], activityScopes, answers = 'all', process = ownIdentity(), record = null } = present;
    const value = JSON.stringify({ scopes, activityScopes, answers, process, record });
    this.#change('INSERT OR REPLACE INTO present (who, value) VALUES (?, ?)', who, value);
  }

  /** Another process that has entered under this name since then stays. */
  leave(who: string, { pid, started }: ProcessIdentity = ownIdentity()): void {
    const same = "value ->> '$.process.pid' = ? AND value ->> '$.process.started' = ?";
    this.#change(`DELETE FROM present WHERE who = ? AND ${same}`, who, pid, started);
  }

  /** Also those whose process died without a word. */
  present(): readonly Present[] {
    try {
      return this.#database
        .prepare('SELECT who, value FROM present')
        .all()
        .map(({ who, value }) => ({ who: String(who), ...(JSON.parse(String(value)) as Omit<Present, 'who'>) }));
    } catch (cause) {
      throw this.#error(cause);
    }
  }

  /** Who acknowledges twice keeps the first word. */
  acknowledge({ epoch, who, ...rest }: HaltAck): void {
    const value = JSON.stringify(rest);
    const kept = value.length <= ACK_CHARS_MAX ? value : JSON.stringify({ ...rest, stopped: [], left: rest.left.slice(0, 1000) });
    this.#change('INSERT OR IGNORE INTO acknowledged (epoch, who, value) VALUES (?, ?, ?)', epoch, who, kept);
  }

  acknowledged(epoch: number): readonly HaltAck[] {
    try {
      return this.#database
        .prepare('SELECT who, value FROM acknowledged WHERE epoch = ?')
        .all(epoch)
        .map(({ who, value }) => ({ epoch, who: String(who), ...(JSON.parse(String(value)) as Omit<HaltAck, 'epoch' | 'who'>) }));
    } catch (cause) {
      throw this.#error(cause);
    }
  }

  close(): void {
    if (this.#database.isOpen) this.#database.close();
  }

  #take(): void {
    if (this.#log === null || this.#log.epoch === 0) this.#log = this.#begin(); // its first operators may have come since
    for (const { epoch, value, signatures } of this.#after.iterate(this.#row)) {
      this.#row = Number(epoch);
      const why = admitRow(this.#log, String(value), String(signatures), this.#row);
      if (why !== null) this.#log.distrust(this.#row, `row ${this.#row} of ${this.#path} cannot be trusted: ${why}`, 0);
    }
  }

  #begin(): HaltLog {
    this.#row = 0;
    return new HaltLog(this.firstAuthority, primitives);
  }

  #prepare(authority: HaltAuthority | undefined): void {
    const tables = Number(this.#database.prepare('SELECT count(*) AS n FROM sqlite_schema').get()!['n']);
    const application = Number(this.#database.prepare('PRAGMA application_id').get()!['application_id']);
    if (tables > 0 && application !== APPLICATION_ID) throw new Error('it is a database of another program: move it away');
    if (tables === 0) this.#database.exec(TABLES);
    this.#database.exec(PRESENT);
    if (authority === undefined) return;
    this.#database.prepare('INSERT OR IGNORE INTO authority (one, value) VALUES (1, ?)').run(JSON.stringify(authority));
  }

  #change(statement: string, ...values: readonly (string | number)[]): void {
    try {
      this.#database.prepare(statement).run(...values);
    } catch (cause) {
      throw this.#error(cause);
    }
  }

  #error(cause: unknown): HaltRecordError {
    if (cause instanceof HaltRecordError) return cause;
    const why = cause instanceof Error ? cause.message : String(cause);
    return new HaltRecordError(`the halt record ${this.#path} cannot be used: ${why}; nothing can start without it`, { cause });
  }
}

/** One clock for all processes of this machine, which no one sets. */
export function machineNow(): MonotonicMillis {
  return Number(process.hrtime.bigint() / 1000n) / 1000;
}

/** What is wrong with a row, or null once it is in the log. */
function admitRow(log: HaltLog, value: string, signatures: string, epoch: number): string | null {
  try {
    if (value.length + signatures.length > ROW_CHARS_MAX) return `it has ${value.length + signatures.length} characters`;
    const order = JSON.parse(value) as HaltOrder;
    if (order.epoch !== epoch) return `it claims epoch ${order.epoch}`;
    return log.admit({ order, signatures: JSON.parse(signatures) as HaltSignature[] }, null)?.detail ?? null;
  } catch (error) {
    return error instanceof Error ? error.message : String(error);
  }
}
