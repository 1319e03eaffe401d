/**
 * Lets a client await the results of many messages over a few long polls to a fleet, so that slow
 * messages do not block the others. It has both the fleet's side and the client's.
 */
import { setMaxListeners } from 'node:events';
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises';
import type { Flow } from '../engine/index.ts';
import type { MessageAccess } from '../engine/client/message-access.ts';
import { REQUEST_ENDED } from './abort.ts';
import type { FleetConnection } from './connection.ts';
import {
  takeBatch,
  isTransientPartitionError,
  type PartitionReply,
} from '../partition/requests.ts';
import { decodeError, encodeError } from './wire.ts';

const POLL_MS = 1_000;
const POLLS_MAX = 4;
const IDS_MAX = 1_000;

type Ended = (readonly [id: string, outcome: PartitionReply])[];

/**
 * Resolves an id, which may be one that the sender chose, to the message's internal id. Returns the
 * argument if there is no such message. `access.parts` looks up the stored records of the message.
 */
export async function resolveMessageId(access: MessageAccess, id: string): Promise<string> {
  return (await access.parts(id))[0]?.id ?? id;
}

/**
 * The fleet's side: returns the outcomes of the messages in `ids` that have ended, as many as fit
 * in one answer. With `wait`, it answers as soon as any message has ended, or after `POLL_MS`.
 */
export async function endedResults(
  flow: Pick<Flow, 'result'> & { readonly access: MessageAccess },
  ids: readonly string[],
  wait: boolean,
): Promise<Ended> {
  const stop = new AbortController();
  const { signal } = stop;
  setMaxListeners(0, signal);
  const ended: Ended = [];
  const isPending = async (id: string): Promise<boolean> =>
    (await flow.access.parts(id)).some(
      ({ state }) => state !== 'completed' && state !== 'failed' && state !== 'cancelled',
    );
  const watches = ids.map(async (id) => {
    if (!wait && (await isPending(id))) return;
    const outcome = await flow.result(id, { signal }).then(
      (value) => ({ value: value ?? null }),
      (error: unknown) => ({ error: encodeError(error) }),
    );
    if (!signal.aborted) ended.push([id, outcome]);
  });
  try {
    await (wait
      ? Promise.race([...watches, sleep(POLL_MS, null, { signal })])
      : Promise.all(watches));
    await nextTurn(); // lets the other results of the same commit arrive
  } finally {
    stop.abort(REQUEST_ENDED);
  }
  // A temporary failure of the partition fails the whole request, instead of becoming a message's
  // outcome.
  for (const [, outcome] of ended) {
    if ('error' in outcome && isTransientPartitionError(outcome.error)) {
      throw decodeError(outcome.error);
    }
  }
  return takeBatch(ended);
}

/**
 * The client's side: batches the ids that callers wait for into at most `POLLS_MAX` concurrent
 * polls. On a direct connection, each caller waits by itself.
 */
export class ResultWaiters {
  readonly #connection: FleetConnection;
  readonly #waiters = new Map<string, Set<PromiseWithResolvers<PartitionReply | null>>>();
  readonly #queuedIds = new Set<string>();
  #polls = 0;

  constructor(connection: FleetConnection) {
    this.#connection = connection;
  }

  /** Returns the outcome of a message, or null if it has not ended after `waitMs`. */
  async outcome(id: string, waitMs: number, signal: AbortSignal): Promise<PartitionReply | null> {
    const wait = (): Promise<PartitionReply | null> =>
      this.#connection.isDirect
        ? this.#awaitAlone(id, waitMs, signal)
        : this.#await(id, waitMs, signal);
    const awaited = waitMs > 0 && !signal.aborted ? await wait() : null;
    return (
      awaited ??
      (await this.#connection.request({ op: 'results', ids: [id], wait: false }, signal))[0]?.[1] ??
      null
    );
  }

  async #awaitAlone(
    id: string,
    waitMs: number,
    signal: AbortSignal,
  ): Promise<PartitionReply | null> {
    try {
      return await this.#connection.outcome({ op: 'result', id }, signal, {
        ms: waitMs,
        reason: () => REQUEST_ENDED,
      });
    } catch (error) {
      if (error === REQUEST_ENDED || signal.aborted) return null;
      throw error;
    }
  }

  async #await(id: string, waitMs: number, signal: AbortSignal): Promise<PartitionReply | null> {
    const waiter = Promise.withResolvers<PartitionReply | null>();
    const giveUp = (): void => waiter.resolve(null);
    const timer = setTimeout(giveUp, waitMs);
    signal.addEventListener('abort', giveUp);
    const waiters = this.#waiters.get(id) ?? new Set();
    if (waiters.size === 0) this.#queuedIds.add(id);
    this.#waiters.set(id, waiters.add(waiter));
    void this.#poll();
    try {
      return await waiter.promise;
    } finally {
      clearTimeout(timer);
      signal.removeEventListener('abort', giveUp);
      waiters.delete(waiter);
      if (waiters.size === 0 && this.#waiters.delete(id)) this.#queuedIds.delete(id);
    }
  }

  async #poll(): Promise<void> {
    if (this.#polls >= POLLS_MAX || this.#queuedIds.size === 0) return;
    const ids = [...this.#queuedIds].slice(0, IDS_MAX);
    for (const id of ids) this.#queuedIds.delete(id);
    this.#polls += 1;
    let ended = new Map<string, PartitionReply>();
    try {
      ended = new Map(await this.#connection.request({ op: 'results', ids, wait: true }));
      for (const id of ids) {
        if (ended.has(id)) {
          for (const { resolve } of this.#waiters.get(id) ?? []) resolve(ended.get(id)!);
        } else if (this.#waiters.has(id)) {
          this.#queuedIds.add(id);
        }
      }
    } catch (error) {
      for (const id of ids) for (const { reject } of this.#waiters.get(id) ?? []) reject(error);
    }
    this.#polls -= 1;
    // The ids that have not ended are queued again. If none ended and no new id was queued, these
    // messages are probably slow. They then wait for the next poll instead of starting their own,
    // which keeps a poll free for new messages. If no other poll is in flight, they start one
    // anyway.
    const areSlow = ended.size === 0 && this.#queuedIds.size <= ids.length;
    if (!areSlow || this.#polls === 0) void this.#poll();
  }
}
