/** What each halt level means. Features ask this module instead of comparing levels. */

export type HaltLevel = 'FROZEN' | 'REDUCING' | 'HALTED' | 'KILLED';

/**
 * An activity's role: it begins a piece of work (`new`), continues one (`continuing`), or only
 * winds work down (`reducing`).
 */
export type WorkPhase = 'new' | 'continuing' | 'reducing';

export interface HaltMode {
  /**
   * Ranks the levels. If several halts cover a scope, the one with the highest severity applies.
   */
  readonly severity: number;
  /** The activities that may still start. */
  readonly allows: readonly WorkPhase[];
  /** Whether running handlers and programs are aborted. */
  readonly abortsWork: boolean;
  /**
   * How the halt ends. After a `thaw`, all work continues at once, and the operator who ordered the
   * halt needs no second operator's confirmation. After a `resume`, work restarts in stages. Null
   * means that the halt is permanent.
   */
  readonly liftedBy: 'thaw' | 'resume' | null;
  /** The status that is displayed for a fleet or flow under this halt. */
  readonly shownAs: 'frozen' | 'reducing' | 'halted';
}

export const HALT_MODES: Readonly<Record<HaltLevel, HaltMode>> = {
  FROZEN: {
    severity: 1,
    allows: ['continuing', 'reducing'],
    abortsWork: false,
    liftedBy: 'thaw',
    shownAs: 'frozen',
  },
  REDUCING: {
    severity: 2,
    allows: ['reducing'],
    abortsWork: false,
    liftedBy: 'resume',
    shownAs: 'reducing',
  },
  HALTED: { severity: 3, allows: [], abortsWork: true, liftedBy: 'resume', shownAs: 'halted' },
  KILLED: { severity: 4, allows: [], abortsWork: true, liftedBy: null, shownAs: 'halted' },
};

export function abortsWork({ level }: { readonly level: HaltLevel }): boolean {
  return HALT_MODES[level].abortsWork;
}

/**
 * The status to display for a fleet or flow, or null if it is running. `whole` is the most severe
 * halt that covers all of it, and `parts` are the halts that cover only a part, such as one agent.
 */
export function haltedState(
  whole: { readonly level: HaltLevel } | undefined,
  parts: readonly { readonly level: HaltLevel }[],
): HaltMode['shownAs'] | 'partly halted' | null {
  if (parts.some(abortsWork) && (whole === undefined || !abortsWork(whole))) return 'partly halted';
  return whole === undefined ? null : HALT_MODES[whole.level].shownAs;
}
