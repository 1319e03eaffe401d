/**
 * The part of the run's actor that decides what follows an attempt that did not land: a retry,
 * escalation to the senior agent, the next rival or candidate, or giving up on the task. The senior
 * is an optional agent that gets one final attempt after the regular attempts have failed. A task
 * that is given up gets the state `open`.
 *
 * Rivals take turns on one task from the same base commit, in a `round`. `round.left` lists the
 * agents that still have a turn, and `round.since` is the task's last attempt number before the
 * round. A rival's change that passes the quick checks is a candidate. The best candidate is queued
 * for landing, and the next best follows if it is rejected.
 *
 * The candidates of a task that a person wrote take turns in the same way, but have one round,
 * which counts as one attempt. `Selection` ranks them by their evidence.
 */
import type { work } from '../../contracts/index.ts';
import { truncate } from '../../../../core/kernel/truncate.ts';
import { withMessage } from '../../agents/core/conversation.ts';
import { findObjected } from '../../delivery/core/reviewer-tests.ts';
import { followsField } from '../payloads.ts';
import { lastAttempt, withAttempt } from '../records.ts';
import type {
  BaseTask,
  QueuedTask,
  TakingTask,
  UnqueuedTask,
  VettingTask,
} from '../task-states.ts';
import { toIdle, toRunnable } from '../task-transitions.ts';
import {
  bestCandidate,
  maxRivalFailures,
  rivalsToRetry,
  currentRound,
  attemptShare,
} from '../../agents/core/rivals.ts';
import { isTryingCandidates } from '../../agents/core/turns.ts';
import { seniorFor } from '../../plan/core/routing/eligibility.ts';
import { describeTaskState } from '../../tasks/core/task-edits.ts';
import { VIOLATIONS_MAX, FAILURE_MAX, DETAIL_MAX } from './bounds.ts';
import type { RunState } from './run-state.ts';
import { type Selection, withoutContenders } from './selection.ts';

const NOTHING_FOUND = 'no agent found a change that fixes anything';

export class Retries {
  readonly #state: RunState;
  readonly #selection: Selection;

  constructor(state: RunState, selection: Selection) {
    this.#state = state;
    this.#selection = selection;
  }

