/**
 * A read model of a run with the latest value of each committed record. It is updated only after a
 * commit is durable, so commands and reports can read it without querying the actor.
 */
import type { RecordWrite } from '../../core/ports/index.ts';
import { StoreError } from '../../core/ports/store.ts';
import { type TableOf, type TableValue, recordValue } from '../../core/ports/tables.ts';
import type { Json } from '../../core/kernel/index.ts';
import * as work from './contracts/work.ts';
import { withRunningLanes } from './core/lanes.ts';
import type { RunCost, RunView } from './types.ts';
import { modelFlag } from './agents/io/cost/model-flag.ts';

export { attemptsInOrder, progressOf, withRunningLanes } from './core/lanes.ts';

const RUN_TABLE: TableOf<'run', work.RunRecord> = 'run';
const TASK_TABLE: TableOf<'task', work.TaskRecord> = 'task';
const PROBE_TABLE: TableOf<'probe', work.ProbeRecord> = 'probe';

export class RunProjection {
  #run: work.RunRecord | null = null;
  #tasks = new Map<string, work.TaskRecord>();
  #probes = new Map<string, work.ProbeRecord>();
  /** Incremented on every change, so equal values mean equal views. */
  changes = 0;

  /**
   * Applies committed writes. If `loaded`, they are the complete set of records and replace the
   * current state.
   */
  apply(writes: readonly RecordWrite[], loaded: boolean): void {
    if (loaded) {
      this.#run = null;
      this.#tasks.clear();
      this.#probes.clear();
    }
    for (const write of writes) {
      if (write.actor !== work.RUN_ACTOR) continue;
      this.changes += 1;
      if (write.table === RUN_TABLE) {
        this.#run = parseRecord(RUN_TABLE, write);
      } else if (write.table === PROBE_TABLE) {
        put(this.#probes, write.key, parseRecord(PROBE_TABLE, write));
      } else {
        put(this.#tasks, write.key, parseRecord(TASK_TABLE, write));
      }
    }
  }

  get phase(): work.RunPhase | undefined {
    return this.#run?.phase;
  }

  /** Returns the current view, or null if the run has not started. */
  view(): RunView | null {
    if (this.#run === null) return null;
    const inOrder = <T extends { readonly order: number }>(rows: Map<string, T>): T[] =>
      [...rows.values()].toSorted((a, b) => a.order - b.order);
    return { run: this.#run, tasks: inOrder(this.#tasks), probes: inOrder(this.#probes) };
  }
}

/**
 * Builds a view from stored records, or returns null if no run has started. Throws `StoreError` if
 * a record is damaged.
 */
export function viewFromRecords(records: readonly RecordWrite[]): RunView | null {
  const projection = new RunProjection();
  projection.apply(records, true);
  return projection.view();
}

/**
 * What the agent or reviewer that is working on a task has used so far, which the run's totals do
 * not include yet.
 */
export interface RunningUsage {
  readonly agent: string;
  /**
   * In millionths of a USD. Before its first report, this is the agent's price per attempt, or null
   * if it has none.
   */
  readonly cost: number | null;
  readonly tokens: number;
  readonly isEstimate?: true;
}

export function runningUsage({ run }: RunView, task: work.TaskRecord): RunningUsage | null {
  const agent = runningAgent(run.spec, task);
  if (agent === undefined) return null;

  const { metered } = task;
  const cost = metered?.cost ?? agent.attemptPrice;
  const usage = { agent: agent.name, cost, tokens: metered?.tokens ?? 0 };
  return metered?.isEstimate ? { ...usage, isEstimate: true } : usage;
}

/** The agent or reviewer that is working on a task. */
function runningAgent(
  { agents, reviewer }: work.RunRecord['spec'],
  { state, metered, attempts }: work.TaskRecord,
): work.AgentSpec | undefined {
  if (state === 'vetting' && metered) return reviewer;

  const last = attempts.at(-1);
  if (state !== 'working' || last?.cost !== null) return undefined;
  const isByAgent = last.editedBy === undefined && last.automatic === undefined;
  return isByAgent ? agents.find(({ name }) => name === last.agent) : undefined;
}

/**
 * The cost of a run as every view shows it, including its running agents. `spent` lacks the
 * `unknownAttempts`.
 */
export function runCost(view: RunView): RunCost {
  const { run, tasks } = view;
  const running = tasks.flatMap(withRunningLanes).flatMap((task) => runningUsage(view, task) ?? []);
  const spent = running.reduce((sum, { cost }) => sum + (cost ?? 0), run.spent);
  const unknownAttempts = run.unknownCosts + running.filter(({ cost }) => cost === null).length;

  const usages = [...Object.values(run.used ?? {}), ...running];
  const isEstimate = usages.some((usage) => usage.isEstimate);
  return isEstimate ? { spent, isEstimate, unknownAttempts } : { spent, unknownAttempts };
}

/**
 * The model of each agent and of the reviewer: the one that its output has named throughout the
 * run, or else the one in its definition.
 */
export function agentModels({ run, tasks }: RunView): ReadonlyMap<string, string | null> {
  const { agents, reviewer } = run.spec;
  const attempts = tasks.flatMap((task) => task.attempts);
  const models = new Map<string, string | null>();

  if (reviewer !== undefined) {
    const reported = attempts.flatMap(({ reviewModel }) => reviewModel ?? []);
    models.set(reviewer.name, soleModel(reported) ?? configuredModel(reviewer));
  }
  for (const agent of agents) {
    const own = attempts.filter((attempt) => attempt.agent === agent.name);
    const reported = own.flatMap(({ model }) => model ?? []);
    models.set(agent.name, soleModel(reported) ?? configuredModel(agent));
  }
  return models;
}

/** The model that all reports name, or undefined if there are none or they differ. */
function soleModel(reported: readonly string[]): string | undefined {
  return new Set(reported).size === 1 ? reported[0] : undefined;
}

/**
 * The model that an agent's definition names: `model:PROVIDER/NAME`, or the `--model` of an agent
 * program.
 */
export function configuredModel(agent: work.AgentSpec | undefined): string | null {
  if (agent?.kind === 'model') return agent.argv[1]?.replace(/^[^/]*\//, '') ?? null;
  return agent?.kind === 'preset' ? modelFlag(agent.argv) : null;
}

function put<T>(rows: Map<string, T>, key: string, record: T | null): void {
  if (record === null) rows.delete(key);
  else rows.set(key, record);
}

/**
 * Parses a stored record. The file could contain anything, so a value that does not match its table
 * and key is reported as corrupt.
 */
function parseRecord<Table extends string>(
  declared: Table,
  { table, key, value }: RecordWrite,
): TableValue<Table> | null {
  if (value === null) return null;
  try {
    const record = JSON.parse(value) as {
      readonly spec: Record<string, Json>;
      readonly attempts: Json;
    };
    const { id, run, name } = record.spec;
    const matchesKey = (id ?? run ?? name) === key;
    const matchesTable = table !== 'task' || Array.isArray(record.attempts);
    if (matchesKey && matchesTable) return recordValue(declared, record);
  } catch {
    // reported as corrupt below
  }
  throw new StoreError('corrupt', `the record of ${table} ${key} is damaged`);
}

/** Yields the name and value of each Prometheus metric that can be computed from the records. */
export function* runGauges({
  run,
  tasks,
}: RunView): Generator<readonly [name: string, value: number]> {
  const states = new Map<work.TaskState, number>();
  for (const { state } of tasks) states.set(state, (states.get(state) ?? 0) + 1);
  for (const [state, count] of states) yield [`skein_run_tasks{state="${state}"}`, count];

  const attempts = tasks.flatMap((task) => task.attempts);
  yield ['skein_run_agents', attempts.filter(({ outcome }) => outcome === 'running').length];
  yield ['skein_run_landed_total', run.landed];
  yield ['skein_run_cost_usd_total', run.spent / 1e6];
  yield ['skein_run_unknown_costs_total', run.unknownCosts];
  for (const [agent, { tokens }] of Object.entries(run.used ?? {})) {
    yield [`skein_run_tokens_total{class=${JSON.stringify(agent)}}`, tokens];
  }
  const overLimit = attempts.filter(({ over }) => over !== undefined);
  yield ['skein_run_agents_over_limit_total', overLimit.length];
}
