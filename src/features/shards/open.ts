/**
 * One shard of a fleet for a program: the room `fleet` on a host of its own, and the program's handlers as its activities. Shards of one
 * home find each other, in one process or in many. What is asked for is durable before `need` waits for it; who acts on something
 * holds its claim in the register of the home before he begins.
 */
import { randomBytes, randomUUID } from 'node:crypto';
import { setTimeout as after } from 'node:timers/promises';
import { fleet, host as own } from '../../contracts/index.ts';
import { FLEET_TIMING, FleetRoom, type FleetTiming, type FleetView, type GrowthRules } from './core/index.ts';
import { HeldLease, type HeldLeaseOptions } from '../../host/index.ts';
import type { Id, Json } from '../../kernel/index.ts';
import type { RecordWrite, Register, Registered } from '../../ports/index.ts';
import { subjectOf } from '../../protocol/index.ts';
import { ActivityError, type ActivityIo, callAt } from '../../runtime/embedded/index.ts';
import { type Claiming, underClaim } from './claims.ts';
import { hostAddress } from '../../platform/host-address.ts';
import { type HostPlan, openHost, type OpenHost } from '../../platform/open-host.ts';

const WITHIN_MS = 10 * 60_000;
const SETTLING_MS = 20;
const DELIVERED_MS = 10_000; // what a shard that ends hands over: two redeliveries
const CLOSING_MS = 5000;
const HEARD_MS = 3000; // for what somebody said who is gone since: it comes when he is back, and may contradict
const LEAD_MS = 4000; // for so long nobody leads when who led has died; each renewal is a synced write
const LEAD_GRACE_MS = 500;

/** The argument of a shard's handler. */
export interface ShardWork {
  readonly capability: string;
  /** The JSON value that was passed to `need`. Validate it before use. */
  readonly input: unknown;
  /** The entity named by the caller, or null. This shard holds an exclusive lease on it until the handler returns. */
  readonly entity: string | null;
  /** A fencing token. It grows with each reassignment of the request, or each lease on its entity. */
  readonly fence: number;
  /** Aborted when the request is reassigned or abandoned, or the lease is lost. The handler must then stop. */
  readonly signal: AbortSignal;
}

export type WorkHandler = (work: ShardWork) => unknown;

/** The options of `openShard`. */
export interface ShardOptions {
  /** The state directory. Shards that use the same one find each other. */
  readonly home: string;
  /** The NATS server that connects shards on several machines, as for `openHost`. */
  readonly nats?: HostPlan['nats'];
  /** Unique within the fleet. Reopening under the same name resumes the shard's open requests. */
  readonly name: string;
  /** The name of the group of shards; several can share a state directory. Default: `fleet`. */
  readonly fleet?: string;
  /** A label shown by `status`; it does not affect behaviour. Default: `domain`. */
  readonly kind?: fleet.ShardKind;
  readonly scope?: fleet.Scope;
  /** A handler for each capability. Capability names have lower-case letters, digits and `_`. */
  readonly work?: Readonly<Record<string, WorkHandler>>;
  /** The maximum number of handlers that run at the same time. Default: 4. */
  readonly concurrency?: number;
  /** @deprecated Use `concurrency`. */
  readonly atOnce?: number;
  /** Heartbeat, lease, offer and drain times in milliseconds. */
  readonly timing?: Partial<FleetTiming>;
  /** Autoscaling rules; the current leader's apply. `helpersMax: 0` turns autoscaling off. */
  readonly growth?: Partial<GrowthRules>;
  /** Starts a helper shard elsewhere. Default: `openShard(helper)` in this process. */
  readonly start?: (helper: ShardOptions) => unknown;
  /** Set for helpers: the address of the shard that they help. */
  readonly origin?: string;
  /** Called when any shard, including this one, updates an entity. */
  readonly onChange?: (entity: Entity) => void;
  readonly onAlert?: HostPlan['onAlert'];
}

/** @deprecated Use `ShardOptions`. */
export type ShardPlan = ShardOptions;

/** The options of `Shard.need`. */
export interface NeedOptions {
  /** Default: `medium`. A `critical` request starts a helper if every capable shard is busy. */
  readonly urgency?: fleet.Urgency;
  /** An entity id. Only one handler in the fleet works on an entity at a time. */
  readonly entity?: string;
  /** Prefer shards with this scope. */
  readonly scope?: fleet.Scope;
  /** The deadline in milliseconds. Default: 600,000. */
  readonly withinMs?: number;
  /** An idempotency key: repeating it within a day, even after a restart, refers to the same request. */
  readonly key?: string;
}

