/**
 * Constructors and predicates for the stored records of a run: the run itself, its tasks, their
 * attempts and its probes. An attempt number serves as a fencing token.
 */
import { assert } from '../../../core/kernel/index.ts';
import type { work } from '../contracts/index.ts';
import { READY } from '../contracts/stored-names.ts';
import type {
  BaseTask,
  BusyTask,
  IdleTask,
  QueuedTask,
  ReviewingTask,
  WithWorkspace,
} from './task-states.ts';

export function isActive(run: work.RunRecord): boolean {
  return run.phase !== 'stopped' && run.phase !== 'finished';
}

/**
 * Whether an attempt is in progress: preparing a workspace, running the agent, collecting
 * (`taking`) or vetting its diff.
 */
export function isBusy(task: work.TaskRecord): task is BusyTask {
  return (
    task.state === 'preparing' ||
    task.state === 'working' ||
    task.state === 'taking' ||
    task.state === 'vetting'
  );
}

/**
 * Whether the task's workspace is ready but its agent has not been allowed to start yet. This
 * happens after a halt is lifted, when agents are restarted a few at a time.
 */
export function isWaitingForTurn({ state, workspace }: work.TaskRecord): boolean {
  return state === 'preparing' && workspace !== null;
}

export function isReviewing(task: work.TaskRecord): task is ReviewingTask {
  return task.state === 'vetting' && task.reviewer != null;
}

export function isQueued(task: work.TaskRecord): task is QueuedTask {
  return task.landing !== null;
}

/**
 * Whether the change has been applied in the landing queue. Until then, its stored `commit` is
 * empty.
 */
export function hasCommit(entry: work.LandingEntry): boolean {
  return entry.commit !== '';
}

/**
 * Whether the checks have to run again ("remeasure") on the head of the run's branch before
 * anything else can land.
 */
export function isRemeasuring({ remeasure }: work.RunRecord): boolean {
  return remeasure !== undefined && remeasure.state !== 'done';
}

/** Whether nothing may start until the baseline is known. */
export function awaitsBaseline({ baseline, remeasure }: work.RunRecord): boolean {
  return baseline === null && remeasure === undefined;
}

export type Contender = work.AttemptRecord & Required<Pick<work.AttemptRecord, 'assessment'>>;

/**
 * Whether an assessed change may still be chosen: it passed the checks, and is a candidate or was
 * sent back for more evidence.
 */
export function isContender(attempt: work.AttemptRecord): attempt is Contender {
  return (
    attempt.assessment !== undefined &&
    (attempt.outcome === 'candidate' || attempt.outcome === 'sent-back')
  );
}

export function hasSecret(violations: readonly work.Violation[]): boolean {
  return violations.some(({ rule }) => rule === 'secret');
}

/**
 * Whether a task has ended. `open` means given up until the run is resumed, and `blocked` means
 * that a dependency did not land.
 */
export function isOver(state: work.TaskState): boolean {
  return state === READY || state === 'open' || state === 'blocked' || state === 'failed';
}

/**
 * Whether the agent's edits are still in its workspace, because the run stopped while they were
 * being collected or vetted.
 */
export function hasEditsInWorkspace<T extends BaseTask>(task: T): task is WithWorkspace<T> {
  return (
    task.workspace !== null &&
    (task.attempts.at(-1)?.outcome === 'running' || task.attempts.at(-1)?.resumable === true)
  );
}

/**
 * Whether an empty change is a valid result. It is if a goal's judge scores the change, or several
 * agents compete on the task.
 */
export function allowsEmptyChange(spec: work.TaskSpec): boolean {
  return spec.judge.length > 0 || spec.rivals.length > 0;
}

/** Whether the change has no violation other than being empty. Also true for an empty list. */
export function onlyEmpty(violations: readonly work.Violation[]): boolean {
  return violations.every(({ rule }) => rule === 'empty-change');
}

export function incrementCount(counts: Map<string, number>, name: string): void {
  counts.set(name, (counts.get(name) ?? 0) + 1);
}

export function newRun(spec: work.RunRecord['spec'], now: number): work.RunRecord {
  return {
    spec,
    phase: 'baseline',
    reason: '',
    detail: '',
    cancelling: false,
    tip: spec.base,
    landed: 0,
    startedAt: now,
    deadline: now + spec.limits.wallTime,
    endedAt: null,
    spent: 0,
    unknownCosts: 0,
    baseline: null,
    moved: 0,
    sittings: 1,
  };
}

