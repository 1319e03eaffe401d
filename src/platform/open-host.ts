/**
 * A host on this machine with whatever rooms it is given: store, clock, keys, halt record, gate, activities, journal, index and
 * bus put together in one call. Hosts of a realm that share a home find each other by themselves, in one process, in worker
 * threads or in processes of their own. It holds no rule of a domain; who wants to see something is told what was committed.
 *
 *   <home>/  halt.db · operator.seed · policy/ · register.db        for all hosts of this directory
 *            realm.seed                                             where they meet hosts of other machines
 *   <home>/hosts/<host>/  store.db · identity.seed · blobs/         for one of them
 */
import { randomBytes } from 'node:crypto';
import { existsSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setImmediate as soon } from 'node:timers';
import { type Acknowledge, type Delivered, FLOOD, type GateRule, Host, registerDirectory, ruleGate } from '../host/index.ts';
import { system } from '../contracts/index.ts';
import type { Alert } from '../governance/index.ts';
import type { Id, Json } from '../kernel/index.ts';
import type {
  Bus,
  Directory,
  Gate,
  Membership,
  NatsPlace,
  Observed,
  Permit,
  Query,
  QueryAnswer,
  QueryRequest,
  RecordWrite,
  Register,
  Room,
  Store,
  StoredWrite,
  Telemetry,
} from '../ports/index.ts';
import {
  checking,
  type Contract,
  type Envelope,
  findUnsayable,
  isToken,
  makeEnvelope,
  type Refusal,
  type Spoken,
  subjectOf,
} from '../protocol/index.ts';
import {
  type ActivitiesOptions,
  committedAt,
  direct,
  embeddedActivities,
  embeddedClock,
  fileBlobs,
  type HaltNotice,
  haltPort,
  HaltRecordError,
  HaltRegister,
  inProcessBus,
  MachineBus,
  makeHome,
  masterOf,
  Metrics,
  type Operator,
  PolicyFiles,
  readBurial,
  readStore,
  SealedStore,
  SegmentKeys,
  type SegmentOf,
  SqliteQuery,
  SqliteStore,
  unsealed,
  watchHalts,
  witnessOf,
} from '../runtime/embedded/index.ts';
import { hostId } from './host-address.ts';
import { AutomaticHalts } from './halt/automatic-halts.ts';
import { openHome, silentHosts } from './halt/halts.ts';
import { Member } from './membership.ts';
import { letterCommands } from './dead-letters.ts';
import { type HostCommands, serveCommands } from './host-commands.ts';
import { gateInForce } from './policy/policy.ts';
import type { Problem } from './types.ts';
import { type Left, Residence } from './residence.ts';
import { HostAlerts } from './host-alerts.ts';

const OFFERS_MAX = 8; // a message that is not acknowledged within so many reloads of the host never will be
const OFFER_AGAIN_MS = 50; // then twice as long each time: a busy disk makes a reload take seconds
const FULL_MS = 1; // a host whose inbox is full has turns enough to work on meanwhile

