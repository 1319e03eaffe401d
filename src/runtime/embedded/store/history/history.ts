/**
 * The `History` port for a SQLite store: queries over its journal and ledger. Each call reads one
 * snapshot, so it is safe beside a running host, and no lock is kept between calls.
 *
 * Recent rows are in ordinary tables. Older rows are in compressed blocks in the `archive` table.
 */
import { extname } from 'node:path';
import type { DatabaseSync } from 'node:sqlite';
import { Worker } from 'node:worker_threads';
import type {
  CommitsPage,
  History,
  HistoryDone,
  MentionsPage,
  PrunePlan,
} from '../../../../core/ports/history.ts';
import { StoreError } from '../../../../core/ports/store.ts';
import type { StoreCipher } from '../../crypto/store-cipher.ts';
import { hasArchive } from '../../../../migrations/runtime/embedded/store-layouts.ts';
import { storeError } from '../database.ts';
import { prunedBefore } from './history-blocks.ts';
import { findMentions, type MentionsOptions } from './history-mentions.ts';
import {
  comparePositions,
  groupRows,
  type JournalRow,
  parseInputs,
  type Position,
  recentRows,
  START,
} from './journal-rows.ts';
import { withValues } from './journal-values.ts';
import { checkEntries } from '../ledger/ledger-spot-check.ts';
import { unpackWrites } from '../packing.ts';
import type { PruneAnswer, PruneRequest } from '../pruning/prune-thread.ts';
import { withSnapshot } from '../reading.ts';

const PAGE_BYTES = 2 * 1024 * 1024;

/**
 * A position in the journal, together with `group`, the number of the last archived group that was
 * read.
 *
 * A range of commits is archived as a group of up to two blocks, which have the group's number in
 * `archive.first`. The block of `kind` 1 has the rows that are kept until pruned, and that of kind
 * 2 has those that are kept only up to a size limit.
 */
export type Cursor = Position & { readonly group: number };

export class SqliteHistory implements History {
  readonly #path: string;
  readonly #options: MentionsOptions;

  constructor(path: string, options: MentionsOptions = {}) {
    this.#path = path;
    this.#options = options;
  }

  mentions(keys: readonly string[], cursor: string | null, done: HistoryDone<MentionsPage>): void {
    this.#read(done, (database) =>
      findMentions(database, new Set(keys), Number(cursor ?? 0), this.#options),
    );
  }

