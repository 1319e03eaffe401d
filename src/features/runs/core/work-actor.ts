/**
 * The `work` actor takes one run from its baseline checks to its last ready commit. It makes every
 * decision, and leaves all I/O to activities. This file routes each input to the part of the actor
 * that handles it. The parts share one `RunState`.
 *
 *   task:  waiting ─▶ RUNNABLE ─▶ preparing ─▶ working ─▶ taking ─▶ vetting ─▶ queued ─▶ landing ─▶ READY
 *                        ▲         (clone)     (agent)    (diff)    (quick checks) │
 *                        └─────────────────────── rejected ────────────────────────┘
 *
 * task-states.ts says which fields each state has, and task-transitions.ts how a task enters it.
 *
 * A rejected task is retried by the same agent with its diff and the error, then from a clean tree
 * with both errors. After that it is given up, which is the state `open`.
 *
 * A change that conflicts with the tip goes back to its agent, which resolves the conflict
 * (delivery/core/conflicts.ts).
 *
 * The run's evidence settings add attempts beside the first (agents/core/turns.ts), and an
 * assessment to `vetting`.
 */
import { costLimit } from '../budget/cost-limit.ts';
import type { Millis } from '../../../core/kernel/index.ts';
import { unreachable } from '../../../core/kernel/index.ts';
import { system } from '../../../core/contracts/index.ts';
import { RUNNABLE } from '../contracts/stored-names.ts';
import { work } from '../contracts/index.ts';
import { truncate } from '../../../core/kernel/truncate.ts';
import type {
  Context,
  Effects,
  ActivityOutcome,
  Actor,
  ActorInput,
  StoredRecord,
} from '../../../core/ports/index.ts';
import type { Contract, Envelope } from '../../../core/protocol/index.ts';
import { currentUsageLimit, describeRefusal } from '../agents/core/rate-limits.ts';
import { runEnding } from './ending.ts';
import { earlyAttempts } from './lanes.ts';
import { awaitsBaseline, isActive, isBusy, isRemeasuring } from './records.ts';
import type {
  AssessingTask,
  DispatchedTask,
  PreparingTask,
  QueuedTask,
  RunnableTask,
  ReviewingTask,
  TakingTask,
  Task,
  VettingTask,
} from './task-states.ts';
import { currentActivity, withActivity } from './time-spent.ts';
import { usageLimitWait } from './usage-limit-wait.ts';
import { DETAIL_MAX } from './actor/bounds.ts';
import { parseActivityKey, RunState, type Step } from './actor/run-state.ts';
import { Stopping } from './actor/stopping.ts';
import { Metering } from './actor/metering.ts';
import { Baselines } from './actor/baselines.ts';
import { RunSessions } from './actor/sessions.ts';
import { Selection } from './actor/selection.ts';
import { Retries } from './actor/retries.ts';
import { AgentResults } from './actor/agent-results.ts';
import { Attempts } from './actor/attempts.ts';
import { EarlyAttempts } from './actor/early-attempts.ts';
import { Reviews } from './actor/reviews.ts';
import { Landing } from './actor/landing.ts';
import { Replies } from './actor/replies.ts';
import { Probes } from './actor/probes.ts';
import { Scheduler } from './actor/scheduler.ts';
import { TaskControl } from './actor/task-control.ts';

/**
 * How long a restarted host waits for a `skein resume` message, which may bring new limits, before
 * it applies the old ones.
 */
const RESUME_GRACE: Millis = 5000;

export type WorkQuestion = { readonly kind: 'view' };
export interface WorkView {
  readonly run: work.RunRecord | null;
  readonly tasks: readonly work.TaskRecord[];
  readonly probes: readonly work.ProbeRecord[];
}

