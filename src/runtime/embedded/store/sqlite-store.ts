/**
 * The `Store` port on SQLite, as used on a host's main thread. It never blocks: commits are packed
 * into buffers and written by a separate commit thread. While one transaction is in flight, later
 * commits are collected into the next (group commit). A full group is sent without waiting, so the
 * thread never idles.
 *
 *   commit 1 ──▶ in flight ───fsync──▶ done(1)
 *     commit 2, 3, 4 ──▶ collected ───▶ in flight (one transaction) ──fsync──▶ done(2) done(3) done(4)
 */
import type { Worker } from 'node:worker_threads';
import { hash, randomUUID } from 'node:crypto';
import { statfs } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { assert } from '../../../core/kernel/index.ts';
import type {
  StoredWrite,
  Commit,
  Journal,
  JournalClass,
  JournalInput,
  Ledger,
  LedgerEntry,
  Opened,
  RecordsRead,
  Store,
  StoreQuery,
  Survives,
  TableName,
} from '../../../core/ports/index.ts';
import { StoreError } from '../../../core/ports/store.ts';
import { ownIdentity } from '../process-identity.ts';
import { startCommitThread } from './commit-threads.ts';
import { compareRecords } from './database.ts';
import type {
  CommitThreadData,
  FromCommitThread,
  ToCommitThread,
  WitnessPlace,
} from './messages.ts';
import { DIGESTED_REALM, PendingInputs } from './history/journal.ts';
import { type LedgerEnd, ledgerWriter, Packet } from './packing.ts';

// With the byte limit, bounds how long the first commit of a group waits.
const GROUP_COMMITS_MAX = 512;
// A larger limit of 1 MiB was tried, and increased the latency at the end of a burst.
const GROUP_BYTES_MAX = 256 * 1024;
const IN_FLIGHT_MAX = 3; // groups at the commit thread: one syncing, one being written, one queued
// A disk this far behind will not catch up, so fail instead of exhausting memory.
const WAITING_BYTES_MAX = 256 * 1024 * 1024;
const READS_MAX = 1024; // pending ledger reads
const SPARE_BUFFERS_MAX = 4; // one per group in flight, and one being filled
const SPARE_BYTES_MAX = 4 * 1024 * 1024; // a buffer enlarged by one huge commit is not reused
const FREE_BYTES_MIN = 1024 * 1024; // free space required to reopen after the disk was full

export interface SqliteStoreOptions {
  readonly path: string;
  readonly realm: string;
  /** 12 hexadecimal digits. */
  readonly host: string;
  /**
   * Enables the journal of inputs and writes. `full` keeps all inputs. With `contracts`, each
   * message's contract decides whether it is journaled and for how long.
   */
  readonly journal?: 'contracts' | 'full';
  /**
   * Overwrites deleted and replaced data in the file. Set it for data that users may want erased.
   */
  readonly erases?: true;
  /**
   * The witness that countersigns checkpoints. Without one, only the host vouches for its ledger.
   */
  readonly witness?: WitnessPlace;
}

type CommitDone = (error: StoreError | null, sequence: number) => void;
type ReadDone = (error: StoreError | null, entries: readonly LedgerEntry[]) => void;

/** Consecutive commits that are written as one transaction. */
interface Group {
  /** The commits in binary form. */
  readonly packet: Packet;
  /** The sequence number of the first commit. */
  readonly first: number;
  /** The callback of each commit, in order. */
  readonly dones: CommitDone[];
}

function isFull({ dones, packet }: Group): boolean {
  return dones.length >= GROUP_COMMITS_MAX || packet.length >= GROUP_BYTES_MAX;
}

function settle<T>(
  calls: Map<number, (error: StoreError | null, result: T) => void>,
  call: number,
  error: StoreError | null,
  result: T,
): void {
  const done = calls.get(call);
  calls.delete(call);
  done?.(error, result);
}

/**
 * The paths of the stores that are open in this process. The file records only the pid of its
 * owner, which cannot reveal a second opening by the same process.
 */
const filesOpen = new Set<string>();

