/**
 * The part of the run's actor that handles review. It runs the optional reviewer agent, holds
 * changes that need a person's review, and applies that person's approval or rejection.
 */
import type { work } from '../../contracts/index.ts';
import type { Json } from '../../../../core/kernel/index.ts';
import { truncate } from '../../../../core/kernel/truncate.ts';
import type { ActivityOutcome } from '../../../../core/ports/index.ts';
import { agentScopes } from '../../agents/core/halted-agents.ts';
import { amendmentCount } from '../../agents/core/revisions.ts';
import {
  interruptedSpending,
  agentSpending,
  describeOutcome,
  type Spending,
  wasInterrupted,
} from '../outcomes.ts';
import { reviewerPayload } from '../payloads.ts';
import { isActive, isReviewing, lastAttempt, queuedAttempt, withAttempt } from '../records.ts';
import type { QueuedTask, RunnableTask, ReviewingTask, UnqueuedTask } from '../task-states.ts';
import { toHeld, toRunnable, toReviewing } from '../task-transitions.ts';
import {
  allowedKinds,
  extendApproval,
  reasonsAsJson,
  boundedReasons,
} from '../../verdict/core/review.ts';
import { assessedLabel, completionEvidence, taskEvidence } from '../../verdict/core/completion.ts';
import { objectionFeedback, objectionReasons, readReview } from '../../verdict/core/objections.ts';
import { withoutContenders } from './selection.ts';
import { INTERRUPTIONS_MAX, DETAIL_MAX, FAILURE_MAX } from './bounds.ts';
import { activityKey, type RunState } from './run-state.ts';
import type { Metering } from './metering.ts';

export class Reviews {
  readonly #state: RunState;
  readonly #metering: Metering;

  constructor(state: RunState, metering: Metering) {
    this.#state = state;
    this.#metering = metering;
  }

