/**
 * `openHost`: assembles a host for the given actors from its store, clock, keys, halt record,
 * policy gate, activities, journal, search index and bus. Hosts of a realm that share a state
 * directory discover each other, whether they run in one process, in worker threads or in separate
 * processes. This module has no domain logic; features observe their state through `onCommitted`.
 *
 *   <home>/  halt.db · operator.seed · policy/ · register.db        shared by all hosts of the state directory
 *            realm.seed                                             authenticates hosts on other machines
 *   <home>/hosts/<host>/  store.db · identity.seed · blobs/         one host's own files
 */
import { randomBytes } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setImmediate as soon } from 'node:timers';
import { FLOOD } from '../core/host/flood.ts';
import { Host } from '../core/host/host.ts';
import type { HostOptions as CoreOptions } from '../core/host/options.ts';
import { registerDirectory } from '../core/host/directory.ts';
import { ruleGate } from '../core/host/rule-gate.ts';
import { HOST_ACTOR } from '../core/contracts/host.ts';
import { system } from '../core/contracts/index.ts';
import {
  checkArgument,
  describeValue,
  is,
  errorMessage,
  SkeinError,
  StorageError,
} from '../core/kernel/index.ts';
import type {
  Bus,
  Clock,
  Directory,
  Gate,
  Observed,
  Permit,
  Telemetry,
} from '../core/ports/index.ts';
import {
  validatorLibrary,
  type Contract,
  findEncodingProblem,
  isToken,
  formatSubject,
} from '../core/protocol/index.ts';
// oxlint-disable-next-line import/no-unassigned-import -- registers the loader of the validator, which every host needs
import '../runtime/embedded/schema-library.ts';
import type { Operator } from '../runtime/embedded/index.ts';
import { embeddedActivities } from '../runtime/embedded/activities.ts';
import { fileBlobs } from '../runtime/embedded/blobs.ts';
import { inProcessBus } from '../runtime/embedded/bus/in-process-bus.ts';
import { PeerBus } from '../runtime/embedded/bus/peer-bus.ts';
import { embeddedClock } from '../runtime/embedded/clock.ts';
import { direct } from '../runtime/embedded/exec.ts';
import { haltPort } from '../runtime/embedded/halt/port.ts';
import { HaltRecordError, HaltRegister } from '../runtime/embedded/halt/register.ts';
import { Metrics } from '../runtime/embedded/metrics.ts';
import { PolicyFiles } from '../runtime/embedded/policy/files.ts';
import { committedAt } from '../runtime/embedded/store/reading.ts';
import { SqliteStore } from '../runtime/embedded/store/sqlite-store.ts';
import { sqliteErasable } from '../runtime/embedded/store/erasable.ts';
import { hostPruner, keepExpiring } from '../runtime/embedded/store/pruning/retention.ts';
import { inEmptyContext } from './empty-context.ts';
import { hostId } from './host-address.ts';
import { adoptRepositoryHalts } from './halt/working-trees.ts';
import { AutomaticHalts } from './halt/automatic-halts.ts';
import { openHome, countSilentHosts } from './halt/halts.ts';
import { HostHalts, ownScopes } from './halt/host-halts.ts';
import { Member } from './membership.ts';
import { deadLetterCommands } from './dead-letters.ts';
import { guarded, warn } from './callbacks.ts';
import { anEnvelope, HostCalls } from './host-calls.ts';
import { type HostCommands, serveCommands } from './host-commands.ts';
import {
  CannotStart,
  checkedHostOptions,
  HOST_RULES,
  type HostOptions,
  type HostRule,
} from './host-options.ts';
import { CONFIG_RULES, type HostConfig, toHostConfig } from './host-config.ts';
import { openActiveGate } from './policy/gate.ts';
import type { OpenHost } from './host-handle.ts';
import { AgentOwnership } from './agent-ownership.ts';
import { HostStorage, type LazyIndex } from './host-storage.ts';
import { HostAlerts } from './host-alerts.ts';

