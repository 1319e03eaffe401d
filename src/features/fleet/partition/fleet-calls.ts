/**
 * Implements `ctx.call` from a clustered fleet to another fleet in the same database. The call is sent as an input of that fleet,
 * under an idempotency key that is the same in every attempt.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { CancelledError, SkeinError } from '../../../core/kernel/index.ts';
import { activeTrace } from '../../../platform/tracing/spans.ts';
import { InterruptedError } from '../../../runtime/embedded/index.ts';
import { NonRetryableError } from '../engine/index.ts';
import type { ClusterLink } from '../cluster/types.ts';
import { shardName } from '../names.ts';
import type { Caller } from '../memory/context-methods.ts';
import type { RemoteCalls } from '../calls/remote-calls.ts';
import type { FleetAnswer, FleetRequest, FleetRequests, FleetResult } from '../client/wire.ts';

// How long to wait for a fleet that offers the contract, since fleets that are deployed together start in any order.
const FIND_MS = 20_000;
const RETRY_MS = 250;
const CANCEL_MS = 30_000;
const BRIEF_RETRIES = 8;

export class FleetCalls {
  readonly #findOfferer: (type: string) => Promise<string | undefined>;
  readonly #connect: (fleet: string) => Promise<ClusterLink>;
  readonly #links = new Map<string, Promise<ClusterLink>>();
  /** By fleet: the node that answered last. */
  readonly #nodes = new Map<string, string>();

  constructor(findOfferer: (type: string) => Promise<string | undefined>, connect: (fleet: string) => Promise<ClusterLink>) {
    this.#findOfferer = findOfferer;
    this.#connect = connect;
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

  async close(): Promise<void> {
    await Promise.allSettled([...this.#links.values()].map(async (link) => (await link).close()));
  }

  async #call(type: string, data: unknown, caller: Caller, signal: AbortSignal): ReturnType<RemoteCalls['call']> {
    const fleet = await this.#find(type, signal);
    const key = `shard/${caller.idempotencyKey}`;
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
      const fleet = await this.#findOfferer(type);
      if (fleet !== undefined) return fleet;
    }
    throw new NonRetryableError(
      `the call of ${type} failed: no fleet in this database offers it; a fleet in a cluster cannot call shards or embedded fleets of a state directory`,
    );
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
      const answer = await this.#exchange(fleet, request, signal);
      if (answer !== null && 'value' in answer) return answer.value as FleetResult<Op>;
      if (answer !== null && 'pending' in answer) continue;
      if (given === null && (failures += 1) > BRIEF_RETRIES) throw new SkeinError('unreachable', 'none of its nodes answers');
      if (answer !== null && !['closed', 'unreachable', 'overloaded'].includes(answer.error.code)) {
        throw new NonRetryableError(`the call to the fleet ${fleet} failed: ${answer.error.message}`);
      }
      this.#nodes.delete(fleet);
      await sleep(RETRY_MS, undefined, { signal });
    }
  }

  /** Sends a request once. Returns null if no node answered. */
  async #exchange(fleet: string, request: FleetRequest, signal: AbortSignal): Promise<FleetAnswer | null> {
    try {
      const link = await this.#linkTo(fleet);
      const up = this.#nodes.has(fleet) ? [] : (await link.nodes()).filter(({ state }) => state === 'up');
      const node = this.#nodes.get(fleet) ?? up[Math.floor(Math.random() * up.length)]?.name;
      if (node === undefined) return null;
      this.#nodes.set(fleet, node);
      const answer = await link.ask({ node }, { verb: 'fleet', request }, { signal });
      return answer.ok ? (answer as unknown as FleetAnswer) : null;
    } catch (error) {
      if (error instanceof SkeinError && error.retryable) return null;
      throw error;
    }
  }

  #linkTo(fleet: string): Promise<ClusterLink> {
    const link =
      this.#links.get(fleet) ??
      this.#connect(fleet).catch((error: unknown) => {
        this.#links.delete(fleet);
        throw error;
      });
    this.#links.set(fleet, link);
    return link;
  }
}
