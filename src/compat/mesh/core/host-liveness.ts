/**
 * The part of a mesh coordinator that exchanges heartbeats with the hosts that run its agents. The coordinator sends a `Beat`,
 * and each host sends a `HostState`. This class tracks which hosts are alive and how their clocks differ, and moves the agents of
 * a lost host to the other hosts. The table `home` stores the host of each moved cluster of agents. `Region` holds the state that
 * the coordinator's parts share, and `Restores` tracks its requests to restart agents.
 */
import { mesh } from '../../../core/contracts/index.ts';
import { fromBase64 } from '../../../core/kernel/index.ts';
import type { Effects } from '../../../core/ports/index.ts';
import type { HealthCounts } from '../../../core/structures/index.ts';
import { ClockBound, type ClockEstimate } from '../../../features/mesh/core/clock-bound.ts';
import { applyHostHeartbeat } from './host-heartbeat.ts';
import { hostPart, encodeRuns } from './placement.ts';
import { OFFLINE } from './registry.ts';
import { SERVING_PERMILLE } from './availability.ts';
import { BEAT_MS, type Region } from './region.ts';
import type { Restores } from './restores.ts';

/**
 * A host that is silent for this many heartbeat intervals gets no work. After `LOST_MS`, it is *lost*, and its agents move to
 * other hosts.
 */
const MISSED_BEATS_MAX = 3.5;
export const LOST_MS = 30_000;
/** After this many heartbeats with the wrong number of agents, the host is sent its list of agents again. */
const MISMATCHED_BEATS_MAX = 3;
const LATE_MS = 250;
/** A host whose event loop lags by more than this is busy. A healthy loop lags by a few milliseconds. */
const BUSY_MS = 25;

/** What the coordinator knows about a host. `sequence` and `heardAt` are the number and arrival time of its last heartbeat. */
export interface HostView {
  sequence: number;
  heardAt: number;
  /** Estimates the host's clock offset from the round trips of heartbeats. */
  clock: ClockBound;
  /** The error bound that the host's own clock synchronization guarantees; Infinity if it states none. */
  claimedMs: number;
  /** Silent for so long that its agents were moved. */
  isLost: boolean;
  /** When the host last exited, losing the messages it had received. */
  endedAt: number;
  /** Event loop lag (p99) from its last heartbeat. */
  wakeLateMs: number;
  /** Consecutive heartbeats that reported the wrong number of agents. */
  differs: number;
}

/**
 * Receives the events in heartbeats that matter for conflict handling: a jump of the host's clock, and each agent's context (a
 * hash of the broadcasts that it has received).
 */
export interface HeartbeatListener {
  onClockJump(host: number, now: number, out: Effects): void;
  onContext(agent: number, context: number, now: number): void;
}

export class HostLiveness {
  readonly #region: Region;
  readonly #restores: Restores;
  readonly #listener: HeartbeatListener;
  readonly #hosts: HostView[];
  #beatDue = Infinity;

