/**
 * Simulates the mesh's planner and latency estimator alone, without hosts or messages, against the latency model in
 * `latency-model.ts` (`truth`). Every ten simulated seconds, the agents must commit one operation within `WINDOW_MS` of its
 * target time T. Agents are in six classes with different latencies. Class 3 runs language models, and class 5 is people, who
 * take no part.
 *
 * Each agent is instructed its lead time (`leadMs`) before T. Each invited agent has a "slot" in the plan, and a "standby" agent
 * that can fill the slot. If the invited agent is known to be down, the standby substitutes for it from the start. If it does not
 * report ready in time, the standby is instructed as a "hedge".
 */
import {
  criticalTau,
  Estimator,
  HUMAN,
  defaultClassCounts,
  type Observation,
  planArrival,
  Registry,
  BASELINE_SERVICE_MS,
  type Shape,
  SUBSTITUTED,
  TAUS,
  Topology,
  hedgeWinner,
} from '../core/index.ts';
import { type Draw, LatencyModel, LATENCY_MODEL } from './latency-model.ts';

/**
 * The quantile of an agent's latency that is used as its lead time. Being late delays the other agents, so it is taken to cost 32
 * times as much as waiting while ready.
 */
export const TAU: number = criticalTau(32, 1);
export const WINDOW_MS = 10;
const AHEAD_MS = 60_000; // puts T beyond every lead time, so that the simulation tests the send times and not the choice of T
// For each class, instruct agents as late as possible. This is the hard case: agents that are instructed at once would be ready
// long before T.
const LATE_BINDING = Array.from({ length: 6 }, () => 'just-in-time' as const);

/** The counts of one operation. */
export interface Round {
  invited: number;
  /** The slots that committed within the window. `hits1` counts those within 1 ms. */
  hits: number;
  hits1: number;
  /** The hedge messages sent to standbys. */
  extra: number;
  substituted: number;
  /** The total time that committing agents waited for T while ready. `held` is the number of those agents. */
  holdMs: number;
  held: number;
  /** The number of live agents that were ready within their lead time, out of `live`. */
  prepared: number;
  live: number;
  /**
   * A baseline for comparison, in which agents act as soon as they are ready instead of waiting for T. It counts those that would
   * still be in the window, if their lead time came from a naive formula.
   */
  seedHits: number;
  /** The same baseline as `seedHits`, but with the estimator's median as the lead time. */
  ungatedHits: number;
  /**
   * `changed` counts the live agents that are marked in `PlannerRounds.changed`, and `changedLate` those of them that were late.
   */
  changedLate: number;
  changed: number;
}

export class PlannerRounds {
  readonly topology: Topology;
  readonly registry: Registry;
  readonly estimator: Estimator;
  readonly truth: LatencyModel;
  /**
   * By class and by quantile in `TAUS`: how often the real latency was within the predicted quantile. `predicted` counts all
   * predictions by class.
   */
  readonly covered: Float64Array = new Float64Array(6 * TAUS.length);
  readonly predicted: Float64Array = new Float64Array(6);
  /** By agent: 1 if the caller has changed its latency, to measure how fast the estimator adapts. */
  changed: Uint8Array | null = null;
  readonly #jitterMs: Float32Array; // the standard deviation of each agent's delivery delay, for the naive formula
  #rounds = 0;

  constructor(shape: Shape, seed: string) {
    const { sectors, clustersPerSector, agentsPerCluster } = shape;
    this.topology = new Topology(shape, defaultClassCounts(sectors * clustersPerSector * agentsPerCluster));
    this.registry = new Registry(this.topology);
    this.estimator = new Estimator(this.registry);
    this.truth = new LatencyModel(this.topology, seed);
    this.#jitterMs = new Float32Array(this.topology.agents);
  }

