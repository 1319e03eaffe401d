import { describe, expect, it } from 'vitest';
import { ClockSteps } from './clock-steps.ts';

describe('clock step detection', () => {
  const measure = (steps: ClockSteps, now: number, monotonic: number): number =>
    steps.measure(now, monotonic);

  it('reports the size of a step once', () => {
    const steps = new ClockSteps();
    expect(measure(steps, 1_000_000, 5)).toBe(0);
    expect(measure(steps, 1_000_250, 105)).toBe(150);
    expect(measure(steps, 1_000_350, 205)).toBe(0);
    expect(measure(steps, 1_000_300, 305)).toBe(-150);
  });

  it('does not mistake gradual slewing for a step', () => {
    const steps = new ClockSteps();
    measure(steps, 1_000_000, 0);
    expect(measure(steps, 1_000_000 + 3_600_000 - 1800, 3_600_000)).toBe(0);
    expect(measure(steps, 1_000_000 + 7_200_000, 7_200_000)).toBe(0);
  });
});
