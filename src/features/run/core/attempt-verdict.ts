/** What an attempt shows about its agent. Reputation and scheduling count attempts by this one rule. */
import type { work } from '../../../contracts/index.ts';

/** The shell's exit codes for a program that is missing or not executable. */
const NOT_STARTED = /^the agent's command exited with 12[67]\b/;

/**
 * Null if the attempt is undecided or its end was not the agent's fault: a rate limit, a halt, a crash, a merge conflict, a check that
 * could not run, or a change that another task had already made.
 */
export function verdictOf({ outcome, violations, failure, filesTotal }: work.AttemptRecord): 'success' | 'failure' | null {
  if (outcome === 'landed') return 'success';
  if (outcome === 'agent-failed') return NOT_STARTED.test(failure) ? null : 'failure';
  if (outcome !== 'refused') return null;
  const isExcused = ({ rule }: work.Violation): boolean =>
    rule === 'check-could-not-run' || (rule === 'empty-change' && filesTotal > 0);
  return violations.length > 0 && violations.every(isExcused) ? null : 'failure';
}
