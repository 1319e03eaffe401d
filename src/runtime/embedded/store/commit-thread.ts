/**
 * Entry of the commit thread: one message in, one transaction, one message out. While the disk syncs a transaction the next one is
 * written, and nothing is said before what it depends on is synced. It ends itself after the first failure.
 *
 *   group 1  write ──▶ sync ──────▶ committed
 *   group 2            write ──▶    sync ──────▶ committed
 */
import { type MessagePort, parentPort, workerData } from 'node:worker_threads';
import type { LedgerEntry } from '../../../core/ports/index.ts';
import { StoreError } from '../../../core/ports/store.ts';
import { storeError } from './database.ts';
import type { CommitThreadData, FromCommitThread, ToCommitThread } from './messages.ts';
import type { SharedStore } from './commit-threads.ts';
import { Partition } from './partition.ts';

const WITNESS_MS = 10_000; // a tail that was cut is found up to here

// Without data this is the shared thread, which is sent a port for each store.
if (workerData === null) parentPort!.on('message', (store: SharedStore) => serve(store.data, store.port));
else serve(workerData as CommitThreadData, parentPort!);

function serve(data: CommitThreadData, port: MessagePort): void {
  /** What may be said once all that is written now is on the disk. */
  let unsaid: (() => void)[] = [];
  let isSyncing = false;
  let hasFailed = false;
  let maintenance: NodeJS.Immediate | null = null;
  let isClosed = false;

  function say(message: FromCommitThread, transfer: ArrayBuffer[] = []): void {
    port.postMessage(message, transfer);
  }

  function sayFailed(error: unknown): void {
    hasFailed = true;
    const { code, message } = storeError(data.path, error);
    say({ kind: 'failed', code, message });
    port.removeAllListeners('message'); // the next group may be here already: it must not follow a gap
    port.close();
  }

  try {
    const partition = new Partition(data);
    const { incarnation, ledgerLength } = partition;
    for (const page of partition.recordPages()) say({ kind: 'page', page });
    say({ kind: 'opened', incarnation, ledgerLength });
    const witnessing = data.witness === null ? undefined : setInterval(() => partition.showWitness(), WITNESS_MS).unref();
    let isReleased = false;
    // A shared thread outlives its stores, so it has to clean up after one that was dropped without closing.
    port.once('close', () => {
      clearInterval(witnessing);
      if (isReleased || hasFailed) return;
      hasFailed = true;
      partition.close();
    });
    maintainSoon(partition);
    port.on('message', (message: ToCommitThread) => {
      if (message.kind === 'commit') commit(partition, message);
      else if (message.kind === 'read') read(message.call, () => partition.entries(message.index, message.max));
      else if (message.kind === 'records') readRecords(partition, message);
      else if (message.kind === 'scrub') read(message.call, () => partition.scrub());
      else {
        isClosed = true;
        partition.close();
        isReleased = true;
        say({ kind: 'closed' });
        port.close();
      }
    });
  } catch (error) {
    sayFailed(error);
  }

  function commit(partition: Partition, { buffer, length, first, last }: ToCommitThread & { kind: 'commit' }): void {
    try {
      partition.commit(buffer, length, first, last);
      unsaid.push(() => say({ kind: 'committed', buffer }, [buffer]));
      if (!isSyncing) sync(partition);
      maintainSoon(partition);
    } catch (error) {
      partition.close();
      sayFailed(error);
    }
  }

  /** One step in each turn of the event loop, so that commits go on in between. */
  function maintainSoon(partition: Partition): void {
    if (maintenance !== null || !partition.isHistoryDue) return;
    maintenance = setImmediate(() => {
      maintenance = null;
      if (isClosed || hasFailed) return;
      partition.maintainHistory();
      if (!isSyncing && partition.isHistoryDue) sync(partition); // the write-ahead log is folded only with a sync
      maintainSoon(partition);
    });
  }

  function sync(partition: Partition): void {
    const covered = unsaid;
    unsaid = [];
    isSyncing = true;
    partition.sync((error) => {
      isSyncing = false;
      if (hasFailed || isClosed) return; // the next transaction did, and ended this
      if (error !== null) {
        partition.close();
        return sayFailed(error);
      }
      for (const one of covered) one();
      if (unsaid.length > 0) sync(partition);
    });
  }

  /** Does not wait for the sync: the host releases nothing that depends on a commit before that commit is durable. */
  function readRecords(partition: Partition, { call, queries }: ToCommitThread & { kind: 'records' }): void {
    try {
      say({ kind: 'records', call, answers: partition.read(queries) });
    } catch (error) {
      const { code, message } = storeError(data.path, error);
      say({ kind: 'read-failed', call, code, message });
    }
  }

  function read(call: number, look: () => readonly LedgerEntry[]): void {
    try {
      const entries = look();
      const answer = (): void => say({ kind: 'read', call, entries });
      if (isSyncing) unsaid.push(answer);
      else answer();
    } catch (error) {
      const { code, message } = error instanceof StoreError ? error : storeError(data.path, error);
      say({ kind: 'read-failed', call, code, message });
    }
  }
}
