/**
 * The dispatcher actor (`desk`) of the reference fleet, a sample application on which the
 * simulation tests the runtime. It accepts tasks, leases each to a host's worker pool (`crew`)
 * under a fencing token, and reclaims it when the lease expires. A task that is denied or fails too
 * often becomes a dead letter, which an operator can retry. A finished task triggers a payment
 * message, which the policy must allow.
 *
 * Durable table: `task`. The pools' last heartbeats and free agents are kept only in memory.
 */
import { assert, type Json, type Millis } from '../../../core/kernel/index.ts';
import type {
  Context,
  Effects,
  Actor,
  ActorInput,
  StoredRecord,
} from '../../../core/ports/index.ts';
import type { Contract } from '../../../core/protocol/index.ts';
import { fullJitter } from '../../../core/structures/index.ts';
import {
  type HeartbeatData,
  type Finish,
  Finished,
  Granted,
  ResultAcknowledged,
  Heartbeat,
  Pay,
  Retry,
  Submit,
  type Task,
} from './contracts.ts';

export interface TaskRecord extends Task {
  readonly state: 'ready' | 'leased' | 'done' | 'dead';
  /** The fencing token of the newest lease, or 0 before the first. */
  readonly fence: number;
  /** Failed attempts since the task was submitted or retried. */
  readonly failures: number;
  /** When the lease ends, or when a ready task may next be leased. */
  readonly until: Millis;
  readonly reason: string;
}

export interface FleetShape {
  /** Addresses of the hosts, by number. */
  readonly hosts: readonly string[];
  /** The number of this host. */
  readonly me: number;
  /** The duration of a task's lease. */
  readonly lease: Millis;
  /** The interval between a worker pool's heartbeats. */
  readonly beatEvery: Millis;
}

// Matches how often the bus resends a message before it becomes a dead letter.
const FAILURES_MAX = 5;
const RETRY_BASE: Millis = 100;
const RETRY_CAP: Millis = 2000;
const NO_CAPACITY_RETRY_MS: Millis = 500; // how long to wait for heartbeats when no agent is free

export class Dispatcher implements Actor {
  readonly name = 'desk';
  readonly recordVersion = 1;
  readonly contracts: readonly Contract[] = [Submit, Finished, Heartbeat, Retry];
  readonly #shape: FleetShape;
  readonly #tasks = new Map<string, TaskRecord>();
  readonly #freeAgents: number[];
  readonly #lastHeartbeatAt: Millis[];
  #nextPool: number;

  constructor(shape: FleetShape) {
    this.#shape = shape;
    this.#freeAgents = shape.hosts.map(() => 0);
    this.#lastHeartbeatAt = shape.hosts.map(() => 0);
    this.#nextPool = shape.me;
  }

  load(records: Iterable<StoredRecord>, now: Millis, out: Effects): void {
    for (const { value } of records) {
      const task = value as unknown as TaskRecord;
      this.#tasks.set(task.task, task);
      if (task.state === 'ready' || task.state === 'leased') {
        out.timer(task.task, Math.max(now, task.until));
      }
    }
  }

  handle(input: ActorInput, context: Context, out: Effects): void {
    if (input.kind === 'timer') return this.#onTimer(input.key, context, out);
    if (input.kind === 'activity') return;
    const { type, data } = input.envelope;
    switch (type) {
      case Submit.type:
        return this.#submit(data as Task, context, out);
      case Finished.type:
        return this.#finish(data as Finish, context, out);
      case Heartbeat.type:
        return this.#onHeartbeat(data as HeartbeatData, context.now);
      case Retry.type:
        return this.#retry((data as { task: string }).task, context, out);
    }
  }

  query(): readonly TaskRecord[] {
    return [...this.#tasks.values()];
  }

  #submit({ task, cell, risky }: Task, context: Context, out: Effects): void {
    if (this.#tasks.has(task)) return;
    this.#lease(
      { task, cell, risky, state: 'ready', fence: 0, failures: 0, until: 0, reason: '' },
      context,
      out,
    );
  }

