/** Resolves a mesh's target names, such as `sector/7`, to agent numbers, and summarises the health of its sectors. */
import { CLASSES, type MeshPlacement } from '../core/index.ts';
import { AGENT_STATES, type MeshMonitor } from '../monitor.ts';
import type { SectorHealth } from './types.ts';

/** The agents in a target: `mesh`, `sector/7`, `cluster/74`, `agent/812`, `class/E` or `host/1`. */
export function agentsIn(places: MeshPlacement, target: string): Uint32Array {
  const { agents, clusterOf, sectorOf, classOf } = places.topology;
  const [kind, name = ''] = target.split('/') as [string, string?];
  if (kind === 'host') {
    return places.layout.hosts[Number(name)] === undefined ? new Uint32Array(0) : places.agentsOn(Number(name));
  }
  const isInTarget = (agent: number): boolean => {
    if (kind === 'mesh') return true;
    if (kind === 'class') return CLASSES[classOf[agent]!] === name;
    if (kind === 'agent') return agent === Number(name);
    const cluster = clusterOf[agent]!;
    return (kind === 'cluster' ? cluster : kind === 'sector' ? sectorOf[cluster] : -1) === Number(name);
  };
  return Uint32Array.from({ length: agents }, (_, agent) => agent).filter(isInTarget);
}

/** Returns a mask by agent number, with 1 for each agent that one of the targets covers. */
export function targetMask(places: MeshPlacement, targets: readonly string[]): Uint8Array {
  const frozen = new Uint8Array(places.topology.agents);
  for (const target of targets) for (const agent of agentsIn(places, target)) frozen[agent] = 1;
  return frozen;
}

export function sectorHealth(places: MeshPlacement, picture: MeshMonitor): readonly SectorHealth[] {
  const { clusterOf, sectorOf, shape } = places.topology;
  const sums = Array.from({ length: shape.sectors }, () => ({ all: 0, there: 0, frozen: 0 }));
  const { state, frozen } = picture;
  for (let agent = 0; agent < places.topology.agents; agent++) {
    const sum = sums[sectorOf[clusterOf[agent]!]!]!;
    sum.all += 1;
    if (AGENT_STATES[state[agent]!] !== 'lost') sum.there += 1;
    if (frozen[agent] === 1) sum.frozen += 1;
  }
  return sums.map((sum) => ({
    permille: Math.floor((1_000 * sum.there) / Math.max(1, sum.all)),
    isFrozen: sum.frozen === sum.all,
  }));
}
