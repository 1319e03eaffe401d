/**
 * A mesh alive in this process: thousands of agents as rows in host threads, the room `mesh` that decides, and what people say to it.
 * Whoever holds it speaks in verbs and reads figures that were measured.
 */
import { randomBytes } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { availableParallelism, tmpdir } from 'node:os';
import { join } from 'node:path';
import { monitorEventLoopDelay } from 'node:perf_hooks';
import { setFlagsFromString } from 'node:v8';
import { mesh } from '../../contracts/index.ts';
import { fromUtf8, type Json } from '../../kernel/index.ts';
import {
  type Accuracy,
  AGENTS_MAX,
  type AgentStatus,
  type Calibration,
  CLASSES,
  type ConflictPage,
  type Incident,
  type MeshLayout,
  type MeshQuestion,
  MeshRoom,
  type MeshStatus,
  mixOf,
  Places,
  type SectorStatus,
  type Service,
  type Shape,
  SHAPE,
  HORIZON_MS,
  HUMAN,
  JOB_ROOM,
  type Job,
  type JobQuestion,
  JobRoom,
  type OnCallPerson,
  type Routed,
  type Sample,
  SKILLS,
} from './core/index.ts';
import {
  AgentHosts,
  type HostFigures,
  type InHand,
  meshAddress,
  MESH_REALM,
  meshHostName,
  nextContext,
  type Mix,
  type Traffic,
  type TrafficRoom,
  usualMs,
  type WorkName,
} from './io/index.ts';
import {
  exposition,
  type HealthServer,
  Metrics,
  type Readiness,
  serveHealth,
  type HaltWatch,
  watchHalts,
  readEntries,
} from '../../runtime/embedded/index.ts';
import type { StoredWrite } from '../../ports/index.ts';
import { type OpenHost, openHost } from '../../platform/open-host.ts';
import { type AgentSnapshot, type BackedUp, keepSnapshot, keepSnapshotNow, readSnapshot, writeBackup } from './backup.ts';
import { storeDirectory, storePath } from '../../platform/mesh-store-path.ts';
import { Broadcasts } from './broadcasts.ts';
import { stoppedAfter } from './cascade.ts';
import { type Kpis, kpisOf, MEASURE, type OperationEntry } from './kpis.ts';
import { MeshPrograms, type Programs } from './programs.ts';
import type { ProgramLimits } from './spending.ts';
import { RootCost } from './root-cost.ts';
import { machineLoad, type MeshReport, type Moment, momentOf, type Said } from './report.ts';
import { AGENT_STATES, Observed, type OperationPicture, Picture } from './picture.ts';

const LAG_SAMPLE_MS = 5;
/** An operation says its result by then, whatever becomes of it. */
const RESULT_MS_MAX = 60_000;
/** Agents that ended are back within 5 s by themselves; what a sicker mesh lets wait is refused. */
const WAITS_MS = 10_000;
const GATHERED_MS_MAX = 10_000;
const SETTLED_MS_MAX = 5_000;
const LOOK_MS = 50;
const WELL_MS = 250;
const KEEP_MS = 1_000;
const MESH = 'mesh'; // the name of its room
const MOMENTS_MAX = 6;
/** Agents whose programs a halt ends, by name: as many as somebody reads. */
const NAMED_MAX = 20;
/** Jobs of pipelines whose next stage can be asked for. */
const STAGES_KEPT = 1_000;
/** For a program, and for a person to answer; a module has no longer than that. */
const JOB_MINUTES = 30;
const PERSON_MINUTES = 60;
const TREE_MS = 25;
const TREE_MS_MAX = 200;
/** Until the first measurement, to an agent on this machine: thousands are told in one go. */
const FORWARD_MS = 30;
const WINDOW_MS = 50;
/** After so many rounds an agent's own figures count more than those of its class. */
const MEASURED = 5;
/** In the first rounds the engine has not compiled yet how a root plans: T is so far away, and so much further for each agent. */
const COLD_ROUNDS = 2;
const COLD_MS = 200;
const COLD_AGENT_MS = 0.015;

export interface MeshOptions {
  /** 30,000 by default, in sectors of 300. */
  readonly agents?: number;
  /** Threads that agents live on; default 2. */
  readonly hosts?: number;
  /** What agents do: `none`, `pace`, or the path of a module whose default export is called for each. */
  readonly work?: WorkName;
  /** By capability: what is run for an agent that gets such work. */
  readonly programs?: Programs;
  /** What they may use; without it the usual limits of a run. */
  readonly limits?: ProgramLimits;
  /** Run when a person is asked, with `SKEIN_PERSON` and `SKEIN_JOB`, and the question as its input. */
  readonly tell?: string;
  /** Where programs begin; default: here. */
  readonly place?: string;
  /** Asks everybody a few times before it is open, so that T is chosen by what was measured; default true. */
  readonly measured?: boolean;
  /** Where the mesh keeps what is durable, so that the next one goes on; without it a temporary place, gone after `close`. */
  readonly home?: string;
}

/** Who is meant: everybody but people, narrowed by each field that is there. */
export type Where = mesh.Where;

/** How all who are meant are told: at one T (`pipelined`, `parallel` with a wider window and a smaller share), coordinators, then leads,
 *  then the others (`wave`), or class by class (`priority-first`). */
export type Cascade = 'pipelined' | 'parallel' | 'wave' | 'priority-first';

export interface AskOptions {
  /** Default: what suits the verb. `wave` and `priority-first` are for everybody or for whole sectors, and choose T themselves. */
  readonly strategy?: Cascade;
  readonly where?: Where;
  readonly capability?: string;
  readonly priority?: 0 | 1 | 2 | 3;
  /** T itself, host time in ms; without it the first at which enough are ready. */
  readonly at?: number;
  /** How far from T a commit may be and still counts; default 50, of a question 500. */
  readonly windowMs?: number;
  /** What a slot costs that is late, where one that waits for T costs 1: how early agents are told follows from it. Default 32. */
  readonly lateCost?: number;
  /** A person who said yes: where much of the mesh is gone, it asks for one. */
  readonly approvedBy?: string;
}

export interface WorkOptions extends Omit<AskOptions, 'strategy'> {
  /** What is not done by then is ended. */
  readonly minutes?: number;
}

