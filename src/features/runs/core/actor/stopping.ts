/**
 * The part of the run's actor that stops the run or halts some of its agents, cancels the affected
 * activities, and records how the run ended. A stopping run is `draining` until its activities have
 * finished.
 */
import type { work } from '../../contracts/index.ts';
import { RUNNABLE } from '../../contracts/stored-names.ts';
import type { ActivityOutcome } from '../../../../core/ports/index.ts';
import { isAgentHalted } from '../../agents/core/halted-agents.ts';
import { hashOfRecords } from '../../history/core/record-hash.ts';
import { progressOf, withProgress, withRunningLanes } from '../lanes.ts';
import {
  awaitsBaseline,
  isActive,
  isReviewing,
  isWaitingForTurn,
  lastAttempt,
} from '../records.ts';
import type { Task } from '../task-states.ts';
import { withActivity } from '../time-spent.ts';
import { activityKey, parseActivityKey, type RunState } from './run-state.ts';

/**
 * Stop reasons whose detail tells the user what to do. A later stop does not replace that detail.
 */
const ACTIONABLE_REASONS: ReadonlySet<work.RunRecord['reason']> = new Set([
  'landing-refused',
  'quota',
  'login',
  'exposed-server',
]);

export class Stopping {
  readonly #state: RunState;

  constructor(state: RunState) {
    this.#state = state;
  }

