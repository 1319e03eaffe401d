/**
 * The part of the run's actor that maintains the baseline, the check results with which changes are
 * compared. It runs the checks on the base commit first. It runs them again ("remeasures") on the
 * tip, the head of the run's branch, whenever the tip's results are unknown.
 *
 * If the checks are known to work, the first baseline is deferred: it runs as a remeasurement, and
 * agents start beside it.
 */
import type { work } from '../../contracts/index.ts';
import { RUNNABLE } from '../../contracts/stored-names.ts';
import type { ActivityOutcome } from '../../../../core/ports/index.ts';
import { tasksForFailingChecks } from '../../tasks/core/found-tasks.ts';
import { describeOutcome } from '../outcomes.ts';
import { baselinePayload } from '../payloads.ts';
import { toIdle } from '../task-transitions.ts';
import { gatedTasks, toTipBaseline } from '../../verdict/core/tip-baseline.ts';
import { ERRORS_MAX, INTERRUPTIONS_MAX } from './bounds.ts';
import type { RunState } from './run-state.ts';
import type { Stopping } from './stopping.ts';

// Each session of the run has its own range of this many fencing tokens for the baseline activity,
// enough for its retries.
export const BASELINE_FENCES_PER_SESSION = 16;

export class Baselines {
  readonly #state: RunState;
  readonly #stopping: Stopping;

  constructor(state: RunState, stopping: Stopping) {
    this.#state = state;
    this.#stopping = stopping;
  }

  start(tryNumber: number, key: 'baseline' | 'remeasure' = 'baseline'): void {
    // Tasks that Skein finds itself come from the baseline's results.
    const mayDefer =
      key === 'baseline' &&
      [...this.#state.tasks.values()].some(({ spec, state }) => spec.given && state === 'waiting');
    const payload = baselinePayload(this.#state.active, this.#state.now);

    // `reduces` lets an activity start even while a halt is draining the run. A remeasurement needs
    // that, because landings wait for it.
    const options = key === 'baseline' ? {} : ({ reduces: true } as const);
    this.#state.effects.perform(key, {
      name: 'work.baseline',
      kind: 'idempotent',
      payload: mayDefer ? { ...payload, mayDefer } : payload,
      fence: tryNumber,
      attempt: 1,
      deadline: null,
      ...options,
    });
  }

  /**
   * Stores the baseline and lets work begin. If the activity did not complete, it is retried a
   * limited number of times; `tryNumber` modulo `BASELINE_FENCES_PER_SESSION` counts the tries in
   * this session.
   */
  onBaseline(tryNumber: number, outcome: ActivityOutcome<work.BaselineResult>): void {
    const run = this.#state.active;
    if (outcome.status === 'done') {
      return outcome.value.isDeferred === true ? this.#defer() : this.#store(outcome.value);
    }
    if (run.phase === 'draining') return this.#stopping.settle('stopped');

    const errorsMax = outcome.status === 'failed' && outcome.retryable ? ERRORS_MAX : 0;
    const triesMax = outcome.status === 'cancelled' ? INTERRUPTIONS_MAX : errorsMax;
    if (tryNumber % BASELINE_FENCES_PER_SESSION < triesMax) return this.start(tryNumber + 1);

    this.#state.putRun({ ...run, reason: 'baseline-failed', detail: describeOutcome(outcome) });
    this.#stopping.settle('finished');
  }

  #defer(): void {
    const run = this.#state.active;
    this.#state.putRun({ ...run, phase: run.phase === 'baseline' ? 'working' : run.phase });
    this.remeasure(undefined);
  }

  /**
   * If a check has become unusable after all, the tasks that have not begun wait as they would have
   * without the deferral.
   */
  #storeDeferred(baseline: work.BaselineResult, tryNumber: number): void {
    this.#state.putRun({ ...this.#state.active, remeasure: { state: 'done', fence: tryNumber } });
    this.#store(baseline);
    for (const id of gatedTasks(this.#state.active, this.#state.tasks.values())) {
      const task = this.#state.task(id);
      if (task.state === RUNNABLE && task.attempts.length === 0) {
        this.#state.putTask(toIdle(task, 'waiting'));
      }
    }
  }

  #store({ red: failingOutput, ...baseline }: work.BaselineResult): void {
    const run = this.#state.active;
    const phase = run.phase === 'baseline' ? 'working' : run.phase;
    this.#state.putRun({ ...run, phase, baseline });

    // In a run without user-written (`given`) tasks, each failing check becomes a repair task.
    const hasGivenTasks = [...this.#state.tasks.values()].some(({ spec }) => spec.given);
    const repairTasks = hasGivenTasks ? [] : tasksForFailingChecks(baseline, failingOutput ?? []);
    const addedFields = this.#state.addTasks(repairTasks);

    const failingChecks = baseline.verdicts
      .filter(({ status }) => status !== 'green')
      .map(({ check }) => check);
    const body = {
      run: run.spec.run,
      baseline: baseline.blob.sha256,
      red: failingChecks,
      serial: baseline.serial,
    };
    this.#state.effects.audit({ kind: 'decision', body: { ...body, ...addedFields } });
  }

  /** Schedules the checks for the tip. No change is checked or made ready until they have run. */
  remeasure(tipTree: string | undefined): void {
    const run = this.#state.active;
    const due = { state: 'due', fence: run.remeasure?.fence ?? 0 } as const;
    const remeasure = run.remeasure?.state === 'running' ? run.remeasure : due;
    const updated = tipTree === undefined ? run : { ...run, tipTree };
    this.#state.putRun({ ...updated, remeasure });
  }

  startIfDue(): void {
    const run = this.#state.active;
    // `landing-refused` means that nothing more can land in this session, so the results would not
    // be used.
    const canLand = !run.cancelling && run.reason !== 'landing-refused';
    if (run.remeasure?.state !== 'due' || !canLand) return;

    const tryNumber = run.remeasure.fence + 1;
    this.#state.putRun({ ...run, remeasure: { state: 'running', fence: tryNumber, tip: run.tip } });
    this.start(tryNumber, 'remeasure');
  }

  onRemeasured(outcome: ActivityOutcome<work.BaselineResult>): void {
    const run = this.#state.active;
    const { fence: tryNumber, tip } = run.remeasure!;
    const due = { state: 'due', fence: tryNumber } as const;
    // The tip moved while the checks ran, because a landing that a crash had interrupted has now
    // completed. Measure the new tip.
    if (tip !== run.tip) return this.#state.putRun({ ...run, remeasure: due });

    if (outcome.status === 'done') {
      if (run.baseline === null) return this.#storeDeferred(outcome.value, tryNumber);
      this.#state.putRun({
        ...run,
        tipBaseline: toTipBaseline(outcome.value),
        remeasure: { state: 'done', fence: tryNumber },
      });
      return this.#state.effects.audit({
        kind: 'decision',
        body: { run: run.spec.run, tip: run.tip, baseline: outcome.value.blob.sha256 },
      });
    }

    this.#state.putRun({ ...run, remeasure: due });
    if (outcome.status !== 'cancelled') {
      const detail = `the checks could not run on ${run.tip}: ${describeOutcome(outcome)}`;
      this.#stopping.stop('landing-refused', detail, false);
    }
  }
}
