/**
 * The rules for a task whose change conflicts with the tip. It keeps its change in `task.conflict`,
 * and its agent resolves the conflict on the new tip. Meanwhile the task locks all of its files, so
 * that it cannot lose again.
 *
 * Locks are derived from the records and are never stored. A conflicted task has them only while it
 * makes progress, so a wait for a person, a limit or a provider releases them, and a crash cannot
 * leave one behind.
 */
import type { work } from '../../contracts/index.ts';
import { taskRivals } from '../../agents/core/rivals.ts';
import { replyCount, usableReproduction } from '../../agents/core/turns.ts';
import {
  combinedFiles,
  isBusy,
  isQueued,
  isWaitingForTurn,
  lastAttempt,
  queuedAttempt,
} from '../../core/records.ts';
import type { QueuedTask } from '../../core/task-states.ts';
import { isProse } from './combinations.ts';
import { conflictInstructions, isPick, leftUnresolved } from './merges.ts';

type Tasks = ReadonlyMap<string, work.TaskRecord>;
type Paths = work.TaskConflict['paths'];
export type ConflictedTask = work.TaskRecord & { readonly conflict: work.TaskConflict };

export const UNVERIFIED_COMBINATION =
  'Both sides only inserted lines, but one side is not verified by a test, so their combination has to be read.';
export const REJECTED_COMBINATION = 'Keeping the lines of both sides was rejected:';
export const FAILS_ON_TIP =
  'This change passes the checks on the commit that it started from, but not together with the work of others.';
const NAMES_MAX = 5;

/**
 * Starts the record of a conflict of this attempt's change. `rejection` is null if the change was
 * not finished. A change that fails only on the tip locks every file, because nothing shows which
 * of them it depends on.
 */
export function newConflict(
  tasks: Tasks,
  task: work.TaskRecord,
  attempt: work.AttemptRecord,
  files: readonly string[],
  rejection: string | null,
): work.TaskConflict {
  const { base, baseline, said = '', approval } = attempt;
  const change = attempt.change!;
  const hasFailed = task.landing?.found?.alone?.passes === true;
  const own = hasFailed ? null : changedPaths(task, attempt);
  const approved = approval === undefined ? task.conflict?.approved : { change, approval };
  const order = task.conflict?.order ?? (conflictedTasks(tasks).at(-1)?.conflict.order ?? 0) + 1;

  let finished: work.TaskConflict['finished'];
  if (rejection !== null) {
    finished = { base, ...(baseline && { baseline }), said, replies: replyCount(task), rejection };
    if (hasFailed) finished = { ...finished, hasFailed };
  }

  return {
    order,
    fence: attempt.fence,
    change,
    paths: own && [...new Set([...files, ...own])],
    ...(finished && { finished }),
    ...(approved && { approved }),
    ...(task.conflict?.restarts && { restarts: true }),
  };
}

/**
 * The conflicted tasks that will land on the run's branch, in the order in which they get their
 * files.
 */
export function conflictedTasks(tasks: Tasks): ConflictedTask[] {
  const all = [...tasks.values()].filter(
    (task): task is ConflictedTask => task.conflict !== undefined && !isPick(task),
  );
  return all.toSorted((a, b) => a.conflict.order - b.conflict.order);
}

export function hasLocks(task: work.TaskRecord): boolean {
  return task.landing !== null || (isBusy(task) && !isWaitingForTurn(task));
}

/**
 * Returns the one of `holders` that keeps this queued change from landing. Among holders, the
 * earlier conflict goes first.
 */
export function findLockHolder(
  holders: readonly ConflictedTask[],
  task: QueuedTask,
): ConflictedTask | undefined {
  if (holders.length === 0 || isPick(task) || task.state === 'landing') return undefined;
  const paths = changedPaths(task, queuedAttempt(task));
  return holders.find(
    ({ conflict }) =>
      conflict.order < (task.conflict?.order ?? Infinity) && overlap(conflict.paths, paths),
  );
}

/**
 * Returns the task for which a conflicted one must wait before it takes its files: one that has
 * locked any of them, is landing on them, or is among those `ahead` of it in the wait.
 */
