/**
 * The part of a mesh coordinator that scans the agents of its *region*, the sectors that it manages, once a second. It restarts
 * agents that are down and replaces lost cluster leads. It also reports incidents: latency spikes, opened circuit breakers, and
 * failures that spread through a sector. An incident's `done` says what happened and what the mesh did about it.
 *
 * `region.registry` has each agent's state and impedance. A state below `OFFLINE` means that the agent is running.
 * `region.recovery` tracks the lost agents, and a loss is *open* until the agent is back. `hosts.views` has each host's liveness.
 */
import type { mesh } from '../../../core/contracts/index.ts';
import type { Random } from '../../../core/kernel/index.ts';
import type { Context, Effects } from '../../../core/ports/index.ts';
import { detectAnomalies, isUnstable } from './anomaly.ts';
import { HUMAN } from '../../../features/mesh/core/classes.ts';
import { OFFLINE } from './registry.ts';
import { BEAT_MS, type Region } from './region.ts';
import type { Restores } from './restores.ts';
import { LOST_MS, type HostLiveness } from './host-liveness.ts';
import type { ConflictHandler } from './conflict-handler.ts';

const SCAN_AGENTS = 8_192;
const SPIKE_MS = 100; // smaller increases are normal on a busy machine
/** A cluster has a spike if at least this many of its agents are slow. */
const SPIKING_MIN = 5;
/** If more clusters than this have a spike, the cause is assumed to be a busy machine. */
const SPIKES_AT_ONCE = 10;
/**
 * It is an incident if a sector loses at least `GONE_MIN` agents and `GONE_SHARE` of its agents within one scan. Losing 1 % is
 * routine.
 */
const GONE_MIN = 5;
const GONE_SHARE = 0.05;

export class AgentRecovery {
  readonly #region: Region;
  readonly #hosts: HostLiveness;
  readonly #restores: Restores;
  readonly #conflicts: ConflictHandler;
  /** From the last complete scan: the agents with more than twice their usual impedance, and those with unpredictable latency. */
  anomalies = 0;
  unstable = 0;
  /** Breakers that opened since the last scan. */
  #opened: string[] = [];
  /** The scan in progress. */
  #progress = emptyScan();
  #spiking: ReadonlySet<number> = new Set();

  constructor(region: Region, hosts: HostLiveness, restores: Restores, conflicts: ConflictHandler) {
    this.#region = region;
    this.#hosts = hosts;
    this.#restores = restores;
    this.#conflicts = conflicts;
  }

  onOpened(where: readonly string[]): void {
    this.#opened.push(...where);
  }

