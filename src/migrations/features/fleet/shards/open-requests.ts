/**
 * Up to 0.7.0, a standalone shard stored each request that it had made until it ended. This finds
 * the open ones, and records what the migration has done with them. One that no fleet can take
 * becomes a dead letter of the shard's own store.
 */
import {
  DEAD_MARK_TABLE,
  DEAD_TABLE,
  type DeadLetter,
  HOST_ACTOR,
} from '../../../../core/contracts/host.ts';
import { equalJson, type Json, sha256Hex, utf8 } from '../../../../core/kernel/index.ts';
import type { RecordWrite } from '../../../../core/ports/index.ts';
import type { ClosedStore } from '../../../../runtime/embedded/store/pruning/prune-closed.ts';
import { queryStore, readStore } from '../../../../runtime/embedded/store/reading.ts';
import {
  recordWrite,
  SHARD_ACTOR,
  type ShardRequest,
  type ShardStore,
  tableOf,
} from './shard-stores.ts';

export interface OpenRequest {
  readonly id: string;
  readonly store: ShardStore;
  readonly record: ShardRequest;
  /** Its dead letter in the shard's store, if it has one. */
  readonly letter: DeadLetter | undefined;
}

export function findOpenRequests(store: ShardStore, group: readonly ShardStore[]): OpenRequest[] {
  const { records: undelivered } = readStore(store.path, [
    [HOST_ACTOR, DEAD_TABLE],
    [HOST_ACTOR, 'peer-outbox'],
  ]);
  const letters = tableOf<DeadLetter>({ records: undelivered }, DEAD_TABLE);
  const handoffs = undelivered.filter(({ value }) => value.includes('fleet.intent.handoff.v1'));
  // A retiring shard recorded a request as ended when it sent it to another shard, which may never
  // have got it.
  const isInTransit = (id: string, { end }: ShardRequest): boolean =>
    end?.detail?.startsWith('this shard retired') === true &&
    handoffs.some(({ value }) => value.includes(id)) &&
    !group.some(
      (other) =>
        other !== store && other.records.some(({ table, key }) => table === 'need' && key === id),
    );

  return [...tableOf<ShardRequest>(store, 'need')].flatMap(([id, record]) => {
    const letter = letters.get(letterKey(id));
    const isOpen =
      record.migrated === undefined
        ? record.end === null || isInTransit(id, record)
        : record.migrated.fleet === null && letter !== undefined;
    return isOpen ? [{ id, store, record, letter }] : [];
  });
}

/**
 * `user` is the hash of the request's user, by which an erasure in that fleet finds the shards'
 * copies.
 */
export function markMoved(
  { commit }: ClosedStore,
  request: OpenRequest,
  fleet: string,
  user: string | undefined,
): Promise<void> {
  const { id, letter } = request;
  const letterTables = letter === undefined ? [] : [DEAD_TABLE, DEAD_MARK_TABLE];
  return commit(
    [
      endRequest(request, `the fleet ${fleet} took it over`, {
        fleet,
        ...(user !== undefined && { user }),
      }),
      ...letterTables.map((table) => recordWrite(HOST_ACTOR, table, letterKey(id), null)),
    ],
    [{ kind: 'decision', body: { need: id, moved_to: fleet } }],
  );
}

export function withdrawRetry(
  { commit }: ClosedStore,
  { retry: _retry, ...letter }: DeadLetter,
): Promise<void> {
  const writes = [
    recordWrite(HOST_ACTOR, DEAD_TABLE, letter.key, letter),
    recordWrite(HOST_ACTOR, DEAD_MARK_TABLE, letter.key, null),
  ];
  return commit(writes, []);
}

export async function storeLetter(
  { commit }: ClosedStore,
  request: OpenRequest,
  detail: string,
): Promise<void> {
  const { id, store, record } = request;
  // Another fleet may have dealt with it since it was read.
  const [current] = queryStore(store.path, [{ actor: SHARD_ACTOR, table: 'need', keys: [id] }])[0]!;
  if (current === undefined || !equalJson(JSON.parse(current.value) as Json, record)) return;

  const source = `host:${store.group}/${store.host}`;
  const type = record.asked.need_type;
  const bytes = JSON.stringify({
    id,
    type,
    source,
    time: record.at,
    correlation: id,
    data: record.asked,
  });
  const attempt = { at: Date.now(), reason: 'not-found', detail } as const;
  const attested = { type, room: SHARD_ACTOR, gated: false };
  const key = letterKey(id);
  const letter: DeadLetter = {
    key,
    kind: 'in',
    source,
    audience: source,
    bytes,
    order: null,
    history: [attempt],
    triesTotal: 1,
    ...attested,
    ...attempt,
  };
  const body = {
    letter: key,
    ...attested,
    sha256: sha256Hex(utf8(bytes)),
    reason: attempt.reason,
    detail,
  };
  return commit(
    [
      endRequest(request, detail, { fleet: null }),
      recordWrite(HOST_ACTOR, DEAD_TABLE, key, letter),
    ],
    [{ kind: 'input.refused', body }],
  );
}

function endRequest(
  { id, record }: OpenRequest,
  detail: string,
  migrated: NonNullable<ShardRequest['migrated']>,
): RecordWrite {
  return recordWrite(SHARD_ACTOR, 'need', id, {
    ...record,
    holder: null,
    end: { status: 'failed', detail },
    migrated,
  });
}

function letterKey(id: string): string {
  return `in/${id}`;
}
