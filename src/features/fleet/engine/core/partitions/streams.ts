/**
 * The ordered, exactly-once channels between the partitions of a clustered fleet. A transfer is one
 * unit that a partition sends to another, such as a message or a result. It is committed with the
 * change that caused it, numbered for its destination, and kept until the destination has committed
 * it. The destination stores the last number, so it applies each transfer once.
 *
 * An item is one message at one agent, and a callee is an item that another item has called.
 */
import type { Id, Json, Millis } from '../../../../../core/kernel/index.ts';
import type { TableOf } from '../../../../../core/ports/index.ts';
import type { Amount } from '../limits/budgets.ts';
import type { ClaimTransfer } from '../limits/holds.ts';
import type { InputOptions } from '../input-options.ts';
import type { Ending, MessageTarget, StoredError } from '../handlers/steps.ts';
import type { Rejection } from '../rejections.ts';
import type { Effects } from '../tables.ts';

/** Has each unacknowledged transfer under `<destination>/<number>`. */
export const OUTBOUND_TABLE: TableOf<'outbound', Transfer> = 'outbound';
/** Has the last transfer number under `sent/<destination>` and `received/<source>`. */
export const STREAM_TABLE: TableOf<'stream', number> = 'stream';

const BATCH_MAX = 512;
const BATCH_CHARS_MAX = 400_000;

/**
 * What is tracked for an input of the flow. `at` is its arrival time. `looped` counts its messages
 * that went around a cycle of agents, to detect endless loops. That count restarts when a timer
 * fires, and `since` is when it last did.
 */
export interface TrackedInput {
  readonly at: Millis;
  looped: number;
  since: Millis;
}

/** A message for one agent. `message` is encoded by `encodeMessageRecord` in `items.ts`. */
export interface MessageTransfer {
  readonly is: 'message';
  readonly agent: string;
  readonly type: string;
  readonly message: Json;
  /** The partition that keeps the signals for the input that caused this message. */
  readonly root: number;
  /** Set if the source waits for an `ended` transfer with the result. */
  readonly isAwaited?: true;
  /** For a call: the key of the calling item. */
  readonly owner?: string;
  /** For a message from `ctx.start`: the key of the item that started it. */
  readonly parent?: string;
  /**
   * For a call: the agents and ordering keys of all handlers that wait for it, to detect deadlocks.
   */
  readonly callers?: readonly string[];
  /** See `ItemRecord.payers`. */
  readonly payers?: readonly string[];
  readonly earlierRejections?: readonly Rejection[];
  /** The sender's loop detection for the input that caused this message. */
  readonly followed?: Readonly<TrackedInput>;
  readonly options?: InputOptions;
}

/** The requests and grants of permits under per-key limits. See `key-limits.ts`. */
export type PermitTransfer = {
  readonly is: 'permit';
  readonly item: string;
  readonly group: string;
} & (
  | {
      readonly do: 'ask';
      readonly priority: number;
      readonly needsRate: boolean;
      readonly wanted?: Amount;
      readonly type?: string;
    }
  | {
      readonly do: 'grant';
      readonly allowance?: Amount;
      readonly instance?: string;
      readonly role?: string;
    }
  | { readonly do: 'retiring'; readonly instance: string }
  | { readonly do: 'retired'; readonly instance: string }
  | { readonly do: 'spend'; readonly amount: Amount }
  | { readonly do: 'start' | 'release' }
);

/**
 * The transfers with which a handler addresses another message. See `message-requests.ts`. `key` is
 * the handler's item, `token` identifies its search, and `user` is the hash of its user.
 */
export type RequestTransfer =
  | {
      readonly is: 'find';
      readonly key: string;
      readonly token: Id;
      readonly target: MessageTarget;
      readonly sender?: { readonly user?: string; readonly barred: readonly string[] };
    }
  | {
      readonly is: 'found';
      readonly key: string;
      readonly token: Id;
      readonly id?: Id;
      readonly refusal?: StoredError;
    }
  | {
      readonly is: 'signal-sent';
      readonly id: Id;
      readonly name: string;
      readonly data: Json;
      readonly by: string;
    }
  | {
      readonly is: 'result';
      readonly id: Id;
      readonly agent: string;
      readonly parent: string;
      readonly ending: Ending;
    };

/**
 * Between the item `key` and the partition that owns its idempotency key. See `emitted-keys.ts`.
 */
export type KeyTransfer = { readonly is: 'key'; readonly key: string } &
  /** A `store` with `isFreed` deletes the key. A node that does not know the field keeps it. */
  (
    | { readonly do: 'claim' | 'store'; readonly hash: string; readonly isFreed?: true }
    | { readonly do: 'answer'; readonly isDuplicate: boolean; readonly hash?: string }
  );

export type Transfer =
  | KeyTransfer
  | RequestTransfer
  | MessageTransfer
  | PermitTransfer
  /** A whole shard has retired, or is back in service. See `retirements.ts`. */
  | { readonly is: 'retirement'; readonly shard: string; readonly isRetired: boolean }
  | ClaimTransfer
  | { readonly is: 'output'; readonly message: Json }
  | { readonly is: 'ended'; readonly key: string; readonly ending: Ending }
  /**
   * With `isStop`, shielded work finishes first. A node that does not know the field cancels it.
   */
  | { readonly is: 'cancel-item'; readonly key: string; readonly isStop?: true }
  /**
   * What a sub-agent has written, for the stream of the item `key`. A node that does not know it
   * drops it.
   */
  | { readonly is: 'relayed'; readonly key: string; readonly batch: Json }
  /**
   * The caller `owner` will not repeat any of its calls, so what is retained of its callees can be
   * deleted.
   */
  | { readonly is: 'release-callees'; readonly owner: string; readonly input?: string }
  /**
   * This and the following transfers track an input's work and signals across partitions. See
   * `spans.ts`.
   */
  | { readonly is: 'release' | 'cancel'; readonly id: Id; readonly heir?: number }
  | { readonly is: 'want'; readonly id: Id; readonly name: string }
  | {
      readonly is: 'signal' | 'signal-returned';
      readonly id: Id;
      readonly name: string;
      readonly data: Json;
    };

