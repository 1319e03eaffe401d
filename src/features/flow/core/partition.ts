/** What a flow that is one partition of a fleet knows of the others, and how it sends messages to them. */
import type { Json } from '../../../core/kernel/index.ts';
import type { Effects } from '../../../core/ports/index.ts';
import type { SharedBudgets } from './budgets.ts';
import { messageFrom, messageRecord } from './items.ts';
import { type Layout, OUTPUT_PARTITION } from './layout.ts';
import type { SharedLimits } from './line.ts';
import { Spans } from './spans.ts';
import type { FlowMessage } from './speech.ts';
import { type MessageTransfer, Streams } from './streams.ts';

const BACKLOG_MAX = 4_096; // transfers that are not acknowledged; they are held in memory

export interface PartitionOptions {
  readonly number: number;
  readonly layout: Layout;
  /** Takes the place of each agent's own concurrency and rate limit. */
  readonly limits: SharedLimits;
  readonly budgets?: SharedBudgets | undefined;
  /**
   * How the process that last held it ended. `survived`: it only lost or released the partition. `isolating`: while it ran a suspect
   * of this partition, which alone can then be blamed. `died`: at any other time.
   */
  readonly previousHolder: 'survived' | 'died' | 'isolating';
}

export class Partition {
  readonly number: number;
  readonly layout: Layout;
  readonly streams: Streams;
  readonly spans: Spans;
  readonly #address: string;

  constructor({ number, layout }: PartitionOptions, address: string) {
    this.number = number;
    this.layout = layout;
    this.streams = new Streams(layout.count);
    this.spans = new Spans(number, this.streams);
    this.#address = address;
  }

  /** Whether other partitions take transfers more slowly than this one makes them. */
  get isBacklogged(): boolean {
    return this.streams.size >= BACKLOG_MAX;
  }

  forward(
    to: number,
    message: FlowMessage,
    about: Pick<MessageTransfer, 'agent' | 'isAwaited' | 'owner' | 'callers' | 'followed' | 'options'>,
    out: Effects,
  ): void {
    const { type, correlation, source } = message;
    // Policies name a sender by the address of their own partition, so that part is left to the destination.
    const relative = source.startsWith(this.#address) ? `.${source.slice(this.#address.length)}` : source;
    const root = this.spans.sent(correlation, to);
    this.streams.send(to, { is: 'message', type, message: messageRecord({ ...message, source: relative }), root, ...about }, out);
  }

  /** The message of a `MessageTransfer`. */
  unpack(record: Json): FlowMessage {
    const message = messageFrom(record);
    return message.source.startsWith('.') ? { ...message, source: this.#address + message.source.slice(1) } : message;
  }

  /** False if the output log is in this partition. */
  forwardOutput(message: FlowMessage, out: Effects): boolean {
    if (this.number === OUTPUT_PARTITION) return false;
    this.streams.send(OUTPUT_PARTITION, { is: 'output', message: messageRecord(message) }, out);
    return true;
  }
}
