/**
 * Opens a memory store: a host with the `memory` actor, its search index and its encryption. On
 * disk, `<home>/memory/` holds the host name, the keys and the index, and
 * `<home>/hosts/<id>/store.db` the records.
 *
 * Erased text is removed in two stages. Soon after an erasure, a *scrub* rewrites the database and
 * the indexes without it. When the memory closes, a *purge* deletes the erasure's marker (in
 * `ERASED_TABLE`) and rotates the encryption keys that covered the text.
 */
import { randomInt } from 'node:crypto';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { memory } from '../../core/contracts/index.ts';
import { errorMessage, StorageError, InvalidOptionError } from '../../core/kernel/index.ts';
import type { CustomFold, Group, MemoryConfig, Value } from './core/index.ts';
import { MemoryActor, type MemoryOptions as ActorOptions } from './core/memory-actor.ts';
import { YJS } from './core/entries/entry-derivation.ts';
import { ruleGate } from '../../core/host/rule-gate.ts';
import type { Gate } from '../../core/ports/index.ts';
import type { SegmentKeys } from '../../runtime/embedded/index.ts';
import { openCrypto } from '../../runtime/embedded/crypto/index.ts';
import { PolicyFiles } from '../../runtime/embedded/policy/files.ts';
import { checkIndexFormat, deleteIndexFile } from './io/recall/index-file.ts';
import { MemoryIndex } from './io/recall/memory-index.ts';
import { MEMORY_REALM } from './location.ts';
import { memoryActivities } from './activities.ts';
import { CannotStart, startHost, type OpenHost } from '../../platform/open-host.ts';
import { openActiveGate } from '../../platform/policy/policy.ts';
import { checkedMemoryOptions, type CheckedOptions, type MemoryOptions } from './options.ts';
import { memoryCommands } from './remote.ts';
import { operatingAgent, hostIdFromAddress, resolvePassphrase } from './names.ts';
import { type MemoryIdentity, memoryIdentity, encryptionKeys } from './keys.ts';
import { purgeAndRotate } from './maintenance.ts';
import { whenAvailable } from './open-retry.ts';
import { Memory } from './client/client.ts';
import { Scrubber } from './scrubber.ts';
import { Vectors } from './vectors.ts';
import { resolveReranker } from './embedding-options.ts';
import { connectGroup, withGroup } from './consensus/group-member.ts';
import { MemoryMetrics } from './metrics.ts';
import { followInstances } from './sync/instances.ts';
import { type MemoryHost, StoreLink } from './shared/link.ts';
import { StreamBus } from './sync/stream-bus.ts';
import { acceptStreams, syncCommands } from './sync/stream-endpoint.ts';
import { MemoryStore } from './storage/memory-store.ts';
import { createDamageHandler, DamageNotice } from './storage/repair.ts';

export type { Memory } from './client/client.ts';
export type { Placing } from './client/client-replication.ts';
export type { MemoryStats } from './client/stats.ts';
export { MemoryRefused } from './errors.ts';
export { AUTHOR, type MemoryIdentity, memoryIdentity } from './keys.ts';
export { committedRecords, dropScope, forgetMemory, rekeyMemory } from './maintenance.ts';
export { isOtherAgentsScope, personAgent } from './names.ts';
export type { MemoryOptions } from './options.ts';
export { type Sharing, sharing } from './sync/sharing.ts';

/**
 * Opens an agent's persistent memory, creating it if necessary. Only one process can have a memory
 * open; this waits up to 10 seconds for another one to close it. `connectMemory`, `skein memory`
 * and the MCP tools work on an open memory.
 *
 * @throws InvalidOptionError if an option is unknown or has an invalid value.
 * @throws MemoryRefused if the memory is encrypted and no passphrase is given. Also rejects in the
 *   same cases as `openHost`.
 * @example
 * const memory = await openMemory({ home: '.skein' });
 * await memory.learn({ text: 'the build needs Node 24' });
 * const { found } = await memory.recall({ text: 'build' });
 * await memory.close();
 */
