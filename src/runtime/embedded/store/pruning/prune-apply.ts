/**
 * Applies a pruning that the ledger has recorded. Old history is stored in compressed blocks in the
 * `archive` table, of `kind` 0 for the ledger and above 0 for the journal. A pruning has four
 * phases, each in short transactions:
 *
 * 1. Rewrite the old blocks, one at a time. Journal rows are deleted, and ledger entries are
 *    reduced to their hashes.
 * 2. If the record asks for it, collapse those hashes into subtree roots.
 * 3. Remove the pruned blocks from the index of history.
 * 4. Return the free pages to the file system.
 *
 * Progress is stored in the `pruning` table, so the next opening of the store finishes an
 * interrupted pruning.
 */
import type { DatabaseSync } from 'node:sqlite';
import type { PruneRecord } from '../../../../core/ports/history.ts';
import { encryptForStore } from '../encryption.ts';
import type { Owner } from '../history/history-archive.ts';
import { DamagedBlockError, LEDGER_BLOCK, type PackedBlock } from '../history/history-blocks.ts';
import { dropDeadPairs } from '../history/history-index.ts';
import { packJournalBlock, readJournalBlock } from '../history/journal-rows.ts';
import { collapseBlock } from './prune-collapse.ts';
import { keptRows, openKeys, parsePruneRecord, Ranges } from './prune-record.ts';
import { readSavedSizes } from '../ledger/saved-checkpoints.ts';
import {
  packSegments,
  prunedRow,
  readSegments,
  type SegmentRow,
} from '../ledger/segment-blocks.ts';
import { segmentEntries, toSegmentRow } from '../ledger/segment.ts';

const VACUUM_PAGES = 512;
const STEP_BYTES = VACUUM_PAGES * 4096;

/**
 * `first_at` is the earliest time in the block, and `live` is the number of its entries or rows
 * that are not pruned.
 */
interface BlockMetadata {
  readonly id: number;
  readonly kind: number;
  readonly first_at: number;
  readonly live: number;
}

export class Pruning {
  readonly #database: DatabaseSync;
  readonly #owner: Owner;
  /** The cutoff time for journal rows. */
  readonly #cutoff: number;
  /** The indexes of the ledger entries to prune. */
  readonly #ranges: Ranges;
  /**
   * The ids of unfinished messages and dead letters, whose journal rows are kept. Null until they
   * are needed.
   */
  #openKeys: ReadonlySet<string> | null = null;
  /**
   * The last row of the history index from which pruned blocks were removed (phase 3), or null once
   * all rows are done.
   */
  #indexRow: number | null = 0;
  /** The entry from which hashes are still to be collapsed (phase 2), or null if none are. */
  #collapseFrom: number | null;

  static unfinished(database: DatabaseSync, owner: Owner): Pruning | null {
    const row = database.prepare('SELECT entry, body FROM pruning WHERE done = 0').get();
    const record =
      row === undefined
        ? null
        : parsePruneRecord(Buffer.from(String(row['body'])), Number(row['entry']));
    return record === null ? null : new Pruning(database, owner, record);
  }

  private constructor(
    database: DatabaseSync,
    owner: Owner,
    { before, pruned, collapse }: PruneRecord,
  ) {
    this.#database = database;
    this.#owner = owner;
    this.#cutoff = before;
    this.#ranges = new Ranges(pruned);
    this.#collapseFrom = collapse ? 0 : null;
  }

  get isDone(): boolean {
    return this.#database.prepare('SELECT 1 FROM pruning WHERE done = 0').get() === undefined;
  }

