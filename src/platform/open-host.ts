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
import { FLOOD, Host, registerDirectory, ruleGate } from '../core/host/index.ts';
import { HOST_ROOM } from '../core/contracts/host.ts';
import { system } from '../core/contracts/index.ts';
import { checkArgument, describeValue, is, type Json, messageOf, SkeinError, StorageError } from '../core/kernel/index.ts';
import type {
  Bus,
  Gate,
  Observed,
  Permit,
  Query,
  QueryAnswer,
  QueryRequest,
  RecordWrite,
  Store,
  StoredWrite,
  Telemetry,
} from '../core/ports/index.ts';
import { checking, type Contract, findUnsayable, isToken, subjectOf } from '../core/protocol/index.ts';
import { makePrivate } from '../runtime/embedded/home.ts';
import {
  committedAt,
  direct,
  embeddedActivities,
  embeddedClock,
  fileBlobs,
  haltPort,
  HaltRecordError,
  HaltRegister,
  inProcessBus,
  makeHome,
  masterOf,
  Metrics,
  type Operator,
  PeerBus,
  PolicyFiles,
  readBurial,
  readStore,
  SealedStore,
  SegmentKeys,
  type SegmentOf,
  SqliteQuery,
  SqliteStore,
  unsealed,
  witnessOf,
} from '../runtime/embedded/index.ts';
import { isEncrypted } from '../runtime/embedded/store/encryption.ts';
import { sqliteErasable } from '../runtime/embedded/store/erasable.ts';
import { hostPruner, keepExpiring } from '../runtime/embedded/store/retention.ts';
import { hostId } from './host-address.ts';
import { AutomaticHalts } from './halt/automatic-halts.ts';
import { openHome, silentHosts } from './halt/halts.ts';
import { HostHalts, ownScopes } from './halt/host-halts.ts';
import { Member } from './membership.ts';
import { letterCommands } from './dead-letters.ts';
import { guarded, warn } from './callbacks.ts';
import { anEnvelope, HostCalls } from './host-calls.ts';
import { type HostCommands, serveCommands } from './host-commands.ts';
import { checkedHostOptions, type HostOptions, type HostPlan, type HostRule } from './host-options.ts';
import { gateInForce } from './policy/gate.ts';
import type { Problem } from './types.ts';
import type { OpenHost } from './host-handle.ts';
import { Residence } from './residence.ts';
import { HostAlerts } from './host-alerts.ts';

const anAgent = is.matching(/^.{1,255}$/s, 'an address of at most 255 characters');
const REMOTE_COMMIT_MS = 250; // contracts' latency targets assume a local disk
const FULL_MS = 1; // a host whose inbox is full has turns enough to work on meanwhile

export type { HostOptions, HostPlan, HostRule, OpenHost };

/** The audience that reaches every host of a realm. Only for ephemeral messages: a durable message goes to one host. */
export function allHosts(realm: string): string {
  checkArgument(
    'allHosts',
    'realm',
    realm,
    is.rule('1 to 64 letters, digits, _ or -', (value) => typeof value === 'string' && isToken(value)),
  );
  return subjectOf(realm, 'group', 'hosts');
}

/** A host cannot open because of its options or its state directory. The message states the cause and the fix. */
export class CannotStart extends SkeinError {
  override readonly name = 'CannotStart';
  /** The same error in structured form, or `null` if there is only the message. */
  readonly problem: Problem | null;

