/**
 * The part of the run's actor that starts and resumes a run. A session is one `skein run` or
 * `skein resume`, and has its own time limit and alerts. The run record counts sessions in
 * `sittings`.
 */
import { costLimit } from '../../budget/cost-limit.ts';
import { system } from '../../../../core/contracts/index.ts';
import { work } from '../../contracts/index.ts';
import { RateLimits, withPausesEnded } from '../../agents/core/rate-limits.ts';
import { hashOfRequest } from '../../history/core/record-hash.ts';
import { earlyAttempts, withRunningLanes } from '../lanes.ts';
import {
  awaitsBaseline,
  isActive,
  newProbe,
  newRun,
  newTask,
  taskOrderProblem,
} from '../records.ts';
import { toIdle } from '../task-transitions.ts';
import { standingsField, withStandings } from '../../history/core/standings.ts';
import { currentTipBaseline } from '../../verdict/core/tip-baseline.ts';
import { activityKey, type RunState } from './run-state.ts';
import { type Baselines, BASELINE_FENCES_PER_SESSION } from './baselines.ts';

const ALERTS_MAX = 50;

export class RunSessions {
  readonly #state: RunState;
  readonly #baselines: Baselines;

  constructor(state: RunState, baselines: Baselines) {
    this.#state = state;
    this.#baselines = baselines;
  }

  /**
   * Creates the records of a new run, writes its configuration to the ledger, and starts the
   * baseline checks.
   */
  begin(spec: work.RunSpec): void {
    if (this.#state.run !== null) return; // a host has one run, so a duplicate is ignored
    const problem = taskOrderProblem(spec.tasks);
    if (problem !== null) {
      this.#state.effects.audit({
        kind: 'input.refused',
        body: { run: spec.run, reason: 'invalid', detail: problem },
      });
      return;
    }

