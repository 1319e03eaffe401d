/**
 * Erases a user's calls between embedded fleets. Each embedded fleet runs a shard host that sends and receives such calls, and
 * that host has its own store. A *request* is one call. It names the user in its `caller`, and everything else about it has its
 * id. The shard that sends it stores it as a `need`, and the one that serves it as a `duty`.
 */
import { existsSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { DEAD_TABLE, HOST_ACTOR } from '../../../core/contracts/host.ts';
import { fleet as shards } from '../../../core/contracts/index.ts';
import { HOST_TABLES } from '../../../core/host/tables.ts';
import type { Json } from '../../../core/kernel/index.ts';
import type { RecordWrite, StoredWrite, TableName } from '../../../core/ports/index.ts';
import { parseRecordValue } from '../../../core/ports/tables.ts';
import { userHash } from '../../../core/protocol/user-key.ts';
import { hostId } from '../../../platform/host-address.ts';
import { asBuffer } from '../../../runtime/embedded/crypto/stream-key.ts';
import { witnessPath } from '../../../runtime/embedded/places.ts';
import { type ErasableStore, sqliteErasable } from '../../../runtime/embedded/store/erasable.ts';
import { type ErasedParts, journalParts } from '../../../runtime/embedded/store/history/journal-parts.ts';
import { withClosedStore } from '../../../runtime/embedded/store/pruning/prune-closed.ts';
import { EmptyStoreError } from '../../../runtime/embedded/store/reading.ts';
import { SHARD_TABLES } from '../../shards/core/tables.ts';
import type { Redaction } from '../../shards/index.ts';
import { USER_MARK, userOfCaller } from '../../../migrations/features/fleet/calls/shard-callers.ts';
import { shardName } from '../names.ts';
import { mentionTest } from './ownership.ts';
import { batches } from './partition-eraser.ts';
import { scanRecords } from './user-data.ts';

const REALM = 'fleet';
const OPEN_POLLS = 100;
const NEEDS: TableName = [shards.FLEET_ACTOR, shards.NEED_TABLE];
const REQUEST_TABLES = ownedTables(shards.FLEET_ACTOR, SHARD_TABLES);
/** Unlike a partition, a shard also sends to other hosts. */
const TABLES: readonly TableName[] = [...REQUEST_TABLES, ...ownedTables(HOST_ACTOR, HOST_TABLES), [HOST_ACTOR, 'peer-outbox']];
/** Matches only Skein's own field, because a shard stores a payload as a string, in which quotes are escaped. */
const CALLER = /"caller":"([^"]*)"/g;
const PAYLOAD_FILE = /(?<!\\)"file:(\d+-[0-9a-f]{8}-[0-9a-f]{64}\.json)"/g;

export interface ShardPlace {
  readonly home: string;
  readonly fleet: string;
}

/** Changes a shard's store, through its actor or directly. */
interface ShardWriter {
  readonly isRunning: boolean;
  redact(redaction: Redaction): Promise<unknown>;
  dropLetter(key: string): Promise<unknown>;
}

/** Erases the user's requests from the fleet's shard, and returns notes on what remains. `user` is the hash of their id. */
export async function eraseShardCalls({ home, fleet }: ShardPlace, user: string): Promise<string[]> {
  const path = join(home, 'hosts', hostId(REALM, shardName(fleet)), 'store.db');
  if (!existsSync(path)) return [];
  try {
    return await withClosedStore(
      path,
      { path: witnessPath(home), name: `host/${REALM}/${shardName(fleet)}` },
      ({ store, commit }) =>
        eraseRequests(home, fleet, user, sqliteErasable(path, store), {
          isRunning: false,
          redact: ({ key, record, entry }) =>
            commit(
              record === undefined ? [] : [{ room: NEEDS[0], table: NEEDS[1], key, version: 1, value: JSON.stringify(record) }],
              entry === undefined ? [] : [entry],
            ),
          dropLetter: (key) =>
            commit(
              [{ room: HOST_ACTOR, table: DEAD_TABLE, key, version: 1, value: null }],
              [{ kind: 'decision', body: { letter: key, done: 'dropped', by: 'an erasure' } }],
            ),
        }),
    );
  } catch (error) {
    if (error instanceof EmptyStoreError) return []; // the shard was never opened completely
    throw error;
  }
}

