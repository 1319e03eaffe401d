/**
 * The worker thread that writes a store's commits to SQLite. Each request is a group of commits,
 * written as one transaction and answered by one reply. The next transaction is written while the
 * previous one is being synced, and no reply is sent before the data it depends on is durable. A
 * store is closed after its first failure.
 *
 *   group 1  write ──▶ sync ──────▶ committed
 *   group 2            write ──▶    sync ──────▶ committed
 */
import { type MessagePort, parentPort, workerData } from 'node:worker_threads';
import type { LedgerEntry } from '../../../core/ports/index.ts';
import { StoreError } from '../../../core/ports/store.ts';
import { storeError } from './database.ts';
import type { CommitThreadData, FromCommitThread, ToCommitThread } from './messages.ts';
import { Partition } from './partition.ts';

// How often the witness countersigns; it cannot detect the loss of entries newer than this.
const WITNESS_MS = 10_000;

serve(workerData as CommitThreadData, parentPort!);

/**
 * Opens one store file, sends its records to the main thread, and then handles the requests on
 * `port`. `Partition` is the open file, and does all of the SQL. It is unrelated to the partitions
 * of a cluster.
 */
function serve(data: CommitThreadData, port: MessagePort): void {
  /** Replies to send once everything written so far has been synced. */
  let pendingReplies: (() => void)[] = [];
  let isSyncing = false;
  let hasFailed = false;
  let maintenance: NodeJS.Immediate | null = null;
  let isClosed = false;

  function reply(message: FromCommitThread, transfer: ArrayBuffer[] = []): void {
    port.postMessage(message, transfer);
  }

  function replyFailed(error: unknown): void {
    hasFailed = true;
    const { code, message } = storeError(data.path, error);
    reply({ kind: 'failed', code, message });
    // The next group may already be queued, and must not be written now that this one is lost.
    port.removeAllListeners('message');
    port.close();
  }

  try {
    const partition = new Partition(data);
    const { incarnation, ledgerLength } = partition;
    for (const page of partition.recordPages()) reply({ kind: 'page', page });
    reply({ kind: 'opened', incarnation, ledgerLength });
    const witnessTimer =
      data.witness === null
        ? undefined
        : setInterval(() => partition.submitToWitness(), WITNESS_MS).unref();
    maintainSoon(partition);
    port.on('message', (message: ToCommitThread) => {
      if (message.kind === 'commit') {
        commit(partition, message);
      } else if (message.kind === 'read') {
        read(message.call, () => partition.entries(message.index, message.max));
      } else if (message.kind === 'records') {
        readRecords(partition, message);
      } else if (message.kind === 'scrub') {
        read(message.call, () => partition.scrub());
      } else {
        isClosed = true;
        clearInterval(witnessTimer);
        partition.close();
        reply({ kind: 'closed' });
        port.close();
      }
    });
  } catch (error) {
    replyFailed(error);
  }

  function commit(
    partition: Partition,
    { buffer, length, first, last }: ToCommitThread & { kind: 'commit' },
  ): void {
    try {
      partition.commit(buffer, length, first, last);
      pendingReplies.push(() => reply({ kind: 'committed', buffer }, [buffer]));
      if (!isSyncing) sync(partition);
      maintainSoon(partition);
    } catch (error) {
      partition.close();
      replyFailed(error);
    }
  }

  /**
   * Schedules history maintenance (compressing and pruning old rows), one step per event loop turn
   * so that commits continue in between.
   */
  function maintainSoon(partition: Partition): void {
    if (maintenance !== null || !partition.isHistoryDue) return;
    maintenance = setImmediate(() => {
      maintenance = null;
      if (isClosed || hasFailed) return;
      partition.maintainHistory();
      // SQLite's write-ahead log is merged into the file only during a sync.
      if (!isSyncing && partition.isHistoryDue) sync(partition);
      maintainSoon(partition);
    });
  }

  // Syncs the write-ahead log, and then sends the replies that were waiting when the sync began.
  function sync(partition: Partition): void {
    const syncedReplies = pendingReplies;
    pendingReplies = [];
    isSyncing = true;
    partition.sync((error) => {
      isSyncing = false;
      if (hasFailed || isClosed) return; // the store failed or was closed during the sync
      if (error !== null) {
        partition.close();
        return replyFailed(error);
      }
      for (const sendReply of syncedReplies) sendReply();
      if (pendingReplies.length > 0) sync(partition);
    });
  }

  /**
   * Reads records and replies without waiting for the sync. That is safe, because the host
   * withholds any output until the commit that it depends on is durable.
   */
  function readRecords(
    partition: Partition,
    { call, queries }: ToCommitThread & { kind: 'records' },
  ): void {
    try {
      reply({ kind: 'records', call, answers: partition.read(queries) });
    } catch (error) {
      const { code, message } = storeError(data.path, error);
      reply({ kind: 'read-failed', call, code, message });
    }
  }

  // Replies with ledger entries, once everything written so far is durable. `call` is the id of the
  // request. A `scrub`, which purges deleted data from the file, replies in the same way with no
  // entries.
  function read(call: number, readEntries: () => readonly LedgerEntry[]): void {
    try {
      const entries = readEntries();
      const answer = (): void => reply({ kind: 'read', call, entries });
      if (isSyncing) pendingReplies.push(answer);
      else answer();
    } catch (error) {
      const { code, message } = error instanceof StoreError ? error : storeError(data.path, error);
      reply({ kind: 'read-failed', call, code, message });
    }
  }
}