export class SqliteStore implements Store, Ledger, Journal {
  readonly survives: Survives = 'os-crash';
  /** When this object was created. No earlier owner of the file was active after this time. */
  readonly openedAt: number = Date.now();
  readonly #options: SqliteStoreOptions;
  #state: 'closed' | 'opening' | 'open' | 'closing' | 'failed' = 'closed';
  #failure: StoreError | null = null;
  #thread: Worker | null = null;
  #nextSequence = 1;
  #incarnation = 0;
  /** Groups sent to the commit thread, oldest first. */
  #inFlight: Group[] = [];
  #waitingGroups: Group[] = [];
  #waitingBytes = 0;
  /** Buffers that the commit thread has returned, for reuse. */
  #spareBuffers: ArrayBuffer[] = [];
  /** The records received so far while the store is opening. */
  #loadedRecords: StoredWrite[] = [];
  #onOpened: ((error: StoreError | null, opened: Opened | null) => void) | null = null;
  #onClosed: (() => void) | null = null;
  #isOpening = false;
  #closeWhenOpen: (() => void) | null = null;
  readonly #reads = new Map<number, ReadDone>();
  readonly #recordReads = new Map<number, RecordsRead>();
  #nextRead = 1;
  /** The inputs to journal with the next commit. */
  #inputs = new PendingInputs();
  /** Where the next ledger entry goes. Set once the store is open. */
  #ledger: LedgerEnd | null = null;

  constructor(options: SqliteStoreOptions) {
    assert(
      /^[0-9a-f]{12}$/.test(options.host),
      `a host id is 12 hexadecimal digits, not "${options.host}"`,
    );
    this.#options = { ...options, path: resolve(options.path) };
  }

