/**
 * The worker side of a shard: it performs requests from other shards and from itself. A "duty" is one accepted request, stored
 * from its arrival until its outcome is sent. Only the requester decides which shard gets the work, and the duty carries the
 * requester's fencing token (`fence`).
 *
 * The user's handler runs as an at-most-once activity, so the host never repeats it. After a crash, this class decides whether to
 * run it again.
 *
 *   REQUEST ──▶ queued ──▶ running ──▶ OUTCOME
 *   crash ──▶ runs again, up to three runs in all
 *   this shard retires or is paused ──▶ HANDOFF, which returns the request to the requester
 */
import { fleet } from '../../../core/contracts/index.ts';
import type { Id } from '../../../core/kernel/index.ts';
import type { ActivityOutcome, StoredRecord } from '../../../core/ports/index.ts';
import { recordValue } from '../../../core/ports/tables.ts';
import { accessDenial, type AccessRules } from './access.ts';
import type { Turn } from './turn.ts';

const CRASHES_MAX = 3; // a request fails after this many host crashes during its handler, since it may be their cause
const DETAIL_CHARS_MAX = 4000;

export interface DutiesOptions {
  /** This shard's address. */
  readonly me: string;
  /** The capabilities that this shard offers, without those that it has delegated to another shard. */
  readonly capabilities: () => readonly string[];
  /** The maximum number of concurrent handlers. */
  readonly atOnce: number;
  /** The shard's mode (`active`, `standby` or `halted`), or null until the actor has been told. */
  readonly mode: () => fleet.Mode | null;
  readonly access: AccessRules | null;
  /**
   * If this shard is a helper that autoscaling added, the address of the shard that started it. Requests from that shard, and
   * this shard's own requests, bypass the access rules.
   */
  readonly origin: string | undefined;
  readonly nameOf: (address: string) => string;
}

/** Statistics of a shard's handlers since the shard was opened. */
export interface WorkTotals {
  /** Handler runs that returned a result. */
  readonly completed: number;
  /** Handler runs that threw or timed out. */
  readonly failed: number;
  /** The mean time in milliseconds from the arrival of a request to its result, or null before the first. */
  readonly averageLatencyMs: number | null;
}

const TABLE = fleet.DUTY_TABLE;
const URGENCY_ORDER: readonly fleet.Urgency[] = ['critical', 'high', 'medium', 'low'];
const DEFAULT_TIMEOUT_MS = 600_000; // the timeout of a request that specifies none

export class Duties {
  readonly #options: DutiesOptions;
  readonly #duties = new Map<string, fleet.Duty>();
  #isRetiring = false;
  #completed = 0;
  #failed = 0;
  #totalLatencyMs = 0;

  constructor(options: DutiesOptions) {
    this.#options = options;
  }

  load(records: readonly StoredRecord[]): void {
    for (const { key, value } of records) this.#duties.set(key, recordValue(TABLE, value));
  }

