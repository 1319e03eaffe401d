/** Requests and results of halting and resuming. */
import type { HaltLevel } from '../../core/protocol/index.ts';

export interface DrillReport {
  readonly sound: boolean;
  /** In the order in which they were taken. */
  readonly steps: readonly { readonly step: string; readonly ms: number; readonly msMax: number | null; readonly ok: boolean }[];
  /** Where the signed orders and acknowledgements of the drill are kept. */
  readonly evidence: string;
}

/** An active halt. */
export interface HaltRow {
  /** The id to pass to `skein resume`, such as `halt/7`. */
  readonly id: string;
  /** What is halted: `global`, `run/12`, `agent/a17` or `venue/x`. */
  readonly scope: string;
  readonly level: HaltLevel;
  /** The operator or rule that ordered it. */
  readonly by: string;
  readonly reason: string;
  /** When it was ordered, in milliseconds since the epoch. */
  readonly at: number;
  /** Roles that have confirmed the resume, until the first confirmation expires. */
  readonly confirmed: readonly string[];
  /** Its id on the followed machine, where it must be lifted. */
  readonly there?: string;
}

/** The answer of one host or process supervisor to a halt. */
export interface HaltAnswer {
  /** `warden run/12`, `mesh` */
  readonly who: string;
  /** For a fleet, flow, shard or other host that is not a run: its name in `skein verify --all`. */
  readonly host?: string;
  readonly acknowledged: boolean;
  readonly stopped: readonly string[];
  /** Names of what may still be running. */
  readonly left: readonly string[];
  readonly detail: string;
}

/** An order to halt. */
export interface HaltRequest {
  /** What to halt: `global`, `run/12`, `agent/a17` or `venue/x`. */
  readonly scope: string;
  /** `FROZEN` and `REDUCING` let work in progress finish, `HALTED` kills it, and `KILLED` can never be lifted. */
  readonly level: HaltLevel;
  /** Recorded with the order. May be empty. */
  readonly reason: string;
  /** Path of the operator's key file, or `null` for the repository's own key. */
  readonly key: string | null;
}

/** The result of a halt order. */
export interface HaltReport extends Omit<HaltRow, 'at' | 'confirmed'> {
  /** Milliseconds until the order was on disk. */
  readonly durableMs: number;
  /** Milliseconds until all hosts had acknowledged; `null` if one did not, or if none was running. */
  readonly acknowledgedMs: number | null;
  /** What each host stopped, and what it could not stop. */
  readonly answers: readonly HaltAnswer[];
  /** Number of process groups that were killed because their host was silent or dead. */
  readonly fenced: number;
  /** Number of operators with different roles who must confirm a resume. */
  readonly resumeNeeds: number;
  /** The roles that can confirm a resume. */
  readonly roles: readonly string[];
  /** If nothing was running here: other working trees in which something is. This halt does not cover them. */
  readonly elsewhere?: readonly string[];
  /**
   * What the halt did not stop because it does not share this state directory: NATS peers of the halted hosts, as `host/<realm>/<id>`,
   * and the path of the surrounding repository's state directory if something runs there.
   */
  readonly unreached?: readonly string[];
  /** If the scope matched nothing: the scopes that are running. The halt is active regardless. */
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