export interface Told {
  readonly result: mesh.Result;
  /** Of the last phase. */
  readonly picture: OperationPicture | null;
}

/** Of work: what programs do for it. */
export interface Begun extends Told {
  readonly jobs: readonly Job[];
}

export interface MeshFigures {
  /** Of the root's loop and of each host's, since somebody asked last. */
  readonly rootLagP99Ms: number;
  readonly hosts: readonly HostFigures[];
  readonly memoryBytes: number;
  readonly acknowledged: number;
  readonly messages: number;
  /** Turned away in a flood. */
  readonly shed: number;
}

export async function openMesh(options: MeshOptions = {}): Promise<LiveMesh> {
  const { agents = 30_000, hosts: count = 2, work = 'none', programs = {} } = options;
  // Of the whole process: its heap may grow fourfold before all of it is looked through, for some 5 ms. By default that is done at each
  // fifth operation, as the columns of an operation lie outside the heap and count.
  setFlagsFromString('--heap-growing-percent=300');
  // A mesh of another size is another mesh: what one remembers makes no sense to the other.
  const home = options.home ?? mkdtempSync(join(tmpdir(), 'skein-mesh-'));
  const shape = shapeOf(agents);
  const me = meshAddress(0);
  const usual = usualMs(work);
  const layout: MeshLayout = {
    shape,
    classCounts: mixOf(agents),
    root: me,
    regions: [me],
    treeMs: treeMs(),
    skills: skillsWith(Object.keys(programs)),
    ...(usual === null ? {} : { expected: { forwardMs: usual.map(() => FORWARD_MS), serviceMs: usual } }),
    hosts: Array.from({ length: count }, (_, index) => meshAddress(index + 1)),
  };
  const places = new Places(layout);
  // The room keeps a topology of its own; this one grows by the same records.
  const classOf = new Uint8Array(new SharedArrayBuffer(AGENTS_MAX));
  classOf.set(places.topology.classOf.subarray(0, agents));
  const counters = new Metrics();
  let root: OpenHost | null = null;
  let live: LiveMesh | null = null;
  const hosts = await AgentHosts.open({
    hosts: count,
    agentsOn: (host) => places.agentsOn(host),
    classOf,
    work,
    onUndelivered: ({ type, reason, count: times }) =>
      counters.measure(`skein_mesh_undelivered_messages_total{contract="${type}",reason="${reason}"}`, times),
    onEnded({ host, why, agent }) {
      counters.measure('skein_mesh_host_restarts_total', 1);
      const said: mesh.HostEnded = { host, why: why.slice(0, 500), ...(agent === null ? {} : { agent }) };
      root?.say(mesh.HostEndedEvent, said).catch(() => {}); // the mesh goes down as well
    },
  });
  const waiting = new Map<string, (result: mesh.Result) => void>();
  const picture = new Picture(places);
  const cost = new RootCost();
  const jobs = new Ends();
  const failed = Promise.withResolvers<never>();
  failed.promise.catch(() => {}); // whoever waits for a result hears of it
  try {
    const running = new MeshPrograms({
      home,
      place: options.place ?? process.cwd(),
      programs,
      limits: options.limits ?? {},
      tell: options.tell ?? null,
      scopesOf(agent) {
        const { clusterOf, sectorOf } = places.topology; // another one after it grew
        return [`agent/${agent}`, `cluster/${clusterOf[agent]}`, `sector/${sectorOf[clusterOf[agent]!]}`];
      },
    });
    root = await openHost({
      realm: MESH_REALM,
      name: meshHostName(0),
      bus: hosts.bus,
      home,
      directory: storeDirectory(home, agents),
      rooms: [() => new Observed(new MeshRoom({ layout, me, plan: cost.plan }), picture, cost), () => new JobRoom()],
      activities: running.activities,
      // Whoever started the mesh named its programs.
      rules: [{ kind: 'effect', name: `${JOB_ROOM}.*` }],
      scopes: [MESH],
      telemetry: counters,
      onAlert({ severity, state, detail }) {
        if (severity === 'page' && state === 'firing') void live?.alarm(detail).catch(() => {}); // it goes down as well
      },
      onCommitted(writes) {
        for (const { table, key, value } of writes) {
          // Its entry in the ledger is of the same commit.
          if (table === 'result' && value !== null) waiting.get(key)?.(JSON.parse(value) as mesh.Result);
          if (table === 'job' && value !== null) jobs.heard(JSON.parse(value) as Job);
          if (table === 'home' && value !== null) places.move(Number(key), JSON.parse(value) as number);
          if (table !== 'growth' || value === null) continue;
          const growth = JSON.parse(value) as mesh.Grow;
          if (growth.first_agent !== places.topology.agents) continue; // told again after a reload
          places.topology.add(growth.count, growth.agent_class, growth.where);
          places.changed();
          classOf.set(places.topology.classOf.subarray(0, places.topology.agents));
          picture.grow(places.topology.agents);
        }
      },
      onFailed: failed.reject,
    });
    const clean = options.home === undefined ? (): void => rmSync(home, { recursive: true, force: true }) : (): void => {};
    live = new LiveMesh({
      root,
      hosts,
      places,
      picture,
      counters,
      waiting,
      jobs,
      programs: Object.keys(programs),
      running,
      failed: failed.promise,
      home,
      started: agents,
      work,
      clean,
    });
    live.recall();
    if (options.home !== undefined) live.watchHalts(join(home, 'halt.db'));
    await live.gathered();
    const caughtUp = live.catchUp();
    picture.onBack = () => void live?.catchUp();
    await caughtUp;
    counters.gauges(() => [
      ['skein_mesh_agents', picture.state.length],
      ['skein_mesh_lost_permille', Math.round((1_000 * picture.lost) / picture.state.length)],
    ]);
    if (options.measured !== false) {
      await live.measure(MEASURED);
      await live.settled();
    }
    return live;
  } catch (error) {
    await hosts.close();
    throw error;
  }
}

/** Entries of other kinds name no operation. */
function isOperation(said: Partial<OperationEntry> | null): said is OperationEntry {
  return said?.operation !== undefined && said.invited !== undefined && said.missed !== undefined;
}

