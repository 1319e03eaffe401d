/**
 * Implements `ctx.call` from one fleet to another, as the handler of `skein-call`:
 *
 *   bids ──▶ the award is stored ──▶ send, under one idempotency key ──▶ the receipt is stored ──▶ wait for the result
 *
 * A call runs in at most one fleet. It returns to bidding only if no send so far can have been
 * stored: each was refused, or none was made. A handler that finds the award in its step log cannot
 * know that, so it stays with that fleet.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { activeTrace } from '../../../platform/tracing/spans.ts';
import { InterruptedError } from '../../../runtime/embedded/index.ts';
import { CALL_KEY_PREFIX } from '../engine/core/index.ts';
import { runServices } from '../engine/execution/context-services.ts';
import { NonRetryableError } from '../engine/index.ts';
import { chooseFleet, requestBid } from '../calls/choose-fleet.ts';
import { PeerRequests, RETRY_MS, throwIfFinal } from '../calls/peer-requests.ts';
import type { Award, Peers } from '../calls/peers.ts';
import type { Answered, RemoteCaller, RemoteCalls } from '../calls/remote-calls.ts';
import { type FleetResult, REFUSED, RETIRING, type SendRequest } from '../client/wire.ts';
import { shardName } from '../names.ts';

/**
 * A fleet remembers an idempotency key for a day. After that, a repeated send could run the call
 * again.
 */
const REPEATABLE_MS = 24 * 3_600_000 - 60_000;
const CANCEL_OPTIONS = {
  maxAttempts: Infinity,
  backoff: { initialMs: 500, maxMs: 10_000 },
} as const;

/**
 * `id` is the callee's message. Without one, nothing was stored, and `refusal` says why that fleet
 * will never take the call.
 */
type Delivery = { readonly id: string } | { readonly id?: undefined; readonly refusal?: string };

export class FleetCalls {
  readonly requests: PeerRequests;
  readonly #peers: Peers;

  constructor(peers: Peers) {
    this.#peers = peers;
    this.requests = new PeerRequests(peers);
  }

  /**
   * Returns the `RemoteCalls` with which one partition's handlers call other fleets. Once
   * `stopping` is aborted, callers stop waiting. The called fleet keeps working, and the
   * partition's next owner gets the results.
   */
  until(stopping: AbortSignal): RemoteCalls {
    return {
      holdsBids: () => this.#peers.holdsBids(),
      call: (type, data, caller) =>
        new OutgoingCall(this.#peers, this.requests, { type, data, caller, stopping })
          .run()
          .catch((error: unknown) => {
            throw stopping.aborted ? new InterruptedError('the fleet is stopping') : error;
          }),
    };
  }
}

interface CallOptions {
  readonly type: string;
  readonly data: unknown;
  readonly caller: RemoteCaller;
  readonly stopping: AbortSignal;
}

/** One run of the handler for one call. */
class OutgoingCall {
  readonly #peers: Peers;
  readonly #requests: PeerRequests;
  readonly #options: CallOptions;
  readonly #ctx: RemoteCaller['ctx'];
  readonly #signal: AbortSignal;
  readonly #trace = activeTrace();
  /** The fleet that may have the call, and its message there once that is known. */
  #holder: { readonly award: Award; id?: string | undefined } | null = null;
  #mayBeStored = true;

  constructor(peers: Peers, requests: PeerRequests, options: CallOptions) {
    this.#peers = peers;
    this.#requests = requests;
    this.#options = options;
    this.#ctx = options.caller.ctx;
    this.#signal = AbortSignal.any([options.stopping, this.#ctx.signal]);
  }

  async run(): Promise<Answered> {
    const { type } = this.#options;
    this.#ctx.onAbort(`cancel ${type}`, () => this.#cancel(), CANCEL_OPTIONS);
    const found = await this.#ctx.busy(this.#findUnawarded(this.#signal));
    if (found !== null && 'result' in found) return found;

    // A call without bids has no steps, because a node that knows none may continue it.
    const { fleet, id } =
      found === null ? await this.#awardAndSend() : { ...found, ...(await this.#send(found)) };
    return { result: await this.#requests.result(fleet, id!, this.#signal), by: shardName(fleet) };
  }

  async #awardAndSend(): Promise<{ readonly fleet: string; readonly id: string }> {
    const { type, data } = this.#options;
    const { message, idempotencyKey } = this.#ctx;
    const key = CALL_KEY_PREFIX + this.#peers.callKey(idempotencyKey);
    const refusals = new Map<string, string>();
    for (;;) {
      this.#mayBeStored = true;
      const award = await this.#step(`bids for ${type}`, true, async (): Promise<Award> => {
        const choice = await chooseFleet(
          this.#peers,
          { id: message.id, type, data, refusals },
          this.#signal,
        );
        this.#mayBeStored = false;
        return { ...choice, key, at: Date.now() };
      });

