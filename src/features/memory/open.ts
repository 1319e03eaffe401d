/**
 * Opens a memory store: a host with the `memory` actor, its search index and its encryption. On disk, `<home>/memory/` holds the
 * host name, the keys and the index, and `<home>/hosts/<id>/store.db` the records.
 *
 * Erased text is removed in two stages. Soon after an erasure, a *scrub* rewrites the database and the indexes without it. When
 * the memory closes, a *purge* deletes the erasure's marker (in `ERASED_TABLE`) and rotates the encryption keys that covered the
 * text.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { randomInt } from 'node:crypto';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { memory } from '../../core/contracts/index.ts';
import { errorMessage, StorageError } from '../../core/kernel/index.ts';
import type { CustomFold, MemoryConfig, Value } from './core/index.ts';
import { MemoryActor } from './core/memory-actor.ts';
import { YJS } from './core/entries/entry-derivation.ts';
import { ruleGate } from '../../core/host/rule-gate.ts';
import type { Gate, RecordWrite } from '../../core/ports/index.ts';
import type { SqliteStore } from '../../runtime/embedded/index.ts';
import { openCrypto } from '../../runtime/embedded/crypto/index.ts';
import { PolicyFiles } from '../../runtime/embedded/policy/files.ts';
import { checkIndexFormat } from './io/recall/index-file.ts';
import { MemoryIndex } from './io/recall/memory-index.ts';
import { MEMORY_REALM } from './location.ts';
import { memoryActivities } from './activities.ts';
import { CannotStart, openHost, type OpenHost } from '../../platform/open-host.ts';
import { openActiveGate } from '../../platform/policy/policy.ts';
import { checkedMemoryOptions, type MemoryOptions } from './options.ts';
import { memoryCommands } from './remote.ts';
import { operatingAgent, hostIdFromAddress, resolvePassphrase } from './names.ts';
import { memoryIdentity, encryptionKeys } from './keys.ts';
import { purgeAndRotate, removeIndex } from './maintenance.ts';
import { whenAvailable } from './open-retry.ts';
import { Memory } from './client/client.ts';
import { Vectors } from './vectors.ts';
import { resolveReranker } from './embedding-options.ts';
import { connectGroup, withGroup } from './consensus/group-member.ts';
import { MemoryMetrics } from './metrics.ts';
import { followInstances } from './sync/instances.ts';
import { StoreLink } from './shared/link.ts';
import { StreamBus } from './sync/stream-bus.ts';
import { acceptStreams, syncCommands } from './sync/stream-endpoint.ts';
import { MemoryStore } from './storage/memory-store.ts';
import { createDamageHandler, DamageNotice } from './storage/repair.ts';

// A scrub is slow, so it waits this long for further erasures, unless a caller is waiting for it.
const SCRUB_DELAY_MS = 1000;

export type { Memory } from './client/client.ts';
export type { Placing } from './client/client-replication.ts';
export type { MemoryStats } from './client/stats.ts';
export { MemoryRefused } from './errors.ts';
export { AUTHOR, type MemoryIdentity, memoryIdentity } from './keys.ts';
export { committedRecords, dropScope, forgetMemory, rekeyMemory } from './maintenance.ts';
export { isOtherAgentsScope, personAgent } from './names.ts';
export type { MemoryOptions, MemoryPlan } from './options.ts';
export { type Sharing, sharing } from './sync/sharing.ts';

/**
 * Opens an agent's persistent memory, creating it if necessary. Only one process can have a memory open; this waits up to 10
 * seconds for another one to close it. `connectMemory`, `skein memory` and the MCP tools work on an open memory.
 *
 * @throws InvalidOptionError if an option is unknown or has an invalid value.
 * @throws MemoryRefused if the memory is encrypted and no passphrase is given. Also rejects in the same cases as `openHost`.
 * @example
 * const memory = await openMemory({ home: '.skein' });
 * await memory.learn({ text: 'the build needs Node 24' });
 * const { found } = await memory.recall({ text: 'build' });
 * await memory.close();
 */
