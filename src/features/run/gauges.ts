/** The Prometheus metrics of a run that can be computed from its stored records. */
import type { work } from '../../core/contracts/index.ts';
import type { RunView } from './types.ts';

/** Yields the name and value of each metric. */
export function* runGauges({ run, tasks }: RunView): Generator<readonly [name: string, value: number]> {
  const states = new Map<work.TaskState, number>();
  for (const { state } of tasks) states.set(state, (states.get(state) ?? 0) + 1);
  for (const [state, count] of states) yield [`skein_run_tasks{state="${state}"}`, count];
  const attempts = tasks.flatMap((task) => task.attempts);
  yield ['skein_run_agents', attempts.filter(({ outcome }) => outcome === 'running').length];
  yield ['skein_run_landed_total', run.landed];
  yield ['skein_run_cost_usd_total', run.spent / 1e6];
  yield ['skein_run_unknown_costs_total', run.unknownCosts];
  for (const [agent, { tokens }] of Object.entries(run.used ?? {}))
    yield [`skein_run_tokens_total{class=${JSON.stringify(agent)}}`, tokens];
  yield ['skein_run_agents_over_limit_total', attempts.filter(({ over }) => over !== undefined).length];
}
