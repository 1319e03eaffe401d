/**
 * The instances of one shard, as a deterministic part of the flow actor: which exist, which gets
 * the next run, and when their number changes. A change that is due becomes a `check` message for
 * the scaler (`scaler.ts`), and is decided when that message completes. A halt of the shard holds
 * the message, and so the change.
 */
import type { Json, Millis } from '../../../core/kernel/index.ts';
import type { Effects } from '../../../core/ports/index.ts';
import type {
  Assignment,
  InstancePool,
  PoolHost,
  PoolTurn,
  WaitingRun,
} from '../engine/core/index.ts';
import type { InstanceRecord, PoolRecord, ScaleOutcome, ScaleRequest } from './instance-types.ts';
import { assignRun, busiestContract } from './roles.ts';
import { type Advice, adviseScaling, neededInstances, type ScalingRules } from './scaling.ts';

// The pause after a check that never completed, as when a policy has denied it. It doubles, because
// each leaves a dead letter.
const UNANSWERED_MS = 60_000;
const UNANSWERED_MS_MAX = 86_400_000;
const INCIDENTS_MAX = 1_024; // bounds the record; far more than it takes to reach any `max`

export class Pool implements InstancePool {
  readonly #shard: string;
  readonly #rules: ScalingRules;
  readonly #host: PoolHost;
  /** The granted permits, by instance. */
  readonly #running = new Map<string, number>();
  readonly #notices: ScaleRequest[] = [];
  #record: PoolRecord;
  #isStored = false;
  #lastChosen = '';
  /** The reason of the current advice, and since when it has held. */
  #trend: { readonly reason: string; readonly since: Millis } | null = null;
  #nextCheckAt = 0;
  #unansweredMs = UNANSWERED_MS;
  #wakesAt: Millis | null = null;

  constructor(shard: string, rules: ScalingRules, host: PoolHost) {
    this.#shard = shard;
    this.#rules = rules;
    this.#host = host;
    const instances = Array.from({ length: rules.min }, (_, at) => ({
      name: `${shard}-${at + 1}`,
      partitions: [],
    }));
    this.#record = { spawned: rules.min, instances, incidents: [], lastDecision: null };
  }

  load(record: Json): void {
    this.#record = record as unknown as PoolRecord;
    this.#isStored = true;
  }