export async function openMemory(given: MemoryOptions): Promise<Memory> {
  const checked = checkedMemoryOptions(given);
  const { home, realm = MEMORY_REALM, config = {} } = checked;
  const agent = operatingAgent(checked);
  const identity = await memoryIdentity(checked).catch((cause: unknown) => {
    if (!['ENOSPC', 'EDQUOT'].includes((cause as NodeJS.ErrnoException).code ?? '')) throw cause;
    throw new StorageError(`the memory in ${home} cannot open: ${errorMessage(cause)}`, { cause });
  });
  const { group, options } = withGroup(checked, identity);
  const { peers = 'none' } = options;
  const { crypto } = await openCrypto();
  const keys = encryptionKeys(options);
  const passphrase = resolvePassphrase(options);
  // The index contains plain text, so an encrypted memory keeps it in RAM only.
  const path = join(home, 'memory', `${identity.name}.index`);
  if (keys !== null) removeIndex(path);
  if (existsSync(path)) checkIndexFormat(path);
  const gate = createPolicyCheck(home);
  const id = hostIdFromAddress(identity.address);
  const store = new MemoryStore({ path: join(home, 'hosts', id, 'store.db'), realm, host: id }, keys);
  const { records } = store;
  // The embeddings for semantic recall. The list names the halt scopes that pause embedding.
  const vectors = new Vectors(options, { path: join(home, 'memory', `${identity.name}.vectors`), keys, records }, [
    `host/${id}`,
    `host/${realm}/${id}`,
    `host/${realm}/${identity.name}`,
  ]);
  const index = new MemoryIndex({
    path: keys === null ? path : null,
    records,
    followers: [vectors.follower],
    onMissing: (key) => damage.onMissing(key),
  });
  const metrics = new MemoryMetrics();
  // Carries messages to peers that sync over a byte stream, such as `ssh`.
  const streams = new StreamBus(options);
  const opened = Promise.withResolvers<OpenHost>();
  const ready = Promise.withResolvers<Memory>();
  const sharing =
    options.redis === undefined
      ? options.shared
      : (await import('./shared/redis.ts')).redisSharing(options.redis, realm, agent, passphrase);
  // The connection to a shared store, such as Redis, through which replicas sync. Null if there is none.
  const link = sharing === undefined ? null : new StoreLink(sharing, opened.promise, () => client.settled());
  const onDamaged = (store.onDamaged = createDamageHandler(home, opened.promise, metrics));
  const damage: DamageNotice = new DamageNotice(home, opened.promise, () => client.metrics(), onDamaged);
  let file: SqliteStore | null = null;
  let scrubbing: Promise<void> = Promise.resolve();
  let isScrubPending = false; // a pending scrub also covers later erasures
  let skipDelay = new AbortController();
  const scrub = async (): Promise<void> => {
    await sleep(SCRUB_DELAY_MS, null, { signal: skipDelay.signal }).catch(() => {});
    isScrubPending = false;
    index.scrub();
    await vectors.scrub();
    await new Promise<void>((resolve, reject) => file!.scrub((error) => (error === null ? resolve() : reject(error))));
  };
  const scrubSoon = (): void => {
    if (isScrubPending) return;
    isScrubPending = true;
    skipDelay = new AbortController();
    scrubbing = scrubbing.catch(() => {}).then(scrub);
    scrubbing.catch(() => {}); // not lost: the caller of `erase` awaits `scrubbing` and gets the error
  };
  const hasErased = (): boolean => records.scan(memory.ERASED_TABLE, { limit: 1 }).length > 0;
  // Called after each commit, and with `loaded` set for the records that are read at startup.
  const committed = (writes: readonly RecordWrite[], loaded: boolean): void => {
    if (link !== null && writes.some(({ table }) => table === 'log')) link.changed();
    if (!loaded && writes.some(({ table, value }) => table === memory.ERASED_TABLE && value !== null)) scrubSoon();
  };
  const scrubNow = (): Promise<void> => {
    skipDelay.abort();
    return scrubbing;
  };
  // Resolves when erasures have reached the shared store and the local files are scrubbed.
  const scrubbed = async (): Promise<void> => {
    await link?.sync();
    await scrubNow();
  };
  const actor = (): MemoryActor => {
    const { address: host, keys: author, secret } = identity;
    const own: Partial<MemoryConfig> = {
      operators: [agent],
      listeners: options.onResolved === undefined ? [] : [agent],
      // Whether conflicts that no rule resolves go to `onConflict`.
      handler: options.onConflict !== undefined,
      // Who decides when hosts need a single answer: the coordination store (`register`), or each host for itself (`ledger`).
      arbiter: peers === 'machine' ? 'register' : 'ledger',
      // Disable compaction with a shared store. An erasure from a compacted scope would have to rewrite the whole scope in that
      // store.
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
      stored: records,
      relay: link?.turns,
      group,
      // An offline actor contacts peers only on request.
      isOffline: peers === 'none' && options.bus === undefined,
    });
  };
  const open = (): Promise<OpenHost> =>
    openHost({
      realm,
      name: identity.name,
      rooms: [actor],
      home,
      peers,
      ...(options.nats === undefined ? {} : { nats: options.nats }),
      rules: [{ kind: 'effect', name: `${memory.MEMORY_ROOM}.*` }],
      policy: () => gate,
      activities: {
        table: memoryActivities({
          ...options,
          similar: vectors.similar,
          rerank: resolveReranker(options.reranker),
          index: () => index,
          damageGap: () => damage.gap(),
          register: async () => (await opened.promise).register,
        }),
        resultBytesMax: 16 * 1024 * 1024, // a recall returns up to 100 memories of 16,384 characters
      },
      onCommitted: committed,
      ...(options.onFailed === undefined ? {} : { onFailed: options.onFailed, waitsForSpace: true }),
      commands: () => ({
        ...memoryCommands(ready.promise, scrubbed, passphrase, options),
        ...(options.brief === true ? {} : syncCommands(ready.promise, passphrase, config.region ?? null)),
      }),
      overlay: streams,
      telemetry: metrics,
      // Keep no journal, because erased text would survive in its inputs.
      unjournaled: true,
      ...(options.retention === undefined ? {} : { retention: options.retention }),
      ...(options.bus === undefined ? {} : { bus: options.bus }),
      ...(options.idempotencyKeysMax === undefined ? {} : { idempotencyKeysMax: options.idempotencyKeysMax }),
      // Wraps the SQLite store with the memory's record encoding and encryption, and lets the index see each commit.
      seal: (opening) => index.follow(store.over((file = opening))),
    });
  const host = await whenAvailable(open, options).catch((error: unknown) => {
    index.close();
    throw error;
  });
  opened.resolve(host);
  // Runs the purge after the host has closed, if anything was erased. It also runs if an encrypted store still has records in
  // plain text (`store.exposed`), and then rotates all keys.
  const settled = async (): Promise<void> => {
    await vectors.close();
    if (!hasErased() && !store.exposed) return;
    await purgeAndRotate(options, identity, keys, store.exposed).catch((error: unknown) => {
      // Another process has opened the store, and purges it on close.
      if ((error as { code?: string }).code !== 'busy') throw error;
    });
  };
  const linked = link?.wrap(host) ?? host;
  const client: Memory = new Memory(identity, agent, {
    host: linked,
    index,
    metrics,
    stored: records,
    plan: options,
    settled,
    scrubbed,
    scrubNow,
    link,
    vectors,
    group,
  });
  try {
    vectors.start();
    await client.settled(); // finishes the work of a process that was killed
    if (group !== null) await connectGroup(client, group, options.nats === undefined ? null : host.register);
    await link?.start();
  } catch (error) {
    await linked.close();
    index.close();
    await vectors.close();
    throw error;
  }
  if (hasErased()) scrubSoon(); // the last process may have been killed between an erasure and its scrub
  acceptStreams(client, streams);
  // Sync with the agent's other running instances, which are found through the coordination store. Members of a PBFT group skip
  // this, because they do not trust each other: any holder of the realm's key could pose as an instance and receive this agent's
  // private scope.
  if (host.register !== null && options.brief !== true && group?.protocol !== 'pbft') {
    streams.onClose(await followInstances(client, host.register, records, options));
  }
  ready.resolve(client);
  return client;
}

