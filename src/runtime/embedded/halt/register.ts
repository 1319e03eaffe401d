/**
 * The halt record of a repository: a small SQLite file with the signed halt and resume orders and
 * their acknowledgements, shared by hosts, process supervisors and commands. Each order gets its
 * epoch under the file's lock, and is synced before it is reported. Orders are append-only. A row
 * that fails verification counts as a global halt, so write access to the file can stop work but
 * never start it.
 *
 * The record can follow the halts of another machine or of a cluster. It then copies their orders,
 * and work may start only while it has a lease from them: a permission that lasts for `LEASE_LIFE`
 * and is renewed continually.
 *
 * SQLite is used because Node has no file locking, and because SQLite's own journal survives a
 * killed writer.
 */
import { existsSync, mkdirSync, statSync } from 'node:fs';
import { dirname } from 'node:path';
import { DatabaseSync, type StatementSync } from 'node:sqlite';
import type { Millis, MonotonicMillis } from '../../../core/kernel/index.ts';
import { SkeinError } from '../../../core/kernel/errors.ts';
import type {
  Crypto,
  HaltAuthority,
  HaltOrder,
  HaltSignature,
  Refusal,
  SignedHaltOrder,
} from '../../../core/protocol/index.ts';
import { HaltLog } from '../../../core/protocol/halts/halt-log.ts';
import { LEASE_LIFE } from '../../../core/protocol/halts/lease-keeper.ts';
import { nodeCrypto } from '../crypto/node-crypto.ts';
import { checkFileFormat, NewerFormatError } from '../format-version.ts';
import { machineName } from '../machine-name.ts';
import { ownIdentity, type ProcessIdentity } from '../process-identity.ts';
import { enableDurableWal, transaction } from '../transaction.ts';
import { clusterLeaseLeft } from './cluster-lease.ts';
import { isHaltPending } from './pending.ts';
import { createStateDirectory } from '../state-directory.ts';
import { findHaltCopy, type HaltCopy } from './copy.ts';

const APPLICATION_ID = 0x536b486c; // "SkHl" in ASCII
const FORMAT = 1;
const LOCK_WAIT_MS = 5000; // far longer than another writer takes to sync
const ROW_CHARS_MAX = 64 * 1024; // fits sixteen signatures, a scope and two text fields
const ACK_CHARS_MAX = 4 * 1024 * 1024; // fits the names of 30,000 agents

const TABLES = `
CREATE TABLE authority (one INTEGER PRIMARY KEY CHECK (one = 1), value TEXT NOT NULL) STRICT;
CREATE TABLE halt_order (epoch INTEGER PRIMARY KEY, value TEXT NOT NULL, signatures TEXT NOT NULL) STRICT;
CREATE TABLE acknowledged (
  epoch INTEGER NOT NULL, who TEXT NOT NULL, value TEXT NOT NULL, PRIMARY KEY (epoch, who)
) STRICT, WITHOUT ROWID;
${['authority', 'halt_order', 'acknowledged']
  .flatMap((table) => ['UPDATE', 'DELETE'].map((command) => [table, command]))
  .map(
    ([table, command]) =>
      `CREATE TRIGGER ${table}_${command} BEFORE ${command} ON ${table} BEGIN SELECT raise(ABORT, 'the halt record only grows'); END;`,
  )
  .join('\n')}
PRAGMA application_id = ${APPLICATION_ID};
PRAGMA user_version = ${FORMAT};
`;
/**
 * Mutable tables, which are added to older files on opening:
 * - `present` lists the processes that must acknowledge a halt.
 * - `permitted` has the lease from a followed machine.
 * - `judged` has the epoch of the last order that was checked for signs of a stolen key, which
 *   trigger an automatic halt.
 */
const STATE_TABLES = `
CREATE TABLE IF NOT EXISTS present (who TEXT PRIMARY KEY, value TEXT NOT NULL) STRICT, WITHOUT ROWID;
CREATE TABLE IF NOT EXISTS permitted (one INTEGER PRIMARY KEY CHECK (one = 1), until REAL NOT NULL, at INTEGER NOT NULL) STRICT;
CREATE TABLE IF NOT EXISTS judged (one INTEGER PRIMARY KEY CHECK (one = 1), epoch INTEGER NOT NULL) STRICT;
`;
// A lease older than this by the wall clock may predate a reboot, which resets the monotonic clock.
const REBOOT_MS = 60_000;

