/**
 * Says what follows from a reviewer agent's verdict and tests. A test that fails with the change is
 * a *shown* objection, and any other objection is an *opinion*. Either holds the change. Neither
 * rejects it, because a test can demand what the task does not.
 */
import type { work } from '../../contracts/index.ts';
import { truncate } from '../../../../core/kernel/truncate.ts';
import { describeObjections } from './evidence-text.ts';

const OPINION_CHARS_MAX = 380;

/**
 * Splits the reviewer's result into the reasons that hold the change in any case, and the part that
 * depends on its tests.
 */
export function readReview(
  author: string,
  {
    hold,
    hasVerdict,
    opinion,
    tests,
    testsLeftOut,
  }: Pick<work.ReviewerResult, 'hold' | 'hasVerdict' | 'opinion' | 'tests' | 'testsLeftOut'>,
): { readonly reasons: work.ReviewReason[]; readonly review?: work.ReviewWithTests } {
  if (tests !== undefined) {
    return { reasons: [], review: { tests, hold, ...(opinion !== undefined && { opinion }) } };
  }
  if (hold !== null && hasVerdict !== true) {
    return { reasons: [{ kind: 'reviewer', detail: `${author}: ${hold}` }] };
  }
  return {
    reasons: [hold ?? [], opinion ?? []]
      .flat()
      .map((text) => opinionReason(author, text, testsLeftOut)),
  };
}

/** The reasons to hold a change that has met the reviewer's tests. */
export function objectionReasons(
  { tests: { author }, hold, opinion, shown }: work.ReviewWithTests,
  trial: work.ReviewerTrial,
): work.ReviewReason[] {
  const opinions = opinion === undefined ? [] : [opinionReason(author, opinion)];
  if (trial.failed > 0) {
    return [
      { kind: 'reviewer', detail: `${author} shows ${describeObjections(trial)}` },
      ...opinions,
    ];
  }

  const unusable = trial.passing === undefined ? trial.leftOut : undefined;
  if (shown === undefined) {
    return hold === null ? opinions : [opinionReason(author, hold, unusable), ...opinions];
  }
  if (unusable === undefined) return opinions;
  return [
    {
      kind: 'reviewer',
      detail: `the tests of ${author} do not show that its objection is repaired: ${unusable}`,
    },
    ...opinions,
  ];
}

/** `response` is the last message of the agent that got the objection. */
export function reviewerEvidence(
  { tests, hold, shown = [] }: work.ReviewWithTests,
  { passing, ...trial }: work.ReviewerTrial,
  response = '',
): work.ReviewerEvidence {
  return {
    author: tests.author,
    ...trial,
    repaired: trial.failed === 0 && passing !== undefined ? shown : [],
    committed: trial.leftOut === undefined ? (passing?.paths ?? []) : [],
    ...(hold !== null && { reason: hold }),
    ...(trial.failed > 0 && response !== '' && { response }),
  };
}

/** The message for the agent whose change fails the reviewer's tests. */
export function objectionFeedback(
  { hold }: work.ReviewWithTests,
  trial: work.ReviewerTrial,
): string {
  return [
    `Your change passes the checks, but a reviewer's tests show ${describeObjections(trial)}. A regression is a test that passes without your change.`,
    'Repair the cause. You cannot change these tests, and need not add them: they are committed with a change that passes them. ' +
      'If the task calls for the behaviour that they object to, leave your change as it is and say why. A person then reads both sides.',
    ...(hold === null ? [] : [`The reviewer says: ${hold}`]),
    trial.source,
    trial.output,
  ].join('\n\n');
}

/** The requirements that no test of the reproduction shows or refutes. */
export function requirementsLeft(
  measured: work.Measurements | undefined,
): work.RequirementResult[] {
  return measured?.reproduction?.requirements?.filter(({ status }) => status === 'left') ?? [];
}

function opinionReason(author: string, text: string, whyUnusable?: string): work.ReviewReason {
  const why =
    whyUnusable === undefined
      ? 'no test shows it'
      : `its tests are not usable, because ${whyUnusable}`;
  return {
    kind: 'reviewer',
    detail: `${author}: ${truncate(text, OPINION_CHARS_MAX, '...')} (an opinion: ${why})`,
  };
}
