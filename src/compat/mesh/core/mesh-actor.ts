/**
 * The `mesh` actor of a standalone mesh, in which thousands of agents commit operations at one target time. On one host it is the
 * root (also called the orchestrator). On other hosts it is the coordinator of a *region*, a set of sectors. On a single machine
 * it is both. It passes most messages to two classes: the `Conductor` drives operations, and the `Coordinator` manages the
 * region's agents.
 *
 *   root ── pulse, instruct, turn, operate ──▶ coordinators ── beat, prepare, retime, restore ──▶ hosts of agents
 *        ◀── tally, state, escalated ─────────             ◀── prepared, committed, state, conflict ──
 *
 * The actor itself owns the mesh-wide state:
 * - the *mode*, a level of degradation that restricts operations as agents are lost
 * - the frozen targets
 * - the agents that were added ("growth")
 * - which senders may make which requests
 *
 * A coordinator that loses the root keeps working, and rejects only operations beyond its own sectors. Its messages wait in its
 * outbox until a root is back.
 *
 * Besides the tables of those two classes, it stores `frozen`, `growth`, `home` (the hosts of moved clusters), `day` (daily
 * availability), `result` (recent operations) and `backup`. The mode and the regions' reports are not stored.
 *
 * A "pulse" is the root's heartbeat, and a "beat" is a coordinator's. `leadMs` and `leads` are lead times, and a "sketch" is a
 * compact histogram of them.
 */
import { mesh } from '../../../core/contracts/index.ts';
import { assert, canonicalJson, type Millis } from '../../../core/kernel/index.ts';
import { type AnswerTo, type QuestionOf, dispatchQuery } from '../../../core/kernel/queries.ts';
import type { Context, Effects, Actor, ActorInput, StoredRecord, StoredWrite } from '../../../core/ports/index.ts';
import type { Contract, Envelope } from '../../../core/protocol/index.ts';
import type { HealthCounts, Need } from '../../../core/structures/index.ts';
import type { Accuracy } from './accuracy.ts';
import { detectAnomalies, type Anomaly } from './anomaly.ts';
import { clusterSketch, feasibleMs, leadSketch, type planArrival } from './arrival.ts';
import { isMeshOpen } from '../../../features/mesh/core/breakers.ts';
import { CLASSES } from '../../../features/mesh/core/classes.ts';
import { ClockBound, type ClockEstimate } from '../../../features/mesh/core/clock-bound.ts';
import { Conductor, type ConductorView } from './conductor.ts';
import type { ConflictPage, ConflictQuery, ConflictRecord } from '../../../features/mesh/core/conflicts.ts';
import { Coordinator } from './coordinator.ts';
import { TAUS } from './estimator.ts';
import type { Sample } from './history.ts';
import { type Mode, modeForActiveShare, RESTRICTIONS } from '../../../features/mesh/core/modes.ts';
import { type MeshLayout, MeshPlacement, encodeRuns } from './placement.ts';
import type { Incident } from './recovery.ts';
import type { AgentRow, RouteResult } from './registry.ts';
import { Availability, type AvailabilityReport } from './availability.ts';

const PULSE_MS = 1_000;
const LATE_MS = 250;
/** The root or a coordinator counts as lost after this long without a heartbeat or report. */
const SILENT_MS = 3_500;
const HEALTHY_SHARE = 0.95;
const RESULTS_KEPT = 256;
const ESCALATED_KEPT = 256;
const SLOWEST_AGENTS_LISTED = 10;
/** Agents per backup record, which is then about 100 kB. */
const AGENTS_PER_BACKUP_RECORD = 4_096;

export interface MeshActorOptions {
  readonly layout: MeshLayout;
  /** This host's address. */
  readonly me: string;
  /** Replaces `planArrival`, so that a caller can time it. */
  readonly plan?: typeof planArrival;
  readonly stageAnswer?: ConductorView['stageAnswer'];
}

export interface MeshQueries {
  status(): MeshStatus;
  sector(question: { sector: number }): SectorStatus | null;
  agent(question: { agent: number; now: Millis }): AgentStatus | null;
  conflicts(question: ConflictQuery): ConflictPage | null;
  incidents(question: { limit: number }): readonly Incident[] | null;
  escalated(): readonly mesh.Escalated[];
  result(question: { operation: string }): mesh.Result | null;
  route(question: { needs: readonly Need[]; limit: number; cluster?: number; now: Millis }): RouteResult | null;
  calibration(): readonly Calibration[] | null;
  accuracy(): Accuracy | null;
  /** The registry's latency measurements, as records for a backup. */
  measured(): readonly StoredWrite[] | null;
  /** Availability and recovery times. */
  service(): AvailabilityReport;
  /** The history of one sector, with one sample a minute. */
  history(question: { sector: number; minutes: number }): readonly Sample[] | null;
  /** A dry run of an operator's action, which returns counts of what it would affect. */
  plan(question: { operate: mesh.Operate; now: Millis }): Readonly<Record<string, number>> | null;
}

