import { expect, it } from 'vitest';
import type { work } from '../../contracts/index.ts';
import { admissionReasons } from './screening/admissions.ts';
import { completionEvidence } from './completion.ts';
import { allReviewReasons, boundedReasons } from './review.ts';

const attempt = (more: Partial<work.AttemptRecord>) => more as work.AttemptRecord;
const found = { verifiedBy: ['npm test: adds'] };

it('does not label a change verified if it special-cases a test or leaves a test that its task names failing', () => {
  expect(
    completionEvidence(attempt({ flagged: [{ kind: 'network-call', detail: '' }] }), found),
  ).toEqual(found);
  expect(
    completionEvidence(attempt({ flagged: [{ kind: 'special-case', detail: '' }] }), found),
  ).toEqual({ verifiedBy: [] });
  expect(
    completionEvidence(attempt({}), { ...found, review: [{ kind: 'incomplete', detail: '' }] }),
  ).toEqual({ verifiedBy: [] });
});

it.each([{ detail: 'no code', isOnlyComments: true }, { detail: 'only comments changed' }])(
  'does not hold a comment-only change for review if a check verifies it: %j',
  (reason) => {
    const comments = attempt({ review: boundedReasons([{ kind: 'incomplete', ...reason }]) });
    expect(allReviewReasons(comments, found)).toEqual([]);
    expect(completionEvidence(comments, found)).toEqual(found);
    expect(allReviewReasons(comments, {})).toEqual([{ kind: 'incomplete', detail: reason.detail }]);
  },
);

it('holds a change whose agent gave up, even if a test verifies a part of it', () => {
  const review = admissionReasons('I was unable to finish this.');
  expect(allReviewReasons(attempt({ review }), found)).toMatchObject([{ kind: 'incomplete' }]);
  expect(completionEvidence(attempt({ review }), found)).toEqual({ verifiedBy: [] });
});
