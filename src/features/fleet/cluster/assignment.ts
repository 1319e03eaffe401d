/**
 * Balances the hosts (partitions) of a clustered fleet over its nodes. Every node computes the
 * assignment from the same roster of nodes and owners, so no leader is needed.
 */
import type { HostOwner, NodeInfo } from './types.ts';

type Candidate = Pick<NodeInfo, 'name' | 'state' | 'nats' | 'accepts'>;

/**
 * Maps each host to the node that should own it, or to null if no node lists it in `accepts`. A
 * host stays with its current owner, with two exceptions: the owner no longer accepts the host, or
 * another eligible node has at least two hosts fewer than the owner. `nodes` and `owners` must be
 * in the same order on every node.
 */
export function assignHosts(
  nodes: readonly Candidate[],
  owners: readonly HostOwner[],
): Map<string, string | null> {
  const up = nodes.filter(({ state }) => state === 'up');
  const load = new Map(up.map(({ name }) => [name, 0]));
  const eligible = new Map(owners.map(({ host }) => [host, eligibleFor(host, up)]));
  const plan = new Map<string, string | null>(owners.map(({ host }) => [host, null]));
  const hostCount = (node: string): number => load.get(node)!;
  const leastLoadedNode = (host: string): string | undefined =>
    eligible.get(host)!.toSorted((a, b) => hostCount(a) - hostCount(b))[0];
  const move = (host: string, to: string): void => {
    const from = plan.get(host) ?? null;
    if (from !== null) load.set(from, hostCount(from) - 1);
    load.set(to, hostCount(to) + 1);
    plan.set(host, to);
  };

  for (const { host, node } of owners) {
    if (node !== null && eligible.get(host)!.includes(node)) move(host, node);
  }
  const unowned = owners
    .map(({ host }) => host)
    .filter((host) => plan.get(host) === null && eligible.get(host)!.length > 0);
  // Place the hosts with the fewest eligible nodes first, so that the others can fill the gaps.
  for (const host of unowned.toSorted(
    (a, b) => eligible.get(a)!.length - eligible.get(b)!.length,
  )) {
    move(host, leastLoadedNode(host)!);
  }
  // Rebalance. Each move lowers the sum of the squared loads, so the loop terminates. On a tie,
  // prefer a host that had no owner, since moving it costs no handover.
  const movable = [...new Set([...unowned, ...plan.keys()])].filter(
    (host) => plan.get(host) !== null,
  );
  for (;;) {
    let best = { host: '', gap: 1 };
    for (const host of movable) {
      const gap = hostCount(plan.get(host)!) - hostCount(leastLoadedNode(host)!);
      if (gap > best.gap) best = { host, gap };
    }
    if (best.gap === 1) return plan;
    move(best.host, leastLoadedNode(best.host)!);
  }
}

/**
 * The nodes that may own a host. A node that has lost NATS is unreachable, so it is eligible only
 * if no connected node is.
 */
function eligibleFor(host: string, nodes: readonly Candidate[]): string[] {
  const willing = nodes.filter(({ accepts }) => accepts.includes(host));
  const connected = willing.filter(({ nats }) => nats !== 'down');
  return (connected.length > 0 ? connected : willing).map(({ name }) => name);
}
