/**
 * The requester side of a shard, which asks its peers to perform work. A "need" is one such request, and its `need_type` is the
 * required capability. In each "round", this class broadcasts a call for offers and then assigns the request to one shard at a
 * time, the "holder". Each assignment is a lease, which the holder's heartbeats renew. It has a new fencing token (`fence`), and
 * an outcome is accepted only with the latest token.
 *
 *   NEED ──▶ offers ──▶ REQUEST to the best shard under fence n ──▶ done
 *   rejected, failed or silent ──▶ the next best shard, under fence n + 1
 *   no shard left ──▶ backoff, then a new round of offers ──▶ failed, once the rounds or the time run out
 *
 * While this shard is halted, or every capable shard is paused (halted or on standby), a request is "parked": it uses up no
 * rounds, but its deadline still applies.
 *
 * Each request is stored with its fence and holder, as are the last thousand outcomes. Offers and the expiry times of leases are
 * not stored. After a restart every lease starts anew, so a restart never shortens a lease.
 */
import { fleet } from '../../../core/contracts/index.ts';
import { type Id, type Millis, sha256Hex } from '../../../core/kernel/index.ts';
import type { Draft, StoredRecord } from '../../../core/ports/index.ts';
import { recordValue } from '../../../core/ports/tables.ts';
import { acquireLease, NO_LEASE, renewLease, type LeaseRecord } from '../../../core/structures/lease.ts';
import { nextRetry } from '../../../core/structures/retry.ts';
import { traceFields } from './duties.ts';
import { canDo, hasHandler, rankBids, type Roster } from './roster.ts';
import type { FleetTiming, Turn } from './turn.ts';

const OPEN_MAX = 1024; // each open request may cost a message to every shard
const ENDED_MAX = 1000; // outcomes kept, so that a repeated idempotency key gets the same answer
const TRIED_MAX = 16; // failed attempts kept for the final error message
const DETAIL_CHARS_MAX = 500;
/** Begins the key of a fleet's call that has a work id. */
const STABLE_CALL_PREFIX = 'skein-work/skein-call/';
// The backoff between rounds. It gives a group that lost all capable shards about half a minute to recover.
const ROUNDS = { baseMs: 500, capMs: 15_000, triesMax: 8 } as const;
// A lease lasts this many times `leaseMs` until its first renewal, because the request may still be in transit.
const FIRST_LEASES = 3;
/** The message priority of a call for offers, by urgency. */
const PRIORITY_BY_URGENCY: Record<fleet.Urgency, 0 | 1 | 2> = { critical: 0, high: 0, medium: 1, low: 2 };

interface OpenNeed {
  record: fleet.NeedRecord;
  lease: LeaseRecord;
  /** This round's offers: each offering shard's load in thousandths, by address. Null while no round is in progress. */
  offers: Map<string, number> | null;
  /** The shards that were already tried in this round. */
  readonly spent: Set<string>;
  /** Shards that denied access. They are not asked again. */
  readonly denied: Set<string>;
}

export interface NeedsOptions {
  /** This shard's address. */
  readonly me: string;
  /** The broadcast address of all shards in the fleet. */
  readonly group: string;
  readonly timing: FleetTiming;
  /** The known shards, each with its last heartbeat (`view`) and its reputation. */
  readonly roster: Roster;
  /** This shard's own offer for a capability: its load in thousandths, or null if it makes none. */
  readonly ownOffer: (capability: string) => number | null;
  /** The shard's mode (`active`, `standby` or `halted`), or null until the actor has been told. */
  readonly mode: () => fleet.Mode | null;
}

export class Needs {
  readonly #options: NeedsOptions;
  readonly #open = new Map<string, OpenNeed>();
  readonly #parked = new Set<string>();
  /** The ended requests that were cancelled. A shard that still reports holding one gets the cancellation again. */
  readonly #cancelled = new Set<string>();
  /** The ids of the ended requests, oldest first. */
  #endedIds: string[] = [];

  constructor(options: NeedsOptions) {
    this.#options = options;
  }

