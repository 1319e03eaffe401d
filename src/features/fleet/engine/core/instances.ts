/**
 * The interface between the flow actor and the instances of a shard. Each run of such a shard needs
 * a permit (see `key-limits.ts`), which names a slot of one instance. One partition grants all of
 * them, so the limits hold for the whole fleet. The shard's plan supplies the implementation, so
 * that other flows do not load it.
 */
import type { Json, Millis } from '../../../../core/kernel/index.ts';
import type { Context } from '../../../../core/ports/index.ts';
import type { Effects } from './tables.ts';

export interface InstancePlan {
  /** The contract type of the messages that the pool sends to the scaler. */
  readonly noticeType: string;
  readonly createPool: (host: PoolHost) => InstancePool;
}

/** A run that waits for a slot. */
export interface WaitingRun {
  /** The type of its contract. Absent if its partition has not said. */
  readonly type?: string;
  readonly priority: number;
  /** Its partition, if that is another one. */
  readonly from?: number;
}

export interface Assignment<R> {
  readonly run: R;
  readonly instance: string;
  /** The contract type that the instance serves first. */
  readonly role: string | undefined;
}

/** One input of the flow actor. */
export interface PoolTurn {
  readonly context: Context;
  readonly out: Effects;
  /** Whether the budget of the shard or of the fleet is exhausted. */
  readonly isOverBudget: boolean;
}

/** What the flow actor does for a pool. */
export interface PoolHost {
  /** Whether this partition grants the shard's permits. */
  readonly isOwner: boolean;
  /** The runs that wait for a permit. */
  waiting(): readonly WaitingRun[];
  /** Whether the scaler has unfinished messages in this partition. */
  isScalerBusy(): boolean;
  /** Queues a message for the scaler in this partition. */
  notify(notice: Json, turn: PoolTurn): void;
  /** Calls that method of `InstancePool` in another partition. */
  send(partition: number, method: 'retiring' | 'retired', instance: string, out: Effects): void;
  /** Grants the permits that fit now. */
  grant(turn: PoolTurn): void;
  /** Sets or clears the time at which the actor gets an input, and so calls `review`. */
  wakeAt(at: Millis | null, out: Effects): void;
  save(record: Json, out: Effects): void;
}

export interface InstancePool {
  load(record: Json): void;
  /**
   * Gives a free slot to one of the runs, which are in the order of their priority. Returns
   * undefined if no slot is free.
   */
  choose<R extends WaitingRun>(waiting: readonly R[], out: Effects): Assignment<R> | undefined;
  /** Counts a permit that was granted (1) or returned (-1). */
  count(instance: string, by: number): void;
  /** Notes that an instance has begun to retire, so that this node's runs leave it. */
  retiring(instance: string): void;
  /** Notes that an instance has drained, so that this node releases its resource. */
  retired(instance: string): void;
  /** Called after every input of the actor. */
  review(turn: PoolTurn): void;
  /** Applies a message that the scaler has completed, and returns the message's result. */
  apply(data: Json, turn: PoolTurn): Json;
}
