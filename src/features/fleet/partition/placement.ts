/**
 * Divides the partitions of a clustered fleet among the placements of its agents. A placement is a
 * set of labels, such as `region=eu`, that a node must have to own the partition and so run the
 * agent.
 */
import { canonicalJson, InvalidOptionError } from '../../../core/kernel/index.ts';
import type { FlowAgent, Layout } from '../engine/core/index.ts';
import type { Labels } from '../cluster/options.ts';
import { PARTITIONS_MAX } from '../names.ts';

/** The required labels, or null for any node. */
export type Placement = Labels | null;

type Placed = Pick<FlowAgent, 'name' | 'placement'>;

/**
 * Returns the placement of each partition of a new fleet. The first partition has none, because it
 * holds the output log and runs the schedules. The others are dealt out to the placements in turn.
 */
export function dividePartitions(
  fleet: string,
  agents: readonly Placed[],
  count: number,
): Placement[] {
  const placed = distinctPlacements(agents);
  if (count <= placed.size) {
    throw new InvalidOptionError(
      `the fleet ${fleet} has ${count} partition${count === 1 ? '' : 's'}, but needs one for each placement of its agents and one more: create it with --partitions ${placed.size + 1} or more`,
    );
  }
  const shares: Placement[] = [...placed.keys()].toSorted().map((key) => placed.get(key)!);
  if (agents.some(({ placement }) => placement === undefined)) shares.push(null);
  return Array.from({ length: count }, (_, number) =>
    number === 0 ? null : shares[(number - 1) % shares.length]!,
  );
}

/**
 * Returns the placements of the partitions to append, for agents whose placement has no partition
 * yet. `created` is the number of partitions at the fleet's creation. Each new placement gets the
 * share of that number that it would have had from the start.
 *
 * The result is empty unless this node's `labels` match one of the new placements. A mistyped label
 * therefore does not create partitions that no node can own.
 */
export function addedPartitions(
  agents: readonly Placed[],
  stored: readonly Placement[],
  created: number,
  labels: Labels,
): Labels[] {
  const known = new Set(stored.map((one) => canonicalJson(one)));
  const added = [...distinctPlacements(agents)].flatMap(([key, placement]) =>
    known.has(key) ? [] : [placement],
  );
  if (
    !added.some((placement) =>
      Object.entries(placement).every(([name, value]) => labels[name] === value),
    )
  ) {
    return [];
  }
  const maxPerPlacement = Math.floor((PARTITIONS_MAX - stored.length) / added.length);
  if (maxPerPlacement === 0) {
    throw new InvalidOptionError(
      `${describePlacement(added[0]!)} needs a partition, but a fleet has at most ${PARTITIONS_MAX}: use a new fleet`,
    );
  }
  const share = Math.min(
    maxPerPlacement,
    Math.max(1, Math.floor(created / (known.size + added.length))),
  );
  return added.flatMap((placement) => Array.from({ length: share }, () => placement));
}

/**
 * Maps agents to partitions. In the result, `placed` has the partitions of each agent with a
 * placement, and `common` has those for all other agents.
 *
 * The argument `before` has the placement with which each agent first ran. Throws if an agent's
 * placement differs from that.
 */
export function buildLayout(
  fleet: string,
  agents: readonly Placed[],
  partitions: readonly Placement[],
  before: ReadonlyMap<string, Placement> = new Map(),
): Layout {
  const partitionsWith = (placement: Placement): number[] =>
    partitions.flatMap((one, number) =>
      canonicalJson(one) === canonicalJson(placement) ? [number] : [],
    );
  const placed = new Map<string, number[]>();
  for (const { name, placement = null } of agents) {
    const earlier = before.get(name);
    if (earlier !== undefined && canonicalJson(earlier) !== canonicalJson(placement)) {
      throw new InvalidOptionError(
        `the agent ${name} of the fleet ${fleet} has stored its data with ${describePlacement(earlier)}, and now has ${describePlacement(placement)}: restore its placement, or give it a new name`,
      );
    }
    if (placement === null) continue;
    if (partitionsWith(placement).length === 0) {
      throw new InvalidOptionError(
        `the agent ${name} has ${describePlacement(placement)}, but no partition of the fleet ${fleet} does: start this code first on a node with these labels, which adds partitions for it`,
      );
    }
    placed.set(name, partitionsWith(placement));
  }
  return { count: partitions.length, common: partitionsWith(null), placed };
}

function distinctPlacements(agents: readonly Placed[]): Map<string, Labels> {
  return new Map(
    agents.flatMap(({ placement }) =>
      placement === undefined ? [] : [[canonicalJson(placement), placement] as const],
    ),
  );
}

export function describePlacement(placement: Placement): string {
  if (placement === null) return 'no placement';
  return `the placement ${Object.entries(placement)
    .map((label) => label.join('='))
    .join(',')}`;
}
