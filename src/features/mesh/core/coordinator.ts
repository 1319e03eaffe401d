/**
 * The coordinator of some sectors: hears their hosts, keeps the registry, sees who is gone, slow, steered or wrong, and does something about
 * it; it needs nobody above it for that. Owns the sectors' share of registry, estimator, breakers, conflicts and recovery, and the
 * dispatches under way. A lead or a coordinator of a sector is a role of an agent: what it decides for its agents is decided here,
 * and who holds the role moves when its holder is gone.
 * Durable: `conflict` and `settled`, `quarantine`, `lacks` (capabilities an agent turned out not to have), `excluded` (those that an operator
 * keeps a class from), and what its parts list. Soft: all that is measured.
 */
import { mesh } from '../../../contracts/index.ts';
import { fromBase64, type Json, type Random } from '../../../kernel/index.ts';
import type { Context, Effects } from '../../../ports/index.ts';
import type { HealthCounts } from '../../../structures/index.ts';
import { AccuracyCounts } from './accuracy.ts';
import { anomaliesOf, isUnstable } from './anomaly.ts';
import { planArrival } from './arrival.ts';
import { Breakers } from './breakers.ts';
import { CLASSES, HUMAN } from './classes.ts';
import { ClockBound, type ClockEstimate } from './clock-bound.ts';
import { ConflictLog, type ConflictRecord, STRATEGY } from './conflicts.ts';
import { Dispatch, type Field } from './dispatch.ts';
import { Estimator } from './estimator.ts';
import { History } from './history.ts';
import { takeHostHeartbeat } from './host-heartbeat.ts';
import { hostPart, type Places, runsOf } from './places.ts';
import { type Incident, Recovery } from './recovery.ts';
import { ACTIVE, OFFLINE, Registry } from './registry.ts';
import { Outages, SERVING_PERMILLE } from './service.ts';
import { Survey } from './survey.ts';
import { majorityOf, PEERS_MIN, Suspicions } from './suspicions.ts';

const BEAT_MS = 1_000;
/** With the way to the orchestrator what is written here is read there within a second. */
const REPORT_MS = 900;
const SECTORS_MS = 9_000; // the report after that is the one of ten seconds
/** Agents whose impedance is brought up to date in one input: a tenth of a millisecond. */
const REFRESH_AGENTS = 4_096;
const LOOK_AGENTS = 8_192;
const REFRESH_TAU = 0.97; // as operations ask for
/** A host that missed three heartbeats gets no work; after 30 s its agents are lost and live elsewhere. */
const MISSED = 3.5;
const LOST_MS = 30_000;
/** A context that differs may be one that is just being loaded. */
const DIFFERS_MS = 10_000;
const RESTORED_AT_ONCE = 1_024;
const DIFFERS_BEATS = 3;
/** Operations that are under way or over: with more there is always one that is being told, and learning waits no longer for it. */
const UNLEARNED_MAX = 16;
const LATE_MS = 250;
/** Of a loop that has what it needs: a few ms. */
const BUSY_MS = 25;
const SPIKE_MS = 100; // a busy machine makes 10 ms of 4, and nobody is slow
const JOINED_MS = 10_000;
/** Of one cluster. */
const SPIKING_MIN = 5;
const SPIKES_AT_ONCE = 10;
/** So many of a sector within a second are an incident; one in a hundred is an ordinary day. */
const GONE_MIN = 5;
const GONE_SHARE = 0.05;
/** Multiples of it fill the span between two members of a sample evenly: everybody's turn comes in twice as many questions as it takes. */
const GOLDEN = 0.618034;
/** Of what an agent says, in a summary that is sent each second. */
const SHOWN_CHARS = 80;

interface HostView {
  sequence: number;
  heardAt: number;
  clock: ClockBound;
  /** The bound that it promises for its clock; Infinity: none. */
  claimedMs: number;
  /** It said nothing for so long that its agents live elsewhere now. */
  isLost: boolean;
  /** When it ended last, and what it had heard with it. */
  endedAt: number;
  /** Of its loop, p99, as it said last. */
  wakeLateMs: number;
  /** Heartbeats in a row that were for other agents than its own. */
  differs: number;
}

/** A context that is known to be good, and who has it; -1: nobody. */
interface Good {
  readonly context: number;
  readonly from: number;
}

/** The context that most members of a cluster who are up have. */
interface Majority {
  readonly value: number | null;
  readonly count: number;
  readonly of: number;
}

export class Coordinator implements Field {
  readonly places: Places;
  readonly registry: Registry;
  readonly estimator: Estimator;
  readonly breakers: Breakers;
  readonly accuracy: AccuracyCounts = new AccuracyCounts();
  readonly planArrival: typeof planArrival;
  readonly conflicts: ConflictLog = new ConflictLog();
  readonly recovery: Recovery = new Recovery();
  readonly history: History;
  readonly outages: Outages = new Outages();
  readonly me: number;
  /** The last one of the orchestrator, and when it came. */
  readonly pulse: { at: number; heard: number } = { at: 0, heard: 0 };
  /** As it was reported last. */
  state: mesh.RegionState | null = null;
  readonly #dispatches = new Map<string, Dispatch>();
  readonly #hosts: HostView[];
  readonly #isFrozen: (target: string) => boolean;
  readonly #quarantined = new Set<number>();
  readonly #lacks = new Map<number, readonly string[]>();
  /** By class. */
  readonly #excluded = new Map<number, readonly string[]>();
  readonly #suspicions = new Suspicions();
  #samples = 0;
  readonly #differsSince = new Map<number, number>();
  /** Conflicts whose time was over, and the next level has heard of it. */
  readonly #overdue = new Set<string>();
  readonly #restores = new Map<string, mesh.Restore>();
  /** Agents of its sectors. What walks through all of them does so by index: an iterator costs ten times as much. */
  #mine: Uint32Array = new Uint32Array(0);
  #refreshed = 0;
  #beatDue = Infinity;
  /** Agents from this one on joined last, and have until then to be heard for the first time. */
  #newFrom = 0;
  #newUntil = Infinity;
  /** Under way, and the last one. */
  #survey: Survey | null = null;
  surveyed: Survey | null = null;
  #sectorsAt = -Infinity;
  #sequence = 0;
  #anomalies = 0;
  #unstable = 0;
  /** Breakers that opened since the last look. */
  #opened: string[] = [];
  /** Under way: agents looked at, how many are slower than usual, and in which clusters. */
  #look = nothingSeen();
  #spiking: ReadonlySet<number> = new Set();
  #number = 0;