  load(records: readonly StoredRecord[], { now, out }: Pick<Turn, 'now' | 'out'>): void {
    const ended: { readonly key: string; readonly at: Millis }[] = [];
    for (const { key, value } of records) {
      const record = recordValue(fleet.NEED_TABLE, value);
      if (record.end?.status === 'failed' && record.end.code === 'cancelled') this.#cancelled.add(key);
      if (record.end !== null) {
        ended.push({ key, at: record.at });
      } else {
        const { fence, holder } = record;
        const lease = { holder, token: fence, expiresAt: holder === null ? 0 : now + this.#firstLeaseMs };
        this.#open.set(key, { record, lease, offers: null, spent: new Set(), denied: new Set() });
        out.timer(timerKey(key), holder === null ? now : lease.expiresAt);
      }
    }
    this.#endedIds = ended.toSorted((a, b) => a.at - b.at || (a.key < b.key ? -1 : 1)).map(({ key }) => key);
  }

  get size(): number {
    return this.#open.size;
  }

  /** Opens a new request and returns its id, or refuses it if too many are open. */
  ask(
    request: fleet.Asked,
    key: string,
    turn: Turn,
  ): { readonly id: Id } | { readonly refused: string; readonly code: 'overloaded' } {
    if (this.#open.size >= OPEN_MAX) {
      return {
        refused: `${OPEN_MAX} requests are already open at ${this.#options.me}: retry when some have finished`,
        code: 'overloaded',
      };
    }
    const id = this.#stableId(key) ?? turn.ctx.nextId();
    const { now } = turn;
    this.#begin(
      id,
      { asked: request, at: now, until: now + request.within_ms, rounds: 0, fence: 0, holder: null, tried: [], end: null },
      turn,
    );
    return { id };
  }

