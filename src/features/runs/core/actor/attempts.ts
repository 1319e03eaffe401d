/**
 * The part of the run's actor that takes one attempt through its steps: prepare a workspace, run
 * the agent, collect ("take") its diff, and vet the diff with quick checks before it enters the
 * landing queue. Each step is an activity whose outcome arrives at an `on...` method.
 *
 * Terms used here:
 * - The "tip" is the head of the run's branch.
 * - A task's `session` is the agent program's own conversation, which a later attempt can resume.
 *   It is not a session of the run.
 * - An attempt is `resumable` if the next attempt continues its edits and conversation, after an
 *   interruption or a reply.
 * - `metered` is the usage that a running agent has reported so far.
 * - Rivals take turns on one task in a `round`, all from the same base commit.
 * - Two kinds of attempt run no agent: a git merge (`automatic`) and a person's edits (`editedBy`).
 * - `errors` counts a task's consecutive infrastructure errors, and `interruptions` its interrupted
 *   attempts. Neither is a failure of the agent.
 */
import type { work } from '../../contracts/index.ts';
import { RUNNABLE } from '../../contracts/stored-names.ts';
import { truncate } from '../../../../core/kernel/truncate.ts';
import type { ActivityOutcome } from '../../../../core/ports/index.ts';
import {
  awaitsReply,
  hasPendingInput,
  unreadReplies,
  withRepliesRead,
} from '../../agents/core/conversation.ts';
import { failureText } from '../../verdict/core/failure-text.ts';
import { earlyAttempts, progressOf, withProgress } from '../lanes.ts';
import { isPermanentFailure, describeOutcome, usageDetails, wasInterrupted } from '../outcomes.ts';
import { toTipBaseline } from '../../verdict/core/tip-baseline.ts';
import {
  agentPayload,
  baselinePayload,
  takePayload,
  vetPayload,
  workspacePayload,
} from '../payloads.ts';
import {
  allowsEmptyChange,
  hasEditsInWorkspace,
  hasSecret,
  isContender,
  isWaitingForTurn,
  lastAttempt,
  newAttempt,
  onlyEmpty,
  withAttempt,
} from '../records.ts';
import type {
  AssessingTask,
  BusyTask,
  DispatchedTask,
  PreparingTask,
  RunnableTask,
  TakingTask,
  UnqueuedTask,
  VettingTask,
  WithWorkspace,
} from '../task-states.ts';
import { toPreparing, toRunnable, toTaking, toVetting, toWorking } from '../task-transitions.ts';
import { asViolations, boundedReasons, isAllowed } from '../../verdict/core/review.ts';
import {
  closedFindingCount,
  currentRound,
  attemptShare,
  trimVetResult,
} from '../../agents/core/rivals.ts';
import type { Route } from '../../plan/core/routing/routes.ts';
import { coauthorsField, screeningReasons } from '../../verdict/core/holds.ts';
import { admissionReasons } from '../../verdict/core/screening/admissions.ts';
import {
  ERRORS_MAX,
  INTERRUPTIONS_MAX,
  VIOLATIONS_MAX,
  DETAIL_MAX,
  FILES_IN_RECORD,
} from './bounds.ts';
import type { RunState } from './run-state.ts';
import type { Stopping } from './stopping.ts';
import type { AgentResults } from './agent-results.ts';
import type { Retries } from './retries.ts';
import {
  canResolve,
  describeConflict,
  findBlocker,
  ignoresConflicts,
  newConflict,
} from '../../delivery/core/conflicts.ts';
import { inheritedByResolution, lossFeedback } from '../../delivery/core/resolutions.ts';
import { isPick } from '../../delivery/core/merges.ts';
import { Conflicts } from './conflicts.ts';
import { Assessments } from './assessments.ts';
import { collectedTests, Reproductions } from './reproductions.ts';
import { type Selection, withoutContenders } from './selection.ts';
import { reproductionBase } from '../../agents/core/revisions.ts';
import { isAssessed, isBackWithAuthor, isTryingCandidates } from '../../agents/core/turns.ts';

const AWAITS_BASELINE = 'waits for the baseline checks';

