/**
 * Expires the idempotency keys under which a cluster's memories were learned. `memory-tables.ts`
 * describes these *claims*.
 */
import { type Database, migrate } from '../../../../runtime/postgres/index.ts';

/** As long as any other idempotency key is kept. */
const AGE_MS_MIN = 24 * 3_600_000;
const BATCH = 10_000;
// The column is added when a retention first needs it. Existing claims count as new.
const MIGRATIONS = [
  'ALTER TABLE skein.memory_claim ADD COLUMN at timestamptz NOT NULL DEFAULT now()',
];
// The newest claim of each log stays, because `skein verify` finds by it that the end of that log
// was deleted. A memory's id is the 16 characters that name its log, a dot, and its position in
// base 36.
const EXPIRE = `DELETE FROM skein.memory_claim WHERE fleet = $1 AND key IN (
  SELECT key FROM (
    SELECT key, at, row_number() OVER (PARTITION BY left(memory, 16) ORDER BY length(memory) DESC, memory COLLATE "C" DESC) AS place
    FROM skein.memory_claim WHERE fleet = $1
  ) AS claim WHERE place > 1 AND extract(epoch FROM now() - at) * 1000 > $2 LIMIT ${BATCH}
) RETURNING 1`;

export async function expireClaims(
  database: Database,
  fleet: string,
  maxAgeMs: number,
): Promise<void> {
  const tables = await database.query(
    "SELECT 1 FROM pg_tables WHERE schemaname = 'skein' AND tablename = 'memory_claim'",
  );
  if (tables.length === 0) return;
  await migrate(database, 'memory-claims', MIGRATIONS);
  for (let deleted = BATCH; deleted === BATCH;) {
    deleted = (await database.query(EXPIRE, [fleet, Math.max(AGE_MS_MIN, maxAgeMs)])).length;
  }
}
