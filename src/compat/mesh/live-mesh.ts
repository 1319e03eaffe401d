/**
 * The public API of a mesh running in this process: thousands of numbered agents in worker threads, grouped into clusters and
 * sectors, that commit operations at a common target time. It validates arguments and delegates to the modules in `live/`.
 *
 * Agents run the user's `work` module, or only simulate work. Each has a latency class from A to F, where F is people.
 *
 * Terms:
 *   job       Long-running work for an external program or a person.
 *   context   A hash of the broadcasts that an agent has received.
 *   conflict  A mismatch between a message and what an agent knows.
 *
 * In `MeshParts`, `root` is the host of the mesh's actors, `hosts` are the agents' threads, `places` is the topology, and
 * `picture` is the live monitoring data.
 */
import { join } from 'node:path';
import { monitorEventLoopDelay } from 'node:perf_hooks';
import { mesh } from '../../core/contracts/index.ts';
import { checkArgument, is, type Json, errorMessage, StorageError } from '../../core/kernel/index.ts';
import {
  type AgentStatus,
  type Calibration,
  CLASSES,
  type ConflictPage,
  type Incident,
  type MeshQueries,
  type MeshStatus,
  type SectorStatus,
  type AvailabilityReport,
  type Job,
  type OnCallPerson,
  type Sample,
} from './core/index.ts';
import type { WorkInProgress, Mix, Traffic, TrafficActor } from './io/index.ts';
import { formatPrometheus, type HealthServer, serveHealth } from '../../runtime/embedded/index.ts';
import type { OpenHost } from '../../platform/open-host.ts';
import { type AgentSnapshot, type BackupSummary, writeBackup } from './backup.ts';
import { storePath } from '../../platform/mesh-store-path.ts';
import type { ConflictQuery } from '../../features/mesh/core/conflicts.ts';
import { type ActorAsker, actorAsker } from '../../platform/ask.ts';
import type { BroadcastHistory } from './broadcasts.ts';
import { type Kpis, computeKpis, type OperationEntry } from './kpis.ts';
import { machineLoad, type MeshReport, type Moment, buildMoment, type Said } from './report.ts';
import type { MeshMonitor } from './monitor.ts';
import type { MeshOptions, AskOptions, WorkOptions, Told, Begun, MeshFigures, SectorHealth } from './live/types.ts';
import { agentsIn, targetMask, sectorHealth } from './live/targets.ts';
import { MESH, type MeshParts, startMesh } from './live/start.ts';
import { Operations } from './live/operations.ts';
import { Broadcaster } from './live/broadcaster.ts';
import { Jobs } from './live/jobs.ts';
import { measureAgents, untilAllReported, untilRoutable } from './live/warm-up.ts';
import { meshReadiness, readOperations } from './live/monitoring.ts';
import { anAgentList, aNumber, checkMeshOptions, checkOperation } from './live/options.ts';
import { Halts } from './live/halts.ts';

/** The root always has a coordinator, so it answers null only about something that does not exist. */
const askMesh: ActorAsker<MeshQueries> = actorAsker(MESH);

export type {
  AgentAnswer,
  AskOptions,
  Begun,
  Cascade,
  MeshFigures,
  MeshOptions,
  Told,
  Where,
  WorkOptions,
} from './live/types.ts';

const LAG_SAMPLE_MS = 5;
const MOMENTS_MAX = 6;
/**
 * The rounds of latency measurement at start-up. After this many, an agent's own measurements outweigh the defaults of its class.
 */
const WARM_UP_ROUNDS = 5;
const ROUNDS_MAX = 1_000_000;

/** Starts a mesh like `openMesh`, but without the command socket. */
export async function startLiveMesh(options: MeshOptions = {}): Promise<LiveMesh> {
  checkMeshOptions(options);
  let live: LiveMesh | null = null;
  const parts = await startMesh(options, (detail) => void live?.alarm(detail).catch(() => {})); // fails only during shutdown
  const { home, hosts, picture, counters } = parts;
  try {
    live = new LiveMesh(parts);
    live.recall();
    if (options.home !== undefined) live.watchHalts(join(home, 'halt.db'));
    await live.gathered();
    const caughtUp = live.catchUp();
    // From now on, replay missed broadcasts whenever a lost agent is back.
    picture.onBack = () => void live?.catchUp();
    await caughtUp;
    counters.gauges(() => [
      ['skein_mesh_agents', picture.state.length],
      ['skein_mesh_synthetic_agents', hosts.module === null ? picture.state.length : 0],
      ['skein_mesh_lost_permille', Math.round((1_000 * picture.lost) / picture.state.length)],
    ]);
    if (options.measured !== false) {
      await (options.measured === true ? live.measure(WARM_UP_ROUNDS) : live.measurePaths(WARM_UP_ROUNDS));
      await live.settled();
    }
    return live;
  } catch (error) {
    await (live ?? hosts).close().catch(() => {}); // the first error is the cause
    throw error;
  }
}

