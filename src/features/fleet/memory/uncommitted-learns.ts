/**
 * Garbage-collects ("sweeps") the pending requests of `ctx.learn` that will never be learned.
 *
 * A request is stored under a key before its handler commits. The commit then sends a message with
 * that key to the memory's agent, which learns the request and removes it. A crash, a timeout or a
 * cancellation can leave a request without such a message, and so can dropping the message's dead
 * letter. A request is kept while its handler may still commit, or while a committed message refers
 * to its key.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { DEAD_TABLE, HOST_ACTOR } from '../../../core/contracts/host.ts';
import type { OpenHost } from '../../../platform/open-host.ts';
import { recordPages } from '../../../runtime/embedded/pages.ts';
import { FLOW_ACTOR, ITEM_TABLE, PAYLOAD_TABLE } from '../engine/core/index.ts';
import { MEMORY_AGENT, type PendingLearn, type RecallStore } from './context-methods.ts';

// The sweep interval while requests that this process stored may still be committed.
const SWEEP_MS = 1000;
/** The interval of a full sweep, which also covers the requests of earlier processes. */
const FULL_SWEEP_MS = 60_000;
const PAGE = 500;

type TableRange = readonly [actor: string, table: string, prefix: string];
const IN_TRANSIT: TableRange = [HOST_ACTOR, 'outbox', ''];
const QUEUE: TableRange = [FLOW_ACTOR, PAYLOAD_TABLE, `${MEMORY_AGENT}/`];
/**
 * The tables in which a committed message can refer to a request. A message moves from the outbox
 * to the queue, perhaps on to the dead letters, and back when it is retried. The tables are read in
 * that order, so a message that moves between two reads is found by the later read.
 */
const REFERRING_TABLES: readonly TableRange[] = [
  IN_TRANSIT,
  QUEUE,
  [HOST_ACTOR, DEAD_TABLE, ''],
  IN_TRANSIT,
  QUEUE,
];

export interface StoredRequest {
  readonly key: string;
  readonly version: string;
}

/** The requests of one partition. */
export interface RequestStore extends Omit<RecallStore['pending'], 'put'> {
  put(key: string, request: PendingLearn): Promise<void>;
  list(): Promise<readonly StoredRequest[]>;
  /** Does nothing if another process has stored the request again since it was listed. */
  discard(listed: StoredRequest): Promise<void>;
}

export interface SweptPartition {
  readonly host: Pick<OpenHost, 'read'>;
  readonly stopping: AbortSignal;
  /** Returns false if another process may have taken over the partition. */
  readonly isHeld?: () => boolean;
}

/** A cluster's memory as one open partition uses it. */
export interface PartitionMemory extends RecallStore {
  sweep(partition: SweptPartition): void;
}

export class SweptRequests {
  readonly #store: RequestStore;
  /**
   * By request key: the item (a message at an agent, `<agent>/<message id>`) whose handler stored
   * the request in this process. While that item is unfinished, the request may still be committed.
   */
  readonly #origins = new Map<string, { readonly item: string; isStored: boolean }>();
  #discarding: Promise<unknown> = Promise.resolve();
  #onPut: () => void = () => {};

  constructor(store: RequestStore) {
    this.#store = store;
  }

  async put(key: string, request: PendingLearn, item: string): Promise<void> {
    const origin = { item, isStored: false };
    this.#origins.set(key, origin);
    // Wait for a sweep's deletions in progress, which could otherwise delete the request that is
    // stored here.
    await this.#discarding;
    try {
      await this.#store.put(key, request);
    } finally {
      origin.isStored = true;
      this.#onPut();
    }
  }

  get(key: string): Promise<PendingLearn> {
    return this.#store.get(key);
  }

  remove(key: string): Promise<void> {
    this.#origins.delete(key);
    return this.#store.remove(key);
  }

  /**
   * Sweeps now, and then periodically until the partition stops. The requests of earlier processes
   * need no `#origins`, because their handlers can no longer commit.
   */
  async sweep(partition: SweptPartition): Promise<void> {
    const { stopping } = partition;
    const pause = (ms: number, signal: AbortSignal): Promise<void> =>
      sleep(ms, undefined, { signal, ref: false }).catch(() => {});
    for (let fullAt = 0; !stopping.aborted;) {
      const isFull = performance.now() >= fullAt;
      try {
        await this.#sweepOnce(partition, isFull);
        if (isFull) fullAt = performance.now() + FULL_SWEEP_MS;
      } catch {
        // The next round tries again.
      }
      if (this.#origins.size === 0) {
        const put = new AbortController();
        this.#onPut = () => put.abort();
        await pause(
          Math.max(0, fullAt - performance.now()),
          AbortSignal.any([stopping, put.signal]),
        );
      }
      await pause(SWEEP_MS, stopping);
    }
  }

  /**
   * Discards the requests whose item has ended and that no committed message refers to. A request
   * that was stored again during the sweep is kept. Unless `isFull`, only the requests that this
   * process stored are considered.
   */
  async #sweepOnce({ host, isHeld }: SweptPartition, isFull: boolean): Promise<void> {
    const origins = new Map([...this.#origins].filter(([, { isStored }]) => isStored));
    if (!isFull && origins.size === 0) return;
    const listed = (await this.#store.list()).filter(({ key }) => isFull || origins.has(key));
    if (isHeld?.() === false) return;
    // The requests whose item is still unfinished, and so may yet commit them.
    const needed = new Set<string>();
    const all = [...origins];
    for (let at = 0; at < all.length; at += PAGE) {
      const page = all.slice(at, at + PAGE);
      const open = await host.read(FLOW_ACTOR, {
        table: ITEM_TABLE,
        keys: page.map(([, { item }]) => item),
      });
      const items = new Set(open.map(({ key }) => key));
      for (const [key, { item }] of page) if (items.has(item)) needed.add(key);
    }
    const ended = all.filter(([key]) => !needed.has(key));
    const candidates = listed.filter(({ key }) => !needed.has(key));
    const committed = candidates.length === 0 ? needed : await committedKeys(host);
    // If a request's origin has changed, it was stored again during this sweep.
    const unused = candidates.filter(
      ({ key }) => !committed.has(key) && this.#origins.get(key) === origins.get(key),
    );
    const discarded = unused.map((one) => this.#store.discard(one));
    await (this.#discarding = Promise.allSettled(discarded));
    await Promise.all(discarded);
    for (const [key, origin] of ended) {
      if (this.#origins.get(key) === origin) this.#origins.delete(key);
    }
  }
}

/** Returns every string in the referring tables that looks like a request key (64 hex digits). */
async function committedKeys(host: SweptPartition['host']): Promise<ReadonlySet<string>> {
  const keys = new Set<string>();
  for (const [actor, table, prefix] of REFERRING_TABLES) {
    for await (const page of recordPages(PAGE, (range) =>
      host.read(actor, { table, prefix, ...range }),
    )) {
      for (const { value } of page) {
        for (const [key] of JSON.stringify(value).matchAll(/[0-9a-f]{64}/g)) keys.add(key);
      }
    }
  }
  return keys;
}
