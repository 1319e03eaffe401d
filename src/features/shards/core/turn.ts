/** What the parts of a shard share: the input at hand, and how long things take. */
import type { Millis } from '../../../core/kernel/index.ts';
import type { Context, Effects } from '../../../core/ports/index.ts';

export interface Turn {
  readonly now: Millis;
  readonly ctx: Context;
  readonly out: Effects;
}

export interface FleetTiming {
  /** Between two heartbeats. */
  readonly beatMs: Millis;
  /** A shard that is silent for so long has lost what it held: eight heartbeats, so that a busy machine is not a dead one. */
  readonly leaseMs: Millis;
  /** How long a need waits for offers; less when everybody who can has answered. */
  readonly offerMs: Millis;
  /** What runs when a shard retires may end within it, and then what it still needs; the rest goes to others. */
  readonly drainMs: Millis;
}

export const FLEET_TIMING: FleetTiming = { beatMs: 500, leaseMs: 4000, offerMs: 250, drainMs: 10_000 };
