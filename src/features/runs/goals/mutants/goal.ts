/**
 * Defines the `mutants` goal, which measures how many small injected faults the tests detect. It
 * runs modified code, so it requires the full sandbox unless the user explicitly asks for it.
 */
import type { Goal } from '../engine/goal-types.ts';
import { programArgv } from '../programs/program-paths.ts';
import { EMPTY_PLAN, probeSpec } from '../programs/plan.ts';

const PROBE_MS = 600_000;

export const mutants: Goal = {
  name: 'mutants',
  description: 'mutation score of the tests, and lines that they do not cover',
  runByDefault: true,
  plan: ({ checks, mutants: isRequested }) =>
    Promise.resolve(
      checks.some(({ kind }) => kind === 'tests')
        ? {
            ...EMPTY_PLAN,
            probes: [
              probeSpec({
                name: 'mutants',
                goal: 'mutants',
                says: 'mutants that survive the tests',
                argv: programArgv(import.meta.url, './probe'),
                timeout: PROBE_MS,
                when: 'last',
                sandboxed: !isRequested,
              }),
            ],
          }
        : EMPTY_PLAN,
    ),
};
