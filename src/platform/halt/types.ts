/** Requests and results of halting and resuming. */
import type { HaltLevel } from '../../core/protocol/index.ts';

/**
 * The result of `skein drill`, a rehearsed halt. `sound` is true if every step succeeded in time.
 */
export interface DrillReport {
  readonly sound: boolean;
  /** The steps of the drill in order, each with its duration and its deadline. */
  readonly steps: readonly {
    readonly step: string;
    readonly ms: number;
    readonly msMax: number | null;
    readonly ok: boolean;
  }[];
  /** The directory that keeps the signed orders and acknowledgements of the drill. */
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
  /**
   * If this machine follows the halts of another (`skein lease`) and the halt came from there: its
   * id on that machine, where it must be lifted.
   */
  readonly there?: string;
}

/** The answer of one host or process supervisor to a halt. */
export interface HaltAnswer {
  /**
   * The process that answered, such as `warden run/12` (the process supervisor of run 12) or
   * `mesh`.
   */
  readonly who: string;
  /** For a fleet, flow, shard or other host that is not a run: its name in `skein verify --all`. */
  readonly host?: string;
  /** Set if the process belongs to another working tree of the repository. */
  readonly workingTree?: string;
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
  /**
   * `FROZEN` and `REDUCING` let work in progress finish, `HALTED` kills it, and `KILLED` can never
   * be lifted.
   */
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
  /**
   * Milliseconds until all hosts had acknowledged; `null` if one did not, or if none was running.
   */
  readonly acknowledgedMs: number | null;
  /** What each host stopped, and what it could not stop. */
  readonly answers: readonly HaltAnswer[];
  /**
   * Number of process groups that the halt command killed itself, because their host did not answer
   * or was dead.
   */
  readonly fenced: number;
  /** Number of operators with different roles who must confirm a resume. */
  readonly resumeNeeds: number;
  /** The roles that can confirm a resume. */
  readonly roles: readonly string[];
  /** The repository's other working trees in which the halt was recorded too. */
  readonly workingTrees?: readonly string[];
  /**
   * What the halt could not stop because it uses another state directory. An entry is either
   * `host/<realm>/<id>` for a NATS peer of a halted host, or the path of a state directory of the
   * repository in which something may still run.
   */
  readonly unreached?: readonly string[];
  /** If the scope matched nothing: the scopes that are running. The halt is active regardless. */
  readonly unknown?: readonly string[];
}

/** The result of one operator's confirmation of a resume. */
export interface ResumeReport {
  readonly id: string;
  readonly scope: string;
  /** Whether the halt is lifted. False if other operators still have to confirm. */
  readonly over: boolean;
  /**
   * The roles that have confirmed. `needs` roles must do so before `until`, when the first
   * confirmation expires.
   */
  readonly confirmed: readonly string[];
  readonly needs: number;
  readonly until: number | null;
  /**
   * A resume proceeds in stages. This is the percentage of agents that may run in the first stage.
   */
  readonly share: number;
  /** Other halts that still cover this scope. */
  readonly still: readonly HaltRow[];
}

/** The operators who may halt, and how many of them must confirm a resume. */
export interface OperatorsReport {
  readonly operators: readonly {
    readonly role: string;
    readonly publicKey: string;
    readonly you: boolean;
  }[];
  readonly resumeNeeds: number;
  /** The caller's public key. */
  readonly publicKey: string;
  /**
   * A change of operators that awaits further confirmations. Null if none was requested or it has
   * taken effect.
   */
  readonly waiting: { readonly confirmed: readonly string[]; readonly until: number | null } | null;
}