export interface HostPlan {
  /** One fleet's name space. */
  readonly realm: string;
  /** What people call it; 12 hexadecimal digits are its id as they are. */
  readonly name: string;
  /** Made anew at every (re)load. */
  readonly rooms: readonly (() => Room)[];
  /** Shared by all hosts of one machine that belong together: `<repository>/.skein`. Without it a temporary one, gone after `close`. */
  readonly home?: string;
  /** What people call it where its ledger is witnessed: `run/12`; default `host/<realm>/<name>`. */
  readonly label?: string;
  /** Of this host alone; default `<home>/hosts/<id>`. */
  readonly directory?: string;
  /**
   * Where a NATS server is, `nats://10.0.0.5:4222`: then the hosts of this realm are on all machines that reach it and whose homes have
   * the same `realm.seed`. Takes a home.
   */
  readonly nats?: string | NatsPlace;
  /** machine: finds the hosts of its realm in its home (default where a home is given). none: it is alone and opens no socket. */
  readonly peers?: 'machine' | 'none';
  /** A bus that the caller has already, with what it believes of a message; in place of both. */
  readonly bus?: Bus & Membership & Pick<MachineBus, 'verify'>;
  /** What the bus has to know beside the catalogue and what rooms take: contracts of messages that rooms only send. */
  readonly contracts?: readonly Contract[];
  /** What activities are: the functions, and how they reach the world. Without `exec` programs are children of this process. */
  readonly activities?: Partial<ActivitiesOptions>;
  /** What is granted here; the policy that is active in the home has the last word. Everything else is denied. */
  readonly rules?: readonly HostRule[];
  /** Default: the policy that is active in the home; null: none. */
  readonly policy?: ((own: Gate) => Gate) | null;
  readonly halts?: HaltRegister;
  /** Of the halt record, beside `global` and `host/<id>`. */
  readonly scopes?: readonly string[];
  readonly permit?: Permit;
  /**
   * Durable messages of one day that this host can tell from repetitions, 30 bytes of memory each, and 240 where a room answered;
   * default 393,216, at most 50 million. When three quarters are taken new ones wait; the alert `idempotency-keys` says so before.
   */
  readonly idempotencyKeysMax?: number;
  readonly telemetry?: Telemetry;
  /** Every input is journaled, whatever its contract says. */
  readonly record?: boolean;
  /** Keeps no inputs for replay: what is erased from its records would stay in them. */
  readonly unjournaled?: true;
  /**
   * Any text: what rooms keep and what the ledger says of it is sealed by AES-256-GCM, a key for each table, and inputs are not
   * journaled. The ledger is verified without it. For a host that is new; what activities keep as blobs lies open.
   */
  readonly passphrase?: string;
  /** What stands between the host and its store: seals what must not be readable in the file. */
  readonly seal?: (store: SqliteStore) => Store;
  /** A rule over what this host measures began or ended to hold; its ledger has it too. */
  readonly onAlert?: (alert: Alert) => void;
  /** What a command may ask of it from any terminal, beside what every host does. */
  readonly commands?: (say: OpenHost['say']) => HostCommands;
  /** After a commit is durable: the only feed of projections. `loaded`: it is all there is. */
  readonly onCommitted?: (writes: readonly RecordWrite[], loaded: boolean) => void;
  /** The host stopped for good; without it the process ends by an uncaught error. */
  readonly onFailed?: (error: Error) => void;
}

/** Left out: an allowance, for the rooms of this host. */
export type HostRule = Pick<GateRule, 'kind' | 'name'> & Partial<GateRule>;

export interface OpenHost {
  /** `host:<realm>/<id>`: the audience of what is for it. */
  readonly address: string;
  /** Says something to a room of this host until it is durably handled; the room's answer. Rejects with the refusal's words. */
  say<T>(contract: Contract<T>, data: T, spoken?: Partial<Spoken<T>>): Promise<Json>;
  deliver(envelope: Envelope, acknowledge?: Acknowledge): Delivered;
  /** Asks a room once what its answer depends on is durable; the room `host` answers about itself. Rejects when the host has failed. */
  ask(room: string, question: unknown): Promise<unknown>;
  /** Finds committed records. The first question builds the index. */
  find(request: QueryRequest): Promise<QueryAnswer>;
  readonly bus: Bus & Membership;
  /** Of the machine: what a few hosts agree on, and where agents are. Null for a host without peers. */
  readonly register: Register | null;
  readonly directory: Directory | null;
  /** What is said to this agent comes to the rooms of this host from now on. `left`: what `release` answered where it was. */
  adopt(agent: string, left?: Left): Promise<void>;
  /** Nothing more for this agent comes in here: it waits for the host that adopts it. What rooms know of it they hand over then. */
  release(agent: string): Promise<Left>;
  /** What somebody has to be told now. */
  readonly alerts: readonly Alert[];
  /** Who belongs to the realm, and for whom this host speaks. */
  readonly member: Member | null;
  close(): Promise<void>;
}

/** Who hears what is said to all hosts of a realm. Only for ephemeral messages: a durable one is for one host. */
export function allHosts(realm: string): string {
  return subjectOf(realm, 'group', 'hosts');
}

/** Something in the home is in the way: its words say what to do about it. */
export class CannotStart extends Error {
  override readonly name = 'CannotStart';
  /** The same for a surface; null = there are only words. */
  readonly problem: Problem | null;

  constructor(why: string | Problem, options?: ErrorOptions) {
    super(typeof why === 'string' ? why : [why.what, ...why.details, why.next].join('; '), options);
    this.problem = typeof why === 'string' ? null : why;
  }
}

const segmentOf: SegmentOf = (room, table) => `${room} ${table}`;

