/**
 * The types of conflict, with their priorities and deadlines. A conflict is a mismatch between what
 * a member received and what it already knows.
 */
import type { Millis } from '../../../../core/kernel/index.ts';

export type ConflictType =
  | 'CONTEXT_DIVERGENCE'
  | 'DATA_CONTRADICTION'
  | 'TEMPORAL_PARADOX'
  | 'CAPABILITY_MISMATCH'
  | 'HASH_MISMATCH';

/** The resolution strategy for each type of conflict, as it is named in the log. */
export const STRATEGY: Readonly<Record<ConflictType, string>> = {
  CONTEXT_DIVERGENCE: 'branch-and-reconcile',
  DATA_CONTRADICTION: 'provenance-trace',
  TEMPORAL_PARADOX: 'clock-reconciliation',
  CAPABILITY_MISMATCH: 're-route',
  HASH_MISMATCH: 'integrity-reload',
};

/**
 * A conflict's `extent` is the number of steps by which a context diverged, or the number of agents
 * that a contradiction affects. Above these limits, the conflict gets a higher priority.
 */
const DIVERGENCE_STEPS_LIMIT = 10;
const CONTRADICTED_AGENTS_LIMIT = 100;
/**
 * The time allowed for a resolution, by priority from 0 to 4: no deadline, 1 h, 10 min, 1 min,
 * immediately.
 */
export const RESOLVE_WITHIN_MS: readonly Millis[] = [0, 3_600_000, 600_000, 60_000, 1];

/** Returns a priority from 0 (background) to 4 (critical). */
export function conflictPriority(type: ConflictType, extent: number): number {
  switch (type) {
    case 'CONTEXT_DIVERGENCE':
      return extent > DIVERGENCE_STEPS_LIMIT ? 3 : 2;
    case 'DATA_CONTRADICTION':
      return extent > CONTRADICTED_AGENTS_LIMIT ? 3 : 2;
    case 'CAPABILITY_MISMATCH':
      return 1;
    case 'TEMPORAL_PARADOX':
    case 'HASH_MISMATCH':
      return 4;
  }
}
