/**
 * The methods of `Memory` that send raw requests, and that control and report how it syncs with
 * other replicas.
 */
import { memory, memorySync } from '../../../core/contracts/index.ts';
import { checkArgument, checkOptions, hex, is } from '../../../core/kernel/index.ts';
import type { Contract } from '../../../core/protocol/index.ts';
import type { Metrics } from '../../../runtime/embedded/index.ts';
import type { MemoryParts } from './client-parts.ts';
import type { MemoryConfig, ReplicaProblem } from '../core/index.ts';
import {
  syncHealth,
  syncMetrics,
  type PeerState,
  type SyncHealth,
  type SyncMetrics,
} from '../core/sync/sync-health.ts';
import { LoadIntent } from '../core/scopes/load-requests.ts';
import type { MemoryIdentity } from '../keys.ts';
import type { MemoryRecords } from '../records.ts';
import { outboxEmptied, SETTLE_POLL_MS, buildAddReplicaRequest } from '../sync/replication.ts';
import { ANSWER_MS, type MemoryRequests } from './requests.ts';
import type { MemoryHost, StoreLink } from '../shared/link.ts';
import type { SyncPeer } from '../sync/sharing.ts';
import { askMemory } from '../ask.ts';

export const SYNC_EVERY_MS = 30_000;

const aReplica = is.rule(
  "a memory's identity",
  (value) =>
    (value as Partial<MemoryIdentity> | null | undefined)?.keys?.publicKey instanceof Uint8Array,
);

/**
 * How a scope is replicated: the replication factor, write strategy, partitioning, and the region
 * that it must stay in.
 */
export type Placing = memory.Placing & { readonly region?: string };

export abstract class ReplicationMethods {
  readonly identity: MemoryIdentity;
  readonly agent: string;

  readonly #host: MemoryHost;
  /** The connection to the shared store, or null if there is none. */
  readonly #sharedStore: Pick<StoreLink, 'sync' | 'flush'> | null;
  readonly #metrics: Metrics;
  readonly #records: MemoryRecords;
  readonly #config: Partial<MemoryConfig>;
  readonly #requests: MemoryRequests;

  constructor(
    identity: MemoryIdentity,
    agent: string,
    opened: MemoryParts,
    requests: MemoryRequests,
  ) {
    this.identity = identity;
    this.agent = agent;
    this.#host = opened.host;
    this.#sharedStore = opened.link;
    this.#metrics = opened.metrics;
    this.#records = opened.stored;
    this.#config = opened.plan.config ?? {};
    this.#requests = requests;
  }

  /**
   * Sends any memory intent as this agent, and returns the raw answer instead of throwing on a
   * rejection.
   */
  say<T>(
    contract: Contract<T>,
    data: T,
    agent: string = this.agent,
    idempotencyKey?: string,
  ): Promise<memory.MemoryAnswer> {
    return this.#requests.say(contract, data, agent, idempotencyKey);
  }