/** How long a word from the root takes to every host and back into its loop, p99.9: a machine that shares its cores is late by its load. */
function treeMs(): number {
  const each = machineLoad() / availableParallelism();
  return Math.round(Math.min(TREE_MS_MAX, TREE_MS * Math.max(1, each)));
}

/** Clusters of 30 and sectors of ten of them, as many as it takes; at least two sectors, because each cluster has parents in two. */
function shapeOf(agents: number): Shape {
  if (agents === 30_000) return SHAPE;
  const { clustersPerSector, agentsPerCluster } = SHAPE;
  return {
    sectors: Math.max(2, Math.ceil(agents / (clustersPerSector * agentsPerCluster))),
    clustersPerSector,
    agentsPerCluster,
  };
}

/** Capabilities that no class is known for are those of long-running agents. */
export function skillsWith(capabilities: readonly string[]): MeshLayout['skills'] & {} {
  const known = new Set(SKILLS.flatMap((each) => each.map(({ capability }) => capability)));
  const more = capabilities.filter((each) => !known.has(each)).map((capability) => ({ capability }));
  return SKILLS.map((each, agentClass) => (CLASSES[agentClass] === 'C' ? [...each, ...more] : each));
}

/** Whoever waits for the end of a job. */
class Ends {
  readonly #waiting = new Map<number, ((job: Job) => void)[]>();

