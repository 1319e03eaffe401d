/**
 * Explains how the candidates of a task compare. It uses the ranking that was recorded when their
 * round ended.
 */
import type { Static } from 'typebox';
import type { work } from '../../../../features/runs/contracts/index.ts';
import { differenceLines } from '../../../../features/runs/verdict/evidence-display.ts';
import { byNumber } from '../../../shared/attempt-text.ts';
import { outcomeText } from '../../../shared/summary-text.ts';
import type { Candidates } from './runs-schemas.ts';

/** Each completes "it ..." for the better of two candidates. */
const ADVANTAGES: Readonly<Record<work.RankingCriterion, string>> = {
  screening: 'has no finding that discredits its tests',
  dependencies: 'could be tested with its dependencies',
  reproduction: 'does better on the reproduction',
  'rival-tests': 'fails the tests of fewer other candidates',
  label: 'had the stronger label',
  review: 'has fewer reasons for review',
  hunks: 'has fewer hunks that no test notices',
  mutants: 'has fewer mutants that no test notices',
  order: 'came first, and the evidence is equal',
};

/** Null unless the task has had at least two candidates. */
export function describeCandidates(task: work.TaskRecord): Static<typeof Candidates> | null {
  const { ranked = [] } = task.comparison ?? {};
  // A candidate that was interrupted before it was ranked starts again under a new number.
  const candidates = byNumber(task.attempts).filter(
    ({ isCandidate, outcome, fence: attemptNumber }) =>
      isCandidate === true && (outcome !== 'interrupted' || ranked.includes(attemptNumber)),
  );
  if (candidates.length < 2) return null;
  const unranked = candidates
    .map(({ fence: attemptNumber }) => attemptNumber)
    .filter((attemptNumber) => !ranked.includes(attemptNumber));
  return {
    items: [
      ...ranked.map((attempt, at) => ({ attempt, rank: at + 1 })),
      ...unranked.map((attempt) => ({ attempt, rank: null })),
    ],
    reasons:
      task.comparison === undefined
        ? ['The candidates have not been ranked.']
        : explainRanking(task, task.comparison),
    differences: differenceLines(task.comparison, Infinity),
  };
}

function explainRanking(
  { attempts, state }: work.TaskRecord,
  { ranked, decidedBy = [] }: work.CandidateComparison,
): string[] {
  const best = attempts.find(({ fence: attemptNumber }) => attemptNumber === ranked[0]);
  const reasons = decidedBy.map(
    (criterion, at) =>
      `Attempt ${ranked[at]} ranks above attempt ${ranked[at + 1]}: it ${ADVANTAGES[criterion]}.`,
  );
  if (ranked.length === 0) reasons.push('No candidate passed the checks.');
  if (ranked.length === 1) {
    reasons.push(`Attempt ${ranked[0]} is the only candidate that passed the checks.`);
  }
  const chosen = attempts.findLast(({ outcome }) => outcome === state);
  if (chosen !== undefined && chosen !== best) {
    const why =
      best === undefined ? '' : ` instead of attempt ${best.fence} (${outcomeText(best.outcome)})`;
    reasons.push(`Attempt ${chosen.fence} was used${why}.`);
  }
  return reasons;
}
