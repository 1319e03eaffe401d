/**
 * Predicts an agent's lead time ("lead" in this file): how long before the target time of a mesh operation it must be instructed.
 *
 *   central estimate = delivery delay + event loop lag + wait in the agent's queue + service time for the payload
 *   lead             = central estimate x safety factor
 *
 * The safety factor is the quantile `tau` of (measured / predicted), which is tracked online for each latency class of agents.
 * With `tau` = 0.95, for example, 95 % of the agents are ready in time, whatever the distribution. A "residual" is log(measured /
 * predicted), and a prediction "covers" a sample that did not exceed it.
 *
 * Samples are clamped (see `CLAMP`), so one outlier moves an estimate only a little. This file holds the per-class tables;
 * per-agent values are in the `Registry`.
 *
 * Sources: Gibbs and Candes, Adaptive conformal inference, 2021; Angelopoulos et al., Conformal PID control, 2023 (quantile
 * tracking); the critical ratio of the newsvendor model.
 */
import { naturalExp, naturalLog } from '../../../core/kernel/math.ts';
import { assert } from '../../../core/kernel/index.ts';
import { CLASSES, PRIOR_UNIT_SHARE } from '../../../features/mesh/core/classes.ts';
import { clampLog, quantileStep } from '../../../features/mesh/core/quantiles.ts';
import type { Registry } from './registry.ts';

/** The quantiles tracked per class. Values between them are interpolated. */
export const TAUS: readonly number[] = [0.5, 0.9, 0.95, 0.99, 0.999];
/** The quantiles of the residuals that are tracked for each agent. `registry.residual` has the i-th one at `agent * 3 + i`. */
const AGENT_TAUS: readonly number[] = [0.1, 0.5, 0.9];
/**
 * For each of `TAUS`, the minimum step by which a sample moves the quantile, in log space. Near the median samples are dense, so
 * even a small step converges within a thousand samples.
 */
const STEPS_MIN: readonly number[] = [0.0005, 0.003, 0.005, 0.01, 0.02];
/**
 * The initial safety factor at each of `TAUS`, for a class without measurements. It is generous, so agents tend to be ready
 * early.
 */
const PRIOR_RATIOS: readonly number[] = [1, 1.8, 2.2, 3.5, 6];
const DEPTH_BUCKETS = 9; // queue depth buckets: 0, 1, 2, 3-4, 5-8, 9-16, 17-32, more, unknown
const UNKNOWN_DEPTH = 8;
const DEPTH_MAX_AGE_MS = 10_000; // two heartbeats; an older queue depth is treated as unknown
// A class's payload curve gives service time by payload size, and is linear between knots at 0, 1, 2, 4 ... 32,768 units.
const KNOTS = 17;
const PAYLOAD_MAX = 32_768;
const CLAMP = 2; // a sample counts as half to twice the expected value, so one false report has little effect
const COLD_START_FACTORS = [1.5, 1.3, 1.2, 1.12, 1.06]; // extra safety factor for an agent with 0 to 4 observations
const LEVEL_GAIN = 0.12; // the weight of a new sample in an agent's moving averages, once the agent has eight samples
const CURVE_GAIN_MIN = 0.002; // small, because a class shares the curve and has thousands of samples a minute
const COVERAGE_WINDOW = 20_000; // the number of a class's predictions over which coverage is averaged

/**
 * The timings of one agent for one message. Each duration comes from a single clock, except `forwardMs` (the delivery delay),
 * which is null if the clock offset is too uncertain.
 */
export interface Observation {
  readonly agent: number;
  /** The bucket of the agent's queue depth when the message was sent. */
  readonly depthBucket: number;
  /** The payload size in the units of the agent's class: bytes / 1,024, prompt tokens or weight. */
  readonly units: number;
  readonly forwardMs: number | null;
  readonly waitMs: number;
  readonly serviceMs: number;
  /** The time from being ready until the coordinator received the report. */
  readonly reverseMs: number;
  /** The time from send to ready as the coordinator saw it, without the return latency. It caps the reported durations. */
  readonly totalMs: number;
}

/** Returns the optimal probability of being ready in time, given the cost of being late and the cost of waiting while ready. */
export function criticalTau(lateCost: number, holdCost: number): number {
  assert(lateCost > 0 && holdCost > 0, `costs ${lateCost} and ${holdCost}: both above 0`);
  return lateCost / (lateCost + holdCost);
}

