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

/** A piece of work as its handler gets it. */
export interface ShardWork {
  readonly capability: string;
  readonly input: unknown;
  /** What it acts on, where whoever asked named it: no other shard does so until the handler has returned. */
  readonly entity: string | null;
  /** Grows each time this piece is given to somebody, and each time somebody claims its entity: what is written elsewhere may show it,
   *  and refuse a lower one. */
  readonly fence: number;
  /** The work was taken back, nobody waits for it, or its claim is lost: a handler stops at once. */
  readonly signal: AbortSignal;
}

export type WorkHandler = (work: ShardWork) => unknown;

export interface ShardOptions {
  /** Shared by all shards of a fleet: `<repository>/.skein`, or any directory. */
  readonly home: string;
  /** For shards on several machines: where their server is, as for `openHost`. */
  readonly nats?: HostPlan['nats'];
  /** Of this shard, the only one of that name in its fleet. The same name finds what was open when it ended. */
  readonly name: string;
  /** Several fleets may share a home. */
  readonly fleet?: string;
  readonly kind?: fleet.ShardKind;
  readonly scope?: fleet.Scope;
  /** What it can do: a function for each capability. */
  readonly work?: Readonly<Record<string, WorkHandler>>;
  /** The maximum number of handlers that run at the same time. Default: 4. */
  readonly concurrency?: number;
  /** @deprecated Use `concurrency`. */
  readonly atOnce?: number;
  readonly timing?: Partial<FleetTiming>;
  /** When the fleet gets more shards, when fewer, and how many at most. `helpersMax: 0`: never. The one that leads goes by its own. */
  readonly growth?: Partial<GrowthRules>;
  /** How a helper of this shard is started, with `work` for what it has to do; default: in this process, by `openShard`. */
  readonly start?: (helper: ShardOptions) => unknown;
  /** The shard that it helps; set for helpers. */
  readonly origin?: string;
  /** Somebody said something new of an entity, this shard included. */
  readonly onChange?: (entity: Entity) => void;
  readonly onAlert?: HostPlan['onAlert'];
}

/** @deprecated Use `ShardOptions`. */
export type ShardPlan = ShardOptions;

export interface NeedOptions {
  readonly urgency?: fleet.Urgency;
  /** What it acts on. */
  readonly entity?: string;
  /** Shards of this scope come first. */
  readonly scope?: fleet.Scope;
  /** Default: ten minutes. */
  readonly withinMs?: number;
  /** The program's own name for this piece: asked again, also after a restart, it is the same one. */
  readonly key?: string;
}

export type NeedAnswer =
  | { readonly ok: true; readonly result: unknown; /** Its host. */ readonly by: string }
  /** Nobody did it: who was asked, why not, and what to do. */
  | { readonly ok: false; readonly detail: string };

/** What the fleet knows of one thing. */
export interface Entity {
  readonly id: string;
  readonly type: string;
  readonly values: Readonly<Record<string, Json>>;
  /** Fields of which shards said different things without having heard each other; `values` has the first. The next word ends it. */
  readonly conflicts: Readonly<Record<string, readonly { readonly by: string; readonly value: Json }[]>>;
}

/** Rejects as `openHost` does. */
export async function openShard(plan: ShardOptions): Promise<Shard> {
  const { home, name, kind = 'domain', scope = {}, work = {}, timing, growth, origin, onAlert, onChange } = plan;
  const atOnce = plan.concurrency ?? plan.atOnce;
  if (plan.atOnce !== undefined && plan.atOnce !== atOnce)
    throw new TypeError(`shard ${name}: "concurrency" and its deprecated alias "atOnce" have different values; remove "atOnce"`);
  const realm = plan.fleet ?? 'fleet';
  for (const capability of Object.keys(work))
    if (!fleet.CAPABILITY.test(capability))
      throw new TypeError(`"${capability}" is no capability: lower case letters, digits and _`);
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
  const late = setTimeout(() => held.reject(new ActivityError(`${name} is there already`, { retryable: true })), CLOSING_MS);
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

export class Shard {
  readonly name: string;
  readonly address: string;
  /** Nothing of it is left in this process: the program ended it, or the fleet had no more use for it. */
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

  /** Has it done by whoever in the fleet can do it best, this shard included. */
  async need(capability: string, input: unknown = null, options: NeedOptions = {}): Promise<NeedAnswer> {
    if (this.#closing.signal.aborted) return { ok: false, detail: `${this.name} is closed: open it again, or ask another shard` };
    const { urgency = 'medium', entity, scope, withinMs = WITHIN_MS, key } = options;
    const asked: fleet.Asked = {
      need_type: capability,
      input: textOf(input, `the work for ${capability}`),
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

  /** Tells all shards what is new about a thing; null: it is gone. Rejects for a fraction: what is signed and compared is whole, or text. */
  async share(entity: string, changes: Readonly<Record<string, Json>> | null, type = 'entity'): Promise<void> {
    const said: fleet.Shared = { entity_type: type, entity_id: entity, ...(changes === null ? {} : { changes }) };
    for (const [name, value] of Object.entries(changes ?? {}))
      if (typeof value === 'number' && !Number.isSafeInteger(value))
        throw new TypeError(`${name} of ${entity} is ${value}: what shards share is compared, so round it or write it as text`);
    const { refused } = (await this.#host.say(fleet.ShareIntent, said)) as { readonly refused?: string };
    if (refused !== undefined) throw new RangeError(refused);
  }

  /** What is known here of a thing; null: nothing. */
  entity(id: string): Entity | null {
    return this.#known.entity(id);
  }

  /** Who is there, as this shard hears it. */
  async status(): Promise<FleetView> {
    return (await this.#host.ask(fleet.FLEET_ROOM, null)) as FleetView;
  }

  /** Ends in order: its helpers first, then others go on with what it holds and what it still needs. */
  async retire(reason = 'the program ends it'): Promise<void> {
    if (this.#closing.signal.aborted) return;
    for (const helper of this.#helpers) await helper.retire(reason);
    await this.#host.say(fleet.RetireIntent, { reason });
    await this.closed;
  }

  /** At once, as if it had died: what it held goes to others when its lease is over, and what it needed waits until it is opened again. */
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
    'the piece with this key has ended, and how is no longer kept: it may have been done; under another key it is done anew',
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
    const detail = `${name} was closed while it waited: open it again, and ask under the same key`;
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
  if (handler === undefined) throw new ActivityError(`${capability} has no handler here any more`, { retryable: true });
  const work = { capability, input: JSON.parse(input) as unknown, entity };
  const result =
    entity === null
      ? await handler({ ...work, fence, signal: io.signal })
      : await underClaim({ ...shared, entity, who: `${me} ${randomUUID()}`, signal: io.signal }, (token, signal) =>
          afterOthers(entity, shared.register, known, () => handler({ ...work, fence: token, signal })),
        );
  return textOf(result ?? null, `what ${capability} returned`);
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
  if (text === undefined) throw new ActivityError(`${what} has no JSON`, { retryable: false });
  if (text.length <= fleet.VALUE_CHARS_MAX) return text;
  const detail = `${what} is ${text.length} characters of JSON, over ${fleet.VALUE_CHARS_MAX}: put it into a file and name that`;
  throw new ActivityError(detail, { retryable: false });
}
