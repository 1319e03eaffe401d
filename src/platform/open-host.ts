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
import { FLOOD, type GateRule, Host, registerDirectory, ruleGate } from '../host/index.ts';
import { system } from '../contracts/index.ts';
import type { Alert } from '../governance/index.ts';
import type { Id, Json } from '../kernel/index.ts';
import type {
  Bus,
  Gate,
  Membership,
  NatsPlace,
  Observed,
  Permit,
  Query,
  QueryAnswer,
  QueryRequest,
  RecordWrite,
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
import { gateInForce } from './policy/gate.ts';
import type { Problem } from './types.ts';
import type { OpenHost } from './host-handle.ts';
import { Residence } from './residence.ts';
import { HostAlerts } from './host-alerts.ts';

const OFFERS_MAX = 8; // a message that is not acknowledged within so many reloads of the host never will be
const OFFER_AGAIN_MS = 50; // then twice as long each time: a busy disk makes a reload take seconds
const FULL_MS = 1; // a host whose inbox is full has turns enough to work on meanwhile

/** Options of {@link openHost}. */
export interface HostOptions {
  /** Namespace of the hosts that belong together: 1 to 64 letters, digits, `_` or `-`. */
  readonly realm: string;
  /** Name of the host, unique in its realm. The host id is derived from it; a name of 12 hexadecimal digits is used as the id. */
  readonly name: string;
  /** Factories of the host's actors. They are called again each time the host loads or reloads its state. */
  readonly rooms: readonly (() => Room)[];
  /**
   * State directory, shared by the hosts of one machine: usually `<repository>/.skein`. Default: a temporary directory that `close`
   * removes.
   */
  readonly home?: string;
  /** Name of the host's ledger in `skein verify --all`. Default: `host/<realm>/<name>`. */
  readonly label?: string;
  /** Directory for this host's own files. Default: `<home>/hosts/<id>`. */
  readonly directory?: string;
  /**
   * A NATS server, such as `nats://10.0.0.5:4222`. The realm then spans all machines that reach the server and have the same
   * `realm.seed` in their state directory. Requires `home`.
   */
  readonly nats?: string | NatsPlace;
  /**
   * `machine` connects to the other hosts of the realm in the same state directory; `none` joins no bus. Default: `machine` if `home`
   * is given, otherwise `none`.
   */
  readonly peers?: 'machine' | 'none';
  /** A bus of your own, which also verifies incoming messages. Use it instead of `nats` and `peers`. */
  readonly bus?: Bus & Membership & Pick<MachineBus, 'verify'>;
  /** Contracts of messages that the actors only send. Built-in contracts and those that the actors receive are known already. */
  readonly contracts?: readonly Contract[];
  /** The functions that perform side effects for the actors. Without `exec`, programs run as children of this process. */
  readonly activities?: Partial<ActivitiesOptions>;
  /** The activities and gated messages that this host allows. An active policy can forbid them or permit more; the rest is denied. */
  readonly rules?: readonly HostRule[];
  /** Replaces the policy gate; `own` applies `rules`. `null` applies only `rules`. Default: the active policy of the state directory. */
  readonly policy?: ((own: Gate) => Gate) | null;
  /** @internal Wraps the gate that `policy` selects. */
  readonly wrapGate?: (gate: Gate, home: string) => Gate;
  /** @internal A further check of each incoming message, before it is journaled. */
  readonly screen?: (envelope: Envelope) => Refusal | null;
  /** An open halt record to use instead of `<home>/halt.db`. The caller then acknowledges halts and closes the record. */
  readonly halts?: HaltRegister;
  /** Halt scopes that stop this host, in addition to `global` and `host/<id>`. */
  readonly scopes?: readonly string[];
  /** A last check of each activity, after policy and halts: returns a refusal, or `null` to allow it. Default: allow. */
  readonly permit?: Permit;
  /**
   * Number of durable messages per day that the host can deduplicate. Each takes 30 bytes of memory, or 240 if an actor replied. At
   * three quarters of the limit new messages wait; the `idempotency-keys` alert fires before that. Default: 393,216. Maximum: 50 million.
   */
  readonly idempotencyKeysMax?: number;
  /** Receives every measurement that the host takes. */
  readonly telemetry?: Telemetry;
  /** Journals every input, whatever its contract specifies. Default: `false`. */
  readonly record?: boolean;
  /** Keeps no journal, so the host cannot be replayed. Use it when data deleted from records must not survive in journaled inputs. */
  readonly unjournaled?: true;
  /**
   * Encrypts records and ledger bodies with AES-256-GCM, with one key per table, and turns the journal off. The ledger can be verified
   * without the passphrase. Only a new host can be given one. Blobs that activities store are not encrypted.
   */
  readonly passphrase?: string;
  /** Wraps the store, for example to encrypt it with your own keys. */
  readonly seal?: (store: SqliteStore) => Store;
  /** Called when an alert fires or resolves. The ledger records it too. */
  readonly onAlert?: (alert: Alert) => void;
  /** Additional commands that the host serves on its control socket. */
  readonly commands?: (say: OpenHost['say']) => HostCommands;
  /** Called after each durable commit. If `loaded` is true, `writes` is the complete state and replaces all earlier writes. */
  readonly onCommitted?: (writes: readonly RecordWrite[], loaded: boolean) => void;
  /** Called when the host has stopped permanently, for example on a full disk. Default: the error is thrown as an uncaught exception. */
  readonly onFailed?: (error: Error) => void;
}

/** @deprecated Use {@link HostOptions}. */
export type HostPlan = HostOptions;

/** A rule in {@link HostOptions.rules}. By default it allows the named message or activity for this host's own actors. */
export type HostRule = Pick<GateRule, 'kind' | 'name'> & Partial<GateRule>;

export type { OpenHost };

/** The audience that reaches every host of a realm. Only for ephemeral messages: a durable message goes to one host. */
export function allHosts(realm: string): string {
  return subjectOf(realm, 'group', 'hosts');
}

/** A host cannot open because of its options or its state directory. The message states the cause and the fix. */
export class CannotStart extends Error {
  override readonly name = 'CannotStart';
  /** The same error in structured form, or `null` if there is only the message. */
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
    if (isSealed) throw new CannotStart(`the data in ${directory} is encrypted: open the host with its passphrase`);
    return null;
  }
  if (!isSealed && existsSync(join(directory, 'store.db')))
    throw new CannotStart(
      `the data in ${directory} is not encrypted: only a new host can have a passphrase, so use another name`,
    );
  const keys = new SegmentKeys({ path, master: masterOf(passphrase, `host ${id}`) });
  if (!isSealed) keys.rotate('ledger'); // a first one, so that the file says from now on that there is a seal
  return keys;
}