const anAgent = is.matching(/^.{1,255}$/s, 'an address of at most 255 characters');
// The lowest latency target on a remote backend; contracts assume a local disk.
const REMOTE_COMMIT_MS = 250;
const INBOX_FULL_RETRY_MS = 1; // how long the bus pauses delivery when the host's inbox is full

/** What to close, in reverse order, when the host closes or fails to open. */
type Cleanups = (() => unknown)[];
type HaltRecord = NonNullable<HostConfig['halts']>;

export { CannotStart };
export type { HostConfig, HostOptions, HostRule, OpenHost };

/**
 * The audience that reaches every host of a realm. Only for ephemeral messages: a durable message
 * goes to one host.
 */
export function allHosts(realm: string): string {
  checkArgument(
    'allHosts',
    'realm',
    realm,
    is.rule(
      '1 to 64 letters, digits, _ or -',
      (value) => typeof value === 'string' && isToken(value),
    ),
  );
  return formatSubject(realm, 'group', 'hosts');
}

/**
 * Opens a host: a durable process that runs actors, with its store, ledger, policy gate and halt
 * enforcement. It resumes from its stored state if it has run before.
 *
 * @throws `InvalidOptionError` if an option is unknown or has an invalid value.
 * @throws `CannotStart` if the name or realm is invalid, the passphrase is missing, or the active
 *   policy does not allow the host to open.
 * @throws `StoreError` if the store cannot be opened; the code is `busy` if another process has
 *   this host open.
 * @throws `KeysError`, `HaltRecordError` or `RegisterError` if the keys, the halt record or the
 *   coordination store cannot be used.
 * @example
 * ```ts
 * const host = await openHost({ realm: 'shop', name: 'orders', home: '.skein', rooms: [() => new Orders()] });
 * await host.say(PlaceOrder, { item: 'tea' });
 * await host.close();
 * ```
 */
export async function openHost(options: HostOptions): Promise<OpenHost> {
  const checked = checkedHostOptions(options, HOST_RULES);
  checkIdentity(checked);
  checkArgument('openHost', 'rooms', checked.rooms, is.listOf(is.function));
  return startHost(toHostConfig(checked));
}

/** `openHost` for Skein's own features, without the translation of public names. */
export async function startHost(config: HostConfig): Promise<OpenHost> {
  // The features pass on some of their users' options unchecked.
  const options = checkedHostOptions(config, CONFIG_RULES);
  checkIdentity(options);
  const reporting = createReporting(options);

  const cleanups: Cleanups = [];
  try {
    return await inEmptyContext(() => assembleHost(options, reporting, cleanups));
  } catch (error) {
    await closeAll(cleanups);
    const { code } = (error ?? {}) as NodeJS.ErrnoException;
    if (code === 'ENOSPC' || code === 'EDQUOT') {
      throw new StorageError(`${reporting.owner} cannot open: ${errorMessage(error)}`, {
        cause: error,
      });
    }
    throw error;
  }
}

/** Where a host reports to: the caller's callbacks, and the metrics. */
interface Reporting extends Required<Pick<HostConfig, 'onCommitted' | 'onAlert' | 'onFailed'>> {
  /** Names the host in warnings and errors. */
  readonly owner: string;
  readonly metrics: Metrics;
  readonly telemetry: Telemetry;
}

/** What the steps of opening a host share: its identity and local resources. */
interface HostContext {
  readonly options: HostConfig;
  readonly reporting: Reporting;
  readonly cleanups: Cleanups;
  readonly home: string;
  readonly id: string;
  readonly address: string;
  readonly storage: HostStorage;
  readonly store: ReturnType<HostStorage['createStore']>;
  readonly clock: Clock;
  readonly halts: HaltRecord;
  readonly automaticHalts: AutomaticHalts;
}

/** The core `Host`, and the objects that are wired to it. */
interface HostParts {
  readonly host: Host;
  readonly calls: HostCalls;
  readonly member: Member | null;
  readonly bus: OpenHost['bus'];
  readonly index: LazyIndex;
  readonly agentDirectory: Directory | null;
  readonly hostHalts: HostHalts;
  readonly scopes: readonly string[];
}

type ActorMethods = Pick<OpenHost, 'address' | 'say' | 'ask' | 'read'>;

