/**
 * The part of the run's actor that drives the landing queue. Each change is "composed": applied on
 * top of the commit before it in the queue, or on the "tip", the head of the run's branch. A check
 * of one commit therefore covers every change up to it. If it passes, they land together as a
 * batch, in one update of the branch.
 *
 * If the check fails, shorter prefixes are checked until the first bad change is at the head of the
 * queue. Only the head is ever rejected, and only by its own check. If it passes on its own base,
 * it is in conflict instead. The changes behind it are then composed again.
 *
 * A queued task's entry is `task.landing`:
 * - `stage` goes from `waiting` through `composing`, `composed`, `checking` and `checked` to
 *   `landing`. It is `conflicted` if the change does not apply.
 * - `onto` is the commit that the change is applied on, and `commit` is the result ('' until then).
 * - `found` holds what its check reported besides violations.
 *
 * "Regeneration" is the run's optional command that rewrites derived files while a change is
 * composed. The run's `reason` `landing-refused` means that nothing more can land in this session.
 */
import { READY } from '../../contracts/stored-names.ts';
import type { work } from '../../contracts/index.ts';
import type { Json } from '../../../../core/kernel/index.ts';
import { truncate } from '../../../../core/kernel/truncate.ts';
import type { ActivityOutcome } from '../../../../core/ports/index.ts';
import { checkSlots, nextCheck, rejectionRiskEstimator } from '../../delivery/core/batches.ts';
import {
  aloneField,
  newlyPassing,
  testsToLand,
  whyNotWithReproduction,
  withAssessment,
} from '../../delivery/core/assessment.ts';
import { completionEvidence, taskEvidence } from '../../verdict/core/completion.ts';
import { failureText } from '../../verdict/core/failure-text.ts';
import {
  acceptedReviewReasons,
  altersChecks,
  batchCommits,
  checkPayload,
  isBlockedByCheck,
  isStale,
  lastLandable,
  toBatchEntry,
  pendingReviewReasons,
  waitsForInstall,
} from '../../delivery/core/landing-queue.ts';
import {
  conflictedTasks,
  findLockHolder,
  hasLocks,
  mayPassAlone,
  whyConflicted,
} from '../../delivery/core/conflicts.ts';
import { isPick, mergeReviewReasons } from '../../delivery/core/merges.ts';
import {
  mustSendBack,
  recordTrial,
  testsToCommit,
  trialField,
  leaveOutReviewerTests,
  withReviewerTrial,
} from '../../delivery/core/reviewer-tests.ts';
import { isPermanentFailure, describeOutcome, wasInterrupted } from '../outcomes.ts';
import { composePayload } from '../payloads.ts';
import {
  combinedFiles,
  hasCommit,
  isQueued,
  newLandingEntry,
  queuedAttempt,
  withAttempt,
} from '../records.ts';
import type { QueuedTask } from '../task-states.ts';
import { toAwaitingReviewer, toReady, toStage } from '../task-transitions.ts';
import {
  allowedKinds,
  asViolations,
  reasonsAsJson,
  boundedReasons,
  mayInstallOnline,
} from '../../verdict/core/review.ts';
import { withChanges } from '../results.ts';
import {
  mustWaitToRegenerate,
  regeneratePayload,
  UNDONE_BY_REGENERATION,
  withRegeneration,
} from '../../delivery/core/regeneration.ts';
import { followUp } from '../../agents/core/rivals.ts';
import { advanceBaseline, currentTipBaseline } from '../../verdict/core/tip-baseline.ts';
import { ERRORS_MAX, VIOLATIONS_MAX, FAILURE_MAX, DETAIL_MAX } from './bounds.ts';
import { activityKey, type RunState } from './run-state.ts';
import { Conflicts } from './conflicts.ts';
import type { Stopping } from './stopping.ts';
import type { Baselines } from './baselines.ts';
import type { Retries } from './retries.ts';
import type { Reviews } from './reviews.ts';

const MOVED_MAX = 5; // how often the run's branch may be moved outside Skein before the run stops
const FLAKY_MAX = 20;
const CHECK_STAGES: ReadonlySet<work.LandingEntry['stage']> = new Set([
  'checking',
  'checked',
  'landing',
]);
const ALREADY_THERE: work.Violation = {
  rule: 'empty-change',
  detail: 'the change is already on the branch',
};

