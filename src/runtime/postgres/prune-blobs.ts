/**
 * Garbage-collects a fleet's blobs by mark and sweep. A blob is deleted if it is old enough and
 * nothing in any partition refers to it: no record, journaled input, ledger entry or other
 * surviving blob.
 */
import { hash } from 'node:crypto';
import type { PruneRecord } from '../../core/ports/history.ts';
import { asBuffer } from '../embedded/crypto/stream-key.ts';
import { unpackWrites } from '../embedded/store/packing.ts';
import { blobNamesIn, type SweptBlobs } from '../embedded/store/pruning/prune-blobs.ts';
import { keptRows, Ranges, journalRowTime } from '../embedded/store/pruning/prune-record.ts';
import { LIVE_BLOB_AGE_MS_MIN } from '../embedded/store/pruning/retention.ts';
import type { Database, Queryable } from './database.ts';
import {
  type CipherSource,
  decrypted,
  inSnapshot,
  journalIn,
  readableHeads,
  streamRows,
  type StoredHost,
  WHOLE_LOG,
} from './history-rows.ts';
import { wholeValueSql } from './large-value-tables.ts';
import { openKeys } from './prune.ts';

const STATEMENT_ROWS = 200;
/**
 * An SQL condition for blobs that are old enough to delete. `used_at` is when a blob was last
 * stored.
 * - A blob that an erasure removes (one of `$3`) qualifies if it was not stored again since the
 *   erasure, `$4` ms ago.
 * - Any other blob must be older than both the time `$2` and the minimum age. That age protects a
 *   new blob that no record refers to yet.
 */
const IS_OLD = `used_at < CASE WHEN sha256 = ANY($3) THEN now() - $4 * interval '1 millisecond'
  ELSE least(to_timestamp($2::float8 / 1000), now() - interval '${LIVE_BLOB_AGE_MS_MIN} milliseconds') END`;

export interface FleetSweep {
  readonly fleet: string;
  /** Blobs stored after this time, or within the last hour, are kept. */
  readonly before: number;
  /**
   * The hashes of blobs that an erasure removes. They may be deleted even if they are newer than
   * `before`, unless they were stored again after the time `since`.
   */
  readonly erased?: { readonly names: readonly string[]; readonly since: number };
  /** Provides the decryption keys, which are needed to find references in encrypted data. */
  readonly keys: CipherSource | null;
  /**
   * Makes this a dry run, which deletes nothing. It holds the planned pruning of each host, by host
   * id. The sweep counts what it would delete if those prunings had been applied.
   */
  readonly assume?: ReadonlyMap<number, PruneRecord> | undefined;
  readonly signal?: AbortSignal;
}

export async function sweepBlobs(database: Database, sweep: FleetSweep): Promise<SweptBlobs> {
  const unused = await inSnapshot(database, (snapshot) => unusedBlobs(snapshot, sweep));
  const swept = { blobs: 0, bytes: 0 };
  const chosen = `FROM skein.blob WHERE owner = $1 AND ${IS_OLD} AND sha256 = ANY($5)`;
  const size = 'octet_length(content) AS bytes';
  const statement =
    sweep.assume === undefined ? `DELETE ${chosen} RETURNING ${size}` : `SELECT ${size} ${chosen}`;
  for (let at = 0; at < unused.length; at += STATEMENT_ROWS) {
    const rows = await database.query<{ bytes: number }>(statement, [
      ...ageValues(sweep),
      unused.slice(at, at + STATEMENT_ROWS),
    ]);
    swept.blobs += rows.length;
    for (const { bytes } of rows) swept.bytes += bytes;
  }
  return swept;
}

/**
 * Returns the SQL parameters `$1` (the fleet) to `$4` for `IS_OLD`. An erasure's time is passed as
 * an age, because the database's clock may differ.
 */
function ageValues({ fleet, before, erased }: FleetSweep): unknown[] {
  return [fleet, before, erased?.names ?? [], Date.now() - (erased?.since ?? 0)];
}

/**
 * Returns the hashes of the blobs to delete. Old blobs start in `unused`, and the others in `kept`.
 * Each reference that is found moves a blob to `kept`. The contents of all kept blobs are then
 * searched for further references.
 */
async function unusedBlobs(snapshot: Queryable, sweep: FleetSweep): Promise<readonly string[]> {
  const { fleet, keys, assume, signal } = sweep;
  const unused = new Set<string>();
  const kept: string[] = [];
  const all = `SELECT sha256, ${IS_OLD} AS "isOld" FROM skein.blob WHERE owner = $1`;
  for await (const { sha256, isOld } of streamRows<{ sha256: string; isOld: boolean }>(
    snapshot,
    all,
    ageValues(sweep),
  )) {
    if (isOld) unused.add(sha256);
    else kept.push(sha256);
  }
  const mark = (text: string): void => {
    signal?.throwIfAborted();
    for (const name of blobNamesIn(text)) if (unused.delete(name)) kept.push(name);
  };
  const hosts = unused.size === 0 ? [] : await readableHeads(snapshot, fleet, keys);
  for (const host of hosts) {
    for await (const text of referencingTexts(snapshot, host, assume?.get(host.id))) {
      mark(text);
      if (unused.size === 0) return [];
    }
  }
  for (const name of kept) {
    if (unused.size === 0) break;
    const query = 'SELECT content FROM skein.blob WHERE owner = $1 AND sha256 = $2';
    for (const { content } of await snapshot.query<{ content: Buffer }>(query, [fleet, name])) {
      // A blob is named by the hash of its plaintext, so a mismatch means that it is encrypted.
      const plain =
        hash('sha256', content) === name
          ? content
          : ((await hosts[0]?.cipher?.decryptBytes(content)) ?? content);
      mark(plain.toString('latin1'));
    }
  }
  return [...unused];
}

/**
 * Yields every text of a host that may refer to a blob: records, journal rows and ledger bodies. In
 * a dry run, it skips what the pruning `assume` would remove.
 */
async function* referencingTexts(
  snapshot: Queryable,
  host: StoredHost,
  assume: PruneRecord | undefined,
): AsyncGenerator<string> {
  const { cipher } = host;
  const records = `SELECT key, ${wholeValueSql('r')} AS value FROM skein.record r WHERE host = $1`;
  for await (const { key, value } of streamRows<{ key: Buffer; value: string }>(snapshot, records, [
    host.id,
  ])) {
    yield* [cipher?.decrypt(value) ?? value, key.toString()];
  }
  // The keys of unfinished work, whose journal rows a pruning keeps.
  const open = assume === undefined ? new Set<string>() : await openKeys(snapshot, host);
  let time = 0;
  for await (const row of journalIn(snapshot, host, WHOLE_LOG)) {
    // Skips a row that the planned pruning would remove. A row without a time takes that of the
    // previous row.
    if (
      assume !== undefined &&
      keptRows([row], (time = journalRowTime(row) ?? time), assume.before, open).removed > 0
    ) {
      continue;
    }
    yield* [row.inputs, row.writes].map((bytes) => asBuffer(bytes).toString('latin1'));
    if (cipher != null) {
      for (const { value } of unpackWrites(row.writes)) yield cipher.decrypt(value ?? '');
    }
  }
  const pruned = new Ranges(assume?.pruned ?? []);
  const bodies = 'SELECT index, body FROM skein.ledger_entry WHERE host = $1 AND body IS NOT NULL';
  for await (const { index, body } of streamRows<{ index: string; body: Buffer }>(
    snapshot,
    bodies,
    [host.id],
  )) {
    if (!pruned.has(Number(index))) yield asBuffer(decrypted(host, body)).toString('latin1');
  }
}