/** Opens the parts of a host in order. If it rejects, the caller runs `cleanups`. */
async function assembleHost(
  options: HostConfig,
  reporting: Reporting,
  cleanups: Cleanups,
): Promise<OpenHost> {
  // A backend, such as a cluster's PostgreSQL database, replaces the host's local SQLite store and
  // blobs.
  const { realm, name, backend } = options;
  // Loads the schema validator now, so that the first message does not wait for it.
  validatorLibrary();

  const home = chooseHome(options, cleanups);
  const id = hostId(realm, name);
  const address = `host:${realm}/${id}`;
  const storage = new HostStorage(options, home, id);
  const { path } = storage;
  // Host time starts no earlier than the last commit, so that it never goes back across a restart.
  const clock = embeddedClock({
    ...options.clocks,
    floor: (await backend?.committedAt(realm, id)) ?? committedAt(path),
  });
  const store = storage.createStore();
  const { halts, automaticHalts } = openHaltRecord(options, home, id, cleanups);
  const context: HostContext = {
    options,
    reporting,
    cleanups,
    home,
    id,
    address,
    storage,
    store,
    clock,
    halts,
    automaticHalts,
  };

  let incarnation = 0;
  // Replaced once the host exists; nothing is sent before then.
  let reportUndelivered: Host['undelivered'] = () => {};
  const onUndelivered: Host['undelivered'] = (envelope, refusal) => {
    reporting.telemetry.measure('skein_bus_undelivered_messages_total', 1);
    reportUndelivered(envelope, refusal);
  };
  const member = hasPeers(options)
    ? await joinRealm(context, onUndelivered, () => incarnation)
    : null;
  if (member !== null) cleanups.push(() => member.close());

  // Replaced below, once the alerts exist.
  let reportStorageFailure: (error: Error) => void = () => {};
  const parts = createHost(context, member, onUndelivered, (error) => reportStorageFailure(error));
  const { host, calls, bus, agentDirectory } = parts;

  const failure = await new Promise<Error | null>((resolve) => host.open(resolve));
  if (failure !== null) throw failure;

  automaticHalts.checkNewOrders(); // checks the orders that were written while no host ran
  cleanups.push(() => new Promise<void>((resolve) => host.close(resolve)));
  ({ incarnation } = host);
  reportUndelivered = (envelope, refusal) => host.undelivered(envelope, refusal);
  member?.members.follow((fact) => host.learnKey(fact));
  const actors = options.actors.map((make) => make().name);
  // Apply and acknowledge halts. A caller that supplies its own halt record does that itself.
  if (options.halts === undefined) watchHalts(context, parts, actors);

  const hostApi = actorMethods(host, calls, address, actors);
  const alerts = startAlerts(context, bus, hostApi);
  reportStorageFailure = (error) => alerts.storeFailed(error);
  const pruner = startRetention(options, host, home, path, cleanups);
  if (options.home !== undefined) {
    // The command socket is optional. If it cannot be created, dead letters can only be retried or
    // dropped once the host is closed.
    const commands = socketCommands(context, parts, hostApi.say, pruner.commands, alerts);
    const served =
      backend === undefined ? await serveCommands(path, commands).catch(() => null) : null;
    cleanups.push(backend?.serve?.(commands) ?? (() => served?.close()));
  }

  const ownership = agentDirectory === null ? null : new AgentOwnership(hostApi, agentDirectory);
  await ownership?.releaseMovedAgents();
  attachToBus(bus, address, host);
  cleanups.push(() => bus.detach(address));
  cleanups.push(() => options.overlay?.close());
  bus.join(address, allHosts(realm));
  return createHandle(context, parts, hostApi, alerts, ownership);
}

async function closeAll(cleanups: Cleanups): Promise<void> {
  for (const close of cleanups.splice(0).toReversed()) await close();
}

function checkIdentity({ realm, name }: Pick<HostConfig, 'realm' | 'name'>): void {
  // JavaScript callers can omit these unnoticed, and the host would then fail much later with an
  // obscure error.
  if (!isToken(realm) || typeof name !== 'string' || name === '') {
    throw new CannotStart(
      `a host needs a name, and a realm of 1 to 64 letters, digits, _ or -; it got the name ${describeValue(name)} and the realm ${describeValue(realm)}`,
    );
  }
}

