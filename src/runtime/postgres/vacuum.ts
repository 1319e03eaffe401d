/**
 * Vacuums the table of records while it is small and busy. A message writes about a dozen
 * short-lived row versions, and autovacuum comes at most once a minute, by when they would fill
 * most of the table and its index. A large table is left to autovacuum.
 */
import { StoreError } from '../../core/ports/index.ts';
import type { Queryable } from './database.ts';

const CHANGES_MIN = 2000;
const TABLE_BYTES_MAX = 256 * 2 ** 20;
/**
 * The pause after a vacuum, as a multiple of its duration. It also limits the cost while an old
 * snapshot keeps rows alive.
 */
const PAUSE_FACTOR = 20;
const MAY_VACUUM = `SELECT 1 FROM pg_class WHERE oid = 'skein.record'::regclass
  AND pg_has_role(relowner, 'USAGE') AND pg_total_relation_size(oid) < ${TABLE_BYTES_MAX}`;

const byDatabase = new WeakMap<Queryable, { changes: number; notBefore: number }>();

/**
 * Counts changed records, and vacuums if that is due. Never rejects: after a failure, autovacuum
 * does the work.
 */
export async function vacuumRecords(database: Queryable, changes: number): Promise<void> {
  let state = byDatabase.get(database);
  if (state === undefined) byDatabase.set(database, (state = { changes: 0, notBefore: 0 }));
  state.changes += changes;
  const start = performance.now();
  if (state.changes < CHANGES_MIN || start < state.notBefore) return;
  state.changes = 0;
  state.notBefore = Infinity;
  try {
    // Truncating the table would take a lock that blocks commits.
    if ((await database.query(MAY_VACUUM)).length > 0) {
      await database.query('VACUUM (SKIP_LOCKED, TRUNCATE false) skein.record');
    }
  } catch (error) {
    // Only an outage passes. Behind a pooler that needs a transaction for every statement, VACUUM
    // always fails.
    if (!(error instanceof StoreError && error.code === 'busy')) return;
  }
  state.notBefore = performance.now() + (performance.now() - start) * PAUSE_FACTOR;
}
