/** What a conflict resolution keeps of the change that it replaces, and what follows if it loses work. */
import type { work } from '../../../../core/contracts/index.ts';
import { replyCount } from '../../agents/core/turns.ts';
import { failureText } from '../../verdict/core/failure-text.ts';
import { isAllowed } from '../../verdict/core/review.ts';
import { admissionReasons } from '../../verdict/core/screening/admissions.ts';

type Inherited = Pick<work.AttemptRecord, 'said' | 'explanation' | 'approval'> & {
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
  const isOnlyResolved = attempt.resolves !== undefined && conflict?.finished?.replies === replyCount(task);
  const description = isOnlyResolved ? conflict.finished.said : '';
  const messages = description === '' ? {} : { said: description, ...(explanation !== '' && { explanation }) };
  const review = [...lossReasons(taken, explanation), ...(spec.given ? admissionReasons(description) : [])];

  const earlier = conflict?.approved?.approval;
  const { stillApproved = [], unapproved = [] } = taken;
  if (earlier === undefined) return { ...messages, review };

  // The text of a quarantine counts the agent's accepted changes, which may have become more.
  const wasQuarantined = stillApproved.some(({ kind }) => kind === 'quarantine');
  const reasons = [...stillApproved, ...screened.filter(({ kind }) => wasQuarantined && kind === 'quarantine')];
  const pending = screened.filter(({ detail }) => !reasons.some((reason) => reason.detail === detail));
  const isOffline = pending.some(({ kind }) => kind === 'dependency' || kind === 'lock-file');
  const approval = reasons.length > 0 && { approval: { by: earlier.by, reasons, ...(isOffline && { isOffline }) } };

  const lapsed = pending.find(({ kind }) => earlier.reasons.some((reason) => reason.kind === kind));
  if (lapsed === undefined || unapproved.length === 0) return { ...messages, ...approval, review };
  const detail = `resolving a conflict changed what ${earlier.by} approved: ${unapproved.join('; ')}`;
  return { ...messages, ...approval, review: [{ kind: lapsed.kind, detail }, ...review] };
}

/** Returns what to tell the agent about the work that it lost. That happens once for each conflict, and then the change is held. */
export function lossFeedback(
  run: work.RunRecord,
  task: work.TaskRecord,
  attempt: work.AttemptRecord,
  { lost = [] }: work.TakeResult,
): Pick<work.AttemptRecord, 'violations' | 'failure'> | null {
  const wasTold = task.attempts.some((earlier) => hasLostWork(earlier) && earlier.resolves === attempt.resolves);
  if (lost.length === 0 || wasTold || attempt.editedBy !== undefined || isAllowed(run, task.spec, 'incomplete')) return null;

  const violations = lost.map(({ summary }): work.Violation => ({ rule: 'work-lost', detail: summary }));
  const hunks = lost.map(({ summary, lines }) => [`${summary}:`, ...lines].join('\n'));
  return { violations, failure: [failureText({ violations }), ...hunks].join('\n\n') };
}

/** Whether the attempt is a resolution that was sent back. */
export function hasLostWork({ violations }: work.AttemptRecord): boolean {
  return violations.some(({ rule }) => rule === 'work-lost');
}

function lossReasons({ lost = [] }: work.TakeResult, explanation: string): work.ReviewReason[] {
  const details = lost.map(({ summary, lines }) =>
    [summary, ...lines.map((line) => line.replace(/^([+-])\s*/, '$1 '))].join(' | '),
  );
  if (lost.length > 0 && explanation !== '') details.push(`its agent says: ${explanation.replaceAll(/\s+/g, ' ')}`);
  return details.map((detail) => ({ kind: 'incomplete', detail }));
}