export async function openMemory(given: MemoryOptions): Promise<Memory> {
  const checked = checkedMemoryOptions(given);
  const { home, realm = MEMORY_REALM } = checked;
  const agent = operatingAgent(checked);
  // The server finds a private scope by the agent's name alone, and other people may have the same
  // login name.
  if (checked.redis !== undefined && checked.agent === undefined) {
    throw new InvalidOptionError(
      `openMemory: "redis" requires "agent", because all replicas with that name share its private scope; without "agent", this memory belongs to ${agent}`,
    );
  }
  const identity = await readIdentity(checked);
  const { group, options } = withGroup(checked, identity);
  const replica: Replica = { options, identity, agent, group };

  const { crypto } = await openCrypto();
  const keys = encryptionKeys(options);
  const passphrase = resolvePassphrase(options);
  const indexPath = prepareIndexFile(replica, keys);
  const gate = createPolicyCheck(home);
  const storage = openStorage(replica, keys, indexPath, (key) => damage.onMissing(key));
  const { store, index, vectors, scrubber } = storage;

  const metrics = new MemoryMetrics();
  // Carries messages to peers that sync over a byte stream, such as `ssh`.
  const streams = new StreamBus(options);
  const opened = Promise.withResolvers<OpenHost>();
  const ready = Promise.withResolvers<Memory>();
  const sharing =
    options.redis === undefined
      ? options.shared
      : (await import('./shared/redis.ts')).redisSharing(options.redis, realm, agent, passphrase);
  // The connection to a shared store, such as Redis, through which replicas sync. Null if there is
  // none.
  const link =
    sharing === undefined ? null : new StoreLink(sharing, opened.promise, () => client.settled());
  const onDamaged = createDamageHandler(home, opened.promise, metrics);
  store.onDamaged = onDamaged;
  const damage: DamageNotice = new DamageNotice(
    home,
    opened.promise,
    () => client.metrics(),
    onDamaged,
  );
  const services: MemoryServices = {
    ...storage,
    metrics,
    streams,
    link,
    damage,
    opened: opened.promise,
    ready: ready.promise,
  };

  const actor = (): MemoryActor =>
    createActor(replica, link, { crypto, gate, stored: store.records });
  const open = (): Promise<OpenHost> => openMemoryHost(replica, services, actor, gate, passphrase);
  const host = await whenAvailable(open, options).catch((error: unknown) => {
    index.close();
    throw error;
  });
  opened.resolve(host);

  const linked = link?.wrap(host) ?? host;
  const client: Memory = createClient(replica, services, linked);
  try {
    vectors.start();
    await client.settled(); // finishes the work of a process that was killed
    if (group !== null) {
      await connectGroup(client, group, options.nats === undefined ? null : host.register);
    }
    await link?.start();
  } catch (error) {
    await linked.close();
    index.close();
    await vectors.close();
    throw error;
  }
  // The last process may have been killed between an erasure and its scrub.
  if (hasErased(store)) scrubber.scrubSoon();

  await startSync(client, replica, host, store, streams);
  ready.resolve(client);
  return client;
}

/** Whose memory this is, and how it is configured. */
interface Replica {
  readonly options: CheckedOptions;
  readonly identity: MemoryIdentity;
  readonly agent: string;
  readonly group: Group | null;
}

/** A memory's local data. */
interface MemoryStorage {
  readonly keys: SegmentKeys | null;
  readonly store: MemoryStore;
  readonly vectors: Vectors;
  readonly index: MemoryIndex;
  readonly scrubber: Scrubber;
}

/**
 * The local data, and the objects through which the host and the client reach each other and their
 * peers.
 */
interface MemoryServices extends MemoryStorage {
  readonly metrics: MemoryMetrics;
  readonly streams: StreamBus;
  readonly link: StoreLink | null;
  readonly damage: DamageNotice;
  readonly opened: Promise<OpenHost>;
  readonly ready: Promise<Memory>;
}

function readIdentity(options: CheckedOptions): Promise<MemoryIdentity> {
  return memoryIdentity(options).catch((cause: unknown) => {
    if (!['ENOSPC', 'EDQUOT'].includes((cause as NodeJS.ErrnoException).code ?? '')) throw cause;
    throw new StorageError(`the memory in ${options.home} cannot open: ${errorMessage(cause)}`, {
      cause,
    });
  });
}

/**
 * Checks the file of the search index, and returns its path, or null if the index must not be
 * stored.
 */
function prepareIndexFile(
  { options: { home }, identity }: Replica,
  keys: SegmentKeys | null,
): string | null {
  // The index contains plain text, so an encrypted memory keeps it in RAM only.
  const path = join(home, 'memory', `${identity.name}.index`);
  if (keys !== null) deleteIndexFile(path);
  if (existsSync(path)) checkIndexFormat(path);
  return keys === null ? path : null;
}

