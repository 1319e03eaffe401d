/**
 * The part of the run's actor that finishes a reproduction attempt. Such an attempt runs like any
 * other until its agent ends. Its tests are then collected and tried on the base commit. If they
 * are not usable, the agent gets a second try. After that the task continues without a
 * reproduction, and its change cannot be confirmed.
 *
 * A correction has one try. If it changes nothing or is not usable, the original stays. Either way
 * the best change then continues. A revision after a reply is a new reproduction with two tries,
 * and the original stays in the same cases. An author that asked a question and left no usable
 * tests gets such a revision too.
 */
import type { work } from '../../contracts/index.ts';
import { truncate } from '../../../../core/kernel/truncate.ts';
import { isQuestion, messageTail } from '../../contracts/questions.ts';
import { amendmentCount, currentReproduction } from '../../agents/core/revisions.ts';
import { mayRetryReproduction } from '../../agents/core/turns.ts';
import { vetPayload } from '../payloads.ts';
import { lastAttempt, onlyEmpty, withAttempt } from '../records.ts';
import type { BaseTask, TakingTask, VettingTask } from '../task-states.ts';
import { toRunnable, toVetting } from '../task-transitions.ts';
import type { Assessments } from './assessments.ts';
import { DETAIL_MAX, FAILURE_MAX, FILES_IN_RECORD, VIOLATIONS_MAX } from './bounds.ts';
import type { Retries } from './retries.ts';
import type { RunState } from './run-state.ts';
import type { Selection } from './selection.ts';

const QUESTION_CHARS_MAX = 2000;
const QUESTION_CHARS_SHOWN = 200;

export class Reproductions {
  readonly #state: RunState;
  readonly #retries: Retries;
  readonly #selection: Selection;
  readonly #assessments: Assessments;

  constructor(state: RunState, retries: Retries, selection: Selection, assessments: Assessments) {
    this.#state = state;
    this.#retries = retries;
    this.#selection = selection;
    this.#assessments = assessments;
  }