async function eraseRequests(
  home: string,
  fleet: string,
  user: string,
  store: ErasableStore,
  writer: ShardWriter,
): Promise<string[]> {
  // A long id travels as `user-<hash>`.
  const users = new Set([user, userHash(`user-${user}`)]);
  const namesUser = (text: string): boolean =>
    text.includes(USER_MARK) && [...text.matchAll(CALLER)].some(([, caller]) => users.has(userHash(userOfCaller(caller!) ?? '')));
  const ids = await findRequests(store, namesUser);
  const mentions = mentionTest(ids, [USER_MARK]);
  const mentionsId = mentionTest(ids);
  const isOwn = (text: string): boolean => namesUser(text) || mentionsId(Buffer.from(text));
  const readOwn = async (): Promise<StoredWrite[]> =>
    (await Promise.all(TABLES.map((table) => Array.fromAsync(scanRecords(store, table)))))
      .flat()
      .filter(({ key, value }) => isOwn(`${key} ${value}`));
  // The fleet has just cancelled the user's messages, and their requests end a moment later.
  let records = await readOwn();
  for (let polls = 0; writer.isRunning && records.some(isOpen) && polls < OPEN_POLLS; polls++) {
    await sleep(polls);
    records = await readOwn();
  }
  if (records.some(isOpen)) {
    return [`the shard of ${fleet} has a call of theirs that has not ended: erase the user again while both fleets run`];
  }
  const removeFiles = (text: string): void => {
    for (const [, name] of text.matchAll(PAYLOAD_FILE)) rmSync(join(home, 'shard-payloads', name!), { force: true });
  };
  for (const { table, key, value } of records) {
    removeFiles(value);
    await (table === DEAD_TABLE
      ? writer.dropLetter(key)
      : writer.redact({ key, record: withoutData(parseRecordValue(shards.NEED_TABLE, value)) }));
  }
  const erased: number[] = [];
  for await (const page of store.entries(mentions)) {
    for (const { index, body } of page) if (isOwn(asBuffer(body!).toString())) erased.push(index);
  }
  const parts: ErasedParts[number][] = [];
  for await (const page of store.journal()) {
    for (const row of page.filter(({ inputs, writes }) => mentions(asBuffer(inputs)) || mentions(asBuffer(writes)))) {
      const positions: number[] = [];
      for (const [position, { content, text }] of journalParts(row).entries()) {
        if (content === null || !isOwn(text) || ('write' in content && (await isNeeded(store, content.write)))) continue;
        removeFiles(text);
        positions.push(position);
      }
      if (positions.length > 0) parts.push([row.incarnation, row.sequence, row.class, ...positions]);
    }
  }
  const record = (body: object): Promise<unknown> => writer.redact({ key: '', entry: { kind: 'erasure', body: body as Json } });
  for (const batch of batches(erased)) await record({ erased: batch });
  for (const batch of batches(parts)) await record({ parts: batch });
  await store.eraseParts(parts);
  await store.scrub();
  return [];
}

/** The ids of the requests that name the user, in the records or in the journal. */
async function findRequests(store: ErasableStore, namesUser: (text: string) => boolean): Promise<Set<string>> {
  const ids = new Set<string>();
  for (const table of REQUEST_TABLES) {
    for await (const { key, value } of scanRecords(store, table)) if (namesUser(value)) ids.add(key);
  }
  for await (const page of store.journal()) {
    for (const row of page.filter(
      ({ inputs, writes }) => asBuffer(inputs).includes(USER_MARK) || asBuffer(writes).includes(USER_MARK),
    )) {
      for (const { content, text } of journalParts(row)) {
        if (content === null || !namesUser(text)) continue;
        if ('write' in content && content.write.room === shards.FLEET_ACTOR) ids.add(content.write.key);
        else for (const [, id] of text.matchAll(/"request_id":"([0-9a-f]{32})"/g)) ids.add(id!);
      }
    }
  }
  return ids;
}

/** The records are verified against the deletions and the last writes. By now, those have ids and none of the user's data. */
async function isNeeded(store: ErasableStore, { room, table, key, value }: RecordWrite): Promise<boolean> {
  return value === null || (await store.records({ room, table, keys: [key] }))[0]?.value === value;
}

function ownedTables(actor: string, tables: Readonly<Record<string, { readonly owner: string }>>): TableName[] {
  return Object.entries(tables).flatMap(([table, { owner }]) => (owner === 'none' ? [] : [[actor, table] as const]));
}

function isOpen({ table, value }: StoredWrite): boolean {
  return table === shards.NEED_TABLE ? parseRecordValue(shards.NEED_TABLE, value).end === null : table !== DEAD_TABLE;
}

/** The record stays, so that a shard which still works on a cancelled request is told to stop. */
function withoutData({ end, ...need }: shards.NeedRecord): shards.NeedRecord {
  const { caller: _caller, ...asked } = need.asked;
  const code = end?.status === 'failed' && end.code === 'cancelled' ? 'cancelled' : 'rejected';
  return { ...need, asked, tried: [], end: { status: 'failed', code, detail: 'the request was erased with its user' } };
}