export class Landing {
  readonly #state: RunState;
  readonly #stopping: Stopping;
  readonly #baselines: Baselines;
  readonly #retries: Retries;
  readonly #reviews: Reviews;
  readonly #conflicts: Conflicts;

  constructor(
    state: RunState,
    stopping: Stopping,
    baselines: Baselines,
    retries: Retries,
    reviews: Reviews,
  ) {
    this.#state = state;
    this.#stopping = stopping;
    this.#baselines = baselines;
    this.#retries = retries;
    this.#reviews = reviews;
    this.#conflicts = new Conflicts(state, retries);
  }

  /**
   * Lands, holds or rejects what has been checked, then starts what can be composed and checked.
   */
  advance(): void {
    this.#dropStaleVerdicts();
    this.#applyLocks();
    this.#decideHead();
    this.#applyLocks();
    this.#promoteResolutions();
    this.#composeAndCheck();
  }

  /**
   * Removes a change from the queue before it starts to land. The changes behind it are composed
   * again without it.
   */
  withdraw(id: string): void {
    if (!this.#state.queue.includes(id)) return;
    this.#recompose(this.#state.queue.indexOf(id));
    this.#state.dequeue(id);
  }

  /**
   * Parks the changes whose files a conflicted task has locked, and queues again those whose files
   * are free.
   */
  #applyLocks(): void {
    const holders = conflictedTasks(this.#state.tasks).filter(hasLocks);
    const entered = [...this.#state.tasks.values()].filter(isQueued);
    for (const task of entered.toSorted((a, b) => a.landing.position - b.landing.position)) {
      const holder = findLockHolder(holders, task);
      const isParked = task.landing.isParked === true;
      if (holder === undefined && isParked) this.#state.enqueue(task, queuedAttempt(task));
      if (holder === undefined || isParked) continue;

      this.withdraw(task.spec.id);
      const withdrawn = this.#state.queuedTask(task.spec.id);
      const detail = `waits for ${holder.spec.id}, which resolves a conflict in the same files`;
      this.#state.putTask({
        ...withdrawn,
        detail,
        landing: { ...withdrawn.landing, isParked: true },
      });
    }
  }

  /**
   * Moves each resolved conflict ahead of the changes whose check has not begun. It has waited once
   * already, and keeps other tasks from its files until it lands.
   */
  #promoteResolutions(): void {
    for (const { spec } of conflictedTasks(this.#state.tasks)) {
      const queue = this.#state.queued();
      const from = this.#state.queue.indexOf(spec.id);
      if (queue[from]?.landing.stage !== 'waiting') continue;

      const keepsPlace = ({ landing, conflict }: QueuedTask): boolean =>
        conflict !== undefined || CHECK_STAGES.has(landing.stage);
      const to = queue.slice(0, from).findLastIndex(keepsPlace) + 1;
      if (to === from) continue;
      this.#recompose(to);
      this.#state.moveInQueue(from, to);
    }
  }

