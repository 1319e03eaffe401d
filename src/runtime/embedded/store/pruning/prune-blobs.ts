/**
 * Garbage-collects the blobs beside a store: those that no record, journaled input, ledger entry or
 * surviving blob refers to. It is conservative, and treats a blob's SHA-256 anywhere in their text
 * as a reference.
 */
import { existsSync, readdirSync, readFileSync, renameSync, rmSync, statSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { DatabaseSync } from 'node:sqlite';
import type { PruneRecord } from '../../../../core/ports/history.ts';
import { blobPath } from '../../blobs.ts';
import type { HostRow } from '../database.ts';
import { asBuffer } from '../history/history-blocks.ts';
import { journalRows } from '../history/journal-rows.ts';
import { keptRows, openKeys, Ranges, journalRowTime } from './prune-record.ts';
import { withSnapshot } from '../reading.ts';
import { isSealed } from '../sealed-store.ts';
import { storedEntries } from '../ledger/segment.ts';

/** Matches the temporary files that `writeAtomic` leaves if its process is killed. */
const TEMPORARY_FILE = /[0-9a-f]{62}\.[0-9a-f-]{36}$/;
// Suffix of a blob about to be deleted; backups skip names ending in `.new`.
const DELETING_SUFFIX = '.pruned.new';

export interface BlobSweep {
  /** Path of the store. */
  readonly path: string;
  /** Blobs written or rewritten at or after this time are kept. */
  readonly before: number;
  /**
   * Blobs that belong to erased data, by hash (`names`). If nothing refers to one, it is removed
   * even if it is newer than `before`. The exception is a blob that was stored again after the time
   * `since`.
   */
  readonly erased?: { readonly names: readonly string[]; readonly since: number };
  /**
   * Set for a dry run, to the pruning that is being planned. Nothing is removed, and the sweep
   * ignores the history that this pruning would remove.
   */
  readonly assume: PruneRecord | null;
}

export interface SweptBlobs {
  readonly blobs: number;
  readonly bytes: number;
}

/**
 * Deletes unreferenced blobs by mark and sweep. All old blobs start as candidates. A candidate is
 * kept if the store mentions it, or if another kept blob does. Returns the number and total size of
 * the deleted blobs.
 */
export function sweepBlobs({ path, before, assume, erased }: BlobSweep): SweptBlobs {
  const directory = join(dirname(path), 'blobs');
  const swept = { blobs: 0, bytes: 0 };
  if (!existsSync(directory)) return swept;
  const files = readdirSync(directory, { recursive: true, encoding: 'utf8' });
  const all = listBlobs(directory, files, assume === null);
  const erasedNames = new Set(erased?.names);
  const isOld = (name: string, file: string): boolean =>
    (statSync(file, { throwIfNoEntry: false })?.mtimeMs ?? Infinity) <
    (erasedNames.has(name) ? Math.max(erased!.since, before) : before);
  for (const draft of assume === null ? files.filter((file) => TEMPORARY_FILE.test(file)) : []) {
    if (isOld(draft, join(directory, draft))) rmSync(join(directory, draft), { force: true });
  }
  const unused = new Set(all.filter((name) => isOld(name, blobPath(directory, name))));
  const kept = all.filter((name) => !unused.has(name));
  const keepMentionedBlobs = (text: string): void => {
    for (const name of blobNamesIn(text)) if (unused.delete(name)) kept.push(name);
  };
  if (unused.size > 0) {
    withSnapshot(path, (database) => {
      for (const text of referencingTexts(database, path, assume)) {
        // References in encrypted values are unreadable, so keep everything.
        if (isSealed(text)) unused.clear();
        else keepMentionedBlobs(text);
        if (unused.size === 0) break;
      }
    });
  }
  for (const name of kept) {
    if (unused.size > 0) keepMentionedBlobs(readFileSync(blobPath(directory, name), 'latin1'));
  }
  for (const name of unused) {
    const file = blobPath(directory, name);
    if (!isOld(name, file)) continue;
    const { size } = statSync(file);
    if (assume === null) {
      // A running host may be storing the same bytes right now, so rename the file and then check
      // its time again. If the host touched the file before the rename, the check sees that. If it
      // comes later, it finds the file missing and writes a new one.
      renameSync(file, file + DELETING_SUFFIX);
      if (!isOld(name, file + DELETING_SUFFIX)) {
        renameSync(file + DELETING_SUFFIX, file);
        continue;
      }
      rmSync(file + DELETING_SUFFIX);
    }
    swept.blobs += 1;
    swept.bytes += size;
  }
  return swept;
}

/**
 * Returns every possible blob hash in a text. It takes both ends of a longer run of hex digits,
 * because in the journal's binary form a hash may directly follow a record key that ends in hex
 * digits.
 */
export function blobNamesIn(text: string): readonly string[] {
  return (text.match(/[0-9a-f]{64,}/g) ?? []).flatMap((run) => [run.slice(0, 64), run.slice(-64)]);
}

/**
 * Lists the blob hashes. If `repair` is set, it also restores files that an interrupted sweep had
 * renamed.
 */
function listBlobs(
  directory: string,
  files: readonly string[],
  repair: boolean,
): readonly string[] {
  const names = new Set<string>();
  for (const file of files) {
    const [, head, tail, deletingSuffix] =
      /^([0-9a-f]{2})\/([0-9a-f]{62})(\.pruned\.new)?$/.exec(file) ?? [];
    if (head === undefined || (deletingSuffix !== undefined && !repair)) continue;
    if (deletingSuffix !== undefined) {
      renameSync(join(directory, file), blobPath(directory, head + tail));
    }
    names.add(head + tail);
  }
  return [...names];
}

/**
 * Yields the text of all records, journal rows and ledger bodies. If `assume` is set, it skips what
 * that pruning would remove, which never includes the history of unfinished work (`openKeys`).
 */
function* referencingTexts(
  database: DatabaseSync,
  path: string,
  assume: PruneRecord | null,
): Generator<string> {
  for (const { key, value } of database.prepare('SELECT key, value FROM record').iterate()) {
    yield* [String(value), String(key)];
  }
  const unfinishedKeys =
    assume === null
      ? new Set<string>()
      : openKeys(database, database.prepare('SELECT * FROM host').get() as unknown as HostRow);
  let time = 0;
  for (const row of journalRows(database)) {
    if (assume !== null) {
      time = journalRowTime(row) ?? time;
      if (keptRows([row], time, assume.before, unfinishedKeys).removed > 0) continue;
    }
    yield* [row.inputs, row.writes].map((bytes) => asBuffer(bytes).toString('latin1'));
  }
  const pruned = new Ranges(assume?.pruned ?? []);
  for (const { index, body } of storedEntries(database)) {
    if (body !== null && !pruned.has(index)) yield asBuffer(body).toString('latin1');
  }
}
