/**
 * Classifies an attempt (one try of an agent at a task) as a success or a failure of its agent.
 * Reputation and scheduling both count attempts by this rule.
 */
import type { work } from '../../contracts/index.ts';
import { READY } from '../../contracts/stored-names.ts';

/**
 * Matches the failure text for a missing or non-executable program (exit codes 127 and 126), or a
 * signal that Skein did not send.
 */
const NOT_RUNNING = /^the agent's (?:command exited with 12[67]\b|process was killed by a signal)/;
/** Matches the failure text for a network error, a provider outage or a full disk. */
const UNREACHABLE =
  /^the agent's command exited with \d+: .*(?:\bE(?:CONNREFUSED|CONNRESET|NOTFOUND|AI_AGAIN|TIMEDOUT|NOSPC)\b|(?:cannot|unable to) connect to|connection (?:error|refused)|internal server error|bad gateway|service unavailable|API Error: 5\d\d|no space left on device)/i;

/**
 * Returns whether the attempt counts for or against its agent. Returns null if the attempt is
 * undecided or its outcome was not the agent's fault: a rate limit, a halt, a crash, a merge
 * conflict, a check that could not run, a change that another task had already made, a person's
 * edits, or a reproduction.
 */
export function attemptVerdict({
  outcome,
  violations,
  filesTotal,
  editedBy,
  automatic,
  role,
}: work.AttemptRecord): 'success' | 'failure' | null {
  if (editedBy !== undefined || automatic === true || role !== undefined) return null;
  if (outcome === READY) return 'success';
  // The agent may have a reason for what its resolution leaves out.
  if (violations.some(({ rule }) => rule === 'work-lost')) return null;
  if (outcome === 'agent-failed' || outcome === 'sent-back') return 'failure';
  if (outcome !== 'refused') return null;
  // A change that was empty only at landing, although the attempt changed files, had already been
  // made by another task.
  const isExcused = ({ rule }: work.Violation): boolean =>
    rule === 'check-could-not-run' || (rule === 'empty-change' && filesTotal > 0);
  return violations.length > 0 && violations.every(isExcused) ? null : 'failure';
}

/**
 * Whether the agent's program could not start, was killed, or could not reach its provider. The
 * current run should switch to another agent, so `attemptVerdict` counts an outage as a failure. It
 * does not affect the agent's reputation in later runs.
 */
export function isOutage({ violations, failure }: work.AttemptRecord): boolean {
  return violations.length === 0 && (NOT_RUNNING.test(failure) || UNREACHABLE.test(failure));
}