  /** A request's id is the idempotency key of its handler, so a call that a restore repeats must get the same one. */
  #stableId(key: string): Id | undefined {
    if (!key.startsWith(STABLE_CALL_PREFIX)) return undefined;
    const id = sha256Hex(key).slice(0, 32) as Id;
    return this.#open.has(id) || this.#endedIds.includes(id) ? undefined : id;
  }

  /**
   * Takes over an open request of the retiring shard `from`. That shard is added to `via`, the list of earlier requesters, which
   * must all pass the worker's access check. The request's fencing tokens continue above the last one that the retiring shard
   * issued.
   */
  adopt({ task_id: id, task, fence }: fleet.Handed, from: string, turn: Turn): void {
    if (!fleet.AskIntent.check(task) || this.#open.has(id)) return;
    // The request may be returning: this shard may have handed it over when it retired earlier, and recorded it as ended.
    this.#endedIds = this.#endedIds.filter((each) => each !== id);
    const tried = [{ shard: this.#options.roster.shardName(from), why: 'retired and handed over its open requests' }];
    const { now } = turn;
    const request = { ...task, via: [...new Set([...(task.via ?? []), from])] };
    this.#begin(
      id,
      { asked: request, at: now, until: now + task.within_ms, rounds: 0, fence, holder: null, tried, end: null },
      turn,
    );
  }

  /** Cancels a request on the program's behalf, and notifies the shard that holds it. */
  cancel(id: string, turn: Turn): void {
    const open = this.#open.get(id);
    if (open === undefined) return;
    const { holder, fence } = open.record;
    this.#cancelled.add(id);
    this.#end(id, open, { status: 'failed', code: 'cancelled', detail: 'the request was cancelled' }, turn);
    // `revokes` also removes the assignment from the outbox, if it is still undelivered.
    if (holder !== null) turn.out.send({ ...cancellation(id, fence, holder), revokes: `${id}/${fence}` });
  }

  /** Re-evaluates the parked requests. Call it when this shard's mode or the set of available shards changes. */
  wake(turn: Turn): void {
    for (const id of this.#parked) turn.out.timer(timerKey(id), turn.now);
  }

  /**
   * Records an offer. A late offer is still accepted while the request is unassigned, because on a slow network all offers are
   * late.
   */
  offer(id: string, from: string, load: number, turn: Turn): void {
    const open = this.#open.get(id);
    if (open === undefined || open.record.holder !== null || open.spent.has(from)) {
      return turn.out.measure('skein_fleet_late_offers_total', 1);
    }
    const isLate = open.offers === null;
    open.offers ??= new Map();
    open.offers.set(from, load);
    if (isLate) this.#choose(id, open, turn);
    else this.#chooseEarly(id, open, turn);
  }

  /** Renews the leases of the requests that a shard's heartbeat lists. */
  renew(from: string, holds: fleet.ShardView['holds'], { now, out }: Turn): void {
    for (const { id, fence } of holds) {
      const open = this.#open.get(id);
      if (this.#cancelled.has(id)) out.send(cancellation(id, fence, from));
      if (open === undefined) continue;
      const renewed = renewLease(open.lease, from, fence, now, this.#options.timing.leaseMs);
      if (!renewed.ok) continue;
      open.lease = renewed.record;
      out.timer(timerKey(id), Math.min(renewed.record.expiresAt, open.record.until));
    }
  }

  /** Reassigns the requests held by shards that have sent no heartbeat for a lease period. */
  lost(gone: ReadonlySet<string>, turn: Turn): void {
    for (const [id, open] of this.#open) {
      if (open.record.holder !== null && gone.has(open.record.holder)) {
        this.#reassign(id, open, `sent no heartbeat for ${this.#options.timing.leaseMs} ms`, turn);
      }
    }
  }

  /**
   * Handles a request's timer. For an assigned request, it checks the deadline and the lease. Otherwise either the backoff or the
   * wait for offers is over.
   */
  timer(id: string, turn: Turn): void {
    const open = this.#open.get(id);
    if (open === undefined) return;
    const { record, lease, offers } = open;
    if (record.holder !== null) {
      if (turn.now >= record.until) return this.#reassign(id, open, 'did not finish in time', turn);
      if (turn.now < lease.expiresAt) return turn.out.timer(timerKey(id), lease.expiresAt);
      return this.#reassign(id, open, 'did not acknowledge the request', turn);
    }
    if (offers === null) this.#callForOffers(id, open, turn);
    else this.#choose(id, open, turn);
  }

  /**
   * Handles a worker's answer:
   * - `done` ends the request.
   * - A `final` failure ends it too, because the handler has rejected the request.
   * - A `final` refusal means that the worker denied access, so that shard is not asked again. The next one is tried.
   * - After any other refusal or failure, the next shard is tried.
   */
  outcome({ request_id, fence, status, result = 'null', detail = '', final }: fleet.WorkOutcome, from: string, turn: Turn): void {
    const open = this.#open.get(request_id);
    if (open === undefined || open.record.fence !== fence || open.lease.holder !== from) {
      return turn.out.measure('skein_fleet_stale_outcomes_total', 1);
    }
    if (final === true && status === 'failed') return this.#end(request_id, open, { status, code: 'rejected', detail }, turn);
    if (final === true) open.denied.add(from);
    if (status !== 'refused') this.#options.roster.recordOutcome(`${request_id}/${fence}`, from, status === 'done', turn.now);
    if (status === 'done') this.#end(request_id, open, { status, by: from, result }, turn);
    else if (open.record.holder !== null) this.#reassign(request_id, open, `${status}: ${detail}`, turn);
  }

  /**
   * Handles a request that its holder returned because it is retiring, paused or overloaded. That is no failure, so the count of
   * rounds is reset. Returns false if the request is not open here.
   */
  returned(id: string, fence: number, from: string, turn: Turn): boolean {
    const open = this.#open.get(id);
    if (open === undefined) return false;
    if (open.record.holder !== from || open.record.fence !== fence) return true;
    this.#put(id, open, { holder: null, rounds: 0 }, turn);
    this.#callForOffers(id, open, turn, from);
    return true;
  }

  /** Hands all open requests to another shard, which becomes their requester. */
  handOver(to: string, sender: string, turn: Turn): void {
    // A shard whose heartbeat lacks `quiet_ms` runs Skein's first release, and would drop a request with fields that it does not
    // know.
    const isFirstRelease = this.#options.roster.get(to)?.view.quiet_ms === undefined;
    for (const [id, { record }] of this.#open) {
      const { correlation: _correlation, caller: _caller, via: _via, ...legacyRequest } = record.asked;
      const task = { ...(isFirstRelease ? legacyRequest : record.asked), within_ms: Math.max(1, record.until - turn.now) };
      const data = { sender, recipient: to, task_id: id, task, fence: record.fence };
      turn.out.send({ contract: fleet.HandoffIntent, data, audience: to, subject: id });
      const end = {
        status: 'failed',
        detail: `this shard retired: ${this.#options.roster.shardName(to)} took over the request`,
      } as const;
      turn.out.put(fleet.NEED_TABLE, id, { ...record, holder: null, end });
      turn.out.timer(timerKey(id), null);
      this.#endedIds.push(id);
    }
    this.#open.clear();
    this.#parked.clear();
  }

  get #firstLeaseMs(): Millis {
    return FIRST_LEASES * this.#options.timing.leaseMs;
  }

  #begin(id: string, record: fleet.NeedRecord, turn: Turn): void {
    const open: OpenNeed = {
      record,
      lease: { ...NO_LEASE, token: record.fence },
      offers: null,
      spent: new Set(),
      denied: new Set(),
    };
    this.#open.set(id, open);
    this.#put(id, open, {}, turn);
    this.#callForOffers(id, open, turn);
  }

  /** Chooses without waiting for the timer if every capable shard has made an offer. */
  #chooseEarly(id: string, open: OpenNeed, turn: Turn): void {
    const capable = this.#options.roster.all().filter(({ view }) => canDo(view, open.record.asked.need_type));
    if (capable.length > 0 && capable.every(({ address }) => open.offers!.has(address))) this.#choose(id, open, turn);
  }

  /**
   * Starts a round: broadcasts the call for offers and adds this shard's own offer. The shard `except` is not chosen in this
   * round.
   */
  #callForOffers(id: string, open: OpenNeed, turn: Turn, except: string | null = null): void {
    const { group, timing, me, ownOffer, roster } = this.#options;
    const { now, out } = turn;
    const { asked: request } = open.record;
    if (this.#isStopped || this.#areAllCandidatesPaused(open)) return this.#park(id, open, turn);
    this.#parked.delete(id);
    for (const { address, view } of roster.all()) if (canDo(view, request.need_type)) roster.expect(address, now);
    open.offers = new Map();
    open.spent.clear();
    if (except !== null) open.spent.add(except);
    const need = { need_id: id, need_type: request.need_type, urgency: request.urgency };
    out.send({
      contract: fleet.NeedIntent,
      data: { sender: `${me}/${fleet.FLEET_ACTOR}`, ...need, answer_within_ms: timing.offerMs },
      audience: group,
      subject: id,
      ttl: timing.leaseMs,
      priority: PRIORITY_BY_URGENCY[request.urgency],
    });
    out.timer(timerKey(id), now + timing.offerMs);
    const own = ownOffer(request.need_type);
    if (own !== null) open.offers.set(me, own);
    this.#chooseEarly(id, open, turn);
  }

  /** Whether this shard may not assign work, because it is halted or its mode is not set yet. */
  get #isStopped(): boolean {
    const mode = this.#options.mode();
    return mode === null || mode === 'halted';
  }

  /** Returns the shards that could take the request, now or after a pause. */
  #candidates({ record, denied }: OpenNeed): readonly fleet.ShardView[] {
    const all = this.#options.roster.all();
    return all.flatMap(({ address, view }) => (hasHandler(view, record.asked.need_type) && !denied.has(address) ? [view] : []));
  }

  #areAllCandidatesPaused(open: OpenNeed): boolean {
    const candidates = this.#candidates(open);
    return candidates.length > 0 && candidates.every(({ paused }) => paused !== undefined);
  }

  /** Parks a request until `wake` is called or its deadline comes. Fails it if the deadline has already passed. */
  #park(id: string, open: OpenNeed, turn: Turn): void {
    const { me, mode, roster } = this.#options;
    const { until, asked: request } = open.record;
    open.offers = null;
    this.#parked.add(id);
    if (mode() === null) return;
    if (turn.now < until) return turn.out.timer(timerKey(id), until);
    const halted = this.#candidates(open).flatMap(({ name, paused }) => (paused === 'halted' ? [name] : []));
    const haltedNames = this.#isStopped ? roster.shardName(me) : halted.join(', ');
    const deadlineText = `the deadline of ${request.need_type} passed while`;
    const end =
      haltedNames === ''
        ? ({ code: 'timeout', detail: `${deadlineText} only standbys had a handler for it` } as const)
        : ({
            code: 'halted',
            detail: `${deadlineText} a halt covered ${haltedNames}: repeat the request after skein resume`,
          } as const);
    this.#end(id, open, { status: 'failed', ...end }, turn);
  }

  /**
   * Assigns the request to the best remaining offer. If there is none, it parks the request, schedules the next round, or fails
   * the request.
   */
  #choose(id: string, open: OpenNeed, turn: Turn): void {
    if (this.#isStopped) return this.#park(id, open, turn);
    const best = turn.now < open.record.until ? this.#bestOffer(id, open, turn.now) : null;
    if (best !== null) return this.#assign(id, open, best, turn);
    if (this.#areAllCandidatesPaused(open)) return this.#park(id, open, turn);
    this.#parked.delete(id);
    const { record } = open;
    const rounds = record.rounds + 1;
    const retry = nextRetry(
      ROUNDS,
      { failures: rounds, now: turn.now, deadline: record.until, retryAfterMs: null },
      turn.ctx.random,
    );
    // Fail as `denied` if every known capable shard has denied access. Wait for a second round first, because a shard that has
    // just opened may not know all its peers yet.
    if ((rounds > 1 || !retry.ok) && open.denied.size > 0 && this.#candidates(open).length === 0) {
      return this.#end(id, open, { status: 'failed', code: 'denied', detail: formatAttempts(record) }, turn);
    }
    if (!retry.ok) {
      const code = retry.reason === 'deadline' ? 'timeout' : 'failed';
      return this.#end(id, open, { status: 'failed', code, detail: this.#describeFailure(record) }, turn);
    }
    open.offers = null;
    this.#put(id, open, { rounds, holder: null }, turn);
    turn.out.timer(timerKey(id), retry.at);
  }

  /**
   * Returns the address of the shard with the best offer. Shards are ranked by how well their labels match the request's `scope`,
   * then by low cost, then by a deterministic tie-break that differs per request. The cost is the shard's load plus its lack of
   * reputation, both in thousandths.
   */
  #bestOffer(id: string, { offers, spent, denied, record }: OpenNeed, now: Millis): string | null {
    const { roster } = this.#options;
    const { need_type, scope = {} } = record.asked;
    const offering = [...offers!.keys()].filter(
      (address) => !spent.has(address) && !denied.has(address) && roster.get(address) !== undefined,
    );
    // `unknown` is the score of a shard without a history.
    const { of: scores, unknown } = roster.scores(now);
    const bids = offering.flatMap((address) => {
      const { view } = roster.get(address)!;
      const cost = offers!.get(address)! + 1000 - (scores.get(address) ?? unknown);
      return view.capabilities.includes(need_type) ? [{ address, scope: view.scope, cost }] : [];
    });
    return rankBids(id, bids, scope)[0]?.address ?? null;
  }

  #assign(id: string, open: OpenNeed, to: string, turn: Turn): void {
    const { me } = this.#options;
    const { record } = open;
    const acquired = acquireLease({ ...open.lease, holder: null }, to, turn.now, this.#firstLeaseMs);
    if (!acquired.ok) return;
    open.lease = acquired.record;
    open.spent.add(to);
    this.#parked.delete(id);
    this.#options.roster.expect(to, turn.now);
    const fence = acquired.record.token;
    const { need_type, entity_id, input, urgency, via } = record.asked;
    turn.out.send({
      contract: fleet.RequestIntent,
      data: {
        sender: `${me}/${fleet.FLEET_ACTOR}`,
        recipient: to,
        request_id: id,
        need_type,
        urgency,
        ...(entity_id === undefined ? {} : { entity_id }),
        within_ms: Math.max(1, record.until - turn.now),
        work: { input },
        fence,
        ...traceFields(record.asked),
        ...(via === undefined ? {} : { via }),
      },
      audience: to,
      subject: id,
      correlation: id as Id,
      idempotencyKey: `${id}/${fence}`,
      // Revoke the message of the previous assignment if it is still undelivered. Otherwise it would stay in the outbox for a
      // dead shard, or reach that shard when it returns.
      ...(record.fence === 0 ? {} : { revokes: `${id}/${record.fence}` }),
    });
    this.#put(id, open, { fence, holder: to }, turn);
    turn.out.timer(timerKey(id), Math.min(acquired.record.expiresAt, record.until));
  }

  #reassign(id: string, open: OpenNeed, why: string, turn: Turn): void {
    const { record } = open;
    const shard = this.#options.roster.shardName(record.holder!);
    const tried = [...record.tried, { shard, why: why.slice(0, DETAIL_CHARS_MAX) }].slice(-TRIED_MAX);
    this.#put(id, open, { holder: null, tried }, turn);
    turn.out.measure('skein_fleet_retaken_works_total', 1);
    // Offers are not stored, so a new call is needed after a restart.
    if (turn.now < record.until && open.offers === null) this.#callForOffers(id, open, turn);
    else this.#choose(id, open, turn);
  }

  #end(id: string, open: OpenNeed, end: fleet.NeedEnd, turn: Turn): void {
    // Store the ended request without its input, because input and result together could exceed the size limit of a record.
    this.#put(id, open, { end, holder: null, asked: { ...open.record.asked, input: '' } }, turn);
    this.#open.delete(id);
    this.#parked.delete(id);
    turn.out.timer(timerKey(id), null);
    turn.out.measure('skein_fleet_ended_works_total', 1);
    const { asked: request, fence } = open.record;
    const outcomeFields = end.status === 'done' ? { by: end.by } : { code: end.code ?? 'failed' };
    const body = { need: id, type: request.need_type, status: end.status, fence, ...outcomeFields, ...traceFields(request) };
    turn.out.audit({ kind: 'decision', body });
    this.#endedIds.push(id);
    for (const oldest of this.#endedIds.splice(0, this.#endedIds.length - ENDED_MAX)) {
      this.#cancelled.delete(oldest);
      turn.out.put(fleet.NEED_TABLE, oldest, null);
    }
  }

  #describeFailure(record: fleet.NeedRecord): string {
    const { asked: request, rounds } = record;
    const all = this.#options.roster.all();
    const capable = all.filter(({ view }) => canDo(view, request.need_type)).map(({ view }) => view.name);
    const handlers = `shards with a handler: ${capable.join(', ') || 'none'} (${all.length} running)`;
    const why = formatAttempts(record);
    const next =
      capable.length === 0
        ? `open a shard with a handler for ${request.need_type}`
        : 'retry, or open another shard with this capability';
    return `no shard completed ${request.need_type} by round ${rounds + 1}; ${handlers}${why === '' ? '' : `; ${why}`}; ${next}`;
  }

  #put(id: string, open: OpenNeed, change: Partial<fleet.NeedRecord>, { out }: Turn): void {
    open.record = { ...open.record, ...change };
    out.put(fleet.NEED_TABLE, id, open.record);
  }
}

function formatAttempts({ tried }: fleet.NeedRecord): string {
  return tried.map(({ shard, why }) => `${shard} ${why}`).join('; ');
}

function cancellation(id: string, fence: number, holder: string): Draft<fleet.Cancelled> {
  return { contract: fleet.CancelIntent, data: { request_id: id, fence }, audience: holder, subject: id, priority: 0 };
}

function timerKey(id: string): string {
  return `need/${id}`;
}
