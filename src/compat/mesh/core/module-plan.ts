/**
 * Plans when the agents of a mesh call the user's module for an operation. The module's duration is not known in advance, so no
 * agent is ever left out as too slow. Each agent is called at once or, for a two-phase operation (prepare, then commit), as late
 * as its earlier prepare times allow.
 */
import { ABSTAIN, type ArrivalPlan, SEND } from './arrival.ts';
import { OFFLINE, type Registry } from './registry.ts';

const SAMPLES_KEPT = 1_024;
const HIGH_QUANTILE = 0.995;
const SAFETY_FACTOR = 1.25;
/** Added to both sides of a ratio, so that scheduling noise on very short prepares does not dominate it. */
const NOISE_MS = 20;
/** The weight of a new sample in an agent's usual prepare time. */
const GAIN = 0.5;

/** How long agents took to prepare, from the sending of the message to the return of `prepare`. */
export class PrepareTimes {
  readonly #usualMs = new Map<number, number>();
  readonly #durations = new RecentSamples();
  /** Recent ratios of measured to predicted time, across all agents. */
  readonly #ratios = new RecentSamples();

  observe(agent: number, tookMs: number): void {
    const usual = this.#usualMs.get(agent);
    this.#durations.add(tookMs);
    if (usual !== undefined) this.#ratios.add((tookMs + NOISE_MS) / (usual + NOISE_MS));
    this.#usualMs.set(agent, usual === undefined ? tookMs : usual + GAIN * (tookMs - usual));
  }

  /** Drops the estimate of an agent that was not prepared in time, so that its next prepare is sent at once. */
  forget(agent: number): void {
    this.#usualMs.delete(agent);
  }

  /** Returns a function that gives the time to allow for an agent's prepare in milliseconds, or null if it was never measured. */
  leads(): (agent: number) => number | null {
    const ratio = this.#ratios.high();
    const slowest = this.#durations.high() ?? 0;
    return (agent) => {
      const usual = this.#usualMs.get(agent);
      if (usual === undefined) return null;
      // `ratio` is null until some agent has been measured twice. A single measurement may be fast by chance, so until then allow
      // as much time as the slowest agents needed.
      return SAFETY_FACTOR * (ratio === null ? Math.max(usual, slowest) : (usual + NOISE_MS) * Math.max(1, ratio));
    };
  }
}

/** A ring buffer of recent samples. `high` returns their `HIGH_QUANTILE` quantile. */
class RecentSamples {
  readonly #values: number[] = [];
  #added = 0;

  add(value: number): void {
    this.#values[this.#added++ % SAMPLES_KEPT] = value;
  }

  high(): number | null {
    return this.#values.toSorted((a, b) => a - b)[Math.floor(HIGH_QUANTILE * this.#values.length)] ?? null;
  }
}

/**
 * Returns a plan without standby agents, in which every running agent is called after `sendDelay(agent)` milliseconds. The plan's
 * arrays are indexed by slot, the position in `invited`. A slot's `fate` is `SEND`, or `ABSTAIN` if its agent is down.
 */
export function planCalls(
  { state }: Registry,
  { now, windowMs, invited }: Pick<ArrivalPlan, 'now' | 'windowMs' | 'invited'>,
  sendDelay: (agent: number) => number,
): ArrivalPlan {
  const slots = invited.length;
  const fate = Uint8Array.from(invited, (agent) => (state[agent]! >= OFFLINE ? ABSTAIN : SEND));
  const sendInMs = Float32Array.from(invited, (agent, slot) => (fate[slot] === SEND ? sendDelay(agent) : Infinity));
  const order = Uint32Array.from(invited.keys())
    .filter((slot) => fate[slot] === SEND)
    .toSorted((a, b) => sendInMs[a]! - sendInMs[b]!);
  const counts = new Int32Array(4);
  counts[SEND] = order.length;
  counts[ABSTAIN] = slots - order.length;
  const leadMs = new Float32Array(slots);
  const standby = new Int32Array(slots).fill(-1);
  const hedgeInMs = new Float32Array(0);
  return { now, target: now, windowMs, invited, fate, leadMs, sendInMs, standby, hedgeInMs, order, counts };
}
