/**
 * Updates a partition's message search index from its journal, one page at a time: in the
 * background while the fleet runs, and before every search. The index has one row for each item
 * (one message at one agent). An item's key ends with the message's 32-character id.
 */
import { randomInt } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { DEAD_TABLE, HOST_ACTOR } from '../../../core/contracts/host.ts';
import {
  POSITIONS_PER_MS,
  type SearchTables,
} from '../../../runtime/embedded/store/search/search-tables.ts';
import { COLD_KEY_TABLE, FLOW_ACTOR, ITEM_TABLE, RETAINED_TABLE } from '../engine/core/index.ts';
import type { PartitionReader } from '../inspect/source.ts';
import { IndexBatch } from './batch.ts';
import { type MessageCommit, readCommits } from './commits.ts';
import type { Secret } from './entry.ts';

/**
 * While a partition is busy, background indexing pauses this many times as long as it has worked,
 * so it uses about 5% of the time.
 */
const REST_PER_WORK = 19;
const REST_MS_MAX = 2000;

interface IndexerState {
  /** The key with which search terms are hashed. */
  readonly secret: Secret;
  /** How far the journal has been read. Null at the start. */
  readonly cursor: string | null;
  /**
   * The last sort position that was given to a row. It is a time in units of 1/`POSITIONS_PER_MS`
   * milliseconds.
   */
  readonly position: number;
}

export interface IndexProgress {
  readonly secret: Secret;
  /** The time of the last commit that is indexed. */
  readonly at: number;
  /** Whether the index has reached the end of the journal. */
  readonly isCurrent: boolean;
  /** The time before which history has been pruned, or 0. */
  readonly prunedBefore: number;
}

/**
 * The last `indexPage` call that this process has queued, by index name. The calls run one at a
 * time, because concurrent calls would compute the same change.
 */
const steps = new Map<string, Promise<unknown>>();

/** Indexes what is committed, or as much as it can until `deadline`, a `performance.now()` time. */
export async function catchUp(
  partition: PartitionReader,
  tables: SearchTables,
  deadline: number,
): Promise<IndexProgress> {
  for (;;) {
    const progress = await queueStep(partition, tables);
    if (progress !== null && (progress.isCurrent || performance.now() >= deadline)) return progress;
  }
}

/** Like `catchUp`, but throttled while the partition is busy. */
export async function indexInBackground(
  partition: PartitionReader,
  signal?: AbortSignal,
): Promise<void> {
  const tables = partition.openSearch();
  try {
    for (let length = await partition.ledgerLength(); ; signal?.throwIfAborted()) {
      const before = length;
      const started = performance.now();
      const progress = await queueStep(partition, tables);
      const restMs = Math.min(REST_MS_MAX, (performance.now() - started) * REST_PER_WORK);
      length = await partition.ledgerLength();
      // A ledger that has grown meanwhile shows that the partition is busy.
      if (length > before) await sleep(restMs, null, { signal });
      if (progress?.isCurrent === true) return;
    }
  } finally {
    tables.close();
  }
}

function queueStep(
  partition: PartitionReader,
  tables: SearchTables,
): Promise<IndexProgress | null> {
  const run = (): Promise<IndexProgress | null> => indexPage(partition, tables);
  const step = (steps.get(tables.name) ?? Promise.resolve()).then(run, run);
  steps.set(tables.name, step);
  return step.finally(() => steps.get(tables.name) === step && steps.delete(tables.name));
}

/**
 * Indexes the next page of the journal. Returns null if the caller must try again, because the
 * index was pruned or changed meanwhile. The index's `revision` is read before the page, and the
 * write fails if it has changed. A concurrent erasure therefore cannot be undone by a page that was
 * read before it.
 */
async function indexPage(
  partition: PartitionReader,
  tables: SearchTables,
): Promise<IndexProgress | null> {
  const { revision, prunedBefore, ...head } = await tables.head();
  const { secret, cursor, position }: IndexerState =
    head.state === null
      ? { secret: [randomInt(2 ** 32), randomInt(2 ** 32)], cursor: null, position: 0 }
      : (JSON.parse(head.state) as IndexerState);
  const page = await tables.journal(cursor);
  if (page.prunedBefore > prunedBefore) return tables.prune(page.prunedBefore).then(() => null);
  const progress = { secret, at: head.at, isCurrent: page.isLast, prunedBefore };
  if (page.cursor === cursor) return progress;

  const commits = await withoutPruned(
    partition,
    readCommits(page.rows, (text) => partition.decrypt(text)),
    prunedBefore,
  );
  const letters = commits.flatMap((commit) => commit.letters);
  const ids = new Set(commits.flatMap(({ items }) => items.map(([item]) => item.slice(-32))));
  for (const [, letter] of letters) {
    if (letter?.resume !== undefined) ids.add(letter.resume.message);
  }
  const ofLetters =
    letters.length === 0
      ? []
      : await tables.lookUp('letter', letters.map(([key]) => key).filter(isOwnLetter));
  const batch = new IndexBatch([...ofLetters, ...(await tables.lookUp('id', [...ids]))], position);
  for (const commit of commits) batch.apply(commit);

  const state = JSON.stringify({
    secret,
    cursor: page.cursor,
    position: batch.position,
  } satisfies IndexerState);
  const at = Math.floor(batch.position / POSITIONS_PER_MS);
  return (await tables.write({ revision, at, state, ...batch.changes(secret, prunedBefore) }))
    ? { ...progress, at }
    : null;
}

/**
 * Whether a dead letter's key is that of a message that the host sent to itself. Only such dead
 * letters can come from a handler. Other keys, such as a timer's, may be arbitrary text.
 */
export function isOwnLetter(key: string): boolean {
  return key.startsWith('own/');
}

/**
 * Drops stale writes from commits that are older than the pruning time `before`.
 *
 * Pruning keeps an old commit if one of its messages is unfinished. That commit may also mention
 * other messages, which ended in later commits that were pruned. Those messages would look
 * unfinished forever. So an old commit keeps only its deletions, and its writes to records that
 * still exist.
 */
async function withoutPruned(
  partition: PartitionReader,
  commits: MessageCommit[],
  before: number,
): Promise<MessageCommit[]> {
  const old = commits.filter(({ at }) => at < before);
  if (old.length === 0) return commits;
  const changedKeys = (part: 'items' | 'letters'): string[] =>
    old.flatMap((commit) => commit[part].map(([key]) => key));
  const records = await Promise.all([
    ...[ITEM_TABLE, RETAINED_TABLE, COLD_KEY_TABLE].map((table) =>
      partition.records({ actor: FLOW_ACTOR, table, keys: changedKeys('items') }),
    ),
    partition.records({ actor: HOST_ACTOR, table: DEAD_TABLE, keys: changedKeys('letters') }),
  ]);
  const live = new Set(records.flat().map(({ key }) => key));
  const isKept = ([key, value]: readonly [string, unknown]): boolean =>
    value === null || live.has(key);
  for (const commit of old) {
    Object.assign(commit, {
      items: commit.items.filter(isKept),
      letters: commit.letters.filter(isKept),
    });
  }
  return commits;
}