  /** Sends an intent as the host's operator. */
  govern<T>(contract: Contract<T>, data: T): Promise<memory.MemoryAnswer> {
    return this.say(contract, data, this.#host.address);
  }

  /** Peers that withhold operations, exceed their quota or signed two different histories. */
  troubles(): Promise<readonly ReplicaProblem[]> {
    return askMemory(this.#host, { ask: 'troubles' });
  }

  /** The sync state of each peer and scope. */
  peers(): Promise<readonly PeerState[]> {
    return this.#requests.allPages('peers', ({ peer, scope }) => `${peer} ${scope}`);
  }

  /**
   * Sets the other replicas of a scope and how it is replicated. Each replica must make the same
   * call.
   */
  async replicate(
    scope: string,
    replicas: readonly (Pick<MemoryIdentity, 'address' | 'keys'> & { readonly region?: string })[],
    placing: Placing = {},
  ): Promise<memory.MemoryAnswer> {
    checkArgument('replicate', 'replicas', replicas, is.listOf(aReplica));
    checkArgument('replicate', 'placing', placing, is.object);
    const all = replicas.map(({ address, keys, region = null }) => ({
      host: address,
      key: hex(keys.publicKey),
      region,
    }));
    return this.govern(memory.ReplicateIntent, { scope, replicas: all, ...placing });
  }

  /**
   * Waits up to `within` milliseconds (default: 30,000) until `level` replicas have this memory and
   * all earlier writes to its scope. `reached` tells whether they do.
   */
  async held(
    id: string,
    level: memory.ConsistencyLevel,
    within: number = ANSWER_MS,
  ): Promise<memory.Reached> {
    checkArgument('held', 'within', within, is.number(0));
    return this.#requests.held(id, level, within);
  }

  /**
   * Adds a peer to the replicas of a scope. `authors` has the public keys of other hosts whose
   * operations the peer will forward. `region` is the region that the scope must stay in, according
   * to the peer.
   */
  async letHold(
    scope: string,
    peer: Pick<SyncPeer, 'address' | 'key' | 'region'>,
    options: { readonly authors?: readonly string[]; readonly region?: string | null } = {},
  ): Promise<void> {
    checkArgument('letHold', 'scope', scope, is.string);
    checkArgument('letHold', 'peer', peer, is.object);
    checkOptions('letHold', options, {
      authors: is.listOf(is.string),
      region: is.nullable(is.string),
    });
    const added = buildAddReplicaRequest(
      this.#records,
      this.#config.region ?? null,
      scope,
      peer,
      options,
    );
    if (added !== null) {
      await this.#requests.request(memory.ReplicateIntent, added, this.#host.address);
    }
  }

  /**
   * @internal Lets a peer replicate `universal` for as long as it reads a federation together with
   *   this host.
   */
  async addFederatedReplica(
    peer: Pick<SyncPeer, 'address' | 'key' | 'region'>,
    authors: readonly string[],
  ): Promise<void> {
    checkArgument('addFederatedReplica', 'peer', peer, is.object);
    checkArgument('addFederatedReplica', 'authors', authors, is.listOf(is.string));
    const options = { authors, isFederated: true };
    const added = buildAddReplicaRequest(
      this.#records,
      this.#config.region ?? null,
      'universal',
      peer,
      options,
    );
    if (added !== null) {
      await this.#requests.request(memory.ReplicateIntent, added, this.#host.address);
    }
  }

  /** Syncs one scope with a peer and returns the outcome. */
  async sync(scope: string, peer: string): Promise<memorySync.Synced> {
    checkArgument('sync', 'scope', scope, is.string);
    checkArgument('sync', 'peer', peer, is.string);
    return this.#requests.requestEvent(
      memorySync.SyncIntent,
      { scope, peer },
      () => `sync ${peer} ${scope}`,
    );
  }

  /**
   * Syncs with the `redis` server, or with the cluster's database, and rejects if that fails.
   * Without either it does nothing.
   */
  async syncStore(): Promise<void> {
    await this.#sharedStore?.sync();
  }

  /**
   * @internal Like `syncStore`, but syncs only if this replica has operations that the shared store
   *   lacks.
   */
  async flushStore(): Promise<void> {
    await this.#sharedStore?.flush();
  }

  /** Routes messages for the peer's agent to that peer. */
  async meet(peer: Pick<SyncPeer, 'address' | 'agent'>): Promise<void> {
    checkArgument('meet', 'peer', peer, is.object);
    const { address: host, agent } = peer;
    if (agent !== this.agent) {
      await this.#requests.request(memory.MeetIntent, { agent, host }, this.#host.address);
    }
  }

  /**
   * Waits up to 5 seconds for the peer to acknowledge pending messages. The rest are sent on the
   * next connection.
   */
  async delivered(peer: string): Promise<void> {
    checkArgument('delivered', 'peer', peer, is.string);
    await outboxEmptied(this.#host, peer);
  }

  /**
   * Resolves when all received operations are visible. With `cut`, also waits for log compaction.
   */
  async settled(options: { readonly cut?: boolean } = {}): Promise<void> {
    checkOptions('settled', options, { cut: is.boolean });
    const { cut = false } = options;
    // Only loaded scopes are compacted.
    if (cut) await this.#requests.request(LoadIntent, {}, this.#host.address);
    for (;;) {
      const busy = await askMemory(this.#host, { ask: 'busy' });
      if (busy === null || (busy === 'cutting' && !cut)) return;
      await new Promise((resolve) => setTimeout(resolve, SETTLE_POLL_MS));
    }
  }

  /** Whether the other replicas are in sync with this one, and if not, why. */
  async syncHealth(): Promise<SyncHealth> {
    return syncHealth(await this.peers(), Date.now(), this.#config.syncEvery ?? SYNC_EVERY_MS);
  }

  /** Sync totals since the memory was created, and the current replication lag. */
  async syncMetrics(): Promise<SyncMetrics> {
    return syncMetrics(await this.peers(), Date.now());
  }

  /**
   * This process's sync and conflict metrics by Prometheus name. Latencies are p50, p95 and p99 of
   * the last minute.
   */
  metrics(): Readonly<Record<string, number>> {
    return Object.fromEntries(
      this.#metrics
        .read()
        .flatMap(({ metric, value }) =>
          metric.startsWith('skein_memory_') ? [[metric, value]] : [],
        ),
    );
  }
}
