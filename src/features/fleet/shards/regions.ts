/**
 * Checks data residency for shards (agents that bid for requests): whether a contract's requests
 * can stay within their region. A shard's `placement` says in which region it runs, and its `scope`
 * says which region's requests it bids for. The check depends only on the fleet's definition, so
 * all nodes agree.
 */
import { InvalidOptionError } from '../../../core/kernel/index.ts';
import type { ShardAgent } from './types.ts';

/**
 * Pairs each region with one of its shards. Empty if a request for one region could be awarded
 * outside it.
 */
export function shardRegions(shards: readonly ShardAgent[]): [region: string, shard: string][] {
  if (findUnbound(shards) !== undefined) return [];
  return [
    ...new Map(shards.toReversed().map((shard) => [placementRegion(shard)!, shard.plan.name])),
  ];
}

/**
 * Throws if a request for a shard in one of `regions`, which have their own databases, would be
 * stored elsewhere.
 */
export function checkResidency(
  byType: ReadonlyMap<string, readonly ShardAgent[]>,
  regions: readonly string[],
): void {
  for (const [type, shards] of byType) {
    const unbound = findUnbound(shards);
    const region = regions.find((name) => shards.some((one) => placementRegion(one) === name));
    if (unbound !== undefined && region !== undefined) {
      throw new InvalidOptionError(
        `the region ${region} has its own database, but its ${type} requests would also be stored outside it, because the shard ${unbound.plan.name} takes those of any region: replace it with a shard that has the same region in "scope" and "placement", or give it another contract`,
      );
    }
  }
}

/**
 * Finds a shard that may receive the requests of other regions: it has no region, or its scope does
 * not restrict it to its own.
 */
function findUnbound(shards: readonly ShardAgent[]): ShardAgent | undefined {
  const unplaced = shards.find((one) => placementRegion(one) === undefined);
  if (unplaced !== undefined || new Set(shards.map(placementRegion)).size === 1) return unplaced;
  return shards.find((one) => one.terms.scope['region'] !== placementRegion(one));
}

function placementRegion({ plan }: ShardAgent): string | undefined {
  return plan.placement?.['region'];
}
