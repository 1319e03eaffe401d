/**
 * Graceful degradation of a mesh. The share of active agents selects one of five modes, and each mode defines which operations
 * are rejected, queued or need a person's approval.
 */
export const MODES = ['FULL', 'DEGRADED_LIGHT', 'DEGRADED_MODERATE', 'DEGRADED_SEVERE', 'EMERGENCY'] as const;
export type Mode = (typeof MODES)[number];

export interface Restrictions {
  /** The restrictions as text for an operator. */
  readonly says: readonly string[];
  /** Operations below this priority are rejected. Priorities are 0 (background), 1 (normal), 2 (urgent) and 3 (critical). */
  readonly priorityMin: number;
  /** Operations that reach `priorityMin` but are below this priority are queued. */
  readonly queuesBelow: number;
  /** The most agents in one operation. */
  readonly scatterMax: number;
  /** The factor by which timeouts are multiplied. */
  readonly patience: number;
  readonly healthySectorsOnly: boolean;
  /** Which operations need a person's approval. */
  readonly approval: 'none' | 'mesh-wide' | 'always';
}

const UNRESTRICTED = {
  priorityMin: 0,
  queuesBelow: 0,
  scatterMax: Infinity,
  patience: 1,
  healthySectorsOnly: false,
  approval: 'none',
} as const;

export const RESTRICTIONS: Readonly<Record<Mode, Restrictions>> = {
  FULL: { ...UNRESTRICTED, says: [] },
  DEGRADED_LIGHT: { ...UNRESTRICTED, says: ['no background operations', 'timeouts are doubled'], priorityMin: 1, patience: 2 },
  DEGRADED_MODERATE: {
    ...UNRESTRICTED,
    says: ['healthy sectors only', 'at most 1,000 agents in one operation', 'non-urgent operations are queued'],
    priorityMin: 1,
    queuesBelow: 2,
    scatterMax: 1_000,
    patience: 2,
    healthySectorsOnly: true,
  },
  DEGRADED_SEVERE: {
    says: [
      'critical operations only',
      'mesh-wide operations need approval (--yes)',
      'agent state is saved, so the mesh can be stopped safely',
    ],
    priorityMin: 3,
    queuesBelow: 0,
    scatterMax: Infinity,
    patience: 3,
    healthySectorsOnly: true,
    approval: 'mesh-wide',
  },
  EMERGENCY: {
    says: [
      'every operation needs approval (--yes); only recovery runs automatically',
      'agent state is saved, so the mesh can be stopped safely',
      'everyone on call is alerted; find the cause first',
    ],
    priorityMin: 3,
    queuesBelow: 0,
    scatterMax: Infinity,
    patience: 3,
    healthySectorsOnly: true,
    approval: 'always',
  },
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

export type AdmissionDecision = { readonly ok: true } | { readonly ok: false; readonly waits: boolean; readonly why: string };

/**
 * Decides whether an operation may start in this mode. If a denial has `waits` set, the operation is queued until the mesh
 * recovers.
 */
export function allowedIn(mode: Mode, { priority, agents, isMeshWide, approvedBy }: AdmissionRequest): AdmissionDecision {
  const rule = RESTRICTIONS[mode];
  const deny = (why: string, waits = false): AdmissionDecision => ({
    ok: false,
    waits,
    why: `the mesh is in mode ${mode}: ${why}`,
  });
  if (approvedBy === null && (rule.approval === 'always' || (rule.approval === 'mesh-wide' && isMeshWide))) {
    return deny('the operation needs approval (--yes)');
  }
  // In a mode that asks for approvals, an approval also overrides the remaining limits.
  if (approvedBy !== null && rule.approval !== 'none') return { ok: true };
  if (priority < rule.priorityMin) return deny(`priority ${priority} is too low; use at least ${rule.priorityMin}`);
  if (priority < rule.queuesBelow) return deny('non-urgent operations are queued until the mesh recovers', true);
  if (agents > rule.scatterMax) return deny(`the operation addresses ${agents} agents, but the limit is ${rule.scatterMax}`);
  return { ok: true };
}
