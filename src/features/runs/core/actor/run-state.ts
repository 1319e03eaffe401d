/**
 * The state that the parts of the run's actor share, and the only place that writes its records.
 *
 * The `run`, `task` and `probe` records are durable, and the order of the landing queue is rebuilt
 * from them on load. The agents' rate limits and circuit breakers are kept in memory only.
 */
import type { Millis } from '../../../../core/kernel/index.ts';
import { assert } from '../../../../core/kernel/index.ts';
import { work } from '../../contracts/index.ts';
import type { Context, Effects, StoredRecord } from '../../../../core/ports/index.ts';
import { type TableOf, type TableEffects, isRecordOf } from '../../../../core/ports/tables.ts';
import { FailingAgents } from '../../agents/core/failing-agents.ts';
import { TASKS_MAX } from '../../tasks/core/found-tasks.ts';
import { agentScopes } from '../../agents/core/halted-agents.ts';
import { RateLimits } from '../../agents/core/rate-limits.ts';
import { hashOfRecords } from '../../history/core/record-hash.ts';
import { fitTaskRecord } from '../record-size.ts';
import { getId, isQueued, newLandingEntry, newTask } from '../records.ts';
import type { BusyTask, QueuedTask, Task } from '../task-states.ts';
import { toQueued } from '../task-transitions.ts';
import { taskRivals } from '../../agents/core/rivals.ts';
import { agentsFor } from '../../plan/core/routing/task-agents.ts';
import { standingsField } from '../../history/core/standings.ts';

const RUN_TABLE: TableOf<'run', work.RunRecord> = 'run';
const TASK_TABLE: TableOf<'task', Task> = 'task';
const PROBE_TABLE: TableOf<'probe', work.ProbeRecord> = 'probe';

/**
 * The kind of a task's activity. `take` collects the agent's diff, `vet` runs quick checks on it,
 * `assess` gathers its evidence early, and `compose` applies it on top of the landing queue. The
 * numeric field `task.step` is unrelated: it counts the task's activities.
 */
export type Step =
  | 'workspace'
  | 'agent'
  | 'take'
  | 'vet'
  | 'assess'
  | 'review'
  | 'compose'
  | 'check'
  | 'land';

const LIMIT_REASONS: ReadonlySet<work.RunRecord['reason']> = new Set([
  'time',
  'limit',
  'budget',
  'quota',
  'login',
  'exposed-server',
]);

export class RunState {
  /** Circuit breakers that pause an agent whose program keeps failing. */
  readonly failing: FailingAgents = new FailingAgents();
  rateLimits: RateLimits = new RateLimits();
  /**
   * The earliest time at which agents may start. After a crash, agents are delayed briefly in case
   * a resume arrives that lowers the budget.
   */
  startsAt: Millis = 0;
  /**
   * When the records were loaded. The time before that is not the run's, because no host was
   * running.
   */
  loadedAt: Millis = 0;
  #run: work.RunRecord | null = null;
  #tasks: Map<string, Task> = new Map();
  #probes: Map<string, work.ProbeRecord> = new Map();
  #queue: string[] = [];
  #context: Context | null = null;
  #effects: TableEffects | null = null;