  choose<R extends WaitingRun>(waiting: readonly R[], out: Effects): Assignment<R> | undefined {
    // The least loaded come first. Among equals, take turns, so that a retry tries another
    // instance.
    const { instances } = this.#record;
    const next = instances.findIndex(({ name }) => name === this.#lastChosen) + 1;
    const free = [...instances.slice(next), ...instances.slice(0, next)]
      .filter((one) => one.isDraining !== true && this.#runsOn(one) < this.#rules.concurrency)
      .toSorted((a, b) => this.#runsOn(a) - this.#runsOn(b));
    if (free.length === 0) return undefined;

    const { run, instance } = assignRun(waiting, free, this.#active());
    this.#lastChosen = instance.name;
    if (run.from !== undefined && !instance.partitions.includes(run.from)) {
      this.#save(
        { instances: this.#with(instance, { partitions: [...instance.partitions, run.from] }) },
        out,
      );
    }
    return { run, instance: instance.name, role: instance.role };
  }

  count(instance: string, by: number): void {
    const count = (this.#running.get(instance) ?? 0) + by;
    if (count === 0) this.#running.delete(instance);
    else this.#running.set(instance, count);
  }

  retiring(instance: string): void {
    this.#notices.push({ do: 'hand-off', instance });
  }

  retired(instance: string): void {
    this.#notices.push({ do: 'stop', instance });
  }

  review(turn: PoolTurn): void {
    if (this.#host.isOwner) {
      if (!this.#isStored) this.#save({}, turn.out);
      this.#removeDrained(turn.out);
      this.#scheduleCheck(turn);
    }
    for (const notice of this.#notices.splice(0)) this.#host.notify(notice, turn);
  }

  apply(data: Json, turn: PoolTurn): Json {
    const request = data as ScaleRequest;
    if (request.do === 'start' || request.do === 'hand-off' || request.do === 'stop') return null;
    let outcome: ScaleOutcome | null = null;
    if (request.do === 'spawn' || request.do === 'retire') {
      outcome = this.#command(request.do, request.reason, turn);
    } else if (request.do === 'incident') {
      this.#trackIncident(request.incident, request.isOpen, turn);
    }
    this.#nextCheckAt = 0;
    this.#unansweredMs = UNANSWERED_MS;
    for (
      let due = this.#due(turn);
      due !== null && due.at <= turn.context.now;
      due = this.#due(turn)
    ) {
      this.#change(due.action, due.reason, turn);
    }
    return outcome;
  }

  #scheduleCheck(turn: PoolTurn): void {
    const { now } = turn.context;
    const due = this.#due(turn);
    let at = due === null || this.#host.isScalerBusy() ? null : Math.max(due.at, this.#nextCheckAt);
    if (at !== null && at <= now) {
      this.#nextCheckAt = now + this.#unansweredMs;
      this.#unansweredMs = Math.min(2 * this.#unansweredMs, UNANSWERED_MS_MAX);
      this.#host.notify({ do: 'check' }, turn);
      at = null;
    }
    if (at !== this.#wakesAt) this.#host.wakeAt((this.#wakesAt = at), turn.out);
  }

  /** The current advice, with the time at which it is due. */
  #due({ context: { now }, isOverBudget }: PoolTurn): (Advice & { readonly at: Millis }) | null {
    const { instances, incidents } = this.#record;
    const active = this.#active().length;
    const advice = adviseScaling(this.#rules, {
      active,
      draining: instances.length - active,
      openIncidents: incidents.length,
      running: instances.reduce((sum, one) => sum + this.#runsOn(one), 0),
      waiting: this.#host.waiting().length,
      isOverBudget,
    });
    if (advice?.reason !== this.#trend?.reason) {
      this.#trend = advice && { reason: advice.reason, since: now };
    }
    return advice && { ...advice, at: this.#trend!.since + advice.afterMs };
  }

  #command(action: Advice['action'], reason: string, turn: PoolTurn): ScaleOutcome {
    const refusal = action === 'spawn' ? this.#whyNoSpawn(turn) : this.#whyNoRetirement();
    return refusal === null
      ? { instance: this.#change(action, reason, turn), instances: this.#active().length }
      : { refusal };
  }

  #whyNoSpawn({ isOverBudget }: PoolTurn): string | null {
    const { length } = this.#record.instances;
    const { max } = this.#rules;
    if (isOverBudget) return 'its budget or that of its fleet is exhausted';
    if (length < max) return null;
    return `it has its maximum of ${max}${length > this.#active().length ? ', with those that still drain' : ''}`;
  }

  #whyNoRetirement(): string | null {
    const needed = neededInstances(this.#rules, this.#record.incidents.length);
    if (this.#active().length > needed) return null;
    return needed > this.#rules.min
      ? `it needs ${needed} for its open incidents`
      : `it has its minimum of ${needed}`;
  }

  #trackIncident(incident: string, isOpen: boolean, turn: PoolTurn): void {
    const { incidents } = this.#record;
    if (incidents.includes(incident) === isOpen || (isOpen && incidents.length >= INCIDENTS_MAX)) {
      return;
    }
    this.#save(
      {
        incidents: isOpen ? [...incidents, incident] : incidents.filter((one) => one !== incident),
      },
      turn.out,
    );
    if (!isOpen && this.#host.waiting().length === 0 && this.#whyNoRetirement() === null) {
      this.#change('retire', 'an incident was resolved', turn);
    }
  }

  /**
   * Adds an instance, or retires the least loaded one. Returns its name. Names are never reused.
   */
  #change(action: Advice['action'], reason: string, turn: PoolTurn): string {
    const { name, role } = action === 'spawn' ? this.#add(turn.out) : this.#drain(turn.out);
    const decided = { instance: name, ...(action === 'spawn' && role !== undefined && { role }) };
    this.#save({ lastDecision: { action, ...decided, reason, at: turn.context.now } }, turn.out);
    const body = {
      agent: this.#shard,
      scale: action,
      ...decided,
      instances: this.#active().length,
      why: reason,
    };
    turn.out.audit({ kind: 'decision', body });
    this.#trend = null;
    if (action === 'spawn') {
      this.#host.notify({ do: 'start', instance: name }, turn);
      this.#host.grant(turn);
    }
    return name;
  }

  #add(out: Effects): InstanceRecord {
    const { instances, spawned } = this.#record;
    const role =
      this.#rules.hasRoles && this.#active().length > 0
        ? busiestContract(this.#host.waiting())
        : undefined;
    const added = {
      name: `${this.#shard}-${spawned + 1}`,
      partitions: [],
      ...(role !== undefined && { role }),
    };
    this.#save({ instances: [...instances, added], spawned: spawned + 1 }, out);
    return added;
  }

  #drain(out: Effects): InstanceRecord {
    const candidates = this.#leastLoaded();
    const retiring = candidates.findLast(({ role }) => role !== undefined) ?? candidates.at(-1)!;
    this.#save({ instances: this.#with(retiring, { isDraining: true }) }, out);

    const [heir] = this.#active();
    if (heir === undefined) return retiring;
    // One instance stays general, or a contract that is nobody's role could wait forever.
    if (this.#active().every(({ role }) => role !== undefined)) {
      const general = { name: heir.name, partitions: heir.partitions };
      this.#save(
        { instances: this.#record.instances.map((one) => (one === heir ? general : one)) },
        out,
      );
    }
    if (this.#runsOn(retiring) > 0) {
      this.retiring(retiring.name);
      for (const partition of retiring.partitions) {
        this.#host.send(partition, 'retiring', retiring.name, out);
      }
    }
    return retiring;
  }

  #removeDrained(out: Effects): void {
    for (const drained of this.#record.instances.filter(
      (one) => one.isDraining === true && this.#runsOn(one) === 0,
    )) {
      this.#save({ instances: this.#record.instances.filter((one) => one !== drained) }, out);
      this.retired(drained.name);
      for (const partition of drained.partitions) {
        this.#host.send(partition, 'retired', drained.name, out);
      }
    }
  }

  #active(): InstanceRecord[] {
    return this.#record.instances.filter(({ isDraining }) => isDraining !== true);
  }

  #leastLoaded(): InstanceRecord[] {
    const active = this.#active();
    const least = Math.min(...active.map((one) => this.#runsOn(one)));
    return active.filter((one) => this.#runsOn(one) === least);
  }

  #runsOn({ name }: InstanceRecord): number {
    return this.#running.get(name) ?? 0;
  }

  #with(instance: InstanceRecord, change: Partial<InstanceRecord>): InstanceRecord[] {
    return this.#record.instances.map((one) => (one === instance ? { ...one, ...change } : one));
  }

  #save(change: Partial<PoolRecord>, out: Effects): void {
    this.#record = { ...this.#record, ...change };
    this.#isStored = true;
    this.#host.save(this.#record as unknown as Json, out);
  }
}