/** A running mesh. Create one with `openMesh`, and call `close` when done. */
export class LiveMesh {
  readonly #parts: MeshParts;
  readonly #operations: Operations;
  readonly #broadcaster: Broadcaster;
  readonly #jobs: Jobs;
  readonly #halts: Halts;
  readonly #lag = monitorEventLoopDelay({ resolution: LAG_SAMPLE_MS });
  /** Start time in Unix milliseconds. */
  readonly startedAt: number = Date.now();
  readonly #moments: Moment[] = [];
  #health: HealthServer | null = null;
  #closed: Promise<void> | null = null;
  /** @internal Runs last in `close`. */
  afterClose: () => Promise<void> = () => Promise.resolve();

  /** Internal: use `openMesh`. */
  constructor(parts: MeshParts) {
    this.#parts = parts;
    this.#lag.enable();
    this.#operations = new Operations(parts);
    this.#broadcaster = new Broadcaster(parts, this.#operations, () => this.status());
    this.#jobs = new Jobs(parts, this.#operations, (text, options) => this.ask(text, options));
    this.#halts = new Halts(parts, (request) => this.operate(request));
  }

  /**
   * Sends a message to all agents and counts those that processed it. A `work` module's default export runs on receipt, and its
   * `commit` runs at the target time. Agents that miss the message get it later, unless `options.where` was set.
   * @throws If the mesh is closed, or reports no result within a minute after the target time.
   */
  async broadcast(text: string, options: AskOptions = {}): Promise<Told> {
    checkOperation('broadcast', text, options);
    return this.#broadcaster.broadcast(text, options);
  }

  /**
   * Asks a question without side effects and groups identical answers. Asks a sample (default: 100 agents), or all
   * selected agents if a strategy is set. A module's answers are returned whole, as soon as `quorum` is reached.
   */
  async ask(text: string, askOptions: AskOptions & { readonly sample?: number } = {}): Promise<Told> {
    checkOperation('ask', text, askOptions);
    const { sample, ...options } = askOptions;
    const size = sample ?? (options.strategy === undefined ? 100 : undefined);
    const where = size === undefined ? options.where : { sample: size, ...options.where };
    return this.#operations.run('observe', 'gather', { text }, { ...options, ...(where === undefined ? {} : { where }) });
  }

  /**
   * Gives a task to the best capable agent, at most once. A module's answer is in the result; an external program runs as
   * a job (see `finished`). `stages` names one capability per pipeline stage; each stage receives the previous answer.
   */
  async delegate(text: string, options: WorkOptions & { readonly stages?: readonly string[] } = {}): Promise<Begun> {
    checkOperation('delegate', text, options);
    return this.#jobs.delegate(text, options);
  }

  /** Gives the same task to all selected agents. */
  async everybody(text: string, options: AskOptions = {}): Promise<Told> {
    checkOperation('everybody', text, options);
    return this.#operations.run('act', 'parallel', { text }, options);
  }

  /**
   * Gives the same task to `sample` agents (default: 1). Each of them runs the capability's external program as a separate job.
   */
  async consult(text: string, options: WorkOptions & { readonly sample?: number }): Promise<Begun> {
    checkOperation('consult', text, options);
    return this.#jobs.consult(text, options);
  }

  /** The pipeline stage that followed this job; null if there was none or the job failed. */
  stageAfter(job: number): Promise<Begun | null> {
    return this.#jobs.stageAfter(job);
  }

  /**
   * Asks a person on call for the capability, with a time limit in minutes (default: 60). Returns the job, or why it was
   * rejected.
   */
  async askPerson(text: string, capability: string, minutes?: number): Promise<Job | string> {
    checkArgument('mesh.askPerson', 'text', text, is.string);
    checkArgument('mesh.askPerson', 'minutes', minutes, is.optional(is.number(0)));
    return this.#jobs.askPerson(text, capability, minutes);
  }

