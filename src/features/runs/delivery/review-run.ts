/**
 * Implements `skein approve` and `skein reject`. It sends the decision to the run's host, or opens
 * the run for it, and waits for the result. A rejection resumes a run that has ended, as a reply
 * does.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { work } from '../contracts/index.ts';
import type { Places } from '../../../runtime/embedded/index.ts';
import { dismissedField } from './dismissals.ts';
import { resolvePersonName, sendSigned, wellFormed } from './signed-commands.ts';
import { nextStep } from '../../../platform/next-step.ts';
import { refuse } from '../../../platform/problem.ts';
import type { LiveRun, ReviewDecision, RunView } from '../types.ts';
import type { Outcome } from '../../../platform/types.ts';

const POLL_MS = 200;
const COMMENT_MAX = 8000;
const COMMIT_PREFIX_MIN = 7;

export interface ReviewSite {
  readonly repository: string;
  readonly places: Places;
  /** Returns the run's committed state, and whether a process has the run open. */
  read(): Promise<Outcome<{ readonly view: RunView; readonly live: boolean }>>;
  open(view: RunView, review: work.Review): Promise<Outcome<LiveRun>>;
  /** Resumes the run with a rejection. Absent if only a fleet may continue the run. */
  readonly resumeWith?: (rejection: work.Review) => Promise<Outcome<LiveRun>>;
}

/**
 * Resolves with the run's state once the decision has taken effect: an approved change is ready
 * or has failed its checks.
 */
export async function reviewRun(
  site: ReviewSite,
  run: string,
  request: ReviewDecision,
): Promise<Outcome<RunView>> {
  const before = await site.read();
  if (!before.ok) return before;
  const built = await buildReview(site.repository, before.value.view, request);
  if (!built.ok) return built;

  const review = built.value;
  const { step, attempts } = findTaskRecord(before.value.view, request.task)!;
  const { fence: attemptNumber } = attempts.at(-1)!;
  /**
   * The number of the session that received the decision (`run.sittings` counts sessions). A
   * session that is just ending ignores a decision, so it is sent again if a new session begins.
   */
  let sentInSession: number | null = null;
  let state = before;

  for (;;) {
    const { view, live } = state.value;
    const task = findTaskRecord(view, request.task)!;
    // The decision has been applied if the task is no longer held. It has also been applied if
    // `step`, the count of the task's activities, has advanced: the change has then been held
    // again.
    const isApplied = task.state !== 'held' || task.step !== step;
    if (isApplied && (!live || task.landing === null)) {
      return confirmDecision(view, review, attemptNumber);
    }

    if (!live) {
      const resumed = review.decision === 'reject' ? await site.resumeWith?.(review) : undefined;
      if (resumed?.ok === true) {
        return followRejection(resumed.value, review, attemptNumber, request.onResume);
      }
      // A rejection is recorded even if the run cannot continue now, as when the daily budget is
      // spent.
      const ended = await decideByReopening(site, view, review);
      return ended.ok ? confirmDecision(ended.value, review, attemptNumber) : ended;
    }

    if (!isApplied && sentInSession !== view.run.sittings) {
      const reply = await sendSigned(site.places, 'review', review);
      if (reply.kind === 'no-answer') {
        return refuse({ kind: 'refused', what: reply.detail, ...nextStep('show-run', run) });
      }
      if (reply.kind === 'answer' && !reply.answer.ok) {
        return refuse({ kind: 'refused', what: reply.answer.detail, ...nextStep('show-run', run) });
      }
      if (reply.kind === 'answer') sentInSession = view.run.sittings;
    }

    await sleep(POLL_MS);
    const next = await site.read();
    if (!next.ok) return next;
    state = next;
  }
}

/** Hands the resumed run to the caller, or else waits until it has ended. */
async function followRejection(
  resumed: LiveRun,
  rejection: work.Review,
  attemptNumber: number,
  onResume: ReviewDecision['onResume'],
): Promise<Outcome<RunView>> {
  const confirmed = confirmDecision(resumed.view(), rejection, attemptNumber);
  if (!confirmed.ok || onResume === undefined) {
    return confirmDecision(await resumed.ended, rejection, attemptNumber);
  }
  onResume(resumed);
  return confirmed;
}

