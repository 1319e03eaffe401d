/** The benchmark `search` on one node and one partition in PostgreSQL, which must be installed. */
import { join } from 'node:path';
import { Database } from '../src/runtime/postgres/index.ts';
import type { Measurement } from '../tools/bench/measurement.ts';
import { withPostgres } from './peers/servers.ts';
import { measureSearch } from './search/measure.ts';

export default function searchClusterBench(): Promise<readonly Measurement[]> {
  return withPostgres(async (store, directory) => {
    const database = await Database.open({ url: store });
    const whileLocked = (work: () => Promise<number>): Promise<number> =>
      database.transaction(async (transaction) => {
        await transaction.query(
          'SET LOCAL idle_in_transaction_session_timeout = 0; LOCK skein.search_head IN SHARE MODE',
        );
        return work();
      });
    try {
      return await measureSearch({
        open: { home: join(directory, 'home'), store, partitions: 1 },
        whileLocked,
      });
    } finally {
      await database.close();
    }
  });
}
