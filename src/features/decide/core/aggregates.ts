/**
 * The aggregates of a window. Each is computed from the window's values, so no rounding error
 * accumulates between events.
 */
import { sum } from '../../../core/kernel/collections.ts';

interface Aggregate {
  /** The fewest values for which it is defined. */
  readonly needs: number;
  readonly of: (values: readonly number[]) => number;
}

type Name = 'count' | 'sum' | 'mean' | 'min' | 'max' | 'stddev' | 'change' | 'drawdown';

const max = (values: readonly number[]): number => values.reduce((a, b) => Math.max(a, b));

function stddev(values: readonly number[]): number {
  const mean = sum(values) / values.length;
  return Math.sqrt(
    sum(values.map((value) => (value - mean) * (value - mean))) / (values.length - 1),
  );
}

export const AGGREGATES: Readonly<Record<Name, Aggregate>> = {
  count: { needs: 0, of: (values) => values.length },
  sum: { needs: 0, of: sum },
  mean: { needs: 1, of: (values) => sum(values) / values.length },
  min: { needs: 1, of: (values) => values.reduce((a, b) => Math.min(a, b)) },
  max: { needs: 1, of: max },
  stddev: { needs: 2, of: stddev },
  change: { needs: 2, of: (values) => values.at(-1)! - values[0]! },
  drawdown: { needs: 1, of: (values) => 1 - values.at(-1)! / max(values) },
};
