/**
 * The coordination store (`Register`) for one machine: compare-and-swap values in a small SQLite
 * file that all processes of a realm share. The swaps of one event loop turn form one synced
 * transaction. If another process has the lock, the batch is retried later instead of blocking the
 * loop. Deleted keys remain as tombstones, so that watchers see the deletion and no revision is
 * reused.
 */
import { statSync } from 'node:fs';
import { DatabaseSync, type StatementSync } from 'node:sqlite';
import type { Register, RegisterChange, Registered, Swapped } from '../../core/ports/index.ts';
import { assertFits, RegisterError } from '../../core/ports/coordination-store.ts';
import { fullJitter } from '../../core/structures/retry.ts';
import { checkFileFormat } from './format-version.ts';
import { joinGroup } from './shared-interval.ts';
import { pollSqliteFile } from './sqlite-poll.ts';
import { sqliteErrorCode, enableDurableWal, SQLITE_BUSY } from './transaction.ts';

const APPLICATION_ID = 0x536b5267; // "SkRg" in ASCII
const KEYS_MAX = 262_144; // eight per agent in a mesh of 30,000
// Enough for a whole mesh in one event loop turn; further calls fail as `unavailable`.
const PENDING_MAX = 4096;
const BATCH_MAX = 256; // swaps per transaction, which takes about 3 ms
const LOCK_WAIT_MS = 5000; // far longer than another process takes to sync
const LOCK_RETRY_MS = 1;
const LOCK_RETRY_MS_MAX = 20;
// The longest delay before another process's change is seen, where the file system reports writes.
const POLL_MS = 50;
const SQLITE_FULL = 13;
const FORMAT = 1;

export interface SqliteRegisterOptions {
  readonly path: string;
  readonly realm: string;
}

/** A read or swap that is waiting for the next transaction. */
interface Pending {
  readonly isSwap: boolean;
  /** Runs inside the transaction. Returns the callback to invoke after the commit. */
  readonly run: () => () => void;
  readonly fail: (error: RegisterError) => void;
}

interface Watcher {
  readonly prefix: string;
  readonly onChange: (change: RegisterChange) => void;
  /** The revision of the last change that this watcher has processed, or 0 before the first. */
  seen: number;
}

export class SqliteRegister implements Register {
  readonly #path: string;
  readonly #realm: string;
  readonly #database: DatabaseSync;
  readonly #select: StatementSync;
  readonly #write: StatementSync;
  readonly #nextRevision: StatementSync;
  readonly #changes: StatementSync;
  readonly #changedKeys: StatementSync;
  readonly #stopPolling: () => void;
  #pending: Pending[] = [];
  readonly #watchers = new Set<Watcher>();
  #scheduled = false;
  #busySince: number | null = null;
  #failures = 0;
  /** Counts attempts to create a key, so that `#hasCapacity` knows when to count the rows. */
  #createdKeyCount = 0;
  /** True if reading a watcher's changes failed, so that the next poll must notify all watchers. */
  #hasMissedChanges = false;
  #closed = false;

