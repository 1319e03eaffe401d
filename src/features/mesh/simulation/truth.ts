/**
 * The ground-truth latency model of the mesh simulation, for 30,000 or 1,000,000 agents in virtual time. It knows what a
 * coordinator cannot (true medians, backlogs and clock errors), and draws the timings of each message.
 *
 * The delay ranges are those of the agent classes. The spreads, tails and jumps are assumptions, so absolute results hold only
 * for this model. Alternatives are compared on the same draws.
 */
import { type Random, seededRandom } from '../../../core/kernel/index.ts';
import { HUMAN, SEED_SERVICE_MS, type Topology } from '../core/index.ts';

/** The model's parameters. Arrays of five values are for classes A to E. */
export const TRUTH = {
  /** The range of round-trip times, from which each agent's is drawn uniformly. */
  roundTripMs: [
    [5, 20],
    [50, 150],
    [100, 300],
    [200, 500],
    [20, 400],
  ],
  /** The outbound share of a round trip is normal with mean 0.5 and this standard deviation, clamped to 0.2..0.8. */
  forwardShareSpread: 0.08,
  /** The scale of the half-normal jitter as a share of the outbound delay, times a log-normal factor per agent. */
  jitterShare: [0.06, 0.1, 0.1, 0.1, 0.2],
  jitterSpreadOfAgents: 0.5,
  /** 2 % of the messages add a Pareto(1.8) multiple of the jitter scale, and 0.3 % are redelivered after 250 ms. */
  tailShare: 0.02,
  tailShape: 1.8,
  redeliveredShare: 0.003,
  redeliveredMs: 250,
  /** The amplitude of a slow sine wave in each sector's network delay, with a period of 200 rounds. */
  slowShare: 0.1,
  /** An agent's route changes every 180 rounds on average, which scales its delay by 0.7 to 1.4. */
  routeJumpShare: 0.005_556,
  /** The service time is the class's base time, times a log-normal factor per agent and another per message. */
  serviceSpreadOfAgents: 0.4,
  serviceSpread: [0.15, 0.25, 0.3, 0.3, 0.4],
  stragglerShare: [0.005, 0.01, 0.01, 0.02, 0.03],
  stragglerTimes: [2, 10],
  /** The share of calls that have a cold start. `coldMs` is the time that it adds. */
  coldShare: [0, 0.01, 0, 0.01, 0],
  coldMs: [0, 400, 0, 800, 0],
  /**
   * The payload weights, of which each round draws one. Each unit adds `weightSlope` of the service time. Class D uses tokens
   * instead.
   */
  weights: [0, 1, 2, 4],
  weightSlope: [0.3, 0.5, 0.6, 0, 0.4],
  /** For class D: quantiles of the prompt length in a public trace of a conversation service, and the prefill time per token. */
  tokens: [
    [0, 60],
    [0.1, 280],
    [0.5, 1_020],
    [0.9, 2_734],
    [0.99, 4_142],
    [1, 7_000],
  ],
  prefillMsPerToken: 0.1,
  /**
   * The range of an agent's utilisation. Its queue depth decorrelates in `queueRelaxMs`, and the reported depth is 0.5 to 5 s
   * old.
   */
  utilisation: [0.15, 0.75],
  queueRelaxMs: 4_000,
  depthAgeMs: [500, 5_000],
  /** The share of agents that are down at any time, and their mean downtime. It takes 5 to 10 s to notice. */
  downShare: 0.01,
  downMs: 100_000,
  /** The standard deviation of the residual clock error. Class E is accurate only if its host's clock is. */
  clockMs: [0.3, 0.3, 0.3, 2, 1],
  /** The mean of the exponential delay with which the commit timer fires. */
  gateLateMs: 0.3,
  /** The probabilities that a sector's coordinator or a cluster's lead is down during an operation. */
  coordinatorDown: 0.001,
  leadDown: 0.01,
  roundMs: 10_000,
} as const;

export interface Draw {
  forwardMs: number;
  waitMs: number;
  serviceMs: number;
}

const TABLE = 65_536;
const MASK = TABLE - 1;

