/**
 * Builds the payload that assesses a change at its own base, and carries that assessment over to
 * the landing queue.
 */
import type { work } from '../../contracts/index.ts';
import { READY } from '../../contracts/stored-names.ts';
import {
  committedReproduction,
  hasOlderReproduction,
  supersedesField,
} from '../../agents/core/revisions.ts';
import { isTryingCandidates, usableReproduction } from '../../agents/core/turns.ts';
import { composePayload } from '../../core/payloads.ts';
import { isContender, lastAttempt, newLandingEntry, queuedAttempt } from '../../core/records.ts';
import type { QueuedTask } from '../../core/task-states.ts';
import { toQueued } from '../../core/task-transitions.ts';
import {
  assessedLabel,
  completionEvidence,
  withMissingReproduction,
} from '../../verdict/core/completion.ts';
import { asCommitted } from '../../verdict/core/reproduction-rules.ts';
import { allowedKinds, isAllowed } from '../../verdict/core/review.ts';
import { shortfallReasons } from '../../verdict/core/shortfalls.ts';
import { checkPayload, evidenceRequest, guardChecks } from './landing-queue.ts';
import { regeneratePayload } from './regeneration.ts';
import { testsToCommit } from './reviewer-tests.ts';

type Tasks = ReadonlyMap<string, work.TaskRecord>;
type Found = NonNullable<work.LandingEntry['found']>;

export function assessPayload(
  run: work.RunRecord,
  tasks: Tasks,
  task: work.TaskRecord,
  now: number,
): work.AssessPayload {
  const { fence: attemptNumber, base, change, baseline } = lastAttempt(task);
  // The change is checked as if it were alone in a landing queue that starts at its base.
  const alone = toQueued(task, {
    ...newLandingEntry(0, attemptNumber, change!, base),
    onto: base,
    commit: change!,
  });
  const { tree: _tree, ...check } = checkPayload(run, [...tasks.values()], [alone], alone);

  const regeneration = regeneratePayload(run, tasks, [alone], alone);
  const rivals = isTryingCandidates(task) ? task.attempts.filter(isContender) : [];
  const compose = {
    ...composePayload(run, alone, base, now),
    ...regeneration,
    ...supersedesField(task),
  };
  const needsCompose = (compose.regenerate ?? compose.supersedes) !== undefined;
  const keepsOlderTests = compose.supersedes === undefined && hasOlderReproduction(task);
  const older = keepsOlderTests ? committedReproduction(task) : undefined;

  return {
    ...check,
    baseline: baseline ?? run.baseline!.blob,
    // Tasks that became ready after `base` have checks that cannot pass there. The landing queue
    // runs them.
    guards: [],
    evidence: evidenceRequest(run, task, base),
    ...(needsCompose && { compose }),
    ...(older && { withoutOlderTests: { ...compose, supersedes: older } }),
    rivals: rivals.map((rival) => ({ fence: rival.fence, change: rival.change! })),
  };
}

/** Returns the field that makes `work.check` try a failing change on its own base. */
export function aloneField(
  run: work.RunRecord,
  tasks: Tasks,
  task: QueuedTask,
): Pick<work.CheckPayload, 'alone'> {
  const { base, change, regeneration } = task.landing;
  const { baseline = run.baseline!.blob, startedAt } = queuedAttempt(task);
  const isInBase = ({ outcome, endedAt }: work.AttemptRecord): boolean =>
    outcome === READY && endedAt! <= startedAt;
  const guards = guardChecks([...tasks.values()].filter(({ attempts }) => attempts.some(isInBase)));

  const compose = {
    ...composePayload(run, task, base, startedAt),
    ...regeneratePayload(run, tasks, [task], task),
    ...supersedesField(task),
  };
  const needsCompose = (compose.regenerate ?? compose.supersedes) !== undefined;

  return {
    alone: {
      base,
      change,
      baseline,
      guards: guards.filter(({ command }) => !task.spec.checks.includes(command)),
      ...(needsCompose && { compose }),
      ...(regeneration?.failed?.byChange && { hasFailed: true }),
    },
  };
}

/**
 * Returns the fields that make `work.compose` add the tests of others that a change passes, and
 * remove an outdated reproduction.
 */
