/** The parameter schemas and request helpers shared by the routes that talk to a running fleet. */
import { randomUUID } from 'node:crypto';
import type { FleetConnection } from '../../features/fleet/client/connection.ts';
import { remoteAccess } from '../../features/fleet/client/remote-access.ts';
import { ResultWaiters } from '../../features/fleet/client/results.ts';
import type { FleetRequest, FleetSummary } from '../../features/fleet/client/wire.ts';
import type { Receipt, SendOptions } from '../../features/flow/index.ts';
import type { MessageAccess } from '../../features/flow/message-access.ts';
import { type MessageMethods, messageMethods } from '../../features/flow/message-methods.ts';
import { copyJson, TimeoutError } from '../../core/kernel/index.ts';
import { Type } from '../../core/protocol/index.ts';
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
export const ContractName = Type.String({ description: 'A type such as shop.event.ticket.v1, or the name in it' });
export const IDEMPOTENCY = { 'idempotency-key': Type.Optional(Type.String({ minLength: 1 })) };
export const TRACE = { traceparent: Type.Optional(Type.String()), tracestate: Type.Optional(Type.String()) };

/** The `Idempotency-Key` header. Its draft standard puts the value in quotes and most clients do not, so both are accepted. */
export function idempotencyKeyHeader(headers: { readonly 'idempotency-key'?: string }): string | undefined {
  return headers['idempotency-key']?.replace(/^"(.+)"$/, '$1');
}

/**
 * Sends a request to a fleet with a timeout. A fleet can keep a sender waiting while its queue is full, or its partition has no
 * node.
 */
export async function askFleet<T>(fleet: FleetConnection, request: FleetRequest, signal: AbortSignal): Promise<T> {
  const timeout = new AbortController();
  const what = `the fleet ${fleet.fleet.name} has not answered within ${REQUEST_TIMEOUT_MS / 1000} s; the request may still take effect`;
  const timer = setTimeout(() => timeout.abort(new TimeoutError(what)), REQUEST_TIMEOUT_MS);
  try {
    return await fleet.request<T>(request, AbortSignal.any([signal, timeout.signal]));
  } finally {
    clearTimeout(timer);
  }
}

export function accessTo(fleet: FleetConnection, signal: AbortSignal): MessageAccess {
  return remoteAccess((request) => askFleet(fleet, request, signal));
}

/** The fleet's methods for observing messages, with the timeout of `askFleet`. */
export function fleetMessageMethods(
  fleet: FleetConnection,
  signal: AbortSignal,
): Pick<MessageMethods, 'describe' | 'find' | 'callback'> {
  return messageMethods(accessTo(fleet, signal), () => Promise.reject(new Error('these methods sign nothing')));
}

const ROLE_NAMES = { accepts: 'an input', outputs: 'an output', actions: 'an action' } as const;

/** Resolves a contract's type or short name among the fleet's inputs, outputs or actions. Throws 422 if it is unknown. */
export async function resolveContractType(
  fleet: FleetConnection,
  list: keyof typeof ROLE_NAMES,
  typeOrName: string,
): Promise<string> {
  const find = (summary: FleetSummary): ReturnType<typeof typeNamed> =>
    typeNamed(typeOrName, summary[list] ?? [], `${ROLE_NAMES[list]} of the fleet ${summary.name}`);
  const known = find(fleet.fleet);
  // The nodes of a cluster may have been upgraded since the connection was made.
  const found = known.ok ? known : find(await fleet.request({ op: 'describe' }));
  if (found.ok) return found.value;
  throw new ApiError(422, 'unknown-contract', found.problem.what, found.problem);
}

export interface Sending extends Pick<SendOptions, 'id' | 'attributes' | 'delayMs' | 'priority' | 'user'> {
  readonly at?: number | undefined;
  readonly contract: string;
  readonly data: unknown;
  readonly person: string;
  readonly key?: string | undefined;
  readonly defaultKey?: string | undefined;
  readonly traceparent?: string | undefined;
  readonly tracestate?: string | undefined;
}

/** Resolves once the message is durable. */
export async function sendMessage(
  fleet: FleetConnection,
  { contract, data, key, ...more }: Sending,
  signal: AbortSignal,
): Promise<{ readonly id: string; readonly type: string }> {
  const type = await resolveContractType(fleet, 'accepts', contract);
  const request = { op: 'send', type, data: copyJson(data, type), token: randomUUID(), ...more } as const;
  const { id, conflict } = await askFleet<Receipt>(fleet, key === undefined ? request : { ...request, key }, signal);
  if (conflict !== true) return { id, type };
  throw new ApiError(
    422,
    'idempotency-conflict',
    `nothing was sent: message ${id} has the same ${more.id === undefined ? 'idempotency key' : 'id'}, but different data`,
  );
}

const waiters = new WeakMap<FleetConnection, ResultWaiters>();

export function resultWaiters(fleet: FleetConnection): ResultWaiters {
  if (!waiters.has(fleet)) waiters.set(fleet, new ResultWaiters(fleet));
  return waiters.get(fleet)!;
}
