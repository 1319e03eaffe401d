/**
 * Has a reviewer agent examine the change of `skein check`, within the cost limits, and runs the
 * tests that it writes.
 */
import type { work } from '../contracts/index.ts';
import { ProblemError, unwrap } from '../../../platform/problem.ts';
import { describeRefusal } from '../agents/core/rate-limits.ts';
import { checksForAgent } from '../core/payloads.ts';
import type { StandaloneSpending } from '../plan/standalone-spending.ts';
import {
  objectionReasons,
  readReview,
  requirementsLeft,
  reviewerEvidence,
} from '../verdict/core/objections.ts';
import { isAllowed } from '../verdict/core/review.ts';
import { readReproductionFiles } from '../verdict/reproduction/reproduction-files.ts';
import { reviewerActivity } from '../verdict/reviewer/review-change.ts';
import { type CheckSite, tryReviewerTests } from './check-runs.ts';
import type { CheckReport } from './types.ts';

interface CheckedChange {
  readonly taken: work.TakeResult;
  readonly base: work.BaselineResult;
  readonly report: CheckReport;
}

/**
 * Returns the report with the objections. A change that has already failed is not worth a review.
 */
export async function withReview(
  site: CheckSite,
  spending: StandaloneSpending,
  { taken, base, report }: CheckedChange,
): Promise<CheckReport> {
  const { evidence } = report;
  if (evidence === null || evidence.reproduction?.status === 'fails') {
    return {
      ...report,
      notes: [
        ...report.notes,
        'the reviewer did not start, because the change has not passed its tests',
      ],
    };
  }

  const { name } = site.spec.reviewer!;
  const result = await runReviewer(site, spending, taken, evidence);
  const { reasons, review } = readReview(name, result);
  const trial = review && (await tryReviewerTests(site, base, taken, review.tests));
  if (review && trial) reasons.push(...objectionReasons(review, trial));
  const files =
    review === undefined ? [] : await readReproductionFiles(site.io.blobs, review.tests);

  const isHeld = reasons.length > 0 && !isAllowed(site, site.task, 'reviewer');
  return {
    ...report,
    ...(isHeld
      ? { verdict: 'held', reasons: [...reasons, ...report.reasons] }
      : { allowed: [...report.allowed, ...reasons] }),
    isIncomplete: report.isIncomplete || (isHeld && result.hasVerdict !== true),
    ...(review &&
      trial && {
        evidence: { ...evidence, reviewer: { ...reviewerEvidence(review, trial), committed: [] } },
      }),
    review: {
      agent: name,
      cost: spending.unknown > 0 ? null : spending.spent,
      files: files.map(({ path, content }) => ({ path, text: String(content) })),
    },
  };
}

async function runReviewer(
  { table, io, run, spec, task, installOnline }: CheckSite,
  spending: StandaloneSpending,
  { commit: change, patch }: work.TakeResult,
  evidence: work.Evidence,
): Promise<work.ReviewerResult> {
  const { repository, base, setup, sandbox } = spec;
  const agent = spec.reviewer!;
  const checkout = { run, repository, base, change, setup, sandbox, installOnline };
  const brief = { task, patch, ...checksForAgent(spec), requirements: requirementsLeft(evidence) };
  const payload = { ...checkout, ...brief, fence: 1, agent, budget: unwrap(spending.allot()) };
  const result = await spending.chargeFor(() => reviewerActivity(table)(payload, io));

  const { over, provider } = result;
  if (over !== undefined) {
    throw new ProblemError({ kind: 'policy', what: spending.describeLimit(over), next: '' });
  }
  if (provider === undefined) return result;
  const kind = provider.kind === 'login' ? 'missing' : 'policy';
  throw new ProblemError({
    kind,
    what: describeRefusal(agent.name, provider),
    next: 'fix the cause, then repeat the command',
  });
}