export function testsToLand(
  run: work.RunRecord,
  tasks: Tasks,
  task: QueuedTask,
): Pick<work.ComposePayload, 'reproduction' | 'reviewerTests' | 'supersedes'> {
  const { assessment, withoutReproduction } = queuedAttempt(task);
  const passes =
    assessment?.measured?.reproduction?.status === 'passes' && withoutReproduction === undefined;
  const reproduction = passes ? usableReproduction(task) : undefined;
  const reviewerTests = testsToCommit(run, task);
  if ((reproduction ?? reviewerTests) === undefined) return supersedesField(task);

  const guards = guardChecks(
    [...tasks.values()].filter(({ state, landing }) => state === READY || landing !== null),
  );
  const { checks, hold = [] } = run.spec;
  const screening = { checks, commands: guards.map(({ command }) => command), claims: [], hold };
  return {
    ...supersedesField(task),
    ...(reproduction && { reproduction: { tests: reproduction, screening } }),
    ...(reviewerTests && { reviewerTests: { tests: reviewerTests, screening } }),
  };
}

/**
 * Returns the queued attempt with a new assessment if it passes the reproduction only now, and
 * otherwise null. That happens once its dependencies may be installed, on a newer tip, or after a
 * correction of the reproduction.
 */
export function newlyPassing(
  run: work.RunRecord,
  task: QueuedTask,
  { measured, verifiedBy = [] }: Found,
): work.AttemptRecord | null {
  const attempt = queuedAttempt(task);
  const { assessment } = attempt;
  if (assessment === undefined || measured === undefined) return null;
  const passesNow = measured.reproduction?.status === 'passes';
  const passedBefore = assessment.measured?.reproduction?.status === 'passes';
  if (!passesNow || passedBefore) return null;

  const passing = { ...assessment, measured, verifiedBy };
  const label = assessedLabel(attempt, passing, allowedKinds(run, task.spec));
  return { ...attempt, assessment: { ...passing, label } };
}

/**
 * Returns why a checked change should be checked again without the reproduction's files, or null.
 * It passed the checks without them, and its agent can do nothing about their faults.
 */
export function whyNotWithReproduction(run: work.RunRecord, task: QueuedTask): string | null {
  const { addedTests, violations } = task.landing;
  if (addedTests === undefined) return null;
  if (violations[0] !== undefined) return `with it the checks fail: ${violations[0].detail}`;
  const reason = addedTests.review.find(({ kind }) => !isAllowed(run, task.spec, kind));
  return reason === undefined ? null : `it would need review: ${reason.detail}`;
}

/**
 * Completes what the landing queue's check found about an assessed change. It adds the assessment's
 * measurements if the check did not repeat them, and the reasons to hold the change for its
 * evidence.
 */
export function withAssessment(run: work.RunRecord, task: QueuedTask, found: Found): Found {
  const entry = task.landing;
  const attempt = queuedAttempt(task);
  const { assessment } = attempt;
  const isResolution = task.merge !== undefined && found.measured !== undefined;
  if ((assessment === undefined && !isResolution) || found.untested !== undefined) return found;

  const isReused = found.measured === undefined;
  const reused = isReused ? assessment : undefined;
  const verifiedBy = found.verifiedBy ?? reused?.verifiedBy ?? [];
  let measured = isReused ? reused?.measured : withMissingReproduction(found.measured, task);
  if (measured?.reproduction?.status === 'passes') {
    measured = { ...measured, reproduction: asQueued(measured.reproduction, task, found) };
  }
  const review = [...(entry.addedTests?.review ?? []), ...(found.review ?? [])];
  const complete = { ...found, review, verifiedBy, ...(measured && { measured }) };

  const completion = completionEvidence(attempt, complete, allowedKinds(run, task.spec));
  // The resolution of a merge only has to keep the label with which the work was accepted.
  const { label = 'unverified' } = task.spec.continues ?? {};
  const keepsLabel =
    isResolution && (label === 'unverified' || label === completion.evidence?.label);
  const required = keepsLabel ? undefined : run.spec.evidence?.require;
  const shortfalls = shortfallReasons(required, completion);
  return { ...complete, review: [...shortfalls, ...review] };
}

/** Notes whether the queued commit lacks or renames the files, and whether its checks run them. */
function asQueued(
  passing: work.ReproductionResult,
  task: QueuedTask,
  { omitsTests }: Found,
): work.ReproductionResult {
  const { withoutReproduction } = queuedAttempt(task);
  const renamed = task.landing.addedTests?.renamed;

  let result = passing;
  if (withoutReproduction !== undefined) result = { ...result, detail: withoutReproduction };
  if (renamed !== undefined) {
    const { paths } = asCommitted(result, renamed);
    result = { ...result, paths, renamed };
  }
  if (omitsTests === true) result = { ...result, notRunByChecks: result.paths };
  return result;
}