  constructor(region: Region, restores: Restores, listener: HeartbeatListener) {
    this.#region = region;
    this.#restores = restores;
    this.#listener = listener;
    this.#hosts = region.places.layout.hosts.map(() => ({
      sequence: 0,
      heardAt: 0,
      clock: new ClockBound(),
      claimedMs: Infinity,
      isLost: false,
      endedAt: -Infinity,
      wakeLateMs: 0,
      differs: 0,
    }));
  }

  get views(): readonly Readonly<HostView>[] {
    return this.#hosts;
  }

  start(now: number): void {
    for (const host of this.#hosts) host.heardAt = now;
  }

  resetClock(host: number): void {
    this.#hosts[host]!.clock = new ClockBound();
  }

  hostClock(host: number, now: number): ClockEstimate {
    const { clock, claimedMs } = this.#hosts[host]!;
    return clock.withClaim(claimedMs, now) ?? { offsetMs: 0, boundMs: claimedMs };
  }

  isBusy(host: number, now: number): boolean {
    const { heardAt, wakeLateMs } = this.#hosts[host]!;
    return wakeLateMs > BUSY_MS || now - heardAt > this.#region.places.beatMs(host) + LATE_MS;
  }

  /** Handles a host's heartbeat: updates the estimate of its clock, and the liveness, queue depth and context of its agents. */
  hostState(data: mesh.HostState, source: string, now: number, out: Effects): void {
    const host = this.#hosts[data.host];
    const alive = fromBase64(data.alive);
    if (host === undefined || alive === null || this.#region.places.layout.hosts[data.host] !== hostPart(source)) return;
    const agents = this.#region.places.agentsOn(data.host);
    host.claimedMs = data.clock_bound_us === undefined ? Infinity : data.clock_bound_us / 1_000;
    // The host echoes the coordinator's last heartbeat, which completes a round trip for estimating its clock offset.
    if (data.beat_at > 0) {
      const exchange = { sent: data.beat_at, received: data.beat_heard, answered: data.at, returned: now };
      if (host.clock.addExchange(exchange) === 'jumped') this.#listener.onClockJump(data.host, now, out);
    }
    if (data.agents !== agents.length) {
      // The host has an outdated list of agents. Either it was declared lost and has returned, or it missed that the mesh grew.
      // Wait a few heartbeats before correcting it, because another coordinator may be about to do so.
      host.differs += 1;
      if (host.differs >= MISMATCHED_BEATS_MAX) this.#sendAgentList(data.host, now, out);
      host.heardAt = now;
      return;
    }
    host.differs = 0;
    const { offsetMs } = this.hostClock(data.host, now);
    const rows = data.index.map((index, i) => ({ index, queueDepth: data.depth[i] ?? 0, queueAgeMs: data.age_ms[i] ?? 0 }));
    const beat = { at: data.at, sequence: data.sequence, alive, rows, wakeLateMs: data.wake_late_us / 1_000 };
    if (!applyHostHeartbeat(this.#region.registry, agents, beat, offsetMs, host).ok) return;
    host.heardAt = now;
    host.wakeLateMs = beat.wakeLateMs;
    host.isLost = false;
    if (this.#region.outages.open.length > 0) this.checkOutages(now, out);
    for (const [i, index] of data.index.entries()) this.#listener.onContext(agents[index]!, data.context[i] ?? 0, now);
  }

  /**
   * Handles the exit of a host, which is then restarted. Its agents are offline until its next heartbeat. An agent that crashed
   * the host stays quarantined until an operator heals it.
   */
  hostEnded({ host: number, why, agent }: mesh.HostEnded, now: number, out: Effects): void {
    const host = this.#hosts[number];
    if (host === undefined) return;
    host.endedAt = now;
    const { registry, places } = this.#region;
    const up = places.agentsOn(number).filter((each) => this.#region.owns(each) && registry.state[each]! < OFFLINE);
    for (const each of up) registry.setState(each, 'offline');
    const blamed = agent !== undefined && agent < registry.size && this.#region.owns(agent) ? agent : null;
    if (blamed !== null) {
      this.#region.quarantine(blamed, `its module crashed its host: ${why}`, now, out);
      // Cancel any restart that was requested while the host was silent, because its completion would lift this quarantine.
      this.#restores.cancelFor(blamed);
    }
    const done = `${why}; restarted${blamed === null ? '' : ` without agent ${blamed}, whose module caused it`}`;
    this.#region.reportIncident({ failure: 'AGENT_CRASH', where: `host/${number}`, agents: up.length, done }, now, out);
    this.checkOutages(now, out);
  }

  /**
   * Updates the list of outages. A sector is down if less than 95 % of its agents are running. In a sector that is not down, each
   * cluster is judged by the same rule.
   */
  checkOutages(now: number, out: Effects): void {
    const down = new Set<string>();
    const isDown = ({ active, degraded, offline, quarantined }: HealthCounts): boolean =>
      (active + degraded) * 1_000 < SERVING_PERMILLE * (active + degraded + offline + quarantined);
    const { topology } = this.#region.places;
    for (let sector = 0; sector < topology.shape.sectors; sector++) {
      if (this.#region.places.regionOf(sector) !== this.#region.me) continue;
      const { offline, quarantined } = this.#region.registry.countsOfSector(sector);
      if (offline + quarantined === 0) continue;
      if (isDown(this.#region.registry.countsOfSector(sector))) {
        down.add(`sector/${sector}`);
      } else {
        for (const cluster of topology.clustersOf(sector)) {
          if (isDown(this.#region.registry.counts(cluster))) down.add(`cluster/${cluster}`);
        }
      }
    }
    this.#region.outages.update(down, now, out);
  }

  moved({ clusters, hosts }: mesh.Moved, out: Effects): void {
    for (const [i, cluster] of clusters.entries()) {
      this.#region.places.move(cluster, hosts[i]!);
      out.put('home', String(cluster), hosts[i]!);
    }
  }

  /** Sends a host its complete list of agents, so that missed updates do not matter. */
  #sendAgentList(host: number, now: number, out: Effects): void {
    const data: mesh.Adopt = {
      number: `home/${this.#region.me}/${host}/${now}`,
      runs: encodeRuns(this.#region.places.agentsOn(host)),
    };
    out.send({ contract: mesh.AdoptIntent, data, audience: this.#region.places.layout.hosts[host]!, subject: data.number });
  }

  /** Sends the coordinator's heartbeat to the hosts, then checks for silent hosts. */
  beat(now: number, out: Effects): void {
    // If this timer is late, heartbeats may still be waiting in our own inbox: do not blame the hosts.
    const late = now - this.#beatDue;
    if (late > LATE_MS) for (const host of this.#hosts) host.heardAt += late;
    this.#beatDue = now + BEAT_MS;
    const data: mesh.Beat = { coordinator: this.#region.me, at: now };
    for (const [number, host] of this.#hosts.entries()) {
      const audience = this.#region.places.layout.hosts[number]!;
      // Send nothing to a host that has been silent for half of `LOST_MS`. Without heartbeats it stops its agents, before they
      // are started elsewhere. Once it is lost, its agents have moved, so heartbeats resume.
      if (now - host.heardAt < LOST_MS / 2 || host.isLost) {
        out.send({ contract: mesh.BeatState, data, audience, subject: 'beat', priority: 3, ttl: 5_000 });
      }
    }
    this.#checkHosts(now, out);
  }

  #checkHosts(now: number, out: Effects): void {
    const { registry, places } = this.#region;
    for (const [number, host] of this.#hosts.entries()) {
      const silentMs = now - host.heardAt;
      if (silentMs < MISSED_BEATS_MAX * places.beatMs(number) || host.isLost) continue;
      const agents = places.agentsOn(number).filter((agent) => this.#region.owns(agent));
      if (silentMs < LOST_MS) {
        let gone = 0;
        for (const agent of agents) {
          if (registry.state[agent]! < OFFLINE) {
            registry.setState(agent, 'offline');
            gone += 1;
          }
        }
        if (gone > 0) {
          this.#region.reportIncident(
            {
              failure: 'TRANSIENT_NETWORK',
              where: `host/${number}`,
              agents: gone,
              done: 'three heartbeats missed: no new work until it responds',
              escalated: false,
            },
            now,
            out,
          );
        }
        continue;
      }
      host.isLost = true;
      this.#reassignClusters(number, now, out);
    }
  }

  /** Distributes a lost host's clusters over the remaining hosts. */
  #reassignClusters(lost: number, now: number, out: Effects): void {
    const { places } = this.#region;
    const isAlive = (host: HostView, number: number): boolean => now - host.heardAt < MISSED_BEATS_MAX * places.beatMs(number);
    const alive = this.#hosts.flatMap((host, number) => (isAlive(host, number) ? [number] : []));
    const clusters = new Set(
      places
        .agentsOn(lost)
        .filter((agent) => this.#region.owns(agent))
        .map((agent) => places.topology.clusterOf[agent]!),
    );
    if (alive.length === 0 || clusters.size === 0) return;
    const moved: mesh.Moved = {
      number: `moved/${this.#region.me}/${now}/${lost}`,
      clusters: [...clusters],
      hosts: [...clusters].map((_, i) => alive[i % alive.length]!),
    };
    this.moved(moved, out);
    for (const [region, audience] of places.layout.regions.entries()) {
      if (region !== this.#region.me) out.send({ contract: mesh.MovedEvent, data: moved, audience, subject: moved.number });
    }
    for (const host of new Set(moved.hosts)) this.#sendAgentList(host, now, out);
    const done = `silent for ${LOST_MS / 1_000} s: moved ${clusters.size} clusters to ${alive.length} other hosts`;
    const agents = moved.clusters.reduce((sum, cluster) => sum + places.topology.members(cluster).length, 0);
    this.#region.reportIncident({ failure: 'AGENT_CRASH', where: `host/${lost}`, agents, done }, now, out);
  }
}
