/**
 * The coordinator of one region of a mesh, where a region is a set of sectors. It runs its part of each operation as a
 * `Dispatch`, and sends the mesh's root a report on its agents every second. It keeps working without the root. It passes all
 * other input to these classes:
 *   `HostLiveness`     heartbeats of the hosts that run the agents
 *   `AgentRecovery`    finding and restarting lost agents, on the timer `look`
 *   `ConflictHandler`  agents whose state contradicts a message or their peers
 *   `OperatorActions`  commands such as heal and isolate
 *
 * Messages are handled by methods that are named after their contracts, such as `instruct`, `prepared` or `turn` (the decision to
 * postpone, abort or commit an operation).
 *
 * Each cluster has a lead and each sector a coordinating agent, but those are ordinary agents: this class makes the decisions for
 * them. Conflicts, quarantines and capability changes are stored; latency measurements are not. An agent's "context" is a hash of
 * the broadcasts that it has received.
 */
import { mesh } from '../../../core/contracts/index.ts';
import type { Json } from '../../../core/kernel/index.ts';
import type { Context, Effects } from '../../../core/ports/index.ts';
import { AccuracyCounts } from './accuracy.ts';
import { planArrival } from './arrival.ts';
import type { Breakers } from '../../../features/mesh/core/breakers.ts';
import type { ClockEstimate } from '../../../features/mesh/core/clock-bound.ts';
import type { ConflictLog } from '../../../features/mesh/core/conflicts.ts';
import { Dispatch, type DispatchContext } from './dispatch.ts';
import type { Estimator } from './estimator.ts';
import { History } from './history.ts';
import { PrepareTimes } from './module-plan.ts';
import { hostPart, type MeshPlacement } from './placement.ts';
import type { Recovery } from './recovery.ts';
import { ACTIVE, OFFLINE, type Registry } from './registry.ts';
import type { Outages } from './availability.ts';
import { Survey } from './survey.ts';
import { PEERS_MIN, Suspicions } from './suspicions.ts';
import { BEAT_MS, Region } from './region.ts';
import { Capabilities } from './capabilities.ts';
import { Restores } from './restores.ts';
import { HostLiveness } from './host-liveness.ts';
import { ConflictHandler } from './conflict-handler.ts';
import { AgentRecovery } from './agent-recovery.ts';
import { OperatorActions } from './operator-actions.ts';

/** The interval between reports to the root. It leaves time for transport, so that the root's data is at most a second old. */
const REPORT_MS = 900;
const SECTOR_DETAIL_INTERVAL_MS = 9_000; // how often a report includes each sector's latency distribution; 9 s, so that one goes out every 10 s
/** The number of agents whose impedance is recomputed in one actor input, which takes about 0.1 ms of CPU. */
const REFRESH_AGENTS = 4_096;
const REFRESH_TAU = 0.97; // the latency quantile used as the impedance; operations use the same by default
/**
 * Updating the latency estimates from finished operations ("learning") normally waits while any operation is being planned. With
 * more operations in progress than this, planning never pauses, so learning does not wait.
 */
const DEFERRED_LEARNING_MAX = 16;
/**
 * Some questions go only to a sample of evenly spaced agents. The n-th sample starts at the offset n times the golden ratio,
 * modulo 1. Reaching every agent then takes at most twice as many questions as the theoretical minimum.
 */
const GOLDEN = 0.618034;
/** The most characters of an agent's text that are quoted in a report or an incident. */
const SHOWN_CHARS = 80;