  load(records: Iterable<StoredRecord>): void {
    const tasks: Task[] = [];
    const probes: work.ProbeRecord[] = [];
    for (const record of records) {
      if (isRecordOf(RUN_TABLE, record)) this.#run = record.value;
      else if (isRecordOf(TASK_TABLE, record)) tasks.push(record.value);
      else if (isRecordOf(PROBE_TABLE, record)) probes.push(record.value);
    }

    this.#probes = new Map(
      probes.toSorted((a, b) => a.order - b.order).map((probe) => [probe.spec.name, probe]),
    );
    tasks.sort((a, b) => a.order - b.order);
    this.#tasks = new Map(tasks.map((task) => [task.spec.id, task]));
    this.#queue = tasks
      .filter(isQueued)
      .filter((task) => task.landing.isParked !== true)
      .toSorted((a, b) => a.landing.position - b.landing.position)
      .map((task) => task.spec.id);
  }

  /**
   * Binds the context and effects of the current input. The actor calls this before handling each
   * one.
   */
  enter(context: Context, out: Effects): void {
    this.#context = context;
    this.#effects = out;
  }

  get run(): work.RunRecord | null {
    return this.#run;
  }

  /** The tasks by id, in scheduling order. */
  get tasks(): ReadonlyMap<string, Task> {
    return this.#tasks;
  }

  /** The probes by name, in priority order. */
  get probes(): ReadonlyMap<string, work.ProbeRecord> {
    return this.#probes;
  }

  /** Ids of the tasks in the landing queue, head first, without those that are parked. */
  get queue(): readonly string[] {
    return this.#queue;
  }

  /** The run record, for callers that know that the run has started. */
  get active(): work.RunRecord {
    assert(this.#run, 'there is no run');
    return this.#run;
  }

  /**
   * Whether the run is stopping at a limit such as time, budget or quota, so that `skein resume`
   * should continue the interrupted work.
   */
  get limitReached(): boolean {
    const { reason, cancelling, deadline } = this.active;
    return LIMIT_REASONS.has(reason) || (cancelling && this.now >= deadline);
  }

  get now(): Millis {
    return this.#context!.now;
  }

  get effects(): TableEffects {
    return this.#effects!;
  }

  putRun(run: work.RunRecord): void {
    this.#run = run;
    this.effects.put(RUN_TABLE, run.spec.run, run);
  }

  putTask(fullTask: Task): void {
    const task = fitTaskRecord(fullTask);
    this.#tasks.set(task.spec.id, task);
    this.effects.put(TASK_TABLE, task.spec.id, task);
  }

  putProbe(probe: work.ProbeRecord): void {
    this.#probes.set(probe.spec.name, probe);
    this.effects.put(PROBE_TABLE, probe.spec.name, probe);
  }

  /**
   * Appends tasks, up to the limit of a run. Returns the fields for the ledger entry: the added
   * ids, and the hash of their specs (`asked`).
   */
  addTasks(tasks: readonly work.TaskSpec[]): {
    readonly tasks: readonly string[];
    readonly asked: string;
  } {
    let order = Math.max(-1, ...[...this.#tasks.values()].map((task) => task.order)) + 1;
    const accepted = tasks.slice(0, Math.max(0, TASKS_MAX - this.#tasks.size));
    for (const spec of accepted) this.putTask(newTask(spec, order++));
    return { tasks: accepted.map(getId), asked: hashOfRecords(accepted) };
  }

  /**
   * Stores the task and starts its next activity. The task's incremented `step` is the activity's
   * fencing token.
   */
  perform<N extends keyof work.WorkActivities>(
    task: BusyTask | QueuedTask,
    step: Step,
    name: N,
    kind: 'idempotent' | 'once',
    payload: work.WorkActivities[N][0],
  ): void {
    const next = { ...task, step: task.step + 1 };
    this.putTask(next);
    this.startActivity(next, step, name, kind, payload);
  }

  /** Starts an activity for the task's last attempt, without storing the task. */
  startActivity<N extends keyof work.WorkActivities>(
    task: work.TaskRecord,
    step: Step,
    name: N,
    kind: 'idempotent' | 'once',
    payload: work.WorkActivities[N][0],
  ): void {
    // The first two steps start the agent's programs, so a halt of one of the agent's `scopes`
    // blocks them. Later steps are marked `reduces`, which lets them run while a halt drains the
    // run, so that finished work still lands.
    const starts = step === 'workspace' || step === 'agent';
    const agent = this.active.spec.agents.find((each) => each.name === task.attempts.at(-1)?.agent);
    const scopes = starts && agent !== undefined ? agentScopes(agent) : [];

    this.effects.perform(activityKey(task, step), {
      name,
      kind,
      payload,
      fence: task.step,
      attempt: 1,
      deadline: null,
      ...(starts ? { scopes } : { reduces: true }),
    });
  }

  /** Whether this session may start the task. */
  isInSession({ spec, follows = spec.id }: work.TaskRecord): boolean {
    return this.active.only?.includes(follows) ?? true;
  }

  includeInSession(task: work.TaskRecord): void {
    if (!this.isInSession(task)) {
      this.putRun({ ...this.active, only: [...this.active.only!, task.follows ?? task.spec.id] });
    }
  }

  hasRivals(task: work.TaskRecord): boolean {
    return taskRivals(this.active.spec.agents, task.spec).length > 0;
  }

  /**
   * Whether the task's changes are ranked automatically, among rival agents or by a goal's judge.
   * Such changes cannot be held for review.
   */
  competes(task: work.TaskRecord): boolean {
    return this.hasRivals(task) || task.spec.judge.length > 0;
  }

  /** Returns the agents that may make the task's next attempt. */
  agentsFor(task: work.TaskRecord): readonly work.AgentSpec[] {
    return agentsFor(this.active, this.#tasks.values(), task);
  }

  /** Returns a task that is known to exist. Tasks are never removed. */
  task(id: string): Task {
    const task = this.#tasks.get(id);
    assert(task, `there is no task ${id}`);
    return task;
  }

  /** Returns the current record of a task that is known to have a landing entry. */
  queuedTask(id: string): QueuedTask {
    return this.task(id) as QueuedTask;
  }

  queued(): QueuedTask[] {
    return this.#queue.map((id) => this.queuedTask(id));
  }

  enqueue(task: work.TaskRecord, attempt: work.AttemptRecord): void {
    const position = Math.max(0, ...this.queued().map(({ landing }) => landing.position)) + 1;
    this.#queue.push(task.spec.id);
    this.putTask(
      toQueued(task, newLandingEntry(position, attempt.fence, attempt.change!, attempt.base)),
    );
  }

  /**
   * Moves an entry to another index of the queue. The entries take over each other's stored
   * positions.
   */
  moveInQueue(from: number, to: number): void {
    const positions = this.queued().map(({ landing }) => landing.position);
    this.#queue.splice(to, 0, ...this.#queue.splice(from, 1));
    for (const [at, task] of this.queued().entries()) {
      const position = positions[at]!;
      if (position !== task.landing.position) {
        this.putTask({ ...task, landing: { ...task.landing, position } });
      }
    }
  }

  dequeue(id: string): void {
    this.#queue = this.#queue.filter((each) => each !== id);
  }

  runningChecks(): number {
    return this.queued().filter(({ landing }) => landing.stage === 'checking').length;
  }

  /**
   * Records in the ledger the configuration of a resumed session, including the agents' reputations
   * (`standings`). `sittings` counts the sessions of the run.
   */
  auditSession(policy: work.PolicyInForce | undefined, by?: string): void {
    const { spec, sittings: sessions } = this.active;
    const body = {
      run: spec.run,
      resumed: sessions,
      limits: spec.limits,
      policy: policy ?? null,
      rules: work.RULES_VERSION,
    };
    this.effects.audit({
      kind: 'config',
      body: { ...body, ...standingsField(spec.agents), ...(by === undefined ? {} : { by }) },
    });
  }
}

/**
 * Returns the key of a task's activity. The steps that an early attempt runs beside others also
 * have its number.
 */
export function activityKey({ spec, attempts }: work.TaskRecord, step: Step): string {
  const last = attempts.at(-1);
  const isEarly = last?.isEarly === true && (step === 'workspace' || step === 'agent');
  return `${step}${isEarly ? `#${last.fence}` : ''}/${spec.id}`;
}

/**
 * `early` is the number of an early attempt, or null. Other keys of the form `KIND/NAME` can be
 * parsed too.
 */
export function parseActivityKey(key: string): {
  readonly step: string;
  readonly id: string;
  readonly early: number | null;
} {
  const [step, early] = key.split('/', 1)[0]!.split('#');
  return {
    step: step!,
    id: key.slice(key.indexOf('/') + 1),
    early: early === undefined ? null : Number(early),
  };
}
