/**
 * The part of the run's actor that decides which tasks are ready and which agents start, within the
 * limits on concurrency and cost. All agents share one queue. If a task's preferred agent cannot
 * start, an idle one may take it over (work stealing).
 *
 * An agent that keeps failing is paused and then gets one trial attempt. If that fails too and no
 * other agent can take its tasks, the run stops.
 *
 * A `Route` is the choice of an agent for a task, with the reason (`why`). An `Allotment` is the
 * budget that one attempt may reserve, or the reason why it must wait or cannot be afforded. A task
 * whose `reviewer` is set needs the reviewer agent next instead of a new attempt.
 */
import type { work } from '../../contracts/index.ts';
import { READY, RUNNABLE } from '../../contracts/stored-names.ts';
import {
  allot,
  type Allotment,
  findExhaustedTime,
  findExhaustedLimit,
} from '../../budget/allowance.ts';
import { formatExceededLimit } from '../../budget/limit-text.ts';
import { hasPendingInput } from '../../agents/core/conversation.ts';
import { isAgentHalted } from '../../agents/core/halted-agents.ts';
import { currentUsageLimit } from '../../agents/core/rate-limits.ts';
import {
  type ConflictedTask,
  conflictedTasks,
  findBlocker,
} from '../../delivery/core/conflicts.ts';
import { mergesAutomatically } from '../../delivery/core/merges.ts';
import { runningLanes } from '../lanes.ts';
import { ATTEMPTS_MAX } from '../record-size.ts';
import {
  hasEditsInWorkspace,
  incrementCount,
  isBusy,
  isReviewing,
  lastAttempt,
} from '../records.ts';
import type { RunnableTask, Task } from '../task-states.ts';
import { toIdle, toRunnable } from '../task-transitions.ts';
import { chooseNextAttempt } from '../../agents/core/rivals.ts';
import { earlyTurnCount, evidenceTurn, nextCandidateAgent } from '../../agents/core/turns.ts';
import { nextPurpose } from '../../plan/core/next-attempt.ts';
import { Estimates } from '../../plan/core/routing/estimates.ts';
import { type Route, stolenFrom } from '../../plan/core/routing/routes.ts';
import { taskRoutes } from '../../plan/core/routing/task-agents.ts';
import { describeTaskState } from '../../tasks/core/task-edits.ts';
import { gatedTasks } from '../../verdict/core/tip-baseline.ts';
import type { RunState } from './run-state.ts';
import type { Stopping } from './stopping.ts';
import type { Retries } from './retries.ts';
import type { Attempts } from './attempts.ts';
import type { EarlyAttempts } from './early-attempts.ts';
import type { Reviews } from './reviews.ts';

/** The state of one pass over the ready tasks. */
interface DispatchState {
  /** The number of free agent slots. */
  free: number;
  /** The number of running attempts and reviews, by agent name. */
  readonly running: Map<string, number>;
  /** Cached budget allotments by purpose and agent. Every start clears the cache. */
  readonly allotments: Map<string, Allotment>;
}

/**
 * Whether an agent may start with the given budget, must wait, or cannot start at all, which is a
 * reason to stop the run.
 */
type Admission =
  | { readonly kind: 'go'; readonly budget: number | null }
  | { readonly kind: 'wait'; readonly obstacle: string }
  | { readonly kind: 'stop'; readonly reason: work.RunRecord['reason']; readonly detail: string };

export class Scheduler {
  readonly #state: RunState;
  readonly #stopping: Stopping;
  readonly #retries: Retries;
  readonly #attempts: Attempts;
  readonly #early: EarlyAttempts;
  readonly #reviews: Reviews;

  constructor(
    state: RunState,
    stopping: Stopping,
    retries: Retries,
    attempts: Attempts,
    early: EarlyAttempts,
    reviews: Reviews,
  ) {
    this.#state = state;
    this.#stopping = stopping;
    this.#retries = retries;
    this.#attempts = attempts;
    this.#early = early;
    this.#reviews = reviews;
  }

