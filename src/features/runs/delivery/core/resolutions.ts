/**
 * What a conflict resolution keeps of the change that it replaces, and what follows if it lacks a
 * hunk of either side.
 */
import type { work } from '../../contracts/index.ts';
import type { AccountedHunk } from '../../contracts/accounted-hunks.ts';
import { replyCount } from '../../agents/core/turns.ts';
import { failureText } from '../../verdict/core/failure-text.ts';
import { isAllowed } from '../../verdict/core/review.ts';
import { admissionReasons } from '../../verdict/core/screening/admissions.ts';

type Inherited = Pick<work.AttemptRecord, 'said' | 'explanation' | 'accounted' | 'approval'> & {
  readonly review: readonly work.ReviewReason[];
};

/** `screened` are the reasons for review that the resolution itself has. */
export function inheritedByResolution(
  task: work.TaskRecord,
  attempt: work.AttemptRecord,
  taken: work.TakeResult,
  screened: readonly work.ReviewReason[],
): Inherited {
  const { conflict, spec } = task;
  const { said: explanation = '' } = attempt;
  const isOnlyResolved =
    attempt.resolves !== undefined && conflict?.finished?.replies === replyCount(task);
  const description = isOnlyResolved ? conflict.finished.said : '';
  const { lost = [] } = taken;
  const accounted = lost.flatMap((loss) => asAccounted(loss) ?? []);
  const messages = {
    ...(description !== '' && { said: description, ...(explanation !== '' && { explanation }) }),
    ...(accounted.length > 0 && { accounted }),
  };
  const unaccounted = lost.filter((loss) => asAccounted(loss) === undefined);
  const review = [
    ...lossReasons(unaccounted, explanation),
    ...(spec.given ? admissionReasons(description) : []),
  ];

  const earlier = conflict?.approved?.approval;
  const { stillApproved = [], unapproved = [] } = taken;
  if (earlier === undefined) return { ...messages, review };

  // The text of a quarantine counts the agent's accepted changes, which may have become more.
  const wasQuarantined = stillApproved.some(({ kind }) => kind === 'quarantine');
  const reasons = [
    ...stillApproved,
    ...screened.filter(({ kind }) => wasQuarantined && kind === 'quarantine'),
  ];
  const pending = screened.filter(
    ({ detail }) => !reasons.some((reason) => reason.detail === detail),
  );
  const isOffline = pending.some(({ kind }) => kind === 'dependency' || kind === 'lock-file');
  const approval = reasons.length > 0 && {
    approval: { by: earlier.by, reasons, ...(isOffline && { isOffline }) },
  };

  const lapsed = pending.find(({ kind }) => earlier.reasons.some((reason) => reason.kind === kind));
  if (lapsed === undefined || unapproved.length === 0) return { ...messages, ...approval, review };
  const detail = `resolving a conflict changed what ${earlier.by} approved: ${unapproved.join('; ')}`;
  return { ...messages, ...approval, review: [{ kind: lapsed.kind, detail }, ...review] };
}

/**
 * Returns the question about the hunks that a resolution lacks. Each hunk is asked about once.
 * Restoring one can displace another, so a second question follows if only such hunks remain. Its
 * numbers continue those of the first.
 */
export function lossFeedback(
  run: work.RunRecord,
  task: work.TaskRecord,
  attempt: work.AttemptRecord,
  { lost = [] }: work.TakeResult,
): Pick<work.AttemptRecord, 'violations' | 'failure' | 'asked'> | null {
  const open = lost.filter((loss) => asAccounted(loss) === undefined);
  if (
    open.length === 0 ||
    attempt.editedBy !== undefined ||
    isAllowed(run, task.spec, 'incomplete')
  ) {
    return null;
  }

  const [first, second] = findQuestions(task);
  const earlier = first?.asked ?? [];
  const areAllNew =
    earlier.length > 0 &&
    open.every(({ hunk }) => hunk !== undefined && !earlier.includes(hunk.id));
  if (second !== undefined || (first !== undefined && !areAllNew)) return null;

  const violations = open.map(({ summary }): work.Violation => ({
    rule: 'work-lost',
    detail: summary,
  }));
  const hunks = open.map(({ summary, lines }, at) =>
    [`${earlier.length + at + 1}. ${summary}:`, ...lines].join('\n'),
  );
  const asked = [...earlier, ...open.flatMap(({ hunk }) => hunk?.id ?? [])];
  return { violations, asked, failure: [failureText({ violations }), ...hunks].join('\n\n') };
}

/** The resolutions of the task's current conflict that were sent back, oldest first. */
export function findQuestions({
  attempts,
}: Pick<work.TaskRecord, 'attempts'>): work.AttemptRecord[] {
  return attempts.filter(
    (attempt) => hasLostWork(attempt) && attempt.resolves === attempts.at(-1)!.resolves,
  );
}

/**
 * An answer still counts if its attempt then fails a check, so that the next attempt need not
 * repeat it.
 */
export function collectAnswers(task: work.TaskRecord): work.Answers | undefined {
  const [first, second] = findQuestions(task);
  if (first?.asked === undefined) return undefined;
  const later = task.attempts.filter(({ fence: attemptNumber }) => attemptNumber > first.fence);
  return {
    asked: second?.asked ?? first.asked,
    messages: later.flatMap(({ explanation, said }) => explanation ?? said ?? []),
  };
}

/** Whether the attempt is a resolution that was sent back. */
export function hasLostWork({ violations }: work.AttemptRecord): boolean {
  return violations.some(({ rule }) => rule === 'work-lost');
}

/**
 * An agent may replace the work of any task, but may drop only its own. A person decides about a
 * person's lines.
 */
function asAccounted({ hunk, lines, answer, author }: work.LostWork): AccountedHunk | undefined {
  if (hunk === undefined || answer === undefined || author === 'person') return undefined;
  const isOwn = hunk.side === 'own' && author === undefined;
  return 'dropped' in answer && !isOwn
    ? undefined
    : { path: hunk.path, side: hunk.side, lines, ...answer };
}

function lossReasons(lost: readonly work.LostWork[], explanation: string): work.ReviewReason[] {
  const details = lost.map(({ summary, lines }) =>
    [summary, ...lines.map((line) => line.replace(/^([+-])\s*/, '$1 '))].join(' | '),
  );
  if (lost.length > 0 && explanation !== '') {
    details.push(`its agent says: ${explanation.replaceAll(/\s+/g, ' ')}`);
  }
  return details.map((detail) => ({ kind: 'incomplete', detail }));
}
