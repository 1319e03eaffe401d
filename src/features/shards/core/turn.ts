/**
 * Types that the parts of a shard's actor share: the context of the input being handled, and the timing settings. A shard is a
 * long-lived process that offers work to its peers and requests work from them.
 */
import type { Millis } from '../../../core/kernel/index.ts';
import type { Context } from '../../../core/ports/index.ts';
import type { ShardEffects } from './tables.ts';

export interface Turn {
  readonly now: Millis;
  readonly ctx: Context;
  readonly out: ShardEffects;
}

export interface FleetTiming {
  /** The heartbeat interval. */
  readonly beatMs: Millis;
  /**
   * A shard that is silent for this long loses its assigned requests. The default is eight heartbeats, so that a busy machine is
   * not taken for a dead one.
   */
  readonly leaseMs: Millis;
  /** How long a request waits for offers. The wait ends early once every capable shard has answered. */
  readonly offerMs: Millis;
  /**
   * How long a retiring shard waits for its running handlers, and then again for its own open requests. What remains is handed to
   * other shards.
   */
  readonly drainMs: Millis;
}

export const FLEET_TIMING: FleetTiming = { beatMs: 500, leaseMs: 4000, offerMs: 250, drainMs: 10_000 };
