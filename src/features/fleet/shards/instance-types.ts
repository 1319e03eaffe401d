/**
 * The types of a shard's instances: its option, what its handler sees, and what is stored and sent.
 */

/** The `instances` option of `shard`. `R` is the resource that each instance owns. */
export interface InstanceOptions<R = unknown> {
  /** The fewest instances. With 0, the first message starts one. Default: 1. */
  readonly min?: number;
  /** The most instances in the whole fleet, up to 256. Each runs up to `concurrency` handlers. */
  readonly max: number;
  /**
   * How long work must have waited without interruption before an instance is added, in
   * milliseconds. Default: 2,000.
   */
  readonly growAfterMs?: number;
  /**
   * How long the load must have been low before an instance retires, in milliseconds. Default:
   * 60,000.
   */
  readonly retireAfterMs?: number;
  /**
   * Opens the instance's resource, such as a connection, in each process that runs its handlers.
   * Call `lost` if the resource breaks: it is then stopped, and the next run opens a new one. It
   * may take the shard's `timeoutMs`, up to ten minutes.
   */
  readonly start?: (instance: {
    readonly name: string;
    readonly lost: () => void;
  }) => R | PromiseLike<R>;
  /**
   * Releases the resource, once the instance has drained or the fleet closes. An error becomes a
   * process warning.
   */
  readonly stop?: (resource: R, instance: { readonly name: string }) => unknown;
}

/**
 * `ctx.instance` in a shard's handler. After a wait or a retry it may be another instance, so use
 * it inside steps.
 */
export interface ShardInstance<R = unknown> {
  /** Such as `repair-2`. For a shard without `instances`, the shard's name. */
  readonly name: string;
  /** What `instances.start` returned. */
  readonly resource: R;
  /** The type of the contract that it serves before others. Null for a general instance. */
  readonly role: string | null;
}

export interface InstanceRecord {
  readonly name: string;
  /** The other partitions that have run it, whose nodes may hold its resource. */
  readonly partitions: readonly number[];
  readonly isDraining?: true;
  /** The type of the contract that it serves first. */
  readonly role?: string;
}

export interface ScaleDecision {
  readonly action: 'spawn' | 'retire';
  readonly instance: string;
  readonly reason: string;
  /** The role of a new instance. */
  readonly role?: string;
  readonly at: number;
}

/** The stored state of a shard's instances. */
export interface PoolRecord {
  /** How many instances it has ever had. */
  readonly spawned: number;
  readonly instances: readonly InstanceRecord[];
  /** The hashes of the names of its open incidents. */
  readonly incidents: readonly string[];
  readonly lastDecision: ScaleDecision | null;
}

/** A message for the scaler. `spawn` and `retire` come from an operator, and the others from the fleet. With `all`, they
 * concern the whole shard, and the flow actor applies them. */
export type ScaleRequest =
  | { readonly do: 'spawn'; readonly reason: string }
  | { readonly do: 'retire'; readonly reason: string }
  | { readonly do: 'start'; readonly instance: string }
  | { readonly do: 'hand-off'; readonly instance: string }
  | { readonly do: 'stop'; readonly instance: string }
  | { readonly do: 'incident'; readonly incident: string; readonly isOpen: boolean }
  | { readonly do: 'check' };

/** The result of `spawn` or `retire`. `instances` counts those that now take work. */
export type ScaleOutcome =
  | { readonly instance: string; readonly instances: number }
  | { readonly retired: boolean }
  | { readonly refusal: string };
