/** Decides which node should hold which host. Every node computes it from the same roster, so no leader is needed. */
import type { HostOwner, NodeInfo } from './types.ts';

type Candidate = Pick<NodeInfo, 'name' | 'state' | 'nats' | 'accepts'>;

/**
 * A host stays with its owner unless that no longer accepts it, or holds at least two more than another node that does. Null if no
 * node accepts it. `nodes` and `owners` must be in the same order on every node.
 */
export function assignHosts(nodes: readonly Candidate[], owners: readonly HostOwner[]): Map<string, string | null> {
  const up = nodes.filter(({ state }) => state === 'up');
  const load = new Map(up.map(({ name }) => [name, 0]));
  const eligible = new Map(owners.map(({ host }) => [host, eligibleFor(host, up)]));
  const plan = new Map<string, string | null>(owners.map(({ host }) => [host, null]));
  const loadOf = (node: string): number => load.get(node)!;
  const lightest = (host: string): string | undefined => eligible.get(host)!.toSorted((a, b) => loadOf(a) - loadOf(b))[0];
  const move = (host: string, to: string): void => {
    const from = plan.get(host) ?? null;
    if (from !== null) load.set(from, loadOf(from) - 1);
    load.set(to, loadOf(to) + 1);
    plan.set(host, to);
  };

  for (const { host, node } of owners) if (node !== null && eligible.get(host)!.includes(node)) move(host, node);
  const free = owners.map(({ host }) => host).filter((host) => plan.get(host) === null && eligible.get(host)!.length > 0);
  // The most constrained first, so that the others can fill the gaps.
  for (const host of free.toSorted((a, b) => eligible.get(a)!.length - eligible.get(b)!.length)) move(host, lightest(host)!);
  // Each move lowers the sum of the squared loads, so this ends. Of equal moves, one of a host that moves anyway is free.
  const movable = [...new Set([...free, ...plan.keys()])].filter((host) => plan.get(host) !== null);
  for (;;) {
    let best = { host: '', gap: 1 };
    for (const host of movable) {
      const gap = loadOf(plan.get(host)!) - loadOf(lightest(host)!);
      if (gap > best.gap) best = { host, gap };
    }
    if (best.gap === 1) return plan;
    move(best.host, lightest(best.host)!);
  }
}

/** A node that has lost NATS cannot be asked, so it holds only what no connected node accepts. */
function eligibleFor(host: string, nodes: readonly Candidate[]): string[] {
  const willing = nodes.filter(({ accepts }) => accepts.includes(host));
  const connected = willing.filter(({ nats }) => nats !== 'down');
  return (connected.length > 0 ? connected : willing).map(({ name }) => name);
}
