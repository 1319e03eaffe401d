/**
 * Selects the goals of a run (modules that find work without a task list) and collects the programs
 * that they add to it. It reads the commit and starts nothing.
 */
import { isDeepStrictEqual } from 'node:util';
import type { work } from '../../contracts/index.ts';
import type { OpenRepository, ReadTree } from '../../workspace/io/index.ts';
import {
  findCompiledOutput,
  isHandWritten,
  parseLinguistAttributes,
} from '../../verdict/core/screening/hand-written.ts';
import { errorMessage, planFrom } from './goal-definition.ts';
import type { Goal, GoalPlan, GoalScene } from './goal-types.ts';
import { refuse } from '../../../../platform/problem.ts';
import type { Outcome } from '../../../../platform/types.ts';
import type { RunRequest } from '../../types.ts';

/**
 * Returns the requested goals. If the request has neither goals nor tasks, returns the goals that
 * run by default.
 */
export function wantedGoals(
  request: RunRequest,
  hasTasks: boolean,
): Outcome<readonly { readonly goal: Goal; readonly argument: string | null }[]> {
  const known = request.packs.flatMap((pack) => pack.goals);
  if (request.goals.length === 0) {
    const defaults = hasTasks ? [] : known.filter((goal) => goal.runByDefault);
    return { ok: true, value: defaults.map((goal) => ({ goal, argument: null })) };
  }
  const wanted: { goal: Goal; argument: string | null }[] = [];
  for (const text of request.goals) {
    const [name = '', ...rest] = text.trim().split(/\s+/);
    const goal = known.find((each) => each.name === name);
    if (goal === undefined) {
      const lines = known.map((each) => `--goal ${each.name}`.padEnd(20) + each.description);
      return refuse({
        kind: 'usage',
        what: `unknown goal "${name}"`,
        details: lines,
        next: 'choose one of these, or name your own module: --goal ./goal.ts',
      });
    }
    if (!wanted.some((each) => each.goal === goal && each.argument === (rest.join(' ') || null))) {
      wanted.push({ goal, argument: rest.join(' ') || null });
    }
  }
  return { ok: true, value: wanted };
}

const EMPTY_PLAN: GoalPlan = { probes: [], agents: [], checks: [], services: [], notes: [] };

/**
 * Calls each goal's `plan` with a description of the commit (the "scene"), and merges the programs
 * that they return.
 */
export async function planGoalPrograms(
  wanted: readonly { readonly goal: Goal; readonly argument: string | null }[],
  at: {
    readonly opened: Pick<OpenRepository, 'top' | 'head'>;
    readonly tree: ReadTree;
    readonly request: RunRequest;
    readonly checks: readonly work.CheckSpec[];
    readonly agents: readonly work.AgentSpec[];
    readonly sandbox: work.RunSpec['sandbox'];
  },
): Promise<Outcome<GoalPlan>> {
  const { opened, tree, request } = at;
  if (wanted.length === 0) return { ok: true, value: EMPTY_PLAN };

  // Only the top-level .gitattributes is read here. Nested ones are applied later, when a probe
  // inspects the files.
  const compiled = findCompiledOutput(tree.treeFiles);
  const linguist = parseLinguistAttributes([
    { directory: '', text: (await tree.readFile('.gitattributes')) ?? '' },
  ]);
  const scene: Omit<GoalScene, 'argument'> = {
    repository: opened.top,
    commit: opened.head,
    files: tree.treeFiles.filter(
      (path) => !compiled.has(path) && isHandWritten(path, '', linguist),
    ),
    read: (path) => tree.readFile(path),
    checks: structuredClone(at.checks), // a goal must not be able to edit the checks of the run
    agents: at.agents.map((agent) => agent.name),
    sandbox: at.sandbox,
    mutants: request.mutants,
  };

  let all = EMPTY_PLAN;
  for (const { goal, argument } of wanted) {
    if (wanted.some((other) => other.goal === goal.partOf)) {
      all = {
        ...all,
        notes: [
          ...all.notes,
          `goal ${goal.name} is part of goal ${goal.partOf!.name}, so only that one runs`,
        ],
      };
      continue;
    }

    try {
      const plan = planFrom(await goal.plan({ ...scene, argument }), goal, argument);
      all = {
        probes: mergePrograms('probe', [], all.probes, plan.probes, (probe) => [
          probe.argv,
          probe.argument,
        ]),
        agents: mergePrograms('agent', at.agents, all.agents, plan.agents, (agent) => agent.argv),
        checks: mergePrograms('check', at.checks, all.checks, plan.checks, (check) => [
          check.command,
          check.directory,
        ]),
        services: mergePrograms(
          'service',
          [],
          all.services,
          plan.services,
          (service) => service.argv,
        ),
        notes: [...new Set([...all.notes, ...plan.notes])],
      };
    } catch (error) {
      const next = 'fix the goal or leave it out; nothing was started';
      return refuse({
        kind: 'missing',
        what: `cannot plan goal ${goal.name}: ${errorMessage(error)}`,
        next,
      });
    }
  }

  return { ok: true, value: all };
}

/**
 * Appends a goal's programs (`added`) to those of earlier goals (`earlier`). `existing` lists the
 * programs that the run has without any goal. If a name is already taken, the program is skipped if
 * it has the same command. Otherwise this throws.
 */
function mergePrograms<T extends { readonly name: string }>(
  kind: string,
  existing: readonly T[],
  earlier: readonly T[],
  added: readonly T[],
  command: (spec: T) => unknown,
): T[] {
  const specs = [...earlier];
  for (const spec of added) {
    const other = [...existing, ...specs].find(({ name }) => name === spec.name);
    if (other === undefined) {
      specs.push(spec);
    } else if (!isDeepStrictEqual(command(other), command(spec))) {
      throw new Error(`the run already has a different ${kind} named "${spec.name}"`);
    }
  }
  return specs;
}
