/**
 * Periodically calls the `tidyNode` hook of each agent on a cluster node. With it, an agent removes
 * what it has left on this node, such as the files of work that has moved to another node.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { errorMessage } from '../../../core/kernel/index.ts';
import type { Agent } from '../engine/index.ts';
import type { NodeUpkeep } from '../engine/operations/meter.ts';
import { unlessAborted } from '../client/abort.ts';
import type { Partitions } from '../partition/start.ts';
import type { ClusterNode, NodePlugin } from './types.ts';
import type { ErasureCopy } from './users/erasure-copy.ts';

const INTERVAL_LEASE_PERIODS = 3;

export function startUpkeep(
  node: ClusterNode,
  agents: readonly Agent[],
  partitions: Partitions,
  erasures: ErasureCopy,
  stopping: AbortSignal,
): NodePlugin {
  const closed = new AbortController();
  const signal = AbortSignal.any([stopping, closed.signal]);
  const loops = agents.map(async ({ plan, tidyNode }) => {
    if (tidyNode === undefined) return;
    const upkeep: NodeUpkeep = {
      cluster: node.fleet.id,
      signal,
      readState: (key) => unlessAborted(partitions.readState(plan, key), signal),
      isErased: (user, at) => erasures.covers(user, at),
      send: (contract, data, key) =>
        unlessAborted(partitions.flow.send(contract, data, { key, onConflict: 'first' }), signal),
    };
    for (let reported: string | null = null; !signal.aborted;) {
      const problem = await tidyNode(upkeep).then(() => null, errorMessage);
      if (problem !== null && problem !== reported && !signal.aborted) {
        node.report('warn', `the agent ${plan.name}: ${problem}`);
      }
      reported = problem;
      await sleep(INTERVAL_LEASE_PERIODS * node.fleet.leaseMs, undefined, { signal }).catch(
        () => {},
      );
    }
  });
  return {
    async close() {
      closed.abort();
      await Promise.all(loops);
    },
  };
}
