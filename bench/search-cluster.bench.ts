/** The benchmark `search` on one node and one partition in PostgreSQL, which must be installed. */
import { chmodSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { Database } from '../src/runtime/postgres/index.ts';
import type { Measurement } from '../tools/bench/measurement.ts';
import { startPostgres } from './peers/servers.ts';
import { measureSearch } from './search/measure.ts';

export default async function searchClusterBench(): Promise<readonly Measurement[]> {
  const top = mkdtempSync(join(process.env.BENCH_DIRECTORY ?? '/var/tmp', 'skein-search-'));
  chmodSync(top, 0o755); // PostgreSQL may run as another user
  mkdirSync(join(top, 'data'));
  const postgres = await startPostgres(join(top, 'data'));
  const store = `postgres://postgres@127.0.0.1:${postgres.ports[0]}/postgres`;
  const database = await Database.open({ url: store });
  const whileLocked = (work: () => Promise<number>): Promise<number> =>
    database.transaction(async (transaction) => {
      await transaction.query('SET LOCAL idle_in_transaction_session_timeout = 0; LOCK skein.search_head IN SHARE MODE');
      return work();
    });
  try {
    return await measureSearch({ open: { home: join(top, 'home'), store, partitions: 1 }, whileLocked });
  } finally {
    await database.close();
    await postgres.stop();
    rmSync(top, { recursive: true, force: true });
  }
}
