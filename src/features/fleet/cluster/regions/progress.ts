/**
 * Copies the progress of partitions that are stored in a region's own database to the fleet's main
 * database. A partition's progress has two parts. The number of its last commit reveals whether the
 * region's database was later rolled back. Its budget accounts, which record what it has spent, let
 * the nodes of all regions enforce fleet-wide budgets.
 */
import { StoreError } from '../../../../core/ports/index.ts';
import { FLEET_REALM, OF_FLEET } from '../../../../runtime/postgres/history-rows.ts';
import type { Queryable } from '../../../../runtime/postgres/index.ts';
import { BUDGET_TABLE } from '../../engine/core/limits/budgets.ts';
import { FLOW_ACTOR } from '../../engine/core/plan.ts';

const SELECT_PROGRESS = `
  SELECT name, incarnation, commit_sequence AS sequence, (
    SELECT coalesce(jsonb_object_agg(convert_from(key, 'UTF8'), value), '{}') FROM skein.record r
    WHERE r.host = h.id AND room = '${FLOW_ACTOR}' AND "table" = '${BUDGET_TABLE}'
  ) AS accounts FROM skein.host h WHERE ${OF_FLEET}`;

// Keeps only the newest values. Every node of the region copies, so an older reading may arrive
// later.
const UPSERT_PROGRESS = `
  INSERT INTO skein.cluster_progress AS p
  SELECT $1, * FROM jsonb_to_recordset($2) AS given (name text, incarnation bigint, sequence bigint, accounts jsonb) ORDER BY name
  ON CONFLICT (fleet, name) DO UPDATE SET incarnation = excluded.incarnation, sequence = excluded.sequence, accounts = excluded.accounts
  WHERE (excluded.incarnation, excluded.sequence) > (p.incarnation, p.sequence)`;

/**
 * Returns a function that copies the progress of a region to the main database, if it has changed.
 */
export function progressCopier(
  regional: Queryable,
  main: Queryable,
  fleet: string,
): () => Promise<void> {
  let copied = '[]';
  return async () => {
    const rows = JSON.stringify(
      await regional.query(`${SELECT_PROGRESS} ORDER BY name`, [FLEET_REALM, fleet]),
    );
    if (rows !== copied) await main.query(UPSERT_PROGRESS, [fleet, rows]);
    copied = rows;
  };
}

/**
 * Returns, for the partitions of all regions, the stored (possibly encrypted) text of each budget
 * account, by agent.
 */
export function readStoredAccounts(
  main: Queryable,
  fleet: string,
): Promise<{ readonly name: string; readonly accounts: Readonly<Record<string, string>> }[]> {
  const copies = 'SELECT name, accounts FROM skein.cluster_progress WHERE fleet = $2';
  return main.query(`SELECT name, accounts FROM (${SELECT_PROGRESS}) own UNION ALL ${copies}`, [
    FLEET_REALM,
    fleet,
  ]);
}

/**
 * Throws if the region's database is behind the progress that was copied to the main database, and
 * so has lost commits of the partition `name`. `server` is the regional database's address, for the
 * error. Call it with the partition's row locked.
 */
export async function checkProgress(
  regional: Queryable,
  server: string,
  main: Queryable,
  fleet: string,
  name: string,
): Promise<void> {
  const [row] = await regional.query<{ incarnation: string; sequence: string }>(
    `${SELECT_PROGRESS} AND name = $3`,
    [FLEET_REALM, fleet, name],
  );
  const later =
    'SELECT 1 FROM skein.cluster_progress WHERE fleet = $1 AND name = $2 AND (incarnation, sequence) > ($3, $4)';
  if ((await main.query(later, [fleet, name, row!.incarnation, row!.sequence])).length > 0) {
    throw new StoreError(
      'failed',
      `PostgreSQL at ${server} lacks commits of the partition ${name} that were acknowledged: it was restored, or an asynchronous standby was promoted; recover it to a later time`,
    );
  }
}
