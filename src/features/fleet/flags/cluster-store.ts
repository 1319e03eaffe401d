/**
 * Stores feature flags in a cluster. Changes go to the fleet's first partition. Reads go straight
 * to the database, so handlers do not depend on the node that owns that partition.
 */
import { recordValue } from '../../../core/ports/tables.ts';
import { retryDuringOutage } from '../../../runtime/postgres/index.ts';
import type { ClusterNode } from '../cluster/types.ts';
import { readPartitions } from '../cluster/control/stored.ts';
import { FLAG_ACTOR, FLAG_TABLE } from '../core/index.ts';
import type { PartitionLink } from '../partition/link.ts';
import type { FlagSettings, FlagStore } from './store.ts';

export function clusterFlags(node: ClusterNode, link: PartitionLink): FlagStore {
  // The first partition is never placed in a region, so it is in the main database.
  const mainDatabaseLink = {
    database: node.database,
    fleet: node.fleet,
    cipher: () => node.cipher(),
    stores: () => Promise.resolve({ databases: [node.database], unreached: [] }),
  };
  const query = async (): Promise<FlagSettings> => {
    const [partition] = await retryDuringOutage(
      () => readPartitions(mainDatabaseLink, FLAG_ACTOR, [FLAG_TABLE], 1),
      link.closed,
    );
    return new Map(
      partition?.records.map(({ key, value }) => [key, recordValue(FLAG_TABLE, value)]),
    );
  };
  return {
    read: coalesce(query),
    change: (change, token) => link.request(0, { op: 'flag', change, token }),
  };
}

/**
 * Coalesces concurrent calls, running one query at a time. A caller never joins a query that is
 * already running, since it may have started before a change that the caller must see. Such callers
 * share the next query instead.
 */
function coalesce<T>(query: () => Promise<T>): () => Promise<T> {
  let running: Promise<unknown> = Promise.resolve();
  let next: Promise<T> | null = null;
  return () =>
    (next ??= running.then(() => {
      next = null;
      const result = query();
      running = result.catch(() => {});
      return result;
    }));
}