  /** Throws `RegisterError` when the file cannot be used. */
  constructor({ path, realm }: SqliteRegisterOptions) {
    this.#path = path;
    this.#realm = realm;
    try {
      this.#database = new DatabaseSync(path, { timeout: LOCK_WAIT_MS });
      prepareFile(this.#database, path);
      this.#database.exec('PRAGMA busy_timeout = 0');
      const prepare = (sql: string): StatementSync => this.#database.prepare(sql);
      this.#select = prepare('SELECT value, revision FROM entry WHERE realm = ? AND key = ?');
      this.#write = prepare(
        'INSERT OR REPLACE INTO entry (realm, key, value, revision) VALUES (?, ?, ?, ?)',
      );
      this.#nextRevision = prepare('SELECT coalesce(max(revision), 0) + 1 AS revision FROM entry');
      this.#changes = prepare(
        'SELECT key, value, revision FROM entry WHERE realm = ? AND revision > ? AND substr(key, 1, length(?)) = ? ORDER BY revision',
      );
      this.#changedKeys = prepare(
        'SELECT realm, key, revision FROM entry WHERE revision > ? ORDER BY revision',
      );
      const file = `register ${statSync(path).ino} ${path}`;
      // All instances that have this file open share one polling timer.
      this.#stopPolling = joinGroup<SqliteRegister>(file, this, (registers) =>
        pollSqliteFile(path, POLL_MS, this.#poller(registers)),
      );
    } catch (cause) {
      throw registerError(path, cause);
    }
  }

  read(key: string, done: (error: RegisterError | null, entry: Registered | null) => void): void {
    this.#enqueue({
      isSwap: false,
      run: () => {
        const entry = this.#entry(key);
        return () => done(null, entry);
      },
      fail: (error) => done(error, null),
    });
  }

  swap(
    key: string,
    expected: number,
    value: string | null,
    done: (error: RegisterError | null, swapped: Swapped | null) => void,
  ): void {
    assertFits(key, value);
    this.#enqueue({
      isSwap: true,
      run: () => {
        const current = this.#entry(key);
        if ((current?.revision ?? 0) !== expected) return () => done(null, { ok: false, current });
        if (current === null && value !== null && !this.#hasCapacity()) {
          const full = `cannot write ${key}: ${this.#path} has reached its limit of ${KEYS_MAX} keys; delete some first`;
          return () => done(new RegisterError('full', full), null);
        }
        const revision = Number(this.#nextRevision.get()!['revision']);
        this.#write.run(this.#realm, key, value, revision);
        return () => done(null, { ok: true, revision });
      },
      fail: (error) => done(error, null),
    });
  }

  watch(prefix: string, onChange: (change: RegisterChange) => void): () => void {
    const watcher: Watcher = { prefix, onChange, seen: 0 };
    this.#watchers.add(watcher);
    const first = setImmediate(() => this.#notifyWatcher(watcher));
    return () => {
      clearImmediate(first);
      this.#watchers.delete(watcher);
    };
  }

  /**
   * Notifies watchers of changes now, instead of at the next poll. Use it when another process has
   * just reported that it made a change.
   */
  refresh(): void {
    for (const watcher of this.#watchers) this.#notifyWatcher(watcher);
  }

  /** Closes the store. Pending operations fail as `unavailable`. */
  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#stopPolling();
    this.#watchers.clear();
    this.#failAll(
      new RegisterError('unavailable', `the coordination store ${this.#path} was closed`),
    );
    this.#database.close();
  }

  #enqueue(pending: Pending): void {
    if (this.#closed || this.#pending.length >= PENDING_MAX) {
      const why = this.#closed
        ? 'was closed'
        : `has ${PENDING_MAX} operations waiting: try again later`;
      setImmediate(() =>
        pending.fail(
          new RegisterError('unavailable', `the coordination store ${this.#path} ${why}`),
        ),
      );
      return;
    }
    this.#pending.push(pending);
    if (this.#scheduled) return;
    this.#scheduled = true;
    setImmediate(() => this.#runBatch());
  }

  /**
   * Runs the oldest pending operations in one transaction, and calls back after its commit. If it
   * fails, they all fail.
   */
  #runBatch(): void {
    if (this.#closed) return;
    const batch = this.#pending.slice(0, BATCH_MAX);
    const hasSwaps = batch.some(({ isSwap }) => isSwap);
    const callbacks: (() => void)[] = [];
    try {
      this.#database.exec(hasSwaps ? 'BEGIN IMMEDIATE' : 'BEGIN');
      for (const { run } of batch) callbacks.push(run());
      this.#database.exec('COMMIT');
    } catch (cause) {
      if (this.#database.isTransaction) this.#database.exec('ROLLBACK');
      if (this.#retryIfBusy(cause)) return;
      const error = registerError(this.#path, cause);
      callbacks.splice(
        0,
        callbacks.length,
        ...batch.map(
          ({ fail }) =>
            (): void =>
              fail(error),
        ),
      );
    }
    this.#pending = this.#pending.slice(batch.length);
    this.#busySince = null;
    this.#failures = 0;
    this.#scheduled = this.#pending.length > 0;
    if (this.#scheduled) setImmediate(() => this.#runBatch());
    if (hasSwaps) {
      for (const watcher of this.#watchers) setImmediate(() => this.#notifyWatcher(watcher));
    }
    for (const callback of callbacks) callback();
  }

  /**
   * Schedules a retry of the batch if another process has the lock. Returns false for other errors,
   * or after waiting too long.
   */
  #retryIfBusy(cause: unknown): boolean {
    if (sqliteErrorCode(cause) !== SQLITE_BUSY) return false;
    const now = performance.now();
    this.#busySince ??= now;
    if (now - this.#busySince > LOCK_WAIT_MS) return false;
    setTimeout(
      () => this.#runBatch(),
      fullJitter(this.#failures, LOCK_RETRY_MS, LOCK_RETRY_MS_MAX, Math.random()),
    );
    this.#failures += 1;
    return true;
  }

  #entry(key: string): Registered | null {
    const row = this.#select.get(this.#realm, key);
    if (row === undefined || row['value'] === null) return null;
    return { key, value: row['value'] as string, revision: Number(row['revision']) };
  }

  /**
   * Whether there is room for another key. Counting scans the table, so it is done only once per
   * 256 new keys. Each process may therefore exceed the limit by up to that many keys.
   */
  #hasCapacity(): boolean {
    this.#createdKeyCount += 1;
    if (this.#createdKeyCount % 256 !== 1) return true;
    const count = this.#database.prepare('SELECT count(*) AS keys FROM entry');
    if (Number(count.get()!['keys']) < KEYS_MAX) return true;
    // Make room by deleting tombstones, which watchers saw long ago. Keep the newest row, because
    // the next revision is derived from it.
    this.#database.exec(
      'DELETE FROM entry WHERE value IS NULL AND revision < (SELECT max(revision) FROM entry)',
    );
    const hasCapacity = Number(count.get()!['keys']) < KEYS_MAX;
    // While the store is full, count again on the next attempt.
    if (!hasCapacity) this.#createdKeyCount = 0;
    return hasCapacity;
  }

  /**
   * Returns the poll function for `registers`, the instances in this thread that have this file
   * open. One query finds the changed keys for all of them. It returns false if there was nothing
   * to do.
   */
  #poller(registers: ReadonlySet<SqliteRegister>): () => boolean {
    let seen = Number(this.#nextRevision.get()!['revision']) - 1;
    return () => {
      const [oldest] = registers;
      let changed: readonly {
        readonly realm: string;
        readonly key: string;
        readonly revision: number;
      }[];
      try {
        changed = oldest!.#changedKeys.all(seen) as unknown as typeof changed;
      } catch {
        return true; // temporarily locked while SQLite recovers the file
      }
      seen = changed.at(-1)?.revision ?? seen;
      for (const register of registers) {
        const hasMissed = register.#hasMissedChanges;
        if (changed.length === 0 && !hasMissed) continue;
        register.#hasMissedChanges = false;
        for (const watcher of register.#watchers) {
          if (
            hasMissed ||
            changed.some(
              ({ realm, key }) => realm === register.#realm && key.startsWith(watcher.prefix),
            )
          ) {
            register.#notifyWatcher(watcher);
          }
        }
      }
      return changed.length > 0;
    };
  }

  /**
   * Reports the changes that a watcher has not seen. Its first notification lists the existing
   * keys, and so omits tombstones.
   */
  #notifyWatcher(watcher: Watcher): void {
    if (this.#closed || !this.#watchers.has(watcher)) return;
    const { prefix } = watcher;
    const isFirst = watcher.seen === 0;
    let rows: readonly RegisterChange[];
    try {
      rows = this.#changes.all(
        this.#realm,
        watcher.seen,
        prefix,
        prefix,
      ) as unknown as readonly RegisterChange[];
    } catch {
      // Temporarily locked while SQLite recovers the file; the next poll retries.
      this.#hasMissedChanges = true;
      return;
    }
    for (const { key, value, revision } of rows) {
      watcher.seen = revision;
      if (value !== null || !isFirst) watcher.onChange({ key, value, revision });
      if (!this.#watchers.has(watcher)) return;
    }
  }

  #failAll(error: RegisterError): void {
    const pending = this.#pending;
    this.#pending = [];
    for (const { fail } of pending) fail(error);
  }
}

function prepareFile(database: DatabaseSync, path: string): void {
  const format = checkFileFormat(database, 'it', FORMAT);
  enableDurableWal(database, LOCK_WAIT_MS);
  database.exec('BEGIN IMMEDIATE');
  const application = Number(database.prepare('PRAGMA application_id').get()!['application_id']);
  const tables = Number(database.prepare('SELECT count(*) AS n FROM sqlite_schema').get()!['n']);
  if (tables > 0 && application !== APPLICATION_ID) {
    database.exec('ROLLBACK');
    throw new RegisterError(
      'failed',
      `${path} is another program's database, not a Skein coordination store: move it away`,
    );
  }
  if (tables === 0) {
    database.exec(`
      CREATE TABLE entry (
        realm TEXT NOT NULL, key TEXT NOT NULL, value TEXT, revision INTEGER NOT NULL, PRIMARY KEY (realm, key)
      ) STRICT, WITHOUT ROWID;
      CREATE UNIQUE INDEX entry_revision ON entry (revision);
      PRAGMA application_id = ${APPLICATION_ID};
    `);
  }
  if (format < FORMAT) database.exec(`PRAGMA user_version = ${FORMAT}`);
  database.exec('COMMIT');
}

function registerError(path: string, cause: unknown): RegisterError {
  if (cause instanceof RegisterError) return cause;
  const text = cause instanceof Error ? cause.message : String(cause);
  const code = sqliteErrorCode(cause);
  if (code === SQLITE_BUSY) {
    return new RegisterError(
      'unavailable',
      `another process has locked ${path} for ${LOCK_WAIT_MS} ms (${text})`,
      { cause },
    );
  }
  if (code === SQLITE_FULL) {
    return new RegisterError('full', `the disk of ${path} is full (${text}): free some space`, {
      cause,
    });
  }
  return new RegisterError('failed', `the coordination store ${path} failed: ${text}`, { cause });
}