/** Null where nobody asked for a seal. Throws `StoreError` where the passphrase is not the one that sealed it. */
function keysOf(passphrase: string | undefined, directory: string, id: string): SegmentKeys | null {
  const path = join(directory, 'store.keys');
  const isSealed = existsSync(path);
  if (passphrase === undefined) {
    if (isSealed) throw new CannotStart(`what ${directory} holds is sealed: open the host with its passphrase`);
    return null;
  }
  if (!isSealed && existsSync(join(directory, 'store.db')))
    throw new CannotStart(`what ${directory} holds lies open already: seal a host from its beginning, under another name`);
  const keys = new SegmentKeys({ path, master: masterOf(passphrase, `host ${id}`) });
  if (!isSealed) keys.rotate('ledger'); // a first one, so that the file says from now on that there is a seal
  return keys;
}

/**
 * Rejects with `StoreError` (`busy`: another process is this host), `KeysError`, `HaltRecordError`, `CannotStart`, or `RegisterError`
 * where the hosts of its realm cannot be met.
 */
export async function openHost(plan: HostPlan): Promise<OpenHost> {
  const { realm, name, rooms, permit = () => null } = plan;
  // Plain JavaScript forgets them without a word, and a host without them dies later, far from here.
  if (!isToken(realm) || typeof name !== 'string' || name === '')
    throw new CannotStart(
      `a host needs a name, and a realm of 1 to 64 letters, digits, _ or -; it got ${JSON.stringify({ name, realm })}`,
    );
  const metrics = plan.telemetry instanceof Metrics ? plan.telemetry : new Metrics();
  const telemetry = metrics === plan.telemetry ? metrics : both(metrics, plan.telemetry);
  const opened: (() => unknown)[] = [];
  const closeAll = async (): Promise<void> => {
    for (const close of opened.splice(0).toReversed()) await close();
  };
  try {
    checking(); // now, not when the first message waits for it
    if (plan.nats !== undefined && (plan.home === undefined || plan.peers === 'none' || plan.bus !== undefined))
      throw new CannotStart(
        'hosts that meet over NATS know each other by the `realm.seed` in their homes: give `home`, and neither `bus` nor `peers: none`',
      );
    const home = plan.home ?? mkdtempSync(join(tmpdir(), 'skein-host-'));
    if (plan.home === undefined) opened.push(() => rmSync(home, { recursive: true, force: true }));
    const id = hostId(realm, name);
    const address = `host:${realm}/${id}`;
    const directory = plan.directory ?? join(home, 'hosts', id);
    if (plan.home !== undefined) makeHome(home);
    mkdirSync(directory, { recursive: true });
    const path = join(directory, 'store.db');
    const keys = keysOf(plan.passphrase, directory, id);
    const seal = plan.seal ?? ((file: SqliteStore): Store => (keys === null ? file : new SealedStore(file, keys, segmentOf)));
    const isJournaled = plan.unjournaled !== true && keys === null;
    const clock = embeddedClock({ floor: committedAt(path) });
    // What lies in a place of its own is nobody's to answer for, unless its label says where it is found.
    const isFound = plan.home !== undefined && (plan.directory === undefined || plan.label !== undefined);
    const witness = !isFound ? {} : { witness: { path: witnessOf(home), name: plan.label ?? `host/${realm}/${name}` } };
    const store = new SqliteStore({
      path,
      realm,
      host: id,
      ...(isJournaled ? { journal: plan.record === true ? 'full' : 'contracts' } : { erases: true }),
      ...witness,
    });
    const keyHolder = (): Operator => openHome({ home, operatorSeed: join(home, 'operator.seed') });
    // With the key of this home as its authority, or a halt by rule could not be written before a person wrote one.
    const halts = plan.halts ?? new HaltRegister({ path: join(home, 'halt.db'), authority: keyHolder().alone });
    if (plan.halts === undefined) opened.push(() => halts.close());
    const rules = new AutomaticHalts({ register: halts, operator: keyHolder, scope: plan.scopes?.[0] ?? `host/${id}` });
    const peers = plan.peers ?? (plan.home === undefined || plan.bus !== undefined ? 'none' : 'machine');
    const contracts = (): Contract[] => [...rooms.flatMap((make) => make().contracts), ...(plan.contracts ?? [])];
    let incarnation = 0;
    let giveUp: Host['undelivered'] = () => {}; // until there is a host nothing is sent
    const onUndelivered: Host['undelivered'] = (envelope, refusal) => {
      telemetry.measure('skein_bus_undelivered_messages_total', 1);
      giveUp(envelope, refusal);
    };
    const member =
      peers === 'none'
        ? null
        : await Member.join({
            realm,
            host: id,
            home,
            nats: plan.nats ?? null,
            directory,
            clock,
            telemetry,
            observe: rules.observe,
            contracts: contracts(),
            onUndelivered,
            incarnation: () => incarnation,
          });
    if (member !== null) opened.push(() => member.close());
    const shared = plan.bus ?? member?.bus;
    const bus = shared ?? inProcessBus({ now: () => clock.now(), onUndelivered });
    const index = new LazyIndex(() => {
      const { records } = readStore(path);
      return keys === null ? records : unsealed(records, keys, segmentOf);
    });
    opened.push(() => index.close());
    // What this process says for its own agents has come over no line.
    const said = new WeakSet<Envelope>();
    const halt = haltPort({ register: halts, clock });
    const places = member === null ? null : registerDirectory(member.register);
    halt.onRecord(() => void soon(() => rules.look()));
    const host: Host = new Host({
      realm,
      host: id,
      rooms,
      store: seal(store),
      ...(isJournaled ? { journal: store } : {}),
      clock,
      bus,
      ...(places === null ? {} : { directory: places }),
      activities: embeddedActivities({ table: {}, exec: direct, blobs: fileBlobs(join(directory, 'blobs')), ...plan.activities }),
      telemetry,
      gate: gateOf(plan, home, address, contracts, rules.observe),
      halt,
      observe: rules.observe,
      // What is sealed nobody else can have changed, and its ledger says nothing that could be read here.
      ...(keys === null && plan.seal === undefined ? { witnessed: (letter) => readBurial(path, letter) as Json } : {}),
      ...(plan.scopes === undefined ? {} : { scopes: plan.scopes }),
      // What came over a line was read from a frame; what a program says here is held to the same limits, but for the size of the whole.
      verify: (envelope, again) =>
        shared === undefined || said.has(envelope) ? findUnsayable(envelope) : shared.verify(envelope, again),
      permit,
      ...(plan.idempotencyKeysMax === undefined ? {} : { idempotencyKeysMax: plan.idempotencyKeysMax }),
      flood: FLOOD,
      seed: `${realm}/${id}`,
      schedule: (turn) => void soon(turn),
      onCommitted(writes, loaded) {
        index.apply(writes, loaded);
        plan.onCommitted?.(writes, loaded);
      },
      onFailed(error) {
        if (plan.onFailed === undefined) throw error;
        plan.onFailed(error);
      },
    });
    await new Promise<void>((resolve, reject) => host.open((error) => (error === null ? resolve() : reject(error))));
    rules.look(); // at what was ordered while nobody ran
    opened.push(() => new Promise<void>((resolve) => host.close(resolve)));
    ({ incarnation } = host);
    giveUp = (envelope, refusal) => host.undelivered(envelope, refusal);
    member?.members.follow((fact) => host.learnKey(fact));
    if (plan.halts === undefined)
      opened.push(answerHalts(host, join(home, 'halt.db'), name, [`host/${id}`, ...(plan.scopes ?? [])]));
    const spoken: Pick<OpenHost, 'address' | 'say' | 'ask'> = {
      address,
      say: (contract, data, more) => say(host, { address, now: () => clock.now(), said }, contract, data, more),
      ask: (room, question) => new Promise((resolve, reject) => host.query(room, question, resolve, reject)),
    };
    if (plan.home !== undefined) {
      // Where there can be no socket its letters wait until it is closed.
      const commands = { ...letterCommands(spoken.say), ...plan.commands?.(spoken.say) };
      const served = await serveCommands(path, commands).catch(() => null);
      opened.push(() => served?.close());
    }
    const alerts = new HostAlerts({
      metrics,
      contracts: contracts(),
      keysPermille: () => host.keysPermille,
      isAway: () => bus.isAway === true,
      silent() {
        try {
          return silentHosts(halts, Date.now());
        } catch (error) {
          if (!(error instanceof HaltRecordError)) throw error;
          return 0; // nothing starts here without the record, and whoever is asked to start something says so
        }
      },
      say(alert) {
        plan.onAlert?.(alert);
        void spoken.say(system.AlertEvent, alert, { priority: 0 }).catch(() => {}); // it was closed meanwhile
      },
    });
    opened.push(() => alerts.close());
    const residence = places === null ? null : new Residence(spoken, places);
    await residence?.lookBack();
    hear(bus, address, host);
    opened.push(() => bus.detach(address));
    bus.join(address, allHosts(realm));
    const alone = (): Promise<never> => Promise.reject(new Error(`${address} has no peers: nothing moves to it or from it`));
    return {
      ...spoken,
      deliver: (envelope, acknowledge) => host.deliver(envelope, acknowledge),
      find: (request) => index.find(request),
      bus,
      register: member?.register ?? null,
      directory: places,
      adopt: (agent, left) => residence?.adopt(agent, left ?? null) ?? alone(),
      release(agent) {
        member?.stopSpeakingFor(agent);
        return residence?.release(agent) ?? alone();
      },
      get alerts() {
        return alerts.firing;
      },
      member,
      close: closeAll,
    };
  } catch (error) {
    await closeAll();
    throw error;
  }
}