      this.#holder = { award };
      const delivery = await this.#step(`send to ${award.fleet}`, false, () => this.#send(award));
      this.#holder = delivery.id === undefined ? null : { award, id: delivery.id };
      if (delivery.id !== undefined) return { fleet: award.fleet, id: delivery.id };
      if (delivery.refusal !== undefined) refusals.set(award.fleet, delivery.refusal);
    }
  }

  /**
   * A step that the fleet's stop interrupts stores null instead of failing, and the next run
   * repeats it.
   */
  async #step<T>(name: string, ledger: boolean, run: () => Promise<T>): Promise<T> {
    const { stopping } = this.#options;
    const unlessStopping = (): Promise<T | null> =>
      run().catch((error: unknown) => (stopping.aborted ? null : Promise.reject(error)));
    for (;;) {
      const result = (await this.#ctx.step(name, unlessStopping, { ledger })) as T | null;
      if (result !== null) return result;
      stopping.throwIfAborted();
    }
  }

  async #send(award: Award): Promise<Delivery> {
    const { fleet } = award;
    const signal = this.#signal;
    // A send without an answer binds the call to this fleet. So if others could take it, check that
    // this one is still there.
    if (!this.#mayBeStored && award.bids !== undefined) {
      const bid = await requestBid(
        this.#peers,
        fleet,
        { op: 'bid', id: this.#ctx.message.id, type: this.#options.type },
        signal,
      );
      if (bid === null) return {};
    }

    for (; ; await sleep(RETRY_MS, undefined, { signal })) {
      signal.throwIfAborted();
      if (isForgotten(award)) {
        throw new NonRetryableError(
          `the call to the fleet ${fleet} failed: that fleet has not confirmed it for a day, but may have run it. Check there, and then retry with --restart`,
        );
      }
      const isFirst = !this.#mayBeStored;
      this.#mayBeStored = true;
      const answer = await this.#peers.exchange(fleet, this.#request(award), signal);
      if (answer !== null && 'value' in answer) {
        return { id: (answer.value as FleetResult<'send'>).id };
      }
      if (answer === null || 'pending' in answer) continue;

      const { code, message } = answer.error;
      if (isFirst && code === RETIRING) return {};
      if (isFirst && code === REFUSED) return { refusal: message };
      throwIfFinal(fleet, answer.error);
    }
  }

  async #cancel(): Promise<void> {
    const found = this.#holder?.award ?? (await this.#findHolderWithoutBids());
    let id = this.#holder?.id;
    if (found === null || (id === undefined && isForgotten(found))) return;

    // A send may have arrived, so repeat it to learn the id. If this is the first, the delay keeps
    // it from starting.
    id ??= (
      await this.#requests.requestBriefly(found.fleet, {
        ...this.#request(found),
        delayMs: REPEATABLE_MS,
      })
    ).id;
    await this.#requests.requestBriefly(found.fleet, { op: 'cancel', id });
  }

  async #findHolderWithoutBids(): Promise<Award | null> {
    const found = await this.#findUnawarded(this.#options.stopping).catch((error: unknown) =>
      error instanceof NonRetryableError ? null : Promise.reject(error),
    );
    return found !== null && 'fleet' in found ? found : null;
  }

  #findUnawarded(signal: AbortSignal): ReturnType<Peers['findUnawarded']> {
    const { type, caller } = this.#options;
    return this.#peers.findUnawarded(
      { type, idempotencyKey: this.#ctx.idempotencyKey, holdsBids: caller.holdsBids },
      signal,
    );
  }

  #request({ key, user = this.#ctx.message.user }: Award): SendRequest {
    const { type, data, caller } = this.#options;
    return {
      op: 'send',
      type,
      data,
      key,
      token: key,
      caller: caller.agent,
      cause: this.#ctx.message.correlation,
      priority: runServices(this.#ctx)?.priority,
      ...(user !== undefined && { user }),
      ...this.#trace,
    };
  }
}

function isForgotten({ at }: Award): boolean {
  return at !== undefined && Date.now() - at > REPEATABLE_MS;
}