/**
 * Which halts a participant must acknowledge:
 * - `stop`: those that abort work (HALTED and KILLED).
 * - `ease`: those that let work finish (FROZEN and REDUCING).
 * - `all`: both.
 */
export type AwaitedHaltLevels = 'stop' | 'ease' | 'all';

/**
 * A participant: a process with programs or agents, which acknowledges halts for as long as it is
 * alive.
 */
export interface HaltParticipant {
  readonly who: string;
  readonly scopes: readonly string[];
  /** Scopes that cover only part of its work, such as `agent/triage`. */
  readonly activityScopes?: readonly string[];
  readonly answers: AwaitedHaltLevels;
  readonly process: ProcessIdentity;
  /** Path of the file that lists its process groups, or null if it has none. */
  readonly record: string | null;
}

/**
 * Whether a halt of the scope `halted` may affect a participant with these `scopes`. A halt of a
 * run, host or mesh affects only the participants that list that scope. Any other halt, such as one
 * of `agent/a17`, may affect all of them, because such work can run in any process.
 */
export function mayBeAffectedByHalt(scopes: readonly string[], halted: string): boolean {
  return !/^(?:run|host|mesh)(?:\/|$)/.test(halted) || scopes.includes(halted);
}

/** A host's or supervisor's acknowledgement of a halt. */
export interface HaltAck {
  readonly epoch: number;
  /** The participant's name, such as `warden run/12` (a supervisor) or `host run/12`. */
  readonly who: string;
  readonly at: number;
  /** Agents and programs that have stopped, by name. */
  readonly stopped: readonly string[];
  /** Those that are still running. */
  readonly left: readonly string[];
  /**
   * The hosts that it works with over the network, as `host/<realm>/<id>`. They might not share
   * this record.
   */
  readonly peers?: readonly string[];
  /**
   * Set by a machine that follows this record and has applied the halt: the scopes of the work that
   * runs there.
   */
  readonly scopes?: readonly string[];
  /** Says what may still be working although it cannot be named, and for how long. */
  readonly caveat?: string;
  readonly detail: string;
}

export type HaltAppendResult =
  | { readonly ok: true; readonly order: HaltOrder }
  | { readonly ok: false; readonly refusal: Refusal };

/** The record cannot be opened, read or written. No effect may start while that lasts. */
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

// Crypto for halt orders, which need signatures and hashes but no MACs. It uses only Node, so a
// supervisor loads no native code.
export const haltCrypto: Crypto = nodeCrypto(() => {
  throw new Error('the halt record has no session codes');
});

export interface HaltRegisterOptions {
  readonly path: string;
  /**
   * The signers to write into a new file. An existing file keeps its own. A file without signers
   * accepts no order until it is opened with this option.
   */
  readonly authority?: HaltAuthority;
  /** Opens an existing file without modifying it. */
  readonly readOnly?: boolean;
}

export class HaltRegister {
  readonly #path: string;
  readonly #copy: HaltCopy | null;
  readonly #inode: number;
  readonly #database: DatabaseSync;
  readonly #version: StatementSync;
  readonly #selectAfter: StatementSync;
  #log: HaltLog | null = null;
  #dataVersion = -1;
  /**
   * The epoch of the last row read. `#log` may be ahead, because it inserts a halt of its own for
   * an untrusted row.
   */
  #lastRowEpoch = 0;
  #lease = { until: 0, at: 0 };

