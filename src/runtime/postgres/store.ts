/**
 * The `Store` port for one host in PostgreSQL. The host is not tied to a process: any process can
 * take it over, and is then its *holder* until the next takeover. A `Tenure` identifies that period
 * by incarnation and holder, and the database rejects writes from earlier tenures.
 *
 * Consecutive commits are written together as a `CommitGroup`. While the database is unavailable,
 * commits and reads wait instead of failing.
 */
import { hash, randomUUID } from 'node:crypto';
import { setMaxListeners } from 'node:events';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { assert } from '../../core/kernel/index.ts';
import {
  type Commit,
  type Journal,
  type JournalClass,
  type JournalInput,
  type Ledger,
  type LedgerEntry,
  type Opened,
  type RecordsRead,
  type Store,
  StoreError,
  type StoreQuery,
  type Survives,
  type TableName,
} from '../../core/ports/index.ts';
import { decryptRecords, encryptCommit, encryptJournal } from '../embedded/crypto/store-cipher.ts';
import { DIGESTED_REALM, PendingInputs } from '../embedded/store/history/journal.ts';
import { CommitGroup, type Tenure } from './commit-group.ts';
import { writeGroup } from './commit-statement.ts';
import { databaseError, OutageError } from './errors.ts';
import { retryDuringOutage } from './outage.ts';
import { RangeReads } from './range-reads.ts';
import { readActiveRecords, readLedger, readRecords } from './records.ts';
import { SERVER_SQL } from './session.ts';
import { writeShared } from './shared-commits.ts';
import { migrateStore } from './store-tables.ts';
import { beginTenure, type LogicalHost } from './tenure.ts';
import { vacuumRecords } from './vacuum.ts';

const CLOSING_MS = 5000; // how long `close` waits for an unavailable database

type CommitDone = (error: StoreError | null, sequence: number) => void;

/** The state of the store from one call of `open` until it is closed or reopened. */
interface OpenState {
  readonly tenure: Tenure;
  readonly ranges: RangeReads;
  /** Inputs that will be journaled with the next commit. */
  readonly inputs: PendingInputs;
  /** Groups that are not yet being written, with a callback for each of their commits. */
  readonly waiting: { readonly group: CommitGroup; readonly dones: CommitDone[] }[];
  /** Aborted to stop waiting for an unavailable database. */
  readonly ended: AbortController;
  nextSequence: number;
  /** The running write loop, if any. */
  writing: Promise<void> | null;
  /** Once set, every later commit and read fails with it. */
  failure: StoreError | null;
}

export class PostgresStore implements Store, Ledger, Journal {
  readonly survives: Survives = 'node-loss';
  readonly #options: LogicalHost;
  readonly #holder = randomUUID();
  #session: OpenState | null = null;
  /** Serializes calls to `open` and `close`. */
  #lastOpenOrClose: Promise<unknown> = Promise.resolve();

  constructor(options: LogicalHost) {
    this.#options = options;
  }