  /**
   * Plans and simulates one operation. `tau` is the quantile for lead times, `hedge` allows hedge messages, and `observes` lets
   * the estimator learn from the measured latencies.
   */
  round({ tau = TAU, hedge = true, observes = true }: { tau?: number; hedge?: boolean; observes?: boolean } = {}): Round {
    const { truth, registry, estimator, topology } = this;
    const { classOf } = topology;
    truth.nextRound();
    const { now, units } = truth;
    for (let agent = 0; agent < topology.agents; agent++) {
      if (classOf[agent] === HUMAN) continue;
      if (truth.isKnownDown(agent)) {
        // States 0 and 1 are active and degraded.
        if (registry.state[agent]! <= 1) registry.setState(agent, 'offline');
      } else {
        registry.recordHeartbeat(agent, now - truth.reportedAgeMs[agent]!, truth.reportedDepth[agent]);
      }
    }
    const planned = planArrival(estimator, {
      now,
      target: now + AHEAD_MS,
      windowMs: WINDOW_MS,
      units,
      tau: Array.from({ length: 6 }, () => tau),
      hedge,
      policy: LATE_BINDING,
    });
    if (!planned.ok) throw new Error(`no plan: ${planned.reason}`);
    const { plan } = planned;
    const T = plan.target;
    const counts: Round = {
      invited: plan.invited.length,
      hits: 0,
      hits1: 0,
      extra: 0,
      substituted: plan.counts[SUBSTITUTED]!,
      holdMs: 0,
      held: 0,
      prepared: 0,
      live: 0,
      seedHits: 0,
      ungatedHits: 0,
      changedLate: 0,
      changed: 0,
    };
    const id = `operation ${this.#rounds++}`;
    const draw: Draw = { forwardMs: 0, waitMs: 0, serviceMs: 0 };
    const medians = Array.from({ length: 6 }, (_, agentClass) => estimator.ratio(agentClass, 0.5));
    const ratios = Array.from({ length: 6 }, (_, agentClass) => TAUS.map((each) => estimator.ratio(agentClass, each)));
    const observation: { -readonly [K in keyof Observation]: Observation[K] } = {
      agent: 0,
      depthBucket: 0,
      units: 0,
      forwardMs: 0,
      waitMs: 0,
      serviceMs: 0,
      reverseMs: 0,
      totalMs: 0,
    };
    for (let slot = 0; slot < plan.invited.length; slot++) {
      const isSubstituted = plan.fate[slot] === SUBSTITUTED;
      const agent = isSubstituted ? plan.standby[slot]! : plan.invited[slot]!;
      const agentClass = classOf[agent]!;
      const unreachable = this.#isUnreachable();
      const isUp = !truth.isDown(agent) && !unreachable;
      let readyAt = Infinity;
      if (isUp) {
        truth.draw(agent, units[agentClass]!, draw);
        const total = draw.forwardMs + draw.waitMs + draw.serviceMs;
        readyAt = now + plan.sendInMs[slot]! + total;
        const centralEstimateMs = estimator.centralMs(agent, estimator.depthBucket(agent, now), units[agentClass]!);
        if (!isSubstituted) {
          const jitter = this.#jitterMs[agent]!;
          // The naive baseline: half a round trip, plus the base time scaled by payload and queue depth, plus the jitter.
          const weight = agentClass === 3 ? units[agentClass]! / 1_000 : units[agentClass]!;
          const naiveLeadMs =
            (truth.forwardMs[agent]! + truth.reverseMs[agent]!) / 2 +
            BASELINE_SERVICE_MS[agentClass]! * (1 + 0.5 * weight) * (1 + 0.1 * registry.queueDepth[agent]!) +
            jitter;
          if (Math.abs(total - naiveLeadMs) <= WINDOW_MS) counts.seedHits += 1;
          if (Math.abs(total - centralEstimateMs * medians[agentClass]!) <= WINDOW_MS) counts.ungatedHits += 1;
          const deviationMs = draw.forwardMs - truth.forwardMs[agent]!;
          this.#jitterMs[agent] = Math.sqrt(0.95 * jitter * jitter + 0.05 * deviationMs * deviationMs);
        }
        for (let i = 0; i < TAUS.length; i++) {
          if (total <= centralEstimateMs * ratios[agentClass]![i]! * estimator.coldFactor(agent, TAUS[i]!)) {
            this.covered[agentClass * TAUS.length + i]! += 1;
          }
        }
        this.predicted[agentClass]! += 1;
        counts.live += 1;
        const inTime = total <= plan.leadMs[slot]!;
        if (inTime) counts.prepared += 1;
        if (this.changed?.[agent] === 1) {
          counts.changed += 1;
          if (!inTime) counts.changedLate += 1;
        }
        if (observes) {
          const clockMs = LATENCY_MODEL.clockMs[agentClass]!;
          observation.agent = agent;
          observation.depthBucket = estimator.depthBucket(agent, now);
          observation.units = units[agentClass]!;
          // The one-way delay is measurable only if the clock error bound (three standard deviations) is at most a quarter of it.
          observation.forwardMs = 3 * clockMs <= draw.forwardMs / 4 ? draw.forwardMs : null;
          observation.waitMs = draw.waitMs;
          observation.serviceMs = draw.serviceMs;
          observation.reverseMs = truth.reverseMs[agent]!;
          observation.totalMs = total;
          estimator.observe(observation);
        }
      }
      let committer = readyAt < T + WINDOW_MS ? agent : -1;
      let committerReady = readyAt;
      // Hedge: if the agent's report that it is ready would arrive after the hedge time, the standby is instructed too. If both
      // are ready before T, `hedgeWinner` picks the one that commits.
      const replyMs = truth.reverseMs[agent]! * 1.1;
      if (!isSubstituted && readyAt + replyMs > now + plan.hedgeInMs[slot]!) {
        counts.extra += 1;
        const standby = plan.standby[slot]!;
        if (!truth.isDown(standby) && !unreachable) {
          truth.draw(standby, units[classOf[standby]!]!, draw);
          // Assume that the standby has finished the work for its own slot, which was sent a whole lead time earlier.
          const standbyReadyAt = now + plan.hedgeInMs[slot]! + draw.forwardMs + draw.waitMs + draw.serviceMs;
          if (
            standbyReadyAt < T + WINDOW_MS &&
            (committer === -1 || (standbyReadyAt < T && readyAt < T && hedgeWinner(id, slot, agent, standby) === standby))
          ) {
            committer = standby;
            committerReady = standbyReadyAt;
          }
        }
      }
      if (committer === -1) continue;
      // The commit's offset from T: the agent's lateness, or else the error of its clock and timer.
      const error = Math.max(committerReady - T, truth.gateErrorMs(committer));
      if (Math.abs(error) <= WINDOW_MS) counts.hits += 1;
      if (Math.abs(error) <= 1) counts.hits1 += 1;
      if (committerReady < T) counts.holdMs += T - committerReady;
      counts.held += 1;
    }
    return counts;
  }

  rounds(count: number, options: { tau?: number; hedge?: boolean } = {}): Round {
    const sum = this.round(options);
    for (let i = 1; i < count; i++) {
      const next = this.round(options);
      for (const key of Object.keys(sum) as (keyof Round)[]) sum[key] += next[key];
    }
    return sum;
  }

  /**
   * Draws whether an agent's cluster is unreachable, which needs both of its paths from the root to fail. Each path passes
   * through a sector's coordinator and a cluster's lead agent, and the two paths use different sectors.
   */
  #isUnreachable(): boolean {
    const { truth } = this;
    const pathFailureChance = LATENCY_MODEL.coordinatorDown + LATENCY_MODEL.leadDown;
    return truth.chance(pathFailureChance) && truth.chance(pathFailureChance);
  }
}