/**
 * Checks that this decision was the one recorded for the given attempt. The run ignores a decision
 * if another person decided first.
 */
function confirmDecision(
  view: RunView,
  { run, task, decision, comment }: work.Review,
  attemptNumber: number,
): Outcome<RunView> {
  const { state, attempts } = findTaskRecord(view, task)!;
  const { approval, violations } = attempts.find((attempt) => attempt.fence === attemptNumber)!;
  const rejection = violations.find(({ rule }) => rule === 'rejected-in-review');
  const isApproved = approval !== undefined;
  const isRejected = rejection !== undefined && comment.startsWith(rejection.detail);
  const isRecorded = decision === 'approve' ? isApproved : isRejected;
  if (isRecorded) return { ok: true, value: view };

  return refuse({
    kind: 'refused',
    what: `another decision about task ${task} came first; the task is now ${state}`,
    ...nextStep('show-run', run),
  });
}

async function decideByReopening(
  site: ReviewSite,
  view: RunView,
  review: work.Review,
): Promise<Outcome<RunView>> {
  const { phase } = view.run;
  if (phase !== 'stopped' && phase !== 'finished') {
    const next = `skein resume ${review.run}, then ${review.decision} it`;
    const what = `run ${review.run} was interrupted, and opening it would restart its agents`;
    return refuse({ kind: 'refused', what, next, step: { action: 'resume-run', run: review.run } });
  }

  const { activePolicyReference } = await import('../../../platform/policy/policy.ts');
  const policy = activePolicyReference(site.repository);
  const dismissed = await dismissedField(site.repository, view, review.task);
  const reopening: work.Review = { ...review, reopen: true, ...dismissed };
  if (policy !== null) reopening.policy = policy;

  const live = await site.open(view, reopening);
  return live.ok ? { ok: true, value: await live.value.ended } : live;
}

async function buildReview(
  repository: string,
  view: RunView,
  request: ReviewDecision,
): Promise<Outcome<work.Review>> {
  const { run } = view.run.spec;
  const { decision } = request;
  const comment = wellFormed(request.comment ?? '');
  const task = findTaskRecord(view, request.task);
  if (task === undefined) {
    return refuse({
      kind: 'usage',
      what: `run ${run} has no task ${request.task}`,
      ...nextStep('review', run),
    });
  }
  if (task.state !== 'held') {
    return refuse({
      kind: 'refused',
      what: `task ${request.task} does not need review: it is ${task.state}`,
      ...nextStep('review', run),
    });
  }

  const change = task.attempts.at(-1)!.change!;
  const reviewed = request.change;
  const isOtherChange =
    reviewed !== undefined && (reviewed.length < COMMIT_PREFIX_MIN || !change.startsWith(reviewed));
  if (isOtherChange) {
    const what = `task ${request.task} holds another change than the one that you reviewed`;
    return refuse({
      kind: 'refused',
      what,
      next: `skein review ${run}`,
      step: { action: 'review', run, task: request.task },
    });
  }

  if (decision === 'reject' && comment.trim() === '') {
    return refuse({
      kind: 'usage',
      what: 'a rejection needs a reason, which the next attempt receives',
      next: `skein reject ${run} TASK -m REASON`,
      step: { action: 'correct-input' },
    });
  }
  if (comment.length > COMMENT_MAX) {
    return refuse({
      kind: 'usage',
      what: `the reason has ${comment.length} characters; the limit is ${COMMENT_MAX}`,
      next: 'shorten it',
    });
  }

  const by = await resolvePersonName(repository, request.by);
  return {
    ok: true,
    value: { run, task: request.task, change, decision, comment, by, reopen: false },
  };
}

function findTaskRecord({ tasks }: RunView, id: string): work.TaskRecord | undefined {
  return tasks.find(({ spec }) => spec.id === id);
}
