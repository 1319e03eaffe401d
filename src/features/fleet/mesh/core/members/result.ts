/**
 * Builds the result of a two-phase operation of a fleet's members from its stored records and the
 * reports of the sectors (one per node).
 */
import type { OutcomeCounts } from './messages.ts';
import type { ActResult, BeginRecord, DecisionRecord, MemberResult } from './types.ts';

export interface SectorReport {
  readonly report: readonly MemberResult[];
  /** Counts for the members that the sector summarized instead of listing them. */
  readonly summary: OutcomeCounts | undefined;
}

export function countReported({ report, summary }: SectorReport): number {
  return report.length + (summary?.invited ?? 0);
}

/**
 * Whether a member did anything other than commit within the window or abort for the decision's
 * reason. Such members are always listed individually.
 */
export function isException(
  { outcome, lateMs, reason }: MemberResult,
  windowMs: number,
  decisionReason: string,
): boolean {
  return outcome === 'committed'
    ? Math.abs(lateMs ?? Infinity) > windowMs
    : outcome !== 'aborted' || reason !== decisionReason;
}

/**
 * Combines the sectors' reports. Invited members that no report covers count as `unknown`, and
 * their nodes as unreachable.
 */
export function buildActResult(
  id: string,
  begin: BeginRecord,
  { decision, reason, at }: DecisionRecord,
  sectorReport: (node: string) => SectorReport,
): ActResult {
  const { action, windowMs, quarantined, away } = begin;
  const awayNames = new Set(away);
  const absent = begin.absent.map((name): MemberResult => ({
    name,
    node: null,
    outcome: 'missed',
    reason: awayNames.has(name) ? 'it is not connected' : 'no active member with this name matches',
  }));
  const members = [...begin.sectors.flatMap(({ node }) => sectorReport(node).report), ...absent];
  const invited = begin.sectors.reduce((sum, sector) => sum + sector.invited, absent.length);
  const counts = countOutcomes(members, windowMs);
  for (const { node } of begin.sectors) {
    for (const key of Object.keys(counts) as (keyof OutcomeCounts)[]) {
      counts[key] += sectorReport(node).summary?.[key] ?? 0;
    }
  }
  counts.unknown += invited - counts.invited;
  const silent = begin.sectors
    .filter((sector) => countReported(sectorReport(sector.node)) < sector.invited)
    .map(({ node }) => node);
  const unreachable = [...begin.unreachable, ...silent];
  // A halt after the decision may have stopped every member, and then no other is to get the value
  // either.
  const kept = decision === 'commit' && counts.committed + counts.unknown > 0;
  const optional = { ...(away && { away }), ...(begin.keep === true && { kept }) };
  return {
    id,
    action,
    decision,
    reason,
    at,
    windowMs,
    counts: { ...counts, invited, quarantined },
    unreachable,
    ...optional,
    members,
  };
}

export function countOutcomes(
  members: readonly MemberResult[],
  windowMs: number,
): Record<keyof OutcomeCounts, number> {
  const invited = members.length;
  const counts = {
    invited,
    prepared: 0,
    committed: 0,
    inWindow: 0,
    uncertain: 0,
    aborted: 0,
    missed: 0,
    failed: 0,
    unknown: 0,
  };
  for (const { outcome, prepareMs, lateMs, clockBoundMs = 0 } of members) {
    counts[outcome] += 1;
    if (prepareMs !== undefined) counts.prepared += 1;
    if (outcome !== 'committed' || lateMs === undefined || Math.abs(lateMs) > windowMs) continue;
    counts.inWindow += 1;
    if (Math.abs(lateMs) + clockBoundMs > windowMs) counts.uncertain += 1;
  }
  return counts;
}
