/**
 * In-memory permission leases of the cluster nodes in this process. A node may start effects only
 * while its lease shows that it has recently read the cluster's halts. The leases are not written
 * to the halt record (the shared file of halt orders), so other programs that use the same state
 * directory obey the cluster's halts but do not stop when the node does.
 */
import type { MonotonicMillis } from '../../../core/kernel/index.ts';

export interface ClusterLease {
  /** The expiry time, by `performance.now()`. The holder extends it. */
  until: MonotonicMillis;
  release(): void;
}

const activeLeases = new Map<ClusterLease, string>();

/**
 * Creates a lease that is initially expired. Until `release` is called, the hosts in this process
 * that use the halt record at `path` may start effects only while a lease is valid.
 */
export function holdClusterLease(path: string): ClusterLease {
  const lease: ClusterLease = { until: -Infinity, release: () => void activeLeases.delete(lease) };
  activeLeases.set(lease, path);
  return lease;
}

/**
 * Returns the milliseconds left on the longest lease for the record, or `Infinity` if no node of
 * this process uses it.
 */
export function clusterLeaseLeft(path: string): number {
  const ends = [...activeLeases].flatMap(([{ until }, leasePath]) =>
    leasePath === path ? [until] : [],
  );
  return ends.length === 0 ? Infinity : Math.max(...ends) - performance.now();
}