  open(
    done: (error: StoreError | null, opened: Opened | null) => void,
    cold: readonly TableName[] = [],
  ): void {
    const { database, cipher } = this.#options;
    const opening = this.#lastOpenOrClose.then(async () => {
      await this.#finishWriting();
      await migrateStore(database);
      const tenure = await beginTenure(this.#options, this.#holder);
      await cipher?.refresh(); // the previous holder may have used a newer key
      const records = decryptRecords(cipher, await readActiveRecords(database, tenure.id, cold));
      const ended = new AbortController();
      setMaxListeners(0, ended.signal);
      const ranges = new RangeReads(database, tenure.id);
      const inputs = new PendingInputs();
      this.#session = {
        tenure,
        ranges,
        inputs,
        waiting: [],
        ended,
        nextSequence: 1,
        writing: null,
        failure: null,
      };
      return { incarnation: tenure.incarnation, records };
    });
    this.#lastOpenOrClose = this.#callBack(opening, done, null);
  }

  record(input: JournalInput, keep: JournalClass): void {
    const { journal } = this.#options;
    if (journal !== undefined) this.#session?.inputs.add(input, journal === 'full' ? 'full' : keep);
  }

  digest(text: string): string {
    return hash('sha256', text);
  }

  commit(commit: Commit, done: CommitDone): void {
    const session = this.#session;
    assert(session !== null, `commit ${commit.sequence} to ${this.#name}, which is not open`);
    const { tenure, waiting, inputs, failure } = session;
    if (failure !== null) return void setImmediate(done, failure, commit.sequence);
    assert(
      commit.sequence === session.nextSequence,
      `commit ${commit.sequence} to ${this.#name}, expected ${session.nextSequence}`,
    );
    session.nextSequence += 1;
    // Starts a new group if none is waiting, or if the last one is full.
    if (waiting.at(-1)?.group.isFull !== false) {
      waiting.push({ group: new CommitGroup(tenure, commit.sequence), dones: [] });
    }
    const { group, dones } = waiting.at(-1)!;
    const { cipher, journal, realm, host } = this.#options;
    const encrypted = encryptCommit(cipher, commit);
    if (journal === undefined) {
      group.add(encrypted, undefined);
    } else if (realm !== DIGESTED_REALM) {
      group.add(encrypted, encryptJournal(cipher, inputs.take(commit.writes)));
    } else {
      // In the realm of fleets and flows (`DIGESTED_REALM`), each commit adds a digest of itself to
      // the ledger. The digest covers the plaintext and is stored unencrypted, so that an auditor
      // needs no key.
      const { texts, digest } = inputs.takeDigested(commit, host, tenure.incarnation);
      const digested = { ...encrypted, entries: [...encrypted.entries, digest] };
      if (cipher == null) group.addSharing(digested, texts);
      else group.add(digested, encryptJournal(cipher, texts));
    }
    dones.push(done);
    session.writing ??= this.#writeAll(session);
  }

  readRecords(queries: readonly StoreQuery[], done: RecordsRead): void {
    const { database, cipher } = this.#options;
    const reading = this.#reading(({ tenure, ranges }) =>
      Promise.all(
        queries.map(async (query) =>
          decryptRecords(
            cipher,
            await ('keys' in query ? readRecords(database, tenure.id, query) : ranges.read(query)),
          ),
        ),
      ),
    );
    void this.#callBack(reading, done, []);
  }

  read(
    index: number,
    count: number,
    done: (error: StoreError | null, entries: readonly LedgerEntry[]) => void,
  ): void {
    assert(
      Number.isInteger(count) && count >= 1 && count <= 1000,
      `a ledger read must be for 1 to 1000 entries, not ${count}`,
    );
    const reading = this.#reading(({ tenure }) =>
      readLedger(this.#options.database, tenure.id, { index, count }),
    );
    void this.#callBack(reading, done, []);
  }

  close(done: () => void): void {
    const { database, realm, host } = this.#options;
    const closing = this.#lastOpenOrClose.then(async () => {
      await this.#finishWriting();
      this.#session = null;
      const release =
        'UPDATE skein.host SET holder = NULL WHERE realm = $1 AND host = $2 AND holder = $3';
      await database.query(release, [realm, host, this.#holder]);
    });
    // Errors are ignored: if `holder` could not be cleared, the next takeover overwrites it.
    this.#lastOpenOrClose = this.#callBack(closing, () => done(), undefined);
  }

  /**
   * Stops waiting for the database and fails every unsent commit. Call it when this process has
   * lost the host's lease.
   */
  abandon(): void {
    if (this.#session === null) return;
    this.#session.failure ??= new StoreError(
      'failed',
      `${this.#name} was given up by this process`,
    );
    this.#session.ended.abort();
  }

  get #name(): string {
    const { realm, name, database } = this.#options;
    return `${realm}/${name} in PostgreSQL at ${database.name}`;
  }

  async #reading<T>(read: (session: OpenState) => Promise<T>): Promise<T> {
    const session = this.#session;
    if (session === null) throw new StoreError('failed', `${this.#name} is closed: open it`);
    if (session.failure !== null) throw session.failure;
    return retryDuringOutage(() => read(session), session.ended.signal);
  }

  /**
   * Passes the result of `work` to `done`, or `fallback` with the error. The call is made outside
   * the promise chain, which would swallow exceptions thrown by `done`.
   */
  #callBack<T, F>(
    work: Promise<T>,
    done: (error: StoreError | null, value: T | F) => void,
    fallback: F,
  ): Promise<void> {
    return work.then(
      (value) => process.nextTick(done, null, value),
      (error: unknown) =>
        process.nextTick(done, databaseError(this.#options.database.name, error), fallback),
    );
  }

  async #finishWriting(): Promise<void> {
    const session = this.#session;
    if (session === null) return;
    const timeout = setTimeout(() => session.ended.abort(), CLOSING_MS);
    await session.writing;
    clearTimeout(timeout);
    session.failure ??= new StoreError('failed', `${this.#name} is closed: open it`);
    session.ended.abort();
  }

  async #writeAll(session: OpenState): Promise<void> {
    do {
      await nextTurn(); // lets commits triggered by the last acknowledgements join the group
      const { group, dones } = session.waiting.shift()!;
      const error: StoreError | null = session.failure ?? (await this.#write(session, group));
      session.failure ??= error;
      process.nextTick(() => dones.forEach((done, index) => done(error, group.first + index)));
    } while (session.waiting.length > 0);
    session.writing = null;
  }

  async #write({ tenure, ended }: OpenState, group: CommitGroup): Promise<StoreError | null> {
    const { database, name } = this.#options;
    const finalized = group.finalize();
    void vacuumRecords(database, finalized.puts.length + finalized.deletions.length);
    // The first attempt (`writeShared`) shares a statement with other hosts' groups. Retries write
    // this group alone, in case it caused the failure.
    let attempts = 0;
    const attempt = async (): Promise<StoreError | null> =>
      (await ((attempts += 1) === 1 ? writeShared : writeGroup)(database, finalized))
        ? null
        : this.#diagnoseUnwritten(tenure, group);
    const failure = await retryDuringOutage(attempt, ended.signal).catch((error: unknown) =>
      databaseError(database.name, error),
    );
    const [, , , , , size, root] = finalized.fence;
    if (failure === null) database.acknowledged.set(name, { size, root });
    return failure;
  }

  /**
   * Determines why a write statement changed nothing. There are four cases:
   * - It reached another server than the one that this process trusts. It throws, so that the write
   *   is retried.
   * - An earlier attempt had committed, and only its reply was lost. This is a success, so it
   *   returns null.
   * - Another process has taken the host over.
   * - The database has lost commits that it had acknowledged.
   */
  async #diagnoseUnwritten(
    { id, incarnation, holder }: Tenure,
    { first, last }: CommitGroup,
  ): Promise<StoreError | null> {
    // Reads the host's row with a no-op UPDATE instead of a SELECT. An UPDATE waits for a
    // synchronous standby, so the commit that it finds is known to be replicated.
    const { database, name } = this.#options;
    const [row] = await database.query<{
      incarnation: string;
      holder: string | null;
      commit_sequence: string;
      server: string;
    }>(
      `UPDATE skein.host SET holder = holder WHERE id = $1 RETURNING incarnation, holder, commit_sequence, ${SERVER_SQL} AS server`,
      [id],
    );
    if (row !== undefined && database.watcher?.trusts(row.server) === false) {
      await database.watcher.compare(row.server, database);
    }

    const isOurs = Number(row?.incarnation) === incarnation && row!.holder === holder;
    if (isOurs && Number(row!.commit_sequence) === last) return null;
    if (isOurs && Number(row!.commit_sequence) === first - 1) {
      throw new OutageError(`${this.#name} has moved to another server`);
    }
    if (!isOurs && Number(row?.incarnation) >= incarnation) {
      return new StoreError(
        'failed',
        `${this.#name} was taken over by another process: this one must stop`,
      );
    }
    await database.watcher?.onLostCommits(name);
    return new StoreError(
      'corrupt',
      `${this.#name} lacks commits up to ${first - 1}, which were acknowledged: the database was restored, or an asynchronous standby was promoted`,
    );
  }
}
