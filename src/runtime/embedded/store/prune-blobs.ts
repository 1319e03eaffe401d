/**
 * Removes the blobs beside a store that nothing refers to: no record, no journaled input, no ledger entry and no blob that is kept.
 * A reference is a blob's SHA-256 anywhere in their text, so a doubt keeps the blob.
 */
import { existsSync, readdirSync, readFileSync, renameSync, rmSync, statSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { DatabaseSync } from 'node:sqlite';
import type { PruneRecord } from '../../../core/ports/history.ts';
import { blobPath } from '../blobs.ts';
import { type HostRow, layoutOf } from './database.ts';
import { bufferOf } from './history-blocks.ts';
import { journalRows } from './journal-rows.ts';
import { keptRows, openKeys, Ranges, timeOf } from './prune-record.ts';
import { withSnapshot } from './reading.ts';
import { isSealed } from './sealed-store.ts';
import { storedEntries } from './segment.ts';

/** What `writeAtomic` leaves if its process is killed. */
const DRAFT = /[0-9a-f]{62}\.[0-9a-f-]{36}$/;
const ASIDE = '.pruned.new'; // a backup skips names that end in `.new`

export interface BlobSweep {
  /** The store. */
  readonly path: string;
  /** Blobs that were written or written again since then stay. */
  readonly before: number;
  /** These go even if they are newer, unless they were stored again since `erased.since`. */
  readonly erased?: { readonly names: readonly string[]; readonly since: number };
  /** For a dry run: nothing is removed, and this pruning is taken as done. */
  readonly assume: PruneRecord | null;
}

export interface SweptBlobs {
  readonly blobs: number;
  readonly bytes: number;
}

export function sweepBlobs({ path, before, assume, erased }: BlobSweep): SweptBlobs {
  const directory = join(dirname(path), 'blobs');
  const swept = { blobs: 0, bytes: 0 };
  if (!existsSync(directory)) return swept;
  const files = readdirSync(directory, { recursive: true, encoding: 'utf8' });
  const all = listBlobs(directory, files, assume === null);
  const chosen = new Set(erased?.names);
  const isOld = (name: string, file: string): boolean =>
    (statSync(file, { throwIfNoEntry: false })?.mtimeMs ?? Infinity) <
    (chosen.has(name) ? Math.max(erased!.since, before) : before);
  for (const draft of assume === null ? files.filter((file) => DRAFT.test(file)) : [])
    if (isOld(draft, join(directory, draft))) rmSync(join(directory, draft), { force: true });
  const unused = new Set(all.filter((name) => isOld(name, blobPath(directory, name))));
  const kept = all.filter((name) => !unused.has(name));
  const mark = (text: string): void => {
    for (const name of blobNamesIn(text)) if (unused.delete(name)) kept.push(name);
  };
  if (unused.size > 0)
    withSnapshot(path, (database) => {
      for (const text of textsOf(database, path, assume)) {
        if (isSealed(text)) unused.clear(); // references cannot be read without the key
        else mark(text);
        if (unused.size === 0) break;
      }
    });
  for (const name of kept) if (unused.size > 0) mark(readFileSync(blobPath(directory, name), 'latin1'));
  for (const name of unused) {
    const file = blobPath(directory, name);
    if (!isOld(name, file)) continue;
    const { size } = statSync(file);
    if (assume === null) {
      // A host that stores the same bytes again either refreshed the time before the rename, or finds no file and writes one.
      renameSync(file, file + ASIDE);
      if (!isOld(name, file + ASIDE)) {
        renameSync(file + ASIDE, file);
        continue;
      }
      rmSync(file + ASIDE);
    }
    swept.blobs += 1;
    swept.bytes += size;
  }
  return swept;
}

/** Whatever in a text may name a blob. In packed writes a hash may directly follow a key that ends in hexadecimal digits. */
export function blobNamesIn(text: string): readonly string[] {
  return (text.match(/[0-9a-f]{64,}/g) ?? []).flatMap((run) => [run.slice(0, 64), run.slice(-64)]);
}

/** `repair` puts back what a killed sweep had moved aside. */
function listBlobs(directory: string, files: readonly string[], repair: boolean): readonly string[] {
  const names = new Set<string>();
  for (const file of files) {
    const [, head, tail, aside] = /^([0-9a-f]{2})\/([0-9a-f]{62})(\.pruned\.new)?$/.exec(file) ?? [];
    if (head === undefined || (aside !== undefined && !repair)) continue;
    if (aside !== undefined) renameSync(join(directory, file), blobPath(directory, head + tail));
    names.add(head + tail);
  }
  return [...names];
}

function* textsOf(database: DatabaseSync, path: string, assume: PruneRecord | null): Generator<string> {
  for (const { key, value } of database.prepare('SELECT key, value FROM record').iterate()) yield* [String(value), String(key)];
  const open =
    assume === null ? new Set<string>() : openKeys(database, database.prepare('SELECT * FROM host').get() as unknown as HostRow);
  let time = 0;
  for (const row of journalRows(database)) {
    if (assume !== null) {
      time = timeOf(row) ?? time;
      if (keptRows([row], time, assume.before, open).removed > 0) continue;
    }
    yield* [row.inputs, row.writes].map((bytes) => bufferOf(bytes).toString('latin1'));
  }
  const pruned = new Ranges(assume?.pruned ?? []);
  for (const { index, body } of storedEntries(database, layoutOf(database, path)))
    if (body !== null && !pruned.has(index)) yield bufferOf(body).toString('latin1');
}
