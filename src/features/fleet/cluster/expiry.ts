/** Runs the expiry of a clustered fleet's records on the node that owns the first partition. */
import {
  locatedHeads,
  type FleetStores,
  postgresErasable,
} from '../../../runtime/postgres/index.ts';
import { partitionHost } from '../names.ts';
import type { Partitions } from '../partition/start.ts';
import { keepRecordsExpiring } from '../retention/keep-expiring.ts';
import type { ExpiringPartition } from '../retention/partition.ts';
import type { FleetDefinition } from '../types.ts';
import type { ClusterNode, NodePlugin } from './types.ts';

export function startExpiry(
  node: ClusterNode,
  definition: FleetDefinition,
  { users }: Partitions,
  stores: () => Promise<FleetStores>,
  stopping: AbortSignal,
): NodePlugin {
  const { name } = definition;
  const partitions = async (): Promise<readonly ExpiringPartition[]> => {
    if (!node.holds(partitionHost(name, 0))) return [];
    // Data in one partition can keep a record of another, so all must be read.
    const { databases, unreached } = await stores();
    if (unreached.length > 0) throw new Error(unreached[0]!.problem);
    const heads = await locatedHeads(databases, name, null);
    const cipher = await node.cipher();
    const opened = users().flatMap((partition, number) =>
      heads
        .filter((head) => head.name === partitionHost(name, number))
        .map(async ({ database, realm, host }): Promise<ExpiringPartition> => ({
          store: await postgresErasable(database, { realm, host, owner: name, cipher }),
          expire: (request) => partition.ask({ ...request, do: 'expire' }),
        })),
    );
    return Promise.all(opened);
  };
  return {
    close: keepRecordsExpiring(definition, {
      partitions,
      warn: (detail) => node.report('warn', detail),
      stopping,
    }),
  };
}
