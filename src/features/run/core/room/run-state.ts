/**
 * The state that the parts of the `work` actor share, and the only place that writes records.
 *
 * Durable: the records `run`, `task` and `probe`. In memory only: the landing order, which is rebuilt from them, rate limits and failing agents.
 */
import type { Json, Millis } from '../../../../core/kernel/index.ts';
import { assert } from '../../../../core/kernel/index.ts';
import { work } from '../../../../core/contracts/index.ts';
import type { Context, Effects, StoredRecord } from '../../../../core/ports/index.ts';
import { isAsked } from '../conversation.ts';
import { FailingAgents } from '../failing-agents.ts';
import { guestsOf, TASKS_MAX } from '../found-tasks.ts';
import { agentScopes, freeFor } from '../held.ts';
import { RateLimits } from '../rate-limits.ts';
import { hashOfRecords } from '../record-hash.ts';
import { fitted } from '../record-size.ts';
import { idOf, newEntry, newTask } from '../records.ts';
import { rivalsOf } from '../rivals.ts';
import { eligibleAgents } from '../routing/eligibility.ts';
import { standingsField } from '../standings.ts';

export type Step = 'workspace' | 'agent' | 'take' | 'vet' | 'review' | 'compose' | 'check' | 'land';

const LIMIT_REASONS: ReadonlySet<work.RunRecord['reason']> = new Set(['time', 'limit', 'budget', 'quota', 'login']);

export class RunState {
  readonly failing: FailingAgents = new FailingAgents();
  rateLimits: RateLimits = new RateLimits();
  /** After a crash no agent starts under the old budget, because the resume may bring a lower one. */
  startsAt: Millis = 0;
  #run: work.RunRecord | null = null;
  #tasks: Map<string, work.TaskRecord> = new Map();
  #probes: Map<string, work.ProbeRecord> = new Map();
  #queue: string[] = [];
  #context: Context | null = null;
  #out: Effects | null = null;

  load(records: Iterable<StoredRecord>): void {
    const tasks: work.TaskRecord[] = [];
    const probes: work.ProbeRecord[] = [];
    for (const { table, value } of records) {
      if (table === 'run') this.#run = value as unknown as work.RunRecord;
      else if (table === 'task') tasks.push(value as unknown as work.TaskRecord);
      else if (table === 'probe') probes.push(value as unknown as work.ProbeRecord);
    }
    this.#probes = new Map(probes.toSorted((a, b) => a.order - b.order).map((probe) => [probe.spec.name, probe]));
    tasks.sort((a, b) => a.order - b.order);
    this.#tasks = new Map(tasks.map((task) => [task.spec.id, task]));
    this.#queue = tasks
      .filter((task) => task.landing !== null)
      .toSorted((a, b) => a.landing!.position - b.landing!.position)
      .map((task) => task.spec.id);
  }

  /** Called before each input is handled. */
  enter(context: Context, out: Effects): void {
    this.#context = context;
    this.#out = out;
  }

  get run(): work.RunRecord | null {
    return this.#run;
  }

  /** In scheduling order. */
  get tasks(): ReadonlyMap<string, work.TaskRecord> {
    return this.#tasks;
  }

  /** In priority order. */
  get probes(): ReadonlyMap<string, work.ProbeRecord> {
    return this.#probes;
  }

  /** Ids of the tasks in the landing queue, head first. */
  get queue(): readonly string[] {
    return this.#queue;
  }