    const { tasks, ...rest } = spec;
    const now = this.#state.now;
    this.#state.putRun(newRun(rest, now));
    for (const [order, task] of tasks.entries()) {
      const created = newTask(task, order);
      this.#state.putTask(
        spec.awaitsEdits === true
          ? toIdle(created, 'open', 'waits for the edits of a session')
          : created,
      );
    }
    for (const [order, probe] of spec.probes.entries()) {
      this.#state.putProbe(newProbe(probe, order, spec.sandbox));
    }
    this.#state.effects.timer('deadline', now + spec.limits.wallTime);

    const { run, base, planHash, limits, sandbox, policy } = spec;
    const requestHash = hashOfRequest(rest, tasks);
    this.#state.effects.audit({
      kind: 'config',
      body: {
        run,
        base,
        planHash,
        limits,
        sandbox,
        tasks: tasks.length,
        asked: requestHash,
        policy: policy ?? null,
        rules: work.RULES_VERSION,
        ...standingsField(spec.agents),
        ...(spec.startedBy === undefined ? {} : { by: spec.startedBy }),
      },
    });

    this.#baselines.start(1);
  }

  /**
   * Starts a new session with new limits. `standings` are the agents' current reputations. If
   * `reply` or `rejection` is set, the session only serves one task, so other tasks that were given
   * up are not retried. With `isNextShare`, nobody asked for the session, so it grants neither more
   * time nor more attempts.
   */
  resume({
    limits,
    policy,
    tipTree,
    standings,
    reply,
    rejection,
    only,
    by,
    failOn,
    isNextShare,
  }: work.Resume): void {
    if (this.#state.run === null) return;

    const { only: _earlier, quotaAgent: _refused, ...run } = this.#state.run;
    const deadline = isNextShare === true ? run.deadline : this.#state.now + limits.wallTime;
    const sessions = run.sittings + 1;
    const hadEnded = !isActive(run);

    this.#state.putRun({
      ...run,
      spec: {
        ...run.spec,
        limits,
        ...(failOn === undefined ? {} : { failOn }),
        agents:
          standings === undefined ? run.spec.agents : withStandings(run.spec.agents, standings),
      },
      // Work resumes at once, even if the previous stop is still cancelling activities. Those are
      // retried when they report their interruption.
      phase: awaitsBaseline(run) ? 'baseline' : 'working',
      reason: '',
      detail: '',
      cancelling: false,
      held: [],
      ...(run.usageLimits === undefined
        ? {}
        : { usageLimits: withPausesEnded(run.usageLimits, this.#state.now) }),
      alerts: [], // each session starts without alerts
      endedAt: null,
      deadline,
      sittings: sessions,
      ...(only !== undefined && { only: [this.#state.tasks.get(only)?.follows ?? only] }),
    });

    this.#state.effects.timer('deadline', deadline);
    this.#state.auditSession(policy, by);
    this.#state.rateLimits = new RateLimits();
    this.#state.startsAt = 0;

    // Attempts that are being prepared reserved their cost under the old budget, so cancel them.
    const isBudgetLowered =
      (costLimit(limits) ?? Infinity) < (costLimit(run.spec.limits) ?? Infinity);
    if (isBudgetLowered) {
      for (const task of [...this.#state.tasks.values()].flatMap(withRunningLanes)) {
        if (task.state === 'preparing') this.#state.effects.cancel(activityKey(task, 'workspace'));
      }
    }

    // The baseline never completed, so start it again with the first fencing token of this
    // session's range.
    if (awaitsBaseline(run) && hadEnded) {
      this.#baselines.start((sessions - 1) * BASELINE_FENCES_PER_SESSION + 1);
    }
    // Run the checks on the head of the run's branch again in two cases:
    // - A check gave no usable result, and the user may have repaired it.
    // - `tipTree` is given. The run's record lacked it, so its baseline has not followed the ready
    //   changes either.
    if (
      run.baseline !== null &&
      (tipTree !== undefined || currentTipBaseline(run).unusable.length > 0)
    ) {
      this.#baselines.remeasure(run.tipTree ?? tipTree);
    }

    if ((reply ?? rejection ?? only) === undefined && isNextShare !== true) this.#retryGivenUp();
  }

  #retryGivenUp(): void {
    for (const task of this.#state.tasks.values()) {
      // A resume retries the tasks that were given up (`open`). Their agents still see the earlier
      // failures.
      if (task.state === 'open') {
        this.#state.putTask({
          ...toIdle(task, 'waiting'),
          failures: 0,
          conflicts: 0,
          interruptions: 0,
          errors: 0,
          round: earlyAttempts(task).length === 0 ? null : (task.round ?? null),
        });
      } else if (task.state === 'blocked') {
        this.#state.putTask(toIdle(task, 'waiting'));
      }
    }

    for (const probe of this.#state.probes.values()) {
      if (probe.state === 'failed') {
        this.#state.putProbe({ ...probe, state: 'waiting', detail: '' });
      }
    }
  }

  /** Moves the session's deadline by the time that the machine slept. */
  onSleep({ ms }: work.Sleep): void {
    const run = this.#state.run;
    if (run === null || !isActive(run) || run.cancelling) return;

    const deadline = run.deadline + ms;
    this.#state.putRun({ ...run, deadline });
    this.#state.effects.timer('deadline', deadline);
    this.#state.effects.audit({ kind: 'decision', body: { run: run.spec.run, sleptMs: ms } });
  }

  /**
   * Records in the ledger that the run was delivered to a branch. It changes no record, so an ended
   * run's last checkpoint stays valid.
   */
  onDelivery({ run, by, branch, from, to }: work.Delivery): void {
    this.#state.effects.audit({ kind: 'decision', body: { run, delivered: branch, from, to, by } });
  }

  /** Like `onDelivery`, it changes no record. */
  onDismissal({ run, by, task, mark }: work.Dismissal): void {
    this.#state.effects.audit({ kind: 'decision', body: { run, task, dismissed: mark, by } });
  }

  /**
   * Records external actions, such as a push or a pull request, in the ledger. Like `onDelivery`,
   * it changes no record.
   */
  onOutward({ run, by, actions }: work.Outward): void {
    for (const action of actions) {
      this.#state.effects.audit({ kind: 'decision', body: { run, ...action, by } });
    }
  }

  /** Alerts are recorded for reports and do not affect the run. */
  onAlert(alert: system.Alert): void {
    const run = this.#state.run;
    if (run === null || !isActive(run)) return;

    const others = (run.alerts ?? []).filter(
      ({ rule, labels }) => rule !== alert.rule || labels !== alert.labels,
    );
    this.#state.putRun({
      ...run,
      alerts: [{ ...alert, at: this.#state.now }, ...others].slice(0, ALERTS_MAX),
    });
    this.#state.effects.audit({
      kind: 'decision',
      body: { run: run.spec.run, alert: alert.rule, ...alert },
    });
  }
}