  commits(
    range: { readonly from: number; readonly to: number },
    cursor: string | null,
    done: HistoryDone<CommitsPage>,
  ): void {
    this.#read(done, (database) => {
      const { rows, next } = rowsAfter(
        database,
        range,
        cursor === null ? { ...START, group: 0 } : (JSON.parse(cursor) as Cursor),
      );
      return { commits: rowsToCommits(rows), cursor: next && JSON.stringify(next) };
    });
  }

  check(indexes: readonly number[], done: HistoryDone<readonly string[]>): void {
    this.#read(done, (database) => checkEntries(database, this.#path, indexes));
  }

  prunedBefore(done: HistoryDone<number>): void {
    this.#read(done, prunedBefore);
  }

  planPrune(before: number, done: HistoryDone<PrunePlan>): void {
    onPruneThread<PrunePlan>({ kind: 'plan', path: this.#path, before }).then(
      (plan) => done(null, plan),
      (error: unknown) => done(storeError(this.#path, error), null),
    );
  }

  #read<T>(done: HistoryDone<T>, read: (database: DatabaseSync) => T): void {
    setImmediate(() => {
      let value: T;
      try {
        value = withSnapshot(this.#path, read);
      } catch (error) {
        return done(storeError(this.#path, error), null);
      }
      done(null, value);
    });
  }
}

/** Adapts a callback-style method of `History` to a promise. */
export function fromHistory<T>(call: (done: HistoryDone<T>) => void): Promise<T> {
  return new Promise((resolve, reject) =>
    call((error, value) => (error === null ? resolve(value as T) : reject(error))),
  );
}

/**
 * Runs a request that scans much of a store on its own thread, so that a running host is not
 * blocked. Rejects with `StoreError`.
 */
export function onPruneThread<T>(request: PruneRequest, signal?: AbortSignal): Promise<T> {
  return new Promise((resolve, reject) => {
    signal?.throwIfAborted();
    const thread = new Worker(
      new URL(`../pruning/prune-thread${extname(import.meta.url)}`, import.meta.url),
      {
        workerData: request,
        execArgv: ['--disable-warning=ExperimentalWarning'],
      },
    );
    const stop = (): void => void thread.terminate();
    signal?.addEventListener('abort', stop);
    let answer: PruneAnswer = {
      ok: false,
      code: 'failed',
      message: `pruning ${request.path} was interrupted`,
    };
    thread.on('message', (message: PruneAnswer) => void (answer = message));
    thread.on(
      'error',
      (error) =>
        void (answer = {
          ok: false,
          code: 'failed',
          message: storeError(request.path, error).message,
        }),
    );
    thread.on('exit', () => {
      signal?.removeEventListener('abort', stop);
      if (answer.ok) resolve(answer.value as T);
      else reject(new StoreError(answer.code, answer.message));
    });
  });
}

/**
 * Returns the next page of journal rows: the next archived group that overlaps the time range, or
 * else recent rows. Rows may be archived between two pages, so the cursor also has the last commit
 * that was returned, and rows up to it are skipped.
 */
export function rowsAfter(
  database: DatabaseSync,
  { from, to }: { readonly from: number; readonly to: number },
  cursor: Cursor,
): { readonly rows: readonly JournalRow[]; readonly next: Cursor | null } {
  const nextGroupSql = `
    SELECT min(first) AS first FROM (
      SELECT * FROM (SELECT first FROM archive WHERE kind = 1 AND first > :group AND last_at >= :from AND first_at <= :to ORDER BY first LIMIT 1)
      UNION ALL
      SELECT * FROM (SELECT first FROM archive WHERE kind = 2 AND first > :group AND last_at >= :from AND first_at <= :to ORDER BY first LIMIT 1)
    )`;
  const group = hasArchive(database)
    ? database.prepare(nextGroupSql).get({ group: cursor.group, from, to })!['first']
    : null;
  const rows: JournalRow[] =
    group === null
      ? []
      : groupRows(database, Number(group)).filter((row) => comparePositions(row, cursor) > 0);
  let bytes = 0;
  for (const row of group === null ? recentRows(database, cursor) : []) {
    if (bytes >= PAGE_BYTES && comparePositions(row, rows.at(-1)!) > 0) break;
    rows.push(row);
    bytes += row.inputs.length + row.writes.length;
  }
  const { incarnation, sequence } = rows.at(-1) ?? cursor;
  const after: Cursor = { incarnation, sequence, group: Number(group ?? cursor.group) };
  return { rows, next: group === null && bytes < PAGE_BYTES ? null : after };
}

/**
 * Groups journal rows into commits, each with its decoded inputs and writes. Rows with sequence 0
 * are not commits, and are skipped.
 */
export function rowsToCommits(
  rows: readonly JournalRow[],
  cipher?: StoreCipher | null,
): CommitsPage['commits'] {
  const commits: JournalRow[][] = [];
  for (const row of rows) {
    if (row.sequence === 0) continue;
    const last = commits.at(-1);
    if (last !== undefined && comparePositions(last[0]!, row) === 0) last.push(row);
    else commits.push([row]);
  }
  // `n` orders the inputs across a commit's rows. `withValues` restores values that an input stores
  // as a reference to a write.
  return commits.map((commitRows) => {
    const writes = commitRows.flatMap((row) => unpackWrites(row.writes, cipher));
    const inputs = commitRows
      .flatMap((row) => parseInputs(row).inputs)
      .toSorted((a, b) => a.n - b.n);
    const { incarnation, sequence } = commitRows[0]!;
    return {
      incarnation,
      sequence,
      inputs: inputs.map((input) => withValues(input, (index) => writes[index]?.value)),
      writes,
    };
  });
}