function createReporting(options: HostConfig): Reporting {
  const owner = `host ${options.realm}/${options.name}`;
  // `guarded` wraps a user's callback, so that its errors become warnings instead of reaching the
  // host.
  const onCommitted = guarded(`onCommitted of ${owner}`, options.onCommitted);
  const onAlert = guarded(`onAlert of ${owner}`, options.onAlert);
  const onFailed = guarded(
    `onFailed of ${owner}`,
    options.onFailed ?? ((error) => warn(`${owner} has stopped: ${error.message}`)),
  );
  const metrics = options.telemetry instanceof Metrics ? options.telemetry : new Metrics();
  const telemetry =
    metrics === options.telemetry ? metrics : teeTelemetry(metrics, options.telemetry, owner);
  return { owner, onCommitted, onAlert, onFailed, metrics, telemetry };
}

/** Returns the given state directory, or creates a temporary one. */
function chooseHome(options: HostConfig, cleanups: Cleanups): string {
  if (
    options.nats !== undefined &&
    (options.home === undefined || options.peers === 'none' || options.bus !== undefined)
  ) {
    throw new CannotStart(
      '`nats` requires `home`, whose `realm.seed` authenticates the hosts, and cannot be combined with `bus` or `peers: none`',
    );
  }
  const home = options.home ?? mkdtempSync(join(tmpdir(), 'skein-host-'));
  if (options.home === undefined) {
    cleanups.push(() => rmSync(home, { recursive: true, force: true }));
  }
  return home;
}

function openHaltRecord(
  options: HostConfig,
  home: string,
  id: string,
  cleanups: Cleanups,
): { halts: HaltRecord; automaticHalts: AutomaticHalts } {
  const openOperatorKey = (): Operator =>
    openHome({ home, operatorSeed: join(home, 'operator.seed') });
  // Open the halt record, the shared log of halt orders. A new record trusts this directory's key,
  // so that an automatic halt can be signed before any operator has used the record.
  const halts =
    options.halts ??
    new HaltRegister({ path: join(home, 'halt.db'), authority: openOperatorKey().alone });
  if (options.halts === undefined) cleanups.push(() => halts.close());
  if (halts instanceof HaltRegister) adoptRepositoryHalts(halts, openOperatorKey);
  const automaticHalts = new AutomaticHalts({
    register: halts,
    operator: openOperatorKey,
    scope: options.scopes?.[0] ?? `host/${id}`,
  });
  return { halts, automaticHalts };
}

function hasPeers(options: HostConfig): boolean {
  const peers =
    options.peers ?? (options.home === undefined || options.bus !== undefined ? 'none' : 'machine');
  return peers !== 'none';
}

function listContracts({ actors, contracts = [] }: HostConfig): Contract[] {
  return [...actors.flatMap((make) => make().contracts), ...contracts];
}

function joinRealm(
  { options, reporting, home, id, storage, clock, automaticHalts }: HostContext,
  onUndelivered: Host['undelivered'],
  incarnation: () => number,
): Promise<Member> {
  return Member.join({
    realm: options.realm,
    host: id,
    home,
    nats: options.nats ?? null,
    directory: storage.directory,
    clock,
    telemetry: reporting.telemetry,
    observe: automaticHalts.observe,
    contracts: listContracts(options),
    onUndelivered,
    incarnation,
  });
}