  heard(job: Job): void {
    if (job.ended_at === null) return;
    for (const resolve of this.#waiting.get(job.job) ?? []) resolve(job);
    this.#waiting.delete(job.job);
  }

  of(job: number): Promise<Job> {
    return new Promise((resolve) => this.#waiting.set(job, [...(this.#waiting.get(job) ?? []), resolve]));
  }
}

interface Parts {
  readonly root: OpenHost;
  readonly hosts: AgentHosts;
  readonly places: Places;
  readonly picture: Picture;
  readonly counters: Metrics;
  readonly waiting: Map<string, (result: mesh.Result) => void>;
  readonly jobs: Ends;
  readonly programs: readonly string[];
  readonly running: MeshPrograms;
  readonly failed: Promise<never>;
  readonly home: string;
  /** Agents that it was started with. */
  readonly started: number;
  readonly work: WorkName;
  readonly clean: () => void;
}

export class LiveMesh {
  readonly #parts: Parts;
  readonly #lag = monitorEventLoopDelay({ resolution: LAG_SAMPLE_MS });
  readonly startedAt: number = Date.now();
  #said = new Broadcasts();
  /** Broadcasts build on each other: one after another, and after whoever missed something. */
  #turn: Promise<unknown> = Promise.resolve();
  /** Missed something, and could not be told: nobody waits for them again before something has changed. */
  readonly #away = new Set<number>();
  readonly #closed = Promise.withResolvers<never>();
  #well: Promise<void> | null = null;
  #keeping: NodeJS.Timeout | null = null;
  #kept: Promise<void> = Promise.resolve();
  readonly #moments: Moment[] = [];
  #halts: HaltWatch | null = null;
  #health: HealthServer | null = null;
  /** By job: what begins when it is done. */
  readonly #stageAfter = new Map<number, Promise<Begun | null>>();
  /** By order of the halt record: an end of one leaves the others in force. */
  readonly #standing = new Map<string, { readonly target: string; readonly isHalt: boolean }>();

  /** By `openMesh`. */
  constructor(parts: Parts) {
    this.#parts = parts;
    this.#lag.enable();
    this.#closed.promise.catch(() => {}); // whoever waits for a result hears of it
  }

  /** For measurements: so many single messages of agents; 0 a second is as fast as it goes. Those of the mix `answers` are taken when
   *  they keep their contract. In the other mixes heartbeats and answers are taken when the mesh has them in its registry; tasks, which
   *  agents of a live host get in columns, and summaries when they keep their contract. */
  traffic(mix: Mix, count: number, perSecond = 0): Promise<Traffic> {
    const { root, hosts } = this.#parts;
    const room: TrafficRoom = (envelope, done) => {
      const delivered = root.deliver(envelope, done);
      return delivered.ok ? null : delivered.refusal;
    };
    return hosts.traffic(mix, count, perSecond, mix === 'answers' ? null : room);
  }

  /** The order of the halt record by which some of these stand still: only its end lets them go on. */
  heldBy(target: string): string | null {
    const agents = new Set(this.agentsOf(target));
    const holds = [...this.#standing].find(([, each]) => this.agentsOf(each.target).some((agent) => agents.has(agent)));
    return holds?.[0] ?? null;
  }

  /** Orders of the halt record hold here as everywhere: `skein halt sector/7`, `freeze mesh`, `halt` of all. */
  watchHalts(path: string): void {
    const targetOf = (scope: string): string | null =>
      scope === 'global' ? 'mesh' : /^(mesh|(sector|cluster|agent)\/\d+)$/.test(scope) ? scope : null;
    const standing = this.#standing;
    const say = (action: 'freeze' | 'thaw', target: string): void => void this.operate({ action, target }).catch(() => {}); // it goes down as well
    const { hosts } = this.#parts;
    /** By the name under which they are acknowledged: agents whose programs were at work. */
    const atWork = new Map<string, readonly number[]>();
    /** Names of whom it stops: the first whose programs are at work each for itself, the others as one, and all who are idle. */
    const stop = (id: string, scope: string, isHalt: boolean): readonly string[] => {
      const target = targetOf(scope);
      const agents = target === null ? new Uint32Array(0) : this.agentsOf(target);
      if (target === null || agents.length === 0) return [];
      standing.set(id, { target, isHalt });
      // Before the room has heard of it: what is halted comes to nothing from now on.
      const busy = isHalt ? [...hosts.halt(agents)] : [];
      say('freeze', target);
      const [idle, more] = [agents.length - busy.length, busy.slice(NAMED_MAX)];
      const names = busy.slice(0, NAMED_MAX).map((agent) => `agent/${agent}`);
      for (const [i, name] of names.entries()) atWork.set(name, [busy[i]!]);
      if (more.length > 0) {
        names.push(`${more.length} more at work for ${id}`);
        atWork.set(names.at(-1)!, more);
      }
      return [...(idle === 0 ? [] : [`${idle} agents of ${target}`]), ...names];
    };
    const release = (id: string): void => {
      const over = standing.get(id);
      if (over === undefined) return;
      standing.delete(id);
      const left = [...standing.values()];
      const held = this.frozenOf(left.flatMap(({ target, isHalt }) => (isHalt ? [target] : [])));
      say('thaw', over.target);
      for (const { target } of left) say('freeze', target);
      if (over.isHalt) hosts.release(this.agentsOf(over.target).filter((agent) => held[agent] === 0));
    };
    this.#halts = watchHalts(
      { path, who: 'mesh', scopes: ['mesh'] },
      {
        halt: ({ id, scope, level }) => stop(id, scope, level === 'HALTED' || level === 'KILLED'),
        left: (names) => names.filter((name) => atWork.get(name)?.some((agent) => hosts.goesOn(agent)) ?? hosts.isCommitting),
        over: ({ id }) => release(id),
        blind: () => void stop('blind', 'global', true),
        sees: () => release('blind'),
      },
    );
  }

  /** What agents knew when a mesh of this home was up last. */
  recall(): void {
    const { home, started, hosts, work } = this.#parts;
    const snapshot = readSnapshot(home, started);
    if (snapshot === null) return;
    this.#said = new Broadcasts(snapshot.context, snapshot.said, snapshot.leftOut);
    // What programs remembered ended with them: their agents hear again what is kept.
    if (usualMs(work) !== null) hosts.columns.context.set(numbersOf(snapshot.contexts));
    hosts.columns.done.set(numbersOf(snapshot.done));
  }

  snapshot(): AgentSnapshot {
    const { context, done } = this.#parts.hosts.columns;
    const own = (column: Uint32Array): string => textOf(column.subarray(0, this.size));
    const { context: all, kept, leftOut } = this.#said;
    return { agents: this.size, context: all, contexts: own(context), done: own(done), said: kept, leftOut };
  }

  /** Everything that a mesh needs to be the same again, in one file. */
  async backup(file: string): Promise<BackedUp> {
    const { home, started } = this.#parts;
    const measured = await this.#ask<readonly StoredWrite[]>({ ask: 'measured' });
    const done = writeBackup(file, home, started, this.snapshot(), measured);
    await this.#parts.root.say(mesh.BackedUpEvent, { at: Date.now() });
    return done;
  }

  /** Resolves when the hosts have said who is there, or after ten seconds: then the status says who is not. */
  async gathered(): Promise<void> {
    for (const until = performance.now() + GATHERED_MS_MAX; performance.now() < until;) {
      // oxlint-disable-next-line no-await-in-loop -- one look after another
      const { active, degraded, quarantined, mode } = await this.status();
      if (active + degraded + quarantined === this.size && mode === 'FULL') return;
      // oxlint-disable-next-line no-await-in-loop
      await new Promise((resolve) => void setTimeout(resolve, LOOK_MS));
    }
  }

  /** Resolves when what was measured counts, so that work finds the best agent; or after five seconds. */
  async settled(): Promise<void> {
    const route: MeshQuestion = { ask: 'route', needs: [{ capability: 'routing' }], limit: 1, now: Date.now() };
    for (const until = performance.now() + SETTLED_MS_MAX; performance.now() < until;) {
      // oxlint-disable-next-line no-await-in-loop -- one look after another
      const found = await this.#ask<Routed>(route);
      if (found.ok && found.agents.length > 0) return;
      // oxlint-disable-next-line no-await-in-loop
      await new Promise((resolve) => void setTimeout(resolve, LOOK_MS));
    }
  }

  get size(): number {
    return this.#parts.places.topology.agents;
  }

  /** The mesh as it is at this instant. */
  moment(name = 'now'): Moment {
    const { topology } = this.#parts.places;
    const { sectors, agentsPerCluster } = topology.shape;
    const places = {
      sectors,
      agentsPerCluster,
      clustersOf: (sector: number) => topology.clustersOf(sector),
      members: (cluster: number) => topology.members(cluster),
    };
    return momentOf(name, this.picture.bytes(), places);
  }

  /** The same, kept for the report; the last ones. */
  remember(name: string): Moment {
    const moment = this.moment(name);
    this.#moments.push(moment);
    if (this.#moments.length > MOMENTS_MAX) this.#moments.shift();
    return moment;
  }

  async report(story: readonly Said[]): Promise<MeshReport> {
    return {
      at: Date.now(),
      startedAt: this.startedAt,
      hosts: this.#parts.places.layout.hosts.length,
      work: this.#parts.work,
      status: await this.status(),
      moments: [...this.#moments, this.moment()],
      operations: this.picture.operations,
      calibration: await this.calibration(),
      incidents: await this.incidents(20),
      kpis: await this.kpis(),
      story,
      load: machineLoad(),
    };
  }

  get context(): number {
    return this.#said.context;
  }

  /** What is told to whoever begins anew. */
  get said(): Broadcasts {
    return this.#said;
  }

  classOf(agent: number): string {
    return CLASSES[this.#parts.places.topology.classOf[agent]!] ?? '?';
  }

  sectorOf(agent: number): number {
    const { clusterOf, sectorOf } = this.#parts.places.topology;
    return sectorOf[clusterOf[agent]!]!;
  }

  /** What the ledger says of the operations so far. */
  ledger(): { readonly entries: readonly OperationEntry[]; readonly agents: number } {
    const entries = readEntries(storePath(this.#parts.home, this.#parts.started)).flatMap(({ body }): OperationEntry[] => {
      const said = body === null ? null : (JSON.parse(fromUtf8(body) ?? 'null') as Partial<OperationEntry> | null);
      return isOperation(said) ? [said] : [];
    });
    return { entries, agents: this.size };
  }

  service(): Promise<Service> {
    return this.#ask({ ask: 'service' });
  }

  async kpis(): Promise<Kpis> {
    const service = await this.service();
    const accuracy = await this.#ask<Accuracy>({ ask: 'accuracy' });
    const [calibration, jobs] = [await this.calibration(), await this.jobs(false, 1_000)];
    const hosts = this.#parts.places.layout.hosts.map((_, host) => this.agent(this.agentsOf(`host/${host}`)[0] ?? 0));
    const clockBoundsMs = (await Promise.all(hosts)).flatMap((agent) => (agent === null ? [] : [agent.clock.boundMs]));
    return kpisOf({ ...this.ledger(), service, accuracy, calibration, clockBoundsMs, jobs });
  }

  /** Everybody is asked nothing, so often. */
  async measure(rounds: number): Promise<number> {
    for (let round = 0; round < rounds; round++) {
      const options = round < COLD_ROUNDS ? { at: Date.now() + COLD_MS + Math.ceil(COLD_AGENT_MS * this.size) } : {};
      // oxlint-disable-next-line no-await-in-loop -- each round learns from the one before
      await this.#operation('observe', 'parallel', { text: 'measure' }, options, MEASURE);
    }
    // Who was late before anybody had measured it is no failure: breakers begin anew.
    await this.operate({ action: 'reset', target: 'mesh' });
    return rounds;
  }

  /** By agent: 1 where one of these targets covers it. */
  frozenOf(targets: readonly string[]): Uint8Array {
    const frozen = new Uint8Array(this.size);
    for (const target of targets) for (const agent of this.agentsOf(target)) frozen[agent] = 1;
    return frozen;
  }

  get picture(): Picture {
    return this.#parts.picture;
  }

  /** Tells everybody, who then knows it at the same instant. Whoever missed something before answers with a conflict. What only some
   *  are told is no part of what the mesh knows. */
  async broadcast(text: string, options: AskOptions = {}): Promise<Told> {
    if (options.where !== undefined) return this.#operation('record', 'pipelined', { text }, options);
    return this.#inTurn(() => this.#broadcast(text, options));
  }

  async #broadcast(text: string, options: AskOptions): Promise<Told> {
    await this.#tellMissed(false);
    const before = this.#said.context;
    const told = await this.#operation('sync', 'pipelined', { text, context: before }, options);
    // Whoever was told knows it at T, also where a busy machine has not said so yet; unless it was called off before T.
    const isVoid = told.result.phases.every(({ status }) => status === 'ABORTED');
    if (told.picture === null || (isVoid && told.picture.committed === 0)) return told;
    if (stoppedAfter(told.result, options.strategy) !== null) {
      this.#takeBack(before, text);
      return told;
    }
    this.#said = this.#said.and(text);
    if (told.picture.conflicts > 0) await this.#tellMissed();
    else if (this.behind > 0) void this.catchUp(); // whoever asked does not wait for them
    this.#keepSoon();
    return told;
  }

  /** A broadcast that stopped on its way is none: whoever heard it knows again what all know. */
  #takeBack(before: number, text: string): void {
    const { context } = this.#parts.hosts.columns;
    const heard = nextContext(before, text);
    for (let agent = 0; agent < this.size; agent++) if (context[agent] === heard) context[agent] = before;
  }

  /** A mesh that is killed goes on with what its agents knew a second before. */
  #keepSoon(): void {
    const { home, started } = this.#parts;
    this.#keeping ??= setTimeout(() => {
      this.#keeping = null;
      this.#kept = keepSnapshotNow(home, started, this.snapshot()).catch(() => {}); // a full disk is told by the store
    }, KEEP_MS);
  }