export class Estimator {
  readonly registry: Registry;
  // Queue wait by class and depth bucket, in multiples of the service time. `#waitSeen` has the sample counts.
  readonly #wait = new Float64Array(CLASSES.length * DEPTH_BUCKETS);
  readonly #waitSeen = new Float64Array(CLASSES.length * DEPTH_BUCKETS);
  /** By class and knot: the service time as a multiple of that for an empty payload. `#curveSeen` has the sample weights. */
  readonly #curve = new Float64Array(CLASSES.length * KNOTS);
  readonly #curveSeen = new Float64Array(CLASSES.length * KNOTS);
  /** By class and entry of `TAUS`: that quantile of the residuals. `#seen` has each class's sample count. */
  readonly #logRatio = new Float64Array(CLASSES.length * TAUS.length);
  readonly #seen = new Float64Array(CLASSES.length);
  /** By class and entry of `TAUS`: the moving share of samples that the quantile covered. */
  readonly #covered = new Float64Array(CLASSES.length * TAUS.length);
  readonly #frozen = new Set<number>();
  /**
   * Clusters whose agents' latencies shifted together in their last operation: 1 for slower, -1 for faster. `anomaly.ts` sets it.
   */
  readonly moved: Map<number, number> = new Map();

  constructor(registry: Registry) {
    this.registry = registry;
    // The initial wait for each depth bucket: one service time for each message that is typically queued.
    const depths = [0, 1, 2, 3.5, 6.5, 12, 24, 40, 1];
    for (let agentClass = 0; agentClass < CLASSES.length; agentClass++) {
      this.#wait.set(depths, agentClass * DEPTH_BUCKETS);
      for (let knot = 0; knot < KNOTS; knot++) {
        this.#curve[agentClass * KNOTS + knot] = 1 + PRIOR_UNIT_SHARE[agentClass]! * (knot === 0 ? 0 : 1 << (knot - 1));
      }
      this.#logRatio.set(PRIOR_RATIOS.map(naturalLog), agentClass * TAUS.length);
      this.#covered.set(TAUS, agentClass * TAUS.length);
    }
  }

  depthBucket(agent: number, now: number): number {
    if (now - this.registry.queueAt[agent]! > DEPTH_MAX_AGE_MS) return UNKNOWN_DEPTH;
    return queueDepthBucket(this.registry.queueDepth[agent]!);
  }

  /** Returns the central estimate of the lead, without the safety margin of a quantile. */
  centralMs(agent: number, depthBucket: number, units: number): number {
    const agentClass = this.registry.topology.classOf[agent]!;
    const factor = this.payloadFactor(agentClass, units) + this.#wait[agentClass * DEPTH_BUCKETS + depthBucket]!;
    const { forwardMs, wakeLateMs, serviceMs } = this.registry;
    return forwardMs[agent]! + wakeLateMs[agent]! + serviceMs[agent]! * factor;
  }

  /** Returns the tau-quantile of the agent's lead for this payload, in milliseconds. */
  leadMs(agent: number, now: number, units: number, tau: number): number {
    const central = this.centralMs(agent, this.depthBucket(agent, now), units);
    return central * this.ratio(this.registry.topology.classOf[agent]!, tau) * this.coldFactor(agent, tau);
  }

  /** Returns the extra safety factor for an agent with few observations, or 1. */
  coldFactor(agent: number, tau: number): number {
    return tau > 0.5 ? (COLD_START_FACTORS[this.registry.observations[agent]!] ?? 1) : 1;
  }

  /**
   * Writes the leads of many agents into `leads`. `units` and `tau` are indexed by class. The per-class factors are computed
   * once, so each agent takes a few nanoseconds.
   */
  leadsInto(leads: Float32Array, agents: Uint32Array, now: number, units: ArrayLike<number>, tau: ArrayLike<number>): void {
    const { forwardMs, wakeLateMs, serviceMs, queueAt, queueDepth, observations, topology } = this.registry;
    const { classOf } = topology;
    const factors = new Float64Array(CLASSES.length * DEPTH_BUCKETS);
    const ratios = new Float64Array(CLASSES.length);
    for (let agentClass = 0; agentClass < CLASSES.length; agentClass++) {
      ratios[agentClass] = this.ratio(agentClass, tau[agentClass]!);
      const payload = this.payloadFactor(agentClass, units[agentClass]!);
      for (let bucket = 0; bucket < DEPTH_BUCKETS; bucket++) {
        factors[agentClass * DEPTH_BUCKETS + bucket] = payload + this.#wait[agentClass * DEPTH_BUCKETS + bucket]!;
      }
    }
    const oldest = now - DEPTH_MAX_AGE_MS;
    for (let i = 0; i < agents.length; i++) {
      const agent = agents[i]!;
      const agentClass = classOf[agent]!;
      const bucket = queueAt[agent]! < oldest ? UNKNOWN_DEPTH : queueDepthBucket(queueDepth[agent]!);
      const central = forwardMs[agent]! + wakeLateMs[agent]! + serviceMs[agent]! * factors[agentClass * DEPTH_BUCKETS + bucket]!;
      const cold = observations[agent]! < COLD_START_FACTORS.length ? this.coldFactor(agent, tau[agentClass]!) : 1;
      leads[i] = central * ratios[agentClass]! * cold;
    }
  }