  /**
   * The requests that this shard has accepted. Its heartbeat lists them, which tells each requester that the work is still in
   * progress and renews its lease.
   */
  get holds(): fleet.ShardView['holds'] {
    return [...this.#duties].map(([id, { fence }]) => ({ id, fence }));
  }

  /** The number of queued and running requests by capability. */
  get busy(): Readonly<Record<string, number>> {
    const busy = new Map<string, number>();
    for (const { capability } of this.#duties.values()) busy.set(capability, (busy.get(capability) ?? 0) + 1);
    return Object.fromEntries(busy);
  }

  /** Queued and running requests relative to the concurrency limit, in thousandths. */
  get loadPermille(): number {
    return Math.round((1000 * this.#duties.size) / this.#options.atOnce);
  }

  get totals(): WorkTotals {
    const completed = this.#completed;
    return {
      completed,
      failed: this.#failed,
      averageLatencyMs: completed === 0 ? null : Math.round(this.#totalLatencyMs / completed),
    };
  }

  /** Returns this shard's bid for a request, which is its load in thousandths, or null if it cannot take the request. */
  offer(capability: string): number | null {
    return this.#options.mode() === 'active' && this.#refusalReason(capability) === null ? this.loadPermille : null;
  }

  /** Accepts and queues a request from the shard at `from`, or answers that it is refused. */
  request(data: fleet.Requested, from: string, turn: Turn): void {
    const {
      request_id: id,
      fence,
      need_type: capability = '',
      entity_id: entity = null,
      within_ms = DEFAULT_TIMEOUT_MS,
      work,
    } = data;
    const { urgency = 'medium' } = data;
    const existing = this.#duties.get(id);
    const denial = this.#checkAccess(data, existing?.capability ?? capability, from, turn);
    // `final` tells the requester not to try another shard.
    if (denial !== null) return this.#answer(id, { from, fence }, { status: 'refused', detail: denial, final: true }, turn);
    if (existing !== undefined) {
      // The requester gave up on this shard and then chose it again. The work in progress continues under the new fencing token.
      if (fence > existing.fence) this.#put(id, { ...existing, from, fence, until: turn.now + within_ms }, turn);
      return;
    }
    const refusal = this.#refusalReason(capability);
    if (refusal !== null) return this.#answer(id, { from, fence }, { status: 'refused', detail: refusal }, turn);
    const input = typeof work.input === 'string' ? work.input : JSON.stringify(work);
    const initialState = { at: turn.now, until: turn.now + within_ms, runs: 0, crashes: 0, running: false };
    this.#put(id, { from, fence, capability, urgency, entity, input, ...initialState, ...traceFields(data) }, turn);
    this.startNext(turn);
  }

  cancel(id: string, fence: number, from: string, turn: Turn): void {
    const duty = this.#duties.get(id);
    if (duty === undefined || duty.from !== from || duty.fence > fence || duty.cancelled === true) return;
    if (!duty.running) return this.#remove(id, turn);
    this.#put(id, { ...duty, cancelled: true }, turn);
    turn.out.cancel(activityKey(id));
  }

  /**
   * Handles the end of a handler's activity. Here `fence` is the activity's token (`Duty.runs`), not the requester's. The status
   * `unknown` means that the host crashed while the handler ran.
   */
  outcome(id: string, fence: number, outcome: ActivityOutcome, turn: Turn): void {
    const duty = this.#duties.get(id);
    if (duty === undefined || duty.runs !== fence) return;
    if (duty.cancelled === true) {
      this.#remove(id, turn);
    } else if (isInterruption(outcome)) {
      this.#handBack(id, duty, turn);
    } else if (outcome.status === 'unknown' && duty.crashes + 1 < CRASHES_MAX) {
      this.#put(id, { ...duty, running: false, crashes: duty.crashes + 1 }, turn);
    } else {
      this.#end(id, duty, toOutcomeFields(outcome), turn);
    }
    this.startNext(turn);
  }

  /**
   * Starts queued requests, most urgent first, while there are free slots. A shard that is retiring or paused (halted or on
   * standby) hands them back to their requesters instead.
   */
  startNext(turn: Turn): void {
    const mode = this.#options.mode();
    if (mode === null) return;
    if (this.#isRetiring || mode !== 'active') {
      for (const [id, duty] of this.#duties) if (!duty.running) this.#handBack(id, duty, turn);
      return;
    }
    let free = this.#options.atOnce;
    for (const { running } of this.#duties.values()) if (running) free -= 1;
    if (free <= 0) return;
    const waiting = [...this.#duties].filter(([, { running }]) => !running);
    for (const [id, duty] of waiting.toSorted(
      ([, a], [, b]) => URGENCY_ORDER.indexOf(a.urgency) - URGENCY_ORDER.indexOf(b.urgency),
    )) {
      if (free <= 0) return;
      free -= 1;
      const runs = duty.runs + 1;
      this.#put(id, { ...duty, runs, running: true }, turn);
      const { capability, input, entity, fence, until, from, correlation = null, caller = null } = duty;
      const payload: fleet.WorkCall = { capability, input, entity, fence, request: id, from, correlation, caller };
      turn.out.perform(activityKey(id), {
        name: fleet.WORK_ACTIVITY,
        kind: 'once',
        payload,
        fence: runs,
        attempt: 1,
        deadline: until,
      });
    }
  }

  /**
   * If this shard is overloaded, hands back queued requests for which other shards have capacity. It picks the newest, which
   * would wait longest, and at most `atOnce` of them.
   */
  shedLoad(hasCapacity: (capability: string) => boolean, turn: Turn): void {
    if (this.loadPermille <= 1000) return;
    const waiting = [...this.#duties].filter(([, { running, capability }]) => !running && hasCapacity(capability));
    for (const [id, duty] of waiting.slice(-this.#options.atOnce)) this.#handBack(id, duty, turn);
  }

  /** Stops accepting requests, and hands back those that have not started. */
  retire(turn: Turn): void {
    this.#isRetiring = true;
    this.startNext(turn);
  }

  /** Cancels and hands back all remaining requests. Called when the time for retiring has run out. */
  handBackAll(turn: Turn): void {
    for (const [id, duty] of this.#duties) {
      turn.out.cancel(activityKey(id));
      this.#handBack(id, duty, turn);
    }
  }

  get size(): number {
    return this.#duties.size;
  }

  /**
   * Returns why the request is denied, or null. A request may have been passed on, and then each earlier requester (`data.via`)
   * needs access too. If the capability has an access requirement, the decision goes to the ledger whether it allows or denies.
   */
  #checkAccess(data: fleet.Requested, capability: string, from: string, { out }: Turn): string | null {
    const { me, origin, access, nameOf } = this.#options;
    const required = access?.requirements.get(capability);
    const requesters = [...(data.via ?? []), from].filter((address) => address !== me && address !== origin);
    if (access === null || required === undefined || requesters.length === 0) return null;
    const [denial = null] = requesters.flatMap((address) => {
      const why = accessDenial(access, required, address);
      return why === null ? [] : [`access to ${capability} is denied: ${nameOf(address)} ${why}`];
    });
    const verdict = denial === null ? { verdict: 'allow' } : { verdict: 'deny', reason: denial };
    const body = { access: capability, need: data.request_id, requesters, required: { ...required }, ...verdict };
    out.audit({ kind: 'decision', body: { ...body, ...traceFields(data) } });
    return denial;
  }

  #refusalReason(capability: string): string | null {
    if (this.#isRetiring) return 'it is retiring and accepts no new work';
    if (!this.#options.capabilities().includes(capability)) return `it has no handler for ${capability || 'work without a type'}`;
    return this.#duties.size >= fleet.HELD_MAX ? `it already has ${fleet.HELD_MAX} requests` : null;
  }

  #handBack(id: string, { from, fence, capability }: fleet.Duty, turn: Turn): void {
    const data = {
      sender: shardActorAddress(this.#options.me),
      recipient: from,
      task_id: id,
      task: { need_type: capability },
      fence,
    };
    turn.out.send({ contract: fleet.HandoffIntent, data, audience: from, subject: id });
    this.#remove(id, turn);
  }

  #end(id: string, duty: fleet.Duty, result: OutcomeFields, turn: Turn): void {
    if (result.status === 'failed') this.#failed += 1;
    if (result.status === 'done') {
      this.#completed += 1;
      this.#totalLatencyMs += turn.now - (duty.at ?? turn.now);
    }
    this.#answer(id, duty, result, turn);
    this.#remove(id, turn);
  }

  #remove(id: string, { out }: Turn): void {
    out.put(TABLE, id, null);
    this.#duties.delete(id);
  }

  #answer(id: string, { from, fence }: Pick<fleet.Duty, 'from' | 'fence'>, result: OutcomeFields, { out }: Turn): void {
    const data = { sender: shardActorAddress(this.#options.me), request_id: id, fence, ...result };
    out.send({ contract: fleet.OutcomeEvent, data, audience: from, subject: id, correlation: id as Id });
  }

  #put(id: string, duty: fleet.Duty, { out }: Turn): void {
    this.#duties.set(id, duty);
    out.put(TABLE, id, duty);
  }
}

export function shardActorAddress(address: string): string {
  return `${address}/${fleet.FLEET_ACTOR}`;
}

type Trace = Pick<fleet.Asked, 'correlation' | 'caller'>;

/** Returns the tracing fields that are set, which link a request to its cause. */
export function traceFields({ correlation, caller }: Trace): Trace {
  return { ...(correlation === undefined ? {} : { correlation }), ...(caller === undefined ? {} : { caller }) };
}

/**
 * Whether the handler was stopped by a halt, or because the shard lost its role (the exclusive lease that made it active). That
 * is not a failure of the request.
 */
function isInterruption(outcome: ActivityOutcome): boolean {
  return outcome.status === 'cancelled' || (outcome.status === 'refused' && outcome.refusal.reason === 'halted');
}

type OutcomeFields = Pick<fleet.WorkOutcome, 'status' | 'result' | 'detail' | 'final'>;

/** Converts an activity's outcome to the answer for the requester. `final` tells the requester not to try another shard. */
function toOutcomeFields(outcome: ActivityOutcome): OutcomeFields {
  if (outcome.status === 'done') return { status: 'done', result: outcome.value as string };
  if (outcome.status === 'refused') {
    const { reason, detail } = outcome.refusal;
    return { status: 'refused', detail: `${reason}: ${detail}`.slice(0, DETAIL_CHARS_MAX) };
  }
  const detail =
    outcome.status === 'unknown' ? `its host crashed ${CRASHES_MAX} times while running the handler` : outcome.detail;
  const isFinal = outcome.status === 'failed' && !outcome.retryable;
  return { status: 'failed', detail: detail.slice(0, DETAIL_CHARS_MAX), ...(isFinal ? { final: true } : {}) };
}

function activityKey(id: string): string {
  return `${TABLE}/${id}`;
}
