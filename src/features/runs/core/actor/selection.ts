/**
 * The part of the run's actor that chooses which of a task's assessed changes goes on, and whether
 * it first goes back to its agent for more evidence. The chosen attempt becomes the task's last
 * one, so that review, replies and retries treat it like any other.
 */
import type { Json } from '../../../../core/kernel/index.ts';
import type { work } from '../../contracts/index.ts';
import { truncate } from '../../../../core/kernel/truncate.ts';
import { hasAnswerForAuthor, hasOlderReproduction } from '../../agents/core/revisions.ts';
import { isOutdated, mayCorrectReproduction, sinceRevision } from '../../agents/core/turns.ts';
import { findEarlierReview, findStandingReview } from '../../delivery/core/reviewer-tests.ts';
import { completionEvidence } from '../../verdict/core/completion.ts';
import { compareCandidates, rankContenders } from '../../verdict/core/ranking.ts';
import { allowedKinds, isAllowed } from '../../verdict/core/review.ts';
import {
  correctionRequest,
  evidenceFeedback,
  reproductionFeedback,
  shortfallReasons,
} from '../../verdict/core/shortfalls.ts';
import { type Contender, isContender, lastAttempt, withAttempt } from '../records.ts';
import type { BaseTask, UnqueuedTask } from '../task-states.ts';
import { toAwaitingReviewer, toRunnable } from '../task-transitions.ts';
import { DETAIL_MAX, FAILURE_MAX } from './bounds.ts';
import type { RunState } from './run-state.ts';

export class Selection {
  readonly #state: RunState;

  constructor(state: RunState) {
    this.#state = state;
  }

  /** Ends the round of candidates, and records how they compare. */
  closeRound<T extends BaseTask>(task: T): T {
    const { run, evidence } = this.#state.active.spec;
    const comparison = compareCandidates(task, evidence!.candidates! - task.round!.left.length);
    this.#state.effects.audit({
      kind: 'decision',
      body: { run, task: task.spec.id, compared: comparison as unknown as Json },
    });
    return { ...task, round: null, comparison };
  }

  /**
   * Goes on with the best change that passed the checks, and returns false if there is none. With
   * `mayRetry`, the change is sent back if its agent could improve the evidence. Before it is held
   * for failing the reproduction, that one's author is asked. A reproduction that is older than a
   * person's reply is revised before either, and one whose author had asked is written.
   */
  chooseBest({ revision, ...unchosen }: BaseTask, mayRetry: boolean): boolean {
    const best = bestContender(unchosen);
    if (best === undefined) return false;

    const task = withChosen(unchosen, best);
    if (revision === undefined && needsRevision(task, best)) {
      this.#state.putTask(
        toRunnable(task, {
          revision: 'writing',
          detail: 'its reproduction is revised after the reply',
        }),
      );
      return true;
    }

    const feedback = mayRetry ? this.#feedback(task, best) : null;
    const correcting = this.#correctionRequest(task, best);
    if (feedback !== null) {
      this.#sendBack(task, best, feedback);
    } else if (correcting !== null) {
      this.#state.putTask(
        toRunnable(task, { correcting, detail: 'its reproduction goes back to the author' }),
      );
    } else {
      this.submit(
        withAttempt(withoutAuthorsTurn(task), {
          ...best,
          outcome: 'running',
          endedAt: null,
          failure: '',
        }),
      );
    }
    return true;
  }

  /**
   * Passes the last attempt's change to the reviewer agent if one applies, and otherwise to the
   * landing queue.
   */
  submit(task: UnqueuedTask): void {
    const run = this.#state.active;
    const attempt = lastAttempt(task);
    const enqueue = (fields: Partial<work.AttemptRecord>): void =>
      this.#state.enqueue(withAttempt(task, { ...attempt, ...fields }), attempt);
    const skipsReviewer =
      run.spec.reviewer === undefined ||
      this.#state.competes(task) ||
      isAllowed(run, task.spec, 'reviewer');
    if (skipsReviewer) return enqueue({});

    const isApproved = attempt.approval?.reasons.some(({ kind }) => kind === 'reviewer') === true;
    const reviewWithTests = findEarlierReview(task);
    const standing = isApproved
      ? { ...(reviewWithTests && { reviewWithTests }) }
      : findStandingReview(task);
    if (standing !== undefined) return enqueue(standing);

    const failsReproduction = attempt.assessment?.measured?.reproduction?.status === 'fails';
    if (failsReproduction && !isAllowed(run, task.spec, 'reproduction')) {
      return enqueue({ isReviewPostponed: true });
    }
    this.#state.putTask(toAwaitingReviewer(task));
  }

  /** Returns what to show the author of the reproduction, or null if no correction is due. */
  #correctionRequest(task: work.TaskRecord, best: Contender): string | null {
    const isPassed = sinceRevision(task).some(
      ({ assessment }) => assessment?.measured?.reproduction?.status === 'passes',
    );
    // A person's edits start no agent.
    if (
      isPassed ||
      best.editedBy !== undefined ||
      task.hasNewReply === true ||
      hasOlderReproduction(task)
    ) {
      return null;
    }
    return mayCorrectReproduction(this.#state.active, task)
      ? correctionRequest(best.assessment.measured)
      : null;
  }

  /**
   * Returns what to tell the agent, or null if another attempt is not allowed or would not help.
   */
  #feedback(task: work.TaskRecord, best: Contender): string | null {
    const run = this.#state.active;
    const { limits, evidence } = run.spec;
    const sentBack = task.attempts
      .filter(isContender)
      .filter(({ outcome }) => outcome === 'sent-back');
    // An agent that returns the same diff stands by it.
    const isRepeated = sentBack.some(({ patch }) => patch?.sha256 === best.patch?.sha256);
    const hasAttemptsLeft = task.failures + 1 < limits.attemptsMax && task.escalated !== true;
    if (
      isRepeated ||
      !hasAttemptsLeft ||
      best.editedBy !== undefined ||
      best.assessment.untested !== undefined
    ) {
      return null;
    }
    if (isOutdated(task, best)) return null;

    const completion = completionEvidence(best, best.assessment, allowedKinds(run, task.spec));
    // A change is sent back only once for a weak label.
    const wasAsked = sentBack.some(
      ({ assessment }) => assessment.measured?.reproduction?.status !== 'fails',
    );
    return (
      reproductionFeedback(completion) ??
      (wasAsked ? null : evidenceFeedback(evidence?.require, completion))
    );
  }

  #sendBack(task: UnqueuedTask, best: Contender, feedback: string): void {
    const { run, evidence } = this.#state.active.spec;
    const completion = completionEvidence(
      best,
      best.assessment,
      allowedKinds(this.#state.active, task.spec),
    );
    const { kind, detail } = shortfallReasons(evidence?.require, completion)[0]!;
    const attempt = {
      ...best,
      outcome: 'sent-back' as const,
      failure: truncate(feedback, FAILURE_MAX, ''),
    };
    this.#state.putTask(
      toRunnable(withAttempt(task, attempt), {
        detail: truncate(`${kind}: ${detail}`, DETAIL_MAX, ''),
        failures: task.failures + 1,
      }),
    );

    const body = {
      run,
      task: task.spec.id,
      fence: best.fence,
      agent: best.agent,
      sentBack: kind,
      detail: truncate(detail, DETAIL_MAX, ''),
    };
    this.#state.effects.audit({ kind: 'decision', body });
  }
}

