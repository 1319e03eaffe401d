/** Bounds on retries and on record sizes that several parts of the `work` actor share. */
export const ERRORS_MAX = 3; // consecutive infrastructure errors before a task is given up
export const CONFLICTS_MAX = 5; // merge conflicts before a task is given up
export const INTERRUPTIONS_MAX = 8; // bounds the retries of an agent that crashes the host
export const VIOLATIONS_MAX = 50; // kept in a record; the blob has all of them
export const FAILURE_MAX = 16_384;
export const DETAIL_MAX = 500;
