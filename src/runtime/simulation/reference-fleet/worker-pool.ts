/**
 * The worker pool actor (`crew`) of the reference fleet, a sample application on which the
 * simulation tests the runtime. It stands for all agents of one host, each of which is just an
 * array index, and sends one heartbeat for them all.
 *
 * A dispatcher leases a task to the pool with a `Grant`. The pool runs the task as an activity,
 * under the lease's fencing token (`fence`) and deadline (`until`). It then resends the result to
 * the dispatcher's host (`desk`) until that is acknowledged.
 *
 * Durable table: `lease`. After a restart, it shows which agents are busy.
 */
import type { Json, Millis } from '../../../core/kernel/index.ts';
import type {
  Context,
  Effects,
  ActivityOutcome,
  Actor,
  ActorInput,
  StoredRecord,
} from '../../../core/ports/index.ts';
import type { Contract } from '../../../core/protocol/index.ts';
import {
  type Finish,
  Finished,
  Granted,
  type Grant,
  type ResultAck,
  ResultAcknowledged,
  Heartbeat,
} from './contracts.ts';
import type { FleetShape } from './dispatcher.ts';

export interface LeaseRecord extends Grant {
  /** The index of the agent that runs the task. */
  readonly agent: number;
  readonly stage: 'doing' | Finish['status'];
}

/**
 * The input of the activity that performs a task. `cell` is the resource that the task changes, and
 * `risky` means that the policy may deny it. The activity's result reports the fencing token under
 * which it ran.
 */
export interface ApplyPayload {
  readonly task: string;
  readonly cell: number;
  readonly fence: number;
  readonly risky: boolean;
}
export interface ApplyResult {
  readonly fence: number;
}
export const APPLY = 'spine.apply';

const RESEND_MS: Millis = 1000;
const BEAT = 'beat';

export class WorkerPool implements Actor {
  readonly name = 'crew';
  readonly recordVersion = 1;
  readonly contracts: readonly Contract[] = [Granted, ResultAcknowledged];
  readonly #shape: FleetShape;
  /** Per agent: `#beats` counts its heartbeats, and `#busy` is 1 while it has a task. */
  readonly #beats: Uint32Array;
  readonly #busy: Uint8Array;
  readonly #leases = new Map<string, LeaseRecord>();
  #freeAgents: number;

  constructor(shape: FleetShape, agents: number) {
    this.#shape = shape;
    this.#beats = new Uint32Array(agents);
    this.#busy = new Uint8Array(agents);
    this.#freeAgents = agents;
  }

  load(records: Iterable<StoredRecord>, now: Millis, out: Effects): void {
    for (const { value } of records) {
      const lease = value as unknown as LeaseRecord;
      this.#leases.set(lease.task, lease);
      this.#occupy(lease.agent, 1);
      if (lease.stage !== 'doing') out.timer(lease.task, now);
    }
    out.timer(BEAT, now + 1);
  }

  handle(input: ActorInput, context: Context, out: Effects): void {
    switch (input.kind) {
      case 'message': {
        const { type, data } = input.envelope;
        return type === Granted.type
          ? this.#acceptGrant(data as Grant, context, out)
          : this.#onResultAck(data as ResultAck, out);
      }
      case 'timer': {
        if (input.key === BEAT) return this.#sendHeartbeat(context.now, out);
        const lease = this.#leases.get(input.key);
        if (lease !== undefined && lease.stage !== 'doing') {
          this.#sendResult(lease, context.now, out);
        }
        return;
      }
      case 'activity':
        return this.#onOutcome(input.key, input.fence, input.outcome, context, out);
    }
  }

  /** Returns the total number of heartbeats of all agents. */
  query(): number {
    return this.#beats.reduce((sum, beats) => sum + beats, 0);
  }

  #acceptGrant(grant: Grant, { now }: Context, out: Effects): void {
    const existing = this.#leases.get(grant.task);
    if (existing !== undefined && existing.fence >= grant.fence) return;
    if (grant.until <= now) return; // the dispatcher reclaims an expired lease itself
    const agent = existing?.agent ?? this.#busy.indexOf(0);
    if (agent < 0) return;
    this.#occupy(agent, 1);
    const lease: LeaseRecord = { ...grant, agent, stage: 'doing' };
    this.#put(lease, out);
    out.timer(lease.task, null);
    const { task, cell, fence, risky } = lease;
    const payload: ApplyPayload = { task, cell, fence, risky };
    out.perform(task, {
      name: APPLY,
      kind: 'idempotent',
      payload,
      fence,
      attempt: 1,
      deadline: grant.until,
    });
  }

  #onOutcome(
    task: string,
    fence: number,
    outcome: ActivityOutcome,
    { now }: Context,
    out: Effects,
  ): void {
    const lease = this.#leases.get(task);
    if (lease?.fence !== fence || lease.stage !== 'doing') return;
    const denied = outcome.status === 'refused' && outcome.refusal.reason === 'denied';
    const ended: LeaseRecord = {
      ...lease,
      stage: outcome.status === 'done' ? 'done' : denied ? 'denied' : 'failed',
    };
    this.#put(ended, out);
    this.#sendResult(ended, now, out);
  }

  /** Sends the result, and schedules a resend in case it or its acknowledgement is lost. */
  #sendResult({ task, fence, desk, stage }: LeaseRecord, now: Millis, out: Effects): void {
    if (stage === 'doing') return;
    const data: Finish = { task, fence, crew: this.#shape.me, status: stage };
    out.send({
      contract: Finished,
      data,
      audience: this.#shape.hosts[desk]!,
      subject: task,
      ttl: 5000,
    });
    out.timer(task, now + RESEND_MS);
  }

  #onResultAck({ task, fence }: ResultAck, out: Effects): void {
    const lease = this.#leases.get(task);
    if (lease?.fence !== fence || lease.stage === 'doing') return;
    this.#leases.delete(task);
    this.#occupy(lease.agent, 0);
    out.put('lease', task, null);
    out.timer(task, null);
  }

  #sendHeartbeat(now: Millis, out: Effects): void {
    const { hosts, me, beatEvery } = this.#shape;
    for (let agent = 0; agent < this.#beats.length; agent++) this.#beats[agent]! += 1;
    const data = { host: me, agents: this.#beats.length, free: this.#freeAgents };
    for (const audience of hosts) {
      out.send({
        contract: Heartbeat,
        data,
        audience,
        subject: 'beat',
        priority: 3,
        ttl: 2 * beatEvery,
      });
    }
    out.timer(BEAT, now + beatEvery);
  }

  #occupy(agent: number, busy: 0 | 1): void {
    if (this.#busy[agent] === busy) return;
    this.#busy[agent] = busy;
    this.#freeAgents += busy === 1 ? -1 : 1;
  }

  #put(lease: LeaseRecord, out: Effects): void {
    this.#leases.set(lease.task, lease);
    out.put('lease', lease.task, lease as unknown as Json);
  }
}
