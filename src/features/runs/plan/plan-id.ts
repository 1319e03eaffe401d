/**
 * Identifies what a prepared run would do, so that a start can be refused if that is no longer what
 * a person was shown.
 */
import { createHash } from 'node:crypto';
import type { Prepared } from '../types.ts';

/**
 * Hashes the commit, tasks, agents, checks, settings and limits. The schedule and the default
 * number of concurrent agents are left out, because they vary with the machine.
 */
export function planId({ spec, costDayMax, machines }: Prepared): string {
  const { planHash: _schedule, tasks, limits, ...settings } = spec;
  const stable = {
    ...settings,
    tasks: tasks
      .map(({ critical: _critical, ...task }) => task)
      .toSorted((a, b) => (a.id < b.id ? -1 : 1)),
    limits: limits.agentsShared === true ? { ...limits, agentsMax: null } : limits,
    costDayMax,
    machines,
  };
  return createHash('sha256').update(JSON.stringify(stable)).digest('hex').slice(0, 16);
}