export function findBlocker(
  tasks: Tasks,
  task: ConflictedTask,
  ahead: readonly ConflictedTask[],
): work.TaskRecord | undefined {
  const { paths } = task.conflict;
  const holders = conflictedTasks(tasks).filter(
    (other) => other.spec.id !== task.spec.id && hasLocks(other),
  );
  const isLandingOnThem = (other: work.TaskRecord): boolean =>
    isQueued(other) &&
    other.state === 'landing' &&
    overlap(paths, changedPaths(other, queuedAttempt(other)));
  return (
    [...holders, ...ahead].find(({ conflict }) => overlap(paths, conflict.paths)) ??
    [...tasks.values()].find(isLandingOnThem)
  );
}

/**
 * Whether the agent can be given conflict markers. A recording and a goal's programs only ever make
 * their one change.
 */
export function canResolve(
  { spec: { agents } }: work.RunRecord,
  { spec, conflict }: work.TaskRecord,
  agent: string,
): boolean {
  const competes = spec.judge.length > 0 || taskRivals(agents, spec).length > 0;
  return (
    !competes &&
    conflict?.restarts !== true &&
    agents.find(({ name }) => name === agent)?.kind !== 'recorded'
  );
}

/**
 * Whether the attempt shows that its command is a script, such as a codemod, which does not act on
 * conflicts. A command that takes the prompt and then fails has shown nothing of the kind.
 */
export function ignoresConflicts(
  { spec }: work.RunRecord,
  attempt: work.AttemptRecord,
  taken: work.TakeResult,
): boolean {
  const agent = spec.agents.find(({ name }) => name === attempt.agent);
  if (agent?.kind !== 'shell' || attempt.resolves === undefined || attempt.violations.length > 0) {
    return false;
  }

  if (agent.argv.some((argument) => argument.includes('{prompt}'))) {
    return taken.isUnresolved === true && attempt.failure === '';
  }
  return (
    taken.isUnresolved === true || taken.violations.some(({ rule }) => rule === 'conflict-markers')
  );
}

/** The settings with which the task's earlier change is put in a workspace. */
export function carrySettings({ spec }: work.RunRecord, { conflict }: work.TaskRecord): work.Carry {
  if (conflict?.finished === undefined) return { attributes: spec.base };
  const carry = { attributes: spec.base, rejected: conflict.change };
  return conflict.finished.hasFailed ? { ...carry, hasFailed: true } : carry;
}

export function combinedField(
  { spec }: work.RunRecord,
  combined: readonly string[],
): Pick<work.CheckedSides, 'combined' | 'readsCoverage'> {
  return spec.evidence?.depth === 'off' ? { combined } : { combined, readsCoverage: true };
}

/**
 * Returns the change whose tests must be seen to pass on a queued commit, if that combines code or
 * resolves a conflict.
 */
export function sidesToCheck(run: work.RunRecord, task: QueuedTask): work.CheckedSides | undefined {
  const { base, change, baseline = run.baseline!.blob, resolves } = queuedAttempt(task);
  const combined = combinedFiles(task).filter((path) => !isProse(path));
  const merged = task.merge?.prepared;
  if (combined.length > 0) {
    const field = combinedField(run, combined);
    if (merged?.combined) return { base: merged.combined.fork, change: merged.onto, ...field };
    return { base, change: change!, baseline, ...field };
  }

  // A reply may have asked for other tests.
  const { conflict } = task;
  if (resolves === undefined || conflict?.finished?.replies !== replyCount(task)) return undefined;
  const { finished } = conflict;
  return {
    base: finished.base,
    change: conflict.change,
    ...(finished.baseline && { baseline: finished.baseline }),
    combined,
  };
}

/**
 * Whether a failure of this queued change may be due to work that became ready after its base.
 */
export function mayPassAlone(task: QueuedTask): boolean {
  return task.merge === undefined && task.landing.onto !== task.landing.base;
}

/**
 * Returns why the change at the head of the queue is in conflict although it applies, or null if
 * nothing shows that so far. A change that also fails on its own base is in no conflict.
 */