export class Truth {
  readonly agents: number;
  readonly forwardMs: Float32Array;
  readonly reverseMs: Float32Array;
  readonly serviceMs: Float32Array;
  readonly depth: Uint8Array;
  readonly toldDepth: Uint8Array;
  readonly toldAgeMs: Float32Array;
  readonly downUntil: Float64Array;
  readonly downSince: Float64Array;
  now = 0;
  /** This round's payload: the weight for classes A, B, C and E, and the prompt `tokens` for class D. */
  weight = 0;
  tokens = 0;
  /** Whether timed messages skip the queue and wait only for the work in service. */
  priorityLane = true;
  /** Whether agents fail at random. */
  deaths = true;
  readonly #classOf: Uint8Array;
  readonly #sectorOf: Int32Array;
  readonly #jitter: Float32Array;
  readonly #load: Float32Array;
  readonly #random: Random;
  readonly #normal: Float32Array;

  readonly #exp = new Float32Array(16_384); // a lookup table of e^x for x in -4..4
  #round = 0;

  constructor(topology: Topology, seed: string) {
    this.agents = topology.agents;
    this.#classOf = topology.classOf;
    this.#sectorOf = Int32Array.from({ length: this.agents }, (_, agent) => topology.sectorOf[topology.clusterOf[agent]!]!);
    this.#random = seededRandom(seed);
    this.#normal = Float32Array.from({ length: TABLE }, () => {
      const [u, v] = [this.#random.unit(), this.#random.unit()];
      return Math.sqrt(-2 * Math.log(1 - u)) * Math.cos(2 * Math.PI * v);
    });
    for (let i = 0; i < this.#exp.length; i++) this.#exp[i] = Math.exp(i / 2_048 - 4);
    const column = (): Float32Array => new Float32Array(this.agents);
    [this.forwardMs, this.reverseMs, this.serviceMs, this.toldAgeMs, this.#jitter, this.#load] = [
      column(),
      column(),
      column(),
      column(),
      column(),
      column(),
    ];
    this.depth = new Uint8Array(this.agents);
    this.toldDepth = new Uint8Array(this.agents);
    this.downUntil = new Float64Array(this.agents).fill(-1);
    this.downSince = new Float64Array(this.agents).fill(-1);
    for (let agent = 0; agent < this.agents; agent++) {
      const c = this.#classOf[agent]!;
      if (c === HUMAN) continue;
      const [low, high] = TRUTH.roundTripMs[c]!;
      const trip = low + this.#random.unit() * (high - low);
      const share = Math.min(0.8, Math.max(0.2, 0.5 + TRUTH.forwardShareSpread * this.#gauss()));
      this.forwardMs[agent] = trip * share;
      this.reverseMs[agent] = trip * (1 - share);
      this.#jitter[agent] = TRUTH.jitterShare[c]! * this.#spread(TRUTH.jitterSpreadOfAgents);
      this.serviceMs[agent] = SEED_SERVICE_MS[c]! * this.#spread(TRUTH.serviceSpreadOfAgents);
      this.#load[agent] = TRUTH.utilisation[0] + this.#random.unit() * (TRUTH.utilisation[1] - TRUTH.utilisation[0]);
      this.depth[agent] = this.#depthDraw(agent);
      if (this.#random.chance(TRUTH.downShare)) this.#fall(agent, -this.#random.unit() * TRUTH.downMs);
    }
  }

  /**
   * Advances ten seconds, and draws new queues, routes, failures and a payload. The reported depth (`toldDepth`) lags the true
   * one.
   */
  nextRound(): void {
    this.#round += 1;
    this.now = this.#round * TRUTH.roundMs;
    this.weight = TRUTH.weights[this.#random.below(TRUTH.weights.length)]!;
    this.tokens = this.#tokensDraw();
    const [young, old] = TRUTH.depthAgeMs;
    for (let agent = 0; agent < this.agents; agent++) {
      if (this.#classOf[agent] === HUMAN) continue;
      this.toldDepth[agent] = this.#depthDraw(agent);
      this.toldAgeMs[agent] = young + this.#random.unit() * (old - young);
      const isOther = !this.#random.chance(this.#expOf(-this.toldAgeMs[agent]! / TRUTH.queueRelaxMs));
      this.depth[agent] = isOther ? this.#depthDraw(agent) : this.toldDepth[agent]!;
      if (this.#random.chance(TRUTH.routeJumpShare)) this.forwardMs[agent]! *= 0.7 + 0.7 * this.#random.unit();
      if (
        this.deaths &&
        this.downUntil[agent]! <= this.now &&
        this.#random.chance((TRUTH.downShare * TRUTH.roundMs) / TRUTH.downMs)
      )
        this.#fall(agent, this.now - this.#random.unit() * TRUTH.roundMs);
    }
  }

  isDown(agent: number): boolean {
    return this.downUntil[agent]! > this.now && (this.deaths || this.downSince[agent]! > 0);
  }

  /** Whether the agent has been down long enough for its missing heartbeat to be noticed. */
  isKnownDown(agent: number): boolean {
    return this.isDown(agent) && this.now - this.downSince[agent]! > 7_500;
  }

  /** This round's payload size by class. */
  get units(): readonly number[] {
    return [this.weight, this.weight, this.weight, this.tokens, this.weight, 0];
  }

  /** Draws the timings of one message with a payload of `units` to this agent. */
  draw(agent: number, units: number, into: Draw): void {
    const c = this.#classOf[agent]!;
    const slow = 1 + TRUTH.slowShare * Math.sin((this.#round / 200 + this.#sectorOf[agent]! / 100) * 2 * Math.PI);
    let forward = this.forwardMs[agent]! * slow;
    const scale = this.forwardMs[agent]! * this.#jitter[agent]!;
    forward += scale * Math.abs(this.#gauss());
    if (this.#random.chance(TRUTH.tailShare)) forward += scale * (1 - this.#random.unit()) ** (-1 / TRUTH.tailShape);
    if (this.#random.chance(TRUTH.redeliveredShare)) forward += TRUTH.redeliveredMs;
    const level = this.serviceMs[agent]!;
    const sigma = TRUTH.serviceSpread[c]!;
    let service =
      (level * (1 + TRUTH.weightSlope[c]! * (c === 3 ? 0 : units)) + (c === 3 ? units * TRUTH.prefillMsPerToken : 0)) *
      this.#spread(sigma);
    if (this.#random.chance(TRUTH.stragglerShare[c]!))
      service *= TRUTH.stragglerTimes[0] + this.#random.unit() * (TRUTH.stragglerTimes[1] - TRUTH.stragglerTimes[0]);
    if (this.#random.chance(TRUTH.coldShare[c]!)) service += TRUTH.coldMs[c]!;
    const depth = this.depth[agent]!;
    let wait = 0;
    if (depth > 0) wait = level * this.#random.unit() * this.#spread(sigma);
    if (!this.priorityLane) for (let i = 1; i < depth; i++) wait += level * this.#spread(sigma);
    into.forwardMs = forward;
    into.waitMs = wait;
    into.serviceMs = service;
  }

  /** Draws the error of a commit at the target time: the agent's clock error plus its timer's delay. */
  gateErrorMs(agent: number): number {
    const late = -TRUTH.gateLateMs * Math.log(1 - this.#random.unit());
    return TRUTH.clockMs[this.#classOf[agent]!]! * this.#gauss() + late;
  }

  /** Scales the network and service times of a random share of the agents from now on. Returns a mask of those agents. */
  change(share: number, network: number, service: number): Uint8Array {
    const changed = new Uint8Array(this.agents);
    for (let agent = 0; agent < this.agents; agent++) {
      if (!this.#random.chance(share)) continue;
      changed[agent] = 1;
      this.forwardMs[agent]! *= network;
      this.serviceMs[agent]! *= service;
    }
    return changed;
  }

  chance(share: number): boolean {
    return this.#random.chance(share);
  }

  #fall(agent: number, since: number): void {
    this.downSince[agent] = since;
    this.downUntil[agent] = since - TRUTH.downMs * Math.log(1 - this.#random.unit());
  }

  #depthDraw(agent: number): number {
    const load = this.#load[agent]!;
    let depth = 0;
    while (depth < 60 && this.#random.chance(load)) depth += 1;
    return depth;
  }

  #tokensDraw(): number {
    const u = this.#random.unit();
    let i = 1;
    while (TRUTH.tokens[i]![0] < u) i += 1;
    const [[low, from], [high, to]] = [TRUTH.tokens[i - 1]!, TRUTH.tokens[i]!];
    return Math.round(from + ((u - low) / (high - low)) * (to - from));
  }

  #gauss(): number {
    return this.#normal[this.#random.uint32() & MASK]!;
  }

  #expOf(x: number): number {
    return this.#exp[Math.round((Math.max(-4, Math.min(3.999, x)) + 4) * 2_048)]!;
  }

  #spread(sigma: number): number {
    return this.#expOf(sigma * this.#normal[this.#random.uint32() & MASK]!);
  }
}
