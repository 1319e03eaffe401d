/**
 * Defines two goals that share the same programs with different options. `types` adds verified
 * JSDoc types to JavaScript packages under strict checking. `type-errors` fixes the errors that the
 * repository's own compiler options report.
 */
import { fileURLToPath } from 'node:url';
import type { Goal, GoalPlan, GoalScene } from '../engine/goal-types.ts';

const programPath = (name: string): string =>
  fileURLToPath(new URL(`${name}${import.meta.url.slice(-3)}`, import.meta.url));
/**
 * Maps agent names to their programs, for the mode `strict` (the `types` goal) and the mode `own`
 * (the `type-errors` goal). An agent belongs to one goal, so each goal needs its own names.
 */
const AGENTS = {
  strict: { recorder: './recorder-agent', infer: './infer' },
  own: { 'recorder-own': './recorder-agent', 'infer-own': './infer' },
} as const;

/** A large package's tests take over a minute, and compiling it takes a few seconds per file. */
const PROBE_MS_MAX = 10 * 60_000;
const AGENT_MS_MAX = 3 * 60_000;

const EMPTY_PLAN: GoalPlan = { probes: [], agents: [], checks: [], services: [], notes: [] };

function plan(scene: GoalScene, name: string, mode: 'strict' | 'own'): GoalPlan {
  const rivals = Object.keys(AGENTS[mode]);
  return {
    probes: [
      {
        name,
        goal: name,
        says:
          mode === 'strict'
            ? 'JavaScript that lacks type annotations'
            : "errors under the repository's own tsconfig.json",
        argv: [
          process.execPath,
          programPath('./probe'),
          '--mode',
          mode,
          ...rivals.flatMap((rival) => ['--rivals', rival]),
        ],
        argument: scene.argument,
        timeout: PROBE_MS_MAX,
        when: 'first',
        sandboxed: false,
        // Do not cache the result: its tasks need the test values that this run records.
        keeps: false,
      },
    ],
    agents: Object.entries(AGENTS[mode]).map(([agent, program]) => ({
      name: agent,
      kind: 'shell',
      argv: [process.execPath, programPath(program)],
      resume: [],
      usage: 'none',
      passEnv: [],
      timeout: AGENT_MS_MAX,
      attemptPrice: 0,
      network: false,
      only: name,
    })),
    checks: [],
    services: [{ name: 'types', argv: [process.execPath, programPath('./service')] }],
    notes: [],
  };
}

export const typesGoal: Goal = {
  name: 'types',
  description: 'add JSDoc types, checked against the values that the tests pass',
  runByDefault: false,
  async plan(scene) {
    const hasJavaScript = scene.files.some((path) => /\.[cm]?jsx?$/.test(path));
    return hasJavaScript
      ? plan(scene, 'types', 'strict')
      : { ...EMPTY_PLAN, notes: ['types: the repository has no JavaScript source files'] };
  },
};

export const typeErrorsGoal: Goal = {
  name: 'type-errors',
  description: "errors under the repository's own tsconfig.json",
  runByDefault: true,
  async plan(scene) {
    for (const path of scene.files.filter((file) => /(?:^|\/)[tj]sconfig\.json$/.test(file))) {
      const text = (await scene.read(path)) ?? '';
      if (!path.endsWith('jsconfig.json') || /"checkJs"\s*:\s*true/.test(text)) {
        return plan(scene, 'type-errors', 'own');
      }
    }
    return EMPTY_PLAN;
  },
};
