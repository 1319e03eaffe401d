/**
 * Timing and outcome counts for two-phase mesh operations. In these, the user's module runs `prepare` for each agent, and then
 * `commit` at the target time T or `abort`. Each agent's outcome is counted once.
 */
import type { mesh } from '../../../core/contracts/index.ts';

/** How long after T the reports of `commit` and `abort` are waited for. */
export const REPORT_MS = 30_000;

/** The timing is `decided` if the caller gave T, and `decided-open` if T is chosen once the agents are prepared. */
export function isTwoPhase({ timing }: Pick<mesh.Begin, 'timing'>): boolean {
  return timing === 'decided' || timing === 'decided-open';
}

/** The time that a decision is given to reach every host before T. `treeMs` is one message's delay from the root to the hosts. */
export function decisionMs(treeMs: number): number {
  return 100 + 4 * treeMs;
}

export class OutcomeCounts {
  /** Agents that were sent a prepare, and whose outcome is not known yet. */
  readonly pending: Set<number> = new Set();
  readonly #counts = { committed: 0, aborted: 0, missed: 0, failed: 0, unknown: 0 };

  /** Records an agent's outcome. Returns false if the agent was not called, or its outcome was already known. */
  record(agent: number, outcome: keyof mesh.Outcomes): boolean {
    if (!this.pending.delete(agent)) return false;
    this.#counts[outcome] += 1;
    return true;
  }

  /** Returns the totals for `invited` agents. Agents that were never called count as missed. */
  totals(invited: number): mesh.Outcomes {
    const { committed, aborted, failed } = this.#counts;
    const unknown = this.#counts.unknown + this.pending.size;
    return { committed, aborted, missed: invited - committed - aborted - failed - unknown, failed, unknown };
  }
}

export function sumOfOutcomes(tallies: Iterable<mesh.Tally>): mesh.Outcomes {
  const sum = { committed: 0, aborted: 0, missed: 0, failed: 0, unknown: 0 };
  for (const { outcomes } of tallies) {
    for (const key of Object.keys(sum) as (keyof typeof sum)[]) sum[key] += outcomes?.[key] ?? 0;
  }
  return sum;
}
