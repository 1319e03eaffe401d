/** The evidence that a change lands with, once screening has had its say. */
import type { work } from '../../../../core/contracts/index.ts';

export interface Completion {
  readonly verifiedBy: readonly string[];
  readonly newTests?: readonly string[];
}

/** How the reason for a change to comments alone begins. */
export const ONLY_COMMENTS = 'only comments changed';

/** With one of these, tests may pass although the work is not done. Accepting the change in review proves nothing either. */
const DISCREDITS: ReadonlySet<work.ReviewKind> = new Set([
  'test-specific',
  'special-case',
  'stub',
  'loosened-test',
  'incomplete',
]);

export function completionOf({ review = [], flagged = [] }: work.AttemptRecord, found: work.LandingEntry['found']): Completion {
  const { verifiedBy = [], newTests } = found ?? {};
  const reasons = [...review.filter((reason) => !isDisproved(reason, found)), ...flagged, ...(found?.review ?? [])];
  if (reasons.some(({ kind }) => DISCREDITS.has(kind))) return { verifiedBy: [] };
  return { verifiedBy, ...(newTests === undefined ? {} : { newTests }) };
}

/** Of a reason that the diff gave: a change to comments alone is complete if a check that failed without it passes with it. */
export function isDisproved({ kind, detail }: work.ReviewReason, found: work.LandingEntry['found']): boolean {
  return kind === 'incomplete' && detail.startsWith(ONLY_COMMENTS) && (found?.verifiedBy?.length ?? 0) > 0;
}