/** The host ends what a halt covers by itself; whoever halted hears from here by name what that was. */
function answerHalts(host: Host, path: string, name: string, scopes: readonly string[]): () => Promise<void> {
  const stops = (level: HaltNotice['level']): boolean => level === 'HALTED' || level === 'KILLED';
  const watch = watchHalts(
    { path, who: `host ${name}`, scopes },
    {
      halt: ({ scope, level, whole }) => (stops(level) ? host.running(whole ? null : scope) : []),
      left: (names) => {
        const running = new Set(host.running(null));
        return names.filter((one) => running.has(one));
      },
      blind: () => host.endEffects(),
    },
  );
  return () => watch.close();
}

/** Takes what the bus brings. What finds no place now is offered again; a host that reloads is a full one. */
function hear(bus: Bus, address: string, host: Host): void {
  let waits = false;
  bus.attach(address, (envelope, _pull, received = envelope) => {
    const delivered = host.deliver(received);
    if (delivered.ok || (delivered.refusal.reason !== 'overloaded' && delivered.refusal.reason !== 'unavailable')) return true;
    if (!waits) {
      waits = true;
      setTimeout(() => {
        waits = false;
        bus.resume(address);
      }, FULL_MS);
    }
    return false;
  });
}

function say<T>(
  host: Host,
  { address, now, said }: { readonly address: string; readonly now: () => number; readonly said: WeakSet<Envelope> },
  contract: Contract<T>,
  data: T,
  spoken: Partial<Spoken<T>> = {},
): Promise<Json> {
  const id = randomBytes(16).toString('hex') as Id;
  const envelope = makeEnvelope(contract, data, { id, source: address, time: now(), subject: '', audience: address, ...spoken });
  said.add(envelope);
  return new Promise((resolve, reject) => {
    const offer = (left: number): void => {
      const answer = (refusal: Refusal | null, result: Json = null): void => {
        if (refusal === null || refusal.reason === 'duplicate') resolve(result);
        else if (left > 0 && (refusal.reason === 'unavailable' || refusal.reason === 'overloaded'))
          setTimeout(offer, OFFER_AGAIN_MS * 2 ** (OFFERS_MAX - left), left - 1);
        else reject(new Error(`${contract.type} was refused (${refusal.reason}): ${refusal.detail}`));
      };
      const delivered = host.deliver(envelope, answer);
      if (!delivered.ok) answer(delivered.refusal, delivered.result);
    };
    offer(OFFERS_MAX);
  });
}