  /**
   * Does one unit of work, inside a transaction. Returns roughly how many bytes it wrote.
   * `witnessedSizes` returns the sizes from which the witness needs a consistency proof, or null if
   * they are unknown.
   */
  step(witnessedSizes: () => readonly number[] | null): number {
    const database = this.#database;
    const block = database
      .prepare(
        'SELECT id, kind, first_at, live FROM archive WHERE id > (SELECT block FROM pruning) AND first_at < ? ' +
          'AND (live > 0 OR kind > 0) ORDER BY id LIMIT 1',
      )
      .get(this.#cutoff) as unknown as BlockMetadata | undefined;
    if (block !== undefined) {
      database.prepare('UPDATE pruning SET block = ?').run(block.id);
      try {
        return block.kind === LEDGER_BLOCK ? this.#pruneLedger(block) : this.#pruneJournal(block);
      } catch (error) {
        if (!(error instanceof DamagedBlockError)) throw error;
        return 0; // a damaged block is kept as evidence
      }
    }
    // All blocks are done. Set the progress to `Number.MAX_SAFE_INTEGER`, so that blocks added
    // later are not visited.
    database.exec('UPDATE pruning SET block = 9007199254740991');
    if (this.#collapseFrom !== null) {
      this.#collapseFrom = this.#collapse(this.#collapseFrom, witnessedSizes());
    } else if (this.#indexRow !== null) {
      this.#indexRow = dropDeadPairs(database, this.#indexRow);
    } else if (!this.#shrink()) {
      database.exec('UPDATE pruning SET done = 1');
    }
    return STEP_BYTES;
  }

  #collapse(from: number, witnessed: readonly number[] | null): number | null {
    if (witnessed === null) return null; // left to the next pruning
    const { upTo, sizes } = readSavedSizes(this.#database);
    const newest = Number(
      this.#database.prepare('SELECT max(size) AS size FROM checkpoint').get()!['size'],
    );
    const kept = { upTo, sizes: new Set([...sizes, ...witnessed, newest]) };
    return collapseBlock(this.#database, from, {
      owner: this.#owner,
      ranges: this.#ranges,
      cutoff: this.#cutoff,
      kept,
    });
  }

  /**
   * Returns a batch of free pages to the file system. The result is false once none are left. A
   * file created before schema version 4 cannot shrink, and only reuses its free pages.
   */
  #shrink(): boolean {
    const freePages = (): number =>
      Number(this.#database.prepare('PRAGMA freelist_count').get()!['freelist_count']);
    const before = freePages();
    this.#database.exec(`PRAGMA incremental_vacuum(${VACUUM_PAGES})`);
    return before - freePages() >= VACUUM_PAGES;
  }

  #pruneJournal({ id, first_at: since, live }: BlockMetadata): number {
    this.#openKeys ??= openKeys(this.#database, this.#owner);
    const { kept, removed } = keptRows(
      readJournalBlock(this.#database, id),
      since,
      this.#cutoff,
      this.#openKeys,
    );
    if (kept.length === 0) {
      this.#database.prepare('DELETE FROM archive WHERE id = ?').run(id);
    } else if (removed > 0) {
      return this.#replace(id, Math.min(live, kept.length), packJournalBlock(kept));
    }
    return 0;
  }

  /**
   * Rewrites a ledger block, whose rows each contain consecutive entries. Adjacent pruned rows are
   * joined into one row of hashes.
   */
  #pruneLedger({ id, live: liveBefore }: BlockMetadata): number {
    const rows: SegmentRow[] = [];
    let prunedRun: SegmentRow[] = [];
    const endRun = (): void => {
      if (prunedRun.length > 0) rows.push(prunedRow(prunedRun));
      prunedRun = [];
    };
    for (const row of readSegments(this.#database, id).flatMap((unsplitRow) =>
      this.#split(unsplitRow),
    )) {
      const isPruned =
        row.collapsed !== true && (row.pruned === true || this.#ranges.has(row.first));
      const last = prunedRun.at(-1);
      if (!isPruned || (last !== undefined && last.first + last.count !== row.first)) endRun();
      (isPruned ? prunedRun : rows).push(row);
    }
    endRun();
    const live = rows.reduce((sum, row) => sum + (row.pruned ? 0 : row.count), 0);
    return live === liveBefore ? 0 : this.#replace(id, live, packSegments(rows));
  }

  /** Splits a row into rows that are each entirely inside or entirely outside the pruned ranges. */
  #split(row: SegmentRow): readonly SegmentRow[] {
    if (row.pruned || this.#ranges.firstOutside(row.first) >= row.first + row.count) return [row];
    const entries = [...segmentEntries(row, this.#owner)];
    const starts = entries.flatMap(({ index }, i) =>
      i === 0 || this.#ranges.has(index) !== this.#ranges.has(index - 1) ? [i] : [],
    );
    return starts.length === 1
      ? [row]
      : starts.map((start, i) => toSegmentRow(entries.slice(start, starts[i + 1])));
  }

  #replace(id: number, live: number, { data, bytes }: PackedBlock): number {
    this.#database
      .prepare('UPDATE archive SET live = ?, bytes = ?, data = ? WHERE id = ?')
      .run(live, bytes, encryptForStore(this.#database, data), id);
    return data.length;
  }
}