/** The outcome of `Shard.need`. */
export type NeedAnswer =
  | { readonly ok: true; readonly result: unknown; /** The address of the shard that ran it. */ readonly by: string }
  /** No shard completed it. `detail` lists the shards that were tried and why they failed. */
  | { readonly ok: false; readonly detail: string };

/** The shared state of one entity. */
export interface Entity {
  readonly id: string;
  readonly type: string;
  readonly values: Readonly<Record<string, Json>>;
  /** Fields that were written concurrently with different values. `values` has the first; a later write resolves it. */
  readonly conflicts: Readonly<Record<string, readonly { readonly by: string; readonly value: Json }[]>>;
}

/**
 * Opens a shard: a durable worker that offers capabilities to the other shards of its state directory and can request theirs.
 *
 * @throws TypeError for an invalid capability name. Also rejects in the same cases as `openHost`.
 * @example
 * const shard = await openShard({ home: '.skein', name: 'clock', work: { now: () => Date.now() } });
 * const answer = await shard.need('now');
 * await shard.retire();
 */
export async function openShard(plan: ShardOptions): Promise<Shard> {
  const { home, name, kind = 'domain', scope = {}, work = {}, timing, growth, origin, onAlert, onChange } = plan;
  const atOnce = plan.concurrency ?? plan.atOnce;
  if (plan.atOnce !== undefined && plan.atOnce !== atOnce)
    throw new TypeError(`shard ${name}: "concurrency" and its deprecated alias "atOnce" have different values; remove "atOnce"`);
  const realm = plan.fleet ?? 'fleet';
  for (const capability of Object.keys(work))
    if (!fleet.CAPABILITY.test(capability))
      throw new TypeError(`"${capability}" is not a valid capability name: use lower-case letters, digits and _`);
  // Helpers of one name follow each other on several machines, each with keys of its own.
  const called = origin === undefined ? name : `${name}-${origin.slice(-12)}`;
  const me = hostAddress(realm, called);
  const group = subjectOf(realm, 'group', 'shards');
  const known = new Known(onChange ?? null);
  const register = Promise.withResolvers<Register>();
  const closing = new AbortController();
  const { leaseMs } = { ...FLEET_TIMING, ...timing };
  const helpers = new Set<Shard>();
  const starting = new Set<Promise<void>>();
  const start = async ({ name: helper, kind: like, capabilities }: fleet.StartCall): Promise<null> => {
    const { onChange: _, ...same } = plan;
    const its = Object.fromEntries(Object.entries(work).filter(([capability]) => capabilities.includes(capability)));
    const helping: ShardOptions = { ...same, name: helper, kind: like, work: its, origin: me };
    if (plan.start === undefined) {
      const started = inPlace(helping, await register.promise, helpers, closing.signal);
      starting.add(started);
      await started.finally(() => starting.delete(started));
    } else await plan.start(helping);
    return null;
  };
  const options = {
    me,
    name,
    kind,
    scope,
    capabilities: Object.keys(work),
    group,
    ...(atOnce === undefined ? {} : { atOnce }),
    ...(timing === undefined ? {} : { timing }),
    ...(growth === undefined ? {} : { growth }),
    ...(origin === undefined ? {} : { origin }),
  };
  const host = await openHost({
    realm,
    name: called,
    home,
    ...(plan.nats === undefined ? {} : { nats: plan.nats }),
    rooms: [() => new FleetRoom(options)],
    rules: [{ kind: 'effect', name: `${fleet.FLEET_ROOM}.*` }],
    activities: {
      table: {
        [fleet.WORK_ACTIVITY]: async (call: fleet.WorkCall, io: ActivityIo) =>
          handled(work[call.capability], call, io, {
            me,
            known,
            leaseMs,
            register: await register.promise,
            closed: closing.signal,
          }),
        [fleet.START_ACTIVITY]: start,
      },
    },
    onCommitted: (writes, loaded) => known.apply(writes, loaded),
    ...(onAlert === undefined ? {} : { onAlert }),
  });
  register.resolve(host.register!);
  host.bus.join(host.address, group);
  return new Shard(name, { host, known, closing, helpers, starting, lead: leadership(host) });
}