  /** Throws `HaltRecordError`. */
  constructor({ path, authority, readOnly = false }: HaltRegisterOptions) {
    this.#path = path;
    this.#copy = findHaltCopy(dirname(path));
    try {
      if (this.#copy?.exists === true && !existsSync(path)) {
        createStateDirectory(dirname(path));
        if (readOnly) new HaltRegister({ path }).close();
      }
      if (!readOnly) mkdirSync(dirname(path), { recursive: true });
      this.#database = new DatabaseSync(path, { timeout: LOCK_WAIT_MS, readOnly });
      this.#inode = statSync(path).ino;
      checkFileFormat(this.#database, 'it', FORMAT);
      if (!readOnly) {
        enableDurableWal(this.#database, LOCK_WAIT_MS);
        transaction(this.#database, () => this.#createSchema(authority));
      }
      this.#version = this.#database.prepare('PRAGMA data_version');
      this.#selectAfter = this.#database.prepare(
        'SELECT epoch, value, signatures FROM halt_order WHERE epoch > ? ORDER BY epoch',
      );
      if (!readOnly) this.#updateCopy(); // it may be missing, or behind after a crash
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

  /**
   * False if the file was removed or replaced, for example by `git clean -fdx`. New halts then go
   * to a file that this connection cannot see.
   */
  get isInPlace(): boolean {
    return statSync(this.#path, { throwIfNoEntry: false })?.ino === this.#inode;
  }

  /**
   * Returns the current log of orders. If nothing has changed, this reads one counter. Throws
   * `HaltRecordError`.
   */
  read(): HaltLog {
    try {
      if (!this.isInPlace) throw new Error('it was removed or replaced while this was running');
      // If `skein halt` cannot write to this file, it leaves a marker file instead. Failing here
      // makes that marker stop all work.
      if (isHaltPending(this.#path)) {
        throw new Error('`skein halt` was run while it could not be written');
      }
      const version = Number(this.#version.get()!['data_version']);
      if (version !== this.#dataVersion || this.#log === null) {
        checkFileFormat(this.#database, 'it', FORMAT); // a newer Skein may have migrated it since
        this.#readNewRows();
        const row = this.#database.prepare('SELECT until, at FROM permitted').get();
        this.#lease = { until: Number(row?.['until'] ?? 0), at: Number(row?.['at'] ?? 0) };
        this.#dataVersion = version;
      }
      return this.#log!;
    } catch (cause) {
      throw this.#error(cause);
    }
  }

  /**
   * How old this machine's knowledge of the halts is, in milliseconds, as of the last `read`. It is
   * 0 unless the record follows another machine or a cluster. In that case it is the age of the
   * last lease from there, up to `LEASE_LIFE`, which means expired.
   */
  get heardAgo(): Millis {
    if (this.#log?.followed == null) return 0;
    if (this.#log.cluster !== null) {
      return LEASE_LIFE - Math.min(Math.max(clusterLeaseLeft(this.#path), 0), LEASE_LIFE);
    }
    const left = Date.now() - this.#lease.at > REBOOT_MS ? 0 : this.#lease.until - machineNow();
    // More than `LEASE_LIFE` remaining means that the lease predates a reboot, so treat it as
    // expired.
    return left > LEASE_LIFE ? LEASE_LIFE : LEASE_LIFE - Math.max(left, 0);
  }

  /** Stores a lease from the followed machine. `until` is measured by `machineNow`. */
  permit(until: MonotonicMillis): void {
    this.#lease = { until, at: Date.now() };
    this.#write(
      'INSERT OR REPLACE INTO permitted (one, until, at) VALUES (1, ?, ?)',
      until,
      this.#lease.at,
    );
  }

  /**
   * The epoch of the last order that the rules for automatic halts have checked, or 0 if none.
   * Throws `HaltRecordError`.
   */
  get judged(): number {
    try {
      return Number(this.#database.prepare('SELECT epoch FROM judged').get()?.['epoch'] ?? 0);
    } catch (cause) {
      throw this.#error(cause);
    }
  }

  judgedTo(epoch: number): void {
    this.#write(
      'INSERT INTO judged VALUES (1, ?) ON CONFLICT (one) DO UPDATE SET epoch = max(epoch, excluded.epoch)',
      epoch,
    );
    this.#updateCopy();
  }

  /** The initial signers, before any order changed them. */
  get firstAuthority(): HaltAuthority {
    const row = this.#database.prepare('SELECT value FROM authority').get();
    return row === undefined
      ? { signers: [], resumeNeeds: 1 }
      : (JSON.parse(String(row['value'])) as HaltAuthority);
  }

  /** Returns the orders after the given epoch, with their signatures. */
  signed(after: number): readonly SignedHaltOrder[] {
    return [...this.#selectAfter.iterate(after)].map(({ value, signatures }) => ({
      order: JSON.parse(String(value)) as HaltOrder,
      signatures: JSON.parse(String(signatures)) as HaltSignature[],
    }));
  }

  /**
   * Durably appends an order. `sign` receives the draft with its assigned epoch, and the current
   * log. Throws `HaltRecordError`.
   */
  append(
    draft: Omit<HaltOrder, 'epoch'>,
    sign: (order: HaltOrder, log: HaltLog) => readonly HaltSignature[],
    now: number = draft.at,
  ): HaltAppendResult {
    try {
      return this.#changeOrders(() => {
        this.#readNewRows();
        const order: HaltOrder = { epoch: this.#log!.epoch + 1, from: machineName(), ...draft };
        const signatures = sign(order, this.#log!);
        const refusal = this.#log!.admit({ order, signatures }, now);
        if (refusal !== null) return { ok: false, refusal };
        this.#database
          .prepare('INSERT INTO halt_order (epoch, value, signatures) VALUES (?, ?, ?)')
          .run(order.epoch, JSON.stringify(order), JSON.stringify(signatures));
        this.#lastRowEpoch = order.epoch;
        return { ok: true, order };
      });
    } catch (cause) {
      this.#log = null; // the in-memory log may now be ahead of the file
      throw this.#error(cause);
    }
  }

  /**
   * Halts everything without a trusted key, by appending an unsigned row that fails verification.
   * Throws `HaltRecordError`.
   */
  alarm(draft: Omit<HaltOrder, 'epoch'>): HaltOrder {
    try {
      return this.#changeOrders(() => {
        this.#readNewRows();
        const epoch = this.#log!.epoch + 1;
        this.#database
          .prepare('INSERT INTO halt_order VALUES (?, ?, ?)')
          .run(epoch, JSON.stringify({ epoch, ...draft }), '[]');
        this.#readNewRows();
        return this.#log!.halt(epoch)!;
      });
    } catch (cause) {
      this.#log = null;
      throw this.#error(cause);
    }
  }

  /**
   * Registers a participant, whose acknowledgement halt commands then wait for. Throws
   * `HaltRecordError`.
   */
  enter(present: Partial<HaltParticipant> & { who: string }): void {
    const {
      who,
      scopes = [],
      activityScopes,
      answers = 'all',
      process = ownIdentity(),
      record = null,
    } = present;
    const value = JSON.stringify({ scopes, activityScopes, answers, process, record });
    this.#write('INSERT OR REPLACE INTO present (who, value) VALUES (?, ?)', who, value);
  }

  /** Unregisters a participant, unless another process has since registered under the same name. */
  leave(who: string, { pid, started }: ProcessIdentity = ownIdentity()): void {
    const same = "value ->> '$.process.pid' = ? AND value ->> '$.process.started' = ?";
    this.#write(`DELETE FROM present WHERE who = ? AND ${same}`, who, pid, started);
  }

  /** Lists the participants, including those whose process died without unregistering. */
  present(): readonly HaltParticipant[] {
    try {
      return this.#database
        .prepare('SELECT who, value FROM present')
        .all()
        .map(({ who, value }) => ({
          who: String(who),
          ...(JSON.parse(String(value)) as Omit<HaltParticipant, 'who'>),
        }));
    } catch (cause) {
      throw this.#error(cause);
    }
  }

  /** Records an acknowledgement. A repeat by the same participant is ignored. */
  acknowledge({ epoch, who, ...rest }: HaltAck): void {
    const value = JSON.stringify(rest);
    const kept =
      value.length <= ACK_CHARS_MAX
        ? value
        : JSON.stringify({ ...rest, stopped: [], left: rest.left.slice(0, 1000) });
    this.#write(
      'INSERT OR IGNORE INTO acknowledged (epoch, who, value) VALUES (?, ?, ?)',
      epoch,
      who,
      kept,
    );
  }

  acknowledged(epoch: number): readonly HaltAck[] {
    try {
      return this.#database
        .prepare('SELECT who, value FROM acknowledged WHERE epoch = ?')
        .all(epoch)
        .map(({ who, value }) => ({
          epoch,
          who: String(who),
          ...(JSON.parse(String(value)) as Omit<HaltAck, 'epoch' | 'who'>),
        }));
    } catch (cause) {
      throw this.#error(cause);
    }
  }

  close(): void {
    if (this.#database.isOpen) this.#database.close();
  }

  #changeOrders<T>(change: () => T): T {
    const result = transaction(this.#database, change);
    const failure = this.#updateCopy();
    if (failure !== null) {
      process.emitWarning(`git clean -fdx would undo this change of ${this.#path}: ${failure}`);
    }
    return result;
  }

  /**
   * Keeps a copy for as long as the record restricts anything. Returns the reason if that fails,
   * which must not prevent a halt.
   */
  #updateCopy(): string | null {
    const copy = this.#copy;
    if (copy === null) return null;
    try {
      this.#readNewRows();
      if (!isRestricting(this.#log!) && !copy.exists) return null;
      // The lock keeps an older state from overwriting a newer one.
      transaction(this.#database, () => {
        if (!this.isInPlace) return;
        this.#readNewRows();
        if (!isRestricting(this.#log!)) return copy.remove();
        const rows = this.#selectAfter.all(0).map(({ epoch, value, signatures }) => ({
          epoch: Number(epoch),
          value: String(value),
          signatures: String(signatures),
        }));
        copy.write({ authority: this.firstAuthority, rows, judged: this.judged });
      });
      return null;
    } catch (error) {
      return `its copy ${copy.path} cannot be written: ${(error as Error).message}`;
    }
  }

  #readNewRows(): void {
    // The initial signers may have been added since.
    if (this.#log === null || this.#log.epoch === 0) this.#log = this.#newLog();
    for (const { epoch, value, signatures } of this.#selectAfter.iterate(this.#lastRowEpoch)) {
      this.#lastRowEpoch = Number(epoch);
      const why = admitRow(this.#log, String(value), String(signatures), this.#lastRowEpoch);
      if (why !== null) {
        this.#log.distrust(
          this.#lastRowEpoch,
          `row ${this.#lastRowEpoch} of ${this.#path} cannot be trusted: ${why}`,
          0,
        );
      }
    }
  }

  #newLog(): HaltLog {
    this.#lastRowEpoch = 0;
    return new HaltLog(this.firstAuthority, haltCrypto);
  }

  #createSchema(authority: HaltAuthority | undefined): void {
    const tables = Number(
      this.#database.prepare('SELECT count(*) AS n FROM sqlite_schema').get()!['n'],
    );
    const application = Number(
      this.#database.prepare('PRAGMA application_id').get()!['application_id'],
    );
    if (tables > 0 && application !== APPLICATION_ID) {
      throw new Error('it is a database of another program: move it away');
    }
    if (tables === 0) this.#database.exec(TABLES);
    this.#database.exec(STATE_TABLES);
    if (tables === 0) {
      this.#copy?.restore((copied) => {
        const insert = this.#database.prepare('INSERT INTO halt_order VALUES (?, ?, ?)');
        for (const { epoch, value, signatures } of copied.rows) {
          insert.run(epoch, value, signatures);
        }
        this.#database.prepare('INSERT INTO judged VALUES (1, ?)').run(copied.judged);
        if (copied.authority.signers.length > 0) this.#setFirstAuthority(copied.authority);
      });
    }
    if (authority !== undefined) this.#setFirstAuthority(authority);
  }

  #setFirstAuthority(authority: HaltAuthority): void {
    this.#database
      .prepare('INSERT OR IGNORE INTO authority (one, value) VALUES (1, ?)')
      .run(JSON.stringify(authority));
  }

  #write(statement: string, ...values: readonly (string | number)[]): void {
    try {
      this.#database.prepare(statement).run(...values);
    } catch (cause) {
      throw this.#error(cause);
    }
  }

