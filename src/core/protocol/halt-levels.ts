/** What each halt level means. Features ask this module instead of comparing levels. */

export type HaltLevel = 'FROZEN' | 'REDUCING' | 'HALTED' | 'KILLED';

/** An activity's role: it begins a piece of work, continues one, or only winds work down. */
export type WorkPhase = 'new' | 'continuing' | 'reducing';

export interface HaltMode {
  /** The most severe of the halts that cover a scope applies. */
  readonly severity: number;
  /** The activities that may still start. */
  readonly allows: readonly WorkPhase[];
  /** Whether running handlers and programs are aborted. */
  readonly abortsWork: boolean;
  /** `thaw`: all work continues at once, and the operator who ordered it needs no second key. `resume`: in stages. */
  readonly liftedBy: 'thaw' | 'resume' | null;
  /** The state of a fleet or flow that it covers. */
  readonly shownAs: 'frozen' | 'reducing' | 'halted';
}

export const HALT_MODES: Readonly<Record<HaltLevel, HaltMode>> = {
  FROZEN: { severity: 1, allows: ['continuing', 'reducing'], abortsWork: false, liftedBy: 'thaw', shownAs: 'frozen' },
  REDUCING: { severity: 2, allows: ['reducing'], abortsWork: false, liftedBy: 'resume', shownAs: 'reducing' },
  HALTED: { severity: 3, allows: [], abortsWork: true, liftedBy: 'resume', shownAs: 'halted' },
  KILLED: { severity: 4, allows: [], abortsWork: true, liftedBy: null, shownAs: 'halted' },
};

export function abortsWork({ level }: { readonly level: HaltLevel }): boolean {
  return HALT_MODES[level].abortsWork;
}

/**
 * The state to display for a fleet or flow, given the most severe halt of the whole and the halts of its parts. Null if it is
 * running.
 */
export function haltedState(
  whole: { readonly level: HaltLevel } | undefined,
  parts: readonly { readonly level: HaltLevel }[],
): HaltMode['shownAs'] | 'partly halted' | null {
  if (parts.some(abortsWork) && (whole === undefined || !abortsWork(whole))) return 'partly halted';
  return whole === undefined ? null : HALT_MODES[whole.level].shownAs;
}