  onTake(task: TakingTask, taken: work.TakeResult): void {
    const attempt = { ...lastAttempt(task), ...collectedTests(taken) };
    const next = withAttempt(task, attempt);
    const violations = [...attempt.violations, ...taken.violations];
    if (!onlyEmpty(violations)) return this.refuse(next, violations);
    if (attempt.failure !== '') {
      this.#state.failing.recordFailure(attempt.agent, attempt.failure, this.#state.now);
      return this.#fail(next, 'agent-failed', [], attempt.failure);
    }

    const {
      reproduction,
      noReproduction = { author: attempt.agent, missing: `${attempt.agent} wrote no test` },
    } = taken;
    const original = currentReproduction(task);
    const isUnchanged =
      reproduction?.files.sha256 === original?.files.sha256 &&
      reproduction?.command === original?.command;
    if (reproduction === undefined || isUnchanged) {
      return this.#finish(next, 'nothing', noReproduction);
    }

    let payload: work.VetPayload = { ...vetPayload(this.#state.active, task, taken), reproduction };
    if (original !== undefined && !attempt.isRevision) {
      payload = { ...payload, corrects: { original, failure: task.correcting! } };
    }
    this.#state.perform(toVetting(next), 'vet', 'work.vet', 'idempotent', payload);
  }

  onVet(task: VettingTask, { reproduction, violations, failure }: work.VetResult): void {
    if (reproduction === undefined) return this.#fail(task, 'refused', violations, failure);
    this.#finish(task, 'reproduced', reproduction);
  }

  refuse(task: TakingTask | VettingTask, violations: readonly work.Violation[]): void {
    const failure = violations.map(({ rule, detail }) => `${rule}: ${detail}`).join('\n');
    this.#fail(task, 'refused', violations, failure);
  }

  #fail(
    task: TakingTask | VettingTask,
    outcome: 'refused' | 'agent-failed',
    violations: readonly work.Violation[],
    failure: string,
  ): void {
    const { active: run, now } = this.#state;
    const reasons = {
      violations: violations.slice(0, VIOLATIONS_MAX),
      failure: truncate(failure, FAILURE_MAX, ''),
    };
    const attempt = { ...lastAttempt(task), ...reasons, outcome, endedAt: now };
    const next = withAttempt(task, attempt);

    const refused = [...new Set(violations.map(({ rule }) => rule))];
    const body = {
      run: run.spec.run,
      task: task.spec.id,
      fence: attempt.fence,
      agent: attempt.agent,
      refused,
      failures: task.failures,
    };
    this.#state.effects.audit({ kind: 'decision', body });

    const [firstLine = ''] = failure.split('\n');
    const missing = truncate(violations[0]?.detail ?? firstLine, DETAIL_MAX, '');
    if (attempt.isCorrection || !mayRetryReproduction(run, next)) {
      return this.#finish(next, outcome, { author: attempt.agent, missing });
    }
    this.#retries.discardWorkspace(next);
    this.#state.putTask(toRunnable(next, { detail: missing, errors: 0, workspace: null }));
  }

  /** Drops the agent's session too, since an attempt that continued it would know the tests. */
  #finish(
    task: TakingTask | VettingTask,
    outcome: work.AttemptRecord['outcome'],
    result: NonNullable<BaseTask['reproduction']>,
  ): void {
    const { draft: _draft, ...attempt } = lastAttempt(task);
    const next = withAttempt(task, { ...attempt, outcome, endedAt: this.#state.now });
    const hasChange = attempt.isCorrection === true || attempt.isRevision === true;
    const original = currentReproduction(task);
    const keepsOriginal = hasChange && outcome !== 'reproduced' && original !== undefined;
    let reproduction = result;
    if (keepsOriginal) reproduction = original;
    else if ('missing' in result) reproduction = withQuestion(result, attempt);

    this.#retries.discardWorkspace(next, { endsReproduction: true });
    const finished = toRunnable(next, {
      ...(!keepsOriginal && { reproduction }),
      ...(amendmentCount(task) > 0 && { repliesReproduced: amendmentCount(task) }),
      detail: '',
      errors: 0,
      interruptions: 0,
      workspace: null,
      session: null,
    });

    let found: Record<string, string | null>;
    if ('missing' in reproduction) found = { reproduction: null, detail: reproduction.missing };
    else found = { reproduction: reproduction.files.sha256 };
    const body = {
      run: this.#state.active.spec.run,
      task: task.spec.id,
      fence: attempt.fence,
      agent: attempt.agent,
      ...found,
    };
    this.#state.effects.audit({ kind: 'decision', body });

    if (attempt.isRevision && !keepsOriginal) return this.#assessments.repeat(finished);
    const hasChosen =
      hasChange && this.#selection.chooseBest(finished, attempt.isRevision === true);
    if (!hasChosen) this.#state.putTask(finished);
  }
}

/** The question goes into the reason too, because that is where a person reads it. */
function withQuestion(
  none: work.NoReproduction,
  { said = '', base }: work.AttemptRecord,
): work.NoReproduction {
  if (!isQuestion(said)) return none;
  const question = messageTail(said.trim(), QUESTION_CHARS_MAX);
  const shown = messageTail(question, QUESTION_CHARS_SHOWN).replaceAll(/\s+/g, ' ');
  return {
    ...none,
    missing: truncate(`its author asked "${shown}"; ${none.missing}`, DETAIL_MAX, ''),
    asked: { question, base },
  };
}

/** Returns the fields of a reproduction attempt that describe the tests in its workspace. */
export function collectedTests({
  reproduction,
  patch,
  files,
  filesTotal,
}: work.TakeResult): Partial<work.AttemptRecord> {
  if (reproduction === undefined) return {};
  return { draft: reproduction, patch, files: files.slice(0, FILES_IN_RECORD), filesTotal };
}
