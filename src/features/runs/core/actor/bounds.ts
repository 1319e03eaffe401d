/** Limits on retries and record sizes that several parts of the run's actor share. */
export const FILES_IN_RECORD = 50;
export const ERRORS_MAX = 3; // consecutive infrastructure errors before a task is given up
// Interruptions before a task is given up, in case its agent keeps crashing the host.
export const INTERRUPTIONS_MAX = 8;
// Violations kept in a record; the stored check output has all of them.
export const VIOLATIONS_MAX = 50;
/** The maximum length of the failure text that an agent gets for a retry. */
export const FAILURE_MAX = 16_384;
/** The maximum length of a task's one-line status. */
export const DETAIL_MAX = 500;