export interface MeshStatus {
  readonly agents: number;
  readonly active: number;
  readonly degraded: number;
  readonly offline: number;
  readonly quarantined: number;
  readonly sectors: number;
  readonly healthySectors: number;
  readonly meanImpedanceMs: number;
  readonly conflictsHour: number;
  /** The number of agents that are over twice as slow as usual. `unstable` counts those whose latency is unpredictable. */
  readonly anomalies: number;
  readonly unstable: number;
  readonly mode: Mode;
  readonly restrictions: readonly string[];
  readonly frozen: readonly string[];
  /** Capabilities from which an operator has excluded a class, such as `D from inference`. */
  readonly excluded: readonly string[];
  /** The sectors whose circuit breaker is open. `openClusters` is the number of such clusters. */
  readonly openSectors: readonly number[];
  readonly openClusters: number;
  /** When the last operation that addressed more than half of the agents finished. */
  readonly lastCascadeAt: Millis | null;
  readonly underWay: Conductor['underWay'];
  /**
   * The coordinators that have stopped reporting. On a coordinator that has lost the root, `aloneSince` is when that happened.
   */
  readonly silentRegions: readonly number[];
  readonly aloneSince: Millis | null;
  /** The number of open conflicts that are critical or overdue, and the most urgent one. Null if there are none. */
  readonly escalated: mesh.Urgent | null;
  /** The uptime in the last month (`upMs`), and the part of it in which at least 95 % of the agents were running (`fullMs`). */
  readonly served: { readonly upMs: number; readonly fullMs: number };
}

export interface SectorStatus {
  readonly sector: number;
  readonly coordinator: number;
  readonly backup: number;
  readonly active: number;
  readonly members: number;
  readonly quarantined: number;
  readonly meanImpedanceMs: number;
  readonly breaker: string;
  readonly clusters: readonly {
    readonly cluster: number;
    readonly lead: number;
    readonly active: number;
    readonly members: number;
    readonly breaker: string;
    /** Whether its latency estimates are frozen, because its agents' latencies shifted together. */
    readonly isFrozen: boolean;
    /** The 95th percentile of its agents' predicted latency. */
    readonly p95Ms: number;
  }[];
  /** The open conflicts of its agents with priority 3 or more, which its coordinator must handle. */
  readonly urgent: readonly ConflictRecord[];
  /** The agents with the highest impedance (predicted latency). */
  readonly slowest: readonly { readonly agent: number; readonly impedanceMs: number; readonly queueDepth: number }[];
}

export interface AgentStatus extends AgentRow {
  /** Its host's clock minus the local one, with an error bound. */
  readonly clock: ClockEstimate;
  readonly anomalies: readonly Anomaly[];
  readonly skills: readonly Need[];
  /** Since when the agent has been down, or null if it is not known to be down. */
  readonly goneSince: Millis | null;
}

/** How well a class's latency predictions held. `covered` is the share that held, which should be close to the quantile `tau`. */
export interface Calibration {
  readonly agentClass: string;
  readonly tau: number;
  readonly covered: number;
  readonly predictions: number;
}

/** What this actor knows about a region: its coordinator's last report, when that arrived, and the coordinator's clock offset. */
interface Region {
  state: mesh.RegionState | null;
  /** The sketch of lead times for each sector. These are reported less often than the rest of the state. */
  readonly sectorLeads: Map<number, readonly number[]>;
  heardAt: Millis;
  readonly clock: ClockBound;
}