/** Starts a helper here while it holds its place among the few that there are in the whole fleet. */
async function inPlace(plan: ShardOptions, register: Register, helpers: Set<Shard>, closed: AbortSignal): Promise<void> {
  closed.throwIfAborted();
  const { name, origin = '' } = plan;
  const held = Promise.withResolvers<void>();
  let helper: Shard | null = null;
  const place = new HeldLease({
    ...leaseOf(register, `place/${name}`, origin),
    onHeld: () => held.resolve(),
    onLost: () => void helper?.close(),
  });
  const late = setTimeout(
    () => held.reject(new ActivityError(`helper ${name} is already running`, { retryable: true })),
    CLOSING_MS,
  );
  const giveUp = (): void => held.reject(closed.reason);
  closed.addEventListener('abort', giveUp);
  try {
    await held.promise;
    helper = await openShard(plan);
    helpers.add(helper);
    void helper.closed.then(() => place.release());
  } catch (error) {
    place.release();
    throw error;
  } finally {
    clearTimeout(late);
    closed.removeEventListener('abort', giveUp);
  }
}

function leaseOf(register: Register, key: string, who: string): Omit<HeldLeaseOptions, 'onHeld' | 'onLost'> {
  const now = (): number => performance.now();
  const wait = (ms: number, run: () => void): (() => void) => callAt(now, now() + ms, run);
  return { register, key, who: `${who} ${randomUUID()}`, ttlMs: LEAD_MS, graceMs: LEAD_GRACE_MS, now, after: wait };
}

/** Wants the lease of the meta-loop, and tells the room whether it has it. */
function leadership(host: OpenHost): HeldLease {
  let token = 0;
  const say = (leads: boolean): void => void host.say(fleet.LeadIntent, { token, leads }).catch(() => {}); // it was closed meanwhile
  return new HeldLease({
    ...leaseOf(host.register!, 'meta-loop', host.address),
    onHeld(held) {
      token = held;
      say(true);
    },
    onLost: () => say(false),
  });
}

/** The piece; or why there is none, and which message was told so. */
interface AskAnswer {
  readonly id?: string;
  readonly refused?: string;
  readonly message?: string;
}

interface Parts {
  readonly host: OpenHost;
  readonly known: Known;
  readonly closing: AbortController;
  readonly helpers: ReadonlySet<Shard>;
  /** Helpers that are not open yet. */
  readonly starting: ReadonlySet<Promise<void>>;
  readonly lead: HeldLease;
}

/** An open shard, returned by `openShard`. */
export class Shard {
  readonly name: string;
  readonly address: string;
  /** Resolves when the shard has stopped, whether the program or autoscaling stopped it. */
  readonly closed: Promise<void>;
  readonly #host: OpenHost;
  readonly #known: Known;
  readonly #closing: AbortController;
  readonly #helpers: ReadonlySet<Shard>;
  readonly #starting: Parts['starting'];
  readonly #lead: HeldLease;
  #ending: Promise<void> | null = null;

