/**
 * An on-disk index of the data that belongs to each end user of a flow. Its keys contain only ids
 * and hashes. An export or an erasure starts from it. `<hash>` is the hash of a user's id, and
 * `<owner>` the hash of a state's agent and ordering key.
 *
 *   user/<hash>/message/<id>     a message of the user
 *   user/<hash>/cause/<id>       a message of another user, or of none, that caused one
 *   user/<hash>/state/<owner>    a state that one of their messages wrote
 *   user/<hash>/agent/<name>     an agent that takes their data out of the fleet
 *   writer/<owner>/<hash or ->   a user who has written a state, or - for a message without a user
 *   unindexed/<hash>             the user had messages from before their contract named a user
 *   blob/<hash>/<name>           a blob that the user's erasure has yet to delete
 *   erasure/<time>-<hash>        an erasure that is complete
 *   common-erasure/<time>-<hash> that erasure included the user's common memories
 *   signal/<type>/<field>        the field that names the user in a signal's contract; empty if it has none
 *   trace/<hash>/<kind>/<name>   where their data went outside their own messages; see `TraceKind`
 *   swept                        when a retention last searched for entries that lead to no data; those have the value false
 *   output-marks                 for a retention: the number of the last output at a few points in time
 */
import {
  canonicalJson,
  hashStateOwner,
  type Json,
  sha256Hex,
  splitScopedKey,
} from '../../../../../core/kernel/index.ts';
import type { Envelope } from '../../../../../core/protocol/index.ts';
import { userHash } from '../../../../../core/protocol/user-key.ts';
import { decodeInputOptions } from '../input-options.ts';
import type { FlowMessage } from '../handlers/run-payload.ts';
import type { Effects } from '../tables.ts';

export { hashStateOwner };

export const USER_TABLE = 'user';

export type LinkKind = 'message' | 'cause' | 'state' | 'agent';

/**
 * - `sent`: `<id>-<checksum>` of a signal that one of their messages sent to the message `id`
 * - `reader`: a message that is not theirs and has read one of their signals
 * - `spreader`: a reader that then wrote state or sent messages
 * - `called`: the type of a contract that their messages called in another fleet
 * - `caller`: `fleet`, if a message of theirs is a call that another fleet made for the same user
 * - `database`: a database of the application in which `ctx.transaction` keeps rows for them
 */
export type TraceKind = 'sent' | 'reader' | 'spreader' | 'called' | 'caller' | 'database';

/** The start of the idempotency key of a call from another fleet. */
export const CALL_KEY_PREFIX = 'shard/';

export const SIGNAL_FIELD_PREFIX = 'signal/';

export const ERASURE_PREFIX = 'erasure/';

/** Reads the key of a finished erasure: when it was requested, and the hash of its user. */
export function parseErasureKey(key: string): { readonly at: number; readonly user: string } {
  return {
    at: Number.parseInt(key.slice(ERASURE_PREFIX.length), 10),
    user: key.slice(key.indexOf('-') + 1),
  };
}

export function signalFieldKey(type: string, field: string): string {
  return `${SIGNAL_FIELD_PREFIX}${type}/${field}`;
}

export function tracePrefix(hash: string): string {
  return `trace/${hash}/`;
}

export function traceUser(user: string, kind: TraceKind, name: string, out: Effects): void {
  out.put(USER_TABLE, `${tracePrefix(userHash(user))}${kind}/${name}`, true);
}

/** If an input is a call that another fleet made for a user, returns that user's id. */
export function callingUser({ idempotencyKey, subject }: Envelope): string | undefined {
  return splitScopedKey(idempotencyKey).key.startsWith(CALL_KEY_PREFIX)
    ? decodeInputOptions(subject)?.user
    : undefined;
}

/**
 * Whether `id` names the user with this hash. A call between embedded fleets carries a long id as
 * `user-<hash>`.
 */
export function isCallerId(id: string, hash: string): boolean {
  return userHash(id) === hash || id === `user-${hash}`;
}

/** Records that a call has reached its user here, unless its data names another user (`named`). */
export function traceCall(envelope: Envelope, named: string | undefined, out: Effects): void {
  const caller = callingUser(envelope);
  if (caller !== undefined && isCallerId(caller, userHash(named ?? caller))) {
    traceUser(named ?? caller, 'caller', 'fleet', out);
  }
}

/**
 * Tells a signal apart from the others of its message. It is short, so that it cannot confirm a
 * guess of the data.
 */
export function sentSignalName(id: string, data: Json): string {
  return `${id}-${sha256Hex(canonicalJson(data)).slice(0, 5)}`;
}

export function userPrefix(hash: string): string {
  return `user/${hash}/`;
}

export function writersPrefix(ownerHash: string): string {
  return `writer/${ownerHash}/`;
}

export function linkToUser(user: string, kind: LinkKind, name: string, out: Effects): void {
  out.put(USER_TABLE, `${userPrefix(userHash(user))}${kind}/${name}`, true);
}

/**
 * Indexes a message under its end user. `given` is the message before its contract's `user` field
 * was applied. If that field changed the user, the messages that caused this one are indexed too,
 * as `cause`.
 */
export function linkMessage(
  given: FlowMessage,
  { id, user, causation, correlation }: FlowMessage,
  out: Effects,
): void {
  if (user === undefined) return;
  linkToUser(user, 'message', id, out);
  if (given.user !== user && causation !== null) {
    for (const cause of [causation, correlation]) linkToUser(user, 'cause', cause, out);
  }
}

export function linkState(owner: string, user: string | undefined, out: Effects): void {
  const hash = hashStateOwner(owner);
  out.put(USER_TABLE, writersPrefix(hash) + (user === undefined ? '-' : userHash(user)), true);
  if (user !== undefined) linkToUser(user, 'state', hash, out);
}
