/**
 * Measures how well a mesh coordinator predicts the time that its agents need to prepare for an operation. A prediction *holds*
 * if the agent is ready in time. `Accuracy` has the three metrics: precision (`near`), the warm-up of a new agent (`coldStart`),
 * and the time to adapt after a change in latency (`recovery`). The observations of each operation are added when it ends. The
 * counts start at zero when the coordinator starts.
 */

import { SETTLED_AFTER } from './registry.ts';

/** Accuracy metrics. Each is null until there are enough samples. */
export interface Accuracy {
  /** The share of class A (edge) agents that were ready within 50 ms of the predicted time. */
  readonly near: number | null;
  /** How many observations of an agent are needed before 95 % of its predictions hold. */
  readonly coldStart: number | null;
  /**
   * The most consecutive rounds that were missed. A round is one large operation, or several small ones. It is missed if the
   * share of late agents exceeds the planned share by more than one percentage point.
   */
  readonly recovery: number | null;
}

export const NEAR_MS = 50;
const NEAR_SAMPLES_MAX = 100_000;
const COLD_COUNTS = 10;
const COLD_SHARE = 0.95;
/** The minimum sample size. With fewer, single agents would dominate a metric. */
const SAMPLES_MIN = 200;

/** Counts predictions: `of` is their total, and `held` is how many of them held. */
interface Count {
  held: number;
  of: number;
}

function add(count: Count, held: boolean): void {
  count.of += 1;
  if (held) count.held += 1;
}

export class AccuracyCounts {
  readonly #near: Count = { held: 0, of: 0 };
  /** The predictions for new agents, indexed by the number of earlier observations of the agent. */
  readonly #byObservationCount: readonly Count[] = Array.from({ length: COLD_COUNTS }, () => ({ held: 0, of: 0 }));
  /**
   * The counts of the current round. `tau` is the sum of the agents' planned probabilities of being ready, in thousandths, so
   * `tau / 1000` is the expected number of ready agents.
   */
  readonly #round = { held: 0, of: 0, tau: 0 };
  #rounds = 0;
  #missedRounds = 0;
  #longestMissedRun = 0;

  // The two `record` methods run for every agent, so they take no floating-point arguments, which V8 would allocate on the heap.

  /** Records whether a class A agent was ready within `NEAR_MS` of the predicted time. */
  recordPrecision(wasNear: boolean): void {
    const near = this.#near;
    add(near, wasNear);
    if (near.of < NEAR_SAMPLES_MAX) return;
    // Halve the counts, so that recent samples weigh more.
    near.of /= 2;
    near.held /= 2;
  }

  /**
   * Records whether an agent was ready in time. `seen` is its number of earlier observations, and `tau` is the planned
   * probability of being ready, in thousandths.
   */
  recordPrediction(seen: number, tau: number, wasReady: boolean): void {
    const cold = this.#byObservationCount[seen];
    const round = this.#round;
    if (cold !== undefined) add(cold, wasReady);
    if (seen < SETTLED_AFTER) return; // skip a new agent, whose misses do not indicate a change in latency
    add(round, wasReady);
    round.tau += tau;
  }

  /**
   * Called when an operation ends, with the number of agents in the mesh. Evaluates the round, once it has at least one sample
   * for every two agents.
   */
  endOperation(agents: number): void {
    const { held, of, tau: thousandths } = this.#round;
    const expectedReady = thousandths / 1_000;
    if (of < SAMPLES_MIN || of < agents / 2) return;
    // Allow three standard deviations of binomial noise.
    const noise = 3 * Math.sqrt((expectedReady / of) * (1 - expectedReady / of) * of);
    const isMissed = held < expectedReady - 0.01 * of - noise;
    this.#missedRounds = isMissed ? this.#missedRounds + 1 : 0;
    this.#longestMissedRun = Math.max(this.#longestMissedRun, this.#missedRounds);
    this.#rounds += 1;
    Object.assign(this.#round, { held: 0, of: 0, tau: 0 });
  }

  read(): Accuracy {
    // Find the smallest n such that 95 % of the predictions held for agents with at least n earlier observations.
    let coldStart = this.#byObservationCount.findLastIndex(({ of }) => of >= SAMPLES_MIN) + 1;
    const isKnown = coldStart > 0;
    for (let from = coldStart - 1, held = 0, of = 0; from >= 0; from--) {
      held += this.#byObservationCount[from]!.held;
      of += this.#byObservationCount[from]!.of;
      if (held >= COLD_SHARE * of) coldStart = from;
    }
    return {
      near: this.#near.of < SAMPLES_MIN ? null : this.#near.held / this.#near.of,
      coldStart: isKnown ? coldStart : null,
      recovery: this.#rounds === 0 ? null : this.#longestMissedRun,
    };
  }
}
