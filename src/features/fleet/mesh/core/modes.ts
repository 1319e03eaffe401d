/**
 * Graceful degradation of a mesh. The share of active agents selects one of five modes, and each
 * mode defines which operations are rejected or need a person's approval.
 */
export const MODES = [
  'FULL',
  'DEGRADED_LIGHT',
  'DEGRADED_MODERATE',
  'DEGRADED_SEVERE',
  'EMERGENCY',
] as const;
export type Mode = (typeof MODES)[number];

interface Restrictions {
  /**
   * Operations below this priority are rejected. Priorities are 0 (background), 1 (normal), 2
   * (urgent) and 3 (critical).
   */
  readonly priorityMin: number;
  /** The most agents in one operation. */
  readonly scatterMax: number;
  /** Which operations need a person's approval. */
  readonly approval: 'none' | 'mesh-wide' | 'always';
}

const RESTRICTIONS: Readonly<Record<Mode, Restrictions>> = {
  FULL: { priorityMin: 0, scatterMax: Infinity, approval: 'none' },
  DEGRADED_LIGHT: { priorityMin: 1, scatterMax: Infinity, approval: 'none' },
  DEGRADED_MODERATE: { priorityMin: 2, scatterMax: 1_000, approval: 'none' },
  DEGRADED_SEVERE: { priorityMin: 3, scatterMax: Infinity, approval: 'mesh-wide' },
  EMERGENCY: { priorityMin: 3, scatterMax: Infinity, approval: 'always' },
};

/** Returns the mode for the share of agents that are active, from 0 to 1. */
export function modeForActiveShare(activeShare: number): Mode {
  if (activeShare >= 0.95) return 'FULL';
  if (activeShare >= 0.8) return 'DEGRADED_LIGHT';
  if (activeShare >= 0.6) return 'DEGRADED_MODERATE';
  return activeShare >= 0.3 ? 'DEGRADED_SEVERE' : 'EMERGENCY';
}

export interface AdmissionRequest {
  readonly priority: number;
  readonly agents: number;
  readonly isMeshWide: boolean;
  readonly approvedBy: string | null;
}

export type AdmissionDecision =
  | { readonly ok: true }
  | { readonly ok: false; readonly why: string };

/**
 * Decides whether an operation may start in this mode. None is queued, because it has a target
 * time.
 */
export function allowedIn(
  mode: Mode,
  { priority, agents, isMeshWide, approvedBy }: AdmissionRequest,
): AdmissionDecision {
  const rule = RESTRICTIONS[mode];
  const deny = (why: string): AdmissionDecision => ({
    ok: false,
    why: `the mesh is in mode ${mode}: ${why}`,
  });
  if (
    approvedBy === null &&
    (rule.approval === 'always' || (rule.approval === 'mesh-wide' && isMeshWide))
  ) {
    return deny('the operation needs approval (approvedBy, or --yes)');
  }
  // In a mode that asks for approvals, an approval also overrides the remaining limits.
  if (approvedBy !== null && rule.approval !== 'none') return { ok: true };
  if (priority < rule.priorityMin) {
    return deny(`priority ${priority} is too low; use at least ${rule.priorityMin}`);
  }
  if (agents > rule.scatterMax) {
    return deny(`the operation addresses ${agents} agents, but the limit is ${rule.scatterMax}`);
  }
  return { ok: true };
}
