/** Declares the host's own tables, and whose data each holds in a fleet's partition. */
import type { host } from '../contracts/index.ts';
import type { DeclaredTable, MessageTable, UnownedTable } from '../ports/index.ts';

export const HOST_TABLES = {
  dead: { owner: 'message', idIn: 'dead-letter', lifetime: 'open', isExported: true },
  outbox: { owner: 'message', idIn: 'envelope', lifetime: 'running', isExported: true },
  activity: { owner: 'message', idIn: 'key', lifetime: 'running', isExported: false },
  agent: { owner: 'none', reason: 'addresses and epochs of agents' },
  'dead-index': { owner: 'none', reason: 'hashes and the failures of timers' },
  'dead-mark': { owner: 'none', reason: "an operator's decision to retry or drop a letter" },
  dedupe: { owner: 'none', reason: 'empty once the migration at open has ended' },
  key: { owner: 'none', reason: 'hashes of signing keys' },
  'peer-outbox': { owner: 'none', reason: "a partition's actors send only to their own host" },
  'peer-tries': { owner: 'none', reason: 'the failed deliveries of `peer-outbox`' },
  seen: { owner: 'none', reason: 'hashes of idempotency keys, with receipts' },
  'seen-state': { owner: 'none', reason: 'the state of the expiry of `seen`' },
} as const;

/**
 * An erasure deletes finished records through the flow actor, so the host may hold only unfinished
 * work.
 */
export type HostTable = DeclaredTable<
  typeof HOST_TABLES,
  UnownedTable | (MessageTable & { lifetime: 'running' | 'open' })
>;

export type WritableTable<Actor extends string> = Actor extends typeof host.HOST_ACTOR
  ? HostTable
  : string;
