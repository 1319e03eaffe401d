/**
 * Does what the shards of 0.7.0 and earlier did for themselves at their next start, which never
 * comes.
 */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { namesIn } from '../../../../runtime/embedded/paths.ts';
import { changeShardStore, type ShardStore } from './shard-stores.ts';

export async function settleShardStores(
  home: string,
  stores: readonly ShardStore[],
): Promise<void> {
  // Otherwise the status would ask for a restart forever.
  for (const store of stores.filter(({ wasKilled }) => wasKilled)) {
    await changeShardStore(home, store, async () => {});
  }

  // The name of a large value's file begins with the time at which it expires.
  const directory = join(home, 'shard-payloads');
  const requests = stores.flatMap(({ records }) => records.filter(({ table }) => table === 'need'));
  for (const name of namesIn(directory)) {
    const isExpired = /^\d+-.*\.json$/.test(name) && Number.parseInt(name, 10) < Date.now();
    if (isExpired && !requests.some(({ value }) => value.includes(name))) {
      rmSync(join(directory, name), { force: true });
    }
  }
}
