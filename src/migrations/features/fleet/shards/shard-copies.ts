/**
 * Erases a user's requests from the stores of the shards of 0.7.0 and earlier: the one that an
 * embedded fleet kept for its calls, and those that served them or whose requests the fleet took
 * over. A request names the user in its `caller`, and everything else about it has its id. The
 * shard that sent it stored it as a `need`, and the one that served it as a `duty`.
 */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { DEAD_TABLE, HOST_ACTOR } from '../../../../core/contracts/host.ts';
import { errorMessage, type Json } from '../../../../core/kernel/index.ts';
import type { RecordWrite, TableName } from '../../../../core/ports/index.ts';
import { userHash } from '../../../../core/protocol/user-key.ts';
import { partitionHost, shardName } from '../../../../features/fleet/names.ts';
import { mentionTest } from '../../../../features/fleet/users/ownership.ts';
import { batches } from '../../../../features/fleet/users/partition-eraser.ts';
import { scanRecords } from '../../../../features/fleet/users/user-data.ts';
import { hostId } from '../../../../platform/host-address.ts';
import { asBuffer } from '../../../../runtime/embedded/crypto/stream-key.ts';
import { type ErasableStore, sqliteErasable } from '../../../../runtime/embedded/store/erasable.ts';
import {
  type ErasedParts,
  journalParts,
} from '../../../../runtime/embedded/store/history/journal-parts.ts';
import type { ClosedStore } from '../../../../runtime/embedded/store/pruning/prune-closed.ts';
import { USER_MARK, userOfCaller } from '../calls/shard-callers.ts';
import {
  changeShardStore,
  DEFAULT_GROUP,
  readShardStores,
  recordWrite,
  SHARD_ACTOR,
  type ShardRequest,
  type ShardStore,
  tableOf,
} from './shard-stores.ts';

const REQUEST_TABLES = ['need', 'duty'].map((table): TableName => [SHARD_ACTOR, table]);
const HOST_TABLES = [DEAD_TABLE, 'outbox', 'peer-outbox', 'activity'].map((table): TableName => [
  HOST_ACTOR,
  table,
]);
/**
 * Matches only Skein's own field, because a shard stores a payload as a string, in which quotes are
 * escaped.
 */
const CALLER = /"caller":"([^"]*)"/g;
const PAYLOAD_FILE = /(?<!\\)"file:(\d+-[0-9a-f]{8}-[0-9a-f]{64}\.json)"/g;

/** Returns notes on what remains. `user` is the hash of their id. */
export async function eraseShardCopies(
  home: string,
  fleet: string,
  user: string,
): Promise<string[]> {
  const notes: string[] = [];
  const onError = (error: unknown): void =>
    void notes.push(`a store may have a shard's copy of their data: ${errorMessage(error)}`);
  const stores = readShardStores(home, onError, [hostId('flow', partitionHost(fleet, 0))]);
  const migrated = stores
    .flatMap((store) => [...tableOf<ShardRequest>(store, 'need')])
    .filter(([, request]) => request.migrated?.fleet === fleet && request.migrated.user === user)
    .map(([id]) => id);

  for (const store of stores) {
    const owner = { namesUser: callerTest(store, fleet, user), migrated };
    await changeShardStore(home, store, (closed) =>
      eraseRequests(home, sqliteErasable(store.path, closed.store), closed, owner),
    ).catch((error: unknown) =>
      notes.push(`the shard ${store.name} may keep a copy of their data: ${errorMessage(error)}`),
    );
  }
  return notes;
}

/**
 * Outside the fleet's own shard, only its agents' calls count. The same id in another fleet may be
 * another person's.
 */
function callerTest(
  { group, host }: ShardStore,
  fleet: string,
  user: string,
): (text: string) => boolean {
  const isOwnShard = group === DEFAULT_GROUP && host === hostId(DEFAULT_GROUP, shardName(fleet));
  // A long id travelled as `user-<hash>`.
  const users = new Set([user, userHash(`user-${user}`)]);
  const isUser = (caller: string): boolean =>
    (isOwnShard || caller.startsWith(`agent:${fleet}/`)) &&
    users.has(userHash(userOfCaller(caller) ?? ''));
  return (text) =>
    text.includes(USER_MARK) && [...text.matchAll(CALLER)].some(([, caller]) => isUser(caller!));
}