  get active(): work.RunRecord {
    assert(this.#run, 'there is no run');
    return this.#run;
  }

  /** The run stops in a way that the user planned for, so `resume` continues what is cut short. */
  get limitReached(): boolean {
    const { reason, cancelling, deadline } = this.active;
    return LIMIT_REASONS.has(reason) || (cancelling && this.now >= deadline);
  }

  get now(): Millis {
    return this.#context!.now;
  }

  get effects(): Effects {
    return this.#out!;
  }

  putRun(run: work.RunRecord): void {
    this.#run = run;
    this.effects.put('run', run.spec.run, run as unknown as Json);
  }

  putTask(whole: work.TaskRecord): void {
    const task = fitted(whole);
    this.#tasks.set(task.spec.id, task);
    this.effects.put('task', task.spec.id, task as unknown as Json);
  }

  putProbe(probe: work.ProbeRecord): void {
    this.#probes.set(probe.spec.name, probe);
    this.effects.put('probe', probe.spec.name, probe as unknown as Json);
  }

  /** Appends discovered tasks, up to the limit of a run. Returns the ledger fields for those that were added. */
  addTasks(tasks: readonly work.TaskSpec[]): { readonly tasks: readonly string[]; readonly asked: string } {
    let order = Math.max(-1, ...[...this.#tasks.values()].map((task) => task.order)) + 1;
    const joining = tasks.slice(0, Math.max(0, TASKS_MAX - this.#tasks.size));
    for (const spec of joining) this.putTask(newTask(spec, order++));
    return { tasks: joining.map(idOf), asked: hashOfRecords(joining) };
  }

  perform<N extends keyof work.WorkActivities>(
    task: work.TaskRecord,
    step: Step,
    name: N,
    kind: 'idempotent' | 'once',
    payload: work.WorkActivities[N][0],
  ): void {
    const next = { ...task, step: task.step + 1 };
    this.putTask(next);
    // Halting an agent stops its programs only. Its finished work still lands, also while the run is REDUCING.
    const starts = step === 'workspace' || step === 'agent';
    const agent = this.active.spec.agents.find((each) => each.name === task.attempts.at(-1)?.agent);
    const terms = starts ? { scopes: agent === undefined ? [] : agentScopes(agent) } : ({ reduces: true } as const);
    this.effects.perform(keyOf(next, step), { name, kind, payload, fence: next.step, attempt: 1, deadline: null, ...terms });
  }

  hasRivals(task: work.TaskRecord): boolean {
    return rivalsOf(this.active.spec.agents, task.spec).length > 0;
  }

  /** Whether a program ranks the task's candidates, in which case none can be held for review. */
  competes(task: work.TaskRecord): boolean {
    return this.hasRivals(task) || task.spec.judge.length > 0;
  }

  /** A discovered task never goes to an agent that was named for one of the user's tasks. */
  agentsFor(task: work.TaskRecord): readonly work.AgentSpec[] {
    const author = this.authorFor(task);
    if (author !== undefined) return [author];
    const agents = freeFor(this.active, eligibleAgents(this.active.spec, task), task.spec);
    if (task.spec.given || task.escalated === true || task.spec.rivals.length > 0) return agents;
    const free = new Set(
      guestsOf(
        agents,
        [...this.tasks.values()].map(({ spec }) => spec).filter(({ given }) => given),
      ),
    );
    return agents.filter(({ name, only }) => only !== null || free.has(name));
  }

  /** The agent whose session a reply continues. Undefined if no reply waits, or no agent has worked on the task. */
  authorFor(task: work.TaskRecord): work.AgentSpec | undefined {
    if (!isAsked(task)) return undefined;
    return this.active.spec.agents.find(({ name }) => name === task.attempts.at(-1)?.agent);
  }

  queued(): work.TaskRecord[] {
    return this.#queue.map((id) => this.#tasks.get(id)!);
  }

  enqueue(task: work.TaskRecord, attempt: work.AttemptRecord): void {
    const position = Math.max(0, ...this.#queue.map((id) => this.#tasks.get(id)!.landing!.position)) + 1;
    this.#queue.push(task.spec.id);
    const landing = newEntry(position, attempt.fence, attempt.change!, attempt.base);
    this.putTask({ ...task, state: 'queued', detail: '', workspace: null, landing });
  }

  dequeue(id: string): void {
    this.#queue = this.#queue.filter((each) => each !== id);
  }

  runningChecks(): number {
    return this.#queue.filter((id) => this.#tasks.get(id)!.landing!.stage === 'checking').length;
  }

  auditSession(policy: work.PolicyInForce | undefined): void {
    const { spec, sittings } = this.active;
    const body = { run: spec.run, resumed: sittings, limits: spec.limits, policy: policy ?? null, rules: work.RULES_VERSION };
    this.effects.audit({ kind: 'config', body: { ...body, ...standingsField(spec.agents) } });
  }
}

/** The key of a task's activity. */
export function keyOf(task: work.TaskRecord, step: Step): string {
  return `${step}/${task.spec.id}`;
}
