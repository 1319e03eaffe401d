/** Decides what a pruning removes, from one snapshot of a store, and changes nothing. */
import type { DatabaseSync } from 'node:sqlite';
import type { PrunePlan } from '../../../core/ports/history.ts';
import { LEDGER_HASH_BYTES, LEDGER_KINDS } from '../../../core/protocol/ledger.ts';
import { StoreError } from '../../../core/ports/store.ts';
import { type HostRow, layoutOf } from './database.ts';
import { JOURNAL_BYTES_MAX } from './history-archive.ts';
import { bufferOf, hasArchive } from './history-blocks.ts';
import { addEntryKeys } from './history-index.ts';
import { type JournalRow, readJournalBlock, recentRows, START } from './journal-rows.ts';
import { wrongBytes } from './ledger-check.ts';
import { keptRows, openKeys, timeOf } from './prune-record.ts';
import { withSnapshot } from './reading.ts';
import { entriesOf, Segments, type StoredEntry } from './segment.ts';

/** So that a record fits one request to a live host. The shortest ranges wait for the next pruning. */
const RANGES_MAX = 2000;

/** Throws `StoreError`. */
export function planPrune(path: string, before: number): PrunePlan {
  return withSnapshot(path, (database) => {
    const owner = database.prepare('SELECT * FROM host').get() as unknown as HostRow | undefined;
    if (owner === undefined || layoutOf(database, path) < 2)
      throw new StoreError('failed', `${path} must be opened by its host once before it can be pruned`);
    const open = openKeys(database, owner);
    const { ranges, bytes, ...kept } = planLedger(database, owner, before, open);
    const journal = planJournal(database, before, open);
    return {
      ...recordOf(before, ranges),
      commits: journal.commits,
      ...kept,
      bytes: Math.round(bytes + journal.bytes),
    };
  });
}

/** `ranges` are the entries that may be pruned. */
export function recordOf(
  before: number,
  ranges: readonly { readonly from: number; readonly to: number }[],
): Pick<PrunePlan, 'record' | 'entries'> {
  const pruned = ranges
    .toSorted((a, b) => b.to - b.from - (a.to - a.from))
    .slice(0, RANGES_MAX)
    .toSorted((a, b) => a.from - b.from);
  return {
    record: { before, pruned: pruned.map(({ from, to }) => [from, to]) },
    entries: pruned.reduce((sum, { from, to }) => sum + to - from, 0),
  };
}

function planLedger(
  database: DatabaseSync,
  owner: HostRow,
  before: number,
  open: ReadonlySet<string>,
): Pick<PrunePlan, 'keptOpen' | 'keptDamaged' | 'bytes'> & { readonly ranges: readonly { from: number; to: number }[] } {
  const plan = { ranges: [] as { from: number; to: number }[], keptOpen: 0, keptDamaged: 0, bytes: 0 };
  const stored = hasArchive(database) ? database.prepare(LEDGER_SIZE).get()! : null;
  const archived = Number(stored?.['entries'] ?? 0);
  const blockBytesEach = Number(stored?.['bytes'] ?? 0) / Math.max(1, Number(stored?.['live']) || 0);
  for (const row of new Segments(database, owner).rows(0)) {
    if (row.pruned) continue;
    const entries = [...entriesOf(row, owner)];
    // Pruning a changed entry would destroy the evidence, and the ledger would verify again.
    const isDamaged = entries.some((entry) => wrongBytes(entry) !== null);
    for (const entry of entries) {
      const { index, header, body } = entry;
      if (!isDamaged && Number(bufferOf(header).readBigUInt64BE(16)) >= before) return plan;
      if (isDamaged) plan.keptDamaged += 1;
      else if (isNeededToVerify(entry)) continue;
      else if (isOpen(entry, open)) plan.keptOpen += 1;
      else {
        const last = plan.ranges.at(-1);
        if (last?.to === index) last.to += 1;
        else plan.ranges.push({ from: index, to: index + 1 });
        plan.bytes += index < archived ? blockBytesEach : header.length + body!.length + 2 * LEDGER_HASH_BYTES;
      }
    }
  }
  return plan;
}

const LEDGER_SIZE = `SELECT max(first + count) AS entries, sum(live) AS live, sum(length(data) - count * ${LEDGER_HASH_BYTES}) AS bytes FROM archive WHERE kind = 0`;

/** The history of the keys, and every erasure or pruning with the entries whose bodies are gone. */
export function isNeededToVerify({ header, body }: StoredEntry): boolean {
  return body === null || header[1] === LEDGER_KINDS.membership || header[1] === LEDGER_KINDS.erasure;
}

export function isOpen({ header, body }: StoredEntry, open: ReadonlySet<string>): boolean {
  if (open.size === 0) return false;
  const keys = new Set<string>();
  addEntryKeys(header, body, keys);
  return [...keys].some((key) => open.has(key));
}

function planJournal(database: DatabaseSync, before: number, open: ReadonlySet<string>): Pick<PrunePlan, 'commits' | 'bytes'> {
  const plan = { commits: 0, bytes: 0 };
  const count = (rows: readonly JournalRow[], since: number, ratio: number): void => {
    const { removed, removedBytes } = keptRows(rows, since, before, open);
    plan.commits += removed;
    plan.bytes += removedBytes * ratio;
  };
  const sql = 'SELECT id, first_at AS since, length(data) * 1.0 / bytes AS ratio FROM archive WHERE kind > 0 AND first_at < ?';
  for (const { id, since, ratio } of hasArchive(database) ? database.prepare(sql).all(before) : [])
    count(readJournalBlock(database, Number(id)), Number(since), Number(ratio));
  // Rows that are not in a block yet are counted in the groups that they will form.
  let rows: JournalRow[] = [];
  let bytes = 0;
  const flush = (): void => {
    count(rows, rows.map(timeOf).find((time) => time !== undefined) ?? before, 1);
    [rows, bytes] = [[], 0];
  };
  for (const row of recentRows(database, START)) {
    rows.push(row);
    bytes += row.inputs.length + row.writes.length;
    if (bytes >= JOURNAL_BYTES_MAX) flush();
  }
  flush();
  return plan;
}
