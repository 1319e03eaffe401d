/**
 * The actor of one shard, which offers capabilities to its peers and requests work from them. In this folder, a "fleet" is such a
 * group of shards. There is no central node; every shard runs this same actor. It owns the shard's lifecycle and heartbeats, and
 * routes other input to its parts:
 *
 *   `Needs`        the requests that this shard makes
 *   `Duties`       the requests that it performs
 *   `Roster`       the known peers, each with its last heartbeat (`view`)
 *   `Entities`     the replicated shared state, whose updates are called "deltas"
 *   `Autoscaler`   starts and retires extra shards ("helpers"), while this shard is the elected leader
 *
 * The shard's status is its place in the lifecycle:
 *
 *   starting ──first heartbeat──▶ active ⇄ overloaded ──retire──▶ retiring ──all work handed back──▶ ended
 *
 * Its mode is separate, and arrives as a message from the process that opened the shard. The mode is active, halted, or standby
 * while another shard holds its `role`. After the actor has loaded its records, it sends nothing until the mode is set.
 *
 * The `beat` timer drives all periodic work. It fires every `beatMs` (the "full rate"), and less often while the shard is idle.
 */
import { fleet } from '../../../core/contracts/index.ts';
import type { Millis } from '../../../core/kernel/index.ts';
import type { Context, Draft, Actor, ActorInput, AuditEntry, LocalInput, StoredRecord } from '../../../core/ports/index.ts';
import type { Contract, Envelope } from '../../../core/protocol/index.ts';
import { Fence } from '../../../core/structures/lease.ts';
import type { AccessRules } from './access.ts';
import { Duties, shardActorAddress, type WorkTotals } from './duties.ts';
import { Entities } from './entities.ts';
import { HeartbeatPace } from './heartbeat-pace.ts';
import { GROWTH, type GrowthRules, Autoscaler } from './autoscaler.ts';
import { Needs } from './needs.ts';
import { requestChecksum } from './request-checksum.ts';
import { canDo, Roster } from './roster.ts';
import { FLEET_TIMING, type FleetTiming, type Turn } from './turn.ts';
import type { ShardEffects } from './tables.ts';

// How many of the latest deltas per peer are remembered in `#sentDeltas`; older undelivered ones become dead letters.
const TRACKED_DELTAS_MAX = 32;
const OVERLOADED_ABOVE = 1000; // load in thousandths; above it, requests queue
const SPARE_BELOW = 500; // a peer at or below this load has spare capacity; low enough to take work from several shards at once
/** The timeout for starting a helper. */
const START_MS = 60_000;

/** Message types that are accepted only from the shard's own program or an operator, never from a peer. */
const LOCAL_ONLY_TYPES: ReadonlySet<string> = new Set(
  [fleet.AskIntent, fleet.ShareIntent, fleet.RetireIntent, fleet.LeadIntent, fleet.ModeIntent].map(({ type }) => type),
);

export interface FleetActorOptions {
  /** This shard's address: `host:<realm>/<host>`. */
  readonly me: string;
  readonly name: string;
  readonly kind: fleet.ShardKind;
  readonly scope: fleet.Scope;
  readonly capabilities: readonly string[];
  /** The broadcast address of all shards in the fleet. */
  readonly group: string;
  /** The maximum number of concurrent handlers. */
  readonly atOnce?: number;
  readonly timing?: Partial<FleetTiming>;
  /** If this is an autoscaling helper, the address of the shard that it helps. */
  readonly origin?: string;
  /** The autoscaling thresholds. */
  readonly growth?: Partial<GrowthRules>;
  /** Of the shards with the same role, only one is active at a time. */
  readonly role?: string;
  readonly access?: AccessRules;
}

/** Part of an end user's erasure: it replaces the record of the ended request `key`, or appends an entry to the ledger. */
export interface Redaction {
  readonly key: string;
  readonly record?: fleet.NeedRecord;
  readonly entry?: AuditEntry;
}