  /**
   * Updates the states of waiting tasks from their dependencies, and starts as many ready tasks as
   * the limits allow.
   */
  startRunnable(): void {
    const run = this.#state.active;
    // While a check is unusable (gives no result to compare), the `gated` tasks must not start,
    // because their changes could not be verified.
    const gated = gatedTasks(run, this.#state.tasks.values());
    for (const task of this.#state.tasks.values()) {
      if (task.state !== 'waiting' && task.state !== RUNNABLE) continue;
      if (chooseNextAttempt(this.#state.agentsFor(task), task) === null) {
        this.#retries.giveUp(task, 'open', 'no agent is configured for it');
        continue;
      }
      if (task.attempts.length >= ATTEMPTS_MAX && needsNewAttempt(task)) {
        this.#retries.giveUp(
          task,
          'failed',
          `it has had ${ATTEMPTS_MAX} attempts, the limit for one task: give it to a new run`,
        );
        continue;
      }
      if (task.state === RUNNABLE) continue;

      const needs = task.spec.needs.map((id) => this.#state.task(id));
      const failedDependency = needs.find(
        (need) => need.state === 'open' || need.state === 'failed' || need.state === 'blocked',
      );
      if (failedDependency !== undefined) {
        this.#state.putTask(
          toIdle(
            task,
            'blocked',
            `needs ${failedDependency.spec.id}, which is ${describeTaskState(failedDependency)}`,
          ),
        );
      } else if (!gated.has(task.spec.id) && needs.every((need) => need.state === READY)) {
        this.#state.putTask(toRunnable(task));
      }
    }

    this.#attempts.takeWaiting();
    this.#early.advance();
    const mayStart =
      run.phase === 'working' &&
      this.#state.now >= this.#state.startsAt &&
      this.#state.now < run.deadline;
    if (mayStart) this.#dispatch(run);
  }

  /**
   * Starts ready tasks in scheduling order, which puts the critical path first. Conflicted tasks go
   * before all others.
   */
  #dispatch(run: work.RunRecord): void {
    // `agentsElsewhere` is the number of additional agent slots on remote machines.
    const agentsMax = run.spec.limits.agentsMax + (run.spec.limits.agentsElsewhere ?? 0);
    const dispatch: DispatchState = { free: agentsMax, running: new Map(), allotments: new Map() };
    for (const task of this.#state.tasks.values()) {
      for (const busy of [...(isBusy(task) ? [task] : []), ...runningLanes(task)]) {
        dispatch.free -= 1;
        incrementCount(
          dispatch.running,
          isReviewing(busy) ? run.spec.reviewer!.name : lastAttempt(busy).agent,
        );
      }
    }

    let estimates: Estimates | null = null;
    const getEstimates = (): Estimates =>
      (estimates ??= new Estimates(
        run.spec.agents,
        this.#state.tasks.values(),
        run.spec.routing?.strategy,
      ));

    const conflicted = new Map(
      conflictedTasks(this.#state.tasks).map((task) => [task.spec.id, task]),
    );
    const waiting: ConflictedTask[] = [];
    const ids =
      conflicted.size === 0
        ? this.#state.tasks.keys()
        : new Set([...conflicted.keys(), ...this.#state.tasks.keys()]);
    for (const id of ids) {
      const task = this.#state.task(id);
      if (dispatch.free <= 0 || this.#state.active.phase !== 'working') return;
      if (task.state !== RUNNABLE || !this.#state.isInSession(task)) continue;
      const conflict = conflicted.get(id)?.conflict;
      if (conflict !== undefined && this.#waitsForFiles({ ...task, conflict }, waiting)) continue;

      // A stop left the agent's edits in the workspace, so collect them instead of starting an
      // attempt.
      if (hasEditsInWorkspace(task)) {
        if (run.baseline === null) continue;
        this.#attempts.take(task);
        dispatch.free -= 1;
        continue;
      }

      if (this.isHalted(task)) continue;
      const agent =
        task.reviewer != null
          ? this.#startReviewer(task, dispatch)
          : this.#startAttempt(task, dispatch, getEstimates);
      if (agent !== null) countStart(dispatch, agent);
    }

    // Early attempts get only the slots that no other task can use.
    if (run.spec.evidence === undefined) return;
    for (const id of this.#state.tasks.keys()) {
      let agent: string | null;
      while ((agent = this.#startEarly(this.#state.task(id), dispatch, getEstimates)) !== null) {
        countStart(dispatch, agent);
      }
    }
  }

  /** Whether another task has or gets its files first. If so, it joins `waiting`. */
  #waitsForFiles(task: RunnableTask & ConflictedTask, waiting: ConflictedTask[]): boolean {
    const blocker = findBlocker(this.#state.tasks, task, waiting);
    if (blocker === undefined) return false;

    waiting.push(task);
    const detail = `has a conflict, and waits for ${blocker.spec.id}, which changes the same files`;
    if (task.detail !== detail) this.#state.putTask({ ...task, detail });
    return true;
  }

  /**
   * Starts the task's next early attempt, and returns its agent. If none may start now, the attempt
   * can still take its turn.
   */
  #startEarly(task: Task, dispatch: DispatchState, getEstimates: () => Estimates): string | null {
    const run = this.#state.active;
    if (dispatch.free <= 0 || run.phase !== 'working' || !isBusy(task)) return null;
    if (
      earlyTurnCount(run, task) === 0 ||
      hasPendingInput(task) ||
      task.attempts.length >= ATTEMPTS_MAX
    ) {
      return null;
    }

    const agents = this.#state.agentsFor(task);
    const candidate = nextCandidateAgent(run, agents, task);
    const route: Route =
      candidate === undefined
        ? taskRoutes(run, agents, { ...task, attempts: [] }, getEstimates)[0]!
        : { agent: candidate, tier: 1, again: null };
    const agent = agents.find(({ name }) => name === route.agent);
    if (agent === undefined || isAgentHalted(run, agent)) return null;

    const admission = this.#admit(route.agent, task, dispatch);
    if (admission.kind !== 'go') return null;
    this.#auditRoute(task, route);
    this.#early.start(task, route, admission.budget);
    return route.agent;
  }

  #startReviewer(task: RunnableTask, dispatch: DispatchState): string | null {
    const reviewer = this.#state.active.spec.reviewer!;
    const admission = this.#admit(reviewer.name, task, dispatch);
    if (admission.kind === 'stop') this.#stopping.stop(admission.reason, admission.detail, false);
    if (admission.kind !== 'go') return null;

    this.#reviews.startReviewer(task, reviewer, admission.budget);
    return reviewer.name;
  }

  /**
   * Starts the task with its preferred agent, or else with the best idle agent that may steal it.
   * Returns the agent, or null if none started.
   */
  #startAttempt(
    task: RunnableTask,
    dispatch: DispatchState,
    getEstimates: () => Estimates,
  ): string | null {
    const agents = this.#state.agentsFor(task);
    // A git merge and a person's edits cost nothing, so they need no budget.
    if (task.merge !== undefined && mergesAutomatically(task, hasPendingInput(task))) {
      return this.#attempts.startMerge(task, task.merge, chooseNextAttempt(agents, task)!.agent);
    }
    if (task.edit != null) return this.#start(task, chooseNextAttempt(agents, task)!, null);

    const turn = evidenceTurn(this.#state.active, agents, task);
    if (turn === null && agents.every(({ name }) => this.#busyReason(name, dispatch) !== null)) {
      return null;
    }
    const [preferred, ...alternatives]: readonly Route[] =
      turn === null ? taskRoutes(this.#state.active, agents, task, getEstimates) : [turn];
    const admission = this.#admit(preferred!.agent, task, dispatch);
    if (admission.kind === 'go') return this.#start(task, preferred!, admission.budget);

    // A candidate waits for its own agent, unless that one keeps failing.
    const keepsFailing = admission.kind === 'stop' && admission.reason === 'agent-failing';
    if (turn?.round !== undefined && keepsFailing && task.spec.agent === null) {
      for (const { name } of agents.filter(
        (other) => other.only === null && other.name !== turn.agent,
      )) {
        const standIn = this.#admit(name, task, dispatch);
        if (standIn.kind !== 'stop') {
          return standIn.kind === 'go'
            ? this.#start(task, { ...turn, agent: name }, standIn.budget)
            : null;
        }
      }
    }

    // Try the alternatives if the preferred agent must wait or keeps failing. If it has reached a
    // limit that the user set, the run stops instead. A failing agent stops the run only if no
    // other agent can take the task, now or later.
    let anyAgentWaits = admission.kind === 'wait';
    for (const alternative of anyAgentWaits || keepsFailing ? alternatives : []) {
      const alternativeAdmission = this.#admit(alternative.agent, task, dispatch);
      const obstacle = admission.kind === 'wait' ? admission.obstacle : 'keeps failing';
      if (alternativeAdmission.kind === 'go') {
        return this.#start(
          task,
          stolenFrom(alternative, preferred!.agent, obstacle),
          alternativeAdmission.budget,
        );
      }
      anyAgentWaits ||= alternativeAdmission.kind === 'wait';
    }

    if (admission.kind === 'stop' && !anyAgentWaits) {
      this.#stopping.stop(admission.reason, admission.detail, false);
    }
    return null;
  }

  #start(task: RunnableTask, route: Route, budget: number | null): string {
    this.#auditRoute(task, route);
    this.#attempts.start(task, route, budget);
    return route.agent;
  }

  #auditRoute(task: work.TaskRecord, { agent, why }: Route): void {
    if (why === undefined) return;
    const attempt = {
      run: this.#state.active.spec.run,
      task: task.spec.id,
      fence: task.fence + 1,
      agent,
    };
    this.#state.effects.audit({
      kind: 'decision',
      body: { ...attempt, routed: why.rule, detail: why.detail },
    });
  }

  /**
   * Decides whether the agent may start now, given its concurrency limit, the budget and its recent
   * failures. After `go` the caller must start the agent, because this call may have used up a
   * paused agent's single trial attempt.
   */
  #admit(agent: string, task: work.TaskRecord, dispatch: DispatchState): Admission {
    const { active: run, now } = this.#state;
    const obstacle = this.#busyReason(agent, dispatch);
    if (obstacle !== null) return { kind: 'wait', obstacle };

    const purpose = nextPurpose(task);
    const payer = `${purpose} ${agent}`;
    const allotted =
      dispatch.allotments.get(payer) ?? allot(run, [...this.#state.tasks.values()], agent, purpose);
    dispatch.allotments.set(payer, allotted);
    if (allotted.kind === 'wait') return { kind: 'wait', obstacle: 'waits for budget' };
    if (
      allotted.kind === 'over' &&
      allotted.over.scope === 'run' &&
      allotted.over.what === 'cost'
    ) {
      return {
        kind: 'stop',
        reason: 'budget',
        detail: `the next attempt (${task.spec.id}) would exceed the budget`,
      };
    }

    const exceededLimit =
      allotted.kind === 'over'
        ? allotted.over
        : (findExhaustedTime(run, agent, now) ?? findExhaustedLimit(run, agent));
    if (exceededLimit !== null) {
      return {
        kind: 'stop',
        reason: 'limit',
        detail: formatExceededLimit(exceededLimit, run.spec),
      };
    }

    // The circuit breaker returns null if the agent may start, the time at which its pause ends, or
    // 'give up'.
    const failing = this.#state.failing.admit(agent, now);
    if (failing === 'give up') {
      return {
        kind: 'stop',
        reason: 'agent-failing',
        detail: this.#state.failing.describeFailures(agent),
      };
    }
    if (failing === null) {
      return { kind: 'go', budget: allotted.kind === 'go' ? allotted.budget : null };
    }
    this.#state.effects.timer('again', failing);
    return { kind: 'wait', obstacle: 'is paused after repeated failures' };
  }

  /** Returns why the agent cannot start any task now, or null if it is available. */
  #busyReason(agent: string, { running }: DispatchState): string | null {
    if (currentUsageLimit(this.#state.active, agent, this.#state.now) !== undefined) {
      return 'has reached its usage limit';
    }
    if (this.#state.rateLimits.isWaiting(agent, this.#state.now)) return 'is rate-limited';
    const slotsMax =
      this.#state.active.spec.limits.agents?.find(({ name }) => name === agent)?.atOnce ?? Infinity;
    return (running.get(agent) ?? 0) >= slotsMax ? 'is busy' : null;
  }

  /** Whether the agent that would take the task next is halted. */
  isHalted(task: work.TaskRecord): boolean {
    if (task.reviewer != null) {
      return isAgentHalted(this.#state.active, this.#state.active.spec.reviewer!);
    }
    const agents = this.#state.agentsFor(task);
    const next = evidenceTurn(this.#state.active, agents, task) ?? chooseNextAttempt(agents, task);
    const agent = this.#state.active.spec.agents.find(({ name }) => name === next?.agent);
    return agent !== undefined && isAgentHalted(this.#state.active, agent);
  }
}

function needsNewAttempt(task: work.TaskRecord): boolean {
  return task.reviewer == null && !hasEditsInWorkspace(task);
}

function countStart(dispatch: DispatchState, agent: string): void {
  dispatch.allotments.clear();
  dispatch.free -= 1;
  incrementCount(dispatch.running, agent);
}
