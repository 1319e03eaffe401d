/** The types of `entity()`, which defines state that the agents of a fleet share. */
import type { Static, TSchema } from 'typebox';
import type { Contract, StandardSchema } from '../../../core/protocol/index.ts';
import type { Agent, AgentContext, Duration } from '../engine/index.ts';
import type { ShardProbe } from '../types.ts';

export type EntitySchema = TSchema | StandardSchema;
export type EntityData<S> =
  S extends StandardSchema<unknown, infer O> ? O : S extends TSchema ? Static<S> : unknown;

/** The context of any handler. */
export type EntityContext = Pick<
  AgentContext,
  'busy' | 'call' | 'idempotencyKey' | 'message' | 'runtime' | 'signal' | 'step'
>;

/** One entity at one time. */
export interface EntitySnapshot<T = unknown> {
  /** Null if nothing has been published, or the entity is deleted. */
  readonly value: T | null;
  /** The number of deltas that have changed it. */
  readonly version: number;
  /** The name of the agent that holds its lease, or null. */
  readonly leasedBy: string | null;
}

/**
 * The message that tells of a delta. `changes` and `value` are null after a deletion, and `by` is
 * the publishing agent's name, or null.
 */
export interface EntityChange<T = unknown> {
  readonly entity: string;
  readonly changes: Partial<T> | null;
  readonly value: T | null;
  readonly version: number;
  readonly by: string | null;
}

/**
 * The entity as it was when the lease began. Both methods restart its `ttl`, and fail if another
 * message has taken it.
 */
export interface EntityLease<T = unknown> extends EntitySnapshot<T> {
  renew(): Promise<EntitySnapshot<T>>;
  publish(changes: Partial<T> | null): Promise<EntitySnapshot<T>>;
}

/** A kind of entity, from `entity()`. It is an agent, which the fleet must list. */
export interface Entity<T = unknown> extends Agent<
  readonly [],
  readonly Contract[],
  readonly Contract[]
> {
  /**
   * Publishes from outside a handler, as in `app.call(Service.Delta, { entity, changes })`. Without
   * `changes` it only reads.
   */
  readonly Delta: Contract<{ entity: string; changes?: Partial<T> | null }, EntitySnapshot<T>>;
  /** List it in an agent's `inputs` to get each change, in order. */
  readonly Changed: Contract<EntityChange<T>>;
  read(ctx: EntityContext, id: string): Promise<EntitySnapshot<T>>;
  /**
   * Replaces the given fields, or deletes the entity if `changes` is null. Fails if the result does
   * not match the schema.
   */
  publish(ctx: EntityContext, id: string, changes: Partial<T> | null): Promise<EntitySnapshot<T>>;
  /**
   * Runs `work` while no other call holds the entity's lease. If one does, even of the same
   * message, it resolves with null at once. The lease ends when `work` returns, the handler catches
   * its error, or the message completes or is cancelled. If the message becomes a dead letter, it
   * ends once `ttl` has passed (default: five minutes).
   *
   * @throws NonRetryableError if it is called inside the `work` of a lease of the same entity.
   */
  lease<R>(
    ctx: EntityContext,
    id: string,
    work: (lease: EntityLease<T>) => R | Promise<R>,
    options?: { readonly ttl?: number | Duration },
  ): Promise<R | null>;
  /**
   * @internal Reads the entity without a call. The returned function makes a copy, and throws if
   *   the schema now rejects it.
   */
  readCommitted(
    probe: ShardProbe | undefined,
    id: string,
    now: number,
  ): Promise<() => EntitySnapshot<T>>;
}

export type Entities = Readonly<Record<string, Entity>>;
