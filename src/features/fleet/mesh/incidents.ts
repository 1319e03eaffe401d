/**
 * What a fleet's mesh remembers of its failures and arrival times. It keeps members' names, and
 * none of their texts.
 */
import type { ActResult } from './core/index.ts';

export interface Incident {
  readonly at: number;
  readonly kind:
    | 'conflict'
    | 'failed'
    | 'missed'
    | 'unknown'
    | 'unreachable'
    | 'no-quorum'
    | 'outage'
    | 'recovered'
    | 'contradicted'
    | 'escalated'
    | 'resolved';
  /** The member, cluster, sector or contract that it concerns. For several members, the first. */
  readonly name: string;
  /** How many members it concerns. */
  readonly members: number;
  /** The type of a conflict. */
  readonly conflict?: string;
  /** The strategy, person or operator that resolved it. */
  readonly by?: string;
}

/** The part of a mesh's history that has them. */
interface History {
  readonly hours: readonly {
    readonly counts: { readonly omittedIncidents?: number };
    readonly incidents?: readonly Incident[];
    readonly arrivals?: Readonly<Record<number, number>>;
  }[];
}

export const ARRIVAL_STEP_MS = 5;
export const ARRIVAL_MS_MAX = 200;

/** A conflict is an incident of its own. The members with any other outcome share one. */
export function actionIncidents(
  type: string,
  { counts, members, unreachable }: ActResult,
  hasReached: boolean,
  at: number,
): Incident[] {
  const incidents: Incident[] = hasReached
    ? []
    : [{ at, kind: 'no-quorum', name: type, members: counts.invited - counts.committed }];
  for (const node of unreachable) {
    incidents.push({ at, kind: 'unreachable', name: `sector/${node}`, members: 0 });
  }

  for (const kind of ['failed', 'missed', 'unknown'] as const) {
    const affected = members.filter(
      ({ outcome, conflict }) => outcome === kind && conflict === undefined,
    );
    if (affected.length > 0) {
      incidents.push({ at, kind, name: affected[0]!.name, members: affected.length });
    }
  }
  for (const { name, conflict } of members) {
    if (conflict !== undefined) {
      incidents.push({ at, kind: 'conflict', name, members: 1, conflict });
    }
  }
  return incidents;
}

/**
 * The start of the histogram's bin for a commit that was `lateMs` after the target time. The outer
 * bins have all the rest.
 */
export function arrivalBin(lateMs: number): number {
  return (
    ARRIVAL_STEP_MS *
    Math.floor(Math.min(ARRIVAL_MS_MAX, Math.max(-ARRIVAL_MS_MAX, lateMs)) / ARRIVAL_STEP_MS)
  );
}

/** The incidents of all nodes, newest first, and the number of those that were only counted. */
export function listIncidents({ hours }: History): {
  readonly incidents: readonly Incident[];
  readonly omitted: number;
} {
  const incidents = hours.flatMap((hour) => hour.incidents ?? []).toSorted((a, b) => b.at - a.at);
  return {
    incidents,
    omitted: hours.reduce((sum, { counts }) => sum + (counts.omittedIncidents ?? 0), 0),
  };
}

/** The number of commits in each bin that has any, earliest first. */
export function listArrivals({
  hours,
}: History): { readonly lateMs: number; readonly commits: number }[] {
  const bins = new Map<number, number>();
  for (const [bin, count] of hours.flatMap(({ arrivals = {} }) => Object.entries(arrivals))) {
    bins.set(Number(bin), (bins.get(Number(bin)) ?? 0) + count);
  }
  return [...bins].toSorted(([a], [b]) => a - b).map(([lateMs, commits]) => ({ lateMs, commits }));
}

export function formatIncident({ kind, name, members, conflict, by }: Incident): string {
  const who = members > 1 ? `${name} and ${members - 1} more` : name;
  const texts: Readonly<Record<Incident['kind'], string>> = {
    conflict: `${name} reported a conflict (${conflict}), and was quarantined`,
    contradicted: `${name} kept contradicting its peers, and was quarantined`,
    escalated: `the conflict of ${who} (${conflict}) was escalated`,
    resolved: `the conflict of ${who} (${conflict}) was resolved by ${by}`,
    failed: `${who} failed in an action`,
    missed: `${who} missed an action`,
    unknown: `${who} did not report the outcome of an action`,
    unreachable: `${name} was unreachable during an action`,
    'no-quorum': `the action ${name} missed its quorum or exceeded a limit of it; ${members} did not commit`,
    outage: `${name} became degraded: too few members were active, or a breaker tripped`,
    recovered: `${name} has recovered`,
  };
  return texts[kind];
}