export function bestContender(task: BaseTask): Contender | undefined {
  return rankContenders(task)[0];
}

/** Returns the task with this contender as the last attempt, and with that agent's session. */
export function withChosen(task: BaseTask, best: Contender): UnqueuedTask {
  const attempts = [
    ...task.attempts.filter(({ fence: attemptNumber }) => attemptNumber !== best.fence),
    best,
  ];
  return {
    ...task,
    attempts,
    session: best.session ?? null,
    slot: best.slot ?? 0,
    workspace: null,
    landing: null,
  };
}

/**
 * Returns the task with no contender left, because a change was decided on or a person has stepped
 * in.
 */
export function withoutContenders<T extends BaseTask>(task: T): T {
  const attempts = task.attempts.map((attempt) => {
    if (!isContender(attempt)) return attempt;
    // A change that was sent back keeps that outcome, and is told apart by no longer having an
    // assessment.
    const { assessment: _assessment, ...withdrawn } = attempt;
    return attempt.outcome === 'candidate'
      ? { ...attempt, outcome: 'outscored' as const }
      : withdrawn;
  });
  return { ...withoutAuthorsTurn(task), attempts };
}

/**
 * A person's edits start no agent, and a reply that is still unread leads to another change first.
 */
function needsRevision(task: work.TaskRecord, { assessment, editedBy }: Contender): boolean {
  const fails = assessment.measured?.reproduction?.status === 'fails';
  const isDue = (fails && hasOlderReproduction(task)) || hasAnswerForAuthor(task);
  return (
    isDue && editedBy === undefined && task.hasNewReply !== true && task.correcting === undefined
  );
}

function withoutAuthorsTurn<T extends BaseTask>({
  correcting: _correcting,
  revision: _revision,
  ...task
}: T): T {
  return task as T;
}
