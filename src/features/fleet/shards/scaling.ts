/** Decides when a shard gets another instance, and when one retires. Does no I/O. */

export interface ScalingRules {
  readonly min: number;
  readonly max: number;
  /** The slots of one instance. */
  readonly concurrency: number;
  readonly growAfterMs: number;
  readonly retireAfterMs: number;
  /**
   * Whether the shard handles several contracts, so that an instance can serve one of them first.
   */
  readonly hasRoles: boolean;
}

export interface ShardLoad {
  /** The instances that take work. */
  readonly active: number;
  /** The instances that only finish their runs. They still count towards `max`. */
  readonly draining: number;
  readonly openIncidents: number;
  /** The runs that have a slot. */
  readonly running: number;
  /** The runs that wait for one. */
  readonly waiting: number;
  readonly isOverBudget: boolean;
}

/** A change that is due once the load has called for it, without interruption, for `afterMs`. */
export interface Advice {
  readonly action: 'spawn' | 'retire';
  readonly reason: string;
  readonly afterMs: number;
}

/** The fewest instances that the shard needs: its minimum, and one for each open incident. */
export function neededInstances({ min, max }: ScalingRules, openIncidents: number): number {
  return Math.min(max, min + openIncidents);
}

export function adviseScaling(rules: ScalingRules, load: ShardLoad): Advice | null {
  const { min, max, concurrency, growAfterMs, retireAfterMs } = rules;
  const { active, draining, openIncidents, running, waiting, isOverBudget } = load;
  const needed = neededInstances(rules, openIncidents);
  if (active > max) return { action: 'retire', reason: `its maximum is ${max}`, afterMs: 0 };
  if (active + draining < max && !isOverBudget) {
    if (active < needed) {
      return {
        action: 'spawn',
        reason: active < min ? `its minimum is ${min}` : 'an incident is open',
        afterMs: 0,
      };
    }
    if (waiting > 0 && active === 0) {
      return { action: 'spawn', reason: 'work waits, and it has no instance', afterMs: 0 };
    }
    if (waiting > 0) {
      return {
        action: 'spawn',
        reason: `work has waited for ${growAfterMs} ms`,
        afterMs: growAfterMs,
      };
    }
  }
  // The remaining instances must be at most half full, so that a retirement does not cause the next
  // backlog.
  const isQuiet =
    waiting === 0 && running <= (active > 1 ? Math.ceil(((active - 1) * concurrency) / 2) : 0);
  return active > needed && isQuiet
    ? { action: 'retire', reason: `load was low for ${retireAfterMs} ms`, afterMs: retireAfterMs }
    : null;
}
