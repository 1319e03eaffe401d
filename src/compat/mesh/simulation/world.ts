/**
 * Simulates a whole mesh in virtual time. Its real actors run on simulated hosts: the root, the regional hosts that coordinate
 * sectors (`regions`), and the hosts of agents. `runtime/simulation` provides the network, clocks and crashes. `latency-model.ts`
 * models the agents' delays, work and failures (`truth`).
 *
 * The world also records in `books` when each agent really committed, to check what the actors report. Each invited agent has a
 * "slot" in an operation. A spare agent, the "standby", may fill the slot instead; the invited agent is still the slot's `owner`.
 */
import { mesh } from '../../../core/contracts/index.ts';
import type { Millis } from '../../../core/kernel/index.ts';
import {
  AgentActor,
  type AgentModel,
  type MeshLayout,
  MeshActor,
  type MeshStatus,
  defaultClassCounts,
  type Shape,
  SHAPE,
  Topology,
  type SimulatedWork,
} from '../core/index.ts';
import type { Actor } from '../../../core/ports/index.ts';
import { type Contract, makeEnvelope } from '../../../core/protocol/index.ts';
import {
  type Faults,
  NO_FAULTS,
  Oscillator,
  type Scenario,
  SimHost,
  SimNetwork,
  simulate,
  type Simulation,
  type SimulationResult,
} from '../../../runtime/simulation/index.ts';
import { type Draw, LatencyModel, LATENCY_MODEL } from './latency-model.ts';

export interface MeshWorldOptions {
  readonly seed: string;
  readonly shape?: Shape;
  readonly regions?: number;
  readonly hosts?: number;
  /** Indexes of the remote hosts. */
  readonly remote?: readonly number[];
  /** The longest that the simulation runs, in virtual time. */
  readonly lasts: Millis;
  readonly faults?: Partial<Faults>;
  readonly treeMs?: Millis;
  /** Whether a dead agent comes back when its host restarts it. If not, it stays down for as long as the model says. */
  readonly restorable?: boolean;
  /**
   * Each host's clock offset in milliseconds and drift in parts per million. The order is the root, the regions, then the hosts
   * of agents.
   */
  readonly clocks?: readonly { readonly offset: Millis; readonly ppm: number }[];
  /** Records in `CommitRecords.seats` which agent committed for which slot, to detect an agent that commits twice. */
  readonly keepsSeats?: boolean;
  /** Turns off random agent failures, for scenarios that inject their own. */
  readonly calm?: boolean;
  readonly trace?: boolean;
  readonly eventsMax?: number;
  /** Schedules the scenario's events on the timeline. */
  script(world: MeshWorld): void;
  readonly plant?: MeshFaultHooks;
}

/**
 * Hooks with which a test injects a bug or a faulty agent.
 * - `room` wraps the actor of the root or of a region.
 * - `agents` wraps the actor of a host of agents.
 * - `crew` wraps the model of that host's agents.
 * - `work` alters the timings and the answer of one agent.
 */
export interface MeshFaultHooks {
  room?(actor: MeshActor): Actor;
  agents?(actor: AgentActor): Actor;
  crew?(crew: AgentModel): AgentModel;
  work?(agent: number, order: mesh.Prepare, into: SimulatedWork): void;
}

/** What really happened in one operation. */
export interface CommitRecords {
  /** By slot: the time of its first commit on the root's clock, or 0 for none. `more` has any later commits. */
  readonly at: Float64Array;
  readonly more: [slot: number, at: number][];
  /** Extra commits of a slot by different agents: both the invited agent and its standby. */
  doubles: number;
  /** Extra commits of a slot by the same agent. */
  repeated: number;
  /** Each pair of slot and agent that has committed, encoded as one number. */
  readonly seats: Set<number>;
  /** The number of instructions that agents acted on. */
  told: number;
}

const REALM = 'mesh';
/** The class of agents whose payload is measured in tokens. */
const GPU = 3;