/** Consecutive transfers, of which the first has the number `first`. */
export interface TransferBatch {
  readonly first: number;
  readonly transfers: readonly Transfer[];
}

/** The destination's reply to a batch. */
export interface TransferReceipt {
  /** The last number that it has committed. */
  readonly upTo: number;
  /** Its agents whose queues are full. */
  readonly congested: readonly string[];
  /** Why it did not accept the next transfer. */
  readonly problem?: string;
}

export interface StreamTotals {
  /** By destination: the last number that was sent, and the last that was acknowledged. */
  readonly sent: readonly number[];
  readonly acknowledged: readonly number[];
  /** The number of transfers received from all sources. */
  readonly received: number;
  /**
   * The number of unacknowledged message transfers without `isAwaited`. No item in this partition
   * waits for them, so they are counted separately as unfinished work.
   */
  readonly inTransit: number;
}

export class Streams {
  /** The number of unacknowledged transfers. */
  size = 0;
  /** The unacknowledged transfers, by destination and then by number. */
  readonly #outbound: Map<number, Transfer>[] = [];
  readonly #sent: number[] = [];
  readonly #received: number[] = [];
  readonly #congested = new Map<number, readonly string[]>();
  readonly #changed = new Set<number>();
  #inTransit = 0;

  constructor(count: number) {
    this.#growTo(count - 1);
  }

  get totals(): StreamTotals {
    return {
      sent: [...this.#sent],
      acknowledged: this.#sent.map((_, to) => this.#acknowledged(to)),
      received: this.#received.reduce((sum, one) => sum + one, 0),
      inTransit: this.#inTransit,
    };
  }

  loadTransfer(key: string, transfer: Transfer): void {
    const [to, number] = key.split('/');
    this.#growTo(Number(to));
    this.#addOutbound(Number(to), Number(number), transfer);
  }

  loadPosition(key: string, position: number): void {
    const [direction, partition] = key.split('/');
    this.#growTo(Number(partition));
    (direction === 'sent' ? this.#sent : this.#received)[Number(partition)] = position;
  }

  send(to: number, transfer: Transfer, out: Effects): void {
    this.#growTo(to);
    const number = (this.#sent[to]! += 1);
    this.#addOutbound(to, number, transfer);
    this.#changed.add(to);
    out.put(OUTBOUND_TABLE, `${to}/${number}`, transfer);
  }

  /**
   * The next batch for the partition `to`: the unacknowledged transfers whose numbers are above
   * `after`.
   */
  batch(to: number, after: number): TransferBatch {
    const first = Math.max(after, this.#acknowledged(to)) + 1;
    const transfers: Transfer[] = [];
    for (
      let chars = 0;
      first + transfers.length <= this.#sent[to]! &&
      transfers.length < BATCH_MAX &&
      chars < BATCH_CHARS_MAX;
    ) {
      const transfer = this.#outbound[to]!.get(first + transfers.length)!;
      chars += JSON.stringify(transfer).length;
      transfers.push(transfer);
    }
    return { first, transfers };
  }

  acknowledge(to: number, { upTo, congested }: TransferReceipt, out: Effects): void {
    const outbound = this.#outbound[to]!;
    for (
      let number = this.#acknowledged(to) + 1;
      number <= Math.min(upTo, this.#sent[to]!);
      number++
    ) {
      this.#adjustCounts(outbound.get(number)!, -1);
      outbound.delete(number);
      out.put(OUTBOUND_TABLE, `${to}/${number}`, null);
    }
    // Force a commit, after which senders that wait for capacity check again.
    if (this.#congested.has(to)) this.#changed.add(to);
    if (congested.length === 0) this.#congested.delete(to);
    else this.#congested.set(to, congested);
  }

  /**
   * Whether a destination has reported a full queue for this agent or, without `agent`, for any
   * agent.
   */
  isCongested(agent?: string): boolean {
    for (const agents of this.#congested.values()) {
      if (agent === undefined || agents.includes(agent)) return true;
    }
    return false;
  }

  receivedFrom(source: number): number {
    this.#growTo(source);
    return this.#received[source]!;
  }

  markReceived(source: number, number: number, out: Effects): void {
    if (number === this.#received[source]) return;
    this.#received[source] = number;
    out.put(STREAM_TABLE, `received/${source}`, number);
  }

  flush(out: Effects): void {
    for (const to of this.#changed) out.put(STREAM_TABLE, `sent/${to}`, this.#sent[to]!);
    this.#changed.clear();
  }

  /** Grows the arrays to include a partition. Partitions can be added while this one is open. */
  #growTo(partition: number): void {
    while (this.#outbound.length <= partition) {
      this.#outbound.push(new Map());
      this.#sent.push(0);
      this.#received.push(0);
    }
  }

  #acknowledged(to: number): number {
    return this.#sent[to]! - this.#outbound[to]!.size;
  }

  #addOutbound(to: number, number: number, transfer: Transfer): void {
    this.#outbound[to]!.set(number, transfer);
    this.#adjustCounts(transfer, 1);
  }

  #adjustCounts(transfer: Transfer, by: number): void {
    this.size += by;
    if (transfer.is === 'message' && transfer.isAwaited !== true) this.#inTransit += by;
  }
}
