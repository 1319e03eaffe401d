/**
 * Sends requests to the partitions of a clustered fleet. A request is retried until the node that
 * currently owns the partition has answered.
 */
import { randomUUID } from 'node:crypto';
import { setMaxListeners } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { ClosedError, SkeinError, type AnswerTo } from '../../../core/kernel/index.ts';
import type { ControlAnswer, ControlRequest } from '../../../runtime/embedded/index.ts';
import { partitionHost } from '../names.ts';
import { decodeError } from '../client/wire.ts';
import { PartitionDelays } from './delays.ts';
import type { PartitionAnswer, PartitionRequest, PartitionRequests } from './requests.ts';

const RETRY_MS = 50;

/**
 * Rejects with a retryable `SkeinError` if the partition did not answer, whether or not it got the
 * request.
 */
export type AskPartition = (
  partition: number,
  request: ControlRequest,
  signal: AbortSignal,
) => Promise<ControlAnswer>;

export interface LinkOptions {
  readonly fleet: string;
  readonly count: number;
  /**
   * Tracks partitions that another node adds later. `count` returns the last known total, and
   * `refresh` reads it again.
   */
  readonly added?: { count(): number; refresh(): Promise<unknown> };
  /**
   * The region of each partition, by number, if the partition is restricted to the nodes of one
   * region.
   */
  readonly regions?: readonly (string | undefined)[];
  readonly ask: AskPartition;
  /**
   * How long a partition may be unavailable, as during a takeover. After that, `request` fails and
   * `requestUntilAnswered` reports the delay.
   */
  readonly patienceMs: number;
  readonly onNotice: (detail: string) => void;
}

export class PartitionLink {
  readonly delays: PartitionDelays = new PartitionDelays();
  readonly #options: LinkOptions;
  readonly #closed = new AbortController();
  /** When a delay was last reported, by partition. */
  readonly #noticedAt = new Map<number, number>();

  constructor(options: LinkOptions) {
    this.#options = options;
    setMaxListeners(0, this.#closed.signal);
  }

  /** The numbers of all partitions. */
  get all(): readonly number[] {
    return Array.from({ length: this.#count }, (_, number) => number);
  }

  get #count(): number {
    return Math.max(this.#options.count, this.#options.added?.count() ?? 0);
  }

  /** Whether the fleet has this partition, which may have been added a moment ago. */
  async has(partition: number): Promise<boolean> {
    if (partition >= this.#count) await this.#options.added?.refresh().catch(() => {});
    return partition < this.#count;
  }

  /** Aborted, with a `ClosedError`, when the link closes. */
  get closed(): AbortSignal {
    return this.#closed.signal;
  }

  /** Whether the two partitions may be in different databases. */
  crossesRegions(from: number, to: number): boolean {
    const { count, regions } = this.#options;
    return Math.max(from, to) >= count || regions?.[from] !== regions?.[to];
  }

  /**
   * Sends a request. Rejects with the code `unreachable` if the partition is unavailable for
   * `patienceMs`.
   */
  request<Op extends keyof PartitionRequests>(
    partition: number,
    request: PartitionRequest<Op>,
  ): Promise<AnswerTo<PartitionRequests, Op>> {
    return this.#repeat(partition, request, this.closed, (why) => {
      throw new SkeinError('unreachable', why, { retryable: true });
    });
  }

  /**
   * Sends a request, and retries for as long as the partition is unavailable. `signal` must also be
   * aborted when the link closes.
   */
  requestUntilAnswered<Op extends keyof PartitionRequests>(
    partition: number,
    request: PartitionRequest<Op>,
    signal: AbortSignal = this.closed,
  ): Promise<AnswerTo<PartitionRequests, Op>> {
    return this.#repeat(partition, request, signal, (why) => this.reportDelay(partition, why));
  }

  /** Logs why the messages for a partition are delayed, at most once in `patienceMs`. */
  reportDelay(partition: number, why: string): void {
    const { fleet, patienceMs, onNotice } = this.#options;
    if (performance.now() - (this.#noticedAt.get(partition) ?? -Infinity) < patienceMs) return;
    this.#noticedAt.set(partition, performance.now());
    onNotice(`messages for the partition ${partitionHost(fleet, partition)} are waiting: ${why}`);
  }

  close(): void {
    this.#closed.abort(new ClosedError(`the fleet ${this.#options.fleet} is closed`));
  }

  /**
   * Repeats a request until the partition answers with a value or an error. Two other answers lead
   * to a repeat:
   * - `pending`: the request is still running.
   * - `again`: the partition is unavailable, for the given reason. Once that has lasted
   *   `patienceMs`, `onLate` is called.
   *
   * All repeats carry the same `token`, by which the partition recognises them.
   */
  async #repeat<T>(
    partition: number,
    request: PartitionRequest,
    signal: AbortSignal,
    onLate: (why: string) => void,
  ): Promise<T> {
    const asked = { verb: 'partition', token: randomUUID(), request };
    try {
      for (let lastSeen = performance.now(); ;) {
        signal.throwIfAborted();
        const answer = await this.#ask(partition, asked, signal);
        if ('value' in answer) return answer.value as T;
        if ('error' in answer) throw decodeError(answer.error);
        if ('pending' in answer) {
          lastSeen = performance.now();
          this.delays.end(asked);
        } else {
          this.delays.begin(asked, partition);
          if (performance.now() - lastSeen >= this.#options.patienceMs) onLate(answer.again);
          await sleep(RETRY_MS);
        }
      }
    } finally {
      this.delays.end(asked);
    }
  }

  async #ask(
    partition: number,
    request: ControlRequest,
    signal: AbortSignal,
  ): Promise<PartitionAnswer> {
    try {
      const answer = await this.#options.ask(partition, request, signal);
      return answer.ok ? (answer as unknown as PartitionAnswer) : { again: answer.detail };
    } catch (error) {
      if (error instanceof SkeinError && error.code === 'unreachable' && error.retryable) {
        return { again: error.message };
      }
      throw error;
    }
  }
}