export function runMesh(options: MeshWorldOptions): { readonly result: SimulationResult; readonly world: MeshWorld } {
  let world: MeshWorld | null = null;
  const result = simulate(
    {
      seed: options.seed,
      // `storm` is the phase with faults, which here is the whole simulation. The two phases after it last only 1 ms.
      storm: options.lasts,
      quiet: 1,
      afterglow: 1,
      trace: options.trace === true,
      faults: {
        ...NO_FAULTS,
        messageDelayMax: 3,
        ...options.faults,
      },
      eventsMax: options.eventsMax ?? 5e7,
    },
    (simulation) => (world = new MeshWorld(simulation, options)),
  );
  return { result, world: world! };
}

export class MeshWorld implements Scenario {
  readonly simulation: Simulation;
  readonly truth: LatencyModel;
  readonly topology: Topology;
  readonly layout: MeshLayout;
  readonly books: Map<string, CommitRecords> = new Map();
  /** By agent: the hash of its context, the state that a restart restores. */
  readonly contexts: Uint32Array;
  readonly hosts: Map<string, SimHost> = new Map();
  readonly network: SimNetwork;
  /** Overrides the simulation's network faults from now on. */
  faults: Partial<Faults> = {};
  readonly #actors = new Map<string, MeshActor>();
  readonly #oscillators = new Map<string, Oscillator>();
  readonly #options: MeshWorldOptions;
  /** By agent: 1 if it has been restarted. It then stays up, even when the latency model has it down. */
  readonly #revived: Uint8Array;
  readonly #deafUntil: Float64Array;
  /** By agent: the time until which it cannot be restarted, or 0 if it has not been killed. */
  readonly #brokenUntil: Float64Array;
  #nextId = 0;
  #isFinished = false;

