/**
 * Reads the status of the shards (agents that bid for requests) in the fleets of a state directory
 * and its cluster. It reads from storage, so no fleet has to be running.
 */
import { errorMessage } from '../core/kernel/index.ts';
import { haltedState } from '../core/protocol/halts/halt-levels.ts';
import { withAncestors } from '../core/protocol/halts/halt-order.ts';
import type { HealthNode, ScaleDecision } from '../features/fleet/index.ts';
import type { Deployment } from './deployment.ts';
import { Deployments } from './deployments.ts';
import type { Location } from './location.ts';

export interface FleetShardReading {
  readonly fleet: string;
  readonly name: string;
  readonly state:
    | 'running'
    | 'retiring'
    | 'retired'
    | 'stopped'
    | 'over budget'
    | 'degraded'
    | NonNullable<ReturnType<typeof haltedState>>;
  readonly kind: string;
  readonly scope: Readonly<Record<string, string>>;
  readonly trust: number;
  readonly offers: readonly string[];
  /**
   * Whether it has retired, and so gets no new requests. It is `retiring` while it has unfinished
   * messages.
   */
  readonly isRetired: boolean;
  /** The contract type with which it is retired. Absent if the code of its fleet cannot do that. */
  readonly command?: string;
  /**
   * A node with a lower format number, which would still give requests to a shard that has retired.
   */
  readonly earlierNode?: string;
  /** The number of its unfinished messages. */
  readonly activeTasks: number;
  readonly completed: number;
  readonly failed: number;
  /** Present for a shard with the option `instances`. */
  readonly instances?: {
    readonly min: number;
    readonly max: number;
    readonly active: readonly string[];
    /** Those that take no more work, and stop once their handlers have ended. */
    readonly draining: readonly string[];
    /**
     * By instance: the type of the contract that it serves first. General instances are left out.
     */
    readonly roles: Readonly<Record<string, string>>;
    readonly lastDecision: ScaleDecision | null;
    /** The contract type that `skein shards spawn` and `retire` send. */
    readonly command: string;
  };
}

export interface FleetShardsReading {
  readonly fleetShards: FleetShardReading[];
  /** The components of each fleet's health graph. */
  readonly health: (HealthNode & { readonly fleet: string })[];
  readonly unreadable: { readonly path: string; readonly detail: string }[];
}

/** Lists the shards of all fleets, or only of the fleet named `only`. */
export async function readFleetShards(
  location: Location & { readonly home: string },
  only: string | null,
): Promise<FleetShardsReading> {
  const deployments = new Deployments(location);
  const { fleetShards, health, unreadable }: FleetShardsReading = {
    fleetShards: [],
    health: [],
    unreadable: [],
  };
  try {
    // `visit` reports the error.
    const clustered = await deployments.clusterFleets().catch((): readonly string[] => []);
    await deployments.visit(
      async (deployment) => {
        const { flows, unreadable: problems } = await deployment.flows();
        const isCluster = deployment.kind === 'postgres';
        unreadable.push(
          ...problems.map((detail) => ({
            path: isCluster ? 'the cluster' : location.home,
            detail,
          })),
        );
        // Read a clustered fleet only from the cluster, and any other fleet only from the state
        // directory. A clustered fleet may have left a local store of the same name.
        for (const { name } of flows) {
          if (name === (only ?? name) && isCluster === clustered.includes(name)) {
            fleetShards.push(...(await readShardsInFleet(deployment, name)));
            health.push(...(await readHealthInFleet(deployment, name)));
          }
        }
      },
      (path, error) => unreadable.push({ path, detail: errorMessage(error) }),
    );
  } finally {
    await deployments.close();
  }
  return {
    fleetShards: fleetShards.toSorted((a, b) =>
      `${a.fleet} ${a.name}` < `${b.fleet} ${b.name}` ? -1 : 1,
    ),
    health,
    unreadable,
  };
}

async function readHealthInFleet(
  deployment: Deployment,
  fleet: string,
): Promise<FleetShardsReading['health']> {
  const stored = await deployment.fleet(fleet);
  if (stored === null) return [];
  const { readHealthGraph } = await import('../features/fleet/inspect/health.ts');
  return (await readHealthGraph(stored.source)).map((node) => ({ fleet, ...node }));
}

async function readShardsInFleet(
  deployment: Deployment,
  fleet: string,
): Promise<FleetShardReading[]> {
  const stored = await deployment.fleet(fleet);
  if (stored === null || stored.outline.agents.every(({ shard }) => shard === undefined)) return [];
  const { readInstances } = await import('../features/fleet/inspect/states.ts');
  const [overview, halts, { pools, retired }] = await Promise.all([
    stored.overview(),
    deployment.halts.active(),
    readInstances(stored.source),
  ]);
  const earlier =
    overview.cluster &&
    (await import('../features/fleet/cluster/format.ts')).findEarlierNode(overview.cluster.nodes);
  return stored.outline.agents.flatMap(({ name, shard, offers = [], scopes = [] }) => {
    const status = overview.status.agents.find((one) => one.name === name);
    if (shard === undefined || status === undefined) return [];
    const {
      waiting,
      running,
      suspended,
      awaitingApproval,
      done: completed,
      given_up: failed,
      budget,
      breaker,
    } = status;
    const covering = [
      'global',
      ...withAncestors([`agent/${name}`, `agent/${fleet}:${name}`, ...scopes]),
    ];
    const halt = halts.find(({ scope }) => covering.includes(scope));
    const labels = Object.entries(shard.placement ?? {});
    // Whether a live node has the labels that the shard requires. Undefined outside a cluster.
    const hasNode = overview.cluster?.nodes.some(
      (node) => node.state !== 'dead' && labels.every(([key, value]) => node.labels[key] === value),
    );
    const activeTasks = waiting + running + suspended + awaitingApproval;
    const isRetired = retired.has(name);
    // Later rules override earlier ones:
    // 1. An open circuit breaker makes the shard `degraded`.
    // 2. An exhausted budget makes it `over budget`, and its retirement `retiring` or `retired`.
    // 3. If the whole fleet is not running, the shard has the fleet's state.
    // 4. The shard is `stopped` if the fleet is, or if no live node can host it. Otherwise a halt
    //    of the shard gives the state.
    let state: FleetShardReading['state'] = breaker === undefined ? 'running' : 'degraded';
    if (budget?.exhausted === true || overview.status.budget?.exhausted === true) {
      state = 'over budget';
    }
    if (isRetired) state = activeTasks > 0 ? 'retiring' : 'retired';
    if (overview.state !== 'running' && overview.state !== 'partly halted') state = overview.state;
    state = hasNode === false || state === 'stopped' ? 'stopped' : (haltedState(halt, []) ?? state);
    const { instances: all = [], lastDecision = null } = pools.get(name) ?? {};
    const names = (isDraining?: true): string[] =>
      all.filter((one) => one.isDraining === isDraining).map((one) => one.name);
    const roles = Object.fromEntries(
      all.flatMap((one) => (one.role === undefined ? [] : [[one.name, one.role]])),
    );
    const scaled = shard.instances && {
      instances: {
        ...shard.instances,
        active: names(),
        draining: names(true),
        roles,
        lastDecision,
      },
    };
    const { kind, scope, trust = 1, command } = shard;
    return {
      fleet,
      name,
      state,
      kind,
      scope,
      trust,
      offers,
      isRetired,
      ...(command !== undefined && { command }),
      ...(earlier && { earlierNode: earlier.name }),
      activeTasks,
      completed,
      failed,
      ...scaled,
    };
  });
}
