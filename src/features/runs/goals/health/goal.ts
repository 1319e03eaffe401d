/**
 * Defines the `health` goal, which reports findings and measurements about the repository and its
 * checks, but creates no tasks. The timing probe runs last, because it needs an otherwise idle
 * machine.
 */
import type { Goal } from '../engine/goal-types.ts';
import { programArgv } from '../programs/program-paths.ts';
import { EMPTY_PLAN, probeSpec } from '../programs/plan.ts';

const SHAPE_MS = 60_000;
const RUNS_MS = 900_000;

export const health: Goal = {
  name: 'health',
  description: 'flaky and slow tests, check durations, import cycles, missing checks',
  runByDefault: true,
  plan: ({ checks }) =>
    Promise.resolve({
      ...EMPTY_PLAN,
      probes: [
        probeSpec({
          name: 'shape',
          goal: 'health',
          says: 'size, packages, import cycles, missing checks',
          argv: programArgv(import.meta.url, './shape'),
          timeout: SHAPE_MS,
        }),
        ...(checks.length === 0
          ? []
          : [
              probeSpec({
                name: 'health',
                goal: 'health',
                says: 'flaky and slow tests, check durations',
                argv: programArgv(import.meta.url, './probe'),
                timeout: RUNS_MS,
                when: 'last' as const,
              }),
            ]),
      ],
    }),
};
