/**
 * As part of an erasure, reports where a user's data may remain because their messages called another embedded fleet. Each
 * embedded fleet runs a shard host that sends and receives such calls. That host has its own store, from which a single user
 * cannot be erased, so the operator has to prune it.
 */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { fleet as shards } from '../../../core/contracts/index.ts';
import { userHash } from '../../../core/protocol/user-key.ts';
import { hostId } from '../../../platform/host-address.ts';
import { asBuffer } from '../../../runtime/embedded/crypto/stream-key.ts';
import { sqliteErasable } from '../../../runtime/embedded/store/erasable.ts';
import { type FleetShard, usersOfCallers } from '../embedded/fleet-shard.ts';
import { shardName } from '../names.ts';
import { scanRecords } from './user-data.ts';
import { EmptyStoreError, withSnapshot } from '../../../runtime/embedded/store/reading.ts';
import { StoreError } from '../../../core/ports/store.ts';
import { prunedBefore } from '../../../runtime/embedded/store/history-blocks.ts';
import { rebuildStore } from '../../../runtime/embedded/store/prune-closed.ts';

const REALM = 'fleet';

export interface ShardPlace {
  readonly home: string;
  readonly fleet: string;
  /** The open shard, if the embedded fleet is running. */
  readonly shard?: FleetShard;
}

/** Returns a note for the operator if the shard's store mentions the user. `user` is the hash of the user's id. */
export async function findShardCopies({ home, fleet, shard }: ShardPlace, user: string): Promise<string[]> {
  const path = join(home, 'hosts', hostId(REALM, shardName(fleet)), 'store.db');
  if (!existsSync(path)) return [];
  const command = `skein prune host/${REALM}/${shardName(fleet)} --older-than 1s`;
  try {
    for await (const text of storedTexts(path))
      if (usersOfCallers(text).some((one) => userHash(one) === user))
        return [`the shard of ${fleet} has recorded their calls between fleets: once the results have expired, run ${command}`];
    // Pruning leaves deleted text in the file's free pages, so a pruned store is rebuilt.
    if (withSnapshot(path, prunedBefore) === 0) return [];
    if (shard === undefined) rebuildStore(path);
    else await (await shard.open()).scrub!();
  } catch (error) {
    if (!(error instanceof EmptyStoreError)) throw error; // an empty store means that the shard is just being created
  }
  return [];
}

async function* storedTexts(path: string): AsyncGenerator<string> {
  const store = sqliteErasable(path, {
    openedAt: 0,
    scrub: (done) => done(new StoreError('failed', `${path} is open for reading only`)),
  });
  for await (const { value } of scanRecords(store, [shards.FLEET_ACTOR, shards.NEED_TABLE])) yield value;
  for await (const page of store.journal())
    for (const { inputs, writes } of page) yield* [inputs, writes].map((bytes) => asBuffer(bytes).toString('latin1'));
}
