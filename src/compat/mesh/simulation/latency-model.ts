/**
 * The ground-truth latency model of the mesh simulation, for 30,000 or 1,000,000 agents in virtual time. It knows what the mesh's
 * scheduler cannot (true medians, backlogs and clock errors), and draws the timings of each message. Time advances in rounds of
 * ten seconds.
 *
 * Agents belong to classes: A is edge, B serverless, C persistent, D GPU (a language model; index 3) and E local. Class F is
 * people, who are not modelled. The delay ranges are those of the agent classes. The spreads, tails and route changes are
 * assumptions, so absolute results hold only for this model. Alternative schedulers are compared on the same random draws.
 */
import { type Random, seededRandom } from '../../../core/kernel/index.ts';
import { HUMAN, BASELINE_SERVICE_MS, type Topology } from '../core/index.ts';

/** The model's parameters. Arrays of five values are for classes A to E. */
export const LATENCY_MODEL = {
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
  /**
   * `tailShare` of the messages get an extra delay: a Pareto-distributed multiple of the jitter scale, with the shape
   * `tailShape`. `redeliveredShare` of them are redelivered after `redeliveredMs`.
   */
  tailShare: 0.02,
  tailShape: 1.8,
  redeliveredShare: 0.003,
  redeliveredMs: 250,
  /** The amplitude of a slow sine wave in each sector's network delay, with a period of 200 rounds. */
  slowShare: 0.1,
  /**
   * The probability per round that an agent's route changes, which is once in 180 rounds. A change scales its delay by 0.7 to
   * 1.4.
   */
  routeJumpShare: 0.005_556,
  /**
   * The service time is how long an agent takes to handle a message. It is the class's base time, multiplied by two log-normal
   * factors: one per agent and one per message. These two values are the sigmas of those factors.
   */
  serviceSpreadOfAgents: 0.4,
  serviceSpread: [0.15, 0.25, 0.3, 0.3, 0.4],
  // The share of messages whose service time is multiplied by a factor in the range `stragglerTimes`.
  stragglerShare: [0.005, 0.01, 0.01, 0.02, 0.03],
  stragglerTimes: [2, 10],
  /** The share of calls that have a cold start. `coldMs` is the time that it adds. */
  coldShare: [0, 0.01, 0, 0.01, 0],
  coldMs: [0, 400, 0, 800, 0],
  /**
   * The possible sizes of a payload. Each round draws one of them as its `weight`. Each unit of weight lengthens the service time
   * by the fraction `weightSlope`. Class D uses `tokens` instead.
   */
  weights: [0, 1, 2, 4],
  weightSlope: [0.3, 0.5, 0.6, 0, 0.4],
  /**
   * For class D: pairs of a quantile and the prompt length at it, from a public trace of a conversation service.
   * `prefillMsPerToken` is the time to process one token of the prompt.
   */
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
   * The range of an agent's utilisation, which determines its queue depth. The depth that an agent has reported is stale, with an
   * age in the range `depthAgeMs`. The chance that it still holds decays with the time constant `queueRelaxMs`.
   */
  utilisation: [0.15, 0.75],
  queueRelaxMs: 4_000,
  depthAgeMs: [500, 5_000],
  /**
   * The share of agents that are down at any time, and their mean downtime. The mesh takes 5 to 10 s to notice that an agent is
   * down.
   */
  downShare: 0.01,
  downMs: 100_000,
  /**
   * By class: the standard deviation of the clock error that remains after synchronization. Class E is accurate only if its
   * host's clock is.
   */
  clockMs: [0.3, 0.3, 0.3, 2, 1],
  /** The mean of the exponential delay with which the commit timer fires. */
  gateLateMs: 0.3,
  /** The probabilities that a sector's coordinator or a cluster's lead is down during an operation. */
  coordinatorDown: 0.001,
  leadDown: 0.01,
  roundMs: 10_000,
} as const;

/** The timings of one message: its network delay to the agent, its wait in the agent's queue, and its service time. */
export interface Draw {
  forwardMs: number;
  waitMs: number;
  serviceMs: number;
}

/** The size of the table of precomputed standard normal values. */
const NORMAL_TABLE_SIZE = 65_536;
const MASK = NORMAL_TABLE_SIZE - 1;