/**
 * Opens a host: a durable process that runs actors, with its store, ledger, policy gate and halt enforcement. It resumes from its
 * stored state if it has run before.
 *
 * @throws `CannotStart` if the options are invalid, the passphrase is missing, or the active policy does not allow the host to open.
 * @throws `StoreError` if the store cannot be opened; the code is `busy` if another process has this host open.
 * @throws `KeysError`, `HaltRecordError` or `RegisterError` if the keys, the halt record or the coordination store cannot be used.
 * @example
 * ```ts
 * const host = await openHost({ realm: 'shop', name: 'orders', home: '.skein', rooms: [() => new Orders()] });
 * await host.say(PlaceOrder, { item: 'tea' });
 * await host.close();
 * ```
 */
export async function openHost(plan: HostOptions): Promise<OpenHost> {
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
        '`nats` requires `home`, whose `realm.seed` authenticates the hosts, and cannot be combined with `bus` or `peers: none`',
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
    const gate = gateOf(plan, home, address, contracts, rules.observe);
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
      gate: plan.wrapGate?.(gate, home) ?? gate,
      halt,
      observe: rules.observe,
      // What is sealed nobody else can have changed, and its ledger says nothing that could be read here.
      ...(keys === null && plan.seal === undefined ? { witnessed: (letter) => readBurial(path, letter) as Json } : {}),
      ...(plan.scopes === undefined ? {} : { scopes: plan.scopes }),
      // What came over a line was read from a frame; what a program says here is held to the same limits, but for the size of the whole.
      verify: (envelope, again) =>
        (shared === undefined || said.has(envelope) ? findUnsayable(envelope) : shared.verify(envelope, again)) ??
        plan.screen?.(envelope) ??
        null,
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
    const alone = (): Promise<never> =>
      Promise.reject(new Error(`${address} has no peers, so it cannot adopt or release agents`));
    return {
      ...spoken,
      deliver: (envelope, acknowledge) => host.deliver(envelope, acknowledge),
      find: (request) => index.find(request),
      read: (room, query) => new Promise((resolve, reject) => host.read(room, query, resolve, reject)),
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
        else reject(new Error(`${contract.type} was rejected (${refusal.reason}): ${refusal.detail}`));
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
  { rules = [], policy, passphrase }: HostOptions,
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
    if (!loaded) return this.#index?.apply(writes, false);
    // A reload does not list cold records, so the next search rebuilds the index from the store.
    this.#index?.close();
    this.#index = null;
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
