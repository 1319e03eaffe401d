/**
 * Forwards the transfers in one partition's outbox (messages, signals and results for other
 * partitions) to their destinations, in order, once they are committed. It retries forever; unlike
 * a handler, it has no limit on attempts.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { flow as contracts } from '../../../core/contracts/index.ts';
import { ClosedError, errorMessage } from '../../../core/kernel/index.ts';
import type { OpenHost } from '../../../platform/open-host.ts';
import type { RecordWrite } from '../../../core/ports/index.ts';
import type { Blobs } from '../../../runtime/embedded/index.ts';
import { FLOW_ACTOR, OUTBOUND_TABLE, type TransferReceipt } from '../engine/core/index.ts';
import { backoffMs } from '../../../core/structures/retry.ts';
import { askFlow } from '../engine/ask.ts';
import { sendBlobs } from './blob-transfer.ts';
import type { PartitionLink } from './link.ts';
import { partitionActors } from './requests.ts';

const PAUSE_MS_MIN = 20;
const PAUSE_MS_MAX = 1_000;

/**
 * The state of forwarding to the partition `to`. `hasNews` is set when the outbox may have unsent
 * transfers for that partition.
 */
interface Stream {
  readonly to: number;
  /**
   * The destination's last receipt. `upTo` is the sequence number of the last transfer that it has,
   * and `congested` lists its agents whose queues are full.
   */
  receipt: TransferReceipt;
  hasNews: boolean;
  isRunning: boolean;
}

const EMPTY_RECEIPT: TransferReceipt = { upTo: 0, congested: [] };

export class Forwarder {
  readonly #from: number;
  readonly #link: PartitionLink;
  readonly #host: Promise<Pick<OpenHost, 'ask' | 'say'>>;
  readonly #blobs: Blobs;
  readonly #ended: AbortSignal;
  readonly #streams = new Map<number, Stream>();

  constructor(
    from: number,
    link: PartitionLink,
    host: Promise<Pick<OpenHost, 'ask' | 'say'>>,
    blobs: Blobs,
    ended: AbortSignal,
  ) {
    this.#blobs = blobs;
    this.#from = from;
    this.#link = link;
    this.#host = host;
    this.#ended = ended;
  }

  /**
   * Starts forwarding the outbox records among committed writes. Each record's key begins with the
   * number of its destination. `loaded` means that the host has reloaded its records, so the
   * remembered receipts are discarded.
   */
  onCommitted(writes: readonly RecordWrite[], loaded: boolean): void {
    if (loaded) for (const stream of this.#streams.values()) stream.receipt = EMPTY_RECEIPT;
    for (const { actor, table, key, value } of writes) {
      if (table === OUTBOUND_TABLE && actor === FLOW_ACTOR && value !== null) {
        this.#wake(Number.parseInt(key, 10));
      }
    }
  }

  #wake(to: number): void {
    const stream = this.#streams.get(to) ?? {
      to,
      receipt: EMPTY_RECEIPT,
      hasNews: false,
      isRunning: false,
    };
    this.#streams.set(to, stream);
    stream.hasNews = true;
    if (!stream.isRunning) void this.#run(stream);
  }

  async #run(stream: Stream): Promise<void> {
    stream.isRunning = true;
    for (
      let failures = 0;
      !this.#ended.aborted && (stream.hasNews || stream.receipt.congested.length > 0);
    ) {
      const hasAdvanced = await this.#step(stream).catch((error: unknown) => {
        // A `ClosedError` comes from this partition's own host, which is stopping. Its next owner
        // sends the transfers.
        if (!this.#ended.aborted && !(error instanceof ClosedError)) {
          this.#link.reportDelay(stream.to, errorMessage(error));
        }
        stream.hasNews = true;
        return false;
      });
      failures = hasAdvanced ? 0 : failures + 1;
      if (!hasAdvanced) {
        await sleep(backoffMs(failures, PAUSE_MS_MIN, PAUSE_MS_MAX), undefined, {
          signal: this.#ended,
        }).catch(() => {});
      }
    }
    this.#link.delays.end(stream);
    stream.isRunning = false;
  }

  /**
   * Sends the next batch. If there is none, asks the destination whether its full queues have
   * drained. Returns false if it made no progress, so that the caller backs off.
   */
  async #step(stream: Stream): Promise<boolean> {
    const host = await this.#host;
    const { to, receipt: before } = stream;
    stream.hasNews = false;
    const batch = await askFlow(host, { ask: 'transfers', to, after: before.upTo });
    const isEmpty = batch.transfers.length === 0;
    // A destination takes transfers even at a full queue, so any that are outstanding are delayed.
    if (isEmpty) this.#link.delays.end(stream);
    else this.#link.delays.begin(stream, to);
    if (isEmpty && before.congested.length === 0) return true;
    // A partition in another region may use another database, so first copy the blobs that the
    // batch refers to.
    if (this.#link.crossesRegions(this.#from, to)) {
      await sendBlobs(this.#blobs, batch, (request) =>
        this.#link.requestUntilAnswered(to, request, this.#ended),
      );
    }
    const destination = partitionActors((request) =>
      this.#link.requestUntilAnswered(to, request, this.#ended),
    );
    const { upTo, congested, problem }: TransferReceipt = isEmpty
      ? { upTo: before.upTo, congested: await askFlow(destination, { ask: 'congested' }) }
      : await this.#link.requestUntilAnswered(
          to,
          { op: 'transfer', from: this.#from, ...batch },
          this.#ended,
        );
    stream.hasNews ||= !isEmpty;
    if (upTo > before.upTo) this.#link.delays.end(stream);
    if (problem !== undefined) this.#link.reportDelay(to, problem);
    if (upTo === before.upTo && congested.join() === before.congested.join()) return false;
    stream.receipt = { upTo, congested };
    // Tell this partition's actor about the receipt, without waiting. If that fails, the transfers
    // are merely sent again.
    host
      .say(contracts.TransferredIntent, { to, upTo, congested: [...congested] }, { priority: 0 })
      .catch(() => {
        stream.receipt = EMPTY_RECEIPT;
        this.#wake(to);
      });
    return true;
  }
}
