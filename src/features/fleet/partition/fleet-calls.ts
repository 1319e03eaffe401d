/**
 * Implements `ctx.call` from one fleet to another. The call is sent as an input of that fleet,
 * under an idempotency key that is the same in every attempt.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { CancelledError, SkeinError } from '../../../core/kernel/index.ts';
import { activeTrace } from '../../../platform/tracing/spans.ts';
import { InterruptedError } from '../../../runtime/embedded/index.ts';
import { NonRetryableError } from '../engine/index.ts';
import type { Peers } from '../calls/peers.ts';
import { shardName } from '../names.ts';
import type { Caller } from '../memory/context-methods.ts';
import type { RemoteCalls } from '../calls/remote-calls.ts';
import type { FleetRequest, FleetRequests, FleetResult } from '../client/wire.ts';

// How long to wait for a fleet that offers the contract, since fleets that are deployed together start in any order.
const FIND_MS = 20_000;
const RETRY_MS = 250;
const CANCEL_MS = 30_000;
const BRIEF_RETRIES = 8;

export class FleetCalls {
  readonly #peers: Peers;

  constructor(peers: Peers) {
    this.#peers = peers;
  }

  /**
   * Returns the `RemoteCalls` with which one partition's handlers call other fleets. Once `stopping` is aborted, callers stop
   * waiting. The called fleet keeps working, and the partition's next owner gets the results by repeating the calls with the same
   * idempotency keys.
   */
  until(stopping: AbortSignal): RemoteCalls {
    return {
      call: (type, data, caller) =>
        this.#call(type, data, caller, AbortSignal.any([stopping, caller.signal])).catch((error: unknown) => {
          throw stopping.aborted ? new InterruptedError('the partition is closing') : error;
        }),
    };
  }

  /** Sends one request of an erasure. It gives up if the fleet has no node that answers. */
  requestBriefly(fleet: string, request: FleetRequest): Promise<unknown> {
    return this.#request(fleet, request, null);
  }

  async #call(type: string, data: unknown, caller: Caller, signal: AbortSignal): ReturnType<RemoteCalls['call']> {
    const fleet = await this.#find(type, signal);
    const key = `shard/${this.#peers.callKey(caller.idempotencyKey)}`;
    const send = {
      op: 'send',
      type,
      data,
      key,
      token: key,
      ...(caller.userKey !== undefined && { user: caller.userKey }),
      ...activeTrace(),
    } as const;
    let id: string | undefined;
    try {
      ({ id } = await this.#request(fleet, send, signal));
      return { result: await this.#request(fleet, { op: 'result', id }, signal), by: shardName(fleet) };
    } catch (error) {
      if (caller.signal.reason instanceof CancelledError) {
        const cancelTimeout = AbortSignal.timeout(CANCEL_MS);
        // The first send may have arrived, so repeat it to learn the id.
        id ??= (await this.#request(fleet, send, cancelTimeout)).id;
        await this.#request(fleet, { op: 'cancel', id }, cancelTimeout);
      }
      throw error;
    }
  }

  async #find(type: string, signal: AbortSignal): Promise<string> {
    for (const until = performance.now() + FIND_MS; performance.now() < until; await sleep(RETRY_MS, undefined, { signal })) {
      const [fleet] = await this.#peers.offering(type);
      if (fleet !== undefined) return fleet;
    }
    throw new NonRetryableError(`the call of ${type} failed: no fleet in ${this.#peers.place} offers it`);
  }

  /** Sends a request, and retries while the fleet has no node that answers: until `signal` aborts, or else briefly. */
  async #request<Op extends keyof FleetRequests>(
    fleet: string,
    request: FleetRequest<Op>,
    given: AbortSignal | null,
  ): Promise<FleetResult<Op>> {
    for (let failures = 0; ;) {
      const signal = given ?? AbortSignal.timeout(CANCEL_MS);
      signal.throwIfAborted();
      const answer = await this.#peers.exchange(fleet, request, signal);
      if (answer !== null && 'value' in answer) return answer.value as FleetResult<Op>;
      if (answer !== null && 'pending' in answer) continue;
      if (given === null && (failures += 1) > BRIEF_RETRIES) throw new SkeinError('unreachable', 'none of its nodes answers');
      if (answer !== null && !['closed', 'unreachable', 'overloaded'].includes(answer.error.code)) {
        throw new NonRetryableError(`the call to the fleet ${fleet} failed: ${answer.error.message}`);
      }
      await sleep(RETRY_MS, undefined, { signal });
    }
  }
}