export function whyConflicted(tasks: Tasks, task: QueuedTask): string | null {
  const entry = task.landing;
  const files = combinedFiles(task);
  const alone = entry.stage === 'checked' ? entry.found?.alone : undefined;
  if (alone?.passes === false) return null;
  // If only its reproduction fails, the change is checked again without it.
  if (alone?.passes && (files.length > 0 || entry.addedTests === undefined)) {
    return `${FAILS_ON_TIP}\n${entry.failure}`;
  }

  const hasCode = !files.every(isProse);
  const isUntouchedMerge = hasCode && queuedAttempt(task).automatic === true;
  if (files.length === 0 || (task.merge !== undefined && !isUntouchedMerge)) return null;

  const isChecked = entry.stage === 'checked';
  if (isChecked && entry.violations.length > 0) return `${REJECTED_COMBINATION}\n${entry.failure}`;
  if (!hasCode || task.merge !== undefined) return null;

  const { untested, verifiedBy = [], failsWithout = false } = entry.found ?? {};
  const isUnverified =
    isChecked && untested === undefined && verifiedBy.length === 0 && !failsWithout;
  const areOthersVerified = (entry.otherTasks ?? []).every((id) =>
    isVerifiedByChecks(tasks.get(id ?? '')),
  );
  return isUnverified || !areOthersVerified ? UNVERIFIED_COMBINATION : null;
}

/** Returns the agent's instructions, or null if its attempt resolves no conflict. */
export function resolutionText(task: work.TaskRecord): string | null {
  const { conflict } = task;
  const { resolves, base, from } = lastAttempt(task);
  if (conflict === undefined || resolves === undefined) return null;

  const isDone = conflict.finished?.replies === replyCount(task);
  const done = `This task is already done, in commit ${conflict.change}: do not do it again.`;
  const unfinished = 'Your files have your earlier work on this task, which you continue.';
  const opening = isDone ? done : unfinished;
  const lines = [`${opening} The work of others, commit ${base}, is now merged into your files.`];
  if (isPick(task)) {
    lines.push(
      'Other tasks that it was built on may have been left out on purpose. Do not bring their work back.',
    );
  }

  const { change = conflict.change, files = [], filesTotal = 0, others } = conflict.marked ?? {};
  const left = from === change ? undefined : leftUnresolved(task);
  const sides = `Lines after "<<<<<<< ${base}" are the other change's, and lines before ">>>>>>> ${change}" are this task's.`;
  lines.push(...conflictInstructions({ files, filesTotal, left, others, sides }));
  if (conflict.finished?.rejection && left === undefined) lines.push(conflict.finished.rejection);
  return lines.join('\n');
}

/** For example "conflict with cart in src/index.js". */
export function describeConflict({
  files,
  filesTotal,
  with: tasks,
}: NonNullable<work.AttemptRecord['conflict']>): string {
  const list = (names: readonly string[], total: number): string => {
    const shown = names.slice(0, NAMES_MAX).join(', ');
    return total > NAMES_MAX ? `${shown} and ${total - NAMES_MAX} more` : shown;
  };

  const conflict = tasks.length === 0 ? 'conflict' : `conflict with ${list(tasks, tasks.length)}`;
  if (filesTotal === 0) return `${conflict}: the checks fail only on the newer commit`;
  return `${conflict} in ${list(files, filesTotal)}`;
}

/** A reproduction that no check runs would not be seen to pass on a later commit. */
function isVerifiedByChecks(task: work.TaskRecord | undefined): boolean {
  const reproduction = task?.evidence?.reproduction;
  const unseen = reproduction?.detail || reproduction?.notRunByChecks ? reproduction.tests : [];
  return (
    task?.failsWithout === true || (task?.verifiedBy ?? []).some((test) => !unseen.includes(test))
  );
}

/** Null stands for all paths: a merge, or a change with more files than its record lists. */
function changedPaths(task: work.TaskRecord, { files, filesTotal }: work.AttemptRecord): Paths {
  if (task.merge !== undefined || files.length < filesTotal) return null;
  return [...files.map(({ path }) => path), ...(usableReproduction(task)?.paths ?? [])];
}

function overlap(first: Paths, second: Paths): boolean {
  return first === null || second === null || first.some((path) => second.includes(path));
}