export class Coordinator implements DispatchContext {
  readonly places: MeshPlacement;
  readonly registry: Registry;
  readonly estimator: Estimator;
  readonly breakers: Breakers;
  readonly accuracy: AccuracyCounts = new AccuracyCounts();
  readonly prepareTimes: PrepareTimes = new PrepareTimes();
  readonly planArrival: typeof planArrival;
  readonly conflicts: ConflictLog;
  readonly recovery: Recovery;
  readonly history: History;
  readonly outages: Outages;
  /** This coordinator's number, which is also the number of its region. */
  readonly me: number;
  /** The timestamp of the root's last heartbeat (`at`), and when it arrived (`heard`). */
  readonly pulse: { at: number; heard: number } = { at: 0, heard: 0 };
  /** The last report sent to the root. */
  state: mesh.RegionState | null = null;
  readonly #dispatches = new Map<string, Dispatch>();
  readonly #region: Region;
  readonly #capabilities: Capabilities;
  readonly #hosts: HostLiveness;
  readonly #conflicts: ConflictHandler;
  readonly #agents: AgentRecovery;
  readonly #operator: OperatorActions;
  readonly #isFrozen: (target: string) => boolean;
  readonly #suspicions = new Suspicions();
  #sampleCount = 0;
  #nextToRefresh = 0;
  /**
   * The survey in progress: a pass over all agents that summarizes their latencies for the next report. `surveyed` is the last
   * complete survey.
   */
  #survey: Survey | null = null;
  surveyed: Survey | null = null;
  #sectorDetailSentAt = -Infinity;
  #sequence = 0;