  #error(cause: unknown): HaltRecordError {
    if (cause instanceof HaltRecordError) return cause;
    const why = cause instanceof Error ? cause.message : String(cause);
    return new HaltRecordError(
      `the halt record ${this.#path} cannot be used: ${why}; nothing can start without it`,
      { cause },
    );
  }
}

/** A monotonic clock in milliseconds that all processes of this machine share. */
export function machineNow(): MonotonicMillis {
  return Number(process.hrtime.bigint() / 1000n) / 1000;
}

/**
 * Whether the log has an active halt, names operators or follows another machine. A cluster stores
 * its operators itself.
 */
function isRestricting(log: HaltLog): boolean {
  if (log.inForce(null).length > 0) return true;
  return (
    log.cluster === null &&
    (log.followed !== null || log.orders.some(({ authority }) => authority !== undefined))
  );
}

/** Adds a row to the log. Returns why it is invalid, or null on success. */
function admitRow(log: HaltLog, value: string, signatures: string, epoch: number): string | null {
  try {
    if (value.length + signatures.length > ROW_CHARS_MAX) {
      return `it has ${value.length + signatures.length} characters`;
    }
    const order = JSON.parse(value) as HaltOrder;
    if (order.epoch !== epoch) return `it claims epoch ${order.epoch}`;
    return (
      log.admit({ order, signatures: JSON.parse(signatures) as HaltSignature[] }, null)?.detail ??
      null
    );
  } catch (error) {
    return error instanceof Error ? error.message : String(error);
  }
}
