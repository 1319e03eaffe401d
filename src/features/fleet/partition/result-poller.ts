/**
 * Long-polls one partition of a clustered fleet for the results of its inputs, batching many ids
 * into each request.
 */
import type { PartitionLink } from './link.ts';
import { decodeError } from '../client/wire.ts';
import type { PartitionReply } from './requests.ts';

const IDS_MAX = 256;

type Waiter = Pick<PromiseWithResolvers<unknown>, 'resolve' | 'reject'>;

export class ResultPoller {
  readonly #link: PartitionLink;
  readonly #partition: number;
  /**
   * The callers that wait, by message id. An id has an entry while it is in `#queuedIds` or in a
   * request.
   */
  readonly #waiters = new Map<string, Set<Waiter>>();
  #queuedIds: string[] = [];

  constructor(link: PartitionLink, partition: number) {
    this.#link = link;
    this.#partition = partition;
  }

  async result(id: string, signal?: AbortSignal): Promise<unknown> {
    signal?.throwIfAborted();
    const waiter = Promise.withResolvers<unknown>();
    const abort = (): void => waiter.reject(signal!.reason);
    if (!this.#waiters.has(id)) this.#queue(id);
    const waiters = this.#waiters.get(id) ?? new Set();
    this.#waiters.set(id, waiters.add(waiter));
    signal?.addEventListener('abort', abort);
    try {
      return await waiter.promise;
    } finally {
      signal?.removeEventListener('abort', abort);
      waiters.delete(waiter);
    }
  }

  #queue(id: string): void {
    if (this.#queuedIds.push(id) > 1) return;
    setImmediate(() => {
      const ids = this.#queuedIds;
      this.#queuedIds = [];
      for (let i = 0; i < ids.length; i += IDS_MAX) void this.#poll(ids.slice(i, i + IDS_MAX));
    });
  }

  async #poll(ids: readonly string[]): Promise<void> {
    let ended: ReadonlyMap<string, PartitionReply>;
    try {
      ended = new Map(
        await this.#link.requestUntilAnswered(this.#partition, { op: 'results', ids }),
      );
    } catch (error) {
      for (const id of ids) for (const { reject } of this.#take(id)) reject(error);
      return;
    }
    for (const id of ids) {
      const outcome = ended.get(id);
      if (outcome === undefined && this.#waiters.get(id)!.size > 0) {
        this.#queue(id);
      } else {
        for (const [i, { resolve, reject }] of this.#take(id).entries()) {
          if ('error' in outcome!) reject(decodeError(outcome.error));
          else resolve(i === 0 ? outcome!.value : structuredClone(outcome!.value));
        }
      }
    }
  }

  #take(id: string): Waiter[] {
    const waiters = [...this.#waiters.get(id)!];
    this.#waiters.delete(id);
    return waiters;
  }
}
