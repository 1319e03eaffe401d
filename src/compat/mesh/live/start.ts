/**
 * Starts the parts of a standalone mesh: the worker threads that hold the agents, and the root host with its two actors, one for
 * the mesh and one for long-running jobs.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { availableParallelism, tmpdir } from 'node:os';
import { join } from 'node:path';
import { setFlagsFromString } from 'node:v8';
import { mesh } from '../../../core/contracts/index.ts';
import {
  AGENTS_MAX,
  CLASSES,
  type MeshLayout,
  MeshActor,
  defaultClassCounts,
  MODULE_FAULT,
  MeshPlacement,
  type Shape,
  SHAPE,
  JOB_ACTOR,
  type Job,
  JobActor,
  SKILLS,
} from '../core/index.ts';
import { AgentHosts, meshAddress, MESH_REALM, meshHostName, usualMs, type WorkName } from '../io/index.ts';
import { Metrics } from '../../../runtime/embedded/index.ts';
import { type OpenHost, openHost } from '../../../platform/open-host.ts';
import { storeDirectory } from '../../../platform/mesh-store-path.ts';
import { sandboxProblem } from '../../../platform/required-sandbox.ts';
import { ProblemError } from '../../../platform/problem.ts';
import { MeshPrograms } from '../programs.ts';
import { RootCost } from '../root-cost.ts';
import { machineLoad } from '../report.ts';
import { MonitoredActor, MeshMonitor } from '../monitor.ts';
import { Answers } from './answers.ts';
import type { MeshOptions } from './types.ts';

export const MESH = 'mesh'; // the actor's name
const TREE_MS = 25;
const TREE_MS_MAX = 200;
/**
 * The assumed delay of a message to a local agent, before the first measurement. It is high because thousands are instructed at
 * once.
 */
const FORWARD_MS = 30;

export interface MeshParts {
  /** The host of the mesh's actors. `hosts` supervises the worker threads that run the agents. */
  readonly root: OpenHost;
  readonly hosts: AgentHosts;
  readonly places: MeshPlacement;
  /** Live monitoring data: each agent's state and the recent operations. */
  readonly picture: MeshMonitor;
  readonly counters: Metrics;
  /** By operation id: the callback of the caller that waits for its result. */
  readonly waiting: Map<string, (result: mesh.Result) => void>;
  readonly answers: Answers;
  readonly jobs: JobWaiters;
  /** The capabilities that have an external program. `running` runs those programs. */
  readonly programs: readonly string[];
  readonly running: MeshPrograms;
  /** Rejects if the root host fails. */
  readonly failed: Promise<never>;
  readonly home: string;
  /** The number of agents at start-up. The store's directory is named after it. */
  readonly started: number;
  readonly work: WorkName;
  /** Removes the state directory if it is a temporary one. */
  readonly clean: () => void;
}