  /**
   * Scans one batch of agents, and sets the timer `look` for the next batch. After the last batch, it reports the incidents,
   * replaces leads and requests the restarts that are due.
   */
  scan(now: number, random: Random, out: Effects): void {
    const { recovery, places } = this.#region;
    if (!this.#scanBatch(now)) return out.timer('look', now + 1);
    out.timer('look', now + BEAT_MS);
    const { anomalies, unstable, spikes, gone } = this.#progress;
    this.#progress = emptyScan();
    this.anomalies = anomalies;
    this.unstable = unstable;
    this.#reportSpikes(spikes, now, out);
    this.#reportBreakers(now, out);
    for (const [sector, agents] of gone) {
      if (agents >= Math.max(GONE_MIN, GONE_SHARE * this.#agentsIn(`sector/${sector}`))) {
        const done = 'went offline together; their hosts are restarting them';
        this.#region.reportIncident(
          { failure: 'AGENT_CRASH', where: `sector/${sector}`, agents, done, escalated: false },
          now,
          out,
        );
      }
    }
    recovery.storeCounts(out);
    // Here a cascade is a failure that spreads through a sector. Opening the sector's breaker isolates it.
    const cascade = recovery.detectCascade(now);
    if (cascade !== null) {
      this.#region.breakers.trip('sector', cascade.sector, now);
      const done = `sector isolated: failures per 5 s rose (${cascade.failures.join(', ')})`;
      const where = `sector/${cascade.sector}`;
      const agents = cascade.failures.at(-1)!;
      this.#region.reportIncident({ failure: 'CASCADE_FAILURE', where, agents, done, isolates: true }, now, out);
    }
    if (recovery.open > 0 || this.#region.outages.open.length > 0) this.#hosts.checkOutages(now, out);
    this.#replaceLeads(out);
    // `escalate` lists the agents whose restart has just failed for the second time.
    const { agents, escalate } = recovery.due(now, random);
    const restartable = agents.filter(
      (agent) =>
        !this.#region.quarantined.has(agent) && !this.#hosts.views[places.hostOf(places.topology.clusterOf[agent]!)]!.isLost,
    );
    // `false` means no reload: an agent that turns out to be running is left alone.
    this.#restores.request(restartable, false, now, out);
    if (escalate.length > 0) {
      this.#region.reportIncident(
        {
          failure: 'AGENT_CRASH',
          where: `agent/${escalate[0]}`,
          agents: escalate.length,
          done: 'the restart failed again; retrying with backoff',
        },
        now,
        out,
      );
    }
  }

  /** Scans the next batch for agents that are offline, recovered or slow. Returns true when the scan is complete. */
  #scanBatch(now: number): boolean {
    const { registry, recovery } = this.#region;
    const { clusterOf, sectorOf, classOf } = this.#region.places.topology;
    const progress = this.#progress;
    const until = Math.min(this.#region.agents.length, progress.next + SCAN_AGENTS);
    for (; progress.next < until; progress.next++) {
      const agent = this.#region.agents[progress.next]!;
      const state = registry.state[agent]!;
      if (state < OFFLINE) {
        if (recovery.open > 0) recovery.markRecovered(agent, now);
        if (isUnstable(registry, agent)) progress.unstable += 1;
        const excessMs = registry.impedanceMs[agent]! - registry.usualMs[agent]!;
        // An agent is slow if its impedance is both `SPIKE_MS` above and more than twice its usual value. People never count.
        if (excessMs < SPIKE_MS || classOf[agent] === HUMAN || excessMs <= registry.usualMs[agent]!) continue;
        progress.anomalies += 1;
        if (!detectAnomalies(this.#region.estimator, agent).includes('spike')) continue;
        const cluster = clusterOf[agent]!;
        progress.spikes.set(cluster, (progress.spikes.get(cluster) ?? 0) + 1);
      } else if (state === OFFLINE && !recovery.isOpen(agent)) {
        const cluster = clusterOf[agent]!;
        const { heardAt, endedAt } = this.#hosts.views[this.#region.places.hostOf(cluster)]!;
        const isHostAlive = now - heardAt < 2 * BEAT_MS;
        // An agent that has never reported to this coordinator counts as lost only if its host is sending heartbeats and the
        // agent has had time to start.
        if (!this.#region.hasReported(agent) && (!isHostAlive || this.#region.isNew(agent, now))) continue;
        const sector = sectorOf[cluster]!;
        recovery.markLost(agent, sector, now);
        // Do not count the agents of a silent or recently crashed host, because the host's own incident covers them.
        if (isHostAlive && now - endedAt > LOST_MS) progress.gone.set(sector, (progress.gone.get(sector) ?? 0) + 1);
      }
    }
    return until === this.#region.agents.length;
  }

  /**
   * Reports each cluster's spike once. `slow` counts the slow agents by cluster. If many clusters spike together, it reports one
   * incident for the busy machine instead.
   */
  #reportSpikes(slow: ReadonlyMap<number, number>, now: number, out: Effects): void {
    const hasIdleHost = (cluster: number): boolean => !this.#hosts.isBusy(this.#region.places.hostOf(cluster), now);
    const spiking = [...slow].filter(([, count]) => count >= SPIKING_MIN);
    const fresh = spiking.filter(([cluster]) => !this.#spiking.has(cluster));
    const wasBusy = this.#spiking.size > SPIKES_AT_ONCE;
    this.#spiking = new Set(spiking.map(([cluster]) => cluster));
    const failure = 'IMPEDANCE_SPIKE';
    if (spiking.length > SPIKES_AT_ONCE) {
      const agents = spiking.reduce((sum, [, count]) => sum + count, 0);
      const done = `${spiking.length} clusters slowed down together: the machine is busy, so none was isolated`;
      if (!wasBusy) this.#region.reportIncident({ failure, where: 'mesh', agents, done, escalated: false, times: 1 }, now, out);
    } else {
      for (const [cluster, agents] of fresh) {
        if (hasIdleHost(cluster)) {
          this.#region.reportIncident(
            { failure, where: `cluster/${cluster}`, agents, done: 'several agents of the cluster are slow; routing around them' },
            now,
            out,
          );
        }
      }
    }
  }

  /**
   * Reports all opened breakers as one incident, since they usually share a cause. A cluster is left out if its sector's breaker
   * opened too.
   */
  #reportBreakers(now: number, out: Effects): void {
    const opened = [...new Set(this.#opened.splice(0))]; // a breaker may open twice between scans
    const { sectorOf } = this.#region.places.topology;
    const needsOwnReport = (where: string): boolean =>
      where.startsWith('sector') || !opened.includes(`sector/${sectorOf[Number(where.slice('cluster/'.length))]}`);
    const reported = opened.filter(needsOwnReport);
    if (reported.length === 0) return;
    const agents = reported.reduce((sum, where) => sum + this.#agentsIn(where), 0);
    const done = `agents send heartbeats but no answers: no new work for 30 s in ${reported.slice(0, 5).join(', ')}${reported.length > 5 ? ' and more' : ''}`;
    const where = reported.length === 1 ? reported[0]! : 'mesh';
    this.#region.reportIncident({ failure: 'TRANSIENT_NETWORK', where, agents, done, isolates: true }, now, out);
  }

  #agentsIn(where: string): number {
    const { topology } = this.#region.places;
    const number = Number(where.slice(where.indexOf('/') + 1));
    const clusters = where.startsWith('sector') ? topology.clustersOf(number) : [number];
    return clusters.reduce((sum, cluster) => sum + topology.members(cluster).length, 0);
  }

  /**
   * Handles a host's reply to a restart request. An agent's `context` is the hash of the broadcasts that it has received. A
   * request with `reload` also restarts running agents, so that they load the context in the request.
   */
  restored(data: mesh.Restored, { now, random }: Context, out: Effects): void {
    const request = this.#restores.take(data.id);
    if (request === undefined) return;
    for (const agent of data.failed) this.#region.recovery.failed(agent, now, random);
    for (const [i, agent] of data.agents.entries()) {
      const context = data.context[i] ?? 0;
      // A reloaded agent must have the requested context. The exception is context 0: a fresh agent, to which the broadcasts will
      // be replayed.
      if (request.reload === true && request.context !== 0 && context !== 0 && context !== request.context) {
        this.#region.recovery.failed(agent, now, random); // it loaded the wrong context
        continue;
      }
      this.#region.registry.context[agent] = context;
      this.#conflicts.stopWatching(agent);
      this.#region.release(agent, out);
      // Only a reload resolves the conflicts for which the agent was quarantined.
      if (request.reload === true) this.#conflicts.reloaded(agent, context, now, out);
    }
  }

  /**
   * Replaces each cluster lead and each sector's coordinating agent that is down. In `topology`, -1 means that no agent has the
   * role.
   */
  #replaceLeads(out: Effects): void {
    const { topology } = this.#region.places;
    const isUp = (agent: number): boolean => this.#region.registry.state[agent]! < OFFLINE;
    for (let sector = 0; sector < topology.shape.sectors; sector++) {
      if (this.#region.places.regionOf(sector) !== this.#region.me) continue;
      for (const cluster of topology.clustersOf(sector)) {
        if (
          topology.lead[cluster]! !== -1 &&
          !isUp(topology.lead[cluster]!) &&
          this.#region.hasReported(topology.lead[cluster]!)
        ) {
          if (topology.promote(cluster, isUp)) out.measure('skein_mesh_promotions_total', 1);
        }
      }
      const coordinator = topology.coordinator[sector]!;
      if (coordinator !== -1 && !isUp(coordinator) && this.#region.hasReported(coordinator)) topology.takeOver(sector, isUp);
    }
  }
}

interface Scan {
  next: number;
  anomalies: number;
  unstable: number;
  /** Slow agents by cluster, and lost agents by sector. */
  readonly spikes: Map<number, number>;
  readonly gone: Map<number, number>;
}

function emptyScan(): Scan {
  return { next: 0, anomalies: 0, unstable: 0, spikes: new Map(), gone: new Map() };
}
