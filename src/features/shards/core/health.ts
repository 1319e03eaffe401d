/**
 * The health graph of a group of shards. Each component is a shared entity that reports a status and names its dependencies. This
 * file rolls the statuses up along those dependencies.
 */
import type { Json } from '../../../core/kernel/index.ts';

/** The entity type of a node. Its fields are `status` and `depends_on`. */
export const HEALTH_NODE = 'health_node';

/** From best to worst. */
const STATUSES = ['healthy', 'unknown', 'degraded', 'down'] as const;

/** The health of a component. `unknown`: no shard has reported one of the other values. */
export type HealthStatus = (typeof STATUSES)[number];

/** One component in the health graph. */
export interface HealthNode {
  /** The entity id. */
  readonly id: string;
  /** The worst reported status of this component and of everything that it depends on, directly or not. */
  readonly status: HealthStatus;
  /** Its own status. If concurrent reports conflict, the worst counts. */
  readonly reported: HealthStatus;
  /** The ids of its direct dependencies. */
  readonly dependsOn: readonly string[];
  /** The components, possibly including this one, whose reported status is `status`. Empty when healthy. */
  readonly causes: readonly string[];
}

/** The values of one entity's fields; a field has several while writes conflict. */
export interface HealthReport {
  readonly id: string;
  readonly statuses: readonly Json[];
  readonly dependencies: readonly Json[];
}

/** Returns the graph's nodes, sorted by id. A dependency without a report becomes an `unknown` node, and cycles are allowed. */
export function rollUpHealth(reports: readonly HealthReport[]): readonly HealthNode[] {
  const nodes = new Map<string, { readonly rank: number; readonly dependsOn: readonly string[] }>();
  for (const { id, statuses, dependencies } of reports) {
    const named = dependencies.flatMap((list) => (Array.isArray(list) ? (list as readonly Json[]) : []));
    const dependsOn = [...new Set(named.filter((each) => typeof each === 'string'))];
    nodes.set(id, { rank: Math.max(...(statuses.length === 0 ? [null] : statuses).map(severity)), dependsOn });
  }
  for (const { dependsOn } of nodes.values()) {
    for (const id of dependsOn) if (!nodes.has(id)) nodes.set(id, { rank: severity(null), dependsOn: [] });
  }
  return [...nodes.keys()].toSorted().map((id) => {
    const reached = new Set([id]);
    let worst = 0;
    for (const each of reached) {
      const node = nodes.get(each)!;
      worst = Math.max(worst, node.rank);
      for (const next of node.dependsOn) reached.add(next);
    }
    const causes = worst === 0 ? [] : [...reached].filter((each) => nodes.get(each)!.rank === worst).toSorted();
    const { rank, dependsOn } = nodes.get(id)!;
    return { id, status: STATUSES[worst]!, reported: STATUSES[rank]!, dependsOn, causes };
  });
}

function severity(status: Json): number {
  const rank = (STATUSES as readonly Json[]).indexOf(status);
  return rank === -1 ? STATUSES.indexOf('unknown') : rank;
}