/** Creates the core `Host` with its ports. The host is not open yet. */
function createHost(
  context: HostContext,
  member: Member | null,
  onUndelivered: Host['undelivered'],
  reportStorageFailure: (error: Error) => void,
): HostParts {
  const {
    options,
    reporting,
    cleanups,
    home,
    address,
    storage,
    store,
    clock,
    halts,
    automaticHalts,
  } = context;
  // The bus that connects this host to others. A host without peers gets a private in-process bus
  // instead.
  const sharedBus = options.bus ?? member?.bus;
  const base = sharedBus ?? inProcessBus({ now: () => clock.now(), onUndelivered });
  const bus = options.overlay?.wrap(base) ?? base;

  const index = storage.createIndex();
  cleanups.push(() => index.close());
  const halt = haltPort({ register: halts, clock });
  const scopes = [
    ...ownScopes(options.realm, options.name, options.label),
    ...(options.scopes ?? []),
  ];
  const hostHalts = new HostHalts();
  const agentDirectory = member === null ? null : registerDirectory(member.register);
  halt.onRecord(() => void soon(() => automaticHalts.checkNewOrders()));
  // An encrypted host writes nothing to the log of policy decisions, because the inputs of its
  // decisions are secret.
  const gate = buildGate(
    options,
    new PolicyFiles(home, !storage.isEncrypted),
    address,
    automaticHalts.observe,
  );

  const host: Host = new Host({
    store: store instanceof SqliteStore ? storage.withEncryption(store) : store,
    ...(storage.isJournaled ? { journal: store } : {}),
    clock,
    bus,
    ...(agentDirectory === null ? {} : { directory: agentDirectory }),
    activities: createActivities(context),
    telemetry: reporting.telemetry,
    gate: options.wrapGate?.(gate, home) ?? gate,
    halt: hostHalts.gate(halt),
    observe: automaticHalts.observe,
    ...storage.deadLetterWitness(),
    scopes,
    // The bus verifies the signature of a message from another host. A message from this process or
    // from the `overlay` connections has no signature. It is only checked against the limits of the
    // wire format, except the limit on total size. `again` is true for a retried dead letter.
    verify: (envelope, again) =>
      (sharedBus === undefined ||
      calls.isLocal(envelope) ||
      options.overlay?.carries(envelope) === true
        ? findEncodingProblem(envelope)
        : sharedBus.verify(envelope, again)) ??
      options.screen?.(envelope) ??
      null,
    ...hostSettings(options, context.id),
    onCommitted(writes, loaded) {
      index.apply(writes, loaded);
      reporting.onCommitted(writes, loaded);
    },
    onStoreFailed(error, refused) {
      options.onStoreFailed?.(error, refused);
      reportStorageFailure(error);
    },
    onFailed(error) {
      calls.fail(error);
      reporting.onFailed(error);
    },
  });
  const calls: HostCalls = new HostCalls(host, address, () => clock.now());
  return { host, calls, member, bus, index, agentDirectory, hostHalts, scopes };
}

function createActivities({ options, storage, clock }: HostContext): CoreOptions['activities'] {
  return embeddedActivities({
    table: {},
    now: () => clock.now(),
    exec: direct,
    blobs: options.backend?.blobs ?? fileBlobs(join(storage.directory, 'blobs')),
    ...options.activities,
  });
}

/** The options of the core `Host` that depend on none of its ports. */
function hostSettings(
  options: HostConfig,
  id: string,
): Omit<
  CoreOptions,
  'store' | 'clock' | 'bus' | 'activities' | 'telemetry' | 'onCommitted' | 'onFailed'
> {
  const { realm, actors } = options;
  return {
    realm,
    host: id,
    actors,
    permit: guardedPermit(options),
    ...(options.idempotencyKeysMax === undefined
      ? {}
      : { idempotencyKeysMax: options.idempotencyKeysMax }),
    // The rate limit on messages from one sender.
    flood: FLOOD,
    // A new store derives from this the secret with which it hashes idempotency keys.
    secret: randomBytes(16).toString('hex'),
    waitsForSpace: options.waitsForSpace ?? options.onFailed === undefined,
    seed: `${realm}/${id}`,
    hasTimedIds: true,
    schedule: (turn) => void soon(turn),
  };
}

function watchHalts(
  { options, cleanups, home }: HostContext,
  { host, member, hostHalts, scopes }: HostParts,
  actors: readonly string[],
): void {
  const { realm, name } = options;
  const activityScopes = [
    ...actors.map((actor) => `room/${actor}`),
    ...(options.activityScopes ?? []),
  ];
  const watched = { path: join(home, 'halt.db'), realm, name, scopes, activityScopes };
  cleanups.push(
    hostHalts.watch(host, {
      ...watched,
      peers: () => (member?.bus instanceof PeerBus ? member.bus.peers : []),
    }),
  );
}