  constructor(name: string, { host, known, closing, helpers, starting, lead }: Parts) {
    this.name = name;
    this.address = host.address;
    this.#host = host;
    this.#known = known;
    this.#closing = closing;
    this.#helpers = helpers;
    this.#starting = starting;
    this.#lead = lead;
    void known.ended.then(() => this.#leave());
    this.closed = known.closed;
  }

  /** Runs a capability on the best available shard, possibly this one. Input and result are JSON of at most 65,536 characters. */
  async need(capability: string, input: unknown = null, options: NeedOptions = {}): Promise<NeedAnswer> {
    if (this.#closing.signal.aborted) return { ok: false, detail: `${this.name} is closed: reopen it, or use another shard` };
    const { urgency = 'medium', entity, scope, withinMs = WITHIN_MS, key } = options;
    const asked: fleet.Asked = {
      need_type: capability,
      input: textOf(input, `the input of ${capability}`),
      urgency,
      within_ms: withinMs,
      ...(entity === undefined ? {} : { entity_id: entity }),
      ...(scope === undefined ? {} : { scope }),
    };
    const { id, refused } = await this.#ask(asked, key);
    if (id === undefined) return { ok: false, detail: refused! };
    const end = await this.#known.endOf(id);
    if (end.status === 'failed') return { ok: false, detail: end.detail };
    return { ok: true, result: JSON.parse(end.result), by: end.by };
  }

  /**
   * Updates fields of a shared entity; null deletes it. Rejects with `TypeError` for a fraction and `RangeError` over the limits.
   */
  async share(entity: string, changes: Readonly<Record<string, Json>> | null, type = 'entity'): Promise<void> {
    const said: fleet.Shared = { entity_type: type, entity_id: entity, ...(changes === null ? {} : { changes }) };
    for (const [name, value] of Object.entries(changes ?? {}))
      if (typeof value === 'number' && !Number.isSafeInteger(value))
        throw new TypeError(`${name} of ${entity} is ${value}: shared numbers must be integers; round it or use a string`);
    const { refused } = (await this.#host.say(fleet.ShareIntent, said)) as { readonly refused?: string };
    if (refused !== undefined) throw new RangeError(refused);
  }

  /** This shard's copy of an entity, or null. */
  entity(id: string): Entity | null {
    return this.#known.entity(id);
  }

  /** The shards that this one can see, with their load. */
  async status(): Promise<FleetView> {
    return (await this.#host.ask(fleet.FLEET_ROOM, null)) as FleetView;
  }

  /** Stops gracefully: retires its helpers, lets running handlers finish, and hands its other work to other shards. */
  async retire(reason = 'retired by the program'): Promise<void> {
    if (this.#closing.signal.aborted) return;
    for (const helper of this.#helpers) await helper.retire(reason);
    await this.#host.say(fleet.RetireIntent, { reason });
    await this.closed;
  }

  /** Stops immediately. Its work is reassigned when its lease expires; its own requests resume when it is reopened. */
  close(): Promise<void> {
    return (this.#ending ??= this.#close());
  }

  async #close(): Promise<void> {
    this.#closing.abort();
    await Promise.allSettled(this.#starting);
    for (const helper of this.#helpers) await helper.close();
    await new Promise<void>((resolve) => this.#lead.release(resolve));
    await this.#host.close();
    this.#known.close(this.name);
  }

  /** A host repeats its first answer to a key, also a refusal: one of an earlier message leads to the key that comes after it. */
  async #ask(asked: fleet.Asked, key: string | undefined): Promise<AskAnswer> {
    const id = randomBytes(16).toString('hex') as Id;
    const answer = (await this.#host.say(fleet.AskIntent, asked, { id, idempotencyKey: key ?? id })) as AskAnswer;
    return answer.message === undefined || answer.message === id ? answer : this.#ask(asked, `after ${answer.message}`);
  }

  async #leave(): Promise<void> {
    for (const until = Date.now() + DELIVERED_MS; Date.now() < until && (await this.#owes());) await after(SETTLING_MS);
    await this.close();
  }

  async #owes(): Promise<boolean> {
    const { peers } = (await this.#host.ask(own.HOST_ROOM, { kind: 'outbox' })) as { peers: readonly { pending: number }[] };
    return peers.some(({ pending }) => pending > 0);
  }
}

/** A host knows a key for longer than its room keeps the piece. */
const FORGOTTEN: fleet.NeedEnd = {
  status: 'failed',
  detail:
    'the request with this key has ended and its result is no longer kept: it may have succeeded; use a new key to run it again',
};

/** What is durable, for whoever waits for it. */
class Known {
  /** Of each piece that is kept; null: it is open. */
  readonly #ends = new Map<string, fleet.NeedEnd | null>();
  readonly #waiting = new Map<string, ((end: fleet.NeedEnd) => void)[]>();
  readonly #entities = new Map<string, Entity>();
  readonly #versions = new Map<string, Versions>();
  /** Who waits for words on a thing. */
  readonly #hearing = new Map<string, Set<() => void>>();
  readonly #onChange: ((entity: Entity) => void) | null;
  readonly #ended = Promise.withResolvers<void>();
  readonly #closed = Promise.withResolvers<void>();

  constructor(onChange: ((entity: Entity) => void) | null) {
    this.#onChange = onChange;
  }

  apply(writes: readonly RecordWrite[], loaded: boolean): void {
    if (loaded) this.#ends.clear();
    for (const { room, table, key, value } of writes) {
      if (room !== fleet.FLEET_ROOM) continue;
      if (value === null) this.#ends.delete(key);
      else if (table === fleet.NEED_TABLE) {
        const { end } = JSON.parse(value) as { readonly end: fleet.NeedEnd | null };
        if (end === null) this.#ends.set(key, null);
        else this.#tell(key, end);
      } else if (table === fleet.ENDED_TABLE && !loaded) this.#ended.resolve();
      else if (table === fleet.ENTITY_TABLE) {
        const record = JSON.parse(value) as fleet.EntityRecord;
        const entity = entityOf(key, record);
        this.#entities.set(key, entity);
        this.#versions.set(key, record.versions);
        for (const look of this.#hearing.get(key) ?? []) look();
        if (!loaded) this.#onChange?.(entity);
      }
    }
  }

  get ended(): Promise<void> {
    return this.#ended.promise;
  }

  get closed(): Promise<void> {
    return this.#closed.promise;
  }

  entity(id: string): Entity | null {
    return this.#entities.get(id) ?? null;
  }

  /** How many words of each shard on a thing are known here. */
  versionsOf(id: string): Versions {
    return this.#versions.get(id) ?? {};
  }

  hears(id: string, said: Versions): Promise<void> {
    return new Promise((resolve) => {
      const waiting = this.#hearing.get(id) ?? new Set();
      const look = (): void => {
        if (!covers(this.versionsOf(id), said)) return;
        waiting.delete(look);
        if (waiting.size === 0) this.#hearing.delete(id);
        resolve();
      };
      this.#hearing.set(id, waiting.add(look));
      look();
    });
  }

  endOf(id: string): Promise<fleet.NeedEnd> {
    const known = this.#ends.get(id);
    if (known !== null) return Promise.resolve(known ?? FORGOTTEN);
    return new Promise((resolve) => this.#waiting.set(id, [...(this.#waiting.get(id) ?? []), resolve]));
  }

  close(name: string): void {
    const detail = `${name} was closed while the request was pending: reopen it and call need() with the same key`;
    for (const id of this.#waiting.keys()) this.#tell(id, { status: 'failed', detail });
    this.#closed.resolve();
  }

  #tell(id: string, end: fleet.NeedEnd): void {
    this.#ends.set(id, end);
    for (const resolve of this.#waiting.get(id) ?? []) resolve(end);
    this.#waiting.delete(id);
  }
}

type Versions = fleet.EntityRecord['versions'];

function covers(known: Versions, said: Versions): boolean {
  return Object.entries(said).every(([by, version]) => (known[by] ?? 0) >= version);
}

function entityOf(id: string, { type, fields }: fleet.EntityRecord): Entity {
  const values: Record<string, Json> = {};
  const conflicts: Record<string, { readonly by: string; readonly value: Json }[]> = {};
  for (const [name, { said }] of Object.entries(fields)) {
    if (said[0]!.value !== null) values[name] = said[0]!.value;
    if (new Set(said.map(({ value }) => JSON.stringify(value))).size > 1)
      conflicts[name] = said.map(({ by, value }) => ({ by, value }));
  }
  return { id, type, values, conflicts };
}

async function handled(
  handler: WorkHandler | undefined,
  { capability, input, entity, fence }: fleet.WorkCall,
  io: ActivityIo,
  { me, known, ...shared }: { readonly me: string; readonly known: Known } & Pick<Claiming, 'register' | 'closed' | 'leaseMs'>,
): Promise<string> {
  if (handler === undefined) throw new ActivityError(`${capability} no longer has a handler on this shard`, { retryable: true });
  const work = { capability, input: JSON.parse(input) as unknown, entity };
  const result =
    entity === null
      ? await handler({ ...work, fence, signal: io.signal })
      : await underClaim({ ...shared, entity, who: `${me} ${randomUUID()}`, signal: io.signal }, (token, signal) =>
          afterOthers(entity, shared.register, known, () => handler({ ...work, fence: token, signal })),
        );
  return textOf(result ?? null, `the result of ${capability}`);
}

/** Whoever acts on a thing knows what those said of it who acted before: words travel more slowly than claims. */
async function afterOthers<T>(entity: string, register: Register, known: Known, act: () => T | Promise<T>): Promise<T> {
  const key = `said/${entity}`;
  const before = await new Promise<Registered | null>((resolve, reject) =>
    register.read(key, (error, entry) => (error === null ? resolve(entry) : reject(error))),
  );
  const said = before === null ? {} : (JSON.parse(before.value) as Versions);
  await Promise.race([known.hears(entity, said), after(HEARD_MS, undefined, { ref: false })]);
  try {
    return await act();
  } finally {
    const now = known.versionsOf(entity);
    // Who has lost his claim meanwhile is not believed: the revision is another one.
    if (!covers(said, now))
      await new Promise<void>((resolve) => register.swap(key, before?.revision ?? 0, JSON.stringify(now), () => resolve()));
  }
}

function textOf(value: unknown, what: string): string {
  const text = JSON.stringify(value) as string | undefined;
  if (text === undefined) throw new ActivityError(`${what} cannot be serialised as JSON`, { retryable: false });
  if (text.length <= fleet.VALUE_CHARS_MAX) return text;
  const detail = `${what} is ${text.length} characters of JSON, over ${fleet.VALUE_CHARS_MAX}: store it in a file and pass the path`;
  throw new ActivityError(detail, { retryable: false });
}
