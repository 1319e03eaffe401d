/**
 * The words under which a run's records, its ledger and its JSON output store what the manual names
 * differently. They are signed and public, so they cannot change. Other code uses these constants.
 */

/** A task's state, and its attempt's outcome, once the change is on the run's branch. */
export const READY = 'landed' as const;
/** The state of a task whose next attempt may start. */
export const RUNNABLE = 'ready' as const;
