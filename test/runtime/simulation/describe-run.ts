import { canonicalJson } from '../../../src/core/kernel/index.ts';
import type { SimulationResult } from '../../../src/runtime/simulation/index.ts';

/** Seed, options and violations as text: what a failing test prints. */
export function describeRun(result: SimulationResult): string {
  const violations = result.violations.map(
    ({ checker, detail, at }) => `  ${at} ms  ${checker}: ${detail}`,
  );
  return [
    `seed ${result.seed}${result.options.crashAtStep === null ? '' : `, crash at step ${result.options.crashAtStep}`}, hash ${result.hash}`,
    `faults ${JSON.stringify(result.options.faults)}`,
    `scenario ${canonicalJson(result.options.details)}`,
    ...violations,
  ].join('\n');
}