export class WorkActor implements Actor<ActorInput, WorkQuestion, WorkView> {
  readonly name: string = work.RUN_ACTOR;
  readonly recordVersion: number = 1;
  readonly contracts: readonly Contract[] = [
    work.RunIntent,
    work.DrainIntent,
    work.KillIntent,
    work.ResumeIntent,
    system.AlertEvent,
    work.HoldIntent,
    work.WaitIntent,
    work.UsageIntent,
    work.ReviewIntent,
    work.AddTaskIntent,
    work.CancelTaskIntent,
    work.DeliveryIntent,
    work.ReplyIntent,
    work.OutwardIntent,
    work.DismissalIntent,
    work.SleepIntent,
  ];
  readonly #state: RunState = new RunState();
  readonly #stopping: Stopping = new Stopping(this.#state);
  readonly #metering: Metering = new Metering(this.#state, this.#stopping);
  readonly #baselines: Baselines = new Baselines(this.#state, this.#stopping);
  readonly #sessions: RunSessions = new RunSessions(this.#state, this.#baselines);
  readonly #selection: Selection = new Selection(this.#state);
  readonly #retries: Retries = new Retries(this.#state, this.#selection);
  readonly #results: AgentResults = new AgentResults(this.#state, this.#metering);
  readonly #attempts: Attempts = new Attempts(
    this.#state,
    this.#stopping,
    this.#results,
    this.#retries,
    this.#selection,
  );
  readonly #early: EarlyAttempts = new EarlyAttempts(
    this.#state,
    this.#results,
    this.#retries,
    this.#attempts,
  );
  readonly #reviews: Reviews = new Reviews(this.#state, this.#metering);
  readonly #landing: Landing = new Landing(
    this.#state,
    this.#stopping,
    this.#baselines,
    this.#retries,
    this.#reviews,
  );
  readonly #control: TaskControl = new TaskControl(
    this.#state,
    this.#retries,
    this.#landing,
    this.#attempts,
  );
  readonly #replies: Replies = new Replies(this.#state, this.#landing, this.#selection);
  readonly #probes: Probes = new Probes(this.#state);
  readonly #scheduler: Scheduler = new Scheduler(
    this.#state,
    this.#stopping,
    this.#retries,
    this.#attempts,
    this.#early,
    this.#reviews,
  );

  load(records: Iterable<StoredRecord>, now: Millis, out: Effects): void {
    this.#state.load(records);
    this.#state.loadedAt = now;
    const { run } = this.#state;
    if (run === null || !isActive(run)) return;

    out.timer('deadline', Math.max(run.deadline, now + RESUME_GRACE));
    out.timer('again', now); // wakes tasks that waited for a paused agent
    for (const { agent, until } of run.usageLimits ?? []) {
      if (now < until) out.timer(`usage-limit/${agent}`, until);
    }

    // If the run has a budget, delay the start of agents too, because a resume may lower the
    // budget.
    if (costLimit(run.spec.limits) === null) return;
    this.#state.startsAt = now + RESUME_GRACE;
    out.timer('resume-grace', this.#state.startsAt);
  }

  query(_question: WorkQuestion): WorkView {
    return {
      run: this.#state.run,
      tasks: [...this.#state.tasks.values()],
      probes: [...this.#state.probes.values()],
    };
  }

  handle(input: ActorInput, context: Context, out: Effects): void {
    this.#state.enter(context, out);
    switch (input.kind) {
      case 'message':
        this.#onMessage(input.envelope);
        break;
      case 'timer':
        if (input.key === 'deadline') {
          this.#stopping.stop('time', 'the time limit was reached', true);
        }
        break;
      case 'activity':
        this.#onOutcome(
          input.key,
          input.fence,
          this.#stopping.cancelIfHalted(input.key, input.outcome),
        );
        break;
      default:
        unreachable(input);
    }
    this.#advance();
    this.#recordTime();
  }

  #recordTime(): void {
    const { run, tasks, probes, now, loadedAt } = this.#state;
    if (run === null || !isActive(run)) return;
    const activity = currentActivity(run, [...tasks.values()], [...probes.values()]);
    if (activity !== run.time?.current?.on) {
      this.#state.putRun({ ...run, time: withActivity(run.time, activity, now, loadedAt) });
    }
  }

  #onMessage(envelope: Envelope): void {
    switch (envelope.type) {
      case work.RunIntent.type:
        return this.#sessions.begin(envelope.data as work.RunSpec);
      case work.DrainIntent.type:
        return this.#stopping.stop(
          'drained',
          (envelope.data as { why?: string }).why ?? 'a drain was requested',
          false,
        );
      case work.KillIntent.type:
        return this.#stopping.stop(
          'killed',
          (envelope.data as { why?: string }).why ?? 'asked to stop at once',
          true,
        );
      case work.HoldIntent.type:
        return this.#stopping.haltAgents((envelope.data as { scopes: readonly string[] }).scopes);
      case work.WaitIntent.type:
        return this.#attempts.onWait(envelope.data as work.Wait);
      case work.UsageIntent.type:
        return this.#metering.onUsage(envelope.data as work.Usage);
      case work.ReviewIntent.type: {
        const review = envelope.data as work.Review;
        this.#reviews.onDecision(review);
        return this.#control.setAside(review.dismissed);
      }
      case work.AddTaskIntent.type:
        return this.#control.add(envelope.data as work.AddTask);
      case work.CancelTaskIntent.type:
        return this.#control.cancel(envelope.data as work.CancelTask);
      case work.DeliveryIntent.type:
        return this.#sessions.onDelivery(envelope.data as work.Delivery);
      case work.OutwardIntent.type:
        return this.#sessions.onOutward(envelope.data as work.Outward);
      case work.DismissalIntent.type:
        return this.#sessions.onDismissal(envelope.data as work.Dismissal);
      case work.SleepIntent.type:
        return this.#sessions.onSleep(envelope.data as work.Sleep);
      case work.ReplyIntent.type:
        return this.#replies.receive(envelope.data as work.Reply);
      case work.ResumeIntent.type: {
        const resume = envelope.data as work.Resume;
        this.#sessions.resume(resume);
        this.#control.setAside(resume.dismissed);
        if (resume.rejection !== undefined) this.#reviews.onDecision(resume.rejection);
        return resume.reply && this.#replies.receive(resume.reply);
      }
      case system.AlertEvent.type:
        return this.#sessions.onAlert(envelope.data as system.Alert);
    }
  }

  /**
   * Routes an activity's outcome by its key: `baseline`, `remeasure` (the checks on a moved branch
   * tip), `probe/NAME`, `discard/...` or `STEP/TASK`. A task's outcome is ignored as stale if
   * `fence` is not the task's current activity number (`task.step`). The key of an early attempt is
   * used only once, so its outcome cannot be stale.
   */
  #onOutcome(key: string, fence: number, outcome: ActivityOutcome): void {
    if (key === 'baseline') {
      return this.#baselines.onBaseline(fence, outcome as ActivityOutcome<work.BaselineResult>);
    }
    if (key === 'remeasure') {
      return this.#baselines.onRemeasured(outcome as ActivityOutcome<work.BaselineResult>);
    }

    const { step, id, early } = parseActivityKey(key);
    if (step === 'discard') return;
    if (step === 'probe') {
      return this.#probes.onProbe(id, fence, outcome as ActivityOutcome<work.ProbeResult>);
    }

    const task = this.#state.task(id);
    const waiting = earlyAttempts(task).find((attempt) => attempt.fence === early);
    if (waiting !== undefined) {
      return step === 'workspace'
        ? this.#early.onWorkspace(task, waiting, outcome as ActivityOutcome<work.WorkspaceResult>)
        : this.#early.onAgent(task, waiting, outcome as ActivityOutcome<work.AgentResult>);
    }

    if (early === null && fence !== task.step) {
      return this.#state.effects.measure('skein_work_stale_outcomes_total', 1);
    }
    this.#onStep(step as Step, task, outcome);
    // If a person has cancelled or dismissed the task, cancel its next step or end it.
    this.#control.windDown(task.spec.id);
  }

  /**
   * The outcome is not stale, so its step determines both the task's state and the type of the
   * result.
   */
  #onStep(step: Step, task: Task, outcome: ActivityOutcome): void {
    switch (step) {
      case 'workspace':
        return this.#attempts.onWorkspace(
          task as PreparingTask,
          outcome as ActivityOutcome<work.WorkspaceResult>,
        );
      case 'agent':
        return this.#attempts.onAgent(
          task as DispatchedTask,
          outcome as ActivityOutcome<work.AgentResult>,
        );
      case 'take':
        return this.#attempts.onTake(
          task as TakingTask,
          outcome as ActivityOutcome<work.TakeResult | null>,
        );
      case 'vet':
        return this.#attempts.onVet(
          task as VettingTask,
          outcome as ActivityOutcome<work.VetResult>,
        );
      case 'assess':
        return this.#attempts.onAssess(
          task as AssessingTask,
          outcome as ActivityOutcome<work.AssessResult>,
        );
      case 'review':
        return this.#reviews.onReviewer(
          task as ReviewingTask | RunnableTask,
          outcome as ActivityOutcome<work.ReviewerResult>,
        );
      case 'compose':
        return this.#landing.onCompose(
          task as QueuedTask,
          outcome as ActivityOutcome<work.ComposeResult>,
        );
      case 'check':
        return this.#landing.onCheck(
          task as QueuedTask,
          outcome as ActivityOutcome<work.CheckResult>,
        );
      case 'land':
        return this.#landing.onLand(
          task as QueuedTask,
          outcome as ActivityOutcome<work.LandResult>,
        );
      default:
        unreachable(step);
    }
  }

  /**
   * Starts everything that may start now, and ends the run if nothing is left. Called after every
   * input.
   */
  #advance(): void {
    const run = this.#state.run;
    // Even a stop must wait for the outcome of the baseline checks, unless they were deferred.
    if (run === null || !isActive(run) || awaitsBaseline(run)) return;

    this.#baselines.startIfDue();
    this.#replies.advance();
    if (!isRemeasuring(run)) this.#landing.advance();
    // A pick ends without an activity, so the requests that waited for it start now.
    this.#replies.advance();

    this.#scheduler.startRunnable();
    if (this.#state.active.only === undefined) this.#probes.startNext();
    else this.#stopIfOnlyOthersRemain();

    this.#stopIfResetIsTooLate();
    this.#finishIfOver();
  }

  /**
   * Ends a session that was opened to resolve conflicts, once those tasks have settled and other
   * work could start.
   */
  #stopIfOnlyOthersRemain(): void {
    const tasks = [...this.#state.tasks.values()];
    const isUnsettled = (task: work.TaskRecord): boolean =>
      isBusy(task) ||
      task.landing !== null ||
      (task.state === RUNNABLE && !this.#scheduler.isHalted(task));
    if (tasks.some((task) => this.#state.isInSession(task) && isUnsettled(task))) return;

    const hasOtherWork =
      tasks.some((task) => !this.#state.isInSession(task) && task.state === RUNNABLE) ||
      [...this.#state.probes.values()].some(({ state }) => state === 'waiting');
    if (hasOtherWork) {
      this.#stopping.stop('drained', 'it was resumed only to resolve a conflict', false);
    }
  }

  /**
   * Stops the run at once if it could only wait for a usage limit that outlasts the session's time
   * limit.
   */
  #stopIfResetIsTooLate(): void {
    const { active: run, now } = this.#state;
    if (
      run.phase !== 'working' ||
      !(run.usageLimits ?? []).some(({ until }) => until >= run.deadline)
    ) {
      return;
    }

    const wait = usageLimitWait(
      { run, tasks: [...this.#state.tasks.values()], probes: [...this.#state.probes.values()] },
      now,
    );
    if (wait === null || wait.until < run.deadline) return;

    const { message } = currentUsageLimit(run, wait.agent, now)!;
    const detail = describeRefusal(wait.agent, { kind: 'usage-limit', message });
    this.#stopping.stopForQuota(wait.agent, detail);
  }

  /** Ends the session if no work is running or can start. `run.held` lists the halted scopes. */
  #finishIfOver(): void {
    const run = this.#state.active;
    const ending = runEnding(
      run,
      [...this.#state.tasks.values()],
      [...this.#state.probes.values()],
      (task) => this.#scheduler.isHalted(task),
    );
    if (ending === null) return;

    if (ending === 'halted') {
      const detail = `the remaining tasks need agents that are halted: ${(run.held ?? []).join(', ')}`;
      this.#stopping.stop('killed', truncate(detail, DETAIL_MAX, ''), false);
      return this.#stopping.settle('stopped');
    }

    this.#state.putRun({ ...run, reason: ending.reason, detail: ending.detail });
    this.#stopping.settle(ending.phase);
  }
}
