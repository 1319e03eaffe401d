/**
 * The latency classes of mesh agents, and the prior estimates that apply before an agent is measured. An agent's "impedance" is
 * the time that it needs to be ready for an operation: delivery, queueing and work.
 */

/** A is edge, B serverless, C persistent, D GPU, E local and F human. Arrays indexed by class use this order. */
export const CLASSES = ['A', 'B', 'C', 'D', 'E', 'F'] as const;
export type ImpedanceClass = (typeof CLASSES)[number];
export const HUMAN = 5;

/**
 * The default mix for 30,000 agents: 10,000 edge, 8,000 serverless, 5,000 persistent, 2,000 GPU, 3,000 local and 2,000 people.
 */
export const CLASS_COUNTS: readonly number[] = [10_000, 8_000, 5_000, 2_000, 3_000, 2_000];

/**
 * The prior delivery delay is at the upper end of the class's range, and the prior service time is its typical value.
 * Overestimating only costs a wait, but underestimating misses the target time.
 */
export const PRIOR_FORWARD_MS: readonly number[] = [10, 75, 150, 250, 200, 2_000];
export const PRIOR_SERVICE_MS: readonly number[] = [15, 75, 300, 150, 225, 600_000];
/** The service time that each payload unit adds, as a share of the time for an empty payload. See `payloadUnits` for the units. */
export const PRIOR_UNIT_SHARE: readonly number[] = [0.5, 0.5, 0.5, 0.001, 0.5, 0.5];
/** Fixed service times by class. The arrival benchmark uses them as a naive baseline for the learned estimates. */
export const BASELINE_SERVICE_MS: readonly number[] = [10, 50, 200, 100, 150, 60_000];

/** Returns the payload size for each class: prompt tokens for class D, and the abstract `weight` for all others. */
export function payloadUnits({
  weight = 0,
  tokens = 0,
}: {
  readonly weight?: number;
  readonly tokens?: number;
}): readonly number[] {
  return CLASSES.map((each) => (each === 'D' ? tokens : weight));
}

/** The highest impedance of classes A to E, in ms. */
const IMPEDANCE_MS_MAX: readonly number[] = [20, 150, 300, 500, 10_000];

/** Returns the class for an agent whose impedance has been measured. */
export function classifyImpedance(impedanceMs: number): ImpedanceClass {
  return CLASSES[IMPEDANCE_MS_MAX.findIndex((most) => impedanceMs <= most)] ?? 'F';
}
