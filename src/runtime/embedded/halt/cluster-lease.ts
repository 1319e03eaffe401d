/**
 * The halt leases of the cluster nodes in this process. They are not written to the halt record: other programs that use the same
 * state directory obey the cluster's halts, but do not stop when the node does.
 */
import type { MonotonicMillis } from '../../../core/kernel/index.ts';

export interface ClusterLease {
  /** By `performance.now()`. Its holder moves it on. */
  until: MonotonicMillis;
  release(): void;
}

const held = new Map<ClusterLease, string>();

/** From now on, hosts of this process that use the halt record at `path` need the lease. It starts expired. */
export function holdClusterLease(path: string): ClusterLease {
  const lease: ClusterLease = { until: -Infinity, release: () => void held.delete(lease) };
  held.set(lease, path);
  return lease;
}

/** `Infinity` if no node of this process uses the record. */
export function clusterLeaseLeft(path: string): number {
  const ends = [...held].flatMap(([{ until }, of]) => (of === path ? [until] : []));
  return ends.length === 0 ? Infinity : Math.max(...ends) - performance.now();
}