  /** Sends an alert to everyone on call, as a job that the first answer closes. Returns the job, or why it was rejected. */
  async alarm(detail: string): Promise<Job | string> {
    checkArgument('mesh.alarm', 'detail', detail, is.string);
    return this.#jobs.alarm(detail);
  }

  /**
   * Resolves with the final result once the job and any later pipeline stages have ended.
   * @throws If the job does not exist.
   */
  async finished(job: number): Promise<Job> {
    checkArgument('mesh.finished', 'job', job, aNumber);
    return this.#jobs.finished(job);
  }

  /** One job by number, or null. */
  async job(job: number): Promise<Job | null> {
    checkArgument('mesh.job', 'job', job, aNumber);
    return this.#jobs.job(job);
  }

  /** Up to `limit` jobs; only unfinished ones if `open` is true. */
  async jobs(open: boolean, limit: number): Promise<readonly Job[]> {
    checkArgument('mesh.jobs', 'limit', limit, aNumber);
    return this.#jobs.jobs(open, limit);
  }

  /** The people who have on-call hours. */
  people(): Promise<readonly OnCallPerson[]> {
    return this.#jobs.people();
  }

  /** Puts a person on call as an agent of class F. An empty `windows` takes them off call. */
  async onCall(person: Omit<mesh.OnCall, 'agent' | 'offset_min'>): Promise<Json> {
    checkArgument('mesh.onCall', 'person', person, is.object);
    return this.#jobs.onCall(person);
  }

  /** Answers a question that is waiting for a person. */
  answer(job: number, answer: string, by: string): Promise<Json> {
    return this.#jobs.answer(job, answer, by);
  }

  /** Cancels a job and stops its program. */
  cancel(job: number): Promise<Json> {
    return this.#jobs.cancel(job);
  }

  /** The job's output directory. */
  directoryOf(job: number): string {
    checkArgument('mesh.directoryOf', 'job', job, aNumber);
    return this.#parts.running.directoryOf(job);
  }

  /** What agents run: `none`, `pace` or a module path. */
  get work(): string {
    return this.#parts.work;
  }

  /** True if the agents run no user code: `work` is `none` or `pace`. */
  get synthetic(): boolean {
    return this.#parts.hosts.module === null;
  }

  /** Capabilities that have an external program. */
  get programs(): readonly string[] {
    return this.#parts.programs;
  }

  /**
   * Delivers missed broadcasts, in order and before any new one. `healed` lists agents that were just repaired. If it is unclear
   * which broadcasts such an agent has received, it gets all retained ones again.
   */
  catchUp(healed: Uint32Array = new Uint32Array(0)): Promise<void> {
    checkArgument('mesh.catchUp', 'healed', healed, anAgentList);
    return this.#broadcaster.catchUp(healed);
  }

  /** Number of running agents that have not yet received every broadcast. */
  get behind(): number {
    return this.#broadcaster.behind;
  }

  /** A 32-bit hash of all mesh-wide broadcasts so far. */
  get context(): number {
    return this.#broadcaster.history.context;
  }

  /** The retained broadcasts, which restarted agents receive again. */
  get said(): BroadcastHistory {
    return this.#broadcaster.history;
  }

  /** Loads the agents' state saved by the previous mesh in this state directory. */
  recall(): void {
    this.#broadcaster.recall();
  }

  /** Which broadcasts each agent has received, in the form in which that is saved. */
  snapshot(): AgentSnapshot {
    return this.#broadcaster.snapshot();
  }

  /** The id of a halt that covers any agent of the target, or null. */
  heldBy(target: string): string | null {
    checkArgument('mesh.heldBy', 'target', target, is.string);
    return this.#halts.heldBy(target);
  }

  /** Starts obeying the halts in the halt file at `path`, such as those from `skein halt sector/7`. */
  watchHalts(path: string): void {
    checkArgument('mesh.watchHalts', 'path', path, is.path);
    this.#halts.watch(path);
  }