  /**
   * Records a failed or rejected attempt, and decides what the task does next. `failure` is the
   * text that the next attempt's agent receives.
   */
  attemptFailed(
    task: QueuedTask | UnqueuedTask,
    currentAttempt: work.AttemptRecord,
    outcome: work.AttemptRecord['outcome'],
    violations: readonly work.Violation[],
    failure: string,
  ): void {
    const attempt: work.AttemptRecord = {
      ...currentAttempt,
      outcome,
      violations: violations.slice(0, attemptShare(task.spec, VIOLATIONS_MAX)),
      failure: truncate(failure, attemptShare(task.spec, FAILURE_MAX), ''),
      endedAt: this.#state.now,
    };
    const tried = withAttempt(task, attempt);
    const hasRivals = this.#state.hasRivals(task);

    // An agent that keeps failing is paused. Only a failure of its program counts towards that; a
    // rejected change does not.
    if (outcome === 'agent-failed') {
      this.#state.failing.recordFailure(attempt.agent, failure, this.#state.now);
    }

    const { agents, run } = this.#state.active.spec;
    // The candidates of a round count as one attempt, also when the landing queue rejects them one
    // after another.
    const hasNextBest = task.landing !== null && hasCandidate(tried);
    const isCounted = attempt.automatic !== true && !isTryingCandidates(task) && !hasNextBest;
    const failures = hasRivals
      ? maxRivalFailures(agents, tried)
      : task.failures + Number(isCounted);
    const next = { ...tried, failures, landing: null, workspace: null };

    const rules = [...new Set(violations.map((violation) => violation.rule))];
    this.#state.effects.audit({
      kind: 'decision',
      body: {
        run,
        task: task.spec.id,
        fence: attempt.fence,
        agent: attempt.agent,
        refused: rules,
        failures,
      },
    });
    if (task.workspace !== null) this.discardWorkspace(task);

    const detail =
      violations[0] === undefined
        ? truncate(failure.split('\n')[0] ?? '', DETAIL_MAX, '')
        : truncate(`${violations[0].rule}: ${violations[0].detail}`, DETAIL_MAX, '');
    // With rivals, a failure before the landing queue just ends the rival's turn. If the queue
    // rejected a candidate, the next best one is queued.
    if (hasRivals) {
      return task.landing === null
        ? this.endTurn({ ...next, detail })
        : this.chooseNext({ ...next, detail });
    }
    if (isTryingCandidates(task)) return this.endTurn({ ...next, detail });
    // If the rejected change was a person's own edits, give up: an agent costs money, so it works
    // on them only on request.
    if (attempt.editedBy !== undefined) return this.giveUp(next, 'open', detail);
    if (!hasNextBest || !this.tryNextBest(next)) this.#retryOrGiveUp({ ...next, detail });
  }

  /**
   * Goes on with another candidate after the chosen one has left the landing queue. Returns false
   * if none is left.
   */
  tryNextBest(task: UnqueuedTask): boolean {
    return hasCandidate(task) && this.#selection.chooseBest(task, true);
  }

  /**
   * Gives the task another attempt, the last one to the senior agent (`escalated`), or else stops
   * retrying it.
   */
  #retryOrGiveUp(task: UnqueuedTask): void {
    const { spec } = this.#state.active;
    // An objection gets one answer. If that fails, the change that got the objection is held.
    if (task.escalated === true || findObjected(task) !== undefined) {
      return this.fallBackOrGiveUp(task, 'open', task.detail);
    }
    if (task.failures < spec.limits.attemptsMax) return this.#state.putTask(toRunnable(task));
    if (seniorFor(spec, task.spec) === undefined) {
      return this.fallBackOrGiveUp(task, 'open', task.detail);
    }
    this.#state.putTask(toRunnable(task, { escalated: true }));
  }

  /**
   * Gives up on the task, unless an earlier change of it passed the checks. That change then goes
   * on, usually to be held.
   */
  fallBackOrGiveUp(task: UnqueuedTask, state: 'open' | 'failed', detail: string): void {
    const mayGoOn = state === 'open' && task.cancelledBy === undefined;
    if (!mayGoOn || !this.#selection.chooseBest({ ...task, errors: 0 }, false)) {
      this.giveUp(task, state, detail);
    }
  }

  /**
   * Pauses the task until a person answers the question in the agent's last message (`said`). This
   * is not a failure, and the agent's edits and conversation are kept.
   */
  awaitReply(task: TakingTask, currentAttempt: work.AttemptRecord): void {
    const { now } = this.#state;
    const { agent, fence: attemptNumber, said = '', filesTotal, change } = currentAttempt;
    const attempt = {
      ...currentAttempt,
      outcome: 'asked' as const,
      violations: [],
      endedAt: now,
      change: filesTotal === 0 ? null : change,
    };
    const next = withMessage(withAttempt(task, attempt), {
      from: 'agent',
      by: agent,
      text: said,
      at: now,
      fence: attemptNumber,
    });

    this.discardWorkspace(task);
    const detail = truncate(said.replaceAll(/\s+/g, ' ').trim(), DETAIL_MAX, '');
    this.#state.putTask({ ...toIdle(next, 'needs-input', detail), errors: 0, workspace: null });

    const body = {
      run: this.#state.active.spec.run,
      task: task.spec.id,
      fence: attemptNumber,
      agent,
      question: said,
    };
    this.#state.effects.audit({ kind: 'decision', body });
  }

  /**
   * Ends an attempt in which the agent had no change to propose. That is not a failure, and a retry
   * would not help.
   */
  noChangeFound(
    task: TakingTask | VettingTask | QueuedTask,
    currentAttempt: work.AttemptRecord,
  ): void {
    const next = withAttempt(task, {
      ...currentAttempt,
      outcome: 'nothing',
      violations: [],
      endedAt: this.#state.now,
    });
    if (task.workspace !== null) this.discardWorkspace(task);
    const ended = { ...next, errors: 0, landing: null, workspace: null };
    if (this.#state.hasRivals(task)) {
      return task.landing === null ? this.endTurn(ended) : this.chooseNext(ended);
    }
    this.giveUp(ended, 'open', NOTHING_FOUND);
  }

  /**
   * Ends the current rival's turn, whatever its outcome, and moves on to the next rival or to the
   * best candidate.
   */
  endTurn(task: UnqueuedTask): void {
    const round = currentRound(this.#state.active.spec.agents, task);
    const next = { ...task, workspace: null, round: { ...round, left: round.left.slice(1) } };
    if (next.round.left.length > 0) return this.#state.putTask(toRunnable(next));
    if (!isTryingCandidates(task)) return this.chooseNext(next);

    const closed = this.#selection.closeRound(next);
    if (!this.#selection.chooseBest(closed, true)) {
      this.#retryOrGiveUp({ ...closed, failures: closed.failures + 1 });
    }
  }

  /**
   * Queues the best candidate that has not been rejected. If there is none, starts another round
   * for the rivals that may retry.
   */
  chooseNext(task: UnqueuedTask): void {
    const { agents, limits } = this.#state.active.spec;
    const best = bestCandidate(task);
    if (best !== null) return this.#state.enqueue(task, best);

    const left = rivalsToRetry(agents, task, limits.attemptsMax);
    const { since } = currentRound(agents, task);
    if (left.length > 0) {
      return this.#state.putTask(toRunnable(task, { round: { base: null, left, since } }));
    }

    const hadAnyChange = task.attempts.some(
      ({ outcome, fence: attemptNumber }) => attemptNumber > since && outcome !== 'nothing',
    );
    this.giveUp(task, 'open', hadAnyChange && task.detail !== '' ? task.detail : NOTHING_FOUND);
  }

  /** Stops retrying the task in this session, and blocks the tasks that depend on it. */
  giveUp(task: BaseTask, state: 'open' | 'failed', detail: string): void {
    // A resumed run starts with the regular agents again.
    const { escalated: _escalated, ...rest } = withoutContenders(task);
    this.#state.putTask(toIdle(rest, state, detail));

    const unavailable = new Set([task.spec.id]);
    for (const other of this.#state.tasks.values()) {
      if (other.state !== 'waiting' || !other.spec.needs.some((id) => unavailable.has(id))) {
        continue;
      }
      unavailable.add(other.spec.id);
      this.#state.putTask(
        toIdle(
          other,
          'blocked',
          `needs ${task.spec.id}, which is ${describeTaskState({ ...task, state })}`,
        ),
      );
    }
  }

  /**
   * Starts removing the last attempt's workspace. `reduces` lets this run even while a halt is
   * draining the run.
   */
  discardWorkspace(task: BaseTask, more: Pick<work.DiscardPayload, 'endsReproduction'> = {}): void {
    const { fence: attemptNumber } = lastAttempt(task);
    const { run } = this.#state.active.spec;
    const payload: work.DiscardPayload = {
      run,
      task: task.spec.id,
      fence: attemptNumber,
      ...followsField(task),
      ...more,
    };
    this.#state.effects.perform(`discard/${task.spec.id}/${attemptNumber}`, {
      name: 'work.discard',
      kind: 'idempotent',
      payload,
      fence: attemptNumber,
      attempt: 1,
      deadline: null,
      reduces: true,
    });
  }
}

function hasCandidate({ attempts }: work.TaskRecord): boolean {
  return attempts.some(({ outcome }) => outcome === 'candidate');
}
