/**
 * The part of the run's actor that handles a person's reply to a task, in any state. A reply
 * carries a message, the person's own edits, or a "merge request": a request to merge newer commits
 * into the run's branch.
 *
 * If the task has a running step, that step finishes first. The agent then continues from its
 * change and its conversation (`session`), so nothing lands before the agent has seen the reply.
 *
 * A ready task is never changed. A reply to it creates a follow-up task, whose `follows` names the
 * original task. So does each merge request.
 */
import type { work } from '../../contracts/index.ts';
import { READY, RUNNABLE } from '../../contracts/stored-names.ts';
import {
  currentTask,
  hasReply,
  replyRejectionReason,
  withMessage,
} from '../../agents/core/conversation.ts';
import { amendmentCount } from '../../agents/core/revisions.ts';
import { isBackWithAuthor } from '../../agents/core/turns.ts';
import { hasMerge, mergeSpec } from '../../delivery/core/merges.ts';
import { workSoFar } from '../../verdict/core/earlier-work.ts';
import { earlyAttempts } from '../lanes.ts';
import {
  hasEditsInWorkspace,
  hasSecret,
  isActive,
  isBusy,
  lastAttempt,
  withAttempt,
} from '../records.ts';
import type { ReadyTask, Task } from '../task-states.ts';
import { toIdle } from '../task-transitions.ts';
import type { Landing } from './landing.ts';
import type { RunState } from './run-state.ts';
import { bestContender, type Selection, withChosen, withoutContenders } from './selection.ts';

const ID_CHARS_MAX = 190;

export class Replies {
  readonly #state: RunState;
  readonly #landing: Landing;
  readonly #selection: Selection;

  constructor(state: RunState, landing: Landing, selection: Selection) {
    this.#state = state;
    this.#landing = landing;
    this.#selection = selection;
  }

  /**
   * Stores a reply on the task that it names. If that task has follow-ups, the newest one gets the
   * reply. Duplicates, and replies that the run cannot accept, are ignored.
   */
  receive(reply: work.Reply): void {
    const { run, now } = this.#state;
    const tasks = [...this.#state.tasks.values()];
    const task = currentTask(tasks, reply.task);
    if (run === null || !isActive(run) || task === undefined) return;

    const hasReceived = reply.merge ? hasMerge : hasReply;
    const isDuplicate = tasks.some((other) => hasReceived(other, reply.id));
    if (isDuplicate || replyRejectionReason(run, tasks.length, task, reply) !== null) return;

    const { id, by, text, edit, merge, images } = reply;
    this.#state.includeInSession(task);
    if (merge !== undefined) {
      const { replaces, ...request } = merge;
      return this.#receiveMerge(task, { id, ...request }, by, replaces);
    }

    const attached = images && { images };
    let next = withMessage(task, { from: 'person', by, text, at: now, id, ...attached });
    if (edit !== undefined) next = { ...next, edit: { change: edit.change, base: edit.base, by } };
    this.#state.putTask({ ...next, hasNewReply: true });

    const body = {
      run: run.spec.run,
      task: task.spec.id,
      by,
      reply: text,
      edit: edit?.change ?? null,
      ...attached,
    };
    this.#state.effects.audit({ kind: 'decision', body });
  }

  /**
   * Continues every task that has a new reply and no running step, and starts the pending merges of
   * ready tasks. The actor calls this after every input.
   */
  advance(): void {
    for (const task of this.#state.tasks.values()) {
      if (task.cancelledBy !== undefined) continue;

      if (task.state === READY) {
        if (task.hasNewReply === true) this.#followUp(task);
        else if (task.merges?.[0] !== undefined) this.#followUp(task, task.merges[0]);
      } else if (task.hasNewReply === true) {
        const mustFinishFirst =
          isBusy(task) ||
          hasEditsInWorkspace(task) ||
          task.state === 'landing' ||
          hasPaidTurns(task);
        if (!mustFinishFirst) this.#reopen(task.spec.id);
      }
    }
  }

  /**
   * Normally adds the request to the task's `merges`, where it waits to become a follow-up once the
   * task is ready. In two cases this task performs the merge itself.
   */
  #receiveMerge(
    task: Task,
    request: work.MergeRequest,
    by: string,
    replaces: string | undefined,
  ): void {
    // The task is an earlier merge that was given up, and the request replaces that merge's commit.
    const isRetry =
      task.state === 'open' && replaces !== undefined && task.merge?.commit === replaces;
    // `replaces` names the request's own commit if the run's branch already has the task's work.
    // The task is then used for the merge if it has had no attempt, or if it has only answered a
    // person.
    const isIdle = task.attempts.length === 0 || task.state === 'needs-input';
    const replacesTask = replaces === request.commit && isIdle && task.merge === undefined;

    if (isRetry || replacesTask) {
      const { conflict: _ofReplacedMerge, ...replaced } = task;
      this.#state.putTask({ ...replaced, merge: request, hasNewReply: true });
    } else {
      this.#state.putTask({ ...task, merges: [...(task.merges ?? []), request] });
    }

    const body = {
      run: this.#state.active.spec.run,
      task: task.spec.id,
      by,
      merge: request.commit,
      ...(request.pick && { pick: request.pick }),
    };
    this.#state.effects.audit({ kind: 'decision', body });
  }