  startReviewer(task: RunnableTask, reviewer: work.AgentSpec, budget: number | null): void {
    const payload = reviewerPayload(this.#state.active, task, this.#state.tasks, reviewer);
    const next = { ...toReviewing(task, reviewer.name, budget), step: task.step + 1 };
    this.#state.putTask(next);

    this.#state.effects.perform(activityKey(next, 'review'), {
      name: 'work.review',
      kind: 'once',
      payload,
      fence: next.step,
      attempt: 1,
      deadline: null,
      scopes: agentScopes(reviewer),
    });
  }

  /**
   * Handles the reviewer agent's result and charges its cost. The reviewer can hold a change for a
   * person but cannot reject it. An unclear answer holds the change too. Held or not, the change is
   * queued for its checks.
   *
   * The review is repeated later in three cases:
   * - It was interrupted, as by a server of the user's (`exposedServer`).
   * - The model provider refused it (`provider`).
   * - It exceeded a limit of the agent or of the whole run (`over`).
   *
   * The task is `ready` if a halt kept the reviewer from starting.
   */
  onReviewer(
    reviewed: ReviewingTask | RunnableTask,
    outcome: ActivityOutcome<work.ReviewerResult>,
  ): void {
    const reviewer = this.#state.active.spec.reviewer!;
    const stopped = wasInterrupted(outcome);
    const reviewerStarted = isReviewing(reviewed) && (stopped || reviewed.metered != null);
    const interrupted = reviewerStarted
      ? interruptedSpending(reviewer, reviewed.metered, reviewed.reviewer.budget)
      : null;
    const task = this.#chargeReviewer(
      reviewed,
      reviewer,
      outcome.status === 'done' ? agentSpending(outcome.value) : interrupted,
    );

    const requeued = { ...toRunnable(task, { reviewer: { budget: null } }), metered: null };
    if (outcome.status === 'done') {
      const { provider, over, exposedServer } = outcome.value;
      if (exposedServer !== undefined) {
        return this.#state.putTask({
          ...requeued,
          detail: truncate(this.#metering.serverExposed(exposedServer), DETAIL_MAX, ''),
        });
      }
      if (provider !== undefined) {
        return this.#state.putTask({
          ...requeued,
          detail: truncate(this.#metering.providerRefused(reviewer.name, provider), DETAIL_MAX, ''),
        });
      }

      this.#metering.providerServed(reviewer.name);
      const detail = this.#metering.limitReached(over);
      if (detail !== null) return this.#state.putTask({ ...requeued, detail });
    } else if (stopped) {
      const interruptions =
        task.interruptions + (reviewerStarted && !this.#state.limitReached ? 1 : 0);
      if (interruptions < INTERRUPTIONS_MAX) {
        return this.#state.putTask({
          ...requeued,
          interruptions,
          detail: describeOutcome(outcome),
        });
      }
    }

    const result =
      outcome.status === 'done'
        ? outcome.value
        : { hold: `it could not run: ${describeOutcome(outcome)}` };
    this.#recordReview(task, reviewer, result);
  }

  #chargeReviewer(
    task: UnqueuedTask,
    reviewer: work.AgentSpec,
    spending: Spending | null,
  ): UnqueuedTask {
    const cost = spending === null ? 0 : (this.#metering.charge(task, spending, reviewer) ?? 0);
    const last = lastAttempt(task);
    const modelField = spending?.model === undefined ? {} : { reviewModel: spending.model };
    return withAttempt(task, {
      ...last,
      ...modelField,
      reviewCost: Math.max(last.reviewCost ?? 0, cost),
    });
  }

  #recordReview(
    task: UnqueuedTask,
    reviewer: work.AgentSpec,
    result: Parameters<typeof readReview>[1],
  ): void {
    const before = lastAttempt(task);
    const { reasons, review } = readReview(reviewer.name, result);
    const attempt = {
      ...before,
      review: [...(before.review ?? []), ...boundedReasons(reasons)],
      ...(review && { reviewWithTests: review }),
    };

    const { fence, change } = attempt;
    const verdict = {
      reviewer: reviewer.name,
      hold: result.hold,
      ...(review && { tests: review.tests.files.sha256 }),
    };
    this.#state.effects.audit({
      kind: 'decision',
      body: { run: this.#state.active.spec.run, task: task.spec.id, fence, change, ...verdict },
    });
    this.#state.enqueue({ ...withAttempt(task, attempt), reviewer: null, metered: null }, attempt);
  }

  /**
   * Returns a checked change to its agent with the reviewer's failing tests. It stays a contender,
   * in case the answer is worse.
   */
  sendBack(task: QueuedTask): void {
    const run = this.#state.active;
    const queued = queuedAttempt(task);
    const trial = queued.reviewerTrial!;
    const reviewWithTests = { ...queued.reviewWithTests!, shown: trial.objections };
    const { verifiedBy = [], measured } = task.landing.found!;
    const label = assessedLabel(queued, task.landing.found, allowedKinds(run, task.spec));
    const attempt: work.AttemptRecord = {
      ...queued,
      outcome: 'sent-back',
      endedAt: this.#state.now,
      failure: truncate(objectionFeedback(reviewWithTests, trial), FAILURE_MAX, ''),
      reviewWithTests,
      assessment: {
        crossTests: [],
        ...queued.assessment,
        verifiedBy,
        label,
        ...(measured && { measured }),
      },
      ...(task.session !== null && { session: task.session }),
    };

    const detail = truncate(objectionReasons(reviewWithTests, trial)[0]!.detail, DETAIL_MAX, '');
    const next = { ...withAttempt(withoutContenders(task), attempt), landing: null };
    this.#state.putTask(
      toRunnable(next, {
        detail,
        failures: task.failures + 1,
        objectedAtReply: amendmentCount(task),
      }),
    );
    const body = {
      run: run.spec.run,
      task: task.spec.id,
      fence: attempt.fence,
      agent: attempt.agent,
      sentBack: 'reviewer',
      detail,
    };
    this.#state.effects.audit({ kind: 'decision', body });
  }

  /**
   * Holds a checked change for a person. Its git ref is kept, and no agent works on the task in the
   * meantime.
   */
  holdForReview(task: QueuedTask, reasons: readonly work.ReviewReason[]): void {
    const attempt = { ...queuedAttempt(task), outcome: 'held' as const, endedAt: this.#state.now };
    const { fence, agent, change } = attempt;
    const detail = truncate(`${reasons[0]!.kind}: ${reasons[0]!.detail}`, DETAIL_MAX, '');
    const allowed = allowedKinds(this.#state.active, task.spec);
    const { evidence } = taskEvidence(
      task,
      completionEvidence(attempt, task.landing.found, allowed),
    );
    const found = evidence === undefined ? {} : { evidence };
    this.#state.putTask({
      ...toHeld(withoutContenders(withAttempt(task, attempt)), reasons, detail),
      ...found,
    });

    const body = {
      run: this.#state.active.spec.run,
      task: task.spec.id,
      fence,
      agent,
      change,
      held: reasonsAsJson(reasons),
    };
    this.#state.effects.audit({ kind: 'decision', body: { ...body, ...found } as unknown as Json });
  }

  /**
   * Applies a person's decision about a held change. If the run has ended, the decision is ignored
   * unless `reopen` is set. The run then starts a new session in the `draining` phase, in which
   * approved changes land but no agent starts.
   */
  onDecision({ task: id, change, decision, comment, by, reopen, policy }: work.Review): void {
    const heldTask = this.#state.tasks.get(id);
    if (heldTask?.state !== 'held' || lastAttempt(heldTask).change !== change) return;

    const run = this.#state.active;
    if (!isActive(run)) {
      if (!reopen) return;
      const sessions = run.sittings + 1;
      const deadline = this.#state.now + run.spec.limits.wallTime;
      this.#state.putRun({
        ...run,
        phase: 'draining',
        reason: 'review',
        detail: '',
        held: [],
        endedAt: null,
        deadline,
        sittings: sessions,
      });
      this.#state.auditSession(policy);
    }

    const attempt = lastAttempt(heldTask);
    const reasons = heldTask.needsReview ?? [];
    const { evidence: _outdated, ...task } = { ...heldTask, needsReview: [] };
    const { fence, agent, patch } = attempt;
    const body = {
      run: run.spec.run,
      task: id,
      fence,
      agent,
      change,
      diff: patch?.sha256 ?? null,
      by,
      comment,
    };

    if (decision === 'approve') {
      this.#state.effects.audit({
        kind: 'decision',
        body: { ...body, approved: reasonsAsJson(reasons) },
      });
      const approved = {
        ...attempt,
        outcome: 'running' as const,
        endedAt: null,
        approval: extendApproval(attempt, by, reasons),
      };
      return this.#state.enqueue(withAttempt(task, approved), approved);
    }

    this.#state.includeInSession(heldTask);
    this.#state.effects.audit({
      kind: 'decision',
      body: { ...body, refused: ['rejected-in-review'] },
    });
    const violations: work.Violation[] = [{ rule: 'rejected-in-review', detail: comment }];
    const failure = `A person reviewed your change and rejected it:\n\n${comment}`;
    const rejected = withAttempt(task, { ...attempt, outcome: 'refused', violations, failure });
    // Reset the count to one failure, so that the same agent continues from its diff even if the
    // task had used up its attempts.
    this.#state.putTask(
      toRunnable(rejected, {
        failures: 1,
        detail: truncate(`rejected in review: ${comment}`, DETAIL_MAX, ''),
      }),
    );
  }
}
