/**
 * The latency classes of a mesh's members. A member's "impedance" is
 * the time that it needs to be ready for an operation: delivery, queueing and work.
 */

/** A is edge, B serverless, C persistent, D GPU, E local and F human. */
const CLASSES = ['A', 'B', 'C', 'D', 'E', 'F'] as const;
export type ImpedanceClass = (typeof CLASSES)[number];

/** The highest impedance of classes A to E, in ms. */
const IMPEDANCE_MS_MAX: readonly number[] = [20, 150, 300, 500, 10_000];

/** Returns the class for an agent whose impedance has been measured. */
export function classifyImpedance(impedanceMs: number): ImpedanceClass {
  return CLASSES[IMPEDANCE_MS_MAX.findIndex((most) => impedanceMs <= most)] ?? 'F';
}
