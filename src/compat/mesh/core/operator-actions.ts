/**
 * Plans and applies an operator's actions to the agents that one mesh coordinator manages (its *region*):
 *   heal              restarts offline agents, reloads quarantined ones and closes circuit breakers
 *   calibrate         unfreezes latency estimates, which are frozen when all agents of a cluster change speed together
 *   isolate, reset    open or close the circuit breaker of a cluster or sector
 *   exclude, include  take a capability away from a class of agents, or give it back
 *   route-around      quarantines agents, so that they get no work
 *   resolve           closes a conflict in the conflict log
 */
import type { mesh } from '../../../core/contracts/index.ts';
import type { Effects } from '../../../core/ports/index.ts';
import { CLASSES } from '../../../features/mesh/core/classes.ts';
import { OFFLINE } from './registry.ts';
import type { Region } from './region.ts';
import type { Capabilities } from './capabilities.ts';
import type { Restores } from './restores.ts';
import type { ConflictHandler } from './conflict-handler.ts';

/**
 * A request's `by` field normally names the operator. It has this value when the system quarantines an agent because its module
 * threw outside a call.
 */
export const MODULE_FAULT = 'module-fault';

export class OperatorActions {
  readonly #region: Region;
  readonly #restores: Restores;
  readonly #conflicts: ConflictHandler;
  readonly #capabilities: Capabilities;

  constructor(region: Region, restores: Restores, conflicts: ConflictHandler, capabilities: Capabilities) {
    this.#region = region;
    this.#restores = restores;
    this.#conflicts = conflicts;
    this.#capabilities = capabilities;
  }

  /** Returns counts of what `operate` would affect, without changing anything. */
  plan(request: mesh.Operate, now: number): Readonly<Record<string, number>> {
    const agents = this.#targetAgents(request);
    const clusters = new Set(agents.map((agent) => this.#region.places.topology.clusterOf[agent]!));
    switch (request.action) {
      case 'heal':
        return {
          restart: agents.filter((agent) => this.#region.registry.state[agent] === OFFLINE && this.#region.hasReported(agent))
            .length,
          reload: agents.filter((agent) => this.#region.quarantined.has(agent)).length,
          breakers: this.#openBreakers(clusters, request.target, now).length,
        };
      case 'calibrate':
        return { clusters: [...clusters].filter((cluster) => this.#region.estimator.isFrozen(cluster)).length };
      case 'resolve':
        return { conflicts: this.#region.conflicts.open.has(request.target.slice('conflict/'.length)) ? 1 : 0 };
      case 'exclude':
      case 'include':
      case 'isolate':
      case 'reset':
      case 'route-around':
        return { agents: agents.length };
      case 'freeze':
      case 'thaw':
      case 'add':
        return {}; // handled by the root
    }
  }

  /** Applies the action, and returns the same counts as `plan`. */
  operate(request: mesh.Operate, now: number, out: Effects): Readonly<Record<string, number>> {
    const planned = this.plan(request, now);
    const { action, target, capability, note, by } = request;
    const agents = this.#targetAgents(request);
    const clusters = new Set(agents.map((agent) => this.#region.places.topology.clusterOf[agent]!));
    const [kind, number] = target.split('/') as [string, string?];
    const level = kind === 'cluster' || kind === 'sector' ? kind : null;
    const closeBreakers = (): void => {
      for (const [what, open] of this.#openBreakers(clusters, target, now)) this.#region.breakers.reset(what, open, now);
    };
    switch (action) {
      case 'heal': {
        const isTarget = new Set(agents);
        this.#region.recovery.retryNow(now, (agent) => isTarget.has(agent));
        out.timer('look', now); // scan for lost agents now, to include those lost since the last scan
        const reloaded = agents.filter((agent) => this.#region.quarantined.has(agent));
        // `true` requests a reload, which restarts an agent even if it is running.
        this.#restores.request(reloaded, true, now, out);
        closeBreakers();
        break;
      }
      case 'calibrate':
        for (const cluster of clusters) {
          if (!this.#region.estimator.isFrozen(cluster)) continue;
          this.#region.estimator.calibrate(cluster);
          this.#region.breakers.reset('cluster', cluster, now);
        }
        break;
      case 'isolate':
        if (level !== null) this.#region.breakers.trip(level, Number(number), now);
        break;
      case 'reset':
        if (level !== null) this.#region.breakers.reset(level, Number(number), now);
        else closeBreakers();
        break;
      case 'exclude':
      case 'include': {
        const agentClass = CLASSES.indexOf(target.slice('class/'.length) as never);
        if (agentClass === -1 || capability === undefined) break;
        this.#capabilities.setExcluded(agentClass, capability, action === 'exclude', out);
        break;
      }
      case 'route-around':
        for (const agent of agents) this.#region.quarantine(agent, note ?? `routed around by ${by}`, now, out);
        if (by === MODULE_FAULT) {
          this.#region.reportIncident(
            { failure: 'AGENT_CRASH', where: target, agents: 1, done: `quarantined: ${note}` },
            now,
            out,
          );
        }
        break;
      case 'resolve': {
        const conflict = this.#region.conflicts.open.get(target.slice('conflict/'.length));
        if (conflict !== undefined) this.#conflicts.settle(conflict, by, note ?? 'resolved manually', now, out);
        break;
      }
      case 'freeze':
      case 'thaw':
      case 'add':
        break;
    }
    return planned;
  }

  /** Open breakers of these clusters and of the target sector (of every sector for `mesh`). */
  #openBreakers(
    clusters: ReadonlySet<number>,
    target: string,
    now: number,
  ): readonly (readonly [level: 'cluster' | 'sector', number: number])[] {
    const sectors = this.#region.breakers.openSectors(now).filter((sector) => target === 'mesh' || target === `sector/${sector}`);
    const open = this.#region.breakers.openClusters(now).filter((cluster) => clusters.has(cluster));
    return [...open.map((cluster) => ['cluster', cluster] as const), ...sectors.map((sector) => ['sector', sector] as const)];
  }

  /** The region's agents in a target such as `mesh`, `sector/7`, `cluster/74`, `agent/812` or `class/E`. */
  #targetAgents({ target }: mesh.Operate): readonly number[] {
    const { topology } = this.#region.places;
    const [kind, name = ''] = target.split('/') as [string, string?];
    const number = Number(name);
    const isTarget = (agent: number): boolean => {
      const cluster = topology.clusterOf[agent]!;
      if (kind === 'sector') return topology.sectorOf[cluster] === number;
      if (kind === 'cluster') return cluster === number;
      if (kind === 'agent') return agent === number;
      return kind === 'class' ? CLASSES[topology.classOf[agent]!] === name : kind === 'mesh';
    };
    return Array.from(this.#region.agents).filter(isTarget);
  }
}
