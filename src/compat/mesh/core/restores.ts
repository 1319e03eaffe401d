/**
 * A mesh coordinator's requests to hosts to restart or reload agents, and which of those requests are still unanswered. An
 * agent's "context" is a hash of the broadcasts that it has received, or 0 for none. Each request names the context that the
 * agent should end up with: that of its healthy peers.
 */
import { mesh } from '../../../core/contracts/index.ts';
import type { Effects } from '../../../core/ports/index.ts';
import { OFFLINE } from './registry.ts';
import { mostCommonValue } from './suspicions.ts';
import type { Region } from './region.ts';

const RESTORED_AT_ONCE = 1_024;

/** A context known to be good, and an agent that has it (-1 if none does). */
interface GoodContext {
  readonly context: number;
  readonly from: number;
}

/** The agents of one request. */
interface Group {
  readonly host: number;
  readonly good: GoodContext;
  readonly agents: number[];
}

export class Restores {
  readonly #region: Region;
  readonly #pending = new Map<string, mesh.Restore>();

  constructor(region: Region) {
    this.#region = region;
  }

  /**
   * Asks hosts to restart these agents with the context that most of their healthy peers have. Without `reload`, an agent that
   * turns out to be running is left alone. With it, that agent is restarted too.
   */
  request(agents: readonly number[], reload: boolean, now: number, out: Effects): void {
    const { places } = this.#region;
    const groups: Group[] = [];
    const lastGroups = new Map<string, Group>();
    const contextByCluster = new Map<number, GoodContext>();
    for (const agent of agents) {
      const cluster = places.topology.clusterOf[agent]!;
      let peerContext = contextByCluster.get(cluster);
      if (peerContext === undefined) contextByCluster.set(cluster, (peerContext = this.#goodContext(cluster)));
      const host = places.hostOf(cluster);
      const key = `${host}/${peerContext.context}`;
      let group = lastGroups.get(key);
      if (group === undefined || group.agents.length === RESTORED_AT_ONCE) {
        lastGroups.set(key, (group = { host, good: peerContext, agents: [] }));
        groups.push(group);
      }
      group.agents.push(agent);
    }
    for (const { host, good: peerContext, agents: each } of groups) {
      const id = `restore/${this.#region.me}/${now}/${this.#region.nextId()}`;
      const data: mesh.Restore = {
        id,
        agents: each,
        context: peerContext.context,
        ...(peerContext.from === -1 ? {} : { from: peerContext.from }),
        ...(reload ? { reload } : {}),
      };
      this.#pending.set(id, data);
      out.send({ contract: mesh.RestoreIntent, data, audience: places.layout.hosts[host]!, subject: id, priority: 2 });
    }
  }

  /** Removes and returns the request that a host has answered. */
  take(id: string): mesh.Restore | undefined {
    const request = this.#pending.get(id);
    this.#pending.delete(id);
    return request;
  }

  cancelFor(agent: number): void {
    for (const [id, { agents }] of this.#pending) if (agents.includes(agent)) this.#pending.delete(id);
  }

  /** Returns the majority context of the cluster. It falls back to the cluster's backup sector, and then to the whole region. */
  #goodContext(cluster: number): GoodContext {
    const { topology } = this.#region.places;
    const second = topology.secondSectorOf[cluster]!;
    const isHealthy = (agent: number): boolean =>
      this.#region.registry.state[agent]! < OFFLINE && this.#region.registry.context[agent] !== 0;
    const peerGroups = [
      () => topology.members(cluster),
      () => (second === -1 ? [] : topology.clustersOf(second).flatMap((each) => topology.members(each))),
      () => [...this.#region.agents],
    ];
    for (const peerGroup of peerGroups) {
      const peers = peerGroup().filter(isHealthy);
      const { value } = mostCommonValue(peers.map((each) => this.#region.registry.context[each]!));
      if (value !== null) return { context: value, from: peers.find((each) => this.#region.registry.context[each] === value)! };
    }
    return { context: 0, from: -1 };
  }
}
