/** Declares the tables of a shard's actor, and whose data each holds in a fleet's shard. */
import type { DeclaredTable, TableEffects, UnownedTable } from '../../../core/ports/index.ts';

/** A record of the owner `request` has the request's id as its key, and names the user in its `caller`. */
export const SHARD_TABLES = {
  need: { owner: 'request' },
  duty: { owner: 'request' },
  ended: { owner: 'none', reason: 'the time of a clean shutdown' },
  entity: { owner: 'none', reason: 'the shared state of standalone shards, which have no end users' },
  shard: { owner: 'none', reason: "the shard's name and capabilities" },
} as const;

export type ShardEffects = TableEffects<DeclaredTable<typeof SHARD_TABLES, UnownedTable | { readonly owner: 'request' }>>;