  /**
   * Takes the task out of the landing queue or review, resets its failure counts, and lets it start
   * a new attempt that reads the reply.
   */
  #reopen(id: string): void {
    if (this.#state.task(id).landing !== null) this.#landing.withdraw(id);
    const {
      evidence: _outdated,
      isDismissed: _ended,
      ...task
    } = this.#withOneChange(this.#state.task(id));

    const reset = {
      hasNewReply: false,
      needsReview: [],
      reviewer: null,
      failures: 0,
      conflicts: 0,
      interruptions: 0,
      errors: 0,
    };
    const last = task.attempts.at(-1);
    const ended = last ? withAttempt(task, endedByReply(task, last, this.#state.now)) : task;
    this.#state.putTask(toIdle({ ...ended, ...reset }, 'waiting'));

    // Unblock all tasks. The scheduler blocks them again if another dependency is still missing.
    for (const other of this.#state.tasks.values()) {
      if (other.state === 'blocked') this.#state.putTask(toIdle(other, 'waiting'));
    }
  }

  /**
   * Withdraws the changes that could otherwise land without having seen the reply. If candidates
   * are being tried, the round ends and the best one so far continues.
   */
  #withOneChange(task: work.TaskRecord): work.TaskRecord {
    const best = bestContender(task);
    if (task.round == null) {
      const returnsToBest = best !== undefined && isBackWithAuthor(task);
      return withoutContenders(returnsToBest ? withChosen(task, best) : task);
    }

    // A person's edits replace the round.
    if (best === undefined) return task.edit == null ? task : { ...task, round: null };
    const chosen = withChosen(this.#selection.closeRound(task), best);
    return withoutContenders(withAttempt(chosen, { ...best, outcome: 'running' }));
  }

  /**
   * Creates the follow-up of a ready task, with an id such as `task.2`. The follow-up performs
   * `merge` if one is given, and otherwise handles the pending reply. It inherits the remaining
   * merge requests.
   */
  #followUp({ merges = [], ...task }: ReadyTask, merge?: work.MergeRequest): void {
    const {
      spec,
      follows = spec.id,
      messages = [],
      edit = null,
      session,
      slot = 0,
      fence: lastAttemptNumber,
      addedBy,
    } = task;
    const id = followUpId(follows, this.#state.tasks.keys());
    const agent = lastAttempt(task).agent;
    // Only the original commit stands for the task, so that reverting a follow-up does not make the
    // whole task run again.
    const {
      identity: _original,
      isFollowUp: _continued,
      ...originalSpec
    } = this.#state.task(follows).spec;
    const baseSpec =
      merge === undefined ? { ...originalSpec, isFollowUp: true } : mergeSpec(originalSpec, merge);
    const earlierTasks = [...this.#state.tasks.values()].filter(
      (other) => (other.follows ?? other.spec.id) === follows,
    );
    const continues = workSoFar(earlierTasks);

    // A person asked for the follow-up (`given`), and it need not repair the original task's
    // failing check again (`mends`).
    const added = this.#state.addTasks([
      { ...baseSpec, id, agent, needs: [spec.id], given: true, mends: null, continues },
    ]);
    this.#state.putTask({ ...task, hasNewReply: false, edit: null });
    if (added.tasks.length === 0) return;

    // The follow-up continues the attempt numbers, because it uses the same workspace directory.
    const inherited = { follows, messages, edit, session, slot, fence: lastAttemptNumber };
    let followUp: Task = { ...this.#state.task(id), ...inherited };
    if (addedBy !== undefined) followUp = { ...followUp, addedBy };
    if (merge !== undefined) followUp = { ...followUp, merge };
    const remainingMerges = merges.filter((request) => request !== merge);
    if (remainingMerges.length > 0) followUp = { ...followUp, merges: remainingMerges };

    // The replies that the ready work has answered are no reason to revise its reproduction.
    this.#state.putTask({ ...followUp, repliesReproduced: amendmentCount(followUp) });
    this.#state.effects.audit({
      kind: 'decision',
      body: { run: this.#state.active.spec.run, follows, ...added },
    });
  }
}

/** Ends the task's last attempt, and marks it as resumable if the next one can continue it. */
function endedByReply(
  task: work.TaskRecord,
  last: work.AttemptRecord,
  now: number,
): work.AttemptRecord {
  const isSuperseded = last.outcome === 'running' || last.outcome === 'held';
  // A reproduction, or a candidate whose turn is over, is not continued by the next attempt.
  const isOver = last.role !== undefined || (task.round != null && last.outcome !== 'asked');
  // If the change contains a secret or its edits were lost, the agent's session would describe
  // files that no longer exist.
  const editsLost = last.outcome === 'interrupted' && last.change === null;
  const canResume = !isOver && !hasSecret(last.violations) && !editsLost;

  return {
    ...last,
    outcome: isSuperseded ? 'continued' : last.outcome,
    endedAt: last.endedAt ?? now,
    resumable: last.resumable === true || canResume,
  };
}

/** Returns the first of `original.2`, `original.3` and so on that no task has, ignoring case. */
function followUpId(original: string, taskIds: Iterable<string>): string {
  const usedIds = new Set([...taskIds].map((id) => id.toLowerCase()));
  for (let number = 2; ; number += 1) {
    const id = `${original.slice(0, ID_CHARS_MAX)}.${number}`;
    if (!usedIds.has(id.toLowerCase())) return id;
  }
}

/**
 * Whether early attempts are about to get their turn. They are paid for, so the best of them is
 * found before a reply is handled.
 */
function hasPaidTurns(task: work.TaskRecord): boolean {
  return task.state === RUNNABLE && task.edit == null && earlyAttempts(task).length > 0;
}
