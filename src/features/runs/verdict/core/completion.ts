/**
 * Determines the evidence that a ready change completes its task. Evidence from tests is discarded
 * if screening (the static analysis of the diff) suggests that the tests pass for the wrong reason.
 */
import type { work } from '../../contracts/index.ts';
import { evidenceLabel } from './evidence-label.ts';
import { untestedRequirements } from './requirements.ts';
import {
  saysOnlyComments,
  unstoredLabel,
} from '../../../../migrations/features/runs/verdict/core/stored-evidence.ts';

export interface Completion {
  /** Tests or checks that failed before the change and pass with it. */
  readonly verifiedBy: readonly string[];
  /** Tests that pass with the change, but were not shown to fail without it. */
  readonly newTests?: readonly string[];
  readonly evidence?: work.Evidence;
}

/**
 * Kinds of review reason that suggest that the tests pass although the work is not done. Such a
 * reason voids the evidence even if a person approves the change.
 */
const DISCREDITING_KINDS: ReadonlySet<work.ReviewKind> = new Set([
  'test-specific',
  'special-case',
  'stub',
  'loosened-test',
  'incomplete',
]);

/**
 * The kinds of review reason that say nothing about the change's diff, or that follow from its
 * evidence.
 */
const NOT_FROM_SCREENING: ReadonlySet<work.ReviewKind> = new Set([
  'unusable-check',
  'flaky-test',
  'reviewer',
  'quarantine',
  'regeneration',
  'reproduction',
  'weak-evidence',
]);

/**
 * Returns the evidence for an attempt. `review` and `flagged` are what screening found in its diff.
 * `found` is what the checks reported when the change was in the queue for landing. The `allowed`
 * kinds are no reason for a hold.
 */
export function completionEvidence(
  attempt: Pick<work.AttemptRecord, 'review' | 'flagged'>,
  found: work.LandingEntry['found'],
  allowed: readonly work.ReviewKind[] = [],
): Completion {
  const { verifiedBy = [], newTests, measured } = found ?? {};
  let proof: Completion = { verifiedBy };
  if (isDiscredited(attempt, found)) proof = { verifiedBy: [] };
  else if (newTests !== undefined) proof = { verifiedBy, newTests };
  if (measured === undefined) return proof;

  const reasons = [...(attempt.review ?? []), ...(found?.review ?? [])];
  const isHeld = reasons.some(
    (reason) =>
      isFromScreening(reason) && !allowed.includes(reason.kind) && !isDisproved(reason, found),
  );
  const label = evidenceLabel(proof.verifiedBy, measured, isHeld || measured.wasHeld);
  return { ...proof, evidence: { ...measured, label } };
}

export function isFromScreening({ kind }: work.ReviewReason): boolean {
  return !NOT_FROM_SCREENING.has(kind);
}

/** The label to store with an assessment. */
export function assessedLabel(
  attempt: work.AttemptRecord,
  found: work.LandingEntry['found'],
  allowed: readonly work.ReviewKind[],
): work.EvidenceLabel {
  return completionEvidence(attempt, found, allowed).evidence?.label ?? 'unverified';
}

/**
 * The evidence of an attempt on its own base, with the label that it got then. Undefined if it was
 * not assessed.
 */
export function assessedEvidence(attempt: work.AttemptRecord): work.Evidence | undefined {
  const { verifiedBy, evidence } = completionEvidence(attempt, attempt.assessment);
  if (evidence === undefined) return undefined;
  return { ...evidence, label: attempt.assessment?.label ?? unstoredLabel(verifiedBy, evidence) };
}

/**
 * Whether screening or the checks suggest that the attempt's tests pass although the work is not
 * done.
 */
export function isDiscredited(
  { review = [], flagged = [] }: Pick<work.AttemptRecord, 'review' | 'flagged'>,
  found: work.LandingEntry['found'],
): boolean {
  const reasons = [
    ...review.filter((reason) => !isDisproved(reason, found)),
    ...flagged,
    ...(found?.review ?? []),
  ];
  return reasons.some(({ kind }) => DISCREDITING_KINDS.has(kind));
}

/**
 * Returns what the record of a ready or held task says about its evidence, including how its
 * candidates compared.
 */
export function taskEvidence({ comparison }: work.TaskRecord, completion: Completion): Completion {
  const { evidence } = completion;
  if (evidence === undefined || comparison === undefined) return completion;
  return { ...completion, evidence: { ...evidence, candidates: comparison } };
}

/** Adds to the measurements why the task has no reproduction, if one was attempted. */
export function withMissingReproduction(
  measured: work.Measurements | undefined,
  { reproduction }: work.TaskRecord,
): work.Measurements | undefined {
  if (measured === undefined || reproduction === undefined || !('missing' in reproduction)) {
    return measured;
  }
  return { ...measured, reproduction: missingResult(reproduction) };
}

export function missingResult({
  author,
  missing,
  requirements,
}: work.NoReproduction): work.ReproductionResult {
  const result = missingReproduction(author, missing);
  if (requirements === undefined) return result;
  return { ...result, requirements: untestedRequirements(requirements) };
}

export function missingReproduction(author: string, why: string): work.ReproductionResult {
  return {
    status: 'missing',
    author,
    paths: [],
    total: 0,
    tests: [],
    failed: 0,
    failing: [],
    detail: why,
  };
}

/**
 * Whether the checks refute a review reason from screening. A comment-only change is not incomplete
 * if it makes a failing check pass.
 */
export function isDisproved(reason: work.ReviewReason, found: work.LandingEntry['found']): boolean {
  const isOnlyComments = reason.isOnlyComments ?? saysOnlyComments(reason);
  return isOnlyComments && (found?.verifiedBy?.length ?? 0) > 0;
}
