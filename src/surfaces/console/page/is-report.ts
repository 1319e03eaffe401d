/**
 * True in a run's HTML report, which has no server. It leaves out whatever changes something or
 * needs another query.
 */
export const IS_REPORT = document.querySelector('script#report') !== null;
