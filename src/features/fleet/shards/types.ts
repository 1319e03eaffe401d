/**
 * The types of `shard()`, which defines an agent of a fleet that bids for requests: its options,
 * and the agent that it returns.
 */
import type { Contract, DataOf } from '../../../core/protocol/index.ts';
import type { Agent, AgentOptions, FeatureFlag, Handler } from '../engine/index.ts';
import type { ShardSupport } from '../types.ts';
import type { Entities } from './entity-types.ts';
import type { InstanceOptions, ShardInstance } from './instance-types.ts';
import type { ScalingRules } from './scaling.ts';

export type Contracts = readonly Contract[];
export type Goals = Readonly<Record<string, FeatureFlag>>;

/** The second argument of a shard's `bid`. */
export interface BidContext<G extends Goals = Goals, E extends Entities = Entities> {
  /** The current values of the shard's `goals`. */
  readonly goals: { readonly [K in keyof G]: G[K]['default'] };
  /** The entities that the request names. One is null if the request lacks its field. */
  readonly entities: { readonly [K in keyof E]: Awaited<ReturnType<E[K]['read']>> | null };
  /** The type of the request's contract. */
  readonly type: string;
}

/** The options of `shard`: those of `agent`, and what decides which requests it gets. */
export interface FleetShardOptions<
  I extends Contracts = Contracts,
  M = unknown,
  O extends Contracts = Contracts,
  F extends Contracts = Contracts,
  G extends Goals = Goals,
  R = unknown,
  E extends Entities = Entities,
> extends AgentOptions<I, M, O, F> {
  /** The contracts for which it bids. Other shards may offer the same. */
  readonly offers: F;
  /**
   * `geographic` runs only on nodes in `scope.region`. `swat` bids only for requests whose
   * `incident` field names an open incident. `replica` is a standby for other shards. Default:
   * `domain`, an ordinary shard.
   */
  readonly kind?: 'domain' | 'geographic' | 'workload' | 'swat' | 'replica';
  /**
   * Labels that are compared with the request's fields of the same names. An equal value ranks the
   * shard higher, and a different value excludes it.
   */
  readonly scope?: Readonly<Record<string, string>>;
  /**
   * Its trust level, from 1 to 10. The fleet's policy reads it as `principal.trust` or
   * `resource.trust`. Default: 1.
   */
  readonly trust?: number;
  /**
   * The most that one message may cost with the agents that it calls, in US dollars. A higher bid
   * is refused, and a step that would exceed the limit fails. Default: no limit.
   */
  readonly maxCostUsd?: number;
  /**
   * The feature flags that `bid` reads, each from `defineFlag()`. They become flags of the fleet,
   * so operators can change them.
   */
  readonly goals?: G;
  /**
   * The entities that `bid` reads, each from `entity()`. A key is the field of the request that has
   * the entity's id.
   */
  readonly entities?: E;
  /**
   * Estimates the cost in US dollars, or declines with null. It may run on any node, and must have
   * no effects. Default: 0.
   */
  readonly bid?: (request: DataOf<F[number]>, context: BidContext<G, E>) => number | null;
  /**
   * Lets the shard grow under load or for an incident, and shrink again. `concurrency` then applies
   * to each instance, in the whole fleet. Default: the shard has a fixed capacity.
   */
  readonly instances?: InstanceOptions<R>;
}

/** The function of a shard: that of an agent, whose context also has `instance`. */
export type ShardHandler<
  I extends Contracts,
  M,
  O extends Contracts,
  F extends Contracts,
  R = unknown,
> = (
  data: Parameters<Handler<I, M, O, F>>[0],
  ctx: Parameters<Handler<I, M, O, F>>[1] & { readonly instance: ShardInstance<R> },
) => ReturnType<Handler<I, M, O, F>>;

/**
 * What a shard with `instances` needs to grow. `scaler` names its system agent, which takes the two
 * contracts.
 */
export interface Scaling {
  readonly rules: ScalingRules;
  readonly hooks: Pick<InstanceOptions, 'start' | 'stop'>;
  readonly scaler: string;
  readonly command: Contract;
  readonly notice: Contract;
}

/**
 * An agent from `shard()`. `terms` holds its bidding options, and `shard` the functions with which
 * `fleet()` sets up bidding.
 */
export interface ShardAgent extends Agent {
  readonly shard: ShardSupport;
  readonly scaling?: Scaling;
  readonly terms: Required<
    Pick<FleetShardOptions, 'kind' | 'scope' | 'goals' | 'entities' | 'bid'>
  >;
}
