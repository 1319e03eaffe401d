/**
 * Implements the activities of the `memory` actor: searching the index, calling the user's handler
 * for contradicting memories, finding a federation's leader through DNS, and accessing the
 * coordination store.
 */
import { promises as dns } from 'node:dns';
import { memory } from '../../core/contracts/index.ts';
import { CONFLICT_ACTIVITY } from './core/entries/conflict-resolution.ts';
import { DISCOVER_ACTIVITY } from './core/sharing/federations.ts';
import { COORDINATION_ACTIVITY, type CoordinationRequest } from './core/actor-part.ts';
import type { Register, Registered, RegisterError, Swapped } from '../../core/ports/index.ts';
import type { ActivityTable } from '../../runtime/embedded/index.ts';
import { ActivityError } from '../../runtime/embedded/activity.ts';
import type { MemoryIndex, Rerank, Similar } from './io/index.ts';
import { recall } from './io/recall/search.ts';
import type { MergeFunction } from './merge-functions.ts';

/**
 * A domain has one TXT record for each host that leads federations: `skein-host=host:<realm>/<id>`.
 */
const DNS_RECORD = /^skein-host=(host:[!-~]{1,250})$/;

export interface ActivityDependencies {
  readonly index: () => MemoryIndex;
  /** Returns a note if damaged records may have hidden a memory from a recall. */
  readonly damageGap?: () => Promise<string | null>;
  readonly similar?: Similar | undefined;
  readonly rerank?: Rerank | undefined;
  readonly onConflict?: MergeFunction | undefined;
  /**
   * Resolves to the shared coordination store once this host has joined it, or to null if the host
   * runs alone.
   */
  readonly register: () => Promise<Register | null>;
}

export function memoryActivities({
  index,
  similar,
  rerank,
  onConflict,
  register,
  damageGap,
}: ActivityDependencies): ActivityTable {
  return {
    [memory.RECALL_ACTIVITY]: async (search: memory.RecallSearch) => {
      const recalled = await recall(index(), search, similar, rerank);
      const gap = (await damageGap?.()) ?? null;
      return gap === null ? recalled : { ...recalled, gaps: [gap, ...recalled.gaps] };
    },
    [CONFLICT_ACTIVITY]: async (conflict: memory.ConflictToMerge) =>
      (await onConflict?.(conflict)) ?? null,
    [DISCOVER_ACTIVITY]: async ({ domain }: { readonly domain: string }) => {
      const records = await dns.resolveTxt(domain).catch((cause: Error) => {
        throw new ActivityError(`DNS discovery found no host for ${domain}: ${cause.message}`, {
          retryable: true,
          cause,
        });
      });
      return records.flatMap((parts) => DNS_RECORD.exec(parts.join(''))?.[1] ?? []);
    },
    // Sets a key if it is unset, or deletes it if `value` is null. With `isRead` it only reads.
    // Returns the key's resulting value.
    [COORDINATION_ACTIVITY]: async ({
      key,
      value,
      isRead = false,
      replicasMin,
    }: CoordinationRequest) => {
      const shared = await register();
      const problem = replicasMin === undefined ? null : engineProblem(shared, replicasMin);
      if (problem !== null) throw new ActivityError(problem, { retryable: true });
      if (shared === null) {
        throw new ActivityError(
          'this host has no shared coordination store: open it with peers: "machine"',
          { retryable: true },
        );
      }
      const current = await awaitStoreCall<Registered>((done) => shared.read(key, done));
      // There is nothing to write if the key to set is already set, or the key to delete is already
      // absent.
      if (isRead || (current === null) === (value === null)) {
        return current === null ? null : current.value;
      }
      const swapped = await awaitStoreCall<Swapped>((done) =>
        shared.swap(key, current?.revision ?? 0, value, done),
      );
      return swapped?.ok === false ? (swapped.current?.value ?? null) : value;
    },
  };
}

/**
 * A consensus group with the `raft` protocol leaves its decisions to the coordination store, which
 * must then be a replicated NATS JetStream stream. Returns why this store is not suitable, or null
 * if it is.
 */
export function engineProblem(store: Register | null, quorum: number): string | null {
  if (store === null || !('replicas' in store) || typeof store.replicas !== 'number') {
    return 'raft needs a JetStream cluster';
  }
  if (store.replicas >= quorum) return null;
  return `the realm's JetStream stream has ${store.replicas} ${store.replicas === 1 ? 'replica' : 'replicas'}, fewer than the quorum of ${quorum}: use a cluster of ${quorum > 3 ? 5 : 3} NATS servers and raise the stream's replicas, or choose paxos`;
}

function awaitStoreCall<T>(
  call: (done: (error: RegisterError | null, answer: T | null) => void) => void,
): Promise<T | null> {
  return new Promise((resolve, reject) =>
    call((error, answer) => {
      if (error === null) resolve(answer);
      else reject(new ActivityError(error.message, { retryable: true, cause: error }));
    }),
  );
}
