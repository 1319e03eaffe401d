/** Decides which CI checks block a merge, and which failures are worth a round. */
import type { CommitCheck } from '../../features/runs/forges/index.ts';
import type { Observation } from './observation.ts';
import type { TicketState } from './ticket-state.ts';

/**
 * A failure is kept from the agent for at most this long while the same job is running on the base.
 */
export const BASE_RESULT_MS = 600_000;

type Pull = NonNullable<Observation['pull']>;

export function namesRequiredChecks({ checks, missingChecks = [] }: Pull): boolean {
  return missingChecks.length > 0 || checks.some(({ isRequired }) => isRequired === true);
}

/**
 * The checks that the forge requires. If it names none: all but those that also fail on the base.
 */
export function blockingChecks(pull: Pull): CommitCheck[] {
  const isNamed = namesRequiredChecks(pull);
  return pull.checks.filter(({ isRequired, onBase }) =>
    isNamed ? isRequired === true : onBase !== 'failed',
  );
}

/** Whether the base had this failure too, but no longer has. */
export function isFixedOnBase(
  { seen }: TicketState,
  { name, state, onBase }: CommitCheck,
): boolean {
  return (
    state === 'failed' &&
    (onBase === 'fixed' || (onBase !== 'failed' && seen?.failedOnBase?.includes(name) === true))
  );
}

/**
 * The failures that the base does not have and that the agent has not been given. A blocking check
 * is given once for each commit. Any other is given once for the pull request, and only while
 * rounds are left, so that it never holds up the merge for long.
 */
export function unreportedFailures(
  state: TicketState,
  pull: Pull,
  roundsMax: number,
): CommitCheck[] {
  const { failedHead, failedChecks, optionalChecks = [] } = state.handled;
  const blocking = blockingChecks(pull);
  const failures = pull.checks.filter(
    ({ name, state: result, onBase }) =>
      result === 'failed' &&
      onBase !== 'failed' &&
      (failedHead !== pull.head || failedChecks?.includes(name) === false),
  );
  const own = failures.filter((check) => blocking.includes(check) || !isFixedOnBase(state, check));
  // A required check may only sum up optional ones, whose logs have the cause.
  if (own.some((check) => blocking.includes(check))) return own;
  const mayStart = state.feedbackRounds < roundsMax && pull.mergeQueue !== 'queued';
  return mayStart ? own.filter(({ name }) => !optionalChecks.includes(name)) : [];
}
