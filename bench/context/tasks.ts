/** What the benchmarks of prompt tokens add to the workload of examples/cost. */
import type { Attempt } from '../../examples/cost/record-run.ts';
import { seededRandom } from '../../src/core/kernel/index.ts';
import type { Measurement } from '../../tools/bench/measurement.ts';

export function seededDraw(seed: number): (limit: number) => number {
  const random = seededRandom(`bench/context/${seed}`);
  return (limit) => random.below(limit);
}

/** Without the `check` tool the conversations would be shorter, and the figures not comparable. */
export function assertChecksPassed(attempts: readonly Attempt[]): void {
  for (const { task, requests } of attempts) {
    if (requests.at(-1)!.messages.at(-1)!.content !== 'all of them pass') {
      throw new Error(
        `${task} did not end with a passing check; this benchmark needs the full sandbox`,
      );
    }
  }
}

export function row(
  name: string,
  tokens: number,
  baseline: string,
  baselineTokens: number,
): Measurement {
  return {
    name,
    unit: '',
    samples: [Math.round(tokens)],
    baseline: { name: baseline, samples: [Math.round(baselineTokens)] },
  };
}