  /**
   * Opens the store under a new incarnation, and loads all records except those of the `cold`
   * tables. A store that is already open is closed first. If `close` is called in the meantime, the
   * opening fails.
   */
  open(
    done: (error: StoreError | null, opened: Opened | null) => void,
    cold: readonly TableName[] = [],
  ): void {
    assert(!this.#isOpening, `the store ${this.#options.path} is already being opened`);
    this.#isOpening = true;
    const opened: typeof done = (error, result) => {
      const closed = this.#closeWhenOpen;
      this.#isOpening = false;
      this.#closeWhenOpen = null;
      if (closed === null) return done(error, result);
      done(
        error ??
          new StoreError(
            'failed',
            `the store ${this.#options.path} was closed while it was being opened`,
          ),
        null,
      );
      this.close(closed);
    };
    const failure = this.#failure;
    if (this.#state === 'open') {
      this.#close(() => this.#open(opened, cold));
    } else if (failure?.code !== 'full') {
      this.#open(opened, cold);
    } else {
      // The last failure was a full disk, so require some free space. Otherwise the store would
      // open, and work would run again only to fail at its commit.
      statfs(dirname(this.#options.path), (error, disk) => {
        if (error === null && disk.bavail * disk.bsize < FREE_BYTES_MIN) opened(failure, null);
        else this.#open(opened, cold);
      });
    }
  }

  #open(
    done: (error: StoreError | null, opened: Opened | null) => void,
    cold: readonly TableName[],
  ): void {
    assert(
      this.#state === 'closed' || this.#state === 'failed',
      `the store ${this.#options.path} is already open`,
    );
    const { path } = this.#options;
    if (filesOpen.has(path)) {
      const detail = `${path} is in use by this process (${process.pid}): close it there first`;
      return void setImmediate(done, new StoreError('busy', detail), null);
    }
    filesOpen.add(path);
    this.#state = 'opening';
    this.#failure = null;
    this.#nextSequence = 1;
    this.#onOpened = done;
    this.#inputs = new PendingInputs();
    const journal = this.#options.journal ?? null;
    const witness = this.#options.witness ?? null;
    const erases = this.#options.erases === true;
    const workerData: CommitThreadData = {
      ...this.#options,
      journal,
      witness,
      erases,
      cold,
      owner: ownIdentity(),
      instance: randomUUID(),
    };
    const thread = startCommitThread(workerData);
    this.#thread = thread;
    thread.on('message', (message: FromCommitThread) => {
      if (this.#thread === thread) this.#onThreadMessage(message);
    });
    const onThreadGone = (why: string): void => {
      if (this.#thread === thread) {
        this.#fail(new StoreError('failed', `the commit thread of ${this.#options.path} ${why}`));
      }
    };
    thread.on('error', (error) =>
      onThreadGone(`failed: ${error instanceof Error ? error.message : String(error)}`),
    );
    thread.on('exit', (code) => onThreadGone(`ended with code ${code}`));
  }

  /**
   * Adds a handled input to the journal of the next commit. `keep` is the retention that its
   * contract asks for.
   */
  record(input: JournalInput, keep: JournalClass): void {
    if (this.#options.journal !== undefined) {
      this.#inputs.add(input, this.#options.journal === 'full' ? 'full' : keep);
    }
  }

  digest(text: string): string {
    return hash('sha256', text);
  }

  commit(commit: Commit, done: CommitDone): void {
    const { path } = this.#options;
    if (this.#state === 'failed') return void setImmediate(done, this.#failure, commit.sequence);
    assert(this.#state === 'open', `commit ${commit.sequence} to ${path}, which is not open`);
    assert(
      commit.sequence === this.#nextSequence,
      `commit ${commit.sequence} to ${path}, expected ${this.#nextSequence}`,
    );
    this.#nextSequence += 1;
    let group = this.#waitingGroups.at(-1);
    if (group === undefined || isFull(group)) {
      group = {
        packet: new Packet(this.#ledger!, this.#spareBuffers.pop() ?? null),
        first: commit.sequence,
        dones: [],
      };
      this.#waitingGroups.push(group);
    }
    const before = group.packet.length;
    const isDigested = this.#options.realm === DIGESTED_REALM;
    if (this.#options.journal === undefined) {
      group.packet.add(commit);
    } else if (!isDigested) {
      group.packet.add(commit, this.#inputs.take(commit.writes));
    } else {
      const { texts, digest } = this.#inputs.takeDigested(
        commit,
        this.#options.host,
        this.#incarnation,
      );
      group.packet.add({ ...commit, entries: [...commit.entries, digest] }, texts);
    }
    this.#waitingBytes += group.packet.length - before;
    group.dones.push(done);
    this.#sendNextGroup();
    if (this.#waitingBytes > WAITING_BYTES_MAX) {
      this.#fail(
        new StoreError(
          'failed',
          `the disk of ${path} is more than ${WAITING_BYTES_MAX} bytes behind: use a faster one`,
        ),
      );
    }
  }

  read(index: number, max: number, done: ReadDone): void {
    assert(
      Number.isInteger(max) && max >= 1 && max <= 1000,
      `a ledger read must be for 1 to 1000 entries, not ${max}`,
    );
    const refuse = (error: StoreError | null): void => void setImmediate(done, error, []);
    if (this.#state === 'failed') return refuse(this.#failure);
    assert(this.#state === 'open', `ledger read from ${this.#options.path}, which is not open`);
    if (this.#reads.size >= READS_MAX) {
      return refuse(
        new StoreError(
          'failed',
          `${READS_MAX} ledger reads of ${this.#options.path} are waiting: retry later`,
        ),
      );
    }
    const call = this.#nextRead++;
    this.#reads.set(call, done);
    this.#post({ kind: 'read', call, index, max });
  }

  readRecords(queries: readonly StoreQuery[], done: RecordsRead): void {
    if (this.#state !== 'open') {
      const error =
        this.#failure ??
        new StoreError('failed', `the store ${this.#options.path} is ${this.#state}: open it`);
      return void setImmediate(done, error, []);
    }
    const call = this.#nextRead++;
    this.#recordReads.set(call, done);
    this.#post({ kind: 'records', call, queries });
  }

  /**
   * Purges deleted data from the store's files, and calls back when done. Commits wait in the
   * meantime.
   */
  scrub(done: (error: StoreError | null) => void): void {
    if (this.#state !== 'open') {
      return void setImmediate(
        done,
        this.#failure ??
          (this.#options.erases === true
            ? null
            : new StoreError('busy', `the store ${this.#options.path} is ${this.#state}`)),
      );
    }
    const call = this.#nextRead++;
    this.#reads.set(call, done);
    this.#post({ kind: 'scrub', call });
  }

  close(done: () => void): void {
    if (this.#isOpening) this.#closeWhenOpen = done;
    else this.#close(done);
  }

  #close(done: () => void): void {
    if (this.#state === 'closed' || this.#state === 'failed') {
      this.#state = 'closed';
      return void setImmediate(done);
    }
    assert(
      this.#state === 'open',
      `the store ${this.#options.path} is ${this.#state}: close it once, after it has opened`,
    );
    this.#state = 'closing';
    this.#onClosed = done;
    if (this.#inFlight.length === 0) this.#post({ kind: 'close' });
  }

  /**
   * Terminates the commit thread as a crash would. Nothing more is acknowledged, and in-flight
   * commits may or may not persist.
   */
  async abandon(): Promise<void> {
    const thread = this.#thread;
    this.#thread = null;
    this.#state = 'closed';
    this.#isOpening = false;
    this.#clearPending();
    if (thread === null) return;
    await thread.terminate();
    filesOpen.delete(this.#options.path);
  }

  #post(message: ToCommitThread, transfer: ArrayBuffer[] = []): void {
    this.#thread!.postMessage(message, transfer);
  }

  /**
   * Sends the next group. A group that is not full waits until the commit thread is idle. A full
   * one waits only while `IN_FLIGHT_MAX` groups are in flight.
   */
  #sendNextGroup(): void {
    const group = this.#waitingGroups[0];
    if (group === undefined || this.#inFlight.length >= (isFull(group) ? IN_FLIGHT_MAX : 1)) return;
    this.#waitingGroups.shift();
    this.#inFlight.push(group);
    const { packet, first, dones } = group;
    const length = packet.length;
    this.#waitingBytes -= length;
    const buffer = packet.take();
    this.#post({ kind: 'commit', buffer, length, first, last: first + dones.length - 1 }, [buffer]);
  }

  #onThreadMessage(message: FromCommitThread): void {
    switch (message.kind) {
      case 'page': {
        const { actor, table, rows } = message.page;
        for (const [key, version, value] of rows) {
          this.#loadedRecords.push({ actor, table, key, version, value });
        }
        return;
      }
      case 'opened': {
        this.#state = 'open';
        const { incarnation, ledgerLength } = message;
        this.#incarnation = incarnation;
        const records = this.#loadedRecords.toSorted(compareRecords);
        this.#ledger = { writer: ledgerWriter(this.#options, incarnation), length: ledgerLength };
        this.#settleOpen(null, { incarnation, records });
        return;
      }
      case 'committed': {
        const { dones, first } = this.#inFlight.shift()!;
        if (
          this.#spareBuffers.length < SPARE_BUFFERS_MAX &&
          message.buffer.byteLength <= SPARE_BYTES_MAX
        ) {
          this.#spareBuffers.push(message.buffer);
        }
        this.#sendNextGroup(); // before the callbacks, so that the disk works while they run
        if (this.#state === 'closing' && this.#inFlight.length === 0) this.#post({ kind: 'close' });
        for (let i = 0; i < dones.length; i++) dones[i]!(null, first + i);
        return;
      }
      case 'read':
        return settle(this.#reads, message.call, null, message.entries);
      case 'records':
        return settle(this.#recordReads, message.call, null, message.answers);
      case 'read-failed': {
        const error = new StoreError(message.code, message.message);
        settle(this.#recordReads, message.call, error, []);
        return settle(this.#reads, message.call, error, []);
      }
      case 'failed':
        return this.#fail(new StoreError(message.code, message.message));
      case 'closed': {
        const done = this.#onClosed!;
        this.#thread!.once('exit', () => done());
        this.#thread = null;
        this.#state = 'closed';
        filesOpen.delete(this.#options.path);
        this.#clearPending();
      }
    }
  }

  #settleOpen(error: StoreError | null, opened: Opened | null): void {
    const done = this.#onOpened;
    this.#onOpened = null;
    this.#loadedRecords = [];
    done?.(error, opened);
  }

  /**
   * Terminates the commit thread, and fails every pending commit and read. The store can then be
   * opened again.
   */
  #fail(error: StoreError): void {
    const thread = this.#thread!;
    const groups = [...this.#inFlight, ...this.#waitingGroups];
    const reads = [...this.#reads.values(), ...this.#recordReads.values()];
    const closed = this.#onClosed;
    const whileOpening = this.#state === 'opening';
    this.#thread = null;
    this.#state = whileOpening ? 'closed' : 'failed';
    this.#failure = error;
    this.#clearPending();
    // Reopening need not wait for the thread to exit: its last transaction ends before the new
    // incarnation's can begin.
    filesOpen.delete(this.#options.path);
    void thread.terminate().then(() => closed?.());
    for (const { dones, first } of groups) {
      for (const [i, done] of dones.entries()) done(error, first + i);
    }
    for (const done of reads) done(error, []);
    if (whileOpening) this.#settleOpen(error, null);
  }

  #clearPending(): void {
    this.#inFlight = [];
    this.#waitingGroups = [];
    this.#waitingBytes = 0;
    this.#spareBuffers = [];
    this.#reads.clear();
    this.#recordReads.clear();
    this.#onClosed = null;
  }
}
