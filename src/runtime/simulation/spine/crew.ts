/**
 * The worker pool actor (`crew`) of the simulated reference fleet. It represents one host's agents as rows of an array. It runs
 * the tasks that dispatchers lease to it, under each lease's fencing token and deadline, and resends each result until it is
 * acknowledged. It sends one heartbeat for all its agents.
 *
 * Durable table: `lease`. The agents' rows are rebuilt from it after a restart.
 */
import type { Json, Millis } from '../../../core/kernel/index.ts';
import type { Context, Effects, Outcome, Room, RoomInput, StoredRecord } from '../../../core/ports/index.ts';
import type { Contract } from '../../../core/protocol/index.ts';
import { type Finish, Finished, Granted, type Grant, type Hear, Heard, Heartbeat } from './contracts.ts';
import type { FleetShape } from './desk.ts';

export interface LeaseRecord extends Grant {
  /** The row of the agent that runs the task. */
  readonly agent: number;
  readonly stage: 'doing' | Finish['status'];
}

/** The input of the agent's activity. Its result reports the fencing token under which it ran. */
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

const SAY_AGAIN: Millis = 1000;
const BEAT = 'beat';

export class Crew implements Room {
  readonly name = 'crew';
  readonly recordVersion = 1;
  readonly contracts: readonly Contract[] = [Granted, Heard];
  readonly #shape: FleetShape;
  /** Per agent: the number of heartbeats, and 1 while it has a task. */
  readonly #beats: Uint32Array;
  readonly #busy: Uint8Array;
  readonly #leases = new Map<string, LeaseRecord>();
  #free: number;

  constructor(shape: FleetShape, agents: number) {
    this.#shape = shape;
    this.#beats = new Uint32Array(agents);
    this.#busy = new Uint8Array(agents);
    this.#free = agents;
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

  handle(input: RoomInput, context: Context, out: Effects): void {
    switch (input.kind) {
      case 'message': {
        const { type, data } = input.envelope;
        return type === Granted.type ? this.#take(data as Grant, context, out) : this.#heard(data as Hear, out);
      }
      case 'timer': {
        if (input.key === BEAT) return this.#beat(context.now, out);
        const lease = this.#leases.get(input.key);
        if (lease !== undefined && lease.stage !== 'doing') this.#say(lease, context.now, out);
        return;
      }
      case 'activity':
        return this.#outcome(input.key, input.fence, input.outcome, context, out);
    }
  }

  /** Returns the total number of heartbeats of all agents. */
  query(): number {
    return this.#beats.reduce((sum, beats) => sum + beats, 0);
  }

  #take(grant: Grant, { now }: Context, out: Effects): void {
    const present = this.#leases.get(grant.task);
    if (present !== undefined && present.fence >= grant.fence) return;
    if (grant.until <= now) return; // the dispatcher reclaims an expired lease itself
    const agent = present?.agent ?? this.#busy.indexOf(0);
    if (agent < 0) return;
    this.#occupy(agent, 1);
    const lease: LeaseRecord = { ...grant, agent, stage: 'doing' };
    this.#put(lease, out);
    out.timer(lease.task, null);
    const { task, cell, fence, risky } = lease;
    const payload: ApplyPayload = { task, cell, fence, risky };
    out.perform(task, { name: APPLY, kind: 'idempotent', payload, fence, attempt: 1, deadline: grant.until });
  }

  #outcome(task: string, fence: number, outcome: Outcome, { now }: Context, out: Effects): void {
    const lease = this.#leases.get(task);
    if (lease?.fence !== fence || lease.stage !== 'doing') return;
    const denied = outcome.status === 'refused' && outcome.refusal.reason === 'denied';
    const ended: LeaseRecord = { ...lease, stage: outcome.status === 'done' ? 'done' : denied ? 'denied' : 'failed' };
    this.#put(ended, out);
    this.#say(ended, now, out);
  }

  /** Sends the result, and schedules a resend in case it or its acknowledgement is lost. */
  #say({ task, fence, desk, stage }: LeaseRecord, now: Millis, out: Effects): void {
    if (stage === 'doing') return;
    const data: Finish = { task, fence, crew: this.#shape.me, status: stage };
    out.send({ contract: Finished, data, audience: this.#shape.hosts[desk]!, subject: task, ttl: 5000 });
    out.timer(task, now + SAY_AGAIN);
  }

  #heard({ task, fence }: Hear, out: Effects): void {
    const lease = this.#leases.get(task);
    if (lease?.fence !== fence || lease.stage === 'doing') return;
    this.#leases.delete(task);
    this.#occupy(lease.agent, 0);
    out.put('lease', task, null);
    out.timer(task, null);
  }

  #beat(now: Millis, out: Effects): void {
    const { hosts, me, beatEvery } = this.#shape;
    for (let agent = 0; agent < this.#beats.length; agent++) this.#beats[agent]! += 1;
    const data = { host: me, agents: this.#beats.length, free: this.#free };
    for (const audience of hosts)
      out.send({ contract: Heartbeat, data, audience, subject: 'beat', priority: 3, ttl: 2 * beatEvery });
    out.timer(BEAT, now + beatEvery);
  }

  #occupy(agent: number, busy: 0 | 1): void {
    if (this.#busy[agent] === busy) return;
    this.#busy[agent] = busy;
    this.#free += busy === 1 ? -1 : 1;
  }

  #put(lease: LeaseRecord, out: Effects): void {
    this.#leases.set(lease.task, lease);
    out.put('lease', lease.task, lease as unknown as Json);
  }
}