function both(one: Telemetry, other: Telemetry | undefined): Telemetry {
  if (other === undefined) return one;
  return {
    measure(name, value) {
      one.measure(name, value);
      other.measure(name, value);
    },
  };
}

function gateOf(
  { rules = [], policy, passphrase }: HostPlan,
  home: string,
  address: string,
  spoken: () => readonly Contract[],
  breached: (seen: Observed) => void,
): Gate {
  const own = ruleGate(rules.map((rule) => ({ principal: `${address}/*`, verdict: 'allow', reason: 'own-work', ...rule })));
  if (policy !== undefined) return policy === null ? own : policy(own);
  const opened = gateInForce(new PolicyFiles(home, passphrase === undefined), own, spoken, breached);
  if (!opened.ok) throw new CannotStart(opened.problem);
  return opened.value;
}

/** Most hosts are never asked: the index is built from the store by the first question, and kept up from then on. */
class LazyIndex {
  readonly #stored: () => readonly StoredWrite[];
  #index: SqliteQuery | null = null;

  constructor(stored: () => readonly StoredWrite[]) {
    this.#stored = stored;
  }

  apply(writes: readonly RecordWrite[], loaded: boolean): void {
    this.#index?.apply(writes, loaded);
  }

  find(request: QueryRequest): Promise<QueryAnswer> {
    if (this.#index === null) {
      this.#index = new SqliteQuery();
      // What is durable and was not told yet comes again, in order: the last word on each record is the same.
      this.#index.apply(this.#stored(), true);
    }
    const index: Query = this.#index;
    return new Promise((resolve, reject) =>
      index.find(request, (error, answer) => (answer === null ? reject(error ?? new Error('no answer')) : resolve(answer))),
    );
  }

  close(): void {
    this.#index?.close();
  }
}
