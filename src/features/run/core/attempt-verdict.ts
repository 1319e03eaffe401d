/** What an attempt shows about its agent. Reputation and scheduling count attempts by this one rule. */
import type { work } from '../../../core/contracts/index.ts';

/** The shell's exit codes for a program that is missing or not executable, and a signal that Skein did not send. */
const NOT_RUNNING = /^the agent's (?:command exited with 12[67]\b|process was killed by a signal)/;
const UNREACHABLE =
  /^the agent's command exited with \d+: .*(?:\bE(?:CONNREFUSED|CONNRESET|NOTFOUND|AI_AGAIN|TIMEDOUT|NOSPC)\b|(?:cannot|unable to) connect to|connection (?:error|refused)|internal server error|bad gateway|service unavailable|API Error: 5\d\d|no space left on device)/i;

/**
 * Null if the attempt is undecided or its end was not the agent's fault: a rate limit, a halt, a crash, a merge conflict, a check that
 * could not run, a change that another task had already made, or a person's edits.
 */
export function verdictOf({
  outcome,
  violations,
  filesTotal,
  editedBy,
  automatic,
}: work.AttemptRecord): 'success' | 'failure' | null {
  if (editedBy !== undefined || automatic === true) return null;
  if (outcome === 'landed') return 'success';
  if (outcome === 'agent-failed') return 'failure';
  if (outcome !== 'refused') return null;
  const isExcused = ({ rule }: work.Violation): boolean =>
    rule === 'check-could-not-run' || (rule === 'empty-change' && filesTotal > 0);
  return violations.length > 0 && violations.every(isExcused) ? null : 'failure';
}

/**
 * Whether the agent's program could not start, was killed, or could not reach its provider. The run should turn to another agent, so
 * this is a failure for `verdictOf`. It says nothing about the agent in later runs.
 */
export function isOutage({ violations, failure }: work.AttemptRecord): boolean {
  return violations.length === 0 && (NOT_RUNNING.test(failure) || UNREACHABLE.test(failure));
}