  constructor(places: MeshPlacement, me: number, isFrozen: (target: string) => boolean, plan: typeof planArrival = planArrival) {
    this.places = places;
    this.planArrival = plan;
    this.me = me;
    this.#isFrozen = isFrozen;
    const region = (this.#region = new Region(places, me));
    this.registry = region.registry;
    this.estimator = region.estimator;
    this.breakers = region.breakers;
    this.conflicts = region.conflicts;
    this.recovery = region.recovery;
    this.outages = region.outages;
    this.history = new History(Math.ceil(places.topology.shape.sectors / places.layout.regions.length));
    const restores = new Restores(region);
    this.#capabilities = new Capabilities(region);
    this.#hosts = new HostLiveness(region, restores, {
      onClockJump: (host, now, out) =>
        this.#conflicts.settleClocks(host, "the host's clock jumped; earlier samples were discarded", now, out),
      onContext: (agent, context, now) => this.#conflicts.watchContext(agent, context, now),
    });
    this.#conflicts = new ConflictHandler(region, this.#hosts, restores, this.#capabilities);
    this.#agents = new AgentRecovery(region, this.#hosts, restores, this.#conflicts);
    this.#operator = new OperatorActions(region, restores, this.#conflicts, this.#capabilities);
    this.registerAgents(0, 0);
  }

  /** Registers the agents whose numbers are `first` or higher. */
  registerAgents(first: number, now: number): void {
    this.#region.expectFrom(first, now);
    const { topology } = this.places;
    if (this.registry.size < topology.agents) this.registry.grow();
    for (let agent = first; agent < topology.agents; agent++) this.#capabilities.describe(agent);
    this.#region.listAgents();
  }

  load(table: string, key: string, value: Json): void {
    if (table === 'conflict' || table === 'settled') return this.conflicts.load(table, value);
    if (table === 'incident' || table === 'lost') return this.recovery.load(table, key, value);
    if (table === 'quarantine') {
      this.#region.quarantined.add(Number(key));
      this.registry.setState(Number(key), 'quarantined');
    }
    // These records exist only after a backup was restored.
    if (table === 'measured') this.registry.importMeasurements(Number(key), value as readonly number[]);
    if (table === 'outage') this.outages.load(value);
    // The table `home` has the new host of each cluster that was moved.
    if (table === 'home') this.places.move(Number(key), value as number);
    this.#capabilities.load(table, key, value);
  }

  start(now: number, out: Effects): void {
    this.#hosts.start(now);
    this.#region.expectFrom(0, now);
    this.#sampleCount = Math.floor(now / BEAT_MS) % 1_000_000; // so that a restart does not sample the same agents again
    out.timer('beat', now);
    out.timer('look', now + 250);
    out.timer('report', now + 500);
    out.timer('refresh', now + 100);
  }

  timer(key: string, { now, random }: Context, out: Effects): void {
    if (key === 'beat') return this.#beat(now, out);
    if (key === 'look') return this.#agents.scan(now, random, out);
    if (key === 'report') return this.#report(now, out);
    if (key === 'refresh') return this.#refresh(now, out);
    if (key.startsWith('operation/')) this.#step(key.slice('operation/'.length), now, out);
  }

  #beat(now: number, out: Effects): void {
    this.#hosts.beat(now, out);
    this.#conflicts.check(now, out);
    out.timer('beat', now + BEAT_MS);
  }

  /** Recomputes the impedance of the next batch of agents. The timer is paced to cover the region once per heartbeat interval. */
  #refresh(now: number, out: Effects): void {
    const from = this.#nextToRefresh;
    const part = this.#region.agents.subarray(from, from + REFRESH_AGENTS);
    this.estimator.refresh(now, REFRESH_TAU, part);
    this.#nextToRefresh = from + part.length >= this.#region.agents.length ? 0 : from + part.length;
    const rounds = Math.max(1, Math.ceil(this.#region.agents.length / REFRESH_AGENTS));
    out.timer('refresh', now + Math.max(10, Math.floor(BEAT_MS / rounds)));
  }

  // ---- operations ---------------------------------------------------------------------------------------------------

  instruct(order: mesh.Instruct, source: string, now: number, out: Effects): void {
    const { operation, stands_in_for: replacedCoordinator } = order;
    const key = replacedCoordinator === undefined ? operation : `${operation}>${replacedCoordinator}`;
    if (!this.#dispatches.has(key)) this.#dispatches.set(key, new Dispatch(order, hostPart(source), this, now));
    this.#step(key, now, out);
  }

  turn(turn: mesh.Turn, now: number, out: Effects): void {
    this.#forEachDispatch(turn.operation, now, out, (dispatch) => dispatch.turn(turn, now, out));
  }

  prepared(data: mesh.Prepared, source: string, now: number, out: Effects): void {
    this.#forEachDispatch(data.operation, now, out, (dispatch) => dispatch.prepared(data, this.#hostIndex(source), now, out));
  }

  committed(data: mesh.Committed, source: string, now: number, out: Effects): void {
    this.#forEachDispatch(data.operation, now, out, (dispatch) => dispatch.committed(data, this.#hostIndex(source), now));
  }

  /**
   * Calls `act` on each dispatch of an operation, and then advances it. Besides this coordinator's own dispatch, there is one for
   * each failed coordinator that it stands in for.
   */
  #forEachDispatch(operation: string, now: number, out: Effects, act: (dispatch: Dispatch) => void): void {
    for (const [key, dispatch] of this.#dispatches) {
      if (dispatch.order.operation !== operation) continue;
      act(dispatch);
      this.#step(key, now, out);
    }
  }

  #step(key: string, now: number, out: Effects): void {
    const dispatch = this.#dispatches.get(key);
    if (dispatch === undefined) return;
    const next = dispatch.step(now, out);
    if (next === null) this.#dispatches.delete(key);
    out.timer(`operation/${key}`, next);
  }

  // ---- the methods of `DispatchContext`, which dispatch.ts documents ------------------------------------------------

  isNew(agent: number, now: number): boolean {
    return this.#region.isNew(agent, now);
  }

  isFrozen(cluster: number): boolean {
    return this.#isFrozen(`cluster/${cluster}`) || this.#isFrozen(`sector/${this.places.topology.sectorOf[cluster]!}`);
  }

  isStopped(agent: number): boolean {
    return this.#isFrozen('mesh') || this.#isFrozen(`agent/${agent}`) || this.isFrozen(this.places.topology.clusterOf[agent]!);
  }

  hostClock(host: number, now: number): ClockEstimate {
    return this.#hosts.hostClock(host, now);
  }

  endedSince(host: number, at: number): boolean {
    return this.#hosts.views[host]!.endedAt >= at;
  }

  isBusy(host: number, now: number): boolean {
    return this.#hosts.isBusy(host, now);
  }

  /**
   * Called when the latencies of a cluster's agents have shifted together, which suggests manipulation. Opens the cluster's
   * circuit breaker, replaces its lead and reports an incident for an operator.
   */
  onCoordinated(cluster: number, now: number, out: Effects): void {
    this.breakers.trip('cluster', cluster, now);
    this.places.topology.promote(cluster, (agent) => this.registry.state[agent] === ACTIVE);
    const done = 'latency estimates frozen, cluster isolated, lead replaced';
    this.#region.reportIncident(
      { failure: 'IMPEDANCE_SPIKE', where: `cluster/${cluster}`, agents: 1, done, isolates: true },
      now,
      out,
    );
  }

  isPlanning(): boolean {
    if (this.#dispatches.size > DEFERRED_LEARNING_MAX) return false; // otherwise continuous load would prevent learning
    for (const dispatch of this.#dispatches.values()) if (dispatch.isPlanning) return true;
    return false;
  }

  busyAgents(): ReadonlySet<number> {
    return new Set([...this.#dispatches.values()].flatMap(({ picked }) => picked));
  }

  onOpened(where: readonly string[]): void {
    this.#agents.onOpened(where);
  }

  /**
   * Plans the next question to a sample of the agents. `from` is the sample's starting offset. `again` has one group for each
   * agent that has contradicted its peers: that agent, followed by some peers from its cluster to compare it with.
   */
  nextSample(): { readonly from: number; readonly again: readonly (readonly number[])[] } {
    this.#sampleCount += 1;
    const { topology } = this.places;
    const isUp = (agent: number): boolean => this.registry.state[agent]! < OFFLINE;
    const again = this.#suspicions.agents.map((agent) => {
      const others = topology.members(topology.clusterOf[agent]!).filter((each) => each !== agent && isUp(each));
      // Rotate the peers, because one of them may be faulty too.
      return [agent, ...others.map((_, i) => others[(i + this.#sampleCount * PEERS_MIN) % others.length]!).slice(0, PEERS_MIN)];
    });
    return { from: (this.#sampleCount * GOLDEN) % 1, again };
  }

  /** Quarantines agents that repeatedly contradict their peers. */
  onAnswers(question: string, answers: ReadonlyMap<number, string>, now: number, out: Effects): void {
    const { classOf, clusterOf } = this.places.topology;
    const peers = { classOf, clusterOf, context: this.registry.context };
    for (const { agent, times, said, peersSaid } of this.#suspicions.checkAnswers(question, answers, peers, now)) {
      this.#region.quarantine(agent, 'contradicts its peers', now, out);
      const own = said.slice(0, SHOWN_CHARS);
      const theirs = peersSaid.slice(0, SHOWN_CHARS);
      const done = `quarantined after ${times} contradictions; last answer "${own}", peers said "${theirs}"`;
      this.#region.reportIncident({ failure: 'BYZANTINE_BEHAVIOR', where: `agent/${agent}`, agents: 1, done }, now, out);
    }
  }

  // ---- input from hosts, agents and operators -----------------------------------------------------------------------

  hostState(data: mesh.HostState, source: string, now: number, out: Effects): void {
    this.#hosts.hostState(data, source, now, out);
  }

  hostEnded(data: mesh.HostEnded, now: number, out: Effects): void {
    this.#hosts.hostEnded(data, now, out);
  }

  moved(data: mesh.Moved, out: Effects): void {
    this.#hosts.moved(data, out);
  }

  restored(data: mesh.Restored, context: Context, out: Effects): void {
    this.#agents.restored(data, context, out);
  }

  conflict(data: mesh.Conflicts, now: number, out: Effects): void {
    this.#conflicts.conflict(data, now, out);
  }

  plan(request: mesh.Operate, now: number): Readonly<Record<string, number>> {
    return this.#operator.plan(request, now);
  }

  operate(request: mesh.Operate, now: number, out: Effects): Readonly<Record<string, number>> {
    return this.#operator.operate(request, now, out);
  }

  get excluded(): string[] {
    return this.#capabilities.excluded;
  }

  /** Handles the heartbeat that a standalone agent sends every 5 s. A host sends `hostState` for all of its agents instead. */
  heartbeat({ agent_id: id, timestamp, impedance }: mesh.Heartbeat, source: string, now: number): void {
    const agent = this.#verifiedSender(id, source);
    if (agent === null) return;
    this.registry.recordHeartbeat(agent, Math.min(timestamp, now), impedance.current_queue_depth);
    this.#conflicts.watchContext(agent, Number.parseInt(impedance.current_context_hash.slice(0, 8), 16), now);
  }

  /**
   * Counts an agent's acknowledgement towards its reliability. `trinary_state` is 1 for ready, -1 for a conflict, or 0 for
   * pending.
   */
  acknowledged({ agent_id: id, trinary_state: state }: mesh.Acknowledge, source: string, now: number): void {
    const agent = this.#verifiedSender(id, source);
    if (agent !== null && state !== 0) this.registry.record(agent, now, state === 1);
  }

  /**
   * Returns the agent number in an id such as `agent:mesh/812`. Returns null if the agent is not in this region, or if the
   * message's `source` is neither that agent nor its host.
   */
  #verifiedSender(id: string, source: string): number | null {
    const agent = Number(id.slice(id.lastIndexOf('/') + 1));
    if (!Number.isInteger(agent) || agent < 0 || agent >= this.registry.size || !this.#region.owns(agent)) return null;
    const { layout, topology } = this.places;
    const isOwn = source === id || hostPart(source) === layout.hosts[this.places.hostOf(topology.clusterOf[agent]!)];
    return isOwn ? agent : null;
  }

  // ---- reports to the root ------------------------------------------------------------------------------------------

  /** Advances the survey by one batch of agents. Once the survey is complete, sends the region's report to the root. */
  #report(now: number, out: Effects): void {
    const withSectors = now - this.#sectorDetailSentAt >= SECTOR_DETAIL_INTERVAL_MS;
    this.#survey ??= new Survey(this.places, this.registry, this.breakers, this.#region.agents, withSectors ? this.me : null);
    if (!this.#survey.walk(now)) return out.timer('report', now + 1);
    out.timer('report', now + REPORT_MS);
    const survey = (this.surveyed = this.#survey);
    this.#survey = null;
    if (survey.sectorLeads !== null) this.#sectorDetailSentAt = now;
    const { sectors, ...columns } = this.health();
    const impedance = sectors.map((sector) => Math.round(survey.meanImpedanceMs(sector)));
    const escalated = this.escalated(now);
    const { excluded } = this;
    const data: mesh.RegionState = {
      coordinator: this.me,
      sequence: (this.#sequence += 1),
      at: now,
      pulse_at: this.pulse.at,
      pulse_heard: this.pulse.heard,
      sectors,
      ...columns,
      impedance_ms: impedance,
      open_sectors: [...this.breakers.openSectors(now)],
      open_clusters: this.breakers.openClusters(now).slice(0, mesh.ROWS_MAX),
      anomalies: this.#agents.anomalies,
      unstable: this.#agents.unstable,
      leads: survey.leads,
      ...(survey.sectorLeads === null ? {} : { sector_leads: survey.sectorLeads }),
      best: survey.best,
      conflicts_hour: this.conflicts.since(now - 36e5),
      ...(escalated === null ? {} : { escalated }),
      ...(excluded.length === 0 ? {} : { excluded }),
    };
    this.state = data;
    const members = sectors.map(
      (_, i) => columns.active[i]! + columns.degraded[i]! + columns.offline[i]! + columns.quarantined[i]!,
    );
    const up = sectors.map((_, i) => columns.active[i]! + columns.degraded[i]!); // slow agents still count as up
    this.history.record(now, up, members, impedance);
    out.send({
      contract: mesh.RegionStateReport,
      data,
      audience: this.places.layout.root,
      subject: 'region',
      priority: 3,
      ttl: 5_000,
    });
  }

  escalated(now: number): mesh.Urgent | null {
    const urgent = this.conflicts.escalated(now);
    if (urgent === null) return null;
    const { id, agent, type, priority, at, resolveBy, expected, received } = urgent.first;
    return {
      count: urgent.count,
      id,
      agent,
      type,
      priority,
      at,
      resolve_by: resolveBy,
      expected: expected.slice(0, SHOWN_CHARS),
      received: received.slice(0, SHOWN_CHARS),
    };
  }

  /** Current agent counts by state, for each sector of the region. */
  health(): Pick<mesh.RegionState, 'sectors' | 'active' | 'degraded' | 'offline' | 'quarantined'> {
    const sectors: number[] = [];
    const columns = { active: [] as number[], degraded: [] as number[], offline: [] as number[], quarantined: [] as number[] };
    for (let sector = 0; sector < this.places.topology.shape.sectors; sector++) {
      if (this.places.regionOf(sector) !== this.me) continue;
      sectors.push(sector);
      const counts = this.registry.countsOfSector(sector);
      for (const state of ['active', 'degraded', 'offline', 'quarantined'] as const) columns[state].push(counts[state]);
    }
    return { sectors, ...columns };
  }

  #hostIndex(source: string): number {
    return this.places.layout.hosts.indexOf(hostPart(source));
  }
}
