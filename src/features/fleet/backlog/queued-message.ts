/**
 * Builds the messages that clients add to the backlog: while the fleet is down, or inside a
 * transaction of their own.
 */
import { getField } from '../../../core/kernel/index.ts';
import type { Contract } from '../../../core/protocol/index.ts';
import {
  acceptSendOptions,
  refuseConflict,
  type SendOptions,
} from '../engine/client/send-options.ts';
import type { Receipt } from '../engine/flow.ts';
import { acceptPayload } from '../engine/storage/payloads.ts';
import { toPostgresClient } from '../engine/transactions/caller-transaction.ts';
import type { PostgresClient } from '../engine/transactions/types.ts';
import { buildSendRequest, type KeyFields, readKeyFields } from '../client/send-request.ts';
import type { SendRequest } from '../client/wire.ts';
import { generateId } from './generated-id.ts';
import type { QueuedMessage } from './table.ts';

/**
 * Adds a message to a cluster's backlog, and returns false if its id is taken by a message with
 * different data.
 */
export type QueueInCluster = (
  message: QueuedMessage,
  transaction?: PostgresClient,
) => Promise<boolean>;

export function hasTransaction(options: string | SendOptions | undefined): options is SendOptions {
  return getField(options, 'transaction') !== undefined;
}

export async function sendInTransaction(
  contract: Contract,
  data: unknown,
  { transaction, ...options }: SendOptions,
  queue: QueueInCluster,
): Promise<Receipt> {
  const client = toPostgresClient(transaction);
  const request = buildSendRequest(contract, data, options);
  const fields = readKeyFields(contract, request);
  const message = toQueuedMessage(withChosenId(request, fields), fields);
  const id = message.id as Receipt['id'];
  if (await queue(message, client)) return { id, queued: true };
  return refuseConflict<Receipt>(contract.type, { id, conflict: true }, options);
}

/**
 * Gives the request a client-chosen id. `afterBacklog` makes the fleet accept all queued messages
 * before this one.
 */
export function withChosenId(
  request: SendRequest,
  { field, user }: KeyFields,
): SendRequest & { readonly id: string } {
  const { type, id, key } = request;
  return { ...request, id: id ?? generateId({ type, key, field, user }), afterBacklog: true };
}

/** Validates the message, because the fleet cannot reject it to the sender later. */
export function toQueuedMessage(
  request: SendRequest & { readonly id: string },
  { user, defaultTtl }: KeyFields,
): QueuedMessage {
  const {
    op: _op,
    token: _token,
    afterBacklog: _after,
    delayMs,
    ttl = defaultTtl,
    ...rest
  } = request;
  // Durations become absolute times, because they count from now and not from when the fleet takes
  // the message.
  const now = Date.now();
  const message = {
    ...rest,
    ...(delayMs ? { at: now + delayMs } : {}),
    ...(ttl !== undefined && { expiresAt: now + Number(ttl) }),
  };
  const { type, data, key: _key, ...options } = message;
  acceptSendOptions(options, false);
  acceptPayload(data, type);
  return user === undefined ? message : { ...message, user };
}