/** The result of `Shard.status`. */
export interface FleetView extends WorkTotals {
  /** The state of this shard. */
  readonly status: fleet.ShardStatus;
  /** Why this shard takes no work, or null. */
  readonly paused: fleet.Pause | null;
  /** The last heartbeat of every known shard, including this one. */
  readonly shards: readonly fleet.ShardView[];
  /** The number of this shard's own requests that have no outcome yet. */
  readonly open: number;
  /** The number of requests that run or wait on this shard. */
  readonly activeTasks: number;
  /** `activeTasks` divided by `concurrency`. Above 1, requests wait. */
  readonly load: number;
}

export class FleetActor implements Actor<ActorInput, unknown, FleetView> {
  readonly name: typeof fleet.FLEET_ACTOR = fleet.FLEET_ACTOR;
  readonly recordVersion = 1;
  readonly contracts: readonly Contract[] = [
    fleet.ShardState,
    fleet.NeedIntent,
    fleet.OfferEvent,
    fleet.RequestIntent,
    fleet.OutcomeEvent,
    fleet.HandoffIntent,
    fleet.AskIntent,
    fleet.StateDelta,
    fleet.ShareIntent,
    fleet.RetireIntent,
    fleet.SteerIntent,
    fleet.LeadIntent,
    fleet.ModeIntent,
    fleet.CancelIntent,
  ];
  readonly #options: FleetActorOptions;
  readonly #timing: FleetTiming;
  readonly #roster: Roster;
  readonly #needs: Needs;
  readonly #duties: Duties;
  readonly #entities: Entities;
  readonly #autoscaler: Autoscaler;
  /** For each peer whose deltas are missing here, when that was noticed or last reported to the peer. See `#checkStateDigest`. */
  readonly #staleSince = new Map<string, Millis>();
  /**
   * For each peer, the idempotency keys of the last deltas sent to it. If the peer disappears, these messages are revoked
   * (removed from the outbox). They are no longer needed, because a peer that returns asks for what it has missed.
   */
  readonly #sentDeltas = new Map<string, readonly string[]>();
  /** Remembers the highest fencing token of an autoscaling leader, so that orders from a former leader are rejected. */
  readonly #leaderFence = new Fence();
  /** The names of the helper shards that this one is starting. */
  readonly #startingHelpers = new Set<string>();
  readonly #pace: HeartbeatPace;
  #mode: fleet.Mode | null = null;
  /** True while the `beat` timer runs at the slower idle rate. */
  #isIdleRate = false;
  /** When the actor was loaded. Heartbeats carry it, so that peers notice a restart. */
  #loadedAt: Millis = 0;
  /** The deadline for running handlers to finish, or null unless the shard is retiring. */
  #retiresAt: Millis | null = null;
  #ended = false;

