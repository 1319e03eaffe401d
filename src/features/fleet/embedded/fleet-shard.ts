/**
 * Lets an embedded fleet exchange calls with the other shards (processes that offer and request work) of its state directory. It
 * serves the contracts that the fleet's agents offer, and forwards calls of other contracts to those shards.
 */
import { once } from 'node:events';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { CancelledError, ClosedError, isId, errorMessage } from '../../../core/kernel/index.ts';
import type { Contract } from '../../../core/protocol/index.ts';
import { userHash } from '../../../core/protocol/user-key.ts';
import { backoffMs } from '../../../core/structures/retry.ts';
import { hostId } from '../../../platform/host-address.ts';
import { InterruptedError } from '../../../runtime/embedded/index.ts';
import { namesIn, isFinderFile } from '../../../runtime/embedded/paths.ts';
import type { FlowClient } from '../engine/client/client.ts';
import { NonRetryableError } from '../engine/index.ts';
import { MEMORY_REALM } from '../../memory/location.ts';
import type { NeedAnswer, Shard, ShardWork } from '../../shards/index.ts';
import { unlessAborted } from '../client/abort.ts';
import { memoryHost, OPERATION_REALM, partitionHost, shardName } from '../names.ts';
import type { Caller } from '../memory/context-methods.ts';
import { REMOTE_CALL_MS, type RemoteCalls } from '../calls/remote-calls.ts';
import type { FleetDefinition } from '../types.ts';

const SERVED_MAX = 256; // concurrent requests from other shards; each waits for the result of one message
export const USER_MARK = '#user=';
const CALLER_CHARS_MAX = 256;
const POLL_MS = 200;
const RETRY_MS_MAX = 60_000;

export class FleetShard implements RemoteCalls {
  readonly #home: string;
  readonly #definition: FleetDefinition;
  readonly #flow: Promise<FlowClient>;
  readonly #stopping: AbortSignal;
  #opening: Promise<Shard> | null = null;

  /**
   * Once `stopping` is aborted, calls stop waiting for their answers. The requests stay open on the other shards, and after a
   * restart the fleet finds them again by their idempotency keys.
   */
  constructor(home: string, definition: FleetDefinition, flow: Promise<FlowClient>, stopping: AbortSignal) {
    this.#home = home;
    this.#definition = definition;
    this.#flow = flow;
    this.#stopping = stopping;
  }

