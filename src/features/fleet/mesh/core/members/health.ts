/**
 * Computes the health of a fleet's mesh from the member counts of its sectors (one per node), and
 * decides whether an operation may start while the mesh is degraded. The share of active members
 * selects a `mode`, whose restrictions are in `modes.ts`. The mesh's circuit breaker is open while
 * too many of the sectors' breakers are open.
 */
import { isMeshOpen } from '../breakers.ts';
import { allowedIn, modeForActiveShare } from '../modes.ts';
import type { ActRequest, MeshHealth, SectorCounts, SectorHealthReport } from './types.ts';

/** How long members that vanished without leaving count against the mesh's health. */
export const LOST_MS = 600_000;
const CRITICAL_PRIORITY = 3;

export function meshHealth(
  sectors: readonly SectorCounts[],
): Omit<MeshHealth, 'sectors' | 'conflicts'> {
  const members = sectors.reduce((sum, sector) => sum + sector.members, 0);
  const active = sectors.reduce((sum, sector) => sum + sector.active, 0);
  const isOpen = isMeshOpen(
    sectors.filter(({ breaker }) => breaker === 'open').length,
    sectors.length,
  );
  return {
    mode: modeForActiveShare(members === 0 ? 1 : active / members),
    members,
    active,
    breaker: isOpen ? 'open' : 'closed',
  };
}

/**
 * Returns why the operation may not start, or null if it may. An operation without a priority is
 * always admitted.
 */
export function admissionRefusal(
  request: Pick<ActRequest, 'priority' | 'approvedBy' | 'members' | 'labels'>,
  invited: number,
  sectors: readonly SectorCounts[],
): string | null {
  const { priority, approvedBy = null, members, labels = {} } = request;
  if (priority === undefined) return null;
  const { mode, breaker } = meshHealth(sectors);
  if (breaker === 'open' && priority < CRITICAL_PRIORITY) {
    return `the mesh's breaker is open: use priority ${CRITICAL_PRIORITY}, or heal its sectors`;
  }
  const isMeshWide = members === undefined && Object.keys(labels).length === 0;
  const allowed = allowedIn(mode, { priority, agents: invited, isMeshWide, approvedBy });
  return allowed.ok ? null : allowed.why;
}

/**
 * The root's record of the last known size of each sector. Coordinators keep a copy, so that a new
 * root also knows about sectors that were lost along with the old root.
 */
export class Census {
  readonly #sizes = new Map<string, { readonly members: number; forgetAt: number }>();
  #hasChanged = false;

  /**
   * Records a node's member count. `known` is the node's copy of all sector sizes, which it got
   * from an earlier root. It fills in the sectors that this root has not heard of.
   */
  record(
    node: string,
    members: number,
    known: readonly (readonly [string, number])[],
    now: number,
  ): void {
    for (const [other, size] of known) {
      if (!this.#sizes.has(other)) {
        this.#sizes.set(other, { members: size, forgetAt: now + LOST_MS });
      }
    }
    this.#sizes.set(node, { members, forgetAt: Infinity });
    this.#hasChanged = true;
  }

  disconnect(node: string, now: number): void {
    const size = this.#sizes.get(node);
    if (size !== undefined) size.forgetAt = now + LOST_MS;
  }

  /**
   * Forgets the disconnected sectors that are named in `targets`, so that they no longer count as
   * lost. Without `targets`, forgets all of them.
   */
  heal(targets: readonly string[] | undefined): void {
    for (const [node, size] of this.#sizes) {
      if (size.forgetAt < Infinity && (targets?.includes(`sector/${node}`) ?? true)) {
        size.forgetAt = -Infinity;
      }
    }
  }

  /** Returns the sizes if they have changed since the last call, otherwise null. */
  poll(now: number): [string, number][] | null {
    for (const [node, { forgetAt }] of this.#sizes) {
      if (now >= forgetAt) this.#hasChanged = this.#sizes.delete(node);
    }
    if (!this.#hasChanged) return null;
    this.#hasChanged = false;
    return Array.from(this.#sizes, ([node, { members }]) => [node, members]);
  }

  /** Returns a health report for each non-empty sector that has not answered. */
  unreachable(hasAnswered: (node: string) => boolean): SectorHealthReport[] {
    const none = {
      reachable: false,
      active: 0,
      quarantined: 0,
      clusters: 0,
      breaker: 'closed',
      trippedClusters: [],
    } as const;
    return [...this.#sizes]
      .filter(([node, { members }]) => members > 0 && !hasAnswered(node))
      .map(([node, { members }]) => ({ name: `sector/${node}`, members, lost: members, ...none }));
  }
}