/** `onAlarm` receives alerts that should page a person. */
export async function startMesh(options: MeshOptions, onAlarm: (detail: string) => void): Promise<MeshParts> {
  const { agents = 30_000, hosts: count = 2, work = 'none', programs = {} } = options;
  const sandbox = options.sandbox === false ? 'none' : 'full';
  const problem = Object.keys(programs).length === 0 ? null : await sandboxProblem(sandbox);
  if (problem !== null) throw new ProblemError(problem);
  // Lets the heap grow further between full garbage collections, in the whole process. An operation's typed arrays count towards
  // heap growth, so by default every fifth operation would pay for a full collection of about 5 ms.
  setFlagsFromString('--heap-growing-percent=300');
  // Each mesh size has its own store, because agent numbers do not carry over.
  const home = options.home ?? mkdtempSync(join(tmpdir(), 'skein-mesh-'));
  const shape = shapeForAgents(agents);
  const me = meshAddress(0);
  // The expected work time by agent class. For a user's module it is unknown, so start as if there were no work, and learn it
  // from real calls.
  const expectedWorkMs = usualMs(work) ?? usualMs('none')!;
  const layout: MeshLayout = {
    shape,
    classCounts: defaultClassCounts(agents),
    root: me,
    regions: [me],
    treeMs: treeMs(),
    skills: skillsWith(Object.keys(programs)),
    expected: { forwardMs: expectedWorkMs.map(() => FORWARD_MS), serviceMs: expectedWorkMs },
    hosts: Array.from({ length: count }, (_, index) => meshAddress(index + 1)),
  };
  const places = new MeshPlacement(layout);
  // Each agent's latency class, in memory shared with the worker threads. The actor has its own copy of the topology. When that
  // changes, `onCommitted` below applies the change to this array and to `places`.
  const classOf = new Uint8Array(new SharedArrayBuffer(AGENTS_MAX));
  classOf.set(places.topology.classOf.subarray(0, agents));
  const counters = new Metrics();
  let root: OpenHost | null = null;
  const answers = new Answers();
  const hosts = await AgentHosts.open({
    hosts: count,
    agentsOn: (host) => places.agentsOn(host),
    classOf,
    work,
    onAnswers: (batch) => answers.add(batch),
    onUndelivered: ({ type, reason, count: times }) =>
      counters.measure(`skein_mesh_undelivered_messages_total{contract="${type}",reason="${reason}"}`, times),
    onFault({ agent, why }) {
      const request: mesh.Operate = { action: 'route-around', target: `agent/${agent}`, by: MODULE_FAULT, note: why };
      root?.say(mesh.OperateIntent, request).catch(() => {}); // fails only during shutdown
    },
    onEnded({ host, why, agent }) {
      counters.measure('skein_mesh_host_restarts_total', 1);
      const event: mesh.HostEnded = { host, why: why.slice(0, 500), ...(agent === null ? {} : { agent }) };
      root?.say(mesh.HostEndedEvent, event).catch(() => {}); // fails only during shutdown
    },
  });
  const waiting = new Map<string, (result: mesh.Result) => void>();
  const picture = new MeshMonitor(places);
  const cost = new RootCost();
  const fullStageAnswer = (phase: string): string | null => {
    hosts.flushAnswers();
    return answers.ofStage(phase);
  };
  const stageAnswer = hosts.module === null ? undefined : fullStageAnswer;
  const jobs = new JobWaiters();
  const failed = Promise.withResolvers<never>();
  failed.promise.catch(() => {}); // reported to callers that await a result
  try {
    const running = new MeshPrograms({
      home,
      place: options.place ?? process.cwd(),
      programs,
      limits: options.limits ?? {},
      sandbox,
      tell: options.tell ?? null,
      scopesOf(agent) {
        const { clusterOf, sectorOf } = places.topology; // read on each call, because the arrays are replaced when the mesh grows
        return [`agent/${agent}`, `cluster/${clusterOf[agent]}`, `sector/${sectorOf[clusterOf[agent]!]}`];
      },
    });
    root = await openHost({
      realm: MESH_REALM,
      name: meshHostName(0),
      bus: hosts.bus,
      home,
      directory: storeDirectory(home, agents),
      rooms: [
        () => new MonitoredActor(new MeshActor({ layout, me, plan: cost.plan, stageAnswer }), picture, cost),
        () => new JobActor(),
      ],
      activities: running.activities,
      // Permit the job activities, because the user named these programs when starting the mesh.
      rules: [{ kind: 'effect', name: `${JOB_ACTOR}.*` }],
      scopes: [MESH],
      telemetry: counters,
      onAlert({ severity, state, detail }) {
        if (severity === 'page' && state === 'firing') onAlarm(detail);
      },
      onCommitted(writes) {
        for (const { table, key, value } of writes) {
          // Resolve the caller only now, so that the result and its ledger entry are both durable.
          if (table === 'result' && value !== null) waiting.get(key)?.(JSON.parse(value) as mesh.Result);
          if (table === 'job' && value !== null) jobs.heard(JSON.parse(value) as Job);
          // The table `home` records clusters that moved to another host, and `growth` records added agents.
          if (table === 'home' && value !== null) places.move(Number(key), JSON.parse(value) as number);
          if (table !== 'growth' || value === null) continue;
          const growth = JSON.parse(value) as mesh.Grow;
          if (growth.first_agent !== places.topology.agents) continue; // already applied; records are repeated after a reload
          places.topology.add(growth.count, growth.agent_class, growth.where);
          places.changed();
          classOf.set(places.topology.classOf.subarray(0, places.topology.agents));
          picture.grow(places.topology.agents);
        }
      },
      onFailed: failed.reject,
    });
    const clean = options.home === undefined ? (): void => rmSync(home, { recursive: true, force: true }) : (): void => {};
    return {
      root,
      hosts,
      places,
      picture,
      counters,
      waiting,
      answers,
      jobs,
      programs: Object.keys(programs),
      running,
      failed: failed.promise,
      home,
      started: agents,
      work,
      clean,
    };
  } catch (error) {
    await hosts.close();
    throw error;
  }
}

/** Estimated round trip from the root to every host (p99.9), scaled by the machine's load. */
function treeMs(): number {
  const loadPerCore = machineLoad() / availableParallelism();
  return Math.round(Math.min(TREE_MS_MAX, TREE_MS * Math.max(1, loadPerCore)));
}

/**
 * Returns a shape with sectors of ten clusters of 30 agents. It has at least two sectors, because each cluster needs a backup
 * sector.
 */
function shapeForAgents(agents: number): Shape {
  if (agents === 30_000) return SHAPE;
  const { clustersPerSector, agentsPerCluster } = SHAPE;
  return {
    sectors: Math.max(2, Math.ceil(agents / (clustersPerSector * agentsPerCluster))),
    clustersPerSector,
    agentsPerCluster,
  };
}

/** The capabilities of each class. Those that no class has by default go to class C (long-running agents). */
export function skillsWith(capabilities: readonly string[]): MeshLayout['skills'] & {} {
  const known = new Set(SKILLS.flatMap((each) => each.map(({ capability }) => capability)));
  const extraCapabilities = capabilities.filter((each) => !known.has(each)).map((capability) => ({ capability }));
  return SKILLS.map((each, agentClass) => (CLASSES[agentClass] === 'C' ? [...each, ...extraCapabilities] : each));
}

/** Notifies callers when a job ends. */
export class JobWaiters {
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
