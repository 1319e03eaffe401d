/**
 * Estimates whether parallel agents (a "swarm") pay off for the tasks that a run found itself,
 * using the measured durations of its checks.
 */
import { makePlan } from './core/plan.ts';
import type { RunView, SwarmView } from '../types.ts';

/**
 * Returns the estimate, or null if the run has found no task for an agent. User-written tasks are
 * left out, because their plan was shown before the run.
 */
export function estimateParallelism({ run, tasks }: RunView): SwarmView | null {
  const found = tasks.filter(
    (task) => !task.spec.given && (task.spec.rivals.length > 0 || task.attempts.length > 0),
  );
  if (found.length === 0 || run.baseline === null) return null;
  const checks = Object.fromEntries(
    run.baseline.verdicts.map((verdict) => [verdict.check, verdict.durationMs]),
  );
  const foundIds = new Set(found.map((task) => task.spec.id));
  const specs = found.map(({ spec }) => ({
    ...spec,
    agent: null,
    needs: spec.needs.filter((need) => foundIds.has(need)),
  }));
  const plan = makePlan(specs, { ...run.spec, durations: { checks } });
  if (!plan.ok) return null;
  const { criticalPath, makespan, sequential } = plan;
  return {
    worth: plan.swarm,
    why: plan.verdict,
    criticalPath,
    makespanMs: makespan,
    sequentialMs: sequential,
  };
}