  /**
   * Stops starting new work. With `cancel`, running agents and checks are cancelled too, but
   * collecting or landing a diff still finishes. If the run is already draining, a further call has
   * an effect only if it adds `cancel` or reports `landing-refused`.
   */
  stop(reason: work.RunRecord['reason'], detail: string, cancel: boolean): void {
    const run = this.#state.run;
    if (run === null || !isActive(run)) return;

    const draining = run.phase === 'draining';
    // `landing-refused` means that nothing more can land. A draining run must still record it, or
    // it would wait forever for its queue to land.
    const blocksLanding = reason === 'landing-refused' && run.reason !== reason;
    const startsCancelling = cancel && !run.cancelling;
    if (draining && !blocksLanding && !startsCancelling) return;

    // The first reason is kept, except `review`, which only marks a session that was opened to land
    // an approved change.
    const keepsReason = draining && !blocksLanding && run.reason !== 'review';
    const keepsDetail = keepsReason && ACTIONABLE_REASONS.has(run.reason);
    this.#state.putRun({
      ...run,
      phase: 'draining',
      reason: keepsReason ? run.reason : reason,
      detail: keepsDetail ? run.detail : detail,
      cancelling: cancel || run.cancelling,
    });
    this.#state.effects.audit({
      kind: 'decision',
      body: { run: run.spec.run, stop: reason, detail },
    });

    // No agent would work on what a probe finds now, so cancel it. It runs again in the next
    // session.
    if (!draining) {
      for (const probe of this.#state.probes.values()) {
        if (probe.state === 'running') this.#state.effects.cancel(`probe/${probe.spec.name}`);
      }
    }

    if (cancel) {
      for (const key of this.#cancellable(run)) this.#state.effects.cancel(key);
    } else {
      this.cancelUnstarted(() => true);
    }
  }

  /** Stops starting new work, because `agent` has no credit or has reached its usage limit. */
  stopForQuota(agent: string, detail: string): void {
    const run = this.#state.run;
    if (run === null || !isActive(run) || run.phase === 'draining') return;
    this.#state.putRun({ ...run, quotaAgent: agent });
    this.stop('quota', detail, false);
  }

  /**
   * Stops starting work for the agents in the halt scopes `held`. Agents that are already running
   * are stopped by the host, which enforces the halt.
   */
  haltAgents(held: readonly string[]): void {
    if (this.#state.run === null || !isActive(this.#state.run)) return;
    this.#state.putRun({ ...this.#state.run, held });
    this.cancelUnstarted((agent) => isAgentHalted(this.#state.active, agent));
  }

  /** Cancels the matching agents that were dispatched but have not started yet. */
  cancelUnstarted(isAffected: (agent: work.AgentSpec) => boolean): void {
    const agents = this.#state.active.spec.agents.filter(isAffected);
    for (const task of [...this.#state.tasks.values()].flatMap(withRunningLanes)) {
      if (isWaitingForTurn(task) && agents.some(({ name }) => name === lastAttempt(task).agent)) {
        this.#state.effects.cancel(activityKey(task, 'agent'));
      }
    }
  }

  /**
   * Converts the outcome of an activity that a halt denied into a cancellation, so that it does not
   * count as a failure. If the activity belongs to an agent, that agent is marked as halted.
   * Otherwise the whole run stops. Other outcomes are returned unchanged.
   */
  cancelIfHalted(key: string, outcome: ActivityOutcome): ActivityOutcome {
    if (outcome.status !== 'refused' || outcome.refusal.reason !== 'halted') return outcome;

    const { detail } = outcome.refusal;
    const { step, id, early } = parseActivityKey(key);
    if (step === 'workspace' || step === 'agent' || step === 'review') {
      this.#haltAgentOf(this.#state.task(id), early, step === 'review');
    } else {
      // Running work is cancelled too. The exception is a denied baseline or probe, because even a
      // halt that only drains the run denies those.
      const cancel = step !== 'baseline' && step !== 'probe';
      this.stop('killed', detail, cancel);
    }
    return { status: 'cancelled', detail };
  }

  /** Halts the agent whose step was denied. `early` is its attempt's number if that is early. */
  #haltAgentOf(task: Task, early: number | null, isReview: boolean): void {
    const { spec, held } = this.#state.active;
    const attempt = lastAttempt(early === null ? task : progressOf(task, early)!);
    const agent = isReview ? spec.reviewer!.name : attempt.agent;
    this.haltAgents([...new Set([...(held ?? []), `agent/${agent}`])]);

    // No program was started.
    const state = isReview ? RUNNABLE : 'preparing';
    this.#state.putTask(withProgress(task, attempt.fence, { state }));
  }

  /** Ends the session, and writes a checkpoint with the hash of all records to the ledger. */
  settle(phase: 'stopped' | 'finished'): void {
    const { active, now, loadedAt } = this.#state;
    const run = {
      ...active,
      phase,
      endedAt: now,
      cancelling: false,
      time: withActivity(active.time, null, now, loadedAt),
    };
    this.#state.putRun(run);
    this.#state.effects.timer('deadline', null);
    this.#state.effects.timer('again', null);

    const body = {
      run: run.spec.run,
      phase,
      reason: run.reason,
      tip: run.tip,
      landed: run.landed,
      spent: run.spent,
      unknownCosts: run.unknownCosts,
      // The hash stays valid, because the records do not change until the next session.
      records: hashOfRecords([run, ...this.#state.tasks.values(), ...this.#state.probes.values()]),
    };
    this.#state.effects.audit({ kind: 'checkpoint', body });
  }

  /**
   * Returns the keys of the activities that a hard stop cancels. Collecting a diff, composing and
   * landing are short, and are left to finish.
   */
  #cancellable(run: work.RunRecord): string[] {
    const keys = [...this.#state.tasks.values()]
      .flatMap(withRunningLanes)
      .flatMap((task) => cancellableKey(task) ?? []);
    if (awaitsBaseline(run)) return ['baseline', ...keys];
    return run.remeasure?.state === 'running' ? ['remeasure', ...keys] : keys;
  }
}

/**
 * Returns the key of the task's running activity, or null if there is none or it should be left to
 * finish.
 */
export function cancellableKey(task: work.TaskRecord): string | null {
  if (task.state === 'preparing') {
    return activityKey(task, isWaitingForTurn(task) ? 'agent' : 'workspace');
  }
  if (task.state === 'working') return activityKey(task, 'agent');
  if (isReviewing(task)) return activityKey(task, 'review');
  if (task.state === 'vetting') {
    return activityKey(task, task.isAssessing === true ? 'assess' : 'vet');
  }
  return task.landing?.stage === 'checking' ? activityKey(task, 'check') : null;
}