  /**
   * Recomputes the lead of these agents for an empty payload, and stores it as their impedance. The registry derives their
   * routing score and health state from it. It takes about 1 ms for 30,000 agents.
   */
  refresh(now: number, tau: number, agents: Uint32Array = Uint32Array.from({ length: this.registry.size }, (_, i) => i)): void {
    const leads = new Float32Array(agents.length);
    const units = CLASSES.map(() => 0);
    const each = CLASSES.map(() => tau);
    this.leadsInto(leads, agents, now, units, each);
    for (let i = 0; i < agents.length; i++) this.registry.setImpedance(agents[i]!, leads[i]!);
  }

  /** Returns the tau-quantile of (measured / predicted) for a class. */
  ratio(agentClass: number, tau: number): number {
    if (!(tau >= 0.5 && tau <= 0.999)) assert(false, `tau ${tau}: .5 to .999, beyond it nothing is tracked`);
    const at = agentClass * TAUS.length;
    let above = 1;
    while (above < TAUS.length - 1 && TAUS[above]! < tau) above += 1;
    const low = TAUS[above - 1]!;
    const high = TAUS[above]!;
    // Interpolate over log(1 - tau), in which the tail is roughly linear.
    const share = (naturalLog(1 - low) - naturalLog(1 - tau)) / (naturalLog(1 - low) - naturalLog(1 - high));
    return naturalExp(this.#logRatio[at + above - 1]! * (1 - share) + this.#logRatio[at + above]! * share);
  }

  /** Returns the class's service time for this payload as a multiple of that for an empty one. */
  payloadFactor(agentClass: number, units: number): number {
    const { knot, share } = locateKnot(units);
    const at = agentClass * KNOTS + knot;
    return this.#curve[at]! * (1 - share) + this.#curve[Math.min(at + 1, agentClass * KNOTS + KNOTS - 1)]! * share;
  }

  /** Returns the share of recent predictions that held at `tau`, which must be one of `TAUS`. It should be close to `tau`. */
  coverage(agentClass: number, tau: number): { readonly tau: number; readonly covered: number; readonly predictions: number } {
    const at = TAUS.indexOf(tau);
    assert(at !== -1, `coverage is tracked at ${TAUS.join(', ')}`);
    return { tau, covered: this.#covered[agentClass * TAUS.length + at]!, predictions: this.#seen[agentClass]! };
  }

  /** Ignores a cluster's observations until `calibrate` is called. Used when all its agents shifted together. */
  freeze(cluster: number): void {
    this.#frozen.add(cluster);
  }

  isFrozen(cluster: number): boolean {
    return this.#frozen.has(cluster);
  }

  calibrate(cluster: number): void {
    this.#frozen.delete(cluster);
    this.moved.delete(cluster);
  }

  /**
   * Updates the estimates from one observation. Returns log(measured / predicted), or null if the cluster is frozen or the
   * durations are invalid.
   */
  observe(observation: Observation): number | null {
    const { registry } = this;
    const { agent, units } = observation;
    const agentClass = registry.topology.classOf[agent]!;
    if (
      !(observation.totalMs > 0) ||
      !(observation.waitMs >= 0) ||
      !(observation.serviceMs >= 0) ||
      observation.totalMs === Infinity
    ) {
      return null;
    }
    const central = this.centralMs(agent, observation.depthBucket, units);
    const residual = clampLog(naturalLog(observation.totalMs / central), 4);
    if (this.#frozen.has(registry.topology.clusterOf[agent]!)) return null;
    // The durations that an agent reports cannot exceed the time that the coordinator observed.
    const wait = Math.min(observation.waitMs, observation.totalMs);
    const service = Math.min(observation.serviceMs, observation.totalMs - wait);

    const count = registry.observations[agent]!;
    this.#trackQuantiles(agentClass, agent, residual, count);
    // `median` is the agent's median residual. If it is far from zero and this sample errs in the same direction, the agent's
    // speed has really changed, so adapt faster.
    const median = registry.residual[agent * 3 + 1]!;
    const isShift = count > COLD_START_FACTORS.length && Math.abs(median) > 0.2 && median > 0 === residual > 0;
    const gain = isShift ? 0.4 : Math.max(LEVEL_GAIN, 1 / (count + 1));
    // Update the moving averages in turn: delivery delay, return latency, service time with the payload curve, and queue wait.
    if (observation.forwardMs !== null && observation.forwardMs > 0) {
      registry.forwardMs[agent]! *= naturalExp(
        gain * clampLog(naturalLog(observation.forwardMs / registry.forwardMs[agent]!), 1),
      );
    }
    const reverse = registry.reverseMs[agent]!;
    registry.reverseMs[agent] = reverse + gain * (Math.min(observation.reverseMs, CLAMP * reverse + 1) - reverse);
    const usualServiceMs = registry.serviceMs[agent]!;
    if (service > 0) {
      const { knot, share } = locateKnot(units);
      const logError = clampLog(naturalLog(service / (usualServiceMs * this.payloadFactor(agentClass, units))), 1);
      registry.serviceMs[agent] = usualServiceMs * naturalExp(gain * logError);
      this.#adjustCurve(agentClass * KNOTS + knot, 1 - share, logError);
      if (share > 0) this.#adjustCurve(agentClass * KNOTS + knot + 1, share, logError);
    }
    const waitAt = agentClass * DEPTH_BUCKETS + observation.depthBucket;
    const waits = (this.#waitSeen[waitAt]! += 1);
    const expected = this.#wait[waitAt]!;
    this.#wait[waitAt] =
      expected + Math.max(0.002, 1 / (waits + 10)) * (Math.min(wait / usualServiceMs, CLAMP * expected + 0.5) - expected);
    if (count < 65_535) registry.observations[agent] = count + 1;
    return residual;
  }

  /**
   * Adjusts one knot of a class's payload curve. Knot 0 stays at 1, because an agent's `serviceMs` is its time for an empty
   * payload.
   */
  #adjustCurve(at: number, weight: number, logError: number): void {
    if (at % KNOTS === 0) return;
    const seen = (this.#curveSeen[at]! += weight);
    this.#curve[at]! *= 1 + Math.max(CURVE_GAIN_MIN, 1 / (20 + seen)) * weight * logError;
  }

  /** Moves the agent's and the class's quantiles towards one residual. `count` is the agent's number of earlier observations. */
  #trackQuantiles(agentClass: number, agent: number, residual: number, count: number): void {
    const { residual: own } = this.registry;
    const gain = count === 0 ? 0 : 0.15;
    for (let i = 0; i < AGENT_TAUS.length; i++) {
      own[agent * 3 + i]! += gain * (residual > own[agent * 3 + i]! ? AGENT_TAUS[i]! : AGENT_TAUS[i]! - 1);
    }
    const seen = (this.#seen[agentClass]! += 1);
    const at = agentClass * TAUS.length;
    const stepMax = 1 / (10 + seen / 10);
    const weight = 1 / Math.min(COVERAGE_WINDOW, 100 + seen);
    for (let i = 0; i < TAUS.length; i++) {
      const cold = i === 0 ? 1 : (COLD_START_FACTORS[count] ?? 1);
      const isCovered = residual <= this.#logRatio[at + i]! + (cold === 1 ? 0 : naturalLog(cold));
      const step = Math.max(STEPS_MIN[i]!, stepMax);
      this.#logRatio[at + i]! += quantileStep(TAUS[i]!, isCovered, step);
      this.#covered[at + i]! += weight * ((isCovered ? 1 : 0) - this.#covered[at + i]!);
    }
    // The quantiles are tracked independently, so keep them from crossing.
    for (let i = 1; i < TAUS.length; i++) {
      if (this.#logRatio[at + i]! < this.#logRatio[at + i - 1]!) this.#logRatio[at + i] = this.#logRatio[at + i - 1]!;
    }
  }
}

function queueDepthBucket(depth: number): number {
  return depth <= 2 ? depth : Math.min(7, 33 - Math.clz32(depth - 1));
}

/** Returns the knot at or below this payload size, and how far the size is towards the next knot (`share`, 0 to 1). */
function locateKnot(units: number): { readonly knot: number; readonly share: number } {
  if (!(units >= 0)) assert(false, `a payload of ${units} units`);
  const clampedUnits = Math.min(units, PAYLOAD_MAX);
  if (clampedUnits < 1) return { knot: 0, share: clampedUnits };
  const power = 31 - Math.clz32(clampedUnits);
  return { knot: power + 1, share: clampedUnits / (1 << power) - 1 };
}