export class LatencyModel {
  readonly agents: number;
  /** By agent: the base network delay to the agent. `reverseMs` is the delay back. */
  readonly forwardMs: Float32Array;
  readonly reverseMs: Float32Array;
  readonly serviceMs: Float32Array;
  /** By agent: the true number of messages in its queue. */
  readonly depth: Uint8Array;
  readonly reportedDepth: Uint8Array;
  readonly reportedAgeMs: Float32Array;
  readonly downUntil: Float64Array;
  readonly downSince: Float64Array;
  now = 0;
  /** This round's payload: the weight for classes A, B, C and E, and the prompt `tokens` for class D. */
  weight = 0;
  tokens = 0;
  /** Whether an operation's messages skip an agent's queue, and wait only for the work that the agent is doing. */
  priorityLane = true;
  /** Whether agents fail at random. */
  deaths = true;
  readonly #classOf: Uint8Array;
  readonly #sectorOf: Int32Array;
  readonly #jitter: Float32Array;
  readonly #utilisation: Float32Array;
  readonly #random: Random;
  readonly #normal: Float32Array;

  readonly #exp = new Float32Array(16_384); // a lookup table of e^x for x in -4..4
  #round = 0;

  constructor(topology: Topology, seed: string) {
    this.agents = topology.agents;
    this.#classOf = topology.classOf;
    this.#sectorOf = Int32Array.from({ length: this.agents }, (_, agent) => topology.sectorOf[topology.clusterOf[agent]!]!);
    this.#random = seededRandom(seed);
    this.#normal = Float32Array.from({ length: NORMAL_TABLE_SIZE }, () => {
      // The Box-Muller transform.
      const u = this.#random.unit();
      const v = this.#random.unit();
      return Math.sqrt(-2 * Math.log(1 - u)) * Math.cos(2 * Math.PI * v);
    });
    for (let i = 0; i < this.#exp.length; i++) this.#exp[i] = Math.exp(i / 2_048 - 4);
    const column = (): Float32Array => new Float32Array(this.agents);
    this.forwardMs = column();
    this.reverseMs = column();
    this.serviceMs = column();
    this.reportedAgeMs = column();
    this.#jitter = column();
    this.#utilisation = column();
    this.depth = new Uint8Array(this.agents);
    this.reportedDepth = new Uint8Array(this.agents);
    this.downUntil = new Float64Array(this.agents).fill(-1);
    this.downSince = new Float64Array(this.agents).fill(-1);
    for (let agent = 0; agent < this.agents; agent++) {
      const agentClass = this.#classOf[agent]!;
      if (agentClass === HUMAN) continue;
      const [low, high] = LATENCY_MODEL.roundTripMs[agentClass]!;
      const trip = low + this.#random.unit() * (high - low);
      const share = Math.min(0.8, Math.max(0.2, 0.5 + LATENCY_MODEL.forwardShareSpread * this.#gauss()));
      this.forwardMs[agent] = trip * share;
      this.reverseMs[agent] = trip * (1 - share);
      this.#jitter[agent] = LATENCY_MODEL.jitterShare[agentClass]! * this.#logNormal(LATENCY_MODEL.jitterSpreadOfAgents);
      this.serviceMs[agent] = BASELINE_SERVICE_MS[agentClass]! * this.#logNormal(LATENCY_MODEL.serviceSpreadOfAgents);
      this.#utilisation[agent] =
        LATENCY_MODEL.utilisation[0] + this.#random.unit() * (LATENCY_MODEL.utilisation[1] - LATENCY_MODEL.utilisation[0]);
      this.depth[agent] = this.#drawDepth(agent);
      if (this.#random.chance(LATENCY_MODEL.downShare)) this.#markDown(agent, -this.#random.unit() * LATENCY_MODEL.downMs);
    }
  }

  /**
   * Advances ten seconds, and draws new queue depths, network routes, failures and a payload. `reportedDepth` is an older value
   * of the true `depth`.
   */
  nextRound(): void {
    this.#round += 1;
    this.now = this.#round * LATENCY_MODEL.roundMs;
    this.weight = LATENCY_MODEL.weights[this.#random.below(LATENCY_MODEL.weights.length)]!;
    this.tokens = this.#drawTokens();
    const [ageMinMs, ageMaxMs] = LATENCY_MODEL.depthAgeMs;
    for (let agent = 0; agent < this.agents; agent++) {
      if (this.#classOf[agent] === HUMAN) continue;
      this.reportedDepth[agent] = this.#drawDepth(agent);
      this.reportedAgeMs[agent] = ageMinMs + this.#random.unit() * (ageMaxMs - ageMinMs);
      const hasDepthChanged = !this.#random.chance(this.#fastExp(-this.reportedAgeMs[agent]! / LATENCY_MODEL.queueRelaxMs));
      this.depth[agent] = hasDepthChanged ? this.#drawDepth(agent) : this.reportedDepth[agent]!;
      if (this.#random.chance(LATENCY_MODEL.routeJumpShare)) this.forwardMs[agent]! *= 0.7 + 0.7 * this.#random.unit();
      if (
        this.deaths &&
        this.downUntil[agent]! <= this.now &&
        this.#random.chance((LATENCY_MODEL.downShare * LATENCY_MODEL.roundMs) / LATENCY_MODEL.downMs)
      ) {
        this.#markDown(agent, this.now - this.#random.unit() * LATENCY_MODEL.roundMs);
      }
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

  /**
   * Draws the timings of one message to this agent, and writes them to `into`. `units` is the payload's size: its weight, or for
   * class D its tokens.
   */
  draw(agent: number, units: number, into: Draw): void {
    const agentClass = this.#classOf[agent]!;
    const networkFactor =
      1 + LATENCY_MODEL.slowShare * Math.sin((this.#round / 200 + this.#sectorOf[agent]! / 100) * 2 * Math.PI);
    let forward = this.forwardMs[agent]! * networkFactor;
    const scale = this.forwardMs[agent]! * this.#jitter[agent]!;
    forward += scale * Math.abs(this.#gauss());
    if (this.#random.chance(LATENCY_MODEL.tailShare)) {
      forward += scale * (1 - this.#random.unit()) ** (-1 / LATENCY_MODEL.tailShape);
    }
    if (this.#random.chance(LATENCY_MODEL.redeliveredShare)) forward += LATENCY_MODEL.redeliveredMs;
    const baseServiceMs = this.serviceMs[agent]!;
    const sigma = LATENCY_MODEL.serviceSpread[agentClass]!;
    let service =
      (baseServiceMs * (1 + LATENCY_MODEL.weightSlope[agentClass]! * (agentClass === 3 ? 0 : units)) +
        (agentClass === 3 ? units * LATENCY_MODEL.prefillMsPerToken : 0)) *
      this.#logNormal(sigma);
    if (this.#random.chance(LATENCY_MODEL.stragglerShare[agentClass]!)) {
      service *=
        LATENCY_MODEL.stragglerTimes[0] +
        this.#random.unit() * (LATENCY_MODEL.stragglerTimes[1] - LATENCY_MODEL.stragglerTimes[0]);
    }
    if (this.#random.chance(LATENCY_MODEL.coldShare[agentClass]!)) service += LATENCY_MODEL.coldMs[agentClass]!;
    const depth = this.depth[agent]!;
    let wait = 0;
    if (depth > 0) wait = baseServiceMs * this.#random.unit() * this.#logNormal(sigma);
    if (!this.priorityLane) for (let i = 1; i < depth; i++) wait += baseServiceMs * this.#logNormal(sigma);
    into.forwardMs = forward;
    into.waitMs = wait;
    into.serviceMs = service;
  }

  /** Draws the error of a commit at the target time: the agent's clock error plus its timer's delay. */
  gateErrorMs(agent: number): number {
    const late = -LATENCY_MODEL.gateLateMs * Math.log(1 - this.#random.unit());
    return LATENCY_MODEL.clockMs[this.#classOf[agent]!]! * this.#gauss() + late;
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

  #markDown(agent: number, since: number): void {
    this.downSince[agent] = since;
    this.downUntil[agent] = since - LATENCY_MODEL.downMs * Math.log(1 - this.#random.unit());
  }

  #drawDepth(agent: number): number {
    const load = this.#utilisation[agent]!;
    let depth = 0;
    while (depth < 60 && this.#random.chance(load)) depth += 1;
    return depth;
  }

  /** Draws a prompt length, interpolating between the quantiles in `LATENCY_MODEL.tokens`. */
  #drawTokens(): number {
    const u = this.#random.unit();
    let i = 1;
    while (LATENCY_MODEL.tokens[i]![0] < u) i += 1;
    const [low, from] = LATENCY_MODEL.tokens[i - 1]!;
    const [high, to] = LATENCY_MODEL.tokens[i]!;
    return Math.round(from + ((u - low) / (high - low)) * (to - from));
  }

  #gauss(): number {
    return this.#normal[this.#random.uint32() & MASK]!;
  }

  #fastExp(x: number): number {
    return this.#exp[Math.round((Math.max(-4, Math.min(3.999, x)) + 4) * 2_048)]!;
  }

  /** Draws a log-normal factor with median 1. */
  #logNormal(sigma: number): number {
    return this.#fastExp(sigma * this.#normal[this.#random.uint32() & MASK]!);
  }
}
