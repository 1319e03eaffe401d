/**
 * Up to 0.7.0, an embedded fleet made its calls as requests of the shard `fleet-NAME`, which has a
 * store of its own. A request got a random id, and the callee stored it as the idempotency key
 * `shard/<id>`. This finds the request of a call that is still open, so that the call continues
 * with the same fleet and key. The store is only read, so every attempt finds the same.
 */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { HOST_ACTOR } from '../../../../core/contracts/host.ts';
import { Dedupe, KEYS_STATE_TABLE, parseReply } from '../../../../core/host/dedupe.ts';
import type { Json } from '../../../../core/kernel/index.ts';
import type { StoredWrite, StoreQuery } from '../../../../core/ports/index.ts';
import { type Envelope, messageIdentityKey } from '../../../../core/protocol/index.ts';
import type { Answered } from '../../../../features/fleet/calls/remote-calls.ts';
import type { Award } from '../../../../features/fleet/calls/peers.ts';
import { NonRetryableError } from '../../../../features/fleet/engine/index.ts';
import { shardName } from '../../../../features/fleet/names.ts';
import { hostAddress, hostId } from '../../../../platform/host-address.ts';
import { EmptyStoreError, queryStore } from '../../../../runtime/embedded/store/reading.ts';
import { DEFAULT_GROUP, loadShardValue, SHARD_ACTOR } from '../shards/shard-stores.ts';
import { userOfCaller } from './shard-callers.ts';

/**
 * `fence` counts the assignments, `holder` is the address of the shard that has the request, and
 * `tried` names earlier ones.
 */
interface Request {
  readonly asked: { readonly caller?: string };
  readonly at: number;
  readonly fence: number;
  readonly holder: string | null;
  readonly tried: readonly { readonly shard: string }[];
  readonly end:
    | { readonly status: 'done'; readonly by: string; readonly result: string }
    | { readonly status: 'failed'; readonly detail: string; readonly code?: string }
    | null;
}

export interface OpenCall {
  readonly home: string;
  readonly fleet: string;
  readonly type: string;
  /** That of the `skein-call` message. */
  readonly idempotencyKey: string;
  /** The fleets that offer the contract. */
  readonly offerers: () => readonly string[];
}

/**
 * Returns null if no other fleet can have the call. Throws a `NonRetryableError` if it has failed
 * or cannot continue.
 */
export function findShardRequest(call: OpenCall): Award | Answered | null {
  const { home, fleet, type, idempotencyKey } = call;
  const found = readRequest(home, fleet, idempotencyKey);
  if (found === null) return null;
  const { id, request } = found;
  const fail = (why: string): never => {
    throw new NonRetryableError(`the call of ${type} failed: ${why}`);
  };
  if (request === undefined) return fail(`the outcome of its request ${id} is no longer stored`);

  const { asked, at, fence, holder, tried, end } = request;
  const offerers = call.offerers();
  const fleetOf = (shard: string | undefined): string | undefined =>
    offerers.find(
      (name) =>
        shard === shardName(name) ||
        shard?.startsWith(hostAddress(DEFAULT_GROUP, shardName(name))) === true,
    );
  if (end?.status === 'done') {
    const callee = fleetOf(end.by);
    return {
      result: loadShardValue(home, end.result),
      by: callee === undefined ? end.by : shardName(callee),
    };
  }
  // Any other failure means that no shard answered, as when the callee was upgraded first. The call
  // is then still open there.
  if (end?.code === 'rejected') return fail(end.detail);
  if (fence === 0) return null;

  const shard = holder ?? tried.at(-1)?.shard;
  const callee = fleetOf(shard ?? (offerers.length === 1 ? shardName(offerers[0]!) : undefined));
  if (callee === undefined) {
    return fail(
      `${shard ?? 'a shard'} may have run its request ${id}, but is no fleet that offers it. Check that, and then retry with --restart`,
    );
  }
  const user = userOfCaller(asked.caller ?? null);
  return { fleet: callee, key: `shard/${id}`, at, ...(user !== undefined && { user }) };
}

/** The shard's host kept the reply to each idempotency key, which has the id of the request. */
function readRequest(
  home: string,
  fleet: string,
  idempotencyKey: string,
): { id: string; request: Request | undefined } | null {
  const path = join(home, 'hosts', hostId(DEFAULT_GROUP, shardName(fleet)), 'store.db');
  const read = (query: StoreQuery): readonly StoredWrite[] => {
    try {
      return existsSync(path) ? queryStore(path, [query])[0]! : [];
    } catch (error) {
      if (error instanceof EmptyStoreError) return [];
      throw error;
    }
  };
  const [state] = read({ actor: HOST_ACTOR, table: KEYS_STATE_TABLE, keys: ['state'] });
  if (state === undefined) return null;
  const keys = new Dedupe({ read: () => {}, secret: () => '', cacheMax: undefined });
  keys.loadState(JSON.parse(state.value) as Json);

  const source = hostAddress(DEFAULT_GROUP, shardName(fleet));
  // After a refusal, a halt or a cancellation, the call was made again under a key that names the
  // earlier message or request.
  for (let key = idempotencyKey; ;) {
    const envelope = {
      type: 'fleet.intent.ask.v1',
      source,
      audience: source,
      idempotencyKey: key,
    } as Envelope;
    const reply = parseReply(
      read(keys.keyQuery(messageIdentityKey({ idempotencyField: null }, envelope))!),
      0,
    );
    if (reply === null) return null;
    const { id, message } = JSON.parse(reply) as { readonly id?: string; readonly message: string };
    const [record] =
      id === undefined ? [] : read({ actor: SHARD_ACTOR, table: 'need', keys: [id] });
    const request = record && (JSON.parse(record.value) as Request);
    const isReleased =
      request?.end?.status === 'failed' &&
      (request.end.code === 'halted' || request.end.code === 'cancelled');
    if (id !== undefined && !isReleased) return { id, request };
    key = `after ${id ?? message}`;
  }
}