/**
 * Returns the custom merge function for Yjs documents, if `yjs` is given. It skips invalid updates, because any replica can sign
 * one.
 */
function documentFolds({ yjs }: MemoryOptions): ReadonlyMap<string, CustomFold> {
  const merge = (values: readonly Value[]): Value => {
    let merged: Uint8Array | null = null;
    for (const each of values) {
      try {
        if (each instanceof Uint8Array) merged = yjs!.mergeUpdatesV2(merged === null ? [each] : [merged, each]);
      } catch {
        continue;
      }
    }
    return merged;
  };
  return new Map(yjs === undefined ? [] : [[YJS, merge]]);
}

/**
 * Returns the memory's policy gate. It follows the state directory's active policy, even if none is active until later. A policy
 * can only narrow the access that a scope gives.
 *
 * The gate gets effects without their input. It would log that input, and a logged search query could reveal a memory after its
 * erasure.
 */
function createPolicyCheck(home: string): Gate {
  const files = new PolicyFiles(home);
  const own = { name: `${memory.MEMORY_ROOM}.*`, principal: '*', verdict: 'allow', reason: 'own-work' } as const;
  // The rules that permit the memory actor's own messages and effects.
  const ownWork = ruleGate([
    { ...own, kind: 'message' },
    { ...own, kind: 'effect' },
  ]);
  const opened = openActiveGate(files, ownWork, () => []); // no user contracts are passed, because memory uses only built-in ones
  if (!opened.ok) throw new CannotStart(opened.problem);
  const gate = opened.value;
  return {
    get policy() {
      return gate.policy;
    },
    decide: (action) => gate.decide(action.kind === 'effect' ? { ...action, input: null } : action),
  };
}