  onCompose(task: QueuedTask, outcome: ActivityOutcome<work.ComposeResult>): void {
    if (outcome.status !== 'done') return this.#stepFailed(task, outcome);

    const { value } = outcome;
    if (value.ok) {
      const { ok: _ok, ...composed } = value;
      return this.#state.putTask({ ...toStage(task, 'composed', composed), errors: 0 });
    }

    // `undone` means that regenerating the derived files reverted the whole change.
    const violations = value.undone === true ? [UNDONE_BY_REGENERATION] : [];
    const { conflicts, otherTasks = [] } = value;
    this.#state.putTask({
      ...toStage(task, 'conflicted', { conflicts, otherTasks, violations }),
      errors: 0,
    });
  }

  onCheck(checked: QueuedTask, outcome: ActivityOutcome<work.CheckResult>): void {
    const run = this.#state.active;
    const entry = checked.landing;
    if (outcome.status !== 'done') return this.#stepFailed(checked, outcome);

    const {
      violations,
      failure,
      verdicts,
      blob: _blob,
      review = [],
      reviewerTrial,
      suspects,
      ...rest
    } = withRegeneration(outcome.value, entry);
    if (suspects !== undefined && !review.some(({ kind }) => kind === 'flaky-test')) {
      return this.#splitBatch(checked, suspects);
    }
    if (isStale(run, entry)) {
      return this.#state.putTask({
        ...toStage(checked, 'composed'),
        errors: 0,
        ...(suspects && { suspects }),
      });
    }

    const reasons =
      checked.merge === undefined
        ? review
        : mergeReviewReasons(this.#state.tasks.values(), review, altersChecks(checked));
    const reported = { ...rest, review: reasons };
    const assessed = violations.length > 0 ? reported : withAssessment(run, checked, reported);
    const task =
      reviewerTrial === undefined
        ? checked
        : recordTrial(checked, reviewerTrial, assessed.measured);
    const complete = withReviewerTrial(task, assessed);
    const found = { ...complete, review: boundedReasons(complete.review ?? []) };

    const reassessed = newlyPassing(run, task, assessed);
    const { isReviewPostponed, ...attempt } = reassessed ?? queuedAttempt(task);
    const hasStoppedFailing =
      found.measured !== undefined && found.measured.reproduction?.status !== 'fails';
    const isOverruled =
      attempt.approval?.reasons.some(({ kind }) => kind === 'reproduction') === true;
    if (isReviewPostponed && hasStoppedFailing && !isOverruled) {
      this.withdraw(task.spec.id);
      const withdrawn = withAttempt(this.#state.queuedTask(task.spec.id), attempt);
      return this.#state.putTask(toAwaitingReviewer({ ...withdrawn, landing: null, errors: 0 }));
    }
    if (
      reassessed !== null ||
      (reviewerTrial !== undefined && testsToCommit(run, task) !== undefined)
    ) {
      // Compose the change again, now with the tests that it passes.
      this.#state.putTask({ ...toStage(withAttempt(task, attempt), 'composed'), errors: 0 });
      return this.#recompose(this.#state.queue.indexOf(task.spec.id));
    }

    const result = {
      found,
      violations: violations.slice(0, VIOLATIONS_MAX),
      failure: truncate(failure, FAILURE_MAX, ''),
    };
    const flaky = [...new Set([...(task.flaky ?? []), ...(rest.flaky ?? [])])].slice(0, FLAKY_MAX);
    this.#state.putTask({
      ...toStage(task, 'checked', result),
      errors: 0,
      verdicts,
      checkedAs: entry.commit,
      flaky,
      ...(suspects && { suspects }),
    });
  }

  /**
   * Has each change of a batch checked alone, with these tests repeated. A bisection could pass the
   * responsible one by chance.
   */
  #splitBatch(last: QueuedTask, suspects: readonly string[]): void {
    this.#state.putTask({ ...toStage(last, 'composed'), errors: 0 });
    this.#cancelChecks(0, this.#state.queue.indexOf(last.spec.id));
    for (const task of this.#batchEndingAt(last)) {
      if (task.landing.stage === 'landing') continue;
      const all = [...new Set([...(task.suspects ?? []), ...suspects])].slice(0, FLAKY_MAX);
      this.#state.putTask({ ...toStage(task, 'composed'), suspects: all });
    }
  }

  /**
   * Handles the outcome of moving the branch to this task's commit. If the branch was moved outside
   * Skein, the queue is composed again on its new tip. The run stops if the branch was deleted, has
   * lost ready commits or keeps moving.
   */
  onLand(task: QueuedTask, outcome: ActivityOutcome<work.LandResult>): void {
    if (outcome.status !== 'done') return this.#stepFailed(task, outcome);

    const run = this.#state.active;
    // Even if this update failed, an earlier landing that a crash interrupted may have put all or
    // part of the batch on the branch.
    const batch = this.#batchEndingAt(task);
    const { value } = outcome;
    const ready = value.ok ? batch : batch.slice(0, value.landed);
    if (value.ok || ready.length > 0) {
      this.#recordBatchReady(
        withChanges(ready, value.changes),
        value.commits ?? ready.map(({ landing }) => landing.commit),
      );
      // Only a prefix of the batch is ready; the rest stays queued on top of it.
      if (ready.length < batch.length) this.#requeueBatch(task, 0);
      return;
    }

    // The branch was changed outside Skein. Here `found` is the commit that it now points to, or
    // null if it was deleted. `removed` lists the ready tasks that it no longer contains.
    const { found, removed = [] } = value;
    const moved = run.moved + 1;
    const name = run.spec.branch.replace('refs/heads/', '');
    if (found === null) {
      const repair = `git branch ${name} ${run.tip} restores it`;
      return this.#stopLanding(
        task,
        `the branch ${run.spec.branch} was deleted outside Skein; ${repair}`,
      );
    }
    if (removed.length > 0) {
      const ids = `${removed.slice(0, 5).join(', ')}${removed.length > 5 ? ` and ${removed.length - 5} more` : ''}`;
      const repair = `git branch -f ${name} ${run.tip} restores it`;
      return this.#stopLanding(
        task,
        `the branch ${name} was moved and no longer contains ${ids}; ${repair}`,
      );
    }
    if (moved > MOVED_MAX) {
      return this.#stopLanding(
        task,
        `the branch ${run.spec.branch} was moved outside Skein ${moved} times`,
      );
    }

    this.#state.putRun({ ...run, tip: found, moved });
    if (value.tree !== undefined) this.#baselines.remeasure(value.tree);
    this.#recompose(0);
  }

  #stopLanding(last: QueuedTask, detail: string): void {
    this.#requeueBatch(last, 0);
    this.#stopping.stop('landing-refused', detail, false);
  }

  /**
   * Resets changes whose check was compared with an outdated baseline, so that they are checked
   * again. That is cheap, because verdicts are cached by tree. An outdated failure is kept until
   * its change reaches the head of the queue, because until then it rejects nothing and only guides
   * the search for the bad change.
   */
  #dropStaleVerdicts(): void {
    const run = this.#state.active;
    for (const [position, task] of this.#state.queued().entries()) {
      const isOutdated = task.landing.stage === 'checked' && isStale(run, task.landing);
      if (isOutdated && (position === 0 || !isBlockedByCheck(run, task))) {
        this.#state.putTask(toStage(task, 'composed'));
      }
    }
  }

  /**
   * Lands the passing prefix of the queue. If instead the head conflicts, has failed or needs
   * review, removes it and repeats.
   */
  #decideHead(): void {
    const id = this.#state.queue[0];
    if (id === undefined) return;
    const task = this.#state.queuedTask(id);
    const entry = task.landing;
    const run = this.#state.active;
    if (entry.onto !== run.tip) return;

    if (entry.stage === 'conflicted') {
      this.#state.dequeue(id);
      this.#recompose(0);
      // A `conflicted` entry without conflicting files is a change that had no effect on the tip.
      if (entry.conflicts.length === 0) {
        const violations = entry.violations.length > 0 ? entry.violations : [ALREADY_THERE];
        const emptyAttempt = queuedAttempt(task);
        if (this.#state.hasRivals(task)) {
          this.#retries.noChangeFound(task, emptyAttempt);
        } else {
          this.#retries.attemptFailed(
            task,
            emptyAttempt,
            'refused',
            violations,
            failureText({ violations }),
          );
        }
        return this.#decideHead();
      }
      this.#conflicts.onQueued(task);
      return this.#decideHead();
    }

    const withoutReviewerTests = leaveOutReviewerTests(run, task);
    if (withoutReviewerTests !== null) {
      this.#state.putTask(withAttempt(task, withoutReviewerTests));
      return this.#recompose(0);
    }

    // The change failed while others were ahead of it. Only the head is also tried on its own base.
    if (
      entry.stage === 'checked' &&
      entry.violations.length > 0 &&
      mayPassAlone(task) &&
      entry.isTriedAlone !== true
    ) {
      return this.#state.putTask(toStage(task, 'composed'));
    }

    const rejection = entry.stage === 'landing' ? null : whyConflicted(this.#state.tasks, task);
    if (rejection !== null) {
      this.withdraw(id);
      this.#conflicts.onQueued({ ...this.#state.queuedTask(id), landing: entry }, rejection);
      return this.#decideHead();
    }

    const landable = lastLandable(run, this.#state.queued());
    if (landable !== null && isPick(landable)) {
      this.#recordReady(landable, entry.commit, landable);
      return this.#decideHead();
    }
    if (landable !== null) {
      const isLandingRefused = run.phase === 'draining' && run.reason === 'landing-refused';
      if (!isLandingRefused) this.#land(landable);
      return;
    }

    const withoutReproduction =
      entry.stage === 'checked' ? whyNotWithReproduction(run, task) : null;
    if (withoutReproduction !== null) {
      this.#state.putTask(
        withAttempt(task, {
          ...queuedAttempt(task),
          withoutReproduction: truncate(withoutReproduction, DETAIL_MAX, ''),
        }),
      );
      return this.#recompose(0);
    }

    if (entry.stage === 'checked') {
      this.#state.dequeue(id);
      this.#recompose(0);

      const pending = pendingReviewReasons(run, task);
      // A change that is ranked automatically (`competes`) cannot be held, so its review reasons
      // become violations.
      const violations =
        entry.violations.length > 0 || !this.#state.competes(task)
          ? entry.violations
          : asViolations(pending);
      const judged = { ...queuedAttempt(task), verdicts: task.verdicts };
      if (violations.length > 0) {
        this.#retries.attemptFailed(
          task,
          judged,
          'refused',
          violations,
          entry.failure || failureText({ violations }),
        );
      } else if (mustSendBack(run, task)) {
        this.#reviews.sendBack(task);
      } else {
        this.#reviews.holdForReview(withAttempt(task, judged), pending);
      }
      return this.#decideHead();
    }

    // Changes behind a failed commit will be composed again. Cancel their checks, which frees slots
    // for finding the bad change.
    const firstFailing = this.#state.queued().findIndex((queued) => isBlockedByCheck(run, queued));
    if (firstFailing >= 0) this.#cancelChecks(firstFailing + 1, this.#state.queue.length);
  }

  /** Starts composing the first change that is waiting, and then starts checks. */
  #composeAndCheck(): void {
    const { cancelling, tip } = this.#state.active;
    if (cancelling) return;

    let onto = tip;
    for (const id of this.#state.queue) {
      const task = this.#state.queuedTask(id);
      const entry = task.landing;
      if (
        entry.stage === 'waiting' &&
        !mustWaitToRegenerate(this.#state.active, this.#state.queued(), task)
      ) {
        this.#compose(task, onto);
      }
      // Later changes cannot be composed until this commit exists, and never on that of a pick.
      if (!hasCommit(entry) || isPick(task)) break;
      onto = entry.commit;
    }

    this.#startChecks();
  }

  #compose(task: QueuedTask, onto: string): void {
    const run = this.#state.active;
    const payload = {
      ...composePayload(run, task, onto, this.#state.now),
      ...regeneratePayload(run, this.#state.tasks, this.#state.queued(), task),
      ...testsToLand(run, this.#state.tasks, task),
    };
    this.#state.perform(
      toStage(task, 'composing', { onto }),
      'compose',
      'work.compose',
      'idempotent',
      payload,
    );
  }

  /**
   * Starts checks in the free check slots. Running probes occupy slots too. `nextCheck` chooses
   * which commit to check, based on each change's risk of rejection.
   */
  #startChecks(): void {
    const run = this.#state.active;
    let slots = checkSlots(run.spec.limits, run.baseline) - this.#state.runningChecks();
    for (const probe of this.#state.probes.values()) if (probe.state === 'running') slots -= 1;
    if (slots <= 0 || this.#state.queue.length === 0) return;

    const risk = rejectionRiskEstimator(this.#state.tasks.values());
    for (; slots > 0; slots--) {
      // Changes that are landing need no check; the next batch builds on them.
      const queue = this.#state.queued();
      const batch = queue.filter(({ landing }) => landing.stage !== 'landing');
      const at = nextCheck(batch.map((task) => toBatchEntry(run, task, risk)));
      if (at === null) return;

      const task = batch[at]!;
      const isTriedAlone = at === 0 && mayPassAlone(task);
      const payload = {
        ...checkPayload(run, [...this.#state.tasks.values()], queue, task),
        ...trialField(run, task),
        ...(isTriedAlone && aloneField(run, this.#state.tasks, task)),
      };
      const { found: _earlier, ...entry } = task.landing;
      // `early` marks a check that may lack dependencies: an earlier change in the queue may add
      // some, and only that change's own check may download them. If the change stays untested for
      // that reason, it is checked again later.
      const early = payload.installOnline !== true && waitsForInstall(queue, task);
      const against = currentTipBaseline(run).blob.sha256;
      const checking = toStage({ ...task, landing: entry }, 'checking', {
        against,
        early,
        isTriedAlone,
      });
      this.#state.perform(checking, 'check', 'work.check', 'idempotent', payload);
    }
  }

  /** Cancels the checks at these queue positions, whose results are no longer needed. */
  #cancelChecks(from: number, to: number): void {
    for (const task of this.#state.queued().slice(from, to)) {
      if (task.landing.stage !== 'checking') continue;
      this.#state.effects.cancel(activityKey(task, 'check'));
      // Incrementing `step` makes the actor ignore the outcome of the cancelled activity.
      this.#state.putTask({ ...toStage(task, 'composed'), step: task.step + 1 });
    }
  }

  /** Composes the queue again from this position, because the commit before it has changed. */
  #recompose(from: number): void {
    for (const task of this.#state.queued().slice(from)) {
      const entry = task.landing;
      if (entry.stage === 'composing') this.#state.effects.cancel(activityKey(task, 'compose'));
      if (entry.stage === 'checking') this.#state.effects.cancel(activityKey(task, 'check'));
      // Incrementing `step` makes the actor ignore the outcome of the cancelled activity.
      const landing = newLandingEntry(entry.position, entry.fence, entry.change, entry.base);
      this.#state.putTask(toStage({ ...task, step: task.step + 1, landing }, 'waiting'));
    }
  }

  /** Starts moving the branch to the commit of `last`, which lands it and all changes before it. */
  #land(last: QueuedTask): void {
    const { spec, tip } = this.#state.active;
    const entry = last.landing;
    const chain = batchCommits(this.#state.active, this.#batchEndingAt(last));
    this.#cancelChecks(0, chain.length);
    for (const task of this.#batchEndingAt(last)) this.#state.putTask(toStage(task, 'landing'));

    const { repository, branch, run } = spec;
    const task = this.#state.queuedTask(last.spec.id);
    const payload = {
      run,
      repository,
      task: last.spec.id,
      fence: entry.fence,
      branch,
      expected: tip,
      commit: entry.commit,
      chain,
      ...(spec.commitAsUser === true ? { asUser: true as const } : {}),
    };
    this.#state.perform(task, 'land', 'work.land', 'idempotent', payload);
  }

  /**
   * Returns the tasks that land when the branch moves to this task's commit: the queue up to and
   * including it.
   */
  #batchEndingAt(task: QueuedTask): QueuedTask[] {
    return this.#state.queued().slice(0, this.#state.queue.indexOf(task.spec.id) + 1);
  }

  /**
   * Records a ready batch, and updates the baseline to the results of the new tip. `commits` are
   * the commits now on the branch. They are copies of the checked commits with final messages, so
   * their ids differ. The `onto` of the next queued change is therefore updated to the new tip.
   */
  #recordBatchReady(batch: readonly QueuedTask[], commits: readonly string[]): void {
    const last = batch.at(-1)!;
    const { commit: checkedCommit, tree, found } = last.landing;
    const tip = commits[batch.length - 1]!;
    for (const [at, one] of batch.entries()) {
      this.#recordReady(one, commits[at]!, { verdicts: last.verdicts, checkedAs: tip });
    }

    const run = this.#state.active;
    const merged = last.merge?.prepared?.baseline;
    const tipBaseline =
      found?.next === undefined
        ? merged
        : advanceBaseline(merged ?? currentTipBaseline(run), found.next, last.verdicts);
    this.#state.putRun({
      ...run,
      tipTree: tree,
      ...(tipBaseline === undefined ? {} : { tipBaseline }),
    });
    // Without `found`, the new tip's results are unknown.
    if (found === undefined) this.#baselines.remeasure(tree);

    const nextQueued = this.#state.queued()[0];
    if (nextQueued?.landing.onto === checkedCommit) {
      this.#state.putTask({ ...nextQueued, landing: { ...nextQueued.landing, onto: tip } });
    }
  }

  #recordReady(
    task: QueuedTask,
    commit: string,
    { verdicts, checkedAs }: Pick<work.TaskRecord, 'verdicts' | 'checkedAs'>,
  ): void {
    const entry = task.landing;
    const run = this.#state.active;
    this.#state.dequeue(task.spec.id);
    const attempt = {
      ...queuedAttempt(task),
      outcome: READY,
      endedAt: this.#state.now,
    };

    // `checkedAs` is the commit that `verdicts` describe, the last one of the batch. Only that
    // commit's task gets evidence, such as the tests that verify it.
    const wasCheckedItself = commit === checkedAs;
    const accepted = wasCheckedItself ? acceptedReviewReasons(task) : [];
    const found = wasCheckedItself ? entry.found : undefined;
    const completion = taskEvidence(
      task,
      completionEvidence(attempt, found, allowedKinds(run, task.spec)),
    );
    const installOnline = altersChecks(task) && mayInstallOnline(run, task.spec, attempt);
    const { files = [], filesTotal = 0 } = entry.regeneration ?? {};

    // If losing rivals fixed findings that the winner did not, a follow-up task is created for
    // those findings.
    const followUpTask = followUp(task, attempt, (id) => this.#state.tasks.has(id));
    const attempts = withAttempt(task, attempt).attempts.map((each) =>
      each.outcome === 'candidate' ? { ...each, outcome: 'outscored' as const } : each,
    );

    this.#state.putTask({
      ...toReady(task, commit),
      attempts,
      verdicts,
      checkedAs: checkedAs ?? null,
      accepted,
      ...completion,
      ...(found?.failsWithout && completion.newTests && { failsWithout: true as const }),
      installOnline,
      ...(filesTotal === 0 ? {} : { regenerated: { files, filesTotal } }),
    });
    const addedFields = followUpTask === null ? {} : this.#state.addTasks([followUpTask]);
    this.#state.putRun({ ...run, tip: isPick(task) ? run.tip : commit, landed: run.landed + 1 });

    const { agent, fence } = attempt;
    const body = {
      run: run.spec.run,
      task: task.spec.id,
      fence,
      agent,
      landed: commit,
      ...completion,
      accepted: reasonsAsJson(accepted),
      approvedBy: attempt.approval?.by ?? null,
      tree: entry.tree,
      ...(combinedFiles(task).length > 0 && { combined: combinedFiles(task) }),
      checkedAs: checkedAs ?? null,
      ...addedFields,
    };
    this.#state.effects.audit({ kind: 'effect', body: body as unknown as Json });
  }

  /**
   * Returns a batch that did not land to the queue, with its last commit still marked as checked.
   * `errors` becomes the last task's count of consecutive infrastructure errors.
   */
  #requeueBatch(last: QueuedTask, errors: number): void {
    for (const task of this.#batchEndingAt(last)) {
      const isLast = task.spec.id === last.spec.id;
      this.#state.putTask({
        ...toStage(task, isLast ? 'checked' : 'composed'),
        errors: isLast ? errors : 0,
      });
    }
  }

  /**
   * Handles a compose, check or land activity that did not complete. The step is retried unless the
   * error persists.
   */
  #stepFailed(task: QueuedTask, outcome: ActivityOutcome): void {
    const entry = task.landing;
    const stopped = wasInterrupted(outcome);
    const errors = task.errors + (stopped ? 0 : 1);
    const isPersistent = errors >= ERRORS_MAX || isPermanentFailure(outcome);

    if (entry.stage === 'landing') {
      // The change passed its checks, so the fault is in the repository or a policy. Stop the run
      // and keep the change queued.
      if (isPersistent && !stopped) return this.#stopLanding(task, describeOutcome(outcome));
      return this.#requeueBatch(task, errors);
    }

    if (isPersistent) {
      const at = this.#state.queue.indexOf(task.spec.id);
      this.#state.dequeue(task.spec.id);
      const attempt = {
        ...queuedAttempt(task),
        outcome: 'interrupted' as const,
        endedAt: this.#state.now,
      };
      const next = withAttempt(task, attempt);
      if (this.#state.hasRivals(task)) {
        this.#retries.chooseNext({
          ...next,
          errors: 0,
          landing: null,
          detail: describeOutcome(outcome),
        });
      } else {
        this.#retries.giveUp({ ...next, errors }, 'open', describeOutcome(outcome));
      }
      return this.#recompose(at);
    }

    this.#state.putTask({
      ...toStage(task, entry.stage === 'composing' ? 'waiting' : 'composed'),
      errors,
    });
  }
}
