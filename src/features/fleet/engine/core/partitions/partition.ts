/**
 * In a cluster, a fleet's flow is split into partitions, each with its own actor. This file holds
 * what one partition knows of the others, and forwards messages and outputs to them as transfers
 * (see `streams.ts`).
 */
import type { Json } from '../../../../../core/kernel/index.ts';
import type { SharedBudgets } from '../limits/budgets.ts';
import { decodeMessageRecord, encodeMessageRecord } from '../items.ts';
import { type Layout, OUTPUT_PARTITION } from './layout.ts';
import type { SharedLimits } from '../limits/agent-queue.ts';
import { Spans } from './spans.ts';
import type { FlowMessage } from '../handlers/run-payload.ts';
import { type MessageTransfer, Streams } from './streams.ts';
import type { Effects } from '../tables.ts';

const BACKLOG_MAX = 4_096; // unacknowledged transfers, which are held in memory

export interface PartitionOptions {
  readonly number: number;
  readonly layout: Layout;
  /** Replaces each agent's local concurrency and rate limit. */
  readonly limits: SharedLimits;
  readonly budgets?: SharedBudgets | undefined;
  /**
   * How the process that last held this partition ended:
   * - `survived`: it did not die, and only lost or released the partition.
   * - `isolating`: it died while it ran messages of this partition that were already suspected of
   *   crashing it. If there was only one, that message is to blame.
   * - `died`: it died at any other time.
   */
  readonly previousHolder: 'survived' | 'died' | 'isolating';
}

export class Partition {
  readonly number: number;
  readonly layout: Layout;
  readonly streams: Streams;
  /**
   * Tracks which partitions have work for each input, so that signals and cancellations reach them.
   */
  readonly spans: Spans;
  readonly #address: string;

  constructor({ number, layout }: PartitionOptions, address: string) {
    this.number = number;
    this.layout = layout;
    this.streams = new Streams(layout.count);
    this.spans = new Spans(number, this.streams);
    this.#address = address;
  }

  /** Whether other partitions accept transfers more slowly than this one produces them. */
  get isBacklogged(): boolean {
    return this.streams.size >= BACKLOG_MAX;
  }

  forward(
    to: number,
    message: FlowMessage,
    fields: Pick<
      MessageTransfer,
      | 'agent'
      | 'isAwaited'
      | 'owner'
      | 'parent'
      | 'callers'
      | 'payers'
      | 'earlierRejections'
      | 'followed'
      | 'options'
    >,
    out: Effects,
  ): void {
    const { type, correlation, source } = message;
    // Policies refer to a sender by an address that starts with the address of the partition that
    // evaluates them. So replace this partition's address with `.`, which the destination replaces
    // with its own address.
    const relative = source.startsWith(this.#address)
      ? `.${source.slice(this.#address.length)}`
      : source;
    const root = this.spans.sent(correlation, to, message.user);
    this.streams.send(
      to,
      {
        is: 'message',
        type,
        message: encodeMessageRecord({ ...message, source: relative }),
        root,
        ...fields,
      },
      out,
    );
  }

  /** Decodes the message of a `MessageTransfer`, and expands its source. */
  unpack(record: Json): FlowMessage {
    const message = decodeMessageRecord(record);
    return message.source.startsWith('.')
      ? { ...message, source: this.#address + message.source.slice(1) }
      : message;
  }

  /**
   * Sends an output to the partition with the output log. Returns false if that is this partition.
   */
  forwardOutput(message: FlowMessage, out: Effects): boolean {
    if (this.number === OUTPUT_PARTITION) return false;
    this.streams.send(
      OUTPUT_PARTITION,
      { is: 'output', message: encodeMessageRecord(message) },
      out,
    );
    return true;
  }
}