export class Attempts {
  readonly #state: RunState;
  readonly #stopping: Stopping;
  readonly #results: AgentResults;
  readonly #retries: Retries;
  readonly #selection: Selection;
  readonly #reproductions: Reproductions;
  readonly #assessments: Assessments;
  readonly #conflicts: Conflicts;

  constructor(
    state: RunState,
    stopping: Stopping,
    results: AgentResults,
    retries: Retries,
    selection: Selection,
  ) {
    this.#state = state;
    this.#stopping = stopping;
    this.#results = results;
    this.#retries = retries;
    this.#selection = selection;
    this.#conflicts = new Conflicts(state, retries);
    this.#assessments = new Assessments(state, retries, selection);
    this.#reproductions = new Reproductions(state, retries, selection, this.#assessments);
  }

  /**
   * Starts a new attempt by preparing its workspace. `budget` is the amount reserved for it, or
   * null if there is no budget.
   *
   * The scheduler's route names the agent and gives the reason for choosing it (`why`). `tier` is 1
   * for a first attempt, 2 for the same agent's retry and 3 for a fresh start. `again` is the
   * earlier attempt whose diff a retry continues from.
   */
  start(task: RunnableTask, route: Route, budget: number | null): void {
    const { agent, tier, again, why, role, round: candidates } = route;
    const { edit = null, slot = 0 } = task;
    const run = this.#state.active;
    const hasRivals = this.#state.hasRivals(task);
    const round = hasRivals ? currentRound(run.spec.agents, task) : (candidates ?? null);

    const { base, baseline } = baseOfAttempt(run, task, role, round);
    const { from, resumed, conflict } = workToContinue(run, task, route, round);
    const conflicted = task.attempts.find((earlier) => earlier.fence === conflict?.fence) ?? null;

    const start = { fence: task.fence + 1, agent, base, tier, budget };
    const attempt = { ...newAttempt(start, this.#state.now) };
    if (baseline !== undefined) attempt.baseline = baseline;
    if (why !== undefined) attempt.route = why;
    if (role !== undefined) attempt.role = role;
    else if (slot > 0) attempt.slot = slot;
    if (task.correcting !== undefined) attempt.isCorrection = true;
    if (task.revision === 'writing') attempt.isRevision = true;
    if (candidates !== undefined) attempt.isCandidate = true;
    Object.assign(attempt, coauthorsField(run, agent, resumed ?? again ?? conflicted));
    if (from !== null) attempt.from = from;
    if (conflict) attempt.resolves = conflict.fence;
    if (edit !== null) {
      attempt.editedBy = edit.by;
      attempt.cost = 0;
    }

    // Keep the agent's session in three cases:
    // - The same agent continues its own work.
    // - This is the first attempt of a follow-up task, which inherited the session of the original
    //   task.
    // - The previous attempt was an automatic merge, which left that inherited session unused.
    const previousAttempt = task.attempts.at(-1);
    const continuesWork =
      resumed !== null || conflicted === previousAttempt || (tier === 2 && !hasRivals);
    const continuesOwnWork =
      continuesWork && previousAttempt?.agent === agent && previousAttempt.role === role;
    const startsFollowUp = previousAttempt === undefined && task.follows !== undefined;
    const inheritsSession = startsFollowUp || previousAttempt?.automatic === true;
    const session = continuesOwnWork || inheritsSession ? task.session : null;

    const next = { ...toPreparing(task, attempt), session, round: round && { ...round, base } };
    const payload = workspacePayload(run, [...this.#state.tasks.values()], next, from);
    this.#state.perform(next, 'workspace', 'work.workspace', 'idempotent', payload);
  }

  /**
   * Starts an attempt in which git merges `task.merge.commit` into the tip, without an agent. The
   * `work.baseline` activity performs the merge and checks the incoming commit. `agent` is only
   * recorded and returned: it is the agent whose session the task keeps for later attempts.
   */
  startMerge(
    task: RunnableTask,
    { commit, pick, combines = 'all' }: work.TaskMerge,
    agent: string,
  ): string {
    const { active: run, now } = this.#state;
    const attemptNumber = task.fence + 1;
    const attempt = {
      ...newAttempt({ fence: attemptNumber, agent, base: run.tip, tier: 1, budget: null }, now),
      automatic: true as const,
      cost: 0,
    };

    const merge = {
      commit,
      task: task.spec.id,
      fence: attemptNumber,
      attributes: run.spec.base,
      combines,
      ...(pick && { pick }),
    };
    const payload = { ...baselinePayload(run, now), merge };
    this.#state.perform(
      toPreparing(task, attempt),
      'workspace',
      'work.baseline',
      'idempotent',
      payload,
    );
    return agent;
  }

  /**
   * Handles the result of git's merge. A clean merge is queued for landing. If there are conflicts,
   * or a person's reply or edits are waiting, the task waits for another attempt instead.
   */
  #onMerged(task: PreparingTask, merge: work.TaskMerge, result: work.BaselineResult): void {
    const prepared = {
      ...result.merge!,
      baseline: toTipBaseline(result),
      unstable: result.unstable,
    };
    const { base, start, conflicts, conflictsTotal, pickedFrom } = prepared;
    const attempt = { ...lastAttempt(task), base, change: start, baseline: result.blob };
    const next = { ...withAttempt(task, attempt), merge: { ...merge, prepared }, errors: 0 };

    const body = {
      run: this.#state.active.spec.run,
      task: task.spec.id,
      fence: attempt.fence,
      merging: merge.commit,
      conflicts: conflictsTotal,
      against: result.blob.sha256,
    };
    this.#state.effects.audit({ kind: 'decision', body });

    const endedAt = this.#state.now;
    if (conflictsTotal === 0 && pickedFrom === undefined) {
      if (!hasPendingInput(task)) return this.#state.enqueue(next, attempt);
      const continued = withAttempt(next, { ...attempt, outcome: 'continued', endedAt });
      return this.#state.putTask(toRunnable(continued, { detail: '' }));
    }

    const conflict = { files: conflicts, filesTotal: conflictsTotal, with: [] };
    const ended = withAttempt(next, { ...attempt, outcome: 'conflict', conflict, endedAt });
    const detail = conflictsTotal === 0 ? '' : truncate(describeConflict(conflict), DETAIL_MAX, '');
    const conflicted =
      pickedFrom === undefined ? ended : this.#conflicts.withPickedChange(ended, start, pickedFrom);
    this.#state.putTask(toRunnable(conflicted, { detail }));
  }

  onWorkspace(task: PreparingTask, outcome: ActivityOutcome<work.WorkspaceResult>): void {
    if (outcome.status !== 'done') return this.#abandon(task, outcome);
    // An automatic merge runs `work.baseline` as its workspace step (see `startMerge`).
    if (task.merge !== undefined && lastAttempt(task).automatic === true) {
      return this.#onMerged(task, task.merge, outcome.value as unknown as work.BaselineResult);
    }

    // A run that is stopping, or a cancelled task, must not start an agent.
    if (this.#state.active.phase !== 'working' || task.cancelledBy !== undefined) {
      return this.#abandon(task, {
        status: 'cancelled',
        detail: 'the run stopped before the agent began',
      });
    }

    // A reply ends the round of candidates or a correction, and the best change so far continues
    // with it.
    const endsRound =
      isTryingCandidates(task) &&
      earlyAttempts(task).length === 0 &&
      task.attempts.some(isContender);
    if (task.hasNewReply === true && (endsRound || isBackWithAuthor(task))) {
      return this.#abandon(task, {
        status: 'cancelled',
        detail: 'a reply arrived before the agent began',
      });
    }

    if (lastAttempt(task).editedBy !== undefined) {
      return this.take({ ...task, workspace: outcome.value.path, errors: 0 });
    }
    const { marked } = outcome.value;
    if (marked === undefined) this.#startAgent(task, outcome.value);
    else this.#startResolution(task, outcome.value, marked);
  }

  /**
   * A retry or a reply learns only here that its work conflicts. It then takes its files like any
   * conflicted task.
   */
  #startResolution(
    task: PreparingTask,
    workspace: work.WorkspaceResult,
    marked: work.MarkedConflicts,
  ): void {
    const { tasks, active } = this.#state;
    const attempt = lastAttempt(task);
    const recorded = task.attempts.findLast(({ change }) => change === marked.change);
    const earlier = recorded ?? { ...attempt, change: marked.change };
    const known = task.conflict ?? newConflict(tasks, task, earlier, marked.files, null);
    const conflict = { ...known, marked };
    const conflicted = { ...withAttempt(task, { ...attempt, resolves: conflict.fence }), conflict };

    const mustWait =
      task.conflict === undefined &&
      (attempt.base !== active.tip || findBlocker(tasks, conflicted, []) !== undefined);
    if (mustWait) {
      this.#abandon(conflicted, {
        status: 'cancelled',
        detail: describeConflict({ ...marked, with: [] }),
      });
    } else {
      this.#startAgent(conflicted, workspace);
    }
  }

  #startAgent(task: PreparingTask, workspace: work.WorkspaceResult): void {
    const payload = agentPayload(this.#state.active, task, workspace, this.#state.tasks);

    // Earlier changes that could still be chosen have not seen a reply that this attempt reads.
    const readsReply = task.hasNewReply === true || unreadReplies(task).length > 0;
    const next = withRepliesRead(readsReply ? withoutContenders(task) : task);
    this.#state.perform(toWorking(next, payload), 'agent', 'work.agent', 'once', payload);
  }

  /**
   * Records that a dispatched agent is waiting to start for the reason `why`, or has started if
   * `why` is empty.
   */
  onWait({ task: id, fence: attemptNumber, why }: work.Wait): void {
    const task = this.#state.tasks.get(id);
    const progress = task && progressOf(task, attemptNumber);
    const isDispatched =
      progress !== undefined && (progress.state === 'working' || isWaitingForTurn(progress));
    // An agent that was cancelled during its wait does not start, even if its turn has just come,
    // and so costs nothing.
    const isTooLate =
      why === '' && (this.#state.run?.phase === 'draining' || task?.cancelledBy !== undefined);
    if (task !== undefined && isDispatched && !isTooLate) {
      const state = why === '' ? 'working' : 'preparing';
      this.#state.putTask(withProgress(task, attemptNumber, { state, detail: why }));
    }

    // If the run began to stop after the agent was dispatched, do not let the agent start.
    if (this.#state.run?.phase === 'draining') this.#stopping.cancelUnstarted(() => true);
  }

  /**
   * Charges the agent's cost and starts collecting its diff. The diff is collected even if the
   * agent failed.
   */
  onAgent(task: DispatchedTask, outcome: ActivityOutcome<work.AgentResult>): void {
    if (outcome.status !== 'done') return this.#abandon(task, outcome);

    const { how, task: ended, cost, detail } = this.#results.record(task, outcome.value);
    if (how === 'finished') this.take(ended);
    else if (how === 'interrupted') this.#interrupt(ended, cost, detail);
    else this.#abandon(ended, { status: 'cancelled', detail }, cost);
  }

  /**
   * Starts the activity that collects and screens the diff in the agent's workspace. Vetting
   * follows, and needs the baseline.
   */
  take(task: WithWorkspace<RunnableTask | BusyTask>): void {
    if (this.#state.active.baseline === null && lastAttempt(task).resumable !== true) {
      return this.#state.putTask(
        toRunnable(task, { awaitsBaseline: true, detail: AWAITS_BASELINE }),
      );
    }

    const { awaitsBaseline, ...rest } = task;
    const taking = toTaking(awaitsBaseline === true ? { ...rest, detail: '' } : task);
    const payload = takePayload(this.#state.active, [...this.#state.tasks.values()], taking);
    this.#state.perform(taking, 'take', 'work.take', 'idempotent', payload);
  }

  /**
   * Collects the diffs that have waited for the baseline. A draining run does so too, because their
   * agents have finished.
   */
  takeWaiting(): void {
    const { baseline, cancelling } = this.#state.active;
    if (baseline === null || cancelling) return;
    for (const task of this.#state.tasks.values()) {
      const isWaiting = task.state === RUNNABLE && task.awaitsBaseline === true;
      if (isWaiting && hasEditsInWorkspace(task) && this.#state.isInSession(task)) this.take(task);
    }
  }

  /**
   * Handles the collected and screened diff. Depending on the result, the attempt goes on to
   * vetting, fails, waits for a person's reply or ends without a change. A null result means that
   * the workspace no longer exists.
   */
  onTake(task: TakingTask, outcome: ActivityOutcome<work.TakeResult | null>): void {
    if (outcome.status !== 'done') return this.#takingStopped(task, outcome);

    const attempt = lastAttempt(task);
    const diff = outcome.value;
    if (attempt.resumable === true) return this.#onInterruptedEditsCollected(task, diff);
    if (diff === null) {
      return this.#abandon(task, {
        status: 'unknown',
        detail: "the agent's changes were lost because its workspace no longer exists",
      });
    }

    const hasAgentFailed = attempt.failure !== '';
    if (!hasAgentFailed) this.#state.failing.recordSuccess(attempt.agent);
    if (attempt.role !== undefined) return this.#reproductions.onTake(task, diff);

    const { review, diffViolations, inherited } = this.#screeningFindings(task, diff);
    const violations = [...attempt.violations, ...diffViolations].slice(0, VIOLATIONS_MAX);
    const { commit, files, filesTotal, patch, flagged, altersChecks = false } = diff;
    const taken: work.AttemptRecord = {
      ...attempt,
      // A change with a secret must not appear in reports or be the start of a retry.
      change: hasSecret(violations) ? null : commit,
      review,
      ...(flagged && { flagged }),
      ...collectionNotes(diff),
      altersChecks,
      patch,
      files: files.slice(0, attemptShare(task.spec, FILES_IN_RECORD)),
      filesTotal,
      violations,
    };

    // If a person sent a message along with their edits, the message is for the agent. Mark it as a
    // new reply, so that the agent continues from those edits.
    let next = withAttempt(task, taken);
    if (attempt.editedBy !== undefined) {
      next = { ...next, edit: null, hasNewReply: unreadReplies(task).length > 0 };
    }

    const run = this.#state.active;
    if (onlyEmpty(violations) && awaitsReply(run, task, diff)) {
      return this.#retries.awaitReply(next, taken);
    }
    if (task.conflict !== undefined && ignoresConflicts(run, attempt, diff)) {
      return this.#conflicts.restart(task, task.conflict);
    }
    const proposesNothing = !hasAgentFailed && violations.length > 0 && onlyEmpty(violations);
    if (allowsEmptyChange(task.spec) && proposesNothing) {
      return this.#retries.noChangeFound(next, taken);
    }

    // An agent that failed and changed nothing is reported with its own error.
    if (hasAgentFailed && onlyEmpty(violations)) {
      return this.#retries.attemptFailed(next, taken, 'agent-failed', [], attempt.failure);
    }
    if (hasAgentFailed || violations.length > 0) {
      const rejectionText =
        diffViolations.length > 0 ? failureText({ violations: diffViolations }) : '';
      const failure = [attempt.failure, rejectionText].filter((part) => part !== '').join('\n\n');
      return this.#retries.attemptFailed(next, taken, 'refused', violations, failure);
    }

    const feedback = lossFeedback(run, task, attempt, diff);
    if (feedback !== null) return this.#conflicts.sendBack(next, { ...taken, ...feedback });

    const payload = vetPayload(run, task, diff);
    const vetting = toVetting(withAttempt(next, { ...taken, ...inherited }));
    this.#state.perform(vetting, 'vet', 'work.vet', 'idempotent', payload);
  }

  /** Handles a collection of the diff that did not complete. */
  #takingStopped(task: TakingTask, outcome: ActivityOutcome): void {
    // The run is being cancelled. The agent's work is paid for and still in its workspace, so keep
    // it to be collected later.
    if (this.#state.active.cancelling) return this.#state.putTask(toRunnable(task));

    const errors = task.errors + 1;
    const shouldRetry =
      outcome.status === 'cancelled' || (outcome.status === 'failed' && outcome.retryable);
    if (shouldRetry && errors < ERRORS_MAX) this.take({ ...task, errors });
    else if (lastAttempt(task).resumable === true) this.#onInterruptedEditsCollected(task, null);
    else this.#abandon(task, outcome);
  }

  /**
   * Returns the reasons to hold the diff for review, the violations that reject it, and the other
   * fields that a conflict's resolution inherits.
   */
  #screeningFindings(task: TakingTask, diff: work.TakeResult) {
    const { active: run, tasks } = this.#state;
    const attempt = lastAttempt(task);
    const screeningHolds = screeningReasons(run, tasks, attempt, diff);
    // If the agent's last message admits to unfinished work, hold the change. This applies only to
    // user-written (`given`) tasks, because a goal evaluates its own tasks.
    const admissions =
      task.spec.given && diff.filesTotal > 0 ? admissionReasons(attempt.said ?? '') : [];
    const ownReasons = [...screeningHolds, ...admissions, ...(diff.review ?? [])];
    const { review: inheritedReasons, ...inherited } = inheritedByResolution(
      task,
      attempt,
      diff,
      ownReasons,
    );
    const review = boundedReasons([...inheritedReasons, ...ownReasons]);

    // A change that is ranked automatically, against rivals or by a goal's judge (`competes`),
    // cannot wait for a person. Its review reasons therefore reject it, unless `allow:` covers
    // them.
    const disallowedReasons = this.#state.competes(task)
      ? review.filter(({ kind }) => !isAllowed(run, task.spec, kind))
      : [];
    const screened = [...diff.violations, ...asViolations(disallowedReasons)];
    // If the agent failed, its failure explains more than the empty diff does.
    const diffViolations =
      attempt.failure === '' ? screened : screened.filter(({ rule }) => rule !== 'empty-change');
    return { review, diffViolations, inherited };
  }

  /**
   * Handles the result of the quick checks. A change that passes goes to one of three places:
   * - its assessment, if the run asks for one;
   * - the task's candidates, if it has rivals, until they have all had their turn;
   * - otherwise the reviewer agent or the landing queue.
   */
  onVet(task: VettingTask, outcome: ActivityOutcome<work.VetResult>): void {
    const attempt = lastAttempt(task);
    if (outcome.status === 'refused' && outcome.refusal.reason === 'denied') {
      const violations: work.Violation[] = [{ rule: 'forbidden', detail: outcome.refusal.detail }];
      if (attempt.role !== undefined) return this.#reproductions.refuse(task, violations);
      const failure = failureText({ violations });
      return this.#retries.attemptFailed(task, attempt, 'refused', violations, failure);
    }
    if (outcome.status !== 'done') return this.#vettingStopped(task, outcome);
    if (attempt.role !== undefined) return this.#reproductions.onVet(task, outcome.value);

    const vet = outcome.value;
    const vetted: work.AttemptRecord = { ...attempt, vet: trimVetResult(task.spec, vet) };
    const needsAssessment = isAssessed(this.#state.active, task);
    const next = { ...withAttempt(task, vetted), errors: needsAssessment ? task.errors : 0 };
    if (vet.violations.length > 0) {
      const failure = vet.failure || failureText({ violations: vet.violations });
      return this.#retries.attemptFailed(next, vetted, 'refused', vet.violations, failure);
    }
    // A change that fixes nothing according to the goal's judge counts as no change.
    if (task.spec.judge.length > 0 && closedFindingCount(vetted) === 0) {
      return this.#retries.noChangeFound(next, vetted);
    }

    if (needsAssessment) return this.#assessments.start(next);
    this.#retries.discardWorkspace(next);
    if (!this.#state.hasRivals(task)) return this.#selection.submit(next);

    const candidate = { ...vetted, outcome: 'candidate' as const, endedAt: this.#state.now };
    this.#retries.endTurn(withAttempt(next, candidate));
  }

  onAssess(
    { isAssessing: _ended, ...task }: AssessingTask,
    outcome: ActivityOutcome<work.AssessResult>,
  ): void {
    if (outcome.status === 'done') this.#assessments.onAssessed(task, outcome.value);
    else if (task.revision === 'assessing') this.#assessments.onRepeatStopped(task);
    else this.#vettingStopped(task, outcome);
  }

  /**
   * Handles vetting or an assessment that did not complete. The edits are still in the workspace,
   * so a runnable task collects and vets them again. If the run has stopped, that happens after it
   * is resumed.
   */
  #vettingStopped(task: UnqueuedTask<'vetting'>, outcome: ActivityOutcome): void {
    const stopped = outcome.status === 'cancelled';
    const errors = task.errors + (stopped ? 0 : 1);
    const interruptions = task.interruptions + (stopped ? 1 : 0);
    const isRetryable = outcome.status === 'failed' && outcome.retryable;
    const shouldRetry = isRetryable || (stopped && interruptions < INTERRUPTIONS_MAX);
    if (!shouldRetry || errors >= ERRORS_MAX) return this.#abandon(task, outcome);

    this.#state.putTask(
      toRunnable(task, { detail: describeOutcome(outcome), errors, interruptions }),
    );
  }

  /**
   * Ends an attempt that was interrupted through no fault of the agent. Its edits and session are
   * kept for the next attempt if possible.
   */
  #interrupt(task: DispatchedTask, cost: number | null, detail: string): void {
    const attempt = interruptedAttempt(task, cost, this.#state.now);
    const resumable = this.#results.isResumable(task);
    const next = {
      ...withAttempt(task, { ...attempt, resumable }),
      detail: truncate(detail, DETAIL_MAX, ''),
      metered: null,
    };
    if (resumable) return this.take(next);

    this.#retries.discardWorkspace(next);
    this.#state.putTask(toRunnable(next, { workspace: null }));
  }

  /**
   * Stores the edits collected from an interrupted attempt. If they are lost or contain a secret,
   * the agent's session is dropped too, because it no longer matches the files.
   */
  #onInterruptedEditsCollected(task: TakingTask, taken: work.TakeResult | null): void {
    const usable = taken !== null && !hasSecret(taken.violations);
    const edits = usable && taken.filesTotal > 0 ? collectedEdits(lastAttempt(task), taken) : {};
    const next = withAttempt(task, { ...lastAttempt(task), ...edits, resumable: usable });
    this.#retries.discardWorkspace(next);
    this.#state.putTask(
      toRunnable(next, { errors: 0, workspace: null, session: usable ? task.session : null }),
    );
  }

  /**
   * Ends an attempt whose activity did not complete, because of a cancellation, a crash or an
   * infrastructure error. This does not count as the agent's failure. The task is retried until it
   * reaches `ERRORS_MAX` or `INTERRUPTIONS_MAX`. `charged` is the attempt's cost if the caller has
   * already charged it.
   */
  #abandon(
    running: BusyTask | UnqueuedTask<'vetting'>,
    outcome: ActivityOutcome,
    charged?: number | null,
  ): void {
    const last = lastAttempt(running);
    const stopped = wasInterrupted(outcome);
    const description = describeOutcome(outcome);
    const agentWasRunning = running.state === 'working' && outcome.status !== 'refused';
    const agentHadFinished = last.durationMs !== null; // it was a later step that did not complete

    let task = running;
    let cost = agentHadFinished ? last.cost : 0;
    if (charged !== undefined) {
      cost = charged;
      if (agentWasRunning) {
        task = withAttempt(running, { ...last, ...usageDetails(running.metered) });
      }
    } else if (agentWasRunning) {
      ({ task, cost } = this.#results.chargeUnfinished(running));

      // Keep the edits if a limit stopped the run, or if the agent has a session to resume.
      // Otherwise the agent may be a plain script that does not expect its own partial edits, so it
      // restarts from a clean tree.
      const session = running.metered?.session ?? null;
      if (stopped && this.#state.limitReached) {
        return this.#interrupt({ ...task, session: session ?? task.session }, cost, description);
      }
      if (stopped && session !== null && task.interruptions + 1 < INTERRUPTIONS_MAX) {
        const interrupted = { ...task, session, interruptions: task.interruptions + 1 };
        return this.#interrupt(interrupted, cost, description);
      }
    }

    const attempt = interruptedAttempt(task, cost, this.#state.now);
    this.#retries.discardWorkspace(task);
    // If the agent never started, the attempt is removed from the task. With rivals it is kept, to
    // record that the agent has had its turn. It is also kept if an early attempt would take its
    // place as the last.
    const isKept =
      agentWasRunning ||
      agentHadFinished ||
      this.#state.hasRivals(task) ||
      task.attempts.at(-2)?.lane !== undefined;
    const next = isKept ? withAttempt(task, attempt) : withoutLastAttempt(task);

    const interruptions = task.interruptions + (stopped ? 1 : 0);
    const errors = task.errors + (stopped ? 0 : 1);
    const isExhausted =
      isPermanentFailure(outcome) || errors >= ERRORS_MAX || interruptions >= INTERRUPTIONS_MAX;
    if (!isExhausted) {
      return this.#state.putTask(
        toRunnable(next, { detail: description, errors, interruptions, workspace: null }),
      );
    }

    const takesTurns =
      this.#state.hasRivals(task) || (isTryingCandidates(task) && task.cancelledBy === undefined);
    if (takesTurns) {
      return this.#retries.endTurn({
        ...next,
        errors: 0,
        interruptions: 0,
        workspace: null,
        detail: description,
      });
    }

    const isCorrupt = outcome.status === 'refused' && outcome.refusal.reason === 'corrupt';
    const ended = { ...next, errors, interruptions, workspace: null };
    this.#retries.fallBackOrGiveUp(ended, isCorrupt ? 'failed' : 'open', description);
  }
}

