/**
 * Reads the status of the shards (agents that bid for requests) in the fleets of a state directory and its cluster. It reads from
 * storage, so no fleet has to be running.
 */
import { errorMessage } from '../core/kernel/index.ts';
import { haltedState } from '../core/protocol/halt-levels.ts';
import { withAncestors } from '../core/protocol/halt-order.ts';
import type { Deployment } from './deployment.ts';
import { Deployments } from './deployments.ts';
import type { Location } from './location.ts';

export interface FleetShardReading {
  readonly fleet: string;
  readonly name: string;
  readonly state: 'running' | 'stopped' | 'over budget' | 'degraded' | NonNullable<ReturnType<typeof haltedState>>;
  readonly kind: string;
  readonly scope: Readonly<Record<string, string>>;
  readonly offers: readonly string[];
  /** The number of its unfinished messages. */
  readonly activeTasks: number;
  readonly completed: number;
  readonly failed: number;
}

export interface FleetShardsReading {
  readonly fleetShards: FleetShardReading[];
  readonly unreadable: { readonly path: string; readonly detail: string }[];
}

/** Lists the shards of all fleets, or only of the fleet named `only`. */
export async function readFleetShards(
  location: Location & { readonly home: string },
  only: string | null,
): Promise<FleetShardsReading> {
  const deployments = new Deployments(location);
  const { fleetShards, unreadable }: FleetShardsReading = { fleetShards: [], unreadable: [] };
  try {
    const clustered = await deployments.clusterFleets().catch((): readonly string[] => []); // `visit` reports the error
    await deployments.visit(
      async (deployment) => {
        const { flows, unreadable: problems } = await deployment.flows();
        const isCluster = deployment.kind === 'postgres';
        if (isCluster) unreadable.push(...problems.map((detail) => ({ path: 'the cluster', detail })));
        // A clustered fleet is read only from the cluster, not from a local store of the same name.
        for (const { name } of flows)
          if (name === (only ?? name) && isCluster === clustered.includes(name))
            fleetShards.push(...(await readShardsInFleet(deployment, name)));
      },
      (path, error) => unreadable.push({ path, detail: errorMessage(error) }),
    );
  } finally {
    await deployments.close();
  }
  return { fleetShards: fleetShards.toSorted((a, b) => (`${a.fleet} ${a.name}` < `${b.fleet} ${b.name}` ? -1 : 1)), unreadable };
}

async function readShardsInFleet(deployment: Deployment, fleet: string): Promise<FleetShardReading[]> {
  const stored = await deployment.fleet(fleet);
  if (stored === null || stored.outline.agents.every(({ shard }) => shard === undefined)) return [];
  const [overview, halts] = await Promise.all([stored.overview(), deployment.halts.active()]);
  return stored.outline.agents.flatMap(({ name, shard, offers = [], scopes = [] }) => {
    const status = overview.status.agents.find((one) => one.name === name);
    if (shard === undefined || status === undefined) return [];
    const { waiting, running, suspended, awaitingApproval, done: completed, given_up: failed, budget, breaker } = status;
    const covering = ['global', ...withAncestors([`agent/${name}`, `agent/${fleet}:${name}`, ...scopes])];
    const halt = halts.find(({ scope }) => covering.includes(scope));
    const labels = Object.entries(shard.placement ?? {});
    const hasNode = overview.cluster?.nodes.some(
      (node) => node.state !== 'dead' && labels.every(([key, value]) => node.labels[key] === value),
    );
    // Each rule overrides the previous ones: an open circuit breaker, an exhausted budget, the state of the whole fleet, and a
    // halt of this shard. A shard that no live node can host is `stopped`.
    let state: FleetShardReading['state'] = breaker === undefined ? 'running' : 'degraded';
    if (budget?.exhausted === true || overview.status.budget?.exhausted === true) state = 'over budget';
    if (overview.state !== 'running' && overview.state !== 'partly halted') state = overview.state;
    state = hasNode === false || state === 'stopped' ? 'stopped' : (haltedState(halt, []) ?? state);
    const activeTasks = waiting + running + suspended + awaitingApproval;
    return { fleet, name, state, kind: shard.kind, scope: shard.scope, offers, activeTasks, completed, failed };
  });
}