  /** Leases the task to the next pool with a free agent, or schedules another try. */
  #lease(task: TaskRecord, { now }: Context, out: Effects): void {
    const crew = this.#pickWorkerPool(now);
    if (crew === null) {
      return this.#put({ ...task, state: 'ready', until: now + NO_CAPACITY_RETRY_MS }, out);
    }
    this.#freeAgents[crew]! -= 1;
    const until = now + this.#shape.lease;
    const fence = task.fence + 1;
    this.#put({ ...task, state: 'leased', fence, until }, out);
    out.send({
      contract: Granted,
      data: {
        task: task.task,
        cell: task.cell,
        risky: task.risky,
        fence,
        until,
        desk: this.#shape.me,
      },
      audience: this.#shape.hosts[crew]!,
      subject: task.task,
      ttl: this.#shape.lease,
    });
  }

  /**
   * Returns the host of the next pool, round robin, that has a free agent and a recent heartbeat.
   */
  #pickWorkerPool(now: Millis): number | null {
    const { hosts, beatEvery } = this.#shape;
    for (let step = 0; step < hosts.length; step++) {
      const crew = (this.#nextPool + step) % hosts.length;
      if (this.#freeAgents[crew]! <= 0 || now - this.#lastHeartbeatAt[crew]! > 3 * beatEvery) {
        continue;
      }
      this.#nextPool = (crew + 1) % hosts.length;
      return crew;
    }
    return null;
  }

  #onTimer(id: string, context: Context, out: Effects): void {
    const task = this.#tasks.get(id);
    assert(task, `the timer ${id} has no task`);
    if (task.state === 'ready') return this.#lease(task, context, out);
    if (task.state === 'leased') this.#failed(task, 'its lease ran out', context, out);
  }

  #finish({ task: id, fence, crew, status }: Finish, context: Context, out: Effects): void {
    const task = this.#tasks.get(id);
    if (task === undefined) return;
    if (task.state === 'leased' && task.fence === fence) {
      if (status === 'done') this.#done(task, out);
      else if (status === 'denied') this.#put({ ...task, state: 'dead', reason: 'denied' }, out);
      else this.#failed(task, 'its activity failed', context, out);
    }
    out.send({
      contract: ResultAcknowledged,
      data: { task: id, fence },
      audience: this.#shape.hosts[crew]!,
      subject: id,
      ttl: 5000,
    });
  }

  /**
   * Sends the payment in the commit that finishes the task. Only the message's idempotency key
   * prevents a double payment.
   */
  #done(task: TaskRecord, out: Effects): void {
    this.#put({ ...task, state: 'done', until: 0 }, out);
    const { hosts } = this.#shape;
    const data = { task: task.task, risky: task.risky };
    out.send({
      contract: Pay,
      data,
      audience: hosts[task.cell % hosts.length]!,
      subject: task.task,
    });
  }

  #failed(task: TaskRecord, reason: string, { now, random }: Context, out: Effects): void {
    const failures = task.failures + 1;
    if (failures >= FAILURES_MAX) {
      return this.#put({ ...task, state: 'dead', failures, reason }, out);
    }
    const until = now + 1 + fullJitter(task.failures, RETRY_BASE, RETRY_CAP, random.unit());
    this.#put({ ...task, state: 'ready', failures, until, reason }, out);
  }

  #retry(id: string, context: Context, out: Effects): void {
    const task = this.#tasks.get(id);
    if (task?.state !== 'dead') return;
    this.#lease({ ...task, state: 'ready', failures: 0, reason: '' }, context, out);
  }

  #onHeartbeat({ host, free }: HeartbeatData, now: Millis): void {
    this.#freeAgents[host] = free;
    this.#lastHeartbeatAt[host] = now;
  }

  #put(task: TaskRecord, out: Effects): void {
    this.#tasks.set(task.task, task);
    out.put('task', task.task, task as unknown as Json);
    out.timer(task.task, task.state === 'ready' || task.state === 'leased' ? task.until : null);
  }
}
