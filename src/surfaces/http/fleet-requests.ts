/** The parameter schemas and request helpers shared by the routes that talk to a running fleet. */
import { randomUUID } from 'node:crypto';
import type { FleetConnection } from '../../features/fleet/client/connection.ts';
import { remoteAccess } from '../../features/fleet/client/remote-access.ts';
import { ResultWaiters } from '../../features/fleet/client/results.ts';
import type {
  FleetRequest,
  FleetRequests,
  FleetResult,
  FleetSummary,
} from '../../features/fleet/client/wire.ts';
import type { DeliveryOptions, SendOptions } from '../../features/fleet/engine/index.ts';
import type { MessageAccess } from '../../features/fleet/engine/client/message-access.ts';
import {
  type DescribesForUser,
  type MessageMethods,
  messageMethods,
} from '../../features/fleet/engine/client/message-methods.ts';
import { copyJson, TimeoutError } from '../../core/kernel/index.ts';
import { Type, userKey } from '../../core/protocol/index.ts';
import { typeNamed } from '../shared/contract-names.ts';
import { ApiError } from './errors.ts';

const REQUEST_TIMEOUT_MS = 30_000;

export const FleetParams = Type.Object({ fleet: Type.String() });
export const MessageId = Type.String({
  minLength: 1,
  maxLength: 200,
  description: "A message's own id, or the one that its sender chose",
});
export const MessageParams = Type.Object({ ...FleetParams.properties, id: MessageId });
/** The query parameter that limits a request to one end user. */
export const USER = {
  user: Type.Optional(
    Type.String({
      minLength: 1,
      description:
        "Acts as this end user: ids and keys are theirs, and others' messages are unknown",
    }),
  ),
};
export const ContractName = Type.String({
  description: 'A type such as shop.event.ticket.v1, or the name in it',
});
export const IDEMPOTENCY = { 'idempotency-key': Type.Optional(Type.String({ minLength: 1 })) };
export const TRACE = {
  traceparent: Type.Optional(Type.String()),
  tracestate: Type.Optional(Type.String()),
};

/**
 * The `Idempotency-Key` header. Its draft standard puts the value in quotes and most clients do
 * not, so both are accepted.
 */
export function idempotencyKeyHeader(headers: {
  readonly 'idempotency-key'?: string;
}): string | undefined {
  return headers['idempotency-key']?.replace(/^"(.+)"$/, '$1');
}

/**
 * Sends a request to a fleet with a timeout. Without one, a request could wait indefinitely while
 * the fleet's queue is full or while no node holds the partition that it needs.
 */
export function askFleet<Op extends keyof FleetRequests>(
  fleet: FleetConnection,
  request: FleetRequest<Op>,
  signal: AbortSignal,
): Promise<FleetResult<Op>> {
  const reason = (): Error =>
    new TimeoutError(
      `the fleet ${fleet.fleet.name} has not answered within ${REQUEST_TIMEOUT_MS / 1000} s; the request may still take effect`,
    );
  return fleet.request<Op>(request, signal, { ms: REQUEST_TIMEOUT_MS, reason });
}

/**
 * The low-level interface for looking up and signalling the fleet's messages, with the timeout of
 * `askFleet`.
 */
export function accessTo(fleet: FleetConnection, signal: AbortSignal): MessageAccess {
  return remoteAccess((request) => askFleet(fleet, request, signal));
}

/**
 * The methods that describe a message, find messages and complete a callback, with the timeout of
 * `askFleet`. None of them needs a signing key, so the function that would load one always rejects.
 */
export function fleetMessageMethods(
  fleet: FleetConnection,
  signal: AbortSignal,
): DescribesForUser & Pick<MessageMethods, 'find' | 'callback'> {
  return messageMethods(accessTo(fleet, signal), () =>
    Promise.reject(new Error('these methods sign nothing')),
  );
}

/** The `userKey` of the end user that a request names in `USER`. */
export function requestUser({ user }: { readonly user?: string | undefined }): string | undefined {
  return user === undefined ? undefined : userKey(user);
}

const LIST_LABELS = { accepts: 'an input', outputs: 'an output', actions: 'an action' } as const;

/**
 * Resolves a contract's type or short name among the fleet's inputs, outputs or actions. Throws 422
 * if it is unknown.
 */
export async function resolveContractType(
  fleet: FleetConnection,
  list: keyof typeof LIST_LABELS,
  typeOrName: string,
): Promise<string> {
  const find = (summary: FleetSummary): ReturnType<typeof typeNamed> =>
    typeNamed(typeOrName, summary[list] ?? [], `${LIST_LABELS[list]} of the fleet ${summary.name}`);
  const found = find(await fleet.summary((summary) => find(summary).ok));
  if (found.ok) return found.value;
  throw new ApiError(422, 'unknown-contract', found.problem.what, found.problem);
}

/** A message to send to a fleet, with its options. */
export interface MessageToSend
  extends DeliveryOptions, Pick<SendOptions, 'id' | 'user' | 'isUserFixed'> {
  /** When to deliver it, in milliseconds since the epoch. */
  readonly at?: number | undefined;
  readonly contract: string;
  readonly data: unknown;
  /** The name of the caller on whose behalf it is sent. */
  readonly person: string;
  /** The idempotency key. */
  readonly key?: string | undefined;
  /** The idempotency key to use if neither `key` nor the contract gives one. */
  readonly defaultKey?: string | undefined;
  readonly traceparent?: string | undefined;
  readonly tracestate?: string | undefined;
}

/**
 * Sends a message, and resolves once it is durable. Throws 422 if its key or id was already used
 * with different data.
 */
export async function sendMessage(
  fleet: FleetConnection,
  { contract, data, key, ...more }: MessageToSend,
  signal: AbortSignal,
): Promise<{ readonly id: string; readonly type: string; readonly state?: 'failed' }> {
  const type = await resolveContractType(fleet, 'accepts', contract);
  const request = {
    op: 'send',
    type,
    data: copyJson(data, type),
    token: randomUUID(),
    ...more,
  } as const;
  const { id, conflict, state } = await askFleet(
    fleet,
    key === undefined ? request : { ...request, key },
    signal,
  );
  if (conflict !== true) return { id, type, ...(state && { state }) };
  const name = more.id === undefined ? 'idempotency key' : 'id';
  const fields = [
    {
      path: `/${name.replace(' ', '-')}`,
      problem: 'was already used for a message with different data',
    },
  ];
  throw new ApiError(
    422,
    'idempotency-conflict',
    `nothing was sent: message ${id} has the same ${name}, but different data`,
    {
      fields,
    },
  );
}

const waiters = new WeakMap<FleetConnection, ResultWaiters>();

/**
 * The object through which requests wait for the results of messages. All requests to one fleet
 * share it.
 */
export function resultWaiters(fleet: FleetConnection): ResultWaiters {
  if (!waiters.has(fleet)) waiters.set(fleet, new ResultWaiters(fleet));
  return waiters.get(fleet)!;
}
