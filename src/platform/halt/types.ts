/** Requests and results of halting and resuming. */
import type { HaltLevel } from '../../protocol/index.ts';

export interface DrillReport {
  readonly sound: boolean;
  /** In the order in which they were taken. */
  readonly steps: readonly { readonly step: string; readonly ms: number; readonly msMax: number | null; readonly ok: boolean }[];
  /** Where the signed orders and acknowledgements of the drill are kept. */
  readonly evidence: string;
}

/** A halt in force. */
export interface HaltRow {
  /** `halt/7`; what `resume` takes. */
  readonly id: string;
  /** `global`, `run/12`, `agent/a17`, `venue/x`. */
  readonly scope: string;
  readonly level: HaltLevel;
  readonly by: string;
  readonly reason: string;
  readonly at: number;
  /** Roles that have confirmed its end so far, while the first of them is fresh. */
  readonly confirmed: readonly string[];
  /** Its id on the machine that is followed: it ends there and not here. */
  readonly there?: string;
}

/** What somebody with programs or agents said to a halt. */
export interface HaltAnswer {
  /** `warden run/12`, `mesh` */
  readonly who: string;
  readonly acknowledged: boolean;
  readonly stopped: readonly string[];
  /** By name, what may still run. */
  readonly left: readonly string[];
  readonly detail: string;
}

export interface HaltRequest {
  readonly scope: string;
  readonly level: HaltLevel;
  readonly reason: string;
  /** File of the operator's key; null = this repository's own. */
  readonly key: string | null;
}

export interface HaltReport extends Omit<HaltRow, 'at' | 'confirmed'> {
  readonly durableMs: number;
  /** null = not everybody answered, or nobody was there to. */
  readonly acknowledgedMs: number | null;
  readonly answers: readonly HaltAnswer[];
  /** Process groups of those who were silent or dead, ended from here. */
  readonly fenced: number;
  /** People of different roles who have to confirm a resume, and the roles there are. */
  readonly resumeNeeds: number;
  readonly roles: readonly string[];
  /** Where nobody was there to answer: other working trees in which something runs, each with a halt record of its own. */
  readonly elsewhere?: readonly string[];
  /** Something runs, and nobody there is part of what was named: the scopes that there are. The halt holds all the same. */
  readonly unknown?: readonly string[];
}

export interface ResumeReport {
  readonly id: string;
  readonly scope: string;
  /** False: others have to confirm it first. */
  readonly over: boolean;
  /** Roles that have confirmed, of `needs`, until the first of them lapses. */
  readonly confirmed: readonly string[];
  readonly needs: number;
  readonly until: number | null;
  /** Percent that may go at first. */
  readonly share: number;
  /** What still holds this scope. */
  readonly still: readonly HaltRow[];
}

/** Who may halt, and who together may resume. */
export interface OperatorsReport {
  readonly operators: readonly { readonly role: string; readonly publicKey: string; readonly you: boolean }[];
  readonly resumeNeeds: number;
  /** The key that asks. */
  readonly publicKey: string;
  /** A change that waits for others; null = none was asked for, or it holds already. */
  readonly waiting: { readonly confirmed: readonly string[]; readonly until: number | null } | null;
}