  /** Writes the state needed to restore this mesh to one file. */
  async backup(file: string): Promise<BackupSummary> {
    checkArgument('mesh.backup', 'file', file, is.path);
    const { home, started } = this.#parts;
    const measured = (await askMesh(this.#parts.root, { ask: 'measured' }))!;
    const done = writeBackup(file, home, started, this.snapshot(), measured);
    await this.#parts.root.say(mesh.BackedUpEvent, { at: Date.now() });
    return done;
  }

  /** Resolves when all hosts have reported their agents, or after ten seconds. */
  gathered(): Promise<void> {
    return untilAllReported(() => this.status(), this.#parts.places);
  }

  /** Resolves when the agents have been measured well enough to route work to them, or after five seconds. */
  settled(): Promise<void> {
    return untilRoutable((question) => askMesh(this.#parts.root, question));
  }

  /** Number of agents. */
  get size(): number {
    return this.#parts.places.topology.agents;
  }

  /** Returns a snapshot of every agent's current state. */
  moment(name = 'now'): Moment {
    const { topology } = this.#parts.places;
    const { sectors, agentsPerCluster } = topology.shape;
    const places = {
      sectors,
      agentsPerCluster,
      clustersOf: (sector: number) => topology.clustersOf(sector),
      members: (cluster: number) => topology.members(cluster),
    };
    return buildMoment(name, this.picture.bytes(), places);
  }

  /** Takes a snapshot like `moment`, and keeps it for the HTML report. The last six are kept. */
  remember(name: string): Moment {
    const moment = this.moment(name);
    this.#moments.push(moment);
    if (this.#moments.length > MOMENTS_MAX) this.#moments.shift();
    return moment;
  }

  /** The data of the HTML report; `story` lists the commands to show. */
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

  /** The agent's class, `A` to `F`. */
  classOf(agent: number): string {
    checkArgument('mesh.classOf', 'agent', agent, aNumber);
    return CLASSES[this.#parts.places.topology.classOf[agent]!] ?? '?';
  }

  /** The agent's sector number. */
  sectorOf(agent: number): number {
    checkArgument('mesh.sectorOf', 'agent', agent, aNumber);
    const { clusterOf, sectorOf } = this.#parts.places.topology;
    return sectorOf[clusterOf[agent]!]!;
  }

  /** The operations recorded in the ledger. */
  ledger(): { readonly entries: readonly OperationEntry[]; readonly agents: number } {
    const entries = readOperations(storePath(this.#parts.home, this.#parts.started));
    return { entries, agents: this.size };
  }

  /** Availability and outages. */
  service(): Promise<AvailabilityReport> {
    return askMesh(this.#parts.root, { ask: 'service' });
  }

  /** Measured service levels beside their targets. */
  async kpis(): Promise<Kpis> {
    const service = await this.service();
    const accuracy = (await askMesh(this.#parts.root, { ask: 'accuracy' }))!;
    const calibration = await this.calibration();
    const jobs = await this.jobs(false, 1_000);
    const hosts = this.#parts.places.layout.hosts.map((_, host) => this.agent(this.agentsOf(`host/${host}`)[0] ?? 0));
    const clockBoundsMs = (await Promise.all(hosts)).flatMap((agent) => (agent === null ? [] : [agent.clock.boundMs]));
    return computeKpis({ ...this.ledger(), service, accuracy, calibration, clockBoundsMs, jobs });
  }

  /**
   * Measures every agent's latency by asking it the question `measure`, `rounds` times. This calls the `work` module, if there is
   * one.
   */
  async measure(rounds: number): Promise<number> {
    checkArgument('mesh.measure', 'rounds', rounds, is.integer(0, ROUNDS_MAX));
    return this.#measure(rounds, 'called');
  }

  /** Like the method `measure`, but measures only the message delay to each agent, and calls no user code. */
  async measurePaths(rounds: number): Promise<number> {
    checkArgument('mesh.measurePaths', 'rounds', rounds, is.integer(0, ROUNDS_MAX));
    return this.#measure(rounds, 'skipped');
  }

  async #measure(rounds: number, module: 'called' | 'skipped'): Promise<number> {
    await measureAgents(this.#operations, this.#parts.places, rounds, this.synthetic ? null : module);
    // Agents that were late only because they had not been measured yet may have opened circuit breakers, so reset those.
    await this.operate({ action: 'reset', target: 'mesh' });
    return rounds;
  }

  /** Returns a mask by agent number, with 1 for each agent that one of the targets covers. */
  frozenOf(targets: readonly string[]): Uint8Array {
    checkArgument('mesh.frozenOf', 'targets', targets, is.listOf(is.string));
    return targetMask(this.#parts.places, targets);
  }

  /** The live state of each agent, and recent operations. */
  get picture(): MeshMonitor {
    return this.#parts.picture;
  }

  /** Applies an operator action such as `heal`, `freeze` or `thaw`, without confirmation. */
  async operate(request: Omit<mesh.Operate, 'by'>): Promise<Json> {
    checkArgument('mesh.operate', 'said', request, is.object);
    const isThaw = request.action === 'thaw';
    const done = this.#operate(request);
    // Agents that were frozen may have missed broadcasts. Queue their catch-up now, so that it precedes any broadcast issued
    // during the thaw.
    if (isThaw) await this.#broadcaster.afterThaw(done);
    return done;
  }

  async #operate(request: Omit<mesh.Operate, 'by'>): Promise<Json> {
    const done = await this.#parts.root.say(mesh.OperateIntent, { ...request, by: 'operator' });
    if (request.action === 'freeze' || request.action === 'thaw') {
      this.picture.frozen = this.frozenOf((done as { readonly frozen: readonly string[] }).frozen);
    }
    return done;
  }

  /** Fault injection: makes a host thread exit or hang. */
  fail(host: number, how: 'exit' | 'hang' = 'exit'): void {
    checkArgument('mesh.fail', 'host', host, aNumber);
    checkArgument('mesh.fail', 'how', how, is.oneOf('exit', 'hang'));
    this.#parts.hosts.fail(host, how);
  }

  /** Fault injection: these agents stop answering and lose their state. */
  kill(agents: Uint32Array): void {
    checkArgument('mesh.kill', 'agents', agents, anAgentList);
    this.#parts.hosts.kill(agents);
    const killed = new Set(agents);
    this.jobs(true, Infinity)
      .then((open) =>
        Promise.all(open.flatMap(({ job, agent }) => (agent !== null && killed.has(agent) ? this.cancel(job) : []))),
      )
      .catch(() => {}); // the mesh was closed or its store failed, which ends the jobs too
  }

  /**
   * For benchmarks: sends `count` individual agent messages, at the rate `perSecond` (0 means as fast as possible). `mix` selects
   * the kinds of message. With `answers`, the messages are only validated. With the other mixes, heartbeats and answers are also
   * delivered to the coordinator.
   */
  async traffic(mix: Mix, count: number, perSecond = 0): Promise<Traffic> {
    checkArgument('mesh.traffic', 'mix', mix, is.oneOf('answers', 'steady', 'burst'));
    checkArgument('mesh.traffic', 'count', count, is.integer(0));
    checkArgument('mesh.traffic', 'perSecond', perSecond, is.number(0));
    const { root, hosts } = this.#parts;
    const actor: TrafficActor = (envelope, done) => {
      const delivered = root.deliver(envelope, done);
      return delivered.ok ? null : delivered.refusal;
    };
    return hosts.traffic(mix, count, perSecond, mix === 'answers' ? null : actor);
  }

  /** Agent counts, mode, frozen targets and running operations. */
  async status(): Promise<MeshStatus & { readonly synthetic: boolean }> {
    return { ...(await askMesh(this.#parts.root, { ask: 'status' })), synthetic: this.synthetic };
  }

  /** Status of a sector, or null if it does not exist. */
  async sector(sector: number): Promise<SectorStatus | null> {
    checkArgument('mesh.sector', 'sector', sector, aNumber);
    return askMesh(this.#parts.root, { ask: 'sector', sector });
  }

  /** Status of an agent, or null if it does not exist. */
  async agent(agent: number): Promise<AgentStatus | null> {
    checkArgument('mesh.agent', 'agent', agent, aNumber);
    return askMesh(this.#parts.root, { ask: 'agent', agent, now: Date.now() });
  }

  /** A sector's samples, one per minute, oldest first. */
  async history(sector: number, minutes: number): Promise<readonly Sample[] | null> {
    checkArgument('mesh.history', 'sector', sector, aNumber);
    checkArgument('mesh.history', 'minutes', minutes, aNumber);
    return askMesh(this.#parts.root, { ask: 'history', sector, minutes });
  }

  /** How often latency predictions held, by class and quantile. */
  async calibration(): Promise<readonly Calibration[]> {
    return (await askMesh(this.#parts.root, { ask: 'calibration' }))!;
  }

  /** One page of the conflict log. */
  async conflicts(question: ConflictQuery): Promise<ConflictPage> {
    checkArgument('mesh.conflicts', 'question', question, is.object);
    return (await askMesh(this.#parts.root, { ask: 'conflicts', ...question }))!;
  }

  /** Reports a conflict found by an outside check. It is handled as if the agent had reported it. */
  async reportConflict(found: Omit<mesh.Conflict, 'context' | 'extent'> & { readonly extent?: number }): Promise<void> {
    checkArgument('mesh.reportConflict', 'found', found, is.object);
    const context = (await this.agent(found.agent))?.context ?? 0;
    const data = { operation: 'reported', conflicts: [{ extent: 1, ...found, context }] };
    await this.#parts.root.say(mesh.ConflictEvent, data);
  }

  /** The latest incidents, newest first. */
  async incidents(limit: number): Promise<readonly Incident[]> {
    checkArgument('mesh.incidents', 'limit', limit, aNumber);
    return (await askMesh(this.#parts.root, { ask: 'incidents', limit }))!;
  }

  /** Work in progress, longest-running first. */
  async inHand(max: number): Promise<readonly WorkInProgress[]> {
    checkArgument('mesh.inHand', 'max', max, aNumber);
    const rows = await this.#parts.hosts.inHand(max);
    const jobs = await this.jobs(true, max);
    const now = Date.now();
    const running = jobs.flatMap(({ job, agent, text, at }): WorkInProgress[] =>
      agent === null ? [] : [{ agent, operation: `job/${job}`, text, waitingOn: 'its program', sinceMs: now - at }],
    );
    return [...running, ...rows].toSorted((a, b) => b.sinceMs - a.sinceMs).slice(0, max);
  }

  /** Serves metrics and health endpoints on 127.0.0.1 (port 0 picks a free one) until `close`. Returns the address. */
  async listen(port: number): Promise<string> {
    checkArgument('mesh.listen', 'port', port, is.integer(0, 65_535));
    const { counters } = this.#parts;
    this.#health = await serveHealth(
      port,
      () => formatPrometheus(counters.read()),
      () => meshReadiness(this.sectors, this.alerts),
    );
    return this.#health.address;
  }

  /** Alerts that are firing now. */
  get alerts(): OpenHost['alerts'] {
    return this.#parts.root.alerts;
  }

  /**
   * Counts what healing the target would do now: agents to restart, quarantined agents to reload, and circuit breakers to close.
   */
  async ills(target: string): Promise<{ readonly restart: number; readonly reload: number; readonly breakers: number }> {
    checkArgument('mesh.ills', 'target', target, is.string);
    const operate = { action: 'heal', target, by: 'operator' } as const;
    return askMesh(this.#parts.root, { ask: 'plan', operate, now: Date.now() }) as ReturnType<LiveMesh['ills']>;
  }

  /** Event loop lag, memory use and message counts. */
  async figures(): Promise<MeshFigures> {
    const hosts = await this.#parts.hosts.figures();
    const rootLagP99Ms = Math.max(0, this.#lag.percentile(99) / 1e6 - LAG_SAMPLE_MS);
    this.#lag.reset();
    const { acknowledged, messages } = this.picture;
    const shed = this.#parts.counters.sums()['skein_host_shed_messages_total'] ?? 0;
    return { rootLagP99Ms, hosts, memoryBytes: process.memoryUsage().rss, acknowledged, messages, shed };
  }

  /** By sector: the share of running agents in thousandths, and whether all of it is frozen. */
  get sectors(): readonly SectorHealth[] {
    return sectorHealth(this.#parts.places, this.picture);
  }

  /** The agents in a target: `mesh`, `sector/7`, `cluster/74`, `agent/812`, `class/E` or `host/1`. */
  agentsOf(target: string): Uint32Array {
    checkArgument('mesh.agentsOf', 'target', target, is.string);
    return agentsIn(this.#parts.places, target);
  }

  /**
   * Saves the agents' state, then stops all threads and programs. Pending operations reject.
   * @throws StorageError if the state cannot be saved. The mesh is stopped all the same.
   */
  close(): Promise<void> {
    return (this.#closed ??= this.#close());
  }

  async #close(): Promise<void> {
    const { root, hosts, clean, running } = this.#parts;
    this.#lag.disable();
    await this.#health?.close();
    await this.#halts.close();
    this.#operations.close();
    try {
      await this.#broadcaster.close();
    } catch (error) {
      throw new StorageError(`cannot save the state of the mesh's agents: ${errorMessage(error)}`, { cause: error });
    } finally {
      try {
        await root.close();
      } finally {
        await running.close();
        await hosts.close();
        clean();
        await this.afterClose();
      }
    }
  }
}