  constructor(why: string | Problem, options?: ErrorOptions) {
    super('cannot-start', typeof why === 'string' ? why : [why.what, ...why.details, why.next].join('; '), options);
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
 * @throws `InvalidOptionError` if an option is unknown or has an invalid value.
 * @throws `CannotStart` if the name or realm is invalid, the passphrase is missing, or the active policy does not allow the host to open.
 * @throws `StoreError` if the store cannot be opened; the code is `busy` if another process has this host open.
 * @throws `KeysError`, `HaltRecordError` or `RegisterError` if the keys, the halt record or the coordination store cannot be used.
 * @example
 * ```ts
 * const host = await openHost({ realm: 'shop', name: 'orders', home: '.skein', rooms: [() => new Orders()] });
 * await host.say(PlaceOrder, { item: 'tea' });
 * await host.close();
 * ```
 */
export async function openHost(options: HostOptions): Promise<OpenHost> {
  const plan = checkedHostOptions(options);
  const { realm, name, rooms } = plan;
  // Plain JavaScript forgets them without a word, and a host without them dies later, far from here.
  if (!isToken(realm) || typeof name !== 'string' || name === '')
    throw new CannotStart(
      `a host needs a name, and a realm of 1 to 64 letters, digits, _ or -; it got the name ${describeValue(name)} and the realm ${describeValue(realm)}`,
    );
  checkArgument('openHost', 'rooms', rooms, is.listOf(is.function));
  const owner = `host ${realm}/${name}`;
  const onCommitted = guarded(`onCommitted of ${owner}`, plan.onCommitted);
  const onAlert = guarded(`onAlert of ${owner}`, plan.onAlert);
  const onFailed = guarded(`onFailed of ${owner}`, plan.onFailed ?? ((error) => warn(`${owner} has stopped: ${error.message}`)));
  const metrics = plan.telemetry instanceof Metrics ? plan.telemetry : new Metrics();
  const telemetry = metrics === plan.telemetry ? metrics : both(metrics, plan.telemetry, owner);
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
    mkdirSync(directory, { recursive: true, mode: 0o700 });
    if (plan.directory === undefined) makePrivate(directory);
    const path = join(directory, 'store.db');
    const keys = keysOf(plan.passphrase, directory, id);
    const seal = plan.seal ?? ((file: SqliteStore): Store => (keys === null ? file : new SealedStore(file, keys, segmentOf)));
    const isJournaled = plan.unjournaled !== true && keys === null;
    const { backend } = plan;
    const clock = embeddedClock({ floor: (await backend?.committedAt(realm, id)) ?? committedAt(path) });
    // What lies in a place of its own is nobody's to answer for, unless its label says where it is found.
    const isFound = plan.home !== undefined && (plan.directory === undefined || plan.label !== undefined);
    const witness = !isFound ? {} : { witness: { path: witnessOf(home), name: plan.label ?? `host/${realm}/${name}` } };
    const journaling = isJournaled ? ({ journal: plan.record === true ? 'full' : 'contracts' } as const) : null;
    const store =
      backend?.store({ realm, host: id, name, ...journaling }) ??
      new SqliteStore({
        path,
        realm,
        host: id,
        ...(journaling ?? { erases: true }),
        ...witness,
        ...(plan.sharedThread === true ? { sharedThread: true } : {}),
        ...(plan.digestsSent === true ? { digestsSent: true } : {}),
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
    const base = shared ?? inProcessBus({ now: () => clock.now(), onUndelivered });
    const bus = plan.overlay?.wrap(base) ?? base;
    const index = new LazyIndex(() => {
      const { records } = readStore(path);
      return keys === null ? records : unsealed(records, keys, segmentOf);
    });
    opened.push(() => index.close());
    const halt = haltPort({ register: halts, clock });
    const scopes = [...ownScopes(realm, name, plan.label), ...(plan.scopes ?? [])];
    const hostHalts = new HostHalts();
    const places = member === null ? null : registerDirectory(member.register);
    halt.onRecord(() => void soon(() => rules.look()));
    const isSecret = keys !== null || (backend?.isEncrypted ?? isEncrypted(directory));
    const gate = gateOf(plan, new PolicyFiles(home, !isSecret), address, contracts, rules.observe);
    let reportStorageFailure: (error: Error) => void = () => {}; // until there are alerts
    const host: Host = new Host({
      realm,
      host: id,
      rooms,
      store: store instanceof SqliteStore ? seal(store) : store,
      ...(isJournaled ? { journal: store } : {}),
      clock,
      bus,
      ...(places === null ? {} : { directory: places }),
      activities: embeddedActivities({
        table: {},
        now: () => clock.now(),
        exec: direct,
        blobs: backend?.blobs ?? fileBlobs(join(directory, 'blobs')),
        ...plan.activities,
      }),
      telemetry,
      gate: plan.wrapGate?.(gate, home) ?? gate,
      halt: hostHalts.gate(halt),
      observe: rules.observe,
      // What is sealed nobody else can have changed, and its ledger says nothing that could be read here.
      ...(keys === null && plan.seal === undefined && backend === undefined
        ? { witnessed: (letter) => readBurial(path, letter) as Json }
        : {}),
      scopes,
      // What came over a line was read from a frame; what a program says here is held to the same limits, but for the size of the whole.
      verify: (envelope, again) =>
        (shared === undefined || calls.isLocal(envelope) || plan.overlay?.carries(envelope) === true
          ? findUnsayable(envelope)
          : shared.verify(envelope, again)) ??
        plan.screen?.(envelope) ??
        null,
      permit: permitOf(plan),
      ...(plan.idempotencyKeysMax === undefined ? {} : { idempotencyKeysMax: plan.idempotencyKeysMax }),
      flood: FLOOD,
      secret: randomBytes(16).toString('hex'),
      waitsForSpace: plan.waitsForSpace ?? plan.onFailed === undefined,
      seed: `${realm}/${id}`,
      schedule: (turn) => void soon(turn),
      onCommitted(writes, loaded) {
        index.apply(writes, loaded);
        onCommitted(writes, loaded);
      },
      onStoreFailed(error, refused) {
        plan.onStoreFailed?.(error, refused);
        reportStorageFailure(error);
      },
      onFailed(error) {
        calls.fail(error);
        onFailed(error);
      },
    });
    const calls: HostCalls = new HostCalls(host, address, () => clock.now());
    await new Promise<void>((resolve, reject) => host.open((error) => (error === null ? resolve() : reject(error))));
    rules.look(); // at what was ordered while nobody ran
    opened.push(() => new Promise<void>((resolve) => host.close(resolve)));
    ({ incarnation } = host);
    giveUp = (envelope, refusal) => host.undelivered(envelope, refusal);
    member?.members.follow((fact) => host.learnKey(fact));
    const actors = rooms.map((make) => make().name);
    const anActor = is.oneOf(HOST_ROOM, ...actors);
    const withActor = <T>(method: string, room: string, call: Parameters<typeof calls.run<T>>[0]): Promise<T> =>
      calls.run<T>((resolve, reject) => {
        checkArgument(method, 'room', room, anActor);
        call(resolve, reject);
      });
    if (plan.halts === undefined) {
      const activityScopes = [...actors.map((actor) => `room/${actor}`), ...(plan.activityScopes ?? [])];
      const watched = { path: join(home, 'halt.db'), realm, name, scopes, activityScopes };
      opened.push(hostHalts.watch(host, { ...watched, peers: () => (member?.bus instanceof PeerBus ? member.bus.peers : []) }));
    }
    const spoken: Pick<OpenHost, 'address' | 'say' | 'ask'> = {
      address,
      say: (contract, data, more) => calls.say(contract, data, more),
      ask: (room, question) => withActor('ask', room, (resolve, reject) => host.query(room, question, resolve, reject)),
    };
    const alerts = new HostAlerts({
      metrics,
      contracts: contracts(),
      targetMsMin: backend === undefined ? 0 : REMOTE_COMMIT_MS,
      isAway: () => bus.isAway === true,
      clockAheadMs: () => Math.max(0, clock.now() - Date.now()),
      silent() {
        try {
          return silentHosts(halts, Date.now());
        } catch (error) {
          if (!(error instanceof HaltRecordError)) throw error;
          return 0; // nothing starts here without the record, and whoever is asked to start something says so
        }
      },
      say(alert) {
        onAlert(alert);
        void spoken.say(system.AlertEvent, alert, { priority: 0 }).catch(() => {}); // it was closed meanwhile
      },
    });
    opened.push(() => alerts.close());
    reportStorageFailure = (error) => alerts.storeFailed(error);
    // On a backend the host only records prunings: its node plans them and carries them out.
    const pruner = hostPruner(path, (entry) => host.audit(entry), backend === undefined ? plan.retention : undefined);
    opened.push(() => pruner.close());
    // A node's log also has the decisions of partitions that have moved away.
    const decider = backend === undefined ? hostId(realm, name) : undefined;
    if (plan.retention !== undefined)
      opened.push(
        keepExpiring('the policy log', plan.retention, (before) => new PolicyFiles(home).expireDecisions(before, decider)),
      );
    if (plan.home !== undefined) {
      // Where there can be no socket its letters wait until it is closed.
      const commands: HostCommands = {
        ...letterCommands(spoken.say),
        ...hostHalts.commands(host),
        ...pruner.commands,
        metrics: async () => ({
          ok: true,
          measured: metrics.read(),
          alerts: alerts.firing,
          failure: calls.failure?.message ?? null,
        }),
        ...plan.commands?.(spoken.say),
      };
      const served = backend === undefined ? await serveCommands(path, commands).catch(() => null) : null;
      opened.push(backend?.serve?.(commands) ?? (() => served?.close()));
    }
    const residence = places === null ? null : new Residence(spoken, places);
    await residence?.lookBack();
    hear(bus, address, host);
    opened.push(() => bus.detach(address));
    opened.push(() => plan.overlay?.close());
    bus.join(address, allHosts(realm));
    const alone = (): Promise<never> =>
      Promise.reject(new SkeinError('no-peers', `${address} has no peers, so it cannot adopt or release agents`));
    let closing: Promise<void> | null = null;
    return {
      ...spoken,
      deliver(envelope, acknowledge) {
        checkArgument('deliver', 'envelope', envelope, anEnvelope);
        checkArgument('deliver', 'acknowledge', acknowledge, is.optional(is.nullable(is.function)));
        return host.deliver(envelope, acknowledge && guarded(`acknowledge of ${owner}`, acknowledge));
      },
      find: (request) => calls.run((resolve, reject) => void index.find(request).then(resolve, reject)),
      read: (room, query) => withActor('read', room, (resolve, reject) => host.read(room, query, resolve, reject)),
      bus,
      register: member?.register ?? null,
      directory: places,
      async adopt(agent, left) {
        checkArgument('adopt', 'agent', agent, anAgent);
        checkArgument('adopt', 'left', left, is.optional(is.nullable(is.object)));
        return residence?.adopt(agent, left ?? null) ?? alone();
      },
      async release(agent) {
        checkArgument('release', 'agent', agent, anAgent);
        member?.stopSpeakingFor(agent);
        return residence?.release(agent) ?? alone();
      },
      get alerts() {
        return alerts.firing;
      },
      submit: (room, requests) => calls.submit(room, requests),
      erasable: async () => backend?.erasable(realm, id) ?? sqliteErasable(path, store as SqliteStore),
      reportStorageFailure: (error) => reportStorageFailure(new Error(messageOf(error))),
      member,
      close() {
        calls.close();
        return (closing ??= closeAll());
      },
    };
  } catch (error) {
    await closeAll();
    const { code } = (error ?? {}) as NodeJS.ErrnoException;
    if (code === 'ENOSPC' || code === 'EDQUOT')
      throw new StorageError(`${owner} cannot open: ${messageOf(error)}`, { cause: error });
    throw error;
  }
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

function both(own: Telemetry, given: Telemetry | undefined, owner: string): Telemetry {
  if (given === undefined) return own;
  const measure = guarded(`telemetry of ${owner}`, (name: string, value: number) => given.measure(name, value));
  return {
    measure(name, value) {
      own.measure(name, value);
      measure(name, value);
    },
  };
}

function permitOf({ permit }: HostOptions): Permit {
  if (permit === undefined) return () => null;
  return (request) => {
    try {
      return permit(request);
    } catch (error) {
      return { reason: 'denied', detail: `the permit function threw: ${messageOf(error)}` };
    }
  };
}

function gateOf(
  { rules = [], policy }: HostOptions,
  files: PolicyFiles,
  address: string,
  spoken: () => readonly Contract[],
  breached: (seen: Observed) => void,
): Gate {
  const own = ruleGate(rules.map((rule) => ({ principal: `${address}/*`, verdict: 'allow', reason: 'own-work', ...rule })));
  if (policy !== undefined) return policy === null ? own : policy(own);
  const opened = gateInForce(files, own, spoken, breached);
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