  constructor(options: FleetActorOptions) {
    const { me, group, atOnce = 4 } = options;
    this.#options = options;
    this.#timing = { ...FLEET_TIMING, ...options.timing };
    this.#roster = new Roster(me, this.#timing.leaseMs);
    this.#entities = new Entities(me);
    this.#autoscaler = new Autoscaler(me, this.#roster, { ...GROWTH, ...options.growth });
    this.#pace = new HeartbeatPace(this.#timing.beatMs);
    const mode = (): fleet.Mode | null => this.#mode;
    const shardName = (address: string): string => this.#roster.shardName(address);
    const access = options.access ?? null;
    this.#duties = new Duties({
      me,
      origin: options.origin,
      capabilities: () => this.#capabilities(),
      atOnce,
      mode,
      access,
      nameOf: shardName,
    });
    const ownOffer = (capability: string): number | null => this.#duties.offer(capability);
    this.#needs = new Needs({ me, group, timing: this.#timing, roster: this.#roster, ownOffer, mode });
  }

  load(records: Iterable<StoredRecord>, now: Millis, out: ShardEffects): void {
    const all = [...records];
    this.#loadedAt = now;
    this.#duties.load(all.filter(({ table }) => table === fleet.DUTY_TABLE));
    this.#entities.load(all.filter(({ table }) => table === fleet.ENTITY_TABLE));
    this.#needs.load(
      all.filter(({ table }) => table === fleet.NEED_TABLE),
      { now, out },
    );
    // Clears the mark that the shard had retired, since it was reopened.
    for (const { table, key } of all) if (table === fleet.ENDED_TABLE) out.put(table, key, null);
    out.put(fleet.SHARD_TABLE, 'self', this.#description(this.#options.capabilities));
  }

  handle(input: ActorInput | LocalInput, ctx: Context, out: ShardEffects): void {
    if (input.kind === 'local') return redact(input.requests, out);
    const turn: Turn = { now: ctx.now, ctx, out };
    if (input.kind === 'message') this.#onMessage(input.envelope, turn);
    else this.#timerOrOutcome(input, turn);
    // Leave the idle rate, because this input may have created work for the next beat. The beat itself does not count, nor does a
    // heartbeat after which everything is still idle.
    const isHeartbeat = input.kind === 'message' && input.envelope.type === fleet.ShardState.type;
    const isBeat = input.kind === 'timer' && input.key === 'beat';
    if (!this.#isIdleRate || isBeat || (isHeartbeat && !this.#needsFullRate)) return;
    this.#isIdleRate = false;
    out.timer('beat', Math.min(ctx.now + this.#timing.beatMs, this.#pace.nextAt));
  }

  query(): FleetView {
    const shards = this.#roster.all().map(({ view }) => view);
    const work = { activeTasks: this.#duties.size, load: this.#duties.loadPermille / 1000, ...this.#duties.totals };
    return { status: this.#status, paused: this.#pause, shards, open: this.#needs.size, ...work };
  }

  #timerOrOutcome(input: Exclude<ActorInput, { kind: 'message' }>, turn: Turn): void {
    const [part = '', id = ''] = input.key.split('/');
    if (input.kind === 'activity' && part === 'start') this.#startingHelpers.delete(id);
    else if (input.kind === 'activity') this.#duties.outcome(id, input.fence, input.outcome, turn);
    else if (part === 'need') this.#needs.timer(id, turn);
    else this.#beat(turn);
    this.#endWhenDone(turn);
  }

  get #pause(): fleet.Pause | null {
    return this.#mode === 'active' ? null : this.#mode;
  }

  /**
   * Whether the `beat` timer must fire every `beatMs`. That is so if:
   * - a peer's deltas are missing here,
   * - a reply from a peer is awaited,
   * - an autoscaling decision is pending, or
   * - some shard sends heartbeats at the full rate. A heartbeat's `quiet_ms` is the extra delay until its sender's next one.
   */
  get #needsFullRate(): boolean {
    if (this.#staleSince.size > 0 || this.#roster.expected.length > 0 || this.#autoscaler.isPending) return true;
    return this.#roster.some(({ quiet_ms = 0 }) => quiet_ms === 0);
  }

  get #status(): fleet.ShardStatus {
    if (this.#ended) return 'ended';
    if (this.#retiresAt !== null) return 'retiring';
    if (this.#roster.get(this.#options.me) === undefined) return 'starting';
    return this.#duties.loadPermille > OVERLOADED_ABOVE ? 'overloaded' : 'active';
  }

  /**
   * Returns the capabilities to offer. A `replica` helper that was started for only some of this shard's capabilities is a
   * specialist. While it is active, this shard leaves those capabilities to it.
   */
  #capabilities(): readonly string[] {
    const { me, capabilities } = this.#options;
    const helpers = this.#roster
      .all()
      .filter(({ view }) => view.origin === me && view.kind === 'replica' && view.status === 'active');
    const delegated = new Set(
      helpers.flatMap(({ view }) => (view.capabilities.length < capabilities.length ? view.capabilities : [])),
    );
    return capabilities.filter((each) => !delegated.has(each));
  }

  /** Dispatches a message by type. A `source` that starts with `host:` is a shard, and any other is an operator. */
  #onMessage({ id, type, data, source, idempotencyKey }: Envelope, turn: Turn): void {
    const from = source.endsWith(`/${fleet.FLEET_ACTOR}`) ? source.slice(0, -fleet.FLEET_ACTOR.length - 1) : source;
    const isFromSelf = from === this.#options.me;
    if (!isFromSelf && LOCAL_ONLY_TYPES.has(type) && source.startsWith('host:')) {
      return turn.out.measure('skein_fleet_foreign_orders_total', 1);
    }
    this.#roster.confirm(from);
    switch (type) {
      case fleet.ShardState.type:
        return isFromSelf ? undefined : this.#onHeartbeat(from, data as fleet.ShardView, turn);
      case fleet.NeedIntent.type:
        this.#autoscaler.observeNeed(data as fleet.Needed, turn.now);
        return isFromSelf ? undefined : this.#offer(from, data as fleet.Needed, turn);
      case fleet.OfferEvent.type: {
        const { need_id, load_factor } = data as fleet.Offered;
        if (this.#roster.get(from) === undefined) this.#sendHeartbeatTo(from, { ping: true }, turn);
        return need_id === undefined ? undefined : this.#needs.offer(need_id, from, parsePermille(load_factor), turn);
      }
      case fleet.RequestIntent.type:
        return this.#duties.request(data as fleet.Requested, from, turn);
      case fleet.OutcomeEvent.type:
        this.#needs.outcome(data as fleet.WorkOutcome, from, turn);
        return this.#endWhenDone(turn);
      case fleet.HandoffIntent.type: {
        const handoff = data as fleet.Handed;
        // A handoff has two meanings. If the request is this shard's own, its worker is returning it. Otherwise a retiring shard
        // is passing on a request that it made, and this shard becomes the requester.
        if (!this.#needs.returned(handoff.task_id, handoff.fence, from, turn)) this.#needs.adopt(handoff, from, turn);
        return;
      }
      case fleet.StateDelta.type:
        if (!this.#entities.apply([data as fleet.Delta], from, turn)) turn.out.measure('skein_fleet_unkept_deltas_total', 1);
        return;
      case fleet.ShareIntent.type:
        return this.#share(data as fleet.Shared, turn);
      // An order from the autoscaling leader.
      case fleet.SteerIntent.type:
        return this.#onLeaderOrder(data as fleet.Steered, turn);
      // This shard has gained or lost the leader lease.
      case fleet.LeadIntent.type:
        return this.#autoscaler.lead(data as fleet.Led);
      case fleet.ModeIntent.type:
        return this.#setMode((data as fleet.ModeSet).mode, turn);
      case fleet.CancelIntent.type: {
        const { request_id, fence } = data as fleet.Cancelled;
        // With a fencing token, a requester cancels work on this shard. Without one, the program or an operator cancels one of
        // this shard's own requests.
        if (fence !== undefined) return this.#duties.cancel(request_id, fence, from, turn);
        return isFromSelf || !source.startsWith('host:') ? this.#needs.cancel(request_id, turn) : undefined;
      }
      // The program makes a new request.
      case fleet.AskIntent.type: {
        const answer =
          this.#retiresAt === null
            ? this.#needs.ask(data as fleet.Asked, idempotencyKey, turn)
            : { refused: `${this.#options.name} is retiring`, code: 'closed' };
        return turn.out.answer({ ...answer, message: id, checksum: requestChecksum(data as fleet.Asked) });
      }
      default:
        return this.#retire((data as { readonly reason: string }).reason, turn);
    }
  }

  #setMode(mode: fleet.Mode, turn: Turn): void {
    if (mode === this.#mode) return;
    const { role } = this.#options;
    // Record mode changes in the ledger, except for the ordinary start of a shard without a role.
    if (this.#mode !== null || mode !== 'active' || role !== undefined) {
      turn.out.audit({ kind: 'decision', body: { fleet: 'mode', mode, ...(role === undefined ? {} : { role }) } });
    }
    this.#mode = mode;
    this.#beat(turn);
    this.#needs.wake(turn);
  }

  /**
   * Records a peer's heartbeat, and renews the leases of the requests that the peer is working on (`holds`). If the peer has
   * `missed` deltas, resends them. If the peer is new, has restarted or sent a `ping`, replies with a heartbeat.
   */
  #onHeartbeat(from: string, view: fleet.ShardView, turn: Turn): void {
    const before = this.#roster.get(from)?.view;
    if (!this.#roster.recordHeartbeat(from, view, turn.now)) return turn.out.measure('skein_fleet_unheard_shards_total', 1);
    this.#needs.renew(from, view.holds, turn);
    this.#checkStateDigest(from, view, turn);
    if (view.missed === true) for (const delta of this.#entities.ownDeltas()) this.#sendDelta(delta, from, turn);
    const isNew = before?.since !== view.since;
    if ((isNew || view.ping === true) && view.status !== 'ended') this.#sendHeartbeatTo(from, {}, turn);
    if (before === undefined || availabilityKey(before) !== availabilityKey(view)) this.#needs.wake(turn);
  }

  /**
   * Detects missing deltas. `words` in a peer's heartbeat is a checksum of the shared values that the peer wrote. If the local
   * copy has another checksum, this asks the peer to resend its deltas: at once if none has arrived here, and otherwise after the
   * mismatch has lasted for a lease period.
   */
  #checkStateDigest(from: string, { words, status }: fleet.ShardView, turn: Turn): void {
    if (words === this.#entities.digest(from) || status === 'ended') return void this.#staleSince.delete(from);
    const since = this.#staleSince.get(from);
    if (since !== undefined && turn.now - since < this.#timing.leaseMs) return;
    this.#staleSince.set(from, turn.now);
    if (since !== undefined || this.#entities.digest(from) === 0) this.#sendHeartbeatTo(from, { missed: true }, turn);
  }

  #share(update: fleet.Shared, turn: Turn): void {
    const deltas = this.#entities.share(update, turn);
    if (typeof deltas === 'string') return turn.out.answer({ refused: deltas });
    for (const { address } of this.#roster.all()) {
      if (address !== this.#options.me) for (const delta of deltas) this.#sendDelta(delta, address, turn);
    }
    turn.out.answer({});
  }

  #sendDelta(delta: fleet.Delta, audience: string, { now, out }: Turn): void {
    this.#roster.expect(audience, now);
    const idempotencyKey = `${audience} ${delta.entity_id} ${delta.version}`;
    out.send({ contract: fleet.StateDelta, data: delta, audience, subject: delta.entity_id, idempotencyKey });
    this.#sentDeltas.set(audience, [...(this.#sentDeltas.get(audience) ?? []), idempotencyKey].slice(-TRACKED_DELTAS_MAX));
  }

  #onLeaderOrder({ token, start, reason }: fleet.Steered, turn: Turn): void {
    if (!this.#leaderFence.admit(token)) return turn.out.measure('skein_fleet_stale_orders_total', 1);
    if (start === undefined) return this.#retire(reason, turn);
    if (this.#retiresAt !== null || this.#options.role !== undefined || this.#startingHelpers.has(start.name)) return;
    this.#startingHelpers.add(start.name);
    const deadline = turn.now + START_MS;
    const payload = { ...start, reason };
    turn.out.perform(`start/${start.name}`, {
      name: fleet.START_ACTIVITY,
      kind: 'once',
      payload,
      fence: turn.now,
      attempt: 1,
      deadline,
    });
  }

  #offer(from: string, { need_id, need_type }: fleet.Needed, { out }: Turn): void {
    const load = this.#duties.offer(need_type);
    if (load === null) return;
    const data = { sender: shardActorAddress(this.#options.me), capability: need_type, load_factor: formatRatio(load), need_id };
    out.send({ contract: fleet.OfferEvent, data, audience: from, subject: need_id, ttl: this.#timing.leaseMs, priority: 0 });
  }

  #description(capabilities: readonly string[]): fleet.ShardRecord {
    const { name, kind, scope, origin, role } = this.#options;
    const optional = { ...(origin === undefined ? {} : { origin }), ...(role === undefined ? {} : { role }) };
    return { name, kind, scope, capabilities: [...capabilities], ...optional };
  }

  #heartbeat(flags: HeartbeatFlags = {}): Pick<Draft<fleet.ShardView>, 'contract' | 'data' | 'subject' | 'ttl' | 'priority'> {
    const { me, name } = this.#options;
    const paused = this.#pause;
    const data: fleet.ShardView = {
      sender: shardActorAddress(me),
      ...this.#description(this.#capabilities()),
      status: this.#status,
      load: this.#duties.loadPermille,
      holds: this.#duties.holds,
      busy: this.#duties.busy,
      words: this.#entities.digest(me),
      since: this.#loadedAt,
      quiet_ms: this.#pace.quietMs,
      ...(paused === null ? {} : { paused }),
      ...flags,
    };
    return { contract: fleet.ShardState, data, subject: name, ttl: this.#timing.leaseMs, priority: 0 };
  }

  #sendHeartbeatTo(audience: string, flags: HeartbeatFlags, { out }: Turn): void {
    if (this.#mode !== null) out.send({ ...this.#heartbeat(flags), audience });
  }

  #isHeartbeatDue(now: Millis): boolean {
    const { me, origin } = this.#options;
    const isBusy = this.#duties.size > 0 || this.#retiresAt !== null;
    // Keep the full heartbeat rate in two cases:
    // - This shard is a helper, whose idle time the leader measures.
    // - A peer's heartbeat lacks `quiet_ms`. That peer runs Skein's first release, which treats any silence as a failure.
    const needsSteadyRate = origin !== undefined || this.#roster.some(({ quiet_ms }) => quiet_ms === undefined);
    const state = `${this.#mode} ${isBusy} ${this.#entities.digest(me)} ${this.#capabilities().join()}`;
    // A change of `state` is announced at once. The second argument is the fleet's size if this shard is idle, and 0 for the full
    // rate.
    return this.#pace.take(state, isBusy || needsSteadyRate ? 0 : this.#roster.size, now);
  }

  /**
   * Does the periodic work: starts or hands back queued requests, broadcasts the heartbeat if it is due, drops silent peers and
   * reassigns their requests, runs the autoscaler, and sets the next `beat` timer.
   */
  #beat(turn: Turn): void {
    const { me, group } = this.#options;
    const { now, out } = turn;
    if (this.#mode === null) return;
    this.#duties.startNext(turn); // includes requests that were queued before a crash
    const hasCapacity = (capability: string): boolean =>
      this.#roster.all().some(({ address, view }) => address !== me && canDo(view, capability) && view.load <= SPARE_BELOW);
    this.#duties.shedLoad(hasCapacity, turn);
    if (this.#roster.get(me) === undefined) this.#roster.recordHeartbeat(me, this.#heartbeat().data, now); // no longer `starting`
    const isDue = this.#isHeartbeatDue(now);
    const beat = this.#heartbeat();
    if (isDue) out.send({ ...beat, audience: group });
    this.#isIdleRate = false;
    if (this.#ended) return out.timer('beat', null);
    this.#roster.recordHeartbeat(me, beat.data, now);
    this.#needs.renew(me, beat.data.holds, turn);
    const lostPeers = this.#roster.expire(now);
    if (lostPeers.length > 0) {
      this.#needs.wake(turn);
      this.#needs.lost(new Set(lostPeers.map(({ address }) => address)), turn);
    }
    for (const { address } of lostPeers) {
      // Only a message can revoke another, so each revocation is attached to a heartbeat that this shard sends to itself.
      for (const revokes of this.#sentDeltas.get(address) ?? []) out.send({ ...beat, audience: me, revokes });
      this.#sentDeltas.delete(address);
      this.#staleSince.delete(address);
    }
    // Require a prompt heartbeat from the peers whose deltas are missing here. A retiring shard with open requests requires one
    // from every peer, because it must pick a live one to take them over.
    const seeksSuccessor = this.#retiresAt !== null && this.#needs.size > 0;
    for (const address of seeksSuccessor ? this.#roster.all().map((peer) => peer.address) : this.#staleSince.keys()) {
      this.#roster.expect(address, now);
    }
    for (const address of this.#roster.expected) this.#sendHeartbeatTo(address, { ping: true }, turn);
    this.#autoscaler.beat(turn);
    this.#isIdleRate = !this.#needsFullRate;
    out.timer('beat', this.#isIdleRate ? this.#pace.nextAt : now + this.#timing.beatMs);
  }

  #retire(reason: string, turn: Turn): void {
    if (this.#retiresAt !== null) return;
    turn.out.audit({ kind: 'decision', body: { fleet: 'retiring', shard: this.#options.name, why: reason } });
    this.#retiresAt = turn.now + this.#timing.drainMs;
    this.#duties.retire(turn);
    this.#beat(turn);
    this.#endWhenDone(turn);
  }

  /**
   * Ends a retiring shard once it has no work and no open requests. It waits `drainMs` for running handlers, and then hands
   * unfinished work back to the requesters. It waits another `drainMs` for its own open requests, and then hands them to the
   * active peer that it heard from last.
   */
  #endWhenDone(turn: Turn): void {
    if (this.#retiresAt === null || this.#ended) return;
    if (turn.now >= this.#retiresAt) this.#duties.handBackAll(turn);
    if (this.#duties.size > 0) return;
    if (this.#needs.size > 0) {
      if (turn.now < this.#retiresAt + this.#timing.drainMs) return;
      const [successor] = this.#roster
        .all()
        .filter(({ address, view }) => address !== this.#options.me && view.status === 'active' && view.paused !== 'halted')
        .toSorted((a, b) => b.heardAt - a.heardAt);
      // A halted shard keeps its requests, because a successor would carry them out despite the halt.
      if (successor !== undefined && this.#mode !== 'halted') {
        this.#needs.handOver(successor.address, shardActorAddress(this.#options.me), turn);
      }
    }
    this.#ended = true;
    turn.out.put(fleet.ENDED_TABLE, this.#options.name, turn.now);
    this.#beat(turn);
  }
}

type HeartbeatFlags = Pick<fleet.ShardView, 'missed' | 'ping'>;

/** Returns a key that changes whenever requests that wait for an available shard should be re-evaluated. */
function availabilityKey({ paused, status, capabilities }: fleet.ShardView): string {
  return `${paused} ${status === 'retiring' || status === 'ended'} ${capabilities.join()}`;
}

/** Formats thousandths as a decimal string, capped at 1: 250 becomes `0.250`. */
function formatRatio(permille: number): string {
  return permille >= 1000 ? '1' : `0.${String(permille).padStart(3, '0')}`;
}

function parsePermille(ratio: string): number {
  return Math.round(Number(ratio) * 1000);
}

function redact(redactions: readonly Redaction[], out: ShardEffects): void {
  for (const { key, record, entry } of redactions) {
    if (record !== undefined) out.put(fleet.NEED_TABLE, key, record);
    if (entry !== undefined) out.audit(entry);
  }
}
