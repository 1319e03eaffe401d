/**
 * The bytes that PostgreSQL writes for an item with a large payload. They are counted in its
 * write-ahead log, which has every row version and index entry, including those that are deleted
 * again.
 */
import { Database } from '../../src/runtime/postgres/index.ts';
import type { Measurement } from '../../tools/bench/measurement.ts';
import { measure } from './round.ts';
import { type Server, startPostgres } from './servers.ts';
import { LARGE } from './workload.ts';

export async function measureWritten(): Promise<Measurement[]> {
  let bytes = 0;
  const startServer = async (directory: string): Promise<Server> => {
    const server = await startPostgres(directory);
    const before = await readLogPosition(server);
    const stop = async (): Promise<void> => {
      try {
        bytes = (await readLogPosition(server)) - before;
      } finally {
        await server.stop();
      }
    };
    return { ...server, stop };
  };
  const { items } = await measure(
    { name: 'Skein on PostgreSQL', module: 'skein', startServer },
    LARGE,
  );
  return [
    {
      name: 'Written by PostgreSQL per item with 20 kB payloads',
      unit: 'kB',
      samples: [bytes / items / 1000],
      baseline: { name: 'the payload', samples: [LARGE.textChars / 1000] },
      target: { ratio: 2 },
    },
  ];
}

async function readLogPosition({ ports }: Server): Promise<number> {
  const database = await Database.open({
    url: `postgres://postgres@127.0.0.1:${ports[0]}/postgres`,
  });
  const query = "SELECT (pg_current_wal_insert_lsn() - '0/0')::float8 AS position";
  try {
    const [row] = await database.query<{ position: number }>(query);
    return row!.position;
  } finally {
    await database.close();
  }
}
