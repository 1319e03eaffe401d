/**
 * Quorum decisions for a mesh operation, in which agents prepare and then commit at a target time T. An agent has one of three
 * states (hence "trinary"): ready, in conflict (it rejected the operation), or in transit (no reply yet). A quorum needs enough
 * ready agents and not too many in the other two states. Shares are always taken over all invited agents, including those that
 * are too slow or down, so that leaving out slow agents never helps.
 */
import { assert } from '../../../core/kernel/index.ts';

export interface Tally {
  readonly invited: number;
  readonly ready: number;
  readonly conflict: number;
  /** Agents that were instructed and have not replied yet. */
  readonly transit: number;
}

/** Limits as shares of the invited agents, from 0 to 1. */
export interface QuorumRule {
  readonly readyMin: number;
  readonly conflictMax: number;
  readonly transitMax: number;
}

export const QUORUM: QuorumRule = { readyMin: 0.95, conflictMax: 0.05, transitMax: 0.1 };

export interface Quorum {
  readonly decision: 'PROCEED' | 'WAIT' | 'RESOLVE_CONFLICTS' | 'RETRY';
  /** The ready share minus half of the conflict share, from 0 to 1. */
  readonly confidence: number;
  readonly reason: string;
}

export function trinaryQuorum(tally: Tally, rule: QuorumRule = QUORUM): Quorum {
  const { invited, ready, conflict, transit } = tally;
  assert(ready + conflict + transit <= invited, `${ready} + ${conflict} + ${transit} answers of ${invited} invited`);
  if (invited === 0) return { decision: 'RETRY', confidence: 0, reason: 'no agent was selected' };
  const confidence = Math.max(0, (ready - conflict / 2) / invited);
  const share = (count: number): string => `${count} of ${invited} (${((100 * count) / invited).toFixed(1)} %)`;
  const hasEnoughReady = ready >= rule.readyMin * invited;
  const hasFewConflicts = conflict <= rule.conflictMax * invited;
  const hasFewInTransit = transit <= rule.transitMax * invited;
  if (hasEnoughReady && hasFewConflicts && hasFewInTransit) {
    return { decision: 'PROCEED', confidence, reason: `${share(ready)} ready` };
  }
  if (!hasFewInTransit) return { decision: 'WAIT', confidence, reason: `${share(transit)} in transit: extend the window` };
  if (!hasFewConflicts) {
    return { decision: 'RESOLVE_CONFLICTS', confidence, reason: `${share(conflict)} in conflict: resolve them first` };
  }
  return {
    decision: 'RETRY',
    confidence,
    reason: `${share(ready)} ready, ${share(invited - ready - conflict)} late, silent or absent: choose a later target time`,
  };
}

export interface BeforeT {
  readonly now: number;
  readonly target: number;
  /** The time that a broadcast takes to reach every agent (p99.9). `boundMs` is the widest reported clock error bound. */
  readonly treeMs: number;
  readonly boundMs: number;
  /** How often T has been postponed so far. */
  readonly slides: number;
  readonly slidesMax: number;
  /** When the agents in transit are predicted to be ready. */
  readonly readyAt: number;
}

export type Verdict =
  | { readonly decision: 'GO'; readonly quorum: Quorum }
  | { readonly decision: 'SLIDE'; readonly to: number; readonly quorum: Quorum }
  | { readonly decision: 'ABORT'; readonly why: string; readonly quorum: Quorum };

/**
 * Decides shortly before T whether to go ahead (GO, which needs no message), postpone T (SLIDE) or ABORT.
 *
 * T is postponed only while the change can still reach every agent before T. Otherwise some would commit at the old T and some at
 * the new one. An ABORT may arrive too late for some agents, but their commits are then not counted.
 */
export function decideBeforeT(tally: Tally, at: BeforeT, rule: QuorumRule = QUORUM): Verdict {
  const quorum = trinaryQuorum(tally, rule);
  // Evaluate again without the limit on agents in transit, which applies only at T. Before T they simply count as not ready.
  const { decision } = trinaryQuorum({ ...tally, transit: 0 }, rule);
  if (decision === 'PROCEED') return { decision: 'GO', quorum };
  const canNotifyInTime = at.target - at.now >= at.treeMs + at.boundMs;
  const canStillReachQuorum =
    tally.ready + tally.transit >= rule.readyMin * tally.invited && tally.conflict <= rule.conflictMax * tally.invited;
  const why = !canStillReachQuorum
    ? quorum.reason
    : !canNotifyInTime
      ? `a new target time needs ${at.treeMs + at.boundMs} ms to reach every agent, but only ${at.target - at.now} ms remain`
      : at.slides >= at.slidesMax
        ? `the target time was already moved ${at.slides} times`
        : null;
  if (why !== null) return { decision: 'ABORT', why, quorum };
  return { decision: 'SLIDE', to: Math.max(at.readyAt, at.target + 1), quorum };
}