export class MeshActor implements Actor<ActorInput, QuestionOf<MeshQueries>, AnswerTo<MeshQueries>> {
  readonly name = 'mesh';
  readonly recordVersion = 1;
  readonly contracts: readonly Contract[] = [
    mesh.BeginIntent,
    mesh.InstructIntent,
    mesh.TurnIntent,
    mesh.PreparedEvent,
    mesh.CommittedEvent,
    mesh.TallyEvent,
    mesh.PulseState,
    mesh.HostStateReport,
    mesh.HostEndedEvent,
    mesh.HeartbeatState,
    mesh.AcknowledgeEvent,
    mesh.RegionStateReport,
    mesh.ConflictEvent,
    mesh.EscalatedEvent,
    mesh.RestoredEvent,
    mesh.OperateIntent,
    mesh.GrowIntent,
    mesh.MovedEvent,
    mesh.BackedUpEvent,
  ];
  readonly #places: MeshPlacement;
  readonly #me: string;
  readonly #isRoot: boolean;
  readonly #coordinator: Coordinator | null;
  readonly #conductor: Conductor;
  readonly #regions: Region[];
  readonly #frozen = new Set<string>();
  /** The frozen targets and the mode from the root's last heartbeat. */
  #rootFrozen: ReadonlySet<string> = new Set();
  #rootMode: Mode = 'FULL';
  #mode: Mode = 'FULL';
  #pulseAt: Millis = 0;
  #pulseDue: Millis = Infinity;
  #aloneSince: Millis | null = null;
  #growthCount = 0;
  readonly #availability = new Availability();
  #backedUpAt: Millis | null = null;
  readonly #escalated: mesh.Escalated[] = [];
  readonly #results = new Map<string, mesh.Result>();

  constructor({ layout, me, plan, stageAnswer }: MeshActorOptions) {
    this.#places = new MeshPlacement(layout);
    this.#me = me;
    this.#isRoot = layout.root === me;
    const region = layout.regions.indexOf(me);
    assert(
      this.#isRoot || region !== -1,
      `${me} is neither the root of this mesh nor one of its ${layout.regions.length} coordinators`,
    );
    this.#regions = layout.regions.map(() => ({ state: null, sectorLeads: new Map(), heardAt: 0, clock: new ClockBound() }));
    const isFrozen = (target: string): boolean => this.#frozen.has(target) || this.#rootFrozen.has(target);
    this.#coordinator = region === -1 ? null : new Coordinator(this.#places, region, isFrozen, plan);
    const view: ConductorView = {
      places: this.#places,
      own: region,
      regions: (now) => this.#regionsAt(now, region),
      mode: () => this.#modeNow(),
      isFrozen,
      isolated: () => this.#isolatedSectorCount(),
      healthySectors: () => this.#healthySectors(),
      leadMs: (classes, sectors, share) => this.#leadMs(classes, sectors, share),
      best: (capability) => this.#bestRegionFor(capability),
      offsetMs: (number, now) => this.#regions[number]!.clock.at(now)?.offsetMs ?? 0,
      stageAnswer,
    };
    this.#conductor = new Conductor(view);
  }

