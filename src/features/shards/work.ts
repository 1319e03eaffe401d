/**
 * The activity that runs the user's handler for one request to a shard. Two leases can guard the handler:
 *
 * - A shard may have a "role", which only one shard holds at a time. The handler then runs only while its shard holds the role's
 * lease.
 * - A request may name an "entity", a set of fields that is replicated among all shards. The handler then holds an exclusive
 * lease on that entity, which this file calls a "claim".
 */
import { randomUUID } from 'node:crypto';
import { setTimeout as after } from 'node:timers/promises';
import { fleet } from '../../core/contracts/index.ts';
import { CancelledError, MessageFailedError, errorMessage, PayloadTooLargeError } from '../../core/kernel/index.ts';
import type { RecordWrite, Register, Registered } from '../../core/ports/index.ts';
import { parseRecordValue } from '../../core/ports/tables.ts';
import { ActivityError, InterruptedError } from '../../runtime/embedded/activity.ts';
import type { Activation } from './activation.ts';
import { underClaim } from './claims.ts';
import { orReject } from './offer.ts';
import { covers, type SharedState, type Versions } from './shared-state.ts';
import type { Shard, WorkHandler } from './types.ts';
import { toStrictJson, type Values } from './values.ts';

/**
 * The longest wait for the updates that earlier handlers made to an entity. If the shard that made them has died, they arrive
 * only when it is back, and may then conflict with this handler's updates.
 */
const REPLICATION_WAIT_MS = 3000;

export interface WorkContext {
  readonly shard: Shard;
  readonly handlers: ReadonlyMap<string, WorkHandler>;
  readonly activation: Activation;
  /** This shard's copy of the replicated entities. */
  readonly state: SharedState;
  /** Encodes and decodes inputs and results. */
  readonly values: Values;
  readonly register: Register;
  readonly leaseMs: number;
  readonly closed: AbortSignal;
  /** The abort controller of each running handler, by request id. */
  readonly running: Map<string, AbortController>;
}

/**
 * Aborts the handlers of cancelled requests with a `CancelledError`, before the host aborts them without a reason. It is called
 * with each commit of the shard's actor, whose `DUTY_TABLE` holds the accepted requests.
 */
export function abortCancelled(writes: readonly RecordWrite[], running: WorkContext['running']): void {
  for (const { table, key, value } of writes) {
    const handler = table === fleet.DUTY_TABLE ? running.get(key) : undefined;
    if (handler === undefined || value === null || !('cancelled' in parseRecordValue(fleet.DUTY_TABLE, value))) continue;
    handler.abort(new CancelledError('the requester cancelled the request'));
  }
}

/**
 * Runs the handler and resolves with its encoded result. If it rejects with an `ActivityError` that is not retryable, the request
 * fails for good; after any other error the requester tries the next shard.
 */
export async function runWork(call: fleet.WorkCall, aborted: AbortSignal, context: WorkContext): Promise<string> {
  const cancel = new AbortController();
  const signal = AbortSignal.any([cancel.signal, aborted]);
  context.running.set(call.request, cancel);
  const what = `the result of ${call.capability}`;
  try {
    const result = await context.activation.underRole(signal, (stop, roleFence) => callHandler(call, stop, roleFence, context));
    const json = orReject(() => toStrictJson(result ?? null, what));
    return await context.values.store(json, what, 0).catch((cause: unknown) => {
      throw cause instanceof PayloadTooLargeError ? new MessageFailedError(cause.message, { cause }) : cause;
    });
  } catch (cause) {
    // The shard lost its role. That is not a failure of the request.
    if (cause instanceof InterruptedError) throw cause;
    throw new ActivityError(errorMessage(cause).toWellFormed(), { retryable: !isNonRetryable(cause), cause });
  } finally {
    if (context.running.get(call.request) === cancel) context.running.delete(call.request);
  }
}

/**
 * Whether an error must not be retried. It compares names instead of classes for two reasons: this feature cannot import the
 * flows' `NonRetryableError`, and the user's code may have loaded another copy of this package.
 */
function isNonRetryable(error: unknown): boolean {
  return error instanceof Error && ['NonRetryableError', 'MessageFailedError'].includes(error.name);
}

async function callHandler(
  call: fleet.WorkCall,
  signal: AbortSignal,
  roleFence: number | null,
  context: WorkContext,
): Promise<unknown> {
  const { capability, entity, fence, request: idempotencyKey, from, correlation, caller } = call;
  const { shard, handlers, state, values, register, leaseMs, closed } = context;
  const handler = handlers.get(capability);
  if (handler === undefined) throw new Error(`${capability} no longer has a handler on this shard`);
  const input = await values.load(call.input);
  const run = (token: number, stop: AbortSignal): unknown => {
    stop.throwIfAborted();
    return handler({
      capability,
      input,
      entity,
      fence: token,
      roleFence,
      signal: stop,
      idempotencyKey,
      from,
      correlation,
      caller,
      shard,
    });
  };
  if (entity === null) return run(fence, signal);
  signal.throwIfAborted();
  const claim = { register, entity, who: `${shard.address} ${randomUUID()}`, leaseMs, signal, closed };
  return underClaim(claim, (token, stop) => afterEarlierUpdates(entity, register, state, () => run(token, stop)));
}

/**
 * Runs `act` once this shard has received the updates that earlier holders of the claim made to the entity. Replication can be
 * slower than the handover of a claim. So each holder leaves the entity's version vector in the coordination store, under
 * `said/<entity>`, and the next holder waits until it has those versions.
 */
async function afterEarlierUpdates<T>(
  entity: string,
  register: Register,
  state: SharedState,
  act: () => T | Promise<T>,
): Promise<T> {
  const key = `said/${entity}`;
  const stored = await new Promise<Registered | null>((resolve, reject) =>
    register.read(key, (error, entry) => (error === null ? resolve(entry) : reject(error))),
  );
  const required = stored === null ? {} : (JSON.parse(stored.value) as Versions);
  await Promise.race([state.waitForVersions(entity, required), after(REPLICATION_WAIT_MS, undefined, { ref: false })]);
  try {
    return await act();
  } finally {
    const current = state.versionVector(entity);
    // The compare-and-swap fails if this handler has lost its claim and a later holder has written, so stale versions never
    // replace newer ones.
    if (!covers(required, current)) {
      await new Promise<void>((resolve) => register.swap(key, stored?.revision ?? 0, JSON.stringify(current), () => resolve()));
    }
  }
}
