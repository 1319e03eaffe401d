/**
 * The search of an embedded fleet over 10,000 and 1,000,000 messages, and the cost of its index.
 * `search/measure.ts` has the method.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { partitionDirectory } from '../src/features/fleet/names.ts';
import type { Measurement } from '../tools/bench/measurement.ts';
import { measureSearch } from './search/measure.ts';

export default async function searchBench(): Promise<readonly Measurement[]> {
  const home = mkdtempSync(join(process.env.BENCH_DIRECTORY ?? '/var/tmp', 'skein-search-'));
  const whileLocked = (work: () => Promise<number>): Promise<number> => {
    const index = new DatabaseSync(join(partitionDirectory(home, 'busy', 0), 'search.db'), {
      timeout: 10_000,
    });
    index.exec('BEGIN IMMEDIATE');
    return work().finally(() => index.close());
  };
  try {
    return await measureSearch({ open: { home }, whileLocked });
  } finally {
    rmSync(home, { recursive: true, force: true });
  }
}
