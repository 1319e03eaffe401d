/**
 * Measures the size of a fleet's store from the sizes of its files or tables, without reading their
 * contents.
 */
import { lstat, readdir, statfs } from 'node:fs/promises';
import { join } from 'node:path';
import type { Database } from '../../../runtime/postgres/index.ts';
import { memoryHost, partitionDirectory } from '../names.ts';
import { Measurement } from './measurement.ts';

const REST_FACTOR = 100; // measuring takes at most 1 % of the time

/** The bytes of an embedded fleet's records, history, blobs, search index and memory. */
export function embeddedStoreSize(home: string, fleet: string): Measurement {
  const measure = async (): Promise<number> =>
    (await treeBytes(partitionDirectory(home, fleet, 0))) +
    (await treeBytes(join(home, 'memory', memoryHost(fleet))));
  return new Measurement(measure, REST_FACTOR);
}

export function freeDiskSpace(home: string, fleet: string): Measurement {
  return new Measurement(async () => {
    const { bavail, bsize } = await statfs(partitionDirectory(home, fleet, 0));
    return bavail * bsize;
  });
}

/**
 * The bytes of Skein's tables and indexes in these databases. Fleets that share a schema share its
 * tables.
 */
export function postgresStoreSize(databases: () => Promise<readonly Database[]>): Measurement {
  const sql = `SELECT coalesce(sum(pg_total_relation_size(c.oid)), 0)::float8 AS bytes
    FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace WHERE n.nspname = 'skein' AND c.relkind = 'r'`;
  return new Measurement(async () => {
    const rows = await Promise.all(
      (await databases()).map((one) => one.query<{ bytes: number }>(sql)),
    );
    return rows.flat().reduce((sum, { bytes }) => sum + bytes, 0);
  }, REST_FACTOR);
}

async function treeBytes(path: string): Promise<number> {
  try {
    const stats = await lstat(path);
    if (!stats.isDirectory()) return stats.size;
    let bytes = 0;
    // One file at a time, which leaves the thread pool to the fleet's own I/O.
    for (const name of await readdir(path)) bytes += await treeBytes(join(path, name));
    return bytes;
  } catch (error) {
    // Never created, or deleted meanwhile.
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return 0;
    throw error;
  }
}
