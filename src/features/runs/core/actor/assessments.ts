/**
 * The part of the run's actor that assesses a change: it has the full checks run and the evidence
 * gathered at the change's own base, before the change is queued for landing. The workspace is kept
 * until then, so that an interrupted assessment starts again from the agent's edits.
 */
import type { work } from '../../contracts/index.ts';
import { isTryingCandidates } from '../../agents/core/turns.ts';
import { assessPayload } from '../../delivery/core/assessment.ts';
import { failureText } from '../../verdict/core/failure-text.ts';
import { assessedLabel, withMissingReproduction } from '../../verdict/core/completion.ts';
import { allowedKinds, boundedReasons } from '../../verdict/core/review.ts';
import { lastAttempt, withAttempt } from '../records.ts';
import type { RunnableTask, UnqueuedTask } from '../task-states.ts';
import { toAssessing } from '../task-transitions.ts';
import type { Retries } from './retries.ts';
import type { RunState } from './run-state.ts';
import { bestContender, type Selection, withChosen, withoutContenders } from './selection.ts';

export class Assessments {
  readonly #state: RunState;
  readonly #retries: Retries;
  readonly #selection: Selection;

  constructor(state: RunState, retries: Retries, selection: Selection) {
    this.#state = state;
    this.#retries = retries;
    this.#selection = selection;
  }

  start(task: UnqueuedTask): void {
    const payload = assessPayload(this.#state.active, this.#state.tasks, task, this.#state.now);
    this.#state.perform(toAssessing(task), 'assess', 'work.assess', 'idempotent', payload);
  }

  /**
   * Assesses the best change again, after the reproduction was revised. What the earlier version
   * said of any change is void.
   */
  repeat(revised: RunnableTask): void {
    const best = bestContender(revised)!;
    const task = withChosen(revised, best);
    const { measured: _outdated, ...assessment } = best.assessment;
    const next = withoutContenders(
      withAttempt(task, { ...best, assessment, outcome: 'running', endedAt: null, failure: '' }),
    );
    const attempts = next.attempts.map((attempt) =>
      attempt.outcome === 'sent-back' ? { ...attempt, failure: '' } : attempt,
    );
    this.start({ ...next, attempts, revision: 'assessing' });
  }

  /**
   * There is no workspace to start again from, so the landing queue measures the change instead.
   */
  onRepeatStopped({ revision: _ended, ...task }: UnqueuedTask<'vetting'>): void {
    this.#selection.submit(task);
  }

  onAssessed({ revision, ...task }: UnqueuedTask<'vetting'>, result: work.AssessResult): void {
    const {
      violations,
      failure,
      verdicts,
      review = [],
      verifiedBy = [],
      untested,
      crossTests,
      suspects,
    } = result;
    const attempt = lastAttempt(task);
    if (violations.length > 0) {
      const text = failure === '' ? failureText({ violations }) : failure;
      return this.#retries.attemptFailed(
        task,
        { ...attempt, verdicts },
        'refused',
        violations,
        text,
      );
    }

    const measured = withMissingReproduction(result.measured, task);
    const assessment = {
      review: boundedReasons(review),
      verifiedBy,
      crossTests,
      verdicts,
      ...(measured === undefined ? {} : { measured }),
      ...(untested === undefined ? {} : { untested }),
    };
    const assessed: work.AttemptRecord = {
      ...attempt,
      outcome: 'candidate',
      endedAt: this.#state.now,
      ...(task.session === null ? {} : { session: task.session }),
      assessment: {
        ...assessment,
        label: assessedLabel(attempt, assessment, allowedKinds(this.#state.active, task.spec)),
      },
    };

    const next = { ...withAttempt(task, assessed), errors: 0, ...(suspects && { suspects }) };
    if (revision === undefined) this.#retries.discardWorkspace(next);
    if (isTryingCandidates(next)) this.#retries.endTurn(next);
    else this.#selection.chooseBest(next, true);
  }
}