/**
 * Creates a probe's record. A probe that needs the full sandbox is skipped (`passed-over`) if the
 * run does not have it.
 */
export function newProbe(
  spec: work.ProbeSpec,
  order: number,
  sandbox: work.RunSpec['sandbox'],
): work.ProbeRecord {
  const isSkipped = spec.sandboxed && sandbox !== 'full';
  return {
    spec,
    order,
    state: isSkipped ? 'passed-over' : 'waiting',
    detail: isSkipped
      ? `it runs modified copies of the code, which needs the full sandbox; the sandbox here is "${sandbox}"`
      : '',
    fence: 0,
    startedAt: null,
    endedAt: null,
    result: null,
    tasks: [],
  };
}

export function newTask(spec: work.TaskSpec, order: number): IdleTask {
  return {
    spec,
    order,
    state: 'waiting',
    landing: null,
    detail: '',
    fence: 0,
    step: 0,
    failures: 0,
    conflicts: 0,
    interruptions: 0,
    errors: 0,
    session: null,
    workspace: null,
    round: null,
    attempts: [],
    commit: null,
    verdicts: [],
  };
}

export function newAttempt(
  start: Pick<work.AttemptRecord, 'fence' | 'agent' | 'base' | 'tier' | 'budget'>,
  now: number,
): work.AttemptRecord {
  return {
    ...start,
    startedAt: now,
    endedAt: null,
    outcome: 'running',
    violations: [],
    failure: '',
    cost: null,
    durationMs: null,
    change: null,
    patch: null,
    files: [],
    filesTotal: 0,
    vet: null,
  };
}

/** Creates the landing queue entry for a change. */
export function newLandingEntry(
  position: number,
  attemptNumber: number,
  change: string,
  base: string,
): work.LandingEntry {
  const blank = { onto: '', commit: '', tree: '', violations: [], failure: '', conflicts: [] };
  return { position, fence: attemptNumber, stage: 'waiting', change, base, ...blank };
}

export function lastAttempt(task: work.TaskRecord): work.AttemptRecord {
  const attempt = task.attempts.at(-1);
  assert(attempt, `task ${task.spec.id} has no attempt`);
  return attempt;
}

/**
 * Returns the attempt whose change is in the landing queue. When agents compete, it need not be the
 * task's last attempt.
 */
export function queuedAttempt(task: QueuedTask): work.AttemptRecord {
  const { fence: attemptNumber } = task.landing;
  const attempt = task.attempts.find((each) => each.fence === attemptNumber);
  assert(attempt, `task ${task.spec.id} has no attempt ${attemptNumber}`);
  return attempt;
}

/** Returns the task with `attempt` in place of its attempt of the same number. */
export function withAttempt<T extends work.TaskRecord>(task: T, attempt: work.AttemptRecord): T {
  return {
    ...task,
    attempts: task.attempts.map((each) => (each.fence === attempt.fence ? attempt : each)),
  };
}

/**
 * Checks that ids are unique and that every task is listed after its dependencies. Returns the
 * first problem, or null.
 */
export function taskOrderProblem(tasks: readonly work.TaskSpec[]): string | null {
  const seen = new Set<string>();
  for (const task of tasks) {
    if (seen.has(task.id)) return `the task id ${task.id} is used twice`;
    const missing = task.needs.find((id) => !seen.has(id));
    if (missing !== undefined) {
      return `task ${task.id} needs ${missing}, which is not listed before it`;
    }
    seen.add(task.id);
  }
  return null;
}

export function getId({ id }: { readonly id: string }): string {
  return id;
}

/**
 * Returns the task with the content of the commit that it has in the landing queue, in place of
 * that of an earlier change. That commit also ends its conflict. A pick keeps the conflict, because
 * each of its attempts is compared with the picked change.
 */
export function withQueuedContent(queued: QueuedTask): work.TaskRecord {
  const { content: _earlier, combined: _outdated, conflict, ...task }: work.TaskRecord = queued;
  const { content } = queued.landing;
  const combined = combinedFiles(task);
  return {
    ...task,
    ...(content && { content }),
    ...(combined.length > 0 && { combined }),
    ...(task.merge?.pick && conflict && { conflict }),
  };
}

/** The files of a queued change in which both sides' insertions were kept. */
export function combinedFiles({ landing, merge }: work.TaskRecord): readonly string[] {
  return [...new Set([...(merge?.prepared?.combined?.files ?? []), ...(landing?.combined ?? [])])];
}