  load(records: Iterable<StoredRecord>, now: Millis, out: Effects): void {
    const all = [...records];
    // Replay the growth records first, because the other records may refer to added agents.
    const growths = all.filter(({ table }) => table === 'growth').map(({ value }) => value as unknown as mesh.Grow);
    for (const growth of growths.toSorted((a, b) => a.number - b.number)) this.#applyGrowth(growth, now);
    for (const { table, key, value } of all) {
      if (table === 'frozen') this.#frozen.add(key);
      else if (table === 'result') this.#results.set(key, value as unknown as mesh.Result);
      else if (table === 'day') this.#availability.load(value);
      else if (table === 'backup') this.#backedUpAt = value as Millis;
      else if (table === 'run') this.#conductor.load(value, now, out);
      else if (table !== 'growth') this.#coordinator?.load(table, key, value);
      // Measurements come from a restored backup and are used once; the next start measures again.
      if (table === 'measured') out.put(table, key, null);
    }
    for (const region of this.#regions) region.heardAt = now;
    this.#pulseAt = now;
    this.#availability.start(now);
    this.#coordinator?.start(now, out);
    out.timer('pulse', now + 1);
  }

  handle(input: ActorInput, context: Context, out: Effects): void {
    const effects = this.#withResultCache(out);
    if (input.kind === 'message') return this.#message(input.envelope, context, effects);
    if (input.kind !== 'timer') return;
    const { key } = input;
    if (key === 'pulse') return this.#pulse(context.now, effects);
    if (/^(run|cut|wait)\//.test(key)) return this.#conductor.timer(key, context.now, effects);
    this.#coordinator?.timer(key, context, effects);
    // The coordinator sends its report to the root as a message. If this actor is not the root, it also applies the report
    // locally, so that it knows its own region's state without the root.
    if (key === 'report' && !this.#isRoot && this.#coordinator?.state) this.#onRegionReport(this.#coordinator.state, context.now);
  }

  #message({ type, data, source }: Envelope, context: Context, out: Effects): void {
    const { now } = context;
    const coordinator = this.#coordinator;
    switch (type) {
      case mesh.BeginIntent.type:
        return this.#begin(data as mesh.Begin, source, now, out);
      case mesh.TallyEvent.type:
        return this.#conductor.tally(data as mesh.Tally, now, out);
      case mesh.OperateIntent.type:
        return this.#operate(data as mesh.Operate, source, now, out);
      case mesh.RegionStateReport.type:
        return this.#onRegionReport(data as mesh.RegionState, now);
      case mesh.EscalatedEvent.type:
        this.#escalated.push(data as mesh.Escalated);
        if (this.#escalated.length > ESCALATED_KEPT) this.#escalated.shift();
        return;
      case mesh.BackedUpEvent.type:
        this.#backedUpAt = (data as mesh.BackedUp).at;
        return out.put('backup', 'last', this.#backedUpAt);
      case mesh.PulseState.type:
        return this.#onPulse(data as mesh.Pulse, now);
      case mesh.GrowIntent.type:
        return this.#grow(data as mesh.Grow, now, out);
    }
    if (coordinator === null) return;
    switch (type) {
      case mesh.InstructIntent.type:
        return coordinator.instruct(data as mesh.Instruct, source, now, out);
      case mesh.TurnIntent.type:
        return coordinator.turn(data as mesh.Turn, now, out);
      case mesh.PreparedEvent.type:
        return coordinator.prepared(data as mesh.Prepared, source, now, out);
      case mesh.CommittedEvent.type:
        return coordinator.committed(data as mesh.Committed, source, now, out);
      case mesh.HostStateReport.type:
        return coordinator.hostState(data as mesh.HostState, source, now, out);
      case mesh.HeartbeatState.type:
        return coordinator.heartbeat(data as mesh.Heartbeat, source, now);
      case mesh.AcknowledgeEvent.type:
        return coordinator.acknowledged(data as mesh.Acknowledge, source, now);
      case mesh.HostEndedEvent.type:
        return coordinator.hostEnded(data as mesh.HostEnded, now, out);
      case mesh.ConflictEvent.type:
        return coordinator.conflict(data as mesh.Conflicts, now, out);
      case mesh.RestoredEvent.type:
        return coordinator.restored(data as mesh.Restored, context, out);
      case mesh.MovedEvent.type:
        return coordinator.moved(data as mesh.Moved, out);
    }
  }

  /** Wraps `out` to cache the results of operations for later queries, and to evict all but the last `RESULTS_KEPT`. */
  #withResultCache(out: Effects): Effects {
    return {
      ...out,
      put: (table, key, value) => {
        out.put(table, key, value);
        if (table !== 'result' || value === null) return;
        this.#results.set(key, value as unknown as mesh.Result);
        if (this.#results.size <= RESULTS_KEPT) return;
        const oldest = this.#results.keys().next().value!;
        this.#results.delete(oldest);
        out.put('result', oldest, null);
      },
    };
  }

  // ---- the mesh as a whole ------------------------------------------------------------------------------------------

  #pulse(now: Millis, out: Effects): void {
    const late = now - this.#pulseDue;
    if (late > LATE_MS) {
      // This timer is late, so other hosts' heartbeats may still be in the inbox. Do not count the delay against them.
      for (const region of this.#regions) region.heardAt += late;
      this.#pulseAt += late;
    }
    this.#pulseDue = now + PULSE_MS;
    out.timer('pulse', this.#pulseDue);
    if (!this.#isRoot) {
      if (now - this.#pulseAt >= SILENT_MS) this.#aloneSince ??= this.#pulseAt;
      return;
    }
    const previousMode = this.#mode;
    this.#mode = this.#modeNow();
    this.#availability.count(this.#mode === 'FULL', now, out);
    if (this.#mode !== previousMode) out.measure('skein_mesh_mode_changes_total', 1);
    this.#conductor.startQueued(now, out);
    this.#sendPulse(now, out);
  }

  /** Returns the current mode. A coordinator that has lost the root derives it from its own sectors. */
  #modeNow(): Mode {
    const { active, agents } = this.#totals();
    // Keep the previous mode until every region has reported.
    if (this.#isRoot) {
      return this.#regions.every(({ state }) => state !== null) ? modeForActiveShare(active / agents) : this.#mode;
    }
    return this.#aloneSince === null ? this.#rootMode : modeForActiveShare(active / agents);
  }

  #sendPulse(now: Millis, out: Effects): void {
    const data: mesh.Pulse = { at: now, mode: this.#mode, frozen: [...this.#frozen] };
    for (const audience of this.#places.layout.regions) {
      if (audience !== this.#me) {
        out.send({ contract: mesh.PulseState, data, audience, subject: 'pulse', priority: 3, ttl: 5_000 });
      }
    }
  }

  #onPulse({ at, mode, frozen }: mesh.Pulse, now: Millis): void {
    this.#pulseAt = now;
    if (this.#coordinator !== null) Object.assign(this.#coordinator.pulse, { at, heard: now });
    this.#aloneSince = null;
    this.#rootMode = mode;
    this.#rootFrozen = new Set(frozen);
  }

  #onRegionReport(state: mesh.RegionState, now: Millis): void {
    const region = this.#regions[state.coordinator];
    if (region === undefined || (region.state !== null && region.state.at > state.at)) return;
    region.state = state;
    region.heardAt = now;
    for (const [i, leads] of (state.sector_leads ?? []).entries()) region.sectorLeads.set(state.sectors[i]!, leads);
    const { pulse_at: sent, pulse_heard: received, at: answered } = state;
    // The report echoes the root's last pulse, which completes a round trip for estimating the clock offset.
    if (sent > 0) region.clock.addExchange({ sent, received, answered, returned: now });
  }

  #regionsAt(now: Millis, own: number): { readonly alive: readonly number[]; readonly silent: readonly number[] } {
    if (!this.#isRoot) return { alive: [own], silent: [] };
    const numbers = [...this.#regions.keys()];
    // A coordinator is usable only once its clock offset is known, because target times must be converted for it.
    const isAlive = (region: number): boolean => {
      const { heardAt, state, clock } = this.#regions[region]!;
      return state !== null && now - heardAt < SILENT_MS && (region === own || clock.at(now) !== null);
    };
    return { alive: numbers.filter(isAlive), silent: numbers.filter((region) => !isAlive(region)) };
  }

  #begin(begin: mesh.Begin, source: string, now: Millis, out: Effects): void {
    const asker = source.startsWith('host:') || source.startsWith('agent:') ? source : '';
    const known = this.#results.get(begin.operation);
    if (known !== undefined) {
      // A repeated request gets the stored result and does not run again.
      if (asker !== '') out.send({ contract: mesh.ResultEvent, data: known, audience: asker, subject: begin.operation });
      return;
    }
    const refused = this.#permissionError(begin, source) ?? (this.#isRoot ? null : this.#outOfRegionError(begin, now));
    if (refused === null) return this.#conductor.begin(begin, asker, now, out);
    const data: mesh.Result = {
      operation: begin.operation,
      status: 'REFUSED',
      recommendation: refused,
      decision: 'RETRY',
      confidence: 0,
      took_ms: 0,
      phases: [],
      answers: [],
    };
    out.put('result', begin.operation, data);
    if (asker !== '') out.send({ contract: mesh.ResultEvent, data, audience: asker, subject: begin.operation });
  }

  /**
   * Returns why the sender may not make this request, or null if it may. To start an operation whose command (`verb`) is
   * `decide`, `act` or `record`, an agent needs the capability with that name. Senders that are not agents are not restricted.
   */
  #permissionError({ verb }: mesh.Begin, source: string): string | null {
    const agent = /^agent:[^/]+\/(\d+)$/.exec(source)?.[1];
    if (agent === undefined || !['decide', 'act', 'record'].includes(verb)) return null;
    const skills = this.#coordinator?.registry.agentCapabilities(Number(agent)) ?? [];
    if (skills.some(({ capability }) => capability === verb)) return null;
    return `agent ${agent} lacks the capability \`${verb}\`, so its lead does not forward the request`;
  }

  /**
   * For a coordinator that is not the root: returns why it cannot run the operation, or null if all targets are in its region.
   */
  #outOfRegionError({ where = {} }: mesh.Begin, now: Millis): string | null {
    const { topology } = this.#places;
    const own = (sector: number): boolean => this.#places.layout.regions[this.#places.regionOf(sector)] === this.#me;
    const sectors = [
      ...(where.sectors ?? []),
      ...(where.clusters ?? []).map((cluster) => topology.sectorOf[cluster] ?? -1),
      ...(where.agents ?? []).map((agent) => topology.sectorOf[topology.clusterOf[agent] ?? -1] ?? -1),
    ];
    if (sectors.length > 0 && sectors.every(own)) return null;
    const hint = this.#aloneSince === null ? 'ask it' : `it was last seen ${Math.round((now - this.#pulseAt) / 1_000)} s ago`;
    return `the operation spans several coordinators and needs the orchestrator: ${hint}, or name only this coordinator's sectors`;
  }

  // ---- operator actions ---------------------------------------------------------------------------------------------

  /**
   * Handles an operator's action. The root applies `freeze`, `thaw` and `add` itself, and forwards the other actions to every
   * coordinator. A coordinator accepts actions only from the root, except `heal`.
   */
  #operate(request: mesh.Operate, source: string, now: Millis, out: Effects): void {
    const { action, target } = request;
    if (this.#isRoot) {
      if (action === 'freeze' || action === 'thaw') {
        if (action === 'freeze') this.#frozen.add(target);
        else for (const each of this.#frozen) if (target === 'mesh' || each === target) this.#thaw(each, out);
        if (action === 'freeze') out.put('frozen', target, { at: now, by: request.by });
        this.#sendPulse(now, out);
        if (action === 'thaw') this.#conductor.startQueued(now, out);
        return out.answer({ frozen: [...this.#frozen] });
      }
      if (action === 'add') return this.#addAgents(request, now, out);
      for (const audience of this.#places.layout.regions) {
        if (audience !== this.#me) {
          out.send({ contract: mesh.OperateIntent, data: request, audience, subject: target, priority: 3 });
        }
      }
    } else if (!source.startsWith(this.#places.layout.root) && action !== 'heal') {
      return out.answer({ refused: 'send this request to the orchestrator' });
    }
    out.answer(this.#coordinator?.operate(request, now, out) ?? {});
  }

  #thaw(target: string, out: Effects): void {
    this.#frozen.delete(target);
    out.put('frozen', target, null);
  }

  #addAgents({ count = 1, agent_class: agentClass = 'A', where = 'new' }: mesh.Operate, now: Millis, out: Effects): void {
    const { topology, layout } = this.#places;
    const data: mesh.Grow = {
      number: this.#growthCount + 1,
      first_agent: topology.agents,
      count,
      agent_class: CLASSES.indexOf(agentClass),
      where,
    };
    const clusters = topology.clusters;
    this.#grow(data, now, out);
    for (const audience of layout.regions) {
      if (audience !== this.#me) out.send({ contract: mesh.GrowIntent, data, audience, subject: 'grow' });
    }
    for (const [host, audience] of layout.hosts.entries()) {
      const number = `grow/${data.number}/${host}/${now}`;
      out.send({
        contract: mesh.AdoptIntent,
        data: { number, runs: encodeRuns(this.#places.agentsOn(host)) },
        audience,
        subject: number,
      });
    }
    out.answer({ firstAgent: data.first_agent, agents: count, newClusters: topology.clusters - clusters });
  }

  #grow(growth: mesh.Grow, now: Millis, out: Effects): void {
    if (growth.number <= this.#growthCount) return;
    assert(growth.number === this.#growthCount + 1, `growth ${growth.number} came after ${this.#growthCount}: one is missing`);
    this.#applyGrowth(growth, now);
    out.put('growth', String(growth.number).padStart(8, '0'), growth);
  }

  #applyGrowth({ number, first_agent: first, count, agent_class: agentClass, where }: mesh.Grow, now: Millis): void {
    this.#places.topology.add(count, agentClass, where);
    this.#places.changed();
    this.#growthCount = number;
    this.#coordinator?.registerAgents(first, now);
  }

  // ---- queries ------------------------------------------------------------------------------------------------------

  query<Name extends keyof MeshQueries>(question: QuestionOf<MeshQueries, Name>): AnswerTo<MeshQueries, Name> {
    const coordinator = this.#coordinator;
    return dispatchQuery<MeshQueries, Name>(question.ask, question, {
      status: () => this.#status(),
      result: ({ operation }) => this.#results.get(operation) ?? null,
      escalated: () => this.#escalated.toReversed(),
      sector: ({ sector }) => (coordinator === null ? null : this.#sector(coordinator, sector)),
      agent: ({ agent, now }) => {
        if (coordinator === null || !(agent >= 0 && agent < coordinator.registry.size)) return null;
        const { registry, recovery } = coordinator;
        const row = registry.read(agent, now);
        const clock = coordinator.hostClock(this.#places.hostOf(row.cluster), now);
        const anomalies = detectAnomalies(coordinator.estimator, agent);
        return {
          ...row,
          clock,
          anomalies,
          skills: registry.agentCapabilities(agent),
          goneSince: recovery.since(agent),
        };
      },
      conflicts: (filter) => coordinator?.conflicts.query(filter) ?? null,
      incidents: ({ limit }) => coordinator?.recovery.incidents(limit) ?? null,
      route: ({ needs, limit, cluster, now }) => {
        if (coordinator === null) return null;
        const { clusterOf } = this.#places.topology;
        const isRoutable = coordinator.breakers.routable(now);
        const isWanted = (agent: number): boolean => isRoutable(agent) && (cluster === undefined || clusterOf[agent] === cluster);
        return coordinator.registry.route(needs, limit, { isWanted });
      },
      history: ({ sector, minutes }) => {
        const index = coordinator?.state?.sectors.indexOf(sector) ?? -1;
        return coordinator === null || index === -1 ? null : coordinator.history.samples(index, minutes);
      },
      plan: ({ operate, now }) => coordinator?.plan(operate, now) ?? null,
      service: () => {
        const { over: outages = [], open = [] } = coordinator?.outages ?? {};
        const at = this.#pulseDue - PULSE_MS;
        const lost = coordinator?.recovery.lostInDay(at) ?? 0;
        return { at, days: this.#availability.days, outages, open, lost, backedUpAt: this.#backedUpAt };
      },
      measured: () => {
        if (coordinator === null) return null;
        const { registry } = coordinator;
        return Array.from({ length: Math.ceil(registry.size / AGENTS_PER_BACKUP_RECORD) }, (_, i) => ({
          room: this.name,
          table: 'measured',
          key: String(i * AGENTS_PER_BACKUP_RECORD),
          version: this.recordVersion,
          value: canonicalJson(registry.exportMeasurements(i * AGENTS_PER_BACKUP_RECORD, AGENTS_PER_BACKUP_RECORD)),
        }));
      },
      accuracy: () => coordinator?.accuracy.read() ?? null,
      calibration: () =>
        coordinator === null
          ? null
          : // The classes A to E, which are all but people.
            CLASSES.slice(0, 5).flatMap((agentClass, i) =>
              TAUS.map((tau) => ({ agentClass, ...coordinator.estimator.coverage(i, tau) })),
            ),
    });
  }

  /**
   * Returns each coordinator's last report. The local coordinator's counts are current, so that newly healed agents get work at
   * once.
   */
  #regionReports(): readonly mesh.RegionState[] {
    const own = this.#coordinator;
    return this.#regions.flatMap(({ state }, region) =>
      state === null ? [] : [region === own?.me ? { ...state, ...own.health() } : state],
    );
  }

  #totals(): { active: number; degraded: number; offline: number; quarantined: number; agents: number } {
    const sum = { active: 0, degraded: 0, offline: 0, quarantined: 0, agents: 0 };
    for (const state of this.#regionReports()) {
      for (const key of ['active', 'degraded', 'offline', 'quarantined'] as const) {
        for (const count of state[key]) sum[key] += count;
      }
    }
    sum.agents = Math.max(1, sum.active + sum.degraded + sum.offline + sum.quarantined);
    // Degraded (slow) agents count as active for the mode.
    return { ...sum, active: sum.active + sum.degraded };
  }

  #healthySectors(): readonly number[] {
    const healthy: number[] = [];
    for (const state of this.#regionReports()) {
      for (const [i, sector] of state.sectors.entries()) {
        const up = state.active[i]! + state.degraded[i]!;
        const down = state.offline[i]! + state.quarantined[i]!;
        if (up >= HEALTHY_SHARE * (up + down) && !state.open_sectors.includes(sector)) healthy.push(sector);
      }
    }
    return healthy;
  }

  /** The number of sectors whose circuit breaker is open, if they are enough to open the mesh's breaker. Otherwise 0. */
  #isolatedSectorCount(): number {
    const open = this.#regionReports().reduce((sum, state) => sum + state.open_sectors.length, 0);
    return isMeshOpen(open, this.#places.topology.shape.sectors) ? open : 0;
  }

  /**
   * Returns the lead time within which `share` of the agents are ready. It covers the given sectors or, without them, the given
   * classes. Returns null if there is no data.
   */
  #leadMs(classes: readonly number[], sectors: readonly number[] | undefined, share: number): number | null {
    const sketch = leadSketch();
    const mergeSketch = (entries: readonly number[] = []): void => {
      for (let i = 0; i < entries.length; i += 2) sketch.addBucket(entries[i]!, entries[i + 1]!);
    };
    for (const { state, sectorLeads } of this.#regions) {
      if (sectors === undefined) for (const each of classes) mergeSketch(state?.leads[each]);
      else for (const sector of sectors) mergeSketch(sectorLeads.get(sector));
    }
    return feasibleMs(sketch, share);
  }

  /** Returns the coordinator with the mesh's best agent for a capability, or -1 if no agent is known to have it. */
  #bestRegionFor(capability: string): number {
    let region = -1;
    let score = Infinity;
    for (const [number, { state }] of this.#regions.entries()) {
      const best = state?.best.find((each) => each.capability === capability);
      if (best !== undefined && best.score < score) {
        region = number;
        score = best.score;
      }
    }
    return region;
  }

  #status(): MeshStatus {
    const { active, degraded, ...rest } = this.#totals();
    const states = this.#regions.flatMap(({ state }) => (state === null ? [] : [state]));
    const sum = (of: (state: mesh.RegionState) => number): number => states.reduce((total, state) => total + of(state), 0);
    const impedances = states.flatMap((state) => state.impedance_ms.filter((each) => each > 0));
    const mode = this.#modeNow();
    const newest = Math.max(0, ...this.#regions.map(({ heardAt }) => heardAt));
    return {
      ...rest,
      active: active - degraded,
      degraded,
      agents: this.#places.topology.agents,
      sectors: this.#places.topology.shape.sectors,
      healthySectors: this.#healthySectors().length,
      meanImpedanceMs: impedances.reduce((total, each) => total + each, 0) / Math.max(1, impedances.length),
      conflictsHour: sum((state) => state.conflicts_hour),
      anomalies: sum((state) => state.anomalies),
      unstable: sum((state) => state.unstable),
      mode,
      restrictions: RESTRICTIONS[mode].says,
      frozen: [...this.#frozen, ...this.#rootFrozen],
      excluded: [...new Set(states.flatMap((state) => state.excluded ?? []))],
      openSectors: states.flatMap((state) => state.open_sectors),
      openClusters: sum((state) => state.open_clusters.length),
      lastCascadeAt: this.#conductor.lastCascadeAt,
      underWay: this.#conductor.underWay,
      silentRegions: [...this.#regions.keys()].filter((region) => newest - this.#regions[region]!.heardAt >= SILENT_MS),
      aloneSince: this.#aloneSince,
      escalated: this.#escalatedAt(newest),
      served: this.#availability.total,
    };
  }

  /** Returns the most urgent critical or overdue conflict of all regions, with the total number of such conflicts. */
  #escalatedAt(now: Millis): mesh.Urgent | null {
    const own = this.#coordinator;
    const all = this.#regions.flatMap(({ state }, region) => (region === own?.me ? own.escalated(now) : state?.escalated) ?? []);
    const [first] = all.toSorted((a, b) => b.priority - a.priority || a.resolve_by - b.resolve_by);
    return first === undefined ? null : { ...first, count: all.reduce((sum, { count }) => sum + count, 0) };
  }

  #sector(coordinator: Coordinator, sector: number): SectorStatus | null {
    const { registry, breakers, estimator } = coordinator;
    const { topology } = this.#places;
    if (!(sector >= 0 && sector < topology.shape.sectors)) return null;
    const now = this.#regions[this.#places.regionOf(sector)]!.heardAt;
    const clusters = topology.clustersOf(sector);
    const agents = clusters.flatMap((cluster) => topology.members(cluster));
    const counts = registry.countsOfSector(sector);
    const up = ({ active, degraded }: HealthCounts): number => active + degraded; // slow agents still count as up
    return {
      sector,
      coordinator: topology.coordinator[sector]!,
      backup: topology.backupCoordinator[sector]!,
      active: up(counts),
      members: agents.length,
      quarantined: counts.quarantined,
      meanImpedanceMs: coordinator.surveyed?.meanImpedanceMs(sector) ?? 0,
      breaker: breakers.sector(sector, now),
      clusters: clusters.map((cluster) => ({
        cluster,
        lead: topology.lead[cluster]!,
        active: up(registry.counts(cluster)),
        members: topology.members(cluster).length,
        breaker: breakers.cluster(cluster, now),
        isFrozen: estimator.isFrozen(cluster),
        p95Ms: feasibleMs(clusterSketch(registry, cluster), 0.95) ?? 0,
      })),
      urgent: [...coordinator.conflicts.open.values()].filter(
        ({ agent, priority }) => priority >= 3 && topology.sectorOf[topology.clusterOf[agent]!] === sector,
      ),
      slowest: agents
        // Running agents (active or degraded), without people (class 5).
        .filter((agent) => registry.state[agent]! <= 1 && topology.classOf[agent] !== 5)
        .toSorted((a, b) => registry.impedanceMs[b]! - registry.impedanceMs[a]!)
        .slice(0, SLOWEST_AGENTS_LISTED)
        .map((agent) => ({ agent, impedanceMs: registry.impedanceMs[agent]!, queueDepth: registry.queueDepth[agent]! })),
    };
  }
}
