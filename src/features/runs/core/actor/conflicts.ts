/**
 * The part of the run's actor that records a conflict, and sends the task on to resolve it or to
 * start again.
 */
import type { work } from '../../contracts/index.ts';
import { READY } from '../../contracts/stored-names.ts';
import { truncate } from '../../../../core/kernel/truncate.ts';
import { canResolve, describeConflict, newConflict } from '../../delivery/core/conflicts.ts';
import { combinedFiles, lastAttempt, queuedAttempt, withAttempt } from '../records.ts';
import type { PreparingTask, QueuedTask, TakingTask } from '../task-states.ts';
import { toRunnable } from '../task-transitions.ts';
import { DETAIL_MAX, FAILURE_MAX, FILES_IN_RECORD } from './bounds.ts';
import type { Retries } from './retries.ts';
import type { RunState } from './run-state.ts';
import { withoutContenders } from './selection.ts';

export class Conflicts {
  readonly #state: RunState;
  readonly #retries: Retries;

  constructor(state: RunState, retries: Retries) {
    this.#state = state;
    this.#retries = retries;
  }

  /**
   * Handles a change that has left the landing queue. `rejection` says why, unless git found the
   * conflict.
   */
  onQueued(task: QueuedTask, rejection?: string): void {
    const entry = task.landing;
    const { alone } = entry.found ?? {};
    const files = entry.conflicts.length > 0 ? entry.conflicts : combinedFiles(task);
    const otherTasks = alone?.passes ? alone.otherTasks : entry.otherTasks;
    const others = (otherTasks ?? []).filter((id) => id !== null).slice(0, FILES_IN_RECORD);
    const found = {
      files: files.slice(0, FILES_IN_RECORD),
      filesTotal: files.length,
      with: others,
    };
    const attempt = {
      ...queuedAttempt(task),
      outcome: 'conflict' as const,
      conflict: found,
      endedAt: this.#state.now,
    };
    const detail = truncate(describeConflict(found), DETAIL_MAX, '');
    const next = {
      ...withAttempt(task, attempt),
      conflicts: task.conflicts + 1,
      landing: null,
      detail,
    };

    const body = {
      run: this.#state.active.spec.run,
      task: task.spec.id,
      fence: attempt.fence,
      conflicting: found.files,
      conflictingTotal: found.filesTotal,
      with: others,
    };
    this.#state.effects.audit({ kind: 'decision', body });

    if (task.merge !== undefined) {
      // Without `prepared`, git merges again on the new tip. The record of the conflict only locks
      // the files.
      const { prepared: _outdated, ...merge } = task.merge;
      const conflict = {
        ...newConflict(this.#state.tasks, task, attempt, found.files, null),
        restarts: true as const,
      };
      const again = {
        ...next,
        conflict,
        merge: rejection === undefined ? merge : { ...merge, combines: 'prose' as const },
      };
      return attempt.editedBy === undefined
        ? this.#state.putTask(toRunnable(again))
        : this.#retries.giveUp(again, 'open', detail);
    }

    const conflicted = {
      ...next,
      conflict: newConflict(this.#state.tasks, task, attempt, found.files, rejection ?? ''),
    };
    if (this.#state.hasRivals(task)) return this.#retries.chooseNext(conflicted);
    if (
      !canResolve(this.#state.active, task, attempt.agent) &&
      this.#retries.tryNextBest(conflicted)
    ) {
      return;
    }
    // An agent costs money, so it works on a person's own edits only on request.
    if (attempt.editedBy !== undefined) return this.#retries.giveUp(conflicted, 'open', detail);
    this.#state.putTask(toRunnable(withoutContenders(conflicted)));
  }

  /**
   * Returns a resolution that loses work to its agent. That costs no attempt, because the agent may
   * have a reason.
   */
  sendBack(task: TakingTask, taken: work.AttemptRecord): void {
    const { fence, agent, violations, failure } = taken;
    const attempt = {
      ...taken,
      outcome: 'sent-back' as const,
      failure: truncate(failure, FAILURE_MAX, ''),
      endedAt: this.#state.now,
    };
    const detail = truncate(violations[0]!.detail, DETAIL_MAX, '');
    this.#retries.discardWorkspace(task);
    this.#state.putTask(toRunnable(withAttempt(task, attempt), { detail, workspace: null }));

    const body = {
      run: this.#state.active.spec.run,
      task: task.spec.id,
      fence,
      agent,
      sentBack: 'incomplete',
      detail,
    };
    this.#state.effects.audit({ kind: 'decision', body });
  }

  /**
   * Returns the follow-up that puts a ready commit elsewhere, with that commit as its conflict.
   * Its last attempt is git's try.
   */
  withPickedChange(task: PreparingTask, change: string, base: string): PreparingTask {
    const picked = [...this.#state.tasks.values()].find(({ commit }) => commit === change);
    const { approval } = picked?.attempts.find(({ outcome }) => outcome === READY) ?? {};
    const { baseline: _ofTarget, ...tried } = lastAttempt(task);
    const attempt = { ...tried, base, change, ...(approval && { approval }) };
    const conflict = newConflict(this.#state.tasks, task, attempt, [], task.merge?.rejection ?? '');
    // Without conflicting files, any newer commit may be the cause, so the agent is told of all.
    const hasFailed = tried.conflict?.filesTotal === 0;
    return {
      ...task,
      conflict: hasFailed
        ? { ...conflict, finished: { ...conflict.finished!, hasFailed } }
        : conflict,
    };
  }

  /**
   * Ends the attempt of a command that cannot resolve conflicts. That is no failure, and its next
   * attempt gets a clean tree.
   */
  restart(task: TakingTask, conflict: work.TaskConflict): void {
    const { files = [], filesTotal = 0 } = conflict.marked ?? {};
    const found = task.attempts.find(({ fence: attemptNumber }) => attemptNumber === conflict.fence)
      ?.conflict ?? {
      files,
      filesTotal,
      with: [],
    };
    const attempt = {
      ...lastAttempt(task),
      outcome: 'conflict' as const,
      conflict: found,
      failure: '',
      endedAt: this.#state.now,
    };

    this.#retries.discardWorkspace(task);
    this.#state.putTask(
      toRunnable(withAttempt(task, attempt), {
        detail: truncate(
          `its command did not resolve the ${describeConflict(found)}, so it starts again`,
          DETAIL_MAX,
          '',
        ),
        conflict: { ...conflict, restarts: true },
        workspace: null,
        session: null,
      }),
    );
  }
}
