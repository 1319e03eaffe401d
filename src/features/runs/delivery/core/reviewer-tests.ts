/**
 * Takes a reviewer's tests through the landing queue. A change's first passing check also tries
 * them. If one fails, the change goes back to its agent once, and is then held. Otherwise, or if it
 * is held, it is composed and checked again with the files that pass.
 */
import type { work } from '../../contracts/index.ts';
import { truncate } from '../../../../core/kernel/truncate.ts';
import { amendmentCount } from '../../agents/core/revisions.ts';
import { isContender, lastAttempt, queuedAttempt, withAttempt } from '../../core/records.ts';
import type { QueuedTask } from '../../core/task-states.ts';
import { objectionReasons, reviewerEvidence } from '../../verdict/core/objections.ts';
import { asCommitted } from '../../verdict/core/reproduction-rules.ts';
import { isAllowed } from '../../verdict/core/review.ts';
import { currentTipBaseline } from '../../verdict/core/tip-baseline.ts';

type Found = NonNullable<work.LandingEntry['found']>;

const REASON_CHARS_MAX = 400;

/**
 * Returns the field that makes `work.check` try the tests, on the commits that the reviewer saw.
 */
export function trialField(
  run: work.RunRecord,
  task: QueuedTask,
): Pick<work.CheckPayload, 'reviewerTests'> {
  const {
    reviewWithTests: review,
    reviewerTrial,
    baseline = run.baseline!.blob,
  } = queuedAttempt(task);
  if (review === undefined || reviewerTrial !== undefined) return {};

  const { base, onto, commit, change, regeneration } = task.landing;
  const trial = { tests: review.tests, objections: review.shown ?? [] };
  if (regeneration === undefined) return { reviewerTests: { ...trial, base, change, baseline } };

  // Only the composed commit has the derived files.
  const tipBaseline = currentTipBaseline(run).blob;
  return { reviewerTests: { ...trial, base: onto, change: commit, baseline: tipBaseline } };
}

/**
 * `measured` is from before the reviewer's files join the commit, where they would count as tests
 * of the change's author.
 */
export function recordTrial(
  task: QueuedTask,
  reviewerTrial: work.ReviewerTrial,
  measured: work.Measurements | undefined,
): QueuedTask {
  const attempt = { ...queuedAttempt(task), reviewerTrial };
  if (measured?.verifiedByAuthor !== true) attempt.isVerifiedByOthers = true;
  return withAttempt(task, attempt);
}

/** The reviewer's files that belong in the change's commit. */
export function testsToCommit(
  run: work.RunRecord,
  task: QueuedTask,
): work.Reproduction | undefined {
  const { reviewerTrial: trial } = queuedAttempt(task);
  if (trial?.leftOut !== undefined || task.merge !== undefined) return undefined;
  return mustSendBack(run, task) ? undefined : trial?.passing;
}

/**
 * Returns the attempt without the reviewer's files if those keep a checked change from landing, and
 * otherwise null.
 */
export function leaveOutReviewerTests(
  run: work.RunRecord,
  task: QueuedTask,
): work.AttemptRecord | null {
  const { addedReviewerTests, violations, stage } = task.landing;
  if (addedReviewerTests === undefined || stage !== 'checked') return null;
  const obstacle =
    violations[0] ?? addedReviewerTests.review.find(({ kind }) => !isAllowed(run, task.spec, kind));
  if (obstacle === undefined) return null;

  const attempt = queuedAttempt(task);
  const effect = 'rule' in obstacle ? 'with them the checks fail' : 'they would need review';
  const leftOut = truncate(`${effect}: ${obstacle.detail}`, REASON_CHARS_MAX, '...');

  // The repair passed on its own base, but may not hold on a newer tip.
  const isInDoubt =
    attempt.reviewWithTests!.shown !== undefined &&
    violations.some(({ rule }) => rule === 'test-failed');
  const review = [...(attempt.review ?? [])];
  if (isInDoubt) {
    review.push({ kind: 'reviewer', detail: `the reviewer's tests pass alone, but ${leftOut}` });
  }
  return { ...attempt, reviewerTrial: { ...attempt.reviewerTrial!, leftOut }, review };
}

/** Adds the outcome of the reviewer's tests to what the check found. */
export function withReviewerTrial(task: QueuedTask, found: Found): Found {
  const { reviewWithTests: review, reviewerTrial: trial, isVerifiedByOthers } = queuedAttempt(task);
  if (review === undefined || trial === undefined) return found;
  const added = task.landing.addedReviewerTests;
  const reasons = [
    ...objectionReasons(review, trial),
    ...(added?.review ?? []),
    ...(found.review ?? []),
  ];
  if (found.measured === undefined) return { ...found, review: reasons };

  const newest = task.attempts
    .filter(({ role }) => role === undefined)
    .toSorted((a, b) => b.fence - a.fence)[0]!;
  const answer = review.shown === undefined ? '' : (newest.explanation ?? newest.said);
  const evidence = reviewerEvidence(review, trial, answer);
  const files = { tests: [], paths: evidence.committed };
  const committed = added === undefined ? [] : asCommitted(files, added.renamed).paths;

  const measured = { ...found.measured };
  const isVerified = (found.verifiedBy?.length ?? 0) > 0;
  if (isVerified && isVerifiedByOthers) measured.verifiedByAuthor = false;
  measured.reviewer = { ...evidence, committed };
  return { ...found, review: reasons, measured };
}

/**
 * Whether the change has a shown objection that its agent may still answer. A person's edits or
 * approval start no agent.
 */
export function mustSendBack({ spec: { limits } }: work.RunRecord, task: QueuedTask): boolean {
  const { reviewerTrial, editedBy, approval } = queuedAttempt(task);
  const hasObjection = (reviewerTrial?.failed ?? 0) !== 0;
  const hasPersonActed = editedBy !== undefined || approval !== undefined;
  if (!hasObjection || hasPersonActed || task.merge !== undefined) return false;

  return (
    task.objectedAtReply !== amendmentCount(task) &&
    task.failures + 1 < limits.attemptsMax &&
    task.escalated !== true
  );
}

/**
 * The change that went back with an objection, while it can still take the place of a worse answer.
 */
export function findObjected({ attempts }: work.TaskRecord): work.AttemptRecord | undefined {
  return attempts.find((attempt) => isContender(attempt) && attempt.reviewerTrial !== undefined);
}

/**
 * The review that already covers the last attempt: its own, or the one whose objection it answers.
 * An answer also keeps the reasons for which the earlier change was incomplete, because its own
 * last message is only about the objection.
 */
export function findStandingReview(
  task: work.TaskRecord,
): Pick<work.AttemptRecord, 'reviewWithTests' | 'review'> | undefined {
  const { reviewWithTests, resolves, review = [] } = lastAttempt(task);
  if (reviewWithTests !== undefined) return { reviewWithTests };

  const objected = findObjected(task);
  if (objected === undefined) return undefined;
  const resolvesNewConflict = resolves !== undefined && resolves !== objected.resolves;
  if (resolvesNewConflict) return undefined;

  const incomplete = (objected.review ?? []).filter(({ kind }) => kind === 'incomplete');
  return { reviewWithTests: objected.reviewWithTests!, review: [...incomplete, ...review] };
}

/** The newest review of the task that has tests. */
export function findEarlierReview({ attempts }: work.TaskRecord): work.ReviewWithTests | undefined {
  return attempts.findLast(({ reviewWithTests }) => reviewWithTests !== undefined)?.reviewWithTests;
}