  constructor(places: Places, me: number, isFrozen: (target: string) => boolean, plan: typeof planArrival = planArrival) {
    this.places = places;
    this.planArrival = plan;
    this.me = me;
    this.#isFrozen = isFrozen;
    this.registry = new Registry(places.topology, places.layout.expected);
    this.estimator = new Estimator(this.registry);
    this.breakers = new Breakers(places.topology);
    this.history = new History(Math.ceil(places.topology.shape.sectors / places.layout.regions.length));
    this.#hosts = places.layout.hosts.map(() => ({
      sequence: 0,
      heardAt: 0,
      clock: new ClockBound(),
      claimedMs: Infinity,
      isLost: false,
      endedAt: -Infinity,
      wakeLateMs: 0,
      differs: 0,
    }));
    this.grown(0, 0);
  }

  /** Agents from `first` on are new. */
  grown(first: number, now: number): void {
    this.#newFrom = first;
    this.#newUntil = now + JOINED_MS;
    const { topology } = this.places;
    if (this.registry.size < topology.agents) this.registry.grow();
    for (let agent = first; agent < topology.agents; agent++) this.#describe(agent);
    this.#mine = Uint32Array.from(this.registry.state.subarray(0, topology.agents).keys()).filter((agent) => this.#isMine(agent));
  }

  load(table: string, key: string, value: Json): void {
    if (table === 'conflict' || table === 'settled') return this.conflicts.load(table, value);
    if (table === 'incident' || table === 'lost') return this.recovery.load(table, key, value);
    if (table === 'quarantine') {
      this.#quarantined.add(Number(key));
      this.registry.setState(Number(key), 'quarantined');
    }
    if (table === 'measured') this.registry.recall(Number(key), value as readonly number[]);
    if (table === 'outage') this.outages.load(value);
    if (table === 'home') this.places.move(Number(key), value as number);
    if (table === 'lacks') for (const each of value as readonly string[]) this.#forget(Number(key), each);
    if (table === 'excluded') this.#exclude(Number(key), value as readonly string[]);
  }

  start(now: number, out: Effects): void {
    for (const host of this.#hosts) host.heardAt = now;
    [this.#newFrom, this.#newUntil] = [0, now + JOINED_MS];
    this.#samples = Math.floor(now / BEAT_MS) % 1_000_000; // not those of the last start again
    out.timer('beat', now);
    out.timer('look', now + 250);
    out.timer('report', now + 500);
    out.timer('refresh', now + 100);
  }

  timer(key: string, { now, random }: Context, out: Effects): void {
    if (key === 'beat') return this.#beat(now, out);
    if (key === 'look') return this.#lookAtAgents(now, random, out);
    if (key === 'report') return this.#report(now, out);
    if (key === 'refresh') return this.#refresh(now, out);
    if (key.startsWith('operation/')) this.#step(key.slice('operation/'.length), now, out);
  }

  // ---- operations ---------------------------------------------------------------------------------------------------

  instruct(order: mesh.Instruct, source: string, now: number, out: Effects): void {
    const { operation, stands_in_for: other } = order;
    const key = other === undefined ? operation : `${operation}>${other}`;
    if (!this.#dispatches.has(key)) this.#dispatches.set(key, new Dispatch(order, hostPart(source), this, now));
    this.#step(key, now, out);
  }

  turn(turn: mesh.Turn, now: number, out: Effects): void {
    this.#each(turn.operation, now, out, (dispatch) => dispatch.turn(turn, now, out));
  }

  prepared(data: mesh.Prepared, source: string, now: number, out: Effects): void {
    this.#each(data.operation, now, out, (dispatch) => dispatch.prepared(data, this.#hostOf(source), now, out));
  }

  committed(data: mesh.Committed, source: string, now: number, out: Effects): void {
    this.#each(data.operation, now, out, (dispatch) => dispatch.committed(data, this.#hostOf(source), now));
  }

  /** Its own part of an operation, and those in which it stands in for somebody. */
  #each(operation: string, now: number, out: Effects, act: (dispatch: Dispatch) => void): void {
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

  // ---- what a dispatch asks of its field ----------------------------------------------------------------------------

  isNew(agent: number, now: number): boolean {
    return this.registry.heardAt[agent] === -Infinity && agent >= this.#newFrom && now < this.#newUntil;
  }

  isFrozen(cluster: number): boolean {
    return this.#isFrozen(`cluster/${cluster}`) || this.#isFrozen(`sector/${this.places.topology.sectorOf[cluster]!}`);
  }

  isStopped(agent: number): boolean {
    return this.#isFrozen('mesh') || this.#isFrozen(`agent/${agent}`) || this.isFrozen(this.places.topology.clusterOf[agent]!);
  }

  clockOf(host: number, now: number): ClockEstimate {
    const { clock, claimedMs } = this.#hosts[host]!;
    return clock.withClaim(claimedMs, now) ?? { offsetMs: 0, boundMs: claimedMs };
  }

  endedSince(host: number, at: number): boolean {
    return this.#hosts[host]!.endedAt >= at;
  }

  isBusy(host: number, now: number): boolean {
    const { heardAt, wakeLateMs } = this.#hosts[host]!;
    return wakeLateMs > BUSY_MS || now - heardAt > this.places.beatMs(host) + LATE_MS;
  }

  /** Weights that somebody may be steering are not followed, and another member leads until a person has looked. */
  onCoordinated(cluster: number, now: number, out: Effects): void {
    this.breakers.trip('cluster', cluster, now);
    this.places.topology.promote(cluster, (agent) => this.registry.state[agent] === ACTIVE);
    const done = 'weights frozen, cluster isolated, another lead';
    this.#incident({ failure: 'IMPEDANCE_SPIKE', where: `cluster/${cluster}`, agents: 1, done, isolates: true }, now, out);
  }

  isPlanning(): boolean {
    if (this.#dispatches.size > UNLEARNED_MAX) return false; // else nothing was learned while there is always a next one
    for (const dispatch of this.#dispatches.values()) if (dispatch.isPlanning) return true;
    return false;
  }

  atTask(): ReadonlySet<number> {
    return new Set([...this.#dispatches.values()].flatMap(({ picked }) => picked));
  }

  onOpened(where: readonly string[]): void {
    this.#opened.push(...where);
  }

  nextSample(): { readonly from: number; readonly again: readonly (readonly number[])[] } {
    this.#samples += 1;
    const { topology } = this.places;
    const isUp = (agent: number): boolean => this.registry.state[agent]! < OFFLINE;
    const again = this.#suspicions.agents.map((agent) => {
      const others = topology.members(topology.clusterOf[agent]!).filter((each) => each !== agent && isUp(each));
      // Not the same ones each time: one of them may lie as well.
      return [agent, ...others.map((_, i) => others[(i + this.#samples * PEERS_MIN) % others.length]!).slice(0, PEERS_MIN)];
    });
    return { from: (this.#samples * GOLDEN) % 1, again };
  }

  /** Who says something else than its peers, again and again, is broken or bought. */
  onAnswers(question: string, answers: ReadonlyMap<number, string>, now: number, out: Effects): void {
    const { classOf, clusterOf } = this.places.topology;
    const peers = { classOf, clusterOf, context: this.registry.context };
    for (const { agent, times, said, peersSaid } of this.#suspicions.hear(question, answers, peers, now)) {
      this.#quarantine(agent, 'contradicts its peers', now, out);
      const [own, theirs] = [said.slice(0, SHOWN_CHARS), peersSaid.slice(0, SHOWN_CHARS)];
      const done = `quarantined after ${times} contradictions, the last "${own}" against "${theirs}"`;
      this.#incident({ failure: 'BYZANTINE_BEHAVIOR', where: `agent/${agent}`, agents: 1, done }, now, out);
    }
  }

  // ---- hosts --------------------------------------------------------------------------------------------------------

  hostState(data: mesh.HostState, source: string, now: number, out: Effects): void {
    const host = this.#hosts[data.host];
    const alive = fromBase64(data.alive);
    if (host === undefined || alive === null || this.places.layout.hosts[data.host] !== hostPart(source)) return;
    const agents = this.places.agentsOn(data.host);
    host.claimedMs = data.clock_bound_us === undefined ? Infinity : data.clock_bound_us / 1_000;
    if (data.beat_at > 0) {
      const exchange = { sent: data.beat_at, received: data.beat_heard, answered: data.at, returned: now };
      if (host.clock.hear(exchange) === 'jumped')
        this.#settleClocks(data.host, 'its clock was set: only what came since counts', now, out);
    }
    if (data.agents !== agents.length) {
      // A host that was lost and is back, or one that missed that the mesh grew. Others may be about to tell it.
      host.differs += 1;
      if (host.differs >= DIFFERS_BEATS) this.#assign(data.host, now, out);
      host.heardAt = now;
      return;
    }
    host.differs = 0;
    const { offsetMs } = this.clockOf(data.host, now);
    const rows = data.index.map((index, i) => ({ index, queueDepth: data.depth[i] ?? 0, queueAgeMs: data.age_ms[i] ?? 0 }));
    const beat = { at: data.at, sequence: data.sequence, alive, rows, wakeLateMs: data.wake_late_us / 1_000 };
    if (!takeHostHeartbeat(this.registry, agents, beat, offsetMs, host).ok) return;
    host.heardAt = now;
    host.wakeLateMs = beat.wakeLateMs;
    host.isLost = false;
    if (this.outages.open.length > 0) this.#lookAtOutages(now, out);
    for (const [i, index] of data.index.entries()) this.#contextOf(agents[index]!, data.context[i] ?? 0, now);
  }

  /** Of an agent that speaks for itself, every 5 s. */
  heartbeat({ agent_id: id, timestamp, impedance }: mesh.Heartbeat, source: string, now: number): void {
    const agent = this.#speaker(id, source);
    if (agent === null) return;
    this.registry.heard(agent, Math.min(timestamp, now), impedance.current_queue_depth);
    this.#contextOf(agent, Number.parseInt(impedance.current_context_hash.slice(0, 8), 16), now);
  }

  /** How it did what it was asked counts for how reliable it is. */
  acknowledged({ agent_id: id, trinary_state: state }: mesh.Acknowledge, source: string, now: number): void {
    const agent = this.#speaker(id, source);
    if (agent !== null && state !== 0) this.registry.record(agent, now, state === 1);
  }

  /** `agent:mesh/812`, in its own words or in those of the host that it lives on; null: it is nobody here, or somebody else's word. */
  #speaker(id: string, source: string): number | null {
    const agent = Number(id.slice(id.lastIndexOf('/') + 1));
    if (!Number.isInteger(agent) || agent < 0 || agent >= this.registry.size || !this.#isMine(agent)) return null;
    const { layout, topology } = this.places;
    const isOwn = source === id || hostPart(source) === layout.hosts[this.places.hostOf(topology.clusterOf[agent]!)];
    return isOwn ? agent : null;
  }

  /** Its agents come back with its next beat. One that brought it down is left alone until somebody heals it. */
  hostEnded({ host: number, why, agent }: mesh.HostEnded, now: number, out: Effects): void {
    const host = this.#hosts[number];
    if (host === undefined) return;
    host.endedAt = now;
    const { registry, places } = this;
    const up = places.agentsOn(number).filter((each) => this.#isMine(each) && registry.state[each]! < OFFLINE);
    for (const each of up) registry.setState(each, 'offline');
    const blamed = agent !== undefined && agent < registry.size && this.#isMine(agent) ? agent : null;
    if (blamed !== null) {
      this.#quarantine(blamed, `its program ended its host: ${why}`, now, out);
      // What was asked for it while its host was silent does not end that.
      for (const [id, { agents }] of this.#restores) if (agents.includes(blamed)) this.#restores.delete(id);
    }
    const done = `${why}; started anew${blamed === null ? '' : ` without agent ${blamed}, whose program had it`}`;
    this.#incident({ failure: 'AGENT_CRASH', where: `host/${number}`, agents: up.length, done }, now, out);
    this.#lookAtOutages(now, out);
  }

  /** Sectors with less than 95 % of their agents; a cluster counts by itself where its sector is well. */
  #lookAtOutages(now: number, out: Effects): void {
    const down = new Set<string>();
    const isDown = ({ active, degraded, offline, quarantined }: HealthCounts): boolean =>
      (active + degraded) * 1_000 < SERVING_PERMILLE * (active + degraded + offline + quarantined);
    const { topology } = this.places;
    for (let sector = 0; sector < topology.shape.sectors; sector++) {
      if (this.places.regionOf(sector) !== this.me) continue;
      const { offline, quarantined } = this.registry.countsOfSector(sector);
      if (offline + quarantined === 0) continue;
      if (isDown(this.registry.countsOfSector(sector))) down.add(`sector/${sector}`);
      else
        for (const cluster of topology.clustersOf(sector))
          if (isDown(this.registry.counts(cluster))) down.add(`cluster/${cluster}`);
    }
    this.outages.look(down, now, out);
  }

  moved({ clusters, hosts }: mesh.Moved, out: Effects): void {
    for (const [i, cluster] of clusters.entries()) {
      this.places.move(cluster, hosts[i]!);
      out.put('home', String(cluster), hosts[i]!);
    }
  }

  /** Tells a host which agents are its own: all of them, so that it makes no difference what it missed. */
  #assign(host: number, now: number, out: Effects): void {
    const data: mesh.Adopt = { number: `home/${this.me}/${host}/${now}`, runs: runsOf(this.places.agentsOn(host)) };
    out.send({ contract: mesh.AdoptIntent, data, audience: this.places.layout.hosts[host]!, subject: data.number });
  }

  #beat(now: number, out: Effects): void {
    // Whoever was late itself may not call others silent: what they said is still waiting in its own inbox.
    const late = now - this.#beatDue;
    if (late > LATE_MS) for (const host of this.#hosts) host.heardAt += late;
    this.#beatDue = now + BEAT_MS;
    const data: mesh.Beat = { coordinator: this.me, at: now };
    for (const [number, host] of this.#hosts.entries()) {
      const audience = this.places.layout.hosts[number]!;
      // One that is given up hears nothing, so that its agents stop before they begin elsewhere.
      if (now - host.heardAt < LOST_MS / 2 || host.isLost)
        out.send({ contract: mesh.BeatState, data, audience, subject: 'beat', priority: 3, ttl: 5_000 });
    }
    this.#lookAtHosts(now, out);
    this.#lookAtConflicts(now, out);
    out.timer('beat', now + BEAT_MS);
  }

  #lookAtHosts(now: number, out: Effects): void {
    const { registry, places } = this;
    for (const [number, host] of this.#hosts.entries()) {
      const silent = now - host.heardAt;
      if (silent < MISSED * places.beatMs(number) || host.isLost) continue;
      const agents = places.agentsOn(number).filter((agent) => this.#isMine(agent));
      if (silent < LOST_MS) {
        let gone = 0;
        for (const agent of agents)
          if (registry.state[agent]! < OFFLINE) {
            registry.setState(agent, 'offline');
            gone += 1;
          }
        if (gone > 0)
          this.#incident(
            {
              failure: 'TRANSIENT_NETWORK',
              where: `host/${number}`,
              agents: gone,
              done: 'three heartbeats missed: no work until it is heard',
              escalated: false,
            },
            now,
            out,
          );
        continue;
      }
      host.isLost = true;
      this.#rehome(number, now, out);
    }
  }

  /** Its clusters are dealt to the hosts that are left. */
  #rehome(lost: number, now: number, out: Effects): void {
    const { places } = this;
    const isAlive = (host: HostView, number: number): boolean => now - host.heardAt < MISSED * places.beatMs(number);
    const alive = this.#hosts.flatMap((host, number) => (isAlive(host, number) ? [number] : []));
    const clusters = new Set(
      places
        .agentsOn(lost)
        .filter((agent) => this.#isMine(agent))
        .map((agent) => places.topology.clusterOf[agent]!),
    );
    if (alive.length === 0 || clusters.size === 0) return;
    const moved: mesh.Moved = {
      number: `moved/${this.me}/${now}/${lost}`,
      clusters: [...clusters],
      hosts: [...clusters].map((_, i) => alive[i % alive.length]!),
    };
    this.moved(moved, out);
    for (const [region, audience] of places.layout.regions.entries())
      if (region !== this.me) out.send({ contract: mesh.MovedEvent, data: moved, audience, subject: moved.number });
    for (const host of new Set(moved.hosts)) this.#assign(host, now, out);
    const done = `silent for ${LOST_MS / 1_000} s: ${clusters.size} clusters live on ${alive.length} other hosts now`;
    const agents = moved.clusters.reduce((sum, cluster) => sum + places.topology.members(cluster).length, 0);
    this.#incident({ failure: 'AGENT_CRASH', where: `host/${lost}`, agents, done }, now, out);
  }

  // ---- agents -------------------------------------------------------------------------------------------------------

  #refresh(now: number, out: Effects): void {
    const from = this.#refreshed;
    const part = this.#mine.subarray(from, from + REFRESH_AGENTS);
    this.estimator.refresh(now, REFRESH_TAU, part);
    this.#refreshed = from + part.length >= this.#mine.length ? 0 : from + part.length;
    const rounds = Math.max(1, Math.ceil(this.#mine.length / REFRESH_AGENTS));
    out.timer('refresh', now + Math.max(10, Math.floor(BEAT_MS / rounds)));
  }

  #lookAtAgents(now: number, random: Random, out: Effects): void {
    const { recovery, places } = this;
    if (!this.#lookOn(now)) return out.timer('look', now + 1);
    out.timer('look', now + BEAT_MS);
    const { anomalies, unstable, spikes, gone } = this.#look;
    this.#look = nothingSeen();
    [this.#anomalies, this.#unstable] = [anomalies, unstable];
    this.#lookAtSpikes(spikes, now, out);
    this.#lookAtBreakers(now, out);
    for (const [sector, agents] of gone)
      if (agents >= Math.max(GONE_MIN, GONE_SHARE * this.#agentsIn(`sector/${sector}`))) {
        const done = 'gone at once: their hosts start them anew';
        this.#incident({ failure: 'AGENT_CRASH', where: `sector/${sector}`, agents, done, escalated: false }, now, out);
      }
    recovery.keepCounts(out);
    const spread = recovery.spreading(now);
    if (spread !== null) {
      this.breakers.trip('sector', spread.sector, now);
      const done = `sector isolated: failures in 5 s went ${spread.failures.join(', ')}`;
      const [where, agents] = [`sector/${spread.sector}`, spread.failures.at(-1)!];
      this.#incident({ failure: 'CASCADE_FAILURE', where, agents, done, isolates: true }, now, out);
    }
    if (recovery.open > 0 || this.outages.open.length > 0) this.#lookAtOutages(now, out);
    this.#replaceLeads(out);
    const { agents, escalate } = recovery.due(now, random);
    const here = agents.filter(
      (agent) => !this.#quarantined.has(agent) && !this.#hosts[places.hostOf(places.topology.clusterOf[agent]!)]!.isLost,
    );
    this.#restore(here, false, now, out);
    if (escalate.length > 0)
      this.#incident(
        {
          failure: 'AGENT_CRASH',
          where: `agent/${escalate[0]}`,
          agents: escalate.length,
          done: 'the replacement failed too: tried less often',
        },
        now,
        out,
      );
  }

  /** At the next agents: who is gone, back, or slower than usual. True: all of them were looked at. */
  #lookOn(now: number): boolean {
    const { registry, recovery } = this;
    const { clusterOf, sectorOf, classOf } = this.places.topology;
    const look = this.#look;
    const until = Math.min(this.#mine.length, look.next + LOOK_AGENTS);
    for (; look.next < until; look.next++) {
      const agent = this.#mine[look.next]!;
      const state = registry.state[agent]!;
      if (state < OFFLINE) {
        if (recovery.open > 0) recovery.back(agent, now);
        if (isUnstable(registry, agent)) look.unstable += 1;
        const above = registry.impedanceMs[agent]! - registry.usualMs[agent]!;
        if (above < SPIKE_MS || classOf[agent] === HUMAN || above <= registry.usualMs[agent]!) continue;
        look.anomalies += 1;
        if (!anomaliesOf(this.estimator, agent).includes('spike')) continue;
        const cluster = clusterOf[agent]!;
        look.spikes.set(cluster, (look.spikes.get(cluster) ?? 0) + 1);
      } else if (state === OFFLINE && !recovery.isOpen(agent)) {
        const cluster = clusterOf[agent]!;
        const { heardAt, endedAt } = this.#hosts[this.places.hostOf(cluster)]!;
        const isTalking = now - heardAt < 2 * BEAT_MS;
        // One that was gone before this coordinator was started is known by its host's word only.
        if (!this.#wasHeard(agent) && (!isTalking || this.isNew(agent, now))) continue;
        const sector = sectorOf[cluster]!;
        recovery.gone(agent, sector, now);
        // Of a host that ended or is silent it is said as of the host.
        if (isTalking && now - endedAt > LOST_MS) look.gone.set(sector, (look.gone.get(sector) ?? 0) + 1);
      }
    }
    return until === this.#mine.length;
  }

  /** Told once for as long as it lasts. Many clusters at once are no doing of theirs: the machine under them is busy. */
  #lookAtSpikes(slow: ReadonlyMap<number, number>, now: number, out: Effects): void {
    const isCalm = (cluster: number): boolean => !this.isBusy(this.places.hostOf(cluster), now);
    const spiking = [...slow].filter(([, count]) => count >= SPIKING_MIN);
    const fresh = spiking.filter(([cluster]) => !this.#spiking.has(cluster));
    const wasBusy = this.#spiking.size > SPIKES_AT_ONCE;
    this.#spiking = new Set(spiking.map(([cluster]) => cluster));
    const failure = 'IMPEDANCE_SPIKE';
    if (spiking.length > SPIKES_AT_ONCE) {
      const agents = spiking.reduce((sum, [, count]) => sum + count, 0);
      const done = `${spiking.length} clusters are slow at once: the machines are busy, nobody is isolated`;
      if (!wasBusy) this.#incident({ failure, where: 'mesh', agents, done, escalated: false, times: 1 }, now, out);
    } else
      for (const [cluster, agents] of fresh)
        if (isCalm(cluster))
          this.#incident(
            { failure, where: `cluster/${cluster}`, agents, done: 'routed around: several of one cluster' },
            now,
            out,
          );
  }

  /** Told together: what has one cause opens many, and a sector's is more than those of its clusters. */
  #lookAtBreakers(now: number, out: Effects): void {
    const opened = [...new Set(this.#opened.splice(0))]; // one may open again before somebody looks
    const { sectorOf } = this.places.topology;
    const isOwn = (where: string): boolean =>
      where.startsWith('sector') || !opened.includes(`sector/${sectorOf[Number(where.slice('cluster/'.length))]}`);
    const told = opened.filter(isOwn);
    if (told.length === 0) return;
    const agents = told.reduce((sum, where) => sum + this.#agentsIn(where), 0);
    const done = `agents beat and answer nothing: no new work for 30 s in ${told.slice(0, 5).join(', ')}${told.length > 5 ? ' and more' : ''}`;
    const where = told.length === 1 ? told[0]! : 'mesh';
    this.#incident({ failure: 'TRANSIENT_NETWORK', where, agents, done, isolates: true }, now, out);
  }

  #agentsIn(where: string): number {
    const { topology } = this.places;
    const number = Number(where.slice(where.indexOf('/') + 1));
    const clusters = where.startsWith('sector') ? topology.clustersOf(number) : [number];
    return clusters.reduce((sum, cluster) => sum + topology.members(cluster).length, 0);
  }

  /** Each hears which context it has to come to: that of most of its healthy peers. `reload`: also who is alive. */
  #restore(agents: readonly number[], reload: boolean, now: number, out: Effects): void {
    const { places } = this;
    const groups = new Map<string, { readonly host: number; readonly good: Good; readonly agents: number[] }>();
    const known = new Map<number, Good>();
    for (const agent of agents) {
      const cluster = places.topology.clusterOf[agent]!;
      let good = known.get(cluster);
      if (good === undefined) known.set(cluster, (good = this.#goodContext(cluster)));
      const host = places.hostOf(cluster);
      const key = `${host}/${good.context}`;
      let group = groups.get(key);
      if (group === undefined || group.agents.length === RESTORED_AT_ONCE) groups.set(key, (group = { host, good, agents: [] }));
      group.agents.push(agent);
    }
    for (const { host, good, agents: each } of groups.values()) {
      const id = `restore/${this.me}/${now}/${(this.#number += 1)}`;
      const data: mesh.Restore = {
        id,
        agents: each,
        context: good.context,
        ...(good.from === -1 ? {} : { from: good.from }),
        ...(reload ? { reload } : {}),
      };
      this.#restores.set(id, data);
      out.send({ contract: mesh.RestoreIntent, data, audience: places.layout.hosts[host]!, subject: id, priority: 2 });
    }
  }

  /** Of the cluster; of the sector of its second parent where nobody in it is well; else of anybody. */
  #goodContext(cluster: number): Good {
    const { topology } = this.places;
    const second = topology.secondSectorOf[cluster]!;
    const isWell = (agent: number): boolean => this.registry.state[agent]! < OFFLINE && this.registry.context[agent] !== 0;
    const circles = [
      () => topology.members(cluster),
      () => (second === -1 ? [] : topology.clustersOf(second).flatMap((each) => topology.members(each))),
      () => [...this.#mine],
    ];
    for (const circle of circles) {
      const peers = circle().filter(isWell);
      const { value } = majorityOf(peers.map((each) => this.registry.context[each]!));
      if (value !== null) return { context: value, from: peers.find((each) => this.registry.context[each] === value)! };
    }
    return { context: 0, from: -1 };
  }

  restored(data: mesh.Restored, { now, random }: Context, out: Effects): void {
    const asked = this.#restores.get(data.id);
    if (asked === undefined) return;
    this.#restores.delete(data.id);
    for (const agent of data.failed) this.recovery.failed(agent, now, random);
    for (const [i, agent] of data.agents.entries()) {
      const context = data.context[i] ?? 0;
      // 0: it knows nothing yet, and is told.
      if (asked.reload === true && asked.context !== 0 && context !== 0 && context !== asked.context) {
        this.recovery.failed(agent, now, random); // what was loaded is not what was meant
        continue;
      }
      this.registry.context[agent] = context;
      this.#differsSince.delete(agent);
      if (this.#quarantined.delete(agent)) {
        out.put('quarantine', String(agent), null);
        this.registry.setState(agent, 'offline'); // until its host says that it is alive
      }
      // A start alone settles nothing.
      if (asked.reload === true)
        for (const conflict of this.#contextConflictsOf(agent))
          this.#settle(
            conflict,
            STRATEGY[conflict.type],
            context === 0 ? 'it began anew, and is told what the others know' : 'context reloaded from a healthy peer',
            now,
            out,
          );
    }
  }

  #replaceLeads(out: Effects): void {
    const { topology } = this.places;
    const isUp = (agent: number): boolean => this.registry.state[agent]! < OFFLINE;
    for (let sector = 0; sector < topology.shape.sectors; sector++) {
      if (this.places.regionOf(sector) !== this.me) continue;
      for (const cluster of topology.clustersOf(sector))
        if (topology.lead[cluster]! !== -1 && !isUp(topology.lead[cluster]!) && this.#wasHeard(topology.lead[cluster]!))
          if (topology.promote(cluster, isUp)) out.measure('skein_mesh_promotions_total', 1);
      const coordinator = topology.coordinator[sector]!;
      if (coordinator !== -1 && !isUp(coordinator) && this.#wasHeard(coordinator)) topology.takeOver(sector, isUp);
    }
  }

  #wasHeard(agent: number): boolean {
    return this.registry.heardAt[agent] !== -Infinity;
  }

  // ---- contexts and conflicts ---------------------------------------------------------------------------------------

  #contextOf(agent: number, context: number, now: number): void {
    if (context === 0) return;
    this.registry.context[agent] = context;
    if (this.#isMine(agent)) this.#differsSince.set(agent, now);
  }

  conflict({ operation, conflicts }: mesh.Conflicts, now: number, out: Effects): void {
    for (const conflict of conflicts) if (conflict.agent < this.registry.size) this.#take(conflict, operation, now, out);
  }

  #take(conflict: mesh.Conflict, operation: string, now: number, out: Effects): void {
    const record = this.conflicts.add(conflict, operation, now, (this.#number += 1) % 1_000_000);
    out.put('conflict', record.id, record as unknown as Json);
    if (record.priority >= 4)
      this.#escalate(
        record.id,
        record.type,
        record.priority,
        `agent ${record.agent}: ${record.expected} against ${record.received}`,
        record.resolveBy,
        now,
        out,
      );
    switch (record.type) {
      case 'CAPABILITY_MISMATCH': {
        if (record.capability === null) return;
        this.#forget(record.agent, record.capability);
        out.put('lacks', String(record.agent), this.#lacks.get(record.agent)!);
        return this.#settle(
          record,
          STRATEGY[record.type],
          `agent ${record.agent} gets no more ${record.capability}; its standby was told`,
          now,
          out,
        );
      }
      case 'HASH_MISMATCH':
        this.#quarantine(record.agent, 'context does not match its hash', now, out);
        return this.#restore([record.agent], true, now, out);
      case 'TEMPORAL_PARADOX': {
        // What was known of that clock may be what is wrong: the next exchange says it anew.
        const host = this.places.hostOf(this.places.topology.clusterOf[record.agent]!);
        this.#hosts[host]!.clock = new ClockBound();
        return;
      }
      case 'DATA_CONTRADICTION':
      case 'CONTEXT_DIVERGENCE':
        return; // both go on side by side until they agree, or until it is time
    }
  }

  #lookAtConflicts(now: number, out: Effects): void {
    this.#checkContexts(now, out);
    for (const conflict of this.conflicts.open.values()) {
      const { type, agent, resolveBy, priority } = conflict;
      const cluster = this.places.topology.clusterOf[agent]!;
      if (type === 'TEMPORAL_PARADOX') {
        const host = this.places.hostOf(cluster);
        const clock = this.#hosts[host]!.clock.at(now);
        if (clock !== null)
          this.#settleClocks(
            host,
            `its clock is off by ${clock.offsetMs.toFixed(1)} ± ${clock.boundMs.toFixed(1)} ms: stamps are corrected`,
            now,
            out,
          );
      } else if (type === 'DATA_CONTRADICTION') this.#trace(conflict, now, out);
      else if (type === 'CONTEXT_DIVERGENCE' && this.#agrees(agent, cluster))
        this.#settle(conflict, STRATEGY[type], 'its branch came to the context of its peers', now, out);
      if (resolveBy === 0 || resolveBy > now || !this.conflicts.open.has(conflict.id) || this.#overdue.has(conflict.id)) continue;
      this.#overdue.add(conflict.id);
      if (type === 'CONTEXT_DIVERGENCE' && priority < 3) this.#restore([agent], true, now, out);
      else if (priority < 4)
        this.#escalate(conflict.id, type, priority + 1, `not settled in time: agent ${agent}`, now + 60_000, now, out);
    }
  }

  /** Who else met the same contradiction, and how reliable they are: the value with more behind it stays. */
  #trace(conflict: ConflictRecord, now: number, out: Effects): void {
    const weight = new Map<string, number>();
    const { conflicts } = this.conflicts.query({ type: 'DATA_CONTRADICTION', since: conflict.at - 3_600_000, limit: 200 });
    let behind = 0;
    for (const { agent, expected, received } of conflicts) {
      const isSame = new Set([expected, received, conflict.expected, conflict.received]).size === 2;
      if (!isSame) continue;
      behind += 1;
      weight.set(expected, (weight.get(expected) ?? 0) + (this.registry.reliability(agent, now) ?? 0.5));
    }
    const [first, second] = [...weight].toSorted((a, b) => b[1] - a[1]);
    if (behind < 3 || first === undefined || first[1] < 2 * (second?.[1] ?? 0)) return; // too little to tell: more may come, or a person decides
    this.#settle(
      conflict,
      STRATEGY.DATA_CONTRADICTION,
      `"${first[0]}" is kept, by the reliability of who says so: ${first[1].toFixed(1)} against ${(second?.[1] ?? 0).toFixed(1)}`,
      now,
      out,
    );
    if (conflict.expected !== first[0]) this.#restore([conflict.agent], true, now, out);
  }

  /** Members whose context stays another one than that of most of their cluster. */
  #checkContexts(now: number, out: Effects): void {
    const known = new Map<number, Majority>(); // after a broadcast all members are looked at together
    for (const [agent, since] of this.#differsSince) {
      // Who has something in hand may be about to hear what it missed.
      if (now - since < DIFFERS_MS || this.registry.queueDepth[agent]! > 0) continue;
      this.#differsSince.delete(agent);
      const cluster = this.places.topology.clusterOf[agent]!;
      if (this.registry.state[agent]! >= OFFLINE) continue;
      const good = known.get(cluster) ?? this.#majority(cluster);
      known.set(cluster, good);
      if (this.registry.context[agent] === good.value || this.#contextConflictsOf(agent).length > 0) continue;
      if (good.count * 2 <= good.of) continue; // nobody can say which one is right
      const [expected, received] = [String(good.value), String(this.registry.context[agent])];
      this.#take(
        { agent, type: 'HASH_MISMATCH', extent: 1, expected, received, context: this.registry.context[agent]! },
        '',
        now,
        out,
      );
      const done = 'quarantined, context reloaded from a peer';
      this.#incident({ failure: 'CONTEXT_CORRUPTION', where: `agent/${agent}`, agents: 1, done }, now, out);
    }
  }

  /** People are told nothing, so they say nothing about what is right. */
  #majority(cluster: number): Majority {
    const { topology } = this.places;
    const isPeer = (each: number): boolean => this.registry.state[each]! < OFFLINE && topology.classOf[each] !== HUMAN;
    const peers = topology.members(cluster).filter(isPeer);
    return { ...majorityOf(peers.map((each) => this.registry.context[each]!)), of: peers.length };
  }

  #agrees(agent: number, cluster: number): boolean {
    return this.registry.context[agent] === this.#majority(cluster).value;
  }

  /** Open ones that end when its context is that of its peers. */
  #contextConflictsOf(agent: number): readonly ConflictRecord[] {
    const isContext = ({ type }: ConflictRecord): boolean => type === 'HASH_MISMATCH' || type === 'CONTEXT_DIVERGENCE';
    return [...this.conflicts.open.values()].filter((each) => each.agent === agent && isContext(each));
  }

  #settleClocks(host: number, how: string, now: number, out: Effects): void {
    for (const conflict of this.conflicts.open.values())
      if (conflict.type === 'TEMPORAL_PARADOX' && this.places.hostOf(this.places.topology.clusterOf[conflict.agent]!) === host)
        this.#settle(conflict, STRATEGY.TEMPORAL_PARADOX, how, now, out);
  }

  #settle({ id }: ConflictRecord, by: string, how: string, now: number, out: Effects): void {
    const settled = this.conflicts.settle(id, by, how, now);
    if (settled !== null) out.put('settled', id, settled as unknown as Json);
    this.#overdue.delete(id);
  }

  #quarantine(agent: number, why: string, now: number, out: Effects): void {
    if (this.#quarantined.has(agent)) return;
    this.#quarantined.add(agent);
    this.registry.setState(agent, 'quarantined');
    out.put('quarantine', String(agent), { why, at: now });
  }

  #forget(agent: number, capability: string): void {
    this.#lacks.set(agent, [...new Set([...(this.#lacks.get(agent) ?? []), capability])]);
    this.#describe(agent);
  }

  #exclude(agentClass: number, capabilities: readonly string[]): void {
    this.#excluded.set(agentClass, capabilities);
    const { agents, classOf } = this.places.topology;
    for (let agent = 0; agent < agents; agent++) if (classOf[agent] === agentClass) this.#describe(agent);
  }

  /** As people read it: `D from inference`. */
  get excluded(): string[] {
    return [...this.#excluded].flatMap(([agentClass, all]) => all.map((each) => `${CLASSES[agentClass]} from ${each}`));
  }

  /** What its class is for, without what it lacks and what the class is excluded from. */
  #describe(agent: number): void {
    const agentClass = this.places.topology.classOf[agent]!;
    const without = [...(this.#lacks.get(agent) ?? []), ...(this.#excluded.get(agentClass) ?? [])];
    const skills = this.places.skills[agentClass]!;
    this.registry.describe(
      agent,
      without.length === 0 ? skills : skills.filter(({ capability }) => !without.includes(capability)),
    );
  }

  // ---- upward -------------------------------------------------------------------------------------------------------

  #incident(seen: Omit<Incident, 'at' | 'escalated' | 'isolates'> & Partial<Incident>, now: number, out: Effects): void {
    const { failure, where, done, escalated = true, isolates = false } = seen;
    const number = (this.#number += 1);
    this.recovery.note({ ...seen, at: now, escalated, isolates }, number, out);
    const id = `incident/${this.me}/${now}/${number}`;
    if (escalated) this.#escalate(id, failure, 3, `${where}: ${done}`, now + 60_000, now, out);
  }

  #escalate(id: string, subject: string, priority: number, reason: string, resolveBy: number, at: number, out: Effects): void {
    const data: mesh.Escalated = { coordinator: this.me, id, at, subject, priority, reason, resolve_by: resolveBy };
    out.send({ contract: mesh.EscalatedEvent, data, audience: this.places.layout.root, subject: id, priority: 2 });
  }

  #report(now: number, out: Effects): void {
    const withSectors = now - this.#sectorsAt >= SECTORS_MS;
    this.#survey ??= new Survey(this.places, this.registry, this.breakers, this.#mine, withSectors ? this.me : null);
    if (!this.#survey.walk(now)) return out.timer('report', now + 1);
    out.timer('report', now + REPORT_MS);
    const survey = (this.surveyed = this.#survey);
    this.#survey = null;
    if (survey.sectorLeads !== null) this.#sectorsAt = now;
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
      anomalies: this.#anomalies,
      unstable: this.#unstable,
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
    const up = sectors.map((_, i) => columns.active[i]! + columns.degraded[i]!); // slow is not gone
    this.history.take(now, up, members, impedance);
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

  /** Of its own sectors, as it is now: agents by state. */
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

  // ---- by an operator -----------------------------------------------------------------------------------------------

  /** What `operate` would do, in numbers. */
  plan(said: mesh.Operate, now: number): Readonly<Record<string, number>> {
    const meant = this.#meant(said);
    const clusters = new Set(meant.map((agent) => this.places.topology.clusterOf[agent]!));
    switch (said.action) {
      case 'heal':
        return {
          restart: meant.filter((agent) => this.registry.state[agent] === OFFLINE && this.#wasHeard(agent)).length,
          reload: meant.filter((agent) => this.#quarantined.has(agent)).length,
          breakers: this.#openBreakers(clusters, said.target, now).length,
        };
      case 'calibrate':
        return { clusters: [...clusters].filter((cluster) => this.estimator.isFrozen(cluster)).length };
      case 'resolve':
        return { conflicts: this.conflicts.open.has(said.target.slice('conflict/'.length)) ? 1 : 0 };
      case 'exclude':
      case 'include':
      case 'isolate':
      case 'reset':
      case 'route-around':
        return { agents: meant.length };
      case 'freeze':
      case 'thaw':
      case 'add':
        return {}; // the orchestrator's
    }
  }

  operate(said: mesh.Operate, now: number, out: Effects): Readonly<Record<string, number>> {
    const planned = this.plan(said, now);
    const { action, target, capability, note, by } = said;
    const meant = this.#meant(said);
    const clusters = new Set(meant.map((agent) => this.places.topology.clusterOf[agent]!));
    const [kind, number] = target.split('/') as [string, string?];
    const level = kind === 'cluster' || kind === 'sector' ? kind : null;
    const closeBreakers = (): void => {
      for (const [what, open] of this.#openBreakers(clusters, target, now)) this.breakers.reset(what, open, now);
    };
    switch (action) {
      case 'heal': {
        const isMeant = new Set(meant);
        this.recovery.hurry(now, (agent) => isMeant.has(agent));
        out.timer('look', now); // those who were lost since the last look are among them
        const reloaded = meant.filter((agent) => this.#quarantined.has(agent));
        this.#restore(reloaded, true, now, out);
        closeBreakers();
        break;
      }
      case 'calibrate':
        for (const cluster of clusters) {
          if (!this.estimator.isFrozen(cluster)) continue;
          this.estimator.calibrate(cluster);
          this.breakers.reset('cluster', cluster, now);
        }
        break;
      case 'isolate':
        if (level !== null) this.breakers.trip(level, Number(number), now);
        break;
      case 'reset':
        if (level !== null) this.breakers.reset(level, Number(number), now);
        else closeBreakers();
        break;
      case 'exclude':
      case 'include': {
        const agentClass = CLASSES.indexOf(target.slice('class/'.length) as never);
        if (agentClass === -1 || capability === undefined) break;
        const others = (this.#excluded.get(agentClass) ?? []).filter((each) => each !== capability);
        const excluded = action === 'exclude' ? [...others, capability] : others;
        this.#exclude(agentClass, excluded);
        out.put('excluded', String(agentClass), excluded.length === 0 ? null : excluded);
        break;
      }
      case 'route-around':
        for (const agent of meant) this.#quarantine(agent, `routed around by ${by}`, now, out);
        break;
      case 'resolve': {
        const conflict = this.conflicts.open.get(target.slice('conflict/'.length));
        if (conflict !== undefined) this.#settle(conflict, by, note ?? 'settled by hand', now, out);
        break;
      }
      case 'freeze':
      case 'thaw':
      case 'add':
        break;
    }
    return planned;
  }

  /** Of these clusters, and of the sector that is the target; for the mesh of every sector. */
  #openBreakers(
    clusters: ReadonlySet<number>,
    target: string,
    now: number,
  ): readonly (readonly [level: 'cluster' | 'sector', number: number])[] {
    const sectors = this.breakers.openSectors(now).filter((sector) => target === 'mesh' || target === `sector/${sector}`);
    const open = this.breakers.openClusters(now).filter((cluster) => clusters.has(cluster));
    return [...open.map((cluster) => ['cluster', cluster] as const), ...sectors.map((sector) => ['sector', sector] as const)];
  }

  /** `mesh`, `sector/7`, `cluster/74`, `agent/812`, `class/E`: those of this coordinator. */
  #meant({ target }: mesh.Operate): readonly number[] {
    const { topology } = this.places;
    const [kind, name = ''] = target.split('/') as [string, string?];
    const number = Number(name);
    const isMeant = (agent: number): boolean => {
      const cluster = topology.clusterOf[agent]!;
      if (kind === 'sector') return topology.sectorOf[cluster] === number;
      if (kind === 'cluster') return cluster === number;
      if (kind === 'agent') return agent === number;
      return kind === 'class' ? CLASSES[topology.classOf[agent]!] === name : kind === 'mesh';
    };
    return Array.from(this.#mine).filter(isMeant);
  }

  #isMine(agent: number): boolean {
    const { topology } = this.places;
    return this.places.regionOf(topology.sectorOf[topology.clusterOf[agent]!]!) === this.me;
  }

  #hostOf(source: string): number {
    return this.places.layout.hosts.indexOf(hostPart(source));
  }
}

interface Seen {
  next: number;
  anomalies: number;
  unstable: number;
  /** By cluster and by sector. */
  readonly spikes: Map<number, number>;
  readonly gone: Map<number, number>;
}

function nothingSeen(): Seen {
  return { next: 0, anomalies: 0, unstable: 0, spikes: new Map(), gone: new Map() };
}