  /** Whoever was frozen, halted or gone hears what was said meanwhile, in order and before anything new. `healed`: who came to know
   *  something else begins again with what all know. */
  catchUp(healed: Uint32Array = new Uint32Array(0)): Promise<void> {
    this.#well ??= this.#untilWell().finally(() => (this.#well = null));
    return atMost(this.#well.then(() => this.#inTurn(() => this.#tellMissed(true, healed))));
  }

  /** Where much of the mesh is gone, what is not urgent is refused: it is better as soon as they are back, or when somebody heals it. */
  async #untilWell(): Promise<void> {
    // oxlint-disable-next-line no-await-in-loop -- one look after another
    while (!['FULL', 'DEGRADED_LIGHT'].includes((await this.status()).mode))
      // oxlint-disable-next-line no-await-in-loop
      await new Promise((resolve) => void setTimeout(resolve, WELL_MS).unref());
  }

  #inTurn<T>(act: () => Promise<T>): Promise<T> {
    const done = this.#turn.then(act);
    this.#turn = done.catch(() => {}); // whoever asked hears of it
    return done;
  }

  /** Agents that are there and do not know all that was said, people aside: they hear it as soon as they can. */
  get behind(): number {
    return this.#behind().length;
  }

  #behind(): readonly number[] {
    const { places, hosts, picture } = this.#parts;
    const { context, alive, held } = hosts.columns;
    const behind: number[] = [];
    for (let agent = 0; agent < this.size; agent++) {
      if (context[agent] === this.context || alive[agent] === 0 || held[agent] === 1 || picture.frozen[agent] === 1) continue;
      if (places.topology.classOf[agent] !== HUMAN && !picture.isLost(agent)) behind.push(agent);
    }
    return behind;
  }

  /** `again`: also whoever could not be told the last time. */
  async #tellMissed(again = true, healed: Uint32Array = new Uint32Array(0)): Promise<void> {
    if (again) this.#away.clear();
    const { context } = this.#parts.hosts.columns;
    const isKnown = (each: number): boolean => each === this.context || this.#said.missedBy(each) !== null;
    for (const agent of healed) if (!isKnown(context[agent]!)) context[agent] = 0;
    // Who is still at something is told after it.
    const behind = this.#behind().filter((agent) => !this.#away.has(agent) && !this.#parts.hosts.goesOn(agent));
    const told = [...Map.groupBy(behind, (agent) => context[agent]!)].flatMap(([knows, agents]) => {
      const missed = this.#said.missedBy(knows);
      if (missed === null) return [];
      const parts = Array.from({ length: Math.ceil(agents.length / mesh.ROWS_MAX) }, (_, part) =>
        agents.slice(part * mesh.ROWS_MAX, (part + 1) * mesh.ROWS_MAX),
      );
      return parts.map((part) => this.#operation('sync', 'parallel', { ...missed }, { where: { agents: part } }, 'catch-up'));
    });
    await Promise.allSettled(told); // who was not reached is told with the next broadcast
    for (const agent of behind) if (context[agent] !== this.context) this.#away.add(agent);
    if (behind.length > 0) this.#keepSoon();
  }

  /** A question without side effects, answers grouped: to a sample, 100 by default, or by a strategy to all who are meant. */
  ask(text: string, { sample, ...options }: AskOptions & { readonly sample?: number } = {}): Promise<Told> {
    const size = sample ?? (options.strategy === undefined ? 100 : undefined);
    const where = size === undefined ? options.where : { sample: size, ...options.where };
    return this.#operation('observe', 'gather', { text }, { ...options, ...(where === undefined ? {} : { where }) });
  }

  /** Work for the best agent that can do it, and for nobody else. The answer is there when a module is done; what a program does is a job,
   *  which goes on after this: see `finished`. `stages`: a capability for each; every stage is done by the best agent for it, which hears
   *  what the one before said, and the last one answers. */
  async delegate(
    text: string,
    { stages, ...options }: WorkOptions & { readonly stages?: readonly string[] } = {},
  ): Promise<Begun> {
    if (stages?.some((each) => this.programs.includes(each)) === true) return this.#stage(text, '', stages, options);
    const windowMs = taskMs(options.minutes);
    if (stages !== undefined)
      return { ...(await this.#operation('act', 'pipeline', { text }, { windowMs, ...options, stages })), jobs: [] };
    const capability = options.capability ?? this.programs[0];
    const needs = capability === undefined ? {} : { capability };
    const told = await this.#operation('act', 'direct', { text }, { windowMs, ...options, ...needs });
    return { ...told, jobs: await this.#begin(text, capability, told, options) };
  }

  /** A program takes minutes: the next stage begins when it is done. */
  async #stage(text: string, before: string, [capability, ...rest]: readonly string[], options: WorkOptions): Promise<Begun> {
    const told = await this.delegate(before === '' ? text : `${text}\n\n${before}`, { ...options, capability: capability! });
    if (rest.length === 0 || told.result.status !== 'SUCCESS') return told;
    const next = (answer: string): Promise<Begun> => this.#stage(text, `${capability} said:\n${answer}`, rest, options);
    const [job] = told.jobs;
    if (job === undefined) return next(told.result.answers[0]?.answer ?? '');
    const after = this.#over(job.job).then(({ state, answer }) => (state === 'done' ? next(answer) : null));
    after.catch(() => {}); // whoever asks for it hears of it
    this.#stageAfter.set(job.job, after);
    if (this.#stageAfter.size > STAGES_KEPT) this.#stageAfter.delete(this.#stageAfter.keys().next().value!);
    return told;
  }

  /** What began when this job was done; null: nothing was to follow, or it failed. */
  async stageAfter(job: number): Promise<Begun | null> {
    return (await this.#stageAfter.get(job)) ?? null;
  }

  /** The same work for several agents: they answer each for themselves. */
  async consult(text: string, options: WorkOptions & { readonly sample?: number }): Promise<Begun> {
    const told = await this.ask(text, { sample: 1, ...options });
    return { ...told, jobs: await this.#begin(text, options.capability, told, options) };
  }

  /** What agents do when they are asked: `none`, `pace` or a module. */
  get work(): string {
    return this.#parts.work;
  }

  /** Capabilities with a program. */
  get programs(): readonly string[] {
    return this.#parts.programs;
  }

  /** Whoever committed is ready: now its program begins. */
  async #begin(
    text: string,
    capability: string | undefined,
    { picture }: Told,
    { minutes = JOB_MINUTES }: WorkOptions,
  ): Promise<readonly Job[]> {
    if (picture === null || capability === undefined || !this.programs.includes(capability)) return [];
    const { clusterOf, sectorOf } = this.#parts.places.topology;
    const begun: Job[] = [];
    for (const agent of picture.agents) {
      const cluster = clusterOf[agent]!;
      const scopes = [`agent/${agent}`, `cluster/${cluster}`, `sector/${sectorOf[cluster]!}`];
      // oxlint-disable-next-line no-await-in-loop -- in their order
      const job = await this.#assign({ text, capability, agent, scopes, answer_by: Date.now() + minutes * 60_000 });
      if (typeof job === 'string') continue;
      begun.push(job);
      // In its host's next beat it is busy, and others are better.
      const { depth } = this.#parts.hosts.columns;
      depth[agent]! += 1;
      void this.#parts.jobs.of(job.job).then(() => (depth[agent] = Math.max(0, depth[agent]! - 1)));
    }
    return begun;
  }

  /** A question to a person who is on call for it; in words why not. It has minutes or hours, and is not part of any operation. */
  askPerson(text: string, capability: string, minutes: number = PERSON_MINUTES): Promise<Job | string> {
    return this.#assign({ text, capability, scopes: [], answer_by: Date.now() + minutes * 60_000 });
  }

  /** Everybody who is on call hears of it, and one of them says that it is taken care of. */
  alarm(detail: string): Promise<Job | string> {
    const minutes = PERSON_MINUTES * 60_000;
    return this.#assign({ text: detail, capability: 'judgment', everybody: true, scopes: [], answer_by: Date.now() + minutes });
  }

  async #assign(said: Omit<mesh.Assign, 'by' | 'offset_min'>): Promise<Job | string> {
    const assign = { ...said, text: said.text.slice(0, 4_096), by: 'operator', offset_min: offsetMinutes() };
    const done = (await this.#parts.root.say(mesh.AssignIntent, assign)) as
      | { readonly job: number }
      | { readonly refused: string };
    return 'refused' in done ? done.refused : (await this.job(done.job))!;
  }

  /** Resolves when a job is over, and all stages that follow it: with what the last one came to. */
  async finished(job: number): Promise<Job> {
    const over = await this.#over(job);
    const next = await this.stageAfter(job);
    if (next === null) return over;
    const { result, jobs } = next;
    if (jobs[0] !== undefined) return this.finished(jobs[0].job);
    return result.status === 'SUCCESS'
      ? { ...over, answer: result.answers[0]?.answer ?? '' }
      : { ...over, state: 'failed', answer: result.recommendation };
  }

  async #over(job: number): Promise<Job> {
    const end = this.#parts.jobs.of(job);
    const now = await this.job(job);
    if (now === null) throw new Error(`there is no job ${job}`);
    return now.ended_at === null ? end : now;
  }

  job(job: number): Promise<Job | null> {
    return this.#askJobs({ ask: 'job', job });
  }

  jobs(open: boolean, limit: number): Promise<readonly Job[]> {
    return this.#askJobs({ ask: 'jobs', open, limit });
  }

  people(): Promise<readonly OnCallPerson[]> {
    return this.#askJobs({ ask: 'people', now: Date.now() });
  }

  /** A person takes a seat of class F. Without windows the seat is free again. */
  async onCall(person: Omit<mesh.OnCall, 'agent' | 'offset_min'>): Promise<Json> {
    const taken = await this.people();
    const own = taken.find(({ name }) => name === person.name)?.agent;
    const seats = this.agentsOf('class/F').filter((seat) => !taken.some(({ agent }) => agent === seat));
    const agent = own ?? seats[0];
    if (agent === undefined) return { refused: 'every seat of class F is taken: skein mesh add 1 --class F' };
    return this.#parts.root.say(mesh.OnCallIntent, { ...person, agent, offset_min: offsetMinutes() });
  }

  answer(job: number, answer: string, by: string): Promise<Json> {
    return this.#parts.root.say(mesh.AnswerIntent, { job, answer, by });
  }

  cancel(job: number): Promise<Json> {
    return this.#parts.root.say(mesh.CancelIntent, { job });
  }

  /** What a job left, and the only place where it could write. */
  directoryOf(job: number): string {
    return this.#parts.running.directoryOf(job);
  }

  #askJobs<A>(question: JobQuestion): Promise<A> {
    return this.#parts.root.ask(JOB_ROOM, question) as Promise<A>;
  }

  /** The same to everybody at once, as a list of tasks with one for each. */
  everybody(text: string, options: AskOptions = {}): Promise<Told> {
    return this.#operation('act', 'parallel', { text }, options);
  }

  async operate(said: Omit<mesh.Operate, 'by'>): Promise<Json> {
    const done = this.#operate(said);
    // In turn from now on: a broadcast that is said before the thaw is through comes after what was missed.
    if (said.action === 'thaw') await atMost(this.#inTurn(() => done.then(() => this.#tellMissed())));
    return done;
  }

  async #operate(said: Omit<mesh.Operate, 'by'>): Promise<Json> {
    const done = await this.#parts.root.say(mesh.OperateIntent, { ...said, by: 'operator' });
    if (said.action === 'freeze' || said.action === 'thaw')
      this.picture.frozen = this.frozenOf((done as { readonly frozen: readonly string[] }).frozen);
    return done;
  }

  /** On purpose: the thread of a host ends, or its loop never comes back. */
  fail(host: number, how: 'exit' | 'hang' = 'exit'): void {
    this.#parts.hosts.fail(host, how);
  }

  /** On purpose: these agents stop answering and forget what they knew. */
  kill(agents: Uint32Array): void {
    this.#parts.hosts.kill(agents);
    const killed = new Set(agents);
    void this.jobs(true, Infinity).then((open) => {
      for (const { job, agent } of open) if (agent !== null && killed.has(agent)) void this.cancel(job);
    });
  }

  status(): Promise<MeshStatus> {
    return this.#ask({ ask: 'status' });
  }

  sector(sector: number): Promise<SectorStatus | null> {
    return this.#ask({ ask: 'sector', sector });
  }

  agent(agent: number): Promise<AgentStatus | null> {
    return this.#ask({ ask: 'agent', agent, now: Date.now() });
  }

  /** Of a sector, a sample a minute, the oldest first. */
  history(sector: number, minutes: number): Promise<readonly Sample[] | null> {
    return this.#ask({ ask: 'history', sector, minutes });
  }

  calibration(): Promise<readonly Calibration[]> {
    return this.#ask({ ask: 'calibration' });
  }

  conflicts(question: Omit<Extract<MeshQuestion, { ask: 'conflicts' }>, 'ask'>): Promise<ConflictPage> {
    return this.#ask({ ask: 'conflicts', ...question });
  }

  /** What somebody found out about an agent: it is handled by its type, as if the agent had said so itself. */
  async reportConflict(found: Omit<mesh.Conflict, 'context' | 'extent'> & { readonly extent?: number }): Promise<void> {
    const context = (await this.agent(found.agent))?.context ?? 0;
    const data = { operation: 'reported', conflicts: [{ extent: 1, ...found, context }] };
    await this.#parts.root.say(mesh.ConflictEvent, data);
  }

  incidents(limit: number): Promise<readonly Incident[]> {
    return this.#ask({ ask: 'incidents', limit });
  }

  async inHand(max: number): Promise<readonly InHand[]> {
    const [rows, jobs] = [await this.#parts.hosts.inHand(max), await this.jobs(true, max)];
    const now = Date.now();
    const running = jobs.flatMap(({ job, agent, text, at }): InHand[] =>
      agent === null ? [] : [{ agent, operation: `job/${job}`, text, waitingOn: 'its program', sinceMs: now - at }],
    );
    return [...running, ...rows].toSorted((a, b) => b.sinceMs - a.sinceMs).slice(0, max);
  }

  /** Serves metrics and health on a port of 127.0.0.1, 0 = any, until it is closed; answers the address. */
  async listen(port: number): Promise<string> {
    const { counters } = this.#parts;
    this.#health = await serveHealth(
      port,
      () => exposition(counters.read()),
      () => this.#readiness(),
    );
    return this.#health.address;
  }

  #readiness(): Readiness {
    const sectors = this.sectors;
    if (sectors.every(({ isFrozen }) => isFrozen)) return { status: 'not-ready', reasons: ['all of the mesh stands still'] };
    const frozen = sectors.flatMap(({ isFrozen }, sector) => (isFrozen ? [`sector/${sector} stands still`] : []));
    const lost = sectors.flatMap(({ permille }, sector) =>
      permille < 950 ? [`sector/${sector} has ${permille / 10} % of its agents`] : [],
    );
    const reasons = [...this.alerts.map(({ rule, detail }) => `${rule}: ${detail}`), ...frozen, ...lost];
    return { status: reasons.length > 0 ? 'degraded' : 'ready', reasons };
  }

  /** What somebody has to be told now. */
  get alerts(): OpenHost['alerts'] {
    return this.#parts.root.alerts;
  }

  /** What `heal` would do there now: agents that are started, and those in quarantine that are loaded anew; breakers that are open. */
  async ills(target: string): Promise<{ readonly restart: number; readonly reload: number; readonly breakers: number }> {
    return this.#ask({ ask: 'plan', operate: { action: 'heal', target, by: 'operator' }, now: Date.now() });
  }

  async figures(): Promise<MeshFigures> {
    const hosts = await this.#parts.hosts.figures();
    const rootLagP99Ms = Math.max(0, this.#lag.percentile(99) / 1e6 - LAG_SAMPLE_MS);
    this.#lag.reset();
    const { acknowledged, messages } = this.picture;
    const shed = this.#parts.counters.sums()['skein_host_shed_messages_total'] ?? 0;
    return { rootLagP99Ms, hosts, memoryBytes: process.memoryUsage().rss, acknowledged, messages, shed };
  }

  /** By sector: how many of a thousand are there, and whether all of it is frozen. */
  get sectors(): readonly { readonly permille: number; readonly isFrozen: boolean }[] {
    const { clusterOf, sectorOf, shape } = this.#parts.places.topology;
    const sums = Array.from({ length: shape.sectors }, () => ({ all: 0, there: 0, frozen: 0 }));
    const { state, frozen } = this.picture;
    for (let agent = 0; agent < this.size; agent++) {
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

  /** Agents of `sector/7`, `cluster/74`, `agent/812`, `class/E`, `host/1` or `mesh`. */
  agentsOf(target: string): Uint32Array {
    const { places } = this.#parts;
    const { agents, clusterOf, sectorOf, classOf } = places.topology;
    const [kind, name = ''] = target.split('/') as [string, string?];
    if (kind === 'host')
      return places.layout.hosts[Number(name)] === undefined ? new Uint32Array(0) : places.agentsOn(Number(name));
    const isMeant = (agent: number): boolean => {
      if (kind === 'mesh') return true;
      if (kind === 'class') return CLASSES[classOf[agent]!] === name;
      if (kind === 'agent') return agent === Number(name);
      const cluster = clusterOf[agent]!;
      return (kind === 'cluster' ? cluster : kind === 'sector' ? sectorOf[cluster] : -1) === Number(name);
    };
    return Uint32Array.from({ length: agents }, (_, agent) => agent).filter(isMeant);
  }

  async close(): Promise<void> {
    const { root, hosts, clean, home, started, running } = this.#parts;
    this.#lag.disable();
    await this.#health?.close();
    await this.#halts?.close();
    this.#closed.reject(new Error('the mesh was closed'));
    if (this.#keeping !== null) clearTimeout(this.#keeping);
    await this.#kept;
    keepSnapshot(home, started, this.snapshot());
    await root.close();
    await running.close();
    await hosts.close();
    clean();
  }

  #ask<A>(question: MeshQuestion): Promise<A> {
    return this.#parts.root.ask(MESH, question) as Promise<A>;
  }

  async #operation(
    verb: mesh.Begin['verb'],
    usual: mesh.Begin['strategy'],
    payload: Json,
    options: AskOptions & { readonly stages?: readonly string[] },
    name: string = verb,
  ): Promise<Told> {
    const { strategy = usual, stages, where, capability, priority, at, approvedBy, lateCost } = options;
    // What everybody does is measured by the same window, unless somebody chose how it is told.
    const { windowMs = options.strategy === undefined && usual === 'parallel' ? WINDOW_MS : undefined } = options;
    const { root, waiting, failed, picture } = this.#parts;
    const operation = `${name}-${randomBytes(6).toString('hex')}`;
    const { promise, resolve } = Promise.withResolvers<mesh.Result>();
    waiting.set(operation, resolve);
    const timer = Promise.withResolvers<never>();
    const within = RESULT_MS_MAX + untilT(at) + (stages?.length ?? 1) * (windowMs ?? 0);
    const timeout = setTimeout(
      () => timer.reject(new Error(`operation ${operation} said nothing for ${Math.round(within / 1000)} s: skein status mesh`)),
      within,
    );
    try {
      await root.say(mesh.BeginIntent, {
        operation,
        strategy,
        verb,
        payload,
        waits_ms: WAITS_MS,
        ...(stages === undefined ? {} : { stages: stages.map((each) => [{ capability: each }]) }),
        ...(where === undefined ? {} : { where }),
        ...(capability === undefined ? {} : { needs: [{ capability }] }),
        ...(priority === undefined ? {} : { priority }),
        ...(at === undefined ? {} : { target: at }),
        ...(windowMs === undefined ? {} : { window_ms: windowMs }),
        ...(lateCost === undefined ? {} : { late_cost: lateCost }),
        ...(approvedBy === undefined ? {} : { approved_by: approvedBy }),
      });
      const result = await Promise.race([promise, failed, this.#closed.promise, timer.promise]);
      return { result, picture: picture.operation(operation) };
    } finally {
      clearTimeout(timeout);
      waiting.delete(operation);
    }
  }
}

/** Whoever heals or thaws does not wait for a broadcast whose T is far: what was missed is told after it. */
function atMost(done: Promise<unknown>): Promise<void> {
  return new Promise((resolve) => {
    const timer = setTimeout(resolve, SETTLED_MS_MAX);
    const end = (): void => {
      clearTimeout(timer);
      resolve();
    };
    done.then(end, end);
  });
}

/** Whoever gave T waits for it; one beyond the horizon is refused at once. */
export function untilT(at: number = 0): number {
  return Math.min(HORIZON_MS, Math.max(0, at - Date.now()));
}

/** As long as somebody is at a task, whoever gave it waits for the answer. */
export function taskMs(minutes: number = JOB_MINUTES): number {
  return Math.min(minutes, JOB_MINUTES) * 60_000;
}

/** Local time minus UTC, now. */
function offsetMinutes(): number {
  return -new Date().getTimezoneOffset();
}

function textOf(numbers: Uint32Array): string {
  return Buffer.from(numbers.buffer, numbers.byteOffset, numbers.byteLength).toString('base64');
}

function numbersOf(text: string): Uint32Array {
  const bytes = Buffer.from(text, 'base64');
  return Uint32Array.from({ length: bytes.length >> 2 }, (_, i) => bytes.readUInt32LE(4 * i));
}