/** Returns the commit on which a new attempt works, and the results of the checks there. */
function baseOfAttempt(
  { tip, tipBaseline }: work.RunRecord,
  task: RunnableTask,
  role: Route['role'],
  round: work.TaskRecord['round'],
) {
  // For a merge task, `base` is the commit of git's own merge.
  const merged = task.merge?.prepared;
  const written = role === undefined ? undefined : reproductionBase(task);
  const base = written?.base ?? merged?.base ?? task.edit?.base ?? round?.base ?? tip;

  const earlier = written ?? task.attempts.at(-1);
  const baselineOfBase = base === tip ? tipBaseline?.blob : earlier?.baseline;
  return { base, baseline: merged?.baseline.blob ?? baselineOfBase };
}

/**
 * Returns the commit whose edits a new attempt starts with (`from`), or null for a clean tree. Also
 * returns the attempt that it resumes and the conflict that it resolves, if any.
 */
function workToContinue(
  run: work.RunRecord,
  task: RunnableTask,
  { agent, again, role }: Route,
  round: work.TaskRecord['round'],
) {
  const { edit = null } = task;
  const previous = task.attempts.at(-1);
  const isSameRole = previous?.role === role;
  const resumed = previous?.resumable === true && isSameRole ? previous : null;
  const mayResolve = role === undefined && edit === null && canResolve(run, task, agent);
  const conflict = mayResolve ? task.conflict : undefined;

  // An attempt that was interrupted and left no edits is repeated from the work that it was given.
  const isRepeated = previous?.outcome === 'interrupted' && isSameRole && round === null;
  const repeated = isRepeated ? previous.from : undefined;
  // For a merge task, `start` is a commit with the conflict markers.
  const marked = isPick(task) ? null : task.merge?.prepared?.start;
  const from = (edit ?? resumed ?? again)?.change ?? repeated ?? conflict?.change ?? marked ?? null;
  return { from, resumed, conflict };
}

function interruptedAttempt(
  task: work.TaskRecord,
  cost: number | null,
  now: number,
): work.AttemptRecord {
  return { ...lastAttempt(task), outcome: 'interrupted', endedAt: now, failure: '', cost };
}

function collectedEdits(
  { role }: work.AttemptRecord,
  taken: work.TakeResult,
): Partial<work.AttemptRecord> {
  if (role !== undefined) return collectedTests(taken);

  const { commit, patch, filesTotal } = taken;
  const files = taken.files.slice(0, FILES_IN_RECORD);
  return { change: commit, patch, files, filesTotal, ...collectionNotes(taken) };
}

function collectionNotes({ leftOut, unresolved }: work.TakeResult): Partial<work.AttemptRecord> {
  return { ...(leftOut && { leftOut }), ...(unresolved && { unresolved }) };
}

/** If that was the first candidate, the round is no longer tied to its base commit. */
function withoutLastAttempt(task: UnqueuedTask): UnqueuedTask {
  const attempts = task.attempts.slice(0, -1);
  const isRoundEmpty = task.round != null && attempts.at(-1)?.isCandidate !== true;
  if (isRoundEmpty) return { ...task, attempts, round: { ...task.round, base: null } };
  return { ...task, attempts };
}