function startAlerts(
  { options, reporting, cleanups, clock, halts }: HostContext,
  bus: HostParts['bus'],
  hostApi: ActorMethods,
): HostAlerts {
  const { metrics, onAlert } = reporting;
  const alerts = new HostAlerts({
    metrics,
    contracts: listContracts(options),
    targetMsMin: options.backend === undefined ? 0 : REMOTE_COMMIT_MS,
    // Whether the bus's transport is down.
    isAway: () => bus.isAway === true,
    clockAheadMs: () => Math.max(0, clock.now() - Date.now()),
    silent: () => countUnacknowledged(halts),
    say(alert) {
      onAlert(alert);
      // The host has closed in the meantime.
      void hostApi.say(system.AlertEvent, alert, { priority: 0 }).catch(() => {});
    },
  });
  cleanups.push(() => alerts.close());
  return alerts;
}

/** Counts the processes that have not acknowledged a halt in time. */
function countUnacknowledged(halts: HaltRecord): number {
  try {
    return countSilentHosts(halts, Date.now());
  } catch (error) {
    if (!(error instanceof HaltRecordError)) throw error;
    return 0; // an unreadable halt record already blocks all work, and is reported separately
  }
}

function startRetention(
  options: HostConfig,
  host: Host,
  home: string,
  path: string,
  cleanups: Cleanups,
): ReturnType<typeof hostPruner> {
  const { realm, name, backend } = options;
  // The pruner deletes old history. With a backend it gets no `retention`: the cluster node does
  // the pruning, and the host only records it in its ledger.
  const pruner = hostPruner(
    path,
    (entry) => host.audit(entry),
    backend === undefined ? options.retention : undefined,
  );
  cleanups.push(() => pruner.close());
  // Retention also applies to the log of policy decisions. A standalone host passes its id as
  // `decider`, and so expires only its own decisions. A cluster node expires the whole log, which
  // includes the decisions of partitions that have moved to other nodes.
  const decider = backend === undefined ? hostId(realm, name) : undefined;
  if (options.retention !== undefined) {
    cleanups.push(
      keepExpiring('the policy log', options.retention, (before) =>
        new PolicyFiles(home).expireDecisions(before, decider),
      ),
    );
  }
  return pruner;
}

function socketCommands(
  { options, reporting }: HostContext,
  { host, calls, hostHalts }: HostParts,
  say: OpenHost['say'],
  pruning: HostCommands,
  alerts: HostAlerts,
): HostCommands {
  return {
    ...deadLetterCommands(say),
    ...hostHalts.commands(host),
    ...pruning,
    metrics: async () => ({
      ok: true,
      measured: reporting.metrics.read(),
      alerts: alerts.firing,
      failure: calls.failure?.message ?? null,
    }),
    ...options.commands?.(say),
  };
}

function createHandle(
  { options, reporting, cleanups, id, address, storage, store }: HostContext,
  { host, calls, member, bus, index, agentDirectory }: HostParts,
  hostApi: ActorMethods,
  alerts: HostAlerts,
  ownership: AgentOwnership | null,
): OpenHost {
  let closing: Promise<void> | null = null;
  return {
    ...hostApi,
    deliver(envelope, acknowledge) {
      checkArgument('deliver', 'envelope', envelope, anEnvelope);
      checkArgument('deliver', 'acknowledge', acknowledge, is.optional(is.nullable(is.function)));
      return host.deliver(
        envelope,
        acknowledge && guarded(`acknowledge of ${reporting.owner}`, acknowledge),
      );
    },
    find: (request) =>
      calls.run((resolve, reject) => void index.find(request).then(resolve, reject)),
    bus,
    register: member?.register ?? null,
    directory: agentDirectory,
    ...ownershipMethods(ownership, member, address),
    get alerts() {
      return alerts.firing;
    },
    submit: (actor, requests) => calls.submit(actor, requests),
    erasable: async () =>
      options.backend?.erasable(options.realm, id) ??
      sqliteErasable(storage.path, store as SqliteStore),
    reportStorageFailure: (error) => alerts.storeFailed(new Error(errorMessage(error))),
    member,
    close() {
      calls.close();
      return (closing ??= closeAll(cleanups));
    },
  };
}

