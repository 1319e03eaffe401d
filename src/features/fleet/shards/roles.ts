/**
 * Role rebalancing. An instance that is added while work waits gets the busiest contract as its
 * role, and serves that first. The general instances then serve the other contracts first, so a
 * flood of one contract does not hold them up. A role is only a preference: no slot stays empty
 * while work waits. Does no I/O.
 */
import type { WaitingRun } from '../engine/core/index.ts';
import type { InstanceRecord } from './instance-types.ts';

/** The contract type with the most waiting runs, or undefined if none waits. */
export function busiestContract(waiting: readonly WaitingRun[]): string | undefined {
  const counts = new Map<string | undefined, number>();
  for (const { type } of waiting) counts.set(type, (counts.get(type) ?? 0) + 1);
  return [...counts].toSorted(([, a], [, b]) => b - a)[0]?.[0];
}

/**
 * Pairs a waiting run with one of the `free` instances. Both lists have the best first, and neither
 * is empty. Roles decide only among the runs that have the priority of the first.
 */
export function assignRun<R extends WaitingRun>(
  waiting: readonly R[],
  free: readonly InstanceRecord[],
  active: readonly InstanceRecord[],
): { readonly run: R; readonly instance: InstanceRecord } {
  const first = waiting[0]!;
  const roles = new Set(active.flatMap(({ role }) => role ?? []));
  for (const instance of free) {
    const isPreferred = ({ type = '' }: R): boolean =>
      instance.role === undefined ? !roles.has(type) : type === instance.role;
    const run = waiting.find((each) => each.priority !== first.priority || isPreferred(each));
    if (run?.priority === first.priority) return { run, instance };
  }
  return { run: first, instance: free[0]! };
}
