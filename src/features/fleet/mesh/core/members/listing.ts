/**
 * Describes the members of a sector at one instant: one by one, in groups of similar members, or as
 * one summary for each cluster. The node does this on behalf of the clusters' leads, because it has
 * measured every member itself.
 */
import { classifyImpedance } from '../classes.ts';
import { electLead, groupByCluster } from './clusters.ts';
import { isQuarantined, type Member } from './roster.ts';
import type { RootLink, Sector } from './sector-run.ts';
import type { ClusterSummary, MemberInfo } from './types.ts';

/** The fields of a member that follow from its delay and its prepare time. */
export function impedance(
  delayMs: number,
  prepareMs: number | null,
): Pick<MemberInfo, 'impedanceMs' | 'class'> {
  const impedanceMs = delayMs + (prepareMs ?? 0);
  return { impedanceMs, class: classifyImpedance(impedanceMs) };
}

export class Listing {
  readonly #sector: Sector;
  readonly #rootLink: RootLink['link'] | undefined;
  readonly #now: number;

  constructor(sector: Sector, rootLink: RootLink['link'] | undefined, now: number) {
    this.#sector = sector;
    this.#rootLink = rootLink;
    this.#now = now;
  }

  members(members: readonly Member[]): MemberInfo[] {
    return members.map((member) => this.#describe(member));
  }

  /**
   * Lists a member as a peer of the one before it if nothing but its name and prepare time differ.
   */
  groups(members: readonly Member[]): MemberInfo[] {
    const groups: {
      readonly first: Member;
      readonly info: MemberInfo;
      readonly peers: [string, number | null][];
    }[] = [];
    for (const member of members) {
      const last = groups.at(-1);
      if (last?.info.role === 'member' && isSimilar(last.first, member) && !isLead(member)) {
        last.peers.push([member.name, this.#prepareMs(member)]);
      } else {
        groups.push({ first: member, info: this.#describe(member), peers: [] });
      }
    }
    return groups.map(({ info, peers }) => (peers.length === 0 ? info : { ...info, peers }));
  }

  summaries(): ClusterSummary[] {
    const { roster } = this.#sector;
    return Array.from(groupByCluster(roster.select({})), ([cluster, members]) => {
      const sorted = members
        .map((member) => ({
          name: member.name,
          ms: this.#delayMs(member) + (this.#prepareMs(member) ?? 0),
        }))
        .toSorted((a, b) => a.ms - b.ms);
      const quantile = (share: number): number =>
        round(sorted[Math.ceil(share * sorted.length) - 1]!.ms);
      const breaker = roster.clusters.breaker(cluster, this.#now);
      return {
        name: cluster.name,
        members: members.length,
        active: breaker === 'open' ? 0 : members.filter((member) => !isQuarantined(member)).length,
        medianImpedanceMs: quantile(0.5),
        p95ImpedanceMs: quantile(0.95),
        slowest: sorted.at(-1)!.name,
        lead: electLead(cluster.members)?.name ?? null,
        breaker,
      };
    });
  }

  #describe(member: Member): MemberInfo {
    const { node, hosts, remotePaths, roster } = this.#sector;
    const path = remotePaths.get(member.host);
    const host = path ?? hosts.links.get(member.host)!.clock(this.#now);
    const root = this.#rootLink?.clock(this.#now);
    const delayMs = this.#delayMs(member);
    const prepareMs = this.#prepareMs(member);
    return {
      name: member.name,
      node,
      actions: [...member.actions],
      labels: { ...member.labels },
      state: isQuarantined(member) ? 'quarantined' : 'active',
      ...member.quarantine,
      cluster: member.cluster.name,
      role: isLead(member) ? 'lead' : 'member',
      breaker: roster.clusters.breaker(member.cluster, this.#now),
      delayMs,
      prepareMs,
      ...impedance(delayMs, prepareMs),
      clockOffsetMs: host.offsetMs - (root?.offsetMs ?? 0),
      clockBoundMs: host.boundMs + (root?.boundMs ?? 0),
      ...(member.probationUntil > 0 && { probationUntil: member.probationUntil }),
      ...(path !== undefined && { roundTripMs: 2 * path.delayMs }),
    };
  }

  #delayMs({ host }: Member): number {
    const { hosts, remotePaths } = this.#sector;
    return (
      (remotePaths.get(host) ?? hosts.links.get(host)!).delayMs + (this.#rootLink?.delayMs ?? 0)
    );
  }

  #prepareMs({ host, measuredMs }: Member): number | null {
    const measured = measuredMs.filter((ms) => !Number.isNaN(ms));
    // A remote member's prepare time is measured on the node, so it includes a round trip.
    const roundTripMs = 2 * (this.#sector.remotePaths.get(host)?.delayMs ?? 0);
    return measured.length === 0 ? null : round(Math.max(0, Math.max(...measured) - roundTripMs));
  }
}

/** The active leads, and the first two other active members. That is all that a cascade needs to plan a wave:
 * one of the two may have to stand in for a lead, and the second shows that there are more. */
export function outline(members: readonly Member[]): Member[] {
  const others = members.filter((member) => !isQuarantined(member) && !isLead(member)).slice(0, 2);
  return members.filter((member) => others.includes(member) || isLead(member));
}

function isLead(member: Member): boolean {
  return electLead(member.cluster.members) === member;
}

function isSimilar(a: Member, b: Member): boolean {
  const isEqual = (x: object, y: object): boolean =>
    x === y || JSON.stringify(x) === JSON.stringify(y);
  const isTogether = a.host === b.host && a.cluster === b.cluster && a.quarantine === b.quarantine;
  return (
    isTogether &&
    a.probationUntil === b.probationUntil &&
    isEqual(a.actions, b.actions) &&
    isEqual(a.labels, b.labels)
  );
}

/** Rounds to microseconds, which keeps messages short. */
function round(ms: number): number {
  return Math.round(ms * 1000) / 1000;
}
