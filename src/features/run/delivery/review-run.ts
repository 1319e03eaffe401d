/**
 * Implements `skein approve` and `skein reject`. It sends the decision to the run's host, or opens the run for it, and waits for
 * the result.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { work } from '../../../core/contracts/index.ts';
import type { Places } from '../../../runtime/embedded/index.ts';
import { personOf, sendSigned, wellFormed } from './signed-commands.ts';
import { refuse } from '../../../platform/problem.ts';
import type { LiveRun, ReviewDecision, RunView } from '../types.ts';
import type { Outcome } from '../../../platform/types.ts';

const POLL_MS = 200;
const COMMENT_MAX = 8000;

export interface ReviewSite {
  readonly repository: string;
  readonly places: Places;
  /** Returns the run's committed state, and whether a process has the run open. */
  read(): Promise<Outcome<{ readonly view: RunView; readonly live: boolean }>>;
  open(view: RunView, review: work.Review): Promise<Outcome<LiveRun>>;
}

/** Resolves with the run's state once the decision has taken effect: an approved change has landed or failed its checks. */
export async function reviewRun(site: ReviewSite, run: string, wish: ReviewDecision): Promise<Outcome<RunView>> {
  const before = await site.read();
  if (!before.ok) return before;
  const asked = await reviewOf(site.repository, before.value.view, wish);
  if (!asked.ok) return asked;
  const review = asked.value;
  const { step, fence } = taskOf(before.value.view, wish.task)!;
  /**
   * The number of the session (`sittings`) that received the decision. A session that is just ending ignores it, so it is sent to
   * the next one too.
   */
  let sent: number | null = null;
  for (let state = before; ;) {
    const { view, live } = state.value;
    const task = taskOf(view, wish.task)!;
    // If an approved change is held again, its step number has advanced.
    const taken = task.state !== 'held' || task.step !== step;
    if (taken && (!live || task.landing === null)) return confirmed(view, review, fence);
    if (!live) {
      const ended = await reopened(site, view, review);
      return ended.ok ? confirmed(ended.value, review, fence) : ended;
    }
    if (!taken && sent !== view.run.sittings) {
      const reply = await sendSigned(site.places, 'review', review);
      if (reply.kind === 'no-answer') return refuse('refused', reply.detail, [], `skein status ${run}`);
      if (reply.kind === 'answer' && !reply.answer.ok) return refuse('refused', reply.answer.detail, [], `skein status ${run}`);
      if (reply.kind === 'answer') sent = view.run.sittings;
    }
    await sleep(POLL_MS);
    const next = await site.read();
    if (!next.ok) return next;
    state = next;
  }
}

/** Checks that this decision was the one recorded. The run ignores it if another person decided first. */
function confirmed(view: RunView, { run, task, decision, comment }: work.Review, fence: number): Outcome<RunView> {
  const { state, attempts } = taskOf(view, task)!;
  const { approval, violations } = attempts.find((attempt) => attempt.fence === fence)!;
  const rejection = violations.find(({ rule }) => rule === 'rejected-in-review');
  const recorded =
    decision === 'approve' ? approval !== undefined : rejection !== undefined && comment.startsWith(rejection.detail);
  if (recorded) return { ok: true, value: view };
  return refuse('refused', `another decision about task ${task} came first; the task is now ${state}`, [], `skein status ${run}`);
}

async function reopened(site: ReviewSite, view: RunView, review: work.Review): Promise<Outcome<RunView>> {
  const { phase } = view.run;
  if (phase !== 'stopped' && phase !== 'finished') {
    const next = `skein resume ${review.run}, then ${review.decision} it`;
    return refuse('refused', `run ${review.run} was interrupted, and opening it would restart its agents`, [], next);
  }
  const policy = (await import('../../../platform/policy/policy.ts')).policyOnRecord(site.repository);
  const live = await site.open(view, { ...review, reopen: true, ...(policy === null ? {} : { policy }) });
  return live.ok ? { ok: true, value: await live.value.ended } : live;
}

async function reviewOf(repository: string, view: RunView, wish: ReviewDecision): Promise<Outcome<work.Review>> {
  const { run } = view.run.spec;
  const { decision } = wish;
  const comment = wellFormed(wish.comment ?? '');
  const task = taskOf(view, wish.task);
  if (task === undefined) return refuse('usage', `run ${run} has no task ${wish.task}`, [], `skein review ${run}`);
  if (task.state !== 'held')
    return refuse('refused', `task ${wish.task} does not need review: it is ${task.state}`, [], `skein review ${run}`);
  const change = task.attempts.at(-1)!.change!;
  if (wish.change !== undefined && (wish.change.length < 7 || !change.startsWith(wish.change))) {
    const what = `task ${wish.task} holds the change ${change.slice(0, 12)}, not ${wish.change}`;
    return refuse('refused', what, [], `skein review ${run}`);
  }
  if (decision === 'reject' && comment.trim() === '')
    return refuse(
      'usage',
      'a rejection needs a reason, which the next attempt receives',
      [],
      `skein reject ${run} TASK -m REASON`,
    );
  if (comment.length > COMMENT_MAX)
    return refuse('usage', `the reason has ${comment.length} characters; the limit is ${COMMENT_MAX}`, [], 'shorten it');
  const by = await personOf(repository, wish.by);
  return { ok: true, value: { run, task: wish.task, change, decision, comment, by, reopen: false } };
}

function taskOf({ tasks }: RunView, id: string): work.TaskRecord | undefined {
  return tasks.find(({ spec }) => spec.id === id);
}
