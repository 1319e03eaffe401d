/**
 * Notices that the database was restored since a node's memory replica last synced. The replica
 * would otherwise upload the memories from after the backup again, without the messages and the
 * state that they came from. The database has every acknowledged memory, so the replica can be
 * deleted and fetched again.
 */
import { existsSync, readFileSync } from 'node:fs';
import type { RowsHead } from '../../../../core/contracts/memory-rows.ts';
import { writeAtomicSync } from '../../../../runtime/embedded/atomic-file.ts';
import type { Database } from '../../../../runtime/postgres/index.ts';

/**
 * A table that is restored from a dump gets a new oid. A standby and a recovered archive keep it,
 * but may have an older version.
 */
const POSITION = `
  SELECT id, version, tableoid::text || '/' || (SELECT oid FROM pg_database WHERE datname = current_database()) AS copy
  FROM skein.memory_head WHERE fleet = $1`;

interface Position extends RowsHead {
  readonly copy: string;
}

/** The driver returns a `bigint` column as a string. */
type PositionRow = Record<keyof Position, string>;

/**
 * Calls `discard` if the database was restored, and returns the function that records each newer
 * head in the file at `path`.
 */
export async function trackReplicaPosition(
  database: Database,
  fleet: string,
  path: string,
  discard: () => Promise<void>,
): Promise<(head: RowsHead) => void> {
  const { id, version, copy } = (await database.query<PositionRow>(POSITION, [fleet]))[0]!;
  const saved = readPosition(path);
  if (saved?.id === id && (saved.copy !== copy || saved.version > Number(version))) await discard();
  let recorded = -1;
  const record = (head: RowsHead): void => {
    if (head.version <= recorded) return;
    writeAtomicSync(path, JSON.stringify({ ...head, copy }), { mode: 0o600, flush: recorded < 0 });
    recorded = head.version;
  };
  record({ id, version: Number(version) });
  return (head) => {
    try {
      record(head);
    } catch {
      // A full disk must not stop a sync. The next one records the position.
    }
  };
}

function readPosition(path: string): Position | null {
  const text = existsSync(path) ? readFileSync(path, 'utf8') : '';
  // A power cut may have emptied the file.
  return text.endsWith('}') ? (JSON.parse(text) as Position) : null;
}