function openStorage(
  { options, identity }: Replica,
  keys: SegmentKeys | null,
  indexPath: string | null,
  onMissing: (key: string) => void,
): MemoryStorage {
  const { home, realm = MEMORY_REALM } = options;
  const id = hostIdFromAddress(identity.address);
  const store = new MemoryStore(
    { path: join(home, 'hosts', id, 'store.db'), realm, host: id },
    keys,
  );
  const { records } = store;

  // The embeddings for semantic recall. The list names the halt scopes that pause embedding.
  const vectors = new Vectors(
    options,
    { path: join(home, 'memory', `${identity.name}.vectors`), keys, records },
    [`host/${id}`, `host/${realm}/${id}`, `host/${realm}/${identity.name}`],
  );
  const index = new MemoryIndex({
    path: indexPath,
    records,
    followers: [vectors.follower],
    onMissing,
  });
  return { keys, store, vectors, index, scrubber: new Scrubber(index, vectors) };
}

function openMemoryHost(
  { options, identity }: Replica,
  services: MemoryServices,
  actor: () => MemoryActor,
  gate: Gate,
  passphrase: string,
): Promise<OpenHost> {
  const { home, realm = MEMORY_REALM, peers = 'none', config = {} } = options;
  const { store, index, vectors, scrubber, metrics, streams, link, damage, opened, ready } =
    services;
  return startHost({
    realm,
    name: identity.name,
    actors: [actor],
    home,
    peers,
    ...(options.nats === undefined ? {} : { nats: options.nats }),
    rules: [{ kind: 'effect', name: `${memory.MEMORY_ACTOR}.*` }],
    policy: () => gate,
    activities: {
      table: memoryActivities({
        ...options,
        similar: vectors.similar,
        rerank: resolveReranker(options.reranker),
        index: () => index,
        damageGap: () => damage.gap(),
        register: async () => (await opened).register,
      }),
      resultBytesMax: 16 * 1024 * 1024, // a recall returns up to 100 memories of 16,384 characters
    },
    // Called after each commit, and with `loaded` set for the records that are read at startup.
    onCommitted(writes, loaded) {
      if (link !== null && writes.some(({ table }) => table === 'log')) link.changed();
      if (
        !loaded &&
        writes.some(({ table, value }) => table === memory.ERASED_TABLE && value !== null)
      ) {
        scrubber.scrubSoon();
      }
    },
    ...(options.onFailed === undefined ? {} : { onFailed: options.onFailed, waitsForSpace: true }),
    commands: () => ({
      ...memoryCommands(ready, () => syncAndScrub(services), passphrase, options),
      ...(options.brief === true ? {} : syncCommands(ready, passphrase, config.region ?? null)),
    }),
    overlay: streams,
    telemetry: metrics,
    // Keep no journal, because erased text would survive in its inputs.
    unjournaled: true,
    ...(options.retention === undefined ? {} : { retention: options.retention }),
    ...(options.bus === undefined ? {} : { bus: options.bus }),
    ...(options.idempotencyKeysMax === undefined
      ? {}
      : { idempotencyKeysMax: options.idempotencyKeysMax }),
    // Wraps the SQLite store with the memory's record encoding and encryption, and lets the index
    // see each commit.
    seal(file) {
      scrubber.file = file;
      return index.follow(store.over(file));
    },
  });
}

function createActor(
  { options, identity, agent, group }: Replica,
  link: StoreLink | null,
  { crypto, gate, stored }: Required<Pick<ActorOptions, 'crypto' | 'gate' | 'stored'>>,
): MemoryActor {
  const { peers = 'none', config = {} } = options;
  const { address: host, keys: author, secret } = identity;
  const own: Partial<MemoryConfig> = {
    operators: [agent],
    hasNamedCollectives: options.host?.startsWith('fleet-') === true,
    listeners: options.onResolved === undefined ? [] : [agent],
    // Whether conflicts that no rule resolves go to `onConflict`.
    handler: options.onConflict !== undefined,
    // Who decides when hosts need a single answer: the coordination store (`register`), or each
    // host for itself (`ledger`).
    arbiter: peers === 'machine' ? 'register' : 'ledger',
    // Disable compaction with a shared store. An erasure from a compacted scope would have to
    // rewrite the whole scope in that store.
    ...(link === null ? {} : { retention: Infinity }),
  };

  return new MemoryActor({
    crypto,
    keys: author,
    host,
    secret,
    // Random bits that make the names of new logs unique.
    epochSeed: randomInt(2 ** 32),
    gate,
    config: { ...own, ...config },
    folds: documentFolds(options),
    stored,
    relay: link?.turns,
    group,
    // An offline actor contacts peers only on request.
    isOffline: peers === 'none' && options.bus === undefined,
  });
}

