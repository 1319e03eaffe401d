/**
 * The partition's side of long polls for results. It keeps a watch open for each polled message, so
 * that a repeated poll costs a map lookup and not a query. Watches that are no longer polled are
 * dropped.
 */
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { FlowClient } from '../engine/client/client.ts';
import { decodeError, encodeError } from '../client/wire.ts';
import { takeBatch, isTransientPartitionError, type PartitionReply } from './requests.ts';

const POLL_MS = 1_000;
const FORGET_MS = 30_000;

/**
 * `polls` wakes the polls that wait for this message. `isWanted` is set by each poll and cleared by
 * each sweep, so a watch that is not polled between two sweeps is dropped.
 */
interface Watch {
  readonly stop: AbortController;
  readonly polls: Set<() => void>;
  outcome: PartitionReply | null;
  isWanted: boolean;
}

export class ResultWatch {
  readonly #client: FlowClient;
  readonly #watches = new Map<string, Watch>();
  readonly #sweeper = setInterval(() => this.#sweep(), FORGET_MS).unref();

  constructor(client: FlowClient) {
    this.#client = client;
  }

  /** Starts watching an input that is still being submitted, because its result will be polled. */
  expect(id: string, sent: Promise<unknown>): void {
    this.#watch(id, sent);
  }

  async collect(
    ids: readonly string[],
  ): Promise<(readonly [id: string, outcome: PartitionReply])[]> {
    const watches = ids.map((id) => this.#watch(id));
    if (watches.every(({ outcome }) => outcome === null)) {
      const { promise, resolve } = Promise.withResolvers<void>();
      const timer = setTimeout(resolve, POLL_MS);
      for (const { polls } of watches) polls.add(resolve);
      await promise;
      clearTimeout(timer);
      for (const { polls } of watches) polls.delete(resolve);
      await nextTurn(); // lets the other results of the same commit arrive
    }
    const ended = takeBatch(
      watches.flatMap(({ outcome }, i) => (outcome === null ? [] : [[ids[i]!, outcome] as const])),
    );
    for (const [id] of ended) this.#watches.delete(id);
    for (const [, outcome] of ended) {
      if ('error' in outcome && isTransientPartitionError(outcome.error)) {
        throw decodeError(outcome.error);
      }
    }
    return ended;
  }

  close(): void {
    clearInterval(this.#sweeper);
  }

  #watch(id: string, sent?: Promise<unknown>): Watch {
    const known = this.#watches.get(id);
    if (known !== undefined) return Object.assign(known, { isWanted: true });
    const watch: Watch = {
      stop: new AbortController(),
      polls: new Set(),
      outcome: null,
      isWanted: true,
    };
    const end = (outcome: PartitionReply): void => {
      watch.outcome = outcome;
      for (const wake of watch.polls) wake();
    };
    this.#watches.set(id, watch);
    this.#client.result(id, watch.stop.signal, sent).then(
      (value) => end({ value }),
      (error: unknown) => end({ error: encodeError(error) }),
    );
    return watch;
  }

  #sweep(): void {
    for (const [id, watch] of this.#watches) {
      if (!watch.isWanted) {
        this.#watches.delete(id);
        watch.stop.abort();
      }
      watch.isWanted = false;
    }
  }
}
