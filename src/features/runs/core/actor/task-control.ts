/**
 * The part of the run's actor that adds, cancels and sets aside tasks while the run is live. The
 * running step of a cancelled task still reports its outcome as usual, so that its cost is charged
 * and its workspace removed.
 */
import { work } from '../../contracts/index.ts';
import { RUNNABLE } from '../../contracts/stored-names.ts';
import { DISMISSED } from '../../../../core/structures/plain-names.ts';
import { hasEditsInWorkspace, isActive, isBusy, lastAttempt, withAttempt } from '../records.ts';
import type { Task } from '../task-states.ts';
import { addedTaskCapacity, whyNotAdded, whyNotCancelled } from '../../tasks/core/task-edits.ts';
import type { Attempts } from './attempts.ts';
import type { Landing } from './landing.ts';
import type { Retries } from './retries.ts';
import type { RunState } from './run-state.ts';
import { cancellableKey } from './stopping.ts';

const UNDECIDED: ReadonlySet<work.AttemptRecord['outcome']> = new Set([
  'running',
  'candidate',
  'held',
]);
const CONTINUING: ReadonlySet<work.TaskState> = new Set(['waiting', 'blocked', RUNNABLE, 'queued']);

export class TaskControl {
  readonly #state: RunState;
  readonly #retries: Retries;
  readonly #landing: Landing;
  readonly #attempts: Attempts;

  constructor(state: RunState, retries: Retries, landing: Landing, attempts: Attempts) {
    this.#state = state;
    this.#retries = retries;
    this.#landing = landing;
    this.#attempts = attempts;
  }

  add(request: work.AddTask): void {
    const { run, tasks } = this.#state;
    const { by, more = [] } = request;
    const records = [...tasks.values()];
    const all = [request, ...more];
    if (
      run === null ||
      addedTaskCapacity(records) < all.length ||
      whyNotAdded(run, records, all) !== null
    ) {
      return;
    }

    const directoryField =
      run.spec.directory === undefined ? {} : { directory: run.spec.directory };
    for (const { task: id, title, text, needs, claims, capabilities, plan } of all) {
      const spec = {
        id,
        title,
        text,
        needs,
        claims,
        checks: [],
        agent: null,
        estimate: 0,
        given: true,
        ...work.WITHOUT_GOAL,
      };
      const added = this.#state.addTasks([
        {
          ...spec,
          ...(capabilities === undefined ? {} : { capabilities }),
          ...(plan === undefined ? {} : { plan }),
          ...directoryField,
        },
      ]);
      this.#state.putTask({ ...this.#state.task(id), addedBy: by });
      this.#state.includeInSession(this.#state.task(id));
      this.#state.effects.audit({
        kind: 'decision',
        body: { run: run.spec.run, added: title, by, ...added },
      });
    }
  }

  cancel({ task: id, by }: work.CancelTask): void {
    const { run, tasks } = this.#state;
    const task = tasks.get(id);
    if (run === null || task === undefined || whyNotCancelled(run, task) !== null) return;

    this.#state.putTask({ ...task, cancelledBy: by });
    this.#state.effects.audit({
      kind: 'decision',
      body: { run: run.spec.run, task: id, cancelled: task.state, by },
    });
    this.windDown(id);
  }

  /**
   * Cancels the running step of a cancelled task, or ends the task if no step is running. A
   * dismissed task ends once its edits are collected. The actor calls this again after each of the
   * task's outcomes.
   */
  windDown(id: string): void {
    const found = this.#state.task(id);
    if (found.cancelledBy === undefined) return this.#endIfDismissed(found);
    if (isBusy(found)) {
      const key = cancellableKey(found);
      if (key !== null) this.#state.effects.cancel(key);
      return;
    }
    this.#end(found, 'failed', `cancelled by ${found.cancelledBy}`);
  }

  /**
   * Gives up the dismissed tasks that a session would continue. A reply reopens one with its
   * collected edits.
   */
  setAside(dismissed: readonly string[] = []): void {
    const { run, tasks } = this.#state;
    if (run === null || !isActive(run)) return;
    for (const id of dismissed) {
      const task = tasks.get(id);
      if (task === undefined || !CONTINUING.has(task.state)) continue;
      this.#state.putTask({ ...task, isDismissed: true });
      this.#endIfDismissed(this.#state.task(id));
    }
  }

  #endIfDismissed(task: Task): void {
    if (task.isDismissed !== true || !CONTINUING.has(task.state)) return;
    if (task.state !== RUNNABLE || !hasEditsInWorkspace(task)) {
      return this.#end(task, 'open', DISMISSED);
    }
    // A halt would refuse the collection, so the edits stay in the workspace for the next session.
    if (this.#state.active.cancelling) return;

    // The edits of an interrupted attempt are stored without being checked or queued.
    const last = lastAttempt(task);
    const endedAt = last.endedAt ?? this.#state.now;
    this.#attempts.take(
      withAttempt(task, { ...last, outcome: 'interrupted', resumable: true, endedAt }),
    );
  }

  #end(found: work.TaskRecord, state: 'open' | 'failed', detail: string): void {
    const { id } = found.spec;
    if (found.landing !== null) this.#landing.withdraw(id);
    if (found.workspace !== null) this.#retries.discardWorkspace(found);

    const task = this.#state.task(id);
    const attempts = task.attempts.map((attempt): work.AttemptRecord =>
      UNDECIDED.has(attempt.outcome) && attempt.lane === undefined
        ? { ...attempt, outcome: 'interrupted', endedAt: attempt.endedAt ?? this.#state.now }
        : attempt,
    );
    // It would describe the discarded edits.
    const session = found.workspace === null ? task.session : null;
    const ended = { ...task, attempts, session, needsReview: [], reviewer: null, workspace: null };
    this.#retries.giveUp(ended, state, detail);
  }
}