  /**
   * Lets other shards call the contracts that the agents offer. This requires opening a shard for the fleet, with its own store
   * and keys. A fleet that is alone in its state directory has no callers, so the shard is opened only once another host appears
   * there. That delay is harmless, because callers retry for much longer.
   */
  async serveOffers(): Promise<void> {
    if (this.#definition.offers.length === 0) return;
    const { name } = this.#definition;
    const ownHostIds = [
      hostId('flow', partitionHost(name, 0)),
      hostId(MEMORY_REALM, memoryHost(name)),
      hostId(OPERATION_REALM, name),
    ];
    // The shard is needed if the directory has any host besides those in `ownHostIds`. That includes the fleet's shard from an
    // earlier start, which may have open requests.
    const isNeeded = (): boolean =>
      namesIn(join(this.#home, 'hosts')).some((id) => !ownHostIds.includes(id) && !isFinderFile(id));
    if (isNeeded()) await this.open();
    else void this.#openWhen(isNeeded);
  }

  open(): Promise<Shard> {
    return (this.#opening ??= this.#open().catch((error: unknown) => {
      this.#opening = null;
      throw error;
    }));
  }

  async call(type: string, data: unknown, caller: Caller): Promise<{ readonly result: unknown; readonly by: string }> {
    const stopped = AbortSignal.any([this.#stopping, caller.signal]);
    const answer = await unlessAborted(this.#request(type, data, caller), stopped).catch((error: unknown) => {
      throw this.#stopping.aborted ? new InterruptedError('the fleet is stopping') : error;
    });
    if (answer.ok) return answer;
    const isTransient = ['halted', 'closed', 'overloaded'].includes(answer.code);
    const detail = `the call of ${type} failed: ${answer.detail}`;
    throw isTransient ? new Error(detail) : new NonRetryableError(detail);
  }

  async close(): Promise<void> {
    await (await this.#opening?.catch(() => null))?.close();
  }

  async #openWhen(isNeeded: () => boolean): Promise<void> {
    for (let failures = 0; ;) {
      await sleep(backoffMs(failures, POLL_MS, RETRY_MS_MAX), undefined, { ref: false });
      if (this.#stopping.aborted) return;
      try {
        if (isNeeded()) return void (await this.open());
      } catch (error) {
        failures += 1;
        process.emitWarning(
          `other shards cannot call the fleet ${this.#definition.name}: ${errorMessage(error)}`,
          'SkeinWarning',
        );
      }
    }
  }

  async #open(): Promise<Shard> {
    const { name, offers, retention } = this.#definition;
    const { offer, openShard } = await import('../../shards/index.ts');
    return openShard({
      home: this.#home,
      name: shardName(name),
      offers: offers.map((contract) => offer(contract, (request, work) => this.#serve(contract, request, work))),
      concurrency: SERVED_MAX,
      // Turns autoscaling off, so that no extra shards are started.
      growth: { helpersMax: 0 },
      haltScopes: [`agent/${name}`],
      ...(retention === undefined ? {} : { retention }),
    });
  }

  async #request(
    type: string,
    data: unknown,
    { agent, userKey, correlation, idempotencyKey, signal }: Caller,
  ): Promise<NeedAnswer> {
    const { capabilityOf } = await import('../../shards/index.ts');
    this.#stopping.throwIfAborted();
    const shard = await this.open();
    const options = { key: idempotencyKey, correlation, caller: callerName(agent, userKey), withinMs: REMOTE_CALL_MS };
    return shard.need(capabilityOf({ type }), data, { ...options, signal: onlyCancellation(signal) });
  }

  /** Serves another shard's request: sends it to the fleet as a message, and waits for the result. */
  async #serve(
    contract: Contract,
    request: unknown,
    { idempotencyKey, correlation, caller, signal }: ShardWork,
  ): Promise<unknown> {
    const flow = await this.#flow;
    let id: string | null = null;
    try {
      // Record the caller's correlation id as the message's cause, so that `skein explain` can trace the message back to the
      // caller.
      const cause = correlation !== null && isId(correlation) ? correlation : null;
      const user = userOfCaller(caller);
      ({ id } = await flow.send(
        contract,
        request,
        // An empty `traceparent` starts a new trace instead of continuing the active span.
        { key: `shard/${idempotencyKey}`, onConflict: 'first', traceparent: '', ...(user !== undefined && { user }) },
        cause,
      ));
      return await flow.result(id, signal);
    } catch (error) {
      if (id !== null && signal.reason instanceof CancelledError) await flow.cancel(id);
      // The fleet is closing, so wait for the shard to close too. Failing now would use up one of the request's attempts.
      if (error instanceof ClosedError && !signal.aborted) await once(signal, 'abort');
      throw error instanceof CancelledError ? new NonRetryableError(error.message) : error;
    }
  }
}

/**
 * Appends the user to the calling agent's address, because a shard request has no field for it. A user id that is too long is
 * replaced by its hash.
 */
function callerName(agent: string, user: string | undefined): string {
  if (user === undefined) return agent;
  const named = agent + USER_MARK + Buffer.from(JSON.stringify(user)).toString('base64url');
  return named.length <= CALLER_CHARS_MAX ? named : callerName(agent, `user-${userHash(user)}`);
}

export function userOfCaller(caller: string | null): string | undefined {
  try {
    const user: unknown = JSON.parse(Buffer.from(caller!.split(USER_MARK)[1]!, 'base64url').toString());
    return typeof user === 'string' && user !== '' ? user : undefined;
  } catch {
    return undefined; // the caller has no user
  }
}

/**
 * Returns a signal that is aborted only by a cancellation. A halt or a timeout must not cancel the remote request, because the
 * retry would run it a second time.
 */
function onlyCancellation(signal: AbortSignal): AbortSignal {
  const cancelled = new AbortController();
  const forward = (): void => void (signal.reason instanceof CancelledError && cancelled.abort(signal.reason));
  signal.addEventListener('abort', forward, { once: true });
  forward();
  return cancelled.signal;
}
