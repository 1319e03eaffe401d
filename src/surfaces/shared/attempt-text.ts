/**
 * Names and counts a task's attempts for people. Neither a reproduction nor a further candidate is
 * a retry.
 */
import { plural } from '../../core/kernel/plural.ts';
import type { work } from '../../features/runs/contracts/index.ts';
import {
  assessedEvidence,
  shortfallReasons,
  describeObjections,
} from '../../features/runs/verdict/evidence-display.ts';

/** An attempt's record, which has `isCandidate`, or its JSON document, which has `candidate`. */
type Attempt = Pick<
  work.AttemptRecord,
  'fence' | 'outcome' | 'role' | 'isCandidate' | 'resolves'
> & {
  readonly candidate?: true;
};

/** The attempts in the order in which they started. A task's record lists a chosen attempt last. */
export function byNumber<T extends Pick<Attempt, 'fence'>>(attempts: readonly T[]): T[] {
  return attempts.toSorted((a, b) => a.fence - b.fence);
}

/**
 * Returns `reproduction`, `resolution`, `candidate 2 of 3`, or '' for an ordinary attempt.
 * `planned` is the run's number of candidates.
 */
export function attemptRole(
  attempt: Attempt,
  attempts: readonly Attempt[],
  planned?: number,
): string {
  if (attempt.role === 'reproduction') return 'reproduction';
  if (attempt.resolves !== undefined) return 'resolution';
  if (!isCandidate(attempt)) return '';
  // An interrupted candidate starts again under a new number.
  const counted = attempts.filter((each) => isCandidate(each) && each.outcome !== 'interrupted');
  const position =
    counted.filter(({ fence: attemptNumber }) => attemptNumber < attempt.fence).length + 1;
  return `candidate ${position}${planned !== undefined && position <= planned ? ` of ${planned}` : ''}`;
}

/** For example `attempt 3 (candidate 2)`. */
export function attemptName(attempt: Attempt, attempts: readonly Attempt[]): string {
  const role = attemptRole(attempt, attempts);
  return `attempt ${attempt.fence}${role === '' ? '' : ` (${role})`}`;
}

/**
 * Counts the attempts to make the change, for example `2 attempts` or
 * `3 candidates and 1 more attempt`.
 */
export function attemptCountText(attempts: readonly Attempt[]): string {
  const candidates = attempts.filter(
    (each) => isCandidate(each) && each.outcome !== 'interrupted',
  ).length;
  const others = attempts.filter((each) => each.role === undefined && !isCandidate(each)).length;
  if (candidates === 0) return plural(others, 'attempt');
  return `${plural(candidates, 'candidate')}${others === 0 ? '' : ` and ${plural(others, 'more attempt')}`}`;
}

/**
 * Whether the attempt failed to make an acceptable change. An unusable reproduction is reported
 * with the evidence instead.
 */
export function isRejected({ outcome, role }: Attempt): boolean {
  return role === undefined && (outcome === 'refused' || outcome === 'agent-failed');
}

/**
 * The attempts that were sent back between two states of a task, each with the reason if its record
 * still has one.
 */
export function newlySentBack(
  run: work.RunRecord,
  before: work.TaskRecord | undefined,
  after: work.TaskRecord,
): { readonly fence: number; readonly reason: string }[] {
  const known = new Set(
    before?.attempts
      .filter(({ outcome }) => outcome === 'sent-back')
      .map(({ fence: attemptNumber }) => attemptNumber),
  );
  return after.attempts.flatMap((attempt) => {
    if (attempt.outcome !== 'sent-back' || known.has(attempt.fence)) return [];
    if (attempt.reviewerTrial !== undefined) {
      return [
        {
          fence: attempt.fence,
          reason: `the reviewer shows ${describeObjections(attempt.reviewerTrial)}`,
        },
      ];
    }
    if (attempt.assessment === undefined) {
      return [{ fence: attempt.fence, reason: attempt.violations[0]?.detail ?? '' }];
    }
    const evidence = assessedEvidence(attempt);
    const verifiedBy =
      evidence?.label === 'unverified' ? [] : (attempt.assessment.verifiedBy ?? []);
    const [reason] = shortfallReasons(run.spec.evidence?.require, {
      verifiedBy,
      ...(evidence && { evidence }),
    });
    return [{ fence: attempt.fence, reason: reason?.detail ?? '' }];
  });
}

function isCandidate({ isCandidate: stored, candidate }: Attempt): boolean {
  return stored === true || candidate === true;
}