async function eraseRequests(
  home: string,
  store: ErasableStore,
  { commit }: ClosedStore,
  {
    namesUser,
    migrated,
  }: { readonly namesUser: (text: string) => boolean; readonly migrated: readonly string[] },
): Promise<void> {
  const ids = new Set([...migrated, ...(await findRequests(store, namesUser))]);
  const mentions = mentionTest(ids, [USER_MARK]);
  const mentionsId = mentionTest(ids);
  const isOwn = (text: string): boolean => namesUser(text) || mentionsId(Buffer.from(text));
  const removeFiles = (text: string): void => {
    for (const [, name] of text.matchAll(PAYLOAD_FILE)) {
      rmSync(join(home, 'shard-payloads', name!), { force: true });
    }
  };

  // No shard runs again, so unfinished work is deleted too.
  for (const name of [...REQUEST_TABLES, ...HOST_TABLES]) {
    for (const { actor, table, key, value } of await Array.fromAsync(scanRecords(store, name))) {
      if (!isOwn(`${key} ${value}`)) continue;
      removeFiles(value);
      const rest = table === 'need' ? withoutData(JSON.parse(value) as ShardRequest) : null;
      const dropped = {
        kind: 'decision',
        body: { letter: key, done: 'dropped', by: 'an erasure' },
      } as const;
      await commit([recordWrite(actor, table, key, rest)], table === DEAD_TABLE ? [dropped] : []);
    }
  }

  const erased: number[] = [];
  for await (const page of store.entries(mentions)) {
    for (const { index, body } of page) if (isOwn(asBuffer(body!).toString())) erased.push(index);
  }
  const parts: ErasedParts[number][] = [];
  for await (const page of store.journal()) {
    for (const row of page.filter(
      ({ inputs, writes }) => mentions(asBuffer(inputs)) || mentions(asBuffer(writes)),
    )) {
      const positions: number[] = [];
      for (const [position, { content, text }] of journalParts(row).entries()) {
        if (
          content === null ||
          !isOwn(text) ||
          ('write' in content && (await isNeeded(store, content.write)))
        ) {
          continue;
        }
        removeFiles(text);
        positions.push(position);
      }
      if (positions.length > 0) {
        parts.push([row.incarnation, row.sequence, row.class, ...positions]);
      }
    }
  }
  const record = (body: object): Promise<unknown> =>
    commit([], [{ kind: 'erasure', body: body as Json }]);
  for (const batch of batches(erased)) await record({ erased: batch });
  for (const batch of batches(parts)) await record({ parts: batch });
  await store.eraseParts(parts);
  await store.scrub();
}

/** The ids of the requests that name the user, in the records or in the journal. */
async function findRequests(
  store: ErasableStore,
  namesUser: (text: string) => boolean,
): Promise<Set<string>> {
  const ids = new Set<string>();
  for (const table of REQUEST_TABLES) {
    for await (const { key, value } of scanRecords(store, table)) {
      if (namesUser(value)) ids.add(key);
    }
  }
  for await (const page of store.journal()) {
    for (const row of page.filter(
      ({ inputs, writes }) =>
        asBuffer(inputs).includes(USER_MARK) || asBuffer(writes).includes(USER_MARK),
    )) {
      for (const { content, text } of journalParts(row)) {
        if (content === null || !namesUser(text)) continue;
        if ('write' in content && content.write.actor === SHARD_ACTOR) ids.add(content.write.key);
        else for (const [, id] of text.matchAll(/"request_id":"([0-9a-f]{32})"/g)) ids.add(id!);
      }
    }
  }
  return ids;
}

/**
 * The records are verified against the deletions and the last writes. By now, those have ids and
 * none of the user's data.
 */
async function isNeeded(
  store: ErasableStore,
  { actor, table, key, value }: RecordWrite,
): Promise<boolean> {
  return value === null || (await store.records({ actor, table, keys: [key] }))[0]?.value === value;
}

/**
 * The record stays, so that an erasure which is interrupted still finds the request's id in the
 * other stores.
 */
function withoutData({ asked, ...request }: ShardRequest): ShardRequest {
  const end = {
    status: 'failed',
    code: 'rejected',
    detail: 'the request was erased with its user',
  } as const;
  return { ...request, asked: { need_type: asked.need_type, input: '' }, tried: [], end };
}