function actorMethods(
  host: Host,
  calls: HostCalls,
  address: string,
  actors: readonly string[],
): ActorMethods {
  const anActor = is.oneOf(HOST_ACTOR, ...actors);
  const withActor = <T>(
    method: string,
    actor: string,
    call: Parameters<typeof calls.run<T>>[0],
  ): Promise<T> =>
    calls.run<T>((resolve, reject) => {
      checkArgument(method, 'room', actor, anActor);
      call(resolve, reject);
    });
  return {
    address,
    say: (contract, data, more) => calls.say(contract, data, more),
    ask: (actor, question) =>
      withActor('ask', actor, (resolve, reject) => host.query(actor, question, resolve, reject)),
    read: (actor, query) =>
      withActor('read', actor, (resolve, reject) => host.read(actor, query, resolve, reject)),
  };
}

function ownershipMethods(
  ownership: AgentOwnership | null,
  member: Member | null,
  address: string,
): Pick<OpenHost, 'adopt' | 'release'> {
  const rejectNoPeers = (): Promise<never> =>
    Promise.reject(
      new SkeinError('no-peers', `${address} has no peers, so it cannot adopt or release agents`),
    );
  return {
    async adopt(agent, left) {
      checkArgument('adopt', 'agent', agent, anAgent);
      checkArgument('adopt', 'left', left, is.optional(is.nullable(is.object)));
      return ownership?.adopt(agent, left ?? null) ?? rejectNoPeers();
    },
    async release(agent) {
      checkArgument('release', 'agent', agent, anAgent);
      member?.stopSpeakingFor(agent);
      return ownership?.release(agent) ?? rejectNoPeers();
    },
  };
}

/**
 * Attaches the host to the bus. While the host is overloaded or reloading, delivery pauses and the
 * message is offered again.
 */
function attachToBus(bus: Bus, address: string, host: Host): void {
  let isPaused = false;
  bus.attach(address, (envelope, _pull, received = envelope) => {
    const delivered = host.deliver(received);
    if (
      delivered.ok ||
      (delivered.refusal.reason !== 'overloaded' && delivered.refusal.reason !== 'unavailable')
    ) {
      return true;
    }
    if (!isPaused) {
      isPaused = true;
      setTimeout(() => {
        isPaused = false;
        bus.resume(address);
      }, INBOX_FULL_RETRY_MS);
    }
    return false;
  });
}

/** Sends each measurement to the host's own metrics and to the caller's telemetry. */
function teeTelemetry(own: Telemetry, given: Telemetry | undefined, owner: string): Telemetry {
  if (given === undefined) return own;
  const measure = guarded(`telemetry of ${owner}`, (name: string, value: number) =>
    given.measure(name, value),
  );
  return {
    measure(name, value) {
      own.measure(name, value);
      measure(name, value);
    },
  };
}

function guardedPermit({ permit }: HostConfig): Permit {
  if (permit === undefined) return () => null;
  return (request) => {
    try {
      return permit(request);
    } catch (error) {
      return { reason: 'denied', detail: `the permit function threw: ${errorMessage(error)}` };
    }
  };
}

/**
 * The host's policy gate: its own `rules`, combined with the `policy` option or else with the
 * active policy.
 */
function buildGate(
  options: HostConfig,
  files: PolicyFiles,
  address: string,
  onViolation: (seen: Observed) => void,
): Gate {
  const { rules = [], policy } = options;
  const own = ruleGate(
    rules.map((rule) => ({
      principal: `${address}/*`,
      verdict: 'allow',
      reason: 'own-work',
      ...rule,
    })),
  );
  if (policy !== undefined) return policy === null ? own : policy(own);
  const opened = openActiveGate(files, own, () => listContracts(options), onViolation);
  if (!opened.ok) throw new CannotStart(opened.problem);
  return opened.value;
}
