/**
 * Defines the two goals that apply a linter's automatic fixes. `fixable` runs by default if a check
 * uses a linter, and applies only safe fixes. `lint` runs on request and applies all of them.
 */
import type { Goal, GoalPlan, GoalScene } from '../engine/goal-types.ts';
import { programArgv } from '../programs/program-paths.ts';
import { localAgentSpec, EMPTY_PLAN, probeSpec } from '../programs/plan.ts';
import { lintCommand } from './command.ts';

/** A linter takes minutes on a large repository, and the probe runs it three times. */
const PROBE_MS = 600_000;
const AGENT_MS = 300_000;

function plan(goal: string, says: string): GoalPlan {
  return {
    ...EMPTY_PLAN,
    probes: [
      probeSpec({
        name: goal,
        goal,
        says,
        argv: programArgv(import.meta.url, './probe'),
        timeout: PROBE_MS,
      }),
    ],
    agents: [
      localAgentSpec({
        name: 'lint-fix',
        argv: programArgv(import.meta.url, './fix'),
        timeout: AGENT_MS,
        only: goal,
      }),
    ],
  };
}

const isLinted = ({ checks }: GoalScene): boolean =>
  checks.some(
    ({ command }) =>
      lintCommand(command) !== null || /\b(?:eslint|oxlint|biome|standard|ruff)\b/.test(command),
  );

/** Selected with `--goal lint`. */
export const lint: Goal = {
  name: 'lint',
  description: 'all lint findings with an automatic fix',
  runByDefault: false,
  plan: () => Promise.resolve(plan('lint', 'all lint findings with an automatic fix')),
};

/**
 * Runs by default when no tasks are given. Covers only findings that one of the repository's checks
 * reports and its linter can fix.
 */
export const fixable: Goal = {
  name: 'fixable',
  description: 'lint findings with a safe automatic fix',
  runByDefault: true,
  partOf: lint,
  plan: (scene) =>
    Promise.resolve(
      isLinted(scene) ? plan('fixable', 'lint findings with a safe automatic fix') : EMPTY_PLAN,
    ),
};
