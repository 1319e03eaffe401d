/**
 * The replication state of each peer of a memory, and the health status and totals that are derived
 * from it.
 */
import type { Millis } from '../../../../core/kernel/index.ts';
import type { SyncResult } from './sync-session.ts';

/** A connected peer counts as absent after this many sync intervals without a sync. */
export const LATE_INTERVALS = 3;

/** The sync state between this host and one peer for one scope. */
export interface PeerState {
  readonly peer: string;
  readonly scope: string;
  /** The result of the last sync. `detail` explains a failure, and is empty otherwise. */
  readonly outcome: SyncResult['outcome'];
  readonly detail: string;
  /** When the two replicas were last known to be equal, or 0 if never. */
  readonly equalAt: Millis;
  /** When this host first learned that the peer holds the scope. */
  readonly since: Millis;
  readonly syncs: number;
  readonly failures: number;
  /** Operations transferred since this host first met the peer. */
  readonly received: number;
  readonly sent: number;
  /** Bytes of sync messages. A peer's traffic is attributed to the scope whose sync ends next. */
  readonly receivedBytes?: number;
  readonly sentBytes?: number;
  /** The total duration of the syncs, in milliseconds. */
  readonly took?: Millis;
  /**
   * Whether the peer is reached only by an explicit sync over a stream. A long time between syncs
   * is then normal.
   */
  readonly onDemand?: boolean;
}

/** Whether the replicas of a memory are in sync. */
export interface SyncHealth {
  /** `degraded` means that some replicas are behind, and `unhealthy` that all are. */
  readonly status: 'healthy' | 'degraded' | 'unhealthy';
  /** Empty if the status is `healthy`. */
  readonly reason: string;
}

/** Totals over all peers and scopes since the memory was created. */
export interface SyncMetrics {
  /** Comparisons of one scope with one peer. */
  readonly syncs: number;
  /** Syncs that did not end with equal replicas. */
  readonly failures: number;
  /** The total duration of the syncs. */
  readonly durationMs: number;
  /** Operations sent to peers. */
  readonly sentOperations: number;
  /** New operations received from peers. */
  readonly receivedOperations: number;
  /** Bytes of sync messages sent. */
  readonly sentBytes: number;
  /** Bytes of sync messages received. */
  readonly receivedBytes: number;
  /** The longest time since a replica was known to be equal; 0 without replicas. */
  readonly replicationLagMs: number;
}

/**
 * Derives the health status from the peers' states. `interval` is how often connected hosts compare
 * their scopes.
 */
export function syncHealth(peers: readonly PeerState[], now: Millis, interval: Millis): SyncHealth {
  const behind = peers.filter(
    (state) =>
      state.outcome === 'refused' ||
      (state.onDemand === true
        ? state.outcome === 'unequal'
        : replicationLag(state, now) > LATE_INTERVALS * interval),
  );
  const first = behind[0];
  if (first === undefined) return { status: 'healthy', reason: '' };
  const since =
    first.equalAt === 0
      ? 'has never been in sync'
      : `was last in sync ${Math.round((now - first.equalAt) / 1000)} s ago`;
  const why = `${first.scope} at ${first.peer} ${since}${first.detail === '' ? '' : `: ${first.detail}`}`;
  const reason =
    behind.length === 1 ? why : `${behind.length} of ${peers.length} replicas are behind; ${why}`;
  return { status: behind.length === peers.length ? 'unhealthy' : 'degraded', reason };
}

export function syncMetrics(peers: readonly PeerState[], now: Millis): SyncMetrics {
  const sum = (select: (state: PeerState) => number | undefined): number =>
    peers.reduce((all, state) => all + (select(state) ?? 0), 0);
  return {
    syncs: sum(({ syncs }) => syncs),
    failures: sum(({ failures }) => failures),
    durationMs: sum(({ took }) => took),
    sentOperations: sum(({ sent }) => sent),
    receivedOperations: sum(({ received }) => received),
    sentBytes: sum(({ sentBytes }) => sentBytes),
    receivedBytes: sum(({ receivedBytes }) => receivedBytes),
    replicationLagMs: peers.reduce((most, state) => Math.max(most, replicationLag(state, now)), 0),
  };
}

function replicationLag({ equalAt, since }: PeerState, now: Millis): Millis {
  return now - Math.max(equalAt, since);
}
