/** Computes a memory's statistics: counts of entries, scopes and conflicts, and the sync state. */
import type { memory } from '../../../core/contracts/index.ts';
import { eachRecord } from '../../../core/ports/index.ts';
import {
  type PeerState,
  type SyncHealth,
  syncHealth,
  type SyncMetrics,
  syncMetrics,
  type ReplicaProblem,
} from '../core/index.ts';
import type { MemoryRecords } from '../records.ts';

/** Counts and sync state. `engrams` is the number of memories. */
export interface MemoryStats {
  readonly engrams: number;
  /** The number of open conflicts. */
  readonly contested: number;
  readonly archived: number;
  /** `user` is the id of the end user who owns a scope, if that is known. */
  readonly scopes: readonly {
    readonly name: string;
    readonly user?: string;
    readonly engrams: number;
    readonly conflicts: number;
  }[];
  readonly authors: number;
  /** The size of the stored operations. */
  readonly bytes: number;
  readonly peers: readonly PeerState[];
  readonly health: SyncHealth;
  /** Sync totals since the memory was created. */
  readonly sync: SyncMetrics;
  /** Problems with replication, such as an author who signed two different histories. */
  readonly troubles: readonly ReplicaProblem[];
}

interface StatsSource {
  scopes(): Promise<readonly string[]>;
  conflicts(): Promise<readonly memory.Conflict[]>;
  peers(): Promise<readonly PeerState[]>;
  troubles(): Promise<readonly ReplicaProblem[]>;
}

export async function readStats(
  source: StatsSource,
  records: MemoryRecords,
  syncEveryMs: number,
): Promise<MemoryStats> {
  const counts = new Map<string, number>();
  const users = new Map<string, string>();
  const authors = new Set<string>();
  let engrams = 0;
  let archived = 0;
  for (const record of records.engrams()) {
    counts.set(record.scope, (counts.get(record.scope) ?? 0) + 1);
    if (record.user !== undefined) users.set(record.scope, record.user);
    authors.add(record.author);
    engrams += 1;
    if (record.archived) archived += 1;
  }
  const names = await source.scopes();
  const conflicts = await source.conflicts();
  const peers = await source.peers();
  const scopes = names.map((name) => ({
    name,
    ...(users.has(name) ? { user: users.get(name)! } : {}),
    engrams: counts.get(name) ?? 0,
    conflicts: conflicts.filter(({ scope }) => scope === name).length,
  }));
  let bytes = 0;
  for (const { value } of eachRecord(records, 'log')) {
    bytes += Math.round(((value as string).length * 3) / 4);
  }
  return {
    engrams,
    contested: conflicts.length,
    archived,
    scopes,
    authors: authors.size,
    bytes,
    peers,
    health: syncHealth(peers, Date.now(), syncEveryMs),
    sync: syncMetrics(peers, Date.now()),
    troubles: await source.troubles(),
  };
}
