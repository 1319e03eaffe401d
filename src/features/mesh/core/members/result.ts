/** Builds an operation's result from its stored records and the sectors' reports. */
import type { ActResult, BeginRecord, DecisionRecord, MemberResult } from './types.ts';

export function resultOf(
  id: string,
  begin: BeginRecord,
  { decision, reason, at }: DecisionRecord,
  reportOf: (node: string) => readonly MemberResult[],
): ActResult {
  const { action, windowMs, quarantined } = begin;
  const absent = begin.absent.map((name): MemberResult => ({
    name,
    node: null,
    outcome: 'missed',
    reason: 'no active member with this name matches',
  }));
  const members = [...begin.sectors.flatMap(({ node }) => reportOf(node)), ...absent];
  const invited = begin.sectors.reduce((sum, sector) => sum + sector.invited, absent.length);
  const unknown = invited - members.length;
  const counts = { invited, prepared: 0, committed: 0, inWindow: 0, uncertain: 0, aborted: 0, missed: 0, failed: 0, unknown };
  for (const { outcome, prepareMs, lateMs, clockBoundMs = 0 } of members) {
    counts[outcome] += 1;
    if (prepareMs !== undefined) counts.prepared += 1;
    if (outcome !== 'committed' || lateMs === undefined || Math.abs(lateMs) > windowMs) continue;
    counts.inWindow += 1;
    if (Math.abs(lateMs) + clockBoundMs > windowMs) counts.uncertain += 1;
  }
  const silent = begin.sectors.filter((sector) => reportOf(sector.node).length < sector.invited).map(({ node }) => node);
  const unreachable = [...begin.unreachable, ...silent];
  return { id, action, decision, reason, at, windowMs, counts: { ...counts, quarantined }, unreachable, members };
}