  constructor(simulation: Simulation, options: MeshWorldOptions) {
    const { shape = SHAPE, regions = 2, hosts = 4, remote = [], treeMs = 20, clocks = [] } = options;
    this.simulation = simulation;
    this.#options = options;
    const { timeline } = simulation;
    const counts = defaultClassCounts(shape.sectors * shape.clustersPerSector * shape.agentsPerCluster);
    this.topology = new Topology(shape, counts);
    this.truth = new LatencyModel(this.topology, options.seed);
    // Size the arrays so that the mesh can double. An added agent uses the latency model of one of the original agents.
    const agentsMax = 2 * this.topology.agents;
    // All agents start with the same arbitrary context.
    this.contexts = new Uint32Array(agentsMax).fill(0xc0ffee);
    this.#revived = new Uint8Array(agentsMax);
    this.#brokenUntil = new Float64Array(agentsMax);
    this.#deafUntil = new Float64Array(agentsMax);
    const name = (kind: string, n: number): string => `host:${REALM}/${kind}${n.toString(16).padStart(10, '0')}`;
    this.layout = {
      shape,
      classCounts: counts,
      root: name('aa', 0),
      treeMs,
      regions: Array.from({ length: regions }, (_, n) => name('bb', n)),
      hosts: Array.from({ length: hosts }, (_, n) => name('cc', n)),
      remote,
    };
    const { root } = this.layout;
    this.network = new SimNetwork({
      timeline,
      random: simulation.random.stream('network'),
      faults: () => ({ ...simulation.faults, ...this.faults }),
      onLost: (why, from, to) => simulation.record('lost', why, from, to),
    });
    const { layout } = this;
    for (const [n, me] of [root, ...layout.regions].entries()) {
      this.#addHost(me, clocks[n], () => {
        const actor = new MeshActor({ layout, me });
        this.#actors.set(me, actor);
        return options.plant?.room?.(actor) ?? actor;
      });
    }
    for (const [n, me] of layout.hosts.entries()) {
      this.#addHost(me, clocks[1 + layout.regions.length + n], () => {
        const crew = this.#agentModel(me);
        const actor = new AgentActor({ layout, me, crew: options.plant?.crew?.(crew) ?? crew });
        return options.plant?.agents?.(actor) ?? actor;
      });
    }
    for (const host of this.hosts.values()) host.start();
    this.truth.deaths = options.calm !== true;
    this.truth.nextRound();
    const round = (): void => {
      this.truth.nextRound();
      timeline.after(LATENCY_MODEL.roundMs, round);
    };
    timeline.after(LATENCY_MODEL.roundMs, round);
    options.script(this);
    timeline.at(options.lasts - 1, () => (this.#isFinished = true));
  }

  // ---- Methods for `MeshWorldOptions.script` ----

  after(ms: Millis, action: () => void): void {
    this.simulation.timeline.after(ms, action);
  }

  /** Ends the simulation. */
  finish(): void {
    this.#isFinished = true;
  }

  /** Returns the time on the root's clock. */
  now(): Millis {
    return this.#oscillators.get(this.layout.root)!.now();
  }

  clock(audience: string): Oscillator {
    return this.#oscillators.get(audience)!;
  }

  room(audience: string = this.layout.root): MeshActor {
    return this.#actors.get(audience)!;
  }

  status(): MeshStatus {
    return this.room().query({ ask: 'status' });
  }

  /** Starts an operation at the host `at`, and returns its id. Calls `onResult` with the result. */
  begin(
    begin: Omit<mesh.Begin, 'operation' | 'verb' | 'payload'> & Partial<mesh.Begin>,
    onResult?: (result: mesh.Result) => void,
    at: string = this.layout.root,
  ): string {
    const operation = begin.operation ?? `o${(this.#nextId += 1)}`;
    this.say(mesh.BeginIntent, { operation, verb: 'decide', payload: null, ...begin }, at);
    const poll = (): void => {
      const result = this.room(at).query({ ask: 'result', operation });
      if (result === null) return this.after(20, poll);
      onResult?.(result);
    };
    if (onResult !== undefined) this.after(20, poll);
    return operation;
  }

  /** Sends a message to the host `audience`, by default as the operator. */
  say<T>(contract: Contract<T>, data: T, audience: string, source = 'operator:mesh/1'): void {
    const id = (this.#nextId += 1).toString(16).padStart(32, '0') as Parameters<typeof makeEnvelope>[2]['id'];
    this.hosts.get(audience)!.send(makeEnvelope(contract, data, { id, source, time: this.now(), subject: 'mesh', audience }));
  }

  /** Disconnects two hosts in both directions, until `mend` is called. */
  cut(a: string, b: string): void {
    this.network.cut(a, b);
    this.network.cut(b, a);
  }

  mend(a: string, b: string): void {
    this.network.mend(a, b);
    this.network.mend(b, a);
  }

  /** Kills the agents, and makes restarts fail for `forMs`. */
  kill(agents: Iterable<number>, forMs: Millis): void {
    for (const agent of agents) this.#brokenUntil[agent] = this.simulation.now + forMs;
  }

  /** Makes the agents ignore instructions for `forMs`, while their heartbeats continue. */
  deafen(agents: Iterable<number>, forMs: Millis): void {
    for (const agent of agents) this.#deafUntil[agent] = this.simulation.now + forMs;
  }

  /** Counts the slots that committed within `windowMs` of T, from the recorded commits and not from the mesh's reports. */
  hits({ operation, phases }: mesh.Result, windowMs: number): { readonly hits: number; readonly doubles: number } {
    let hits = 0;
    let doubles = 0;
    for (const [n, { target }] of phases.entries()) {
      const books = this.books.get(`${operation}#${n}`);
      if (books === undefined) continue;
      hits += countOnTime(books, target, windowMs);
      doubles += books.doubles;
    }
    return { hits, doubles };
  }

  // ---- The `Scenario` interface, which the simulation calls ----

  calm(): void {}

  settled(): boolean {
    return this.#isFinished;
  }

  end(): void {}

  #addHost(address: string, clock: { readonly offset: Millis; readonly ppm: number } | undefined, actor: () => Actor): void {
    const { simulation } = this;
    const oscillator = new Oscillator(simulation.timeline, clock?.offset ?? 0, clock?.ppm ?? 0);
    this.#oscillators.set(address, oscillator);
    const host = address.slice(address.indexOf('/') + 1);
    const options = {
      simulation,
      realm: REALM,
      host,
      rooms: [actor],
      table: new Map(),
      oscillator,
      bus: this.network.port(address),
    };
    this.hosts.set(address, new SimHost(options));
  }

  #isUp(agent: number): boolean {
    const until = this.#brokenUntil[agent]!;
    if (until !== 0) return false; // even after that time, a killed agent stays down until it is restarted
    return !this.truth.isDown(agent % this.truth.agents) || this.#revived[agent] === 1;
  }

  /** Creates the simulated agents of the host `me`. The host's actor calls this model where a live mesh would run real agents. */
  #agentModel(me: string): AgentModel {
    const { truth, contexts } = this;
    const draw: Draw = { forwardMs: 0, waitMs: 0, serviceMs: 0 };
    const oscillator = this.#oscillators.get(me)!;
    return {
      work: (agent, order, _now, into) => {
        if (!this.#isUp(agent) || this.#deafUntil[agent]! > this.simulation.now) return false;
        const modelAgent = agent % truth.agents;
        truth.draw(modelAgent, this.topology.classOf[modelAgent] === GPU ? order.tokens : order.weight, draw);
        into.forwardUs = draw.forwardMs * 1_000;
        into.waitUs = draw.waitMs * 1_000;
        into.serviceUs = draw.serviceMs * 1_000;
        into.backUs = truth.reverseMs[modelAgent]! * 1_000;
        into.gateUs = truth.gateErrorMs(modelAgent) * 1_000;
        if (order.verb === 'observe') into.answer = contexts[agent]!.toString(16);
        this.#options.plant?.work?.(agent, order, into);
        this.#recordsForOperation(order.operation).told += 1;
        return true;
      },
      isAlive: (agent) => this.#isUp(agent),
      queueDepth: (agent) => truth.depth[agent % truth.agents]!,
      contextHash: (agent) => contexts[agent]!,
      restore: (agent, context) => {
        if (this.#options.restorable === false && truth.isDown(agent)) return false;
        if (this.#brokenUntil[agent]! > this.simulation.now) return false;
        this.#brokenUntil[agent] = 0;
        this.#revived[agent] = 1;
        if (context !== 0) contexts[agent] = context;
        return true;
      },
      committed: (agent, order, owner, at) => {
        const books = this.#recordsForOperation(order.operation);
        const seat = owner * 1_048_576 + agent;
        if (books.seats.has(seat)) books.repeated += 1;
        else if (books.at[owner] !== 0) books.doubles += 1;
        if (this.#options.keepsSeats === true) books.seats.add(seat);
        // Convert to the root's clock, which defines T, so that a host's clock offset counts as an error too.
        const rootTime = at - oscillator.now() + this.now();
        if (books.at[owner] === 0) books.at[owner] = rootTime;
        else books.more.push([owner, rootTime]);
      },
    };
  }

  #recordsForOperation(operation: string): CommitRecords {
    let books = this.books.get(operation);
    if (books === undefined) {
      this.books.set(
        operation,
        (books = {
          at: new Float64Array(this.topology.agents),
          more: [],
          doubles: 0,
          repeated: 0,
          seats: new Set(),
          told: 0,
        }),
      );
    }
    return books;
  }
}

/** Counts the slots that have a commit within `windowMs` of T. */
export function countOnTime({ at, more }: CommitRecords, target: Millis, windowMs: number): number {
  let count = 0;
  const isHit = (each: number): boolean => Math.abs(each - target) <= windowMs;
  for (const each of at) if (isHit(each)) count += 1;
  const laterHits = new Set(more.filter(([slot, each]) => isHit(each) && !isHit(at[slot]!)).map(([slot]) => slot));
  return count + laterHits.size;
}