function createClient(replica: Replica, services: MemoryServices, host: MemoryHost): Memory {
  const { options, identity, agent, group } = replica;
  const { store, index, vectors, scrubber, metrics, link } = services;
  return new Memory(identity, agent, {
    host,
    index,
    metrics,
    stored: store.records,
    plan: options,
    settled: () => closeAndPurge(replica, services),
    scrubbed: () => syncAndScrub(services),
    scrubNow: () => scrubber.scrubNow(),
    link,
    vectors,
    group,
  });
}

/** Accepts sync streams from peers, and follows the agent's other instances. */
async function startSync(
  client: Memory,
  { options, group }: Replica,
  host: OpenHost,
  { records }: MemoryStore,
  streams: StreamBus,
): Promise<void> {
  acceptStreams(client, streams);
  // Sync with the agent's other running instances, which are found through the coordination store.
  // Members of a PBFT group skip this, because they do not trust each other: any holder of the
  // realm's key could pose as an instance and receive this agent's private scope.
  if (host.register !== null && options.brief !== true && group?.protocol !== 'pbft') {
    // A group's members on other machines may be other people with the same login name, which is
    // the default agent.
    const sharesPrivateScope =
      group === null || options.nats === undefined || options.agent !== undefined;
    streams.onClose(
      await followInstances(client, host.register, records, options, sharesPrivateScope),
    );
  }
}

/** Resolves when erasures have reached the shared store and the local files are scrubbed. */
async function syncAndScrub({ link, scrubber }: MemoryServices): Promise<void> {
  await link?.sync();
  await scrubber.scrubNow();
}

function hasErased({ records }: MemoryStore): boolean {
  return records.scan(memory.ERASED_TABLE, { limit: 1 }).length > 0;
}

/**
 * Runs the purge after the host has closed, if anything was erased. It also runs if an encrypted
 * store still has records in plain text (`store.exposed`), and then rotates all keys.
 */
async function closeAndPurge(
  { options, identity }: Replica,
  { keys, store, vectors }: MemoryStorage,
): Promise<void> {
  await vectors.close();
  if (!hasErased(store) && !store.exposed) return;
  await purgeAndRotate(options, identity, keys, store.exposed).catch((error: unknown) => {
    // Another process has opened the store, and purges it on close.
    if ((error as { code?: string }).code !== 'busy') throw error;
  });
}

/**
 * Returns the custom merge function for Yjs documents, if `yjs` is given. It skips invalid updates,
 * because any replica can sign one.
 */
function documentFolds({ yjs }: MemoryOptions): ReadonlyMap<string, CustomFold> {
  const merge = (values: readonly Value[]): Value => {
    let merged: Uint8Array | null = null;
    for (const each of values) {
      try {
        if (each instanceof Uint8Array) {
          merged = yjs!.mergeUpdatesV2(merged === null ? [each] : [merged, each]);
        }
      } catch {
        continue;
      }
    }
    return merged;
  };
  return new Map(yjs === undefined ? [] : [[YJS, merge]]);
}

/**
 * Returns the memory's policy gate. It follows the state directory's active policy, even if none is
 * active until later. A policy can only narrow the access that a scope gives.
 *
 * The gate gets effects without their input. It would log that input, and a logged search query
 * could reveal a memory after its erasure.
 */
function createPolicyCheck(home: string): Gate {
  const files = new PolicyFiles(home);
  const own = {
    name: `${memory.MEMORY_ACTOR}.*`,
    principal: '*',
    verdict: 'allow',
    reason: 'own-work',
  } as const;
  // The rules that permit the memory actor's own messages and effects.
  const ownWork = ruleGate([
    { ...own, kind: 'message' },
    { ...own, kind: 'effect' },
  ]);
  // No user contracts are passed, because memory uses only built-in ones.
  const opened = openActiveGate(files, ownWork, () => []);
  if (!opened.ok) throw new CannotStart(opened.problem);
  const gate = opened.value;
  return {
    get policy() {
      return gate.policy;
    },
    decide: (action) => gate.decide(action.kind === 'effect' ? { ...action, input: null } : action),
  };
}
