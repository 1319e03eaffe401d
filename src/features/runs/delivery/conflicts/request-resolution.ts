/**
 * Has an agent resolve a conflict for `skein land`, `skein pr` or `skein approve`. It asks the run,
 * and waits until the resolution is ready or needs a person.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { work } from '../../contracts/index.ts';
import { READY, RUNNABLE } from '../../contracts/stored-names.ts';
import { sha256Hex } from '../../../../core/kernel/index.ts';
import { truncate } from '../../../../core/kernel/truncate.ts';
import { nextStep } from '../../../../platform/next-step.ts';
import type { Outcome } from '../../../../platform/types.ts';
import { shellWord } from '../../../../core/kernel/shell-quote.ts';
import { ProblemError, unwrap } from '../../../../platform/problem.ts';
import { currentTask } from '../../agents/core/conversation.ts';
import { isBusy, isOver } from '../../core/records.ts';
import { hasMerge, isPick } from '../core/merges.ts';
import type { LiveRun, ResolveOptions, RunView } from '../../types.ts';
import { mergeIntoRun } from '../merge-into-run.ts';
import { findTask, type ReplySite } from '../reply-to-task.ts';
import { reachedCostLimits } from '../../budget/limit-text.ts';

const POLL_MS = 500;

/**
 * Merges `commit` into the run's branch, and resolves with the run's state afterwards. `what`
 * describes the commit in messages, and `task` is the preferred task for resolving conflicts. With
 * `pick`, that task's agent puts only this change on `commit`, and the run's branch stays as it is.
 * Throws `ProblemError`.
 */
export type Resolver = (
  commit: string,
  what: string,
  task?: string,
  pick?: PickedChange,
) => Promise<RunView>;

interface PickedChange {
  readonly change: string;
  readonly rejection: string | undefined;
}

export function createConflictResolver(
  site: ReplySite,
  run: string,
  options: ResolveOptions,
): Resolver {
  return async (commit, what, preferred, pick) => {
    if (pick !== undefined) {
      return requestPick(site, run, { ...pick, commit, what, task: preferred! }, options);
    }
    const before = unwrap(await site.read());
    const named = preferred === undefined ? undefined : currentTask(before.view.tasks, preferred);
    const current = named?.cancelledBy === undefined ? named : undefined;
    const task = current?.spec.id;
    // Refuse to merge while an earlier merge waits for a person, or while the preferred task's own
    // work is not ready.
    const blockingTask =
      before.view.tasks.find(
        (one) => one.merge !== undefined && (one === current || !isPick(one)) && needsPerson(one),
      ) ??
      (current?.state !== READY && current?.merge === undefined ? current : undefined) ??
      // If the run is not live, resuming it would also continue its unfinished tasks, and spend
      // money on them.
      before.view.tasks.find(
        (one) => !before.live && one.merge === undefined && (one.state === RUNNABLE || isBusy(one)),
      );
    if (blockingTask !== undefined) throw unfinishedTaskError(before.view.run, blockingTask);
    const { resumed } = unwrap(
      await mergeIntoRun(site, run, commit, {
        ...options,
        ...(task === undefined ? {} : { task }),
      }),
    );
    const mergesCommit = ({ merge, merges = [] }: work.TaskRecord): boolean =>
      [merge, ...merges].some((one) => one?.commit === commit && one.pick === undefined);
    if (resumed !== null || before.live) {
      options.onResolve?.(
        `merging ${what} into run ${run}; an agent resolves any conflict: skein status ${run}`,
      );
    }
    await resumed?.ended;
    for (;;) {
      const { view, live } = unwrap(await site.read());
      const merging = view.tasks.findLast(mergesCommit);
      if (merging === undefined || (merging.state === READY && merging.merge?.commit === commit)) {
        return view;
      }
      if (!live || needsPerson(merging) || (isOver(merging.state) && merging.state !== READY)) {
        throw unfinishedTaskError(view.run, merging);
      }
      await sleep(POLL_MS);
    }
  };
}

/** The session that this opens starts no other task. */
async function requestPick(
  site: ReplySite,
  run: string,
  {
    change,
    rejection = '',
    commit,
    what,
    task,
  }: PickedChange & Readonly<Record<'commit' | 'what' | 'task', string>>,
  options: ResolveOptions,
): Promise<RunView> {
  const id = `pick-${sha256Hex(`${change} ${commit}`)}`;
  const before = unwrap(await site.read());
  const current = findTask(before.view, task);
  const isReplaceable = current.state === 'open' && current.merge !== undefined;
  const isUnderWay = before.live && hasMerge(current, id);
  if (current.state !== READY && !isReplaceable && !isUnderWay) {
    throw unfinishedTaskError(before.view.run, current);
  }

  const picked = {
    pick: change,
    rejection: truncate(rejection, work.REPLY_CHARS_MAX, '\n[cut]'),
  };
  const { resumed } = unwrap(
    await mergeIntoRun(site, run, commit, { ...options, task, id }, picked),
  );
  if (resumed !== null || before.live) {
    options.onResolve?.(
      `${task} conflicts with ${what}; its agent resolves that: skein status ${run}`,
    );
  }
  await resumed?.ended;
  const { view, settled } = await awaitSettled(
    site,
    (tasks) => tasks.findLast((candidate) => hasMerge(candidate, id)) ?? current,
  );
  if (settled.state !== READY) throw unfinishedTaskError(view.run, settled);
  return view;
}

/**
 * Waits until the agent has resolved the conflict that an approved change has met, if any. `resume`
 * opens a session for it alone.
 */
export async function resolveApproved(
  site: Pick<ReplySite, 'read'> & { resume(): Promise<Outcome<LiveRun>> },
  approved: RunView,
  { task, onResolve }: ResolveOptions & { readonly task: string },
): Promise<RunView> {
  const find = (tasks: RunView['tasks']): work.TaskRecord =>
    tasks.find(({ spec }) => spec.id === task)!;
  const record = find(approved.tasks);
  if (record.conflict?.approved === undefined || isPick(record) || isSettled(record)) {
    return approved;
  }
  onResolve?.(
    `${task} conflicts with newer changes; its agent resolves that: skein status ${approved.run.spec.run}`,
  );

  const { view, settled } = await awaitSettled(site, find);
  // A session that a person or a limit has stopped stays stopped.
  if (isSettled(settled) || (view.run.reason !== 'review' && view.run.reason !== 'input')) {
    return view;
  }
  const resumed = await site.resume();
  if (resumed.ok) return resumed.value.ended;
  const { kind, what, next, details } = resumed.problem;
  throw new ProblemError({
    kind,
    what: `task ${task} was approved, but has a ${settled.detail}, and ${what}`,
    next,
    details,
  });
}

/** Waits until the task has ended or needs a person, or until the run is no longer live. */
async function awaitSettled(
  site: Pick<ReplySite, 'read'>,
  find: (tasks: RunView['tasks']) => work.TaskRecord,
): Promise<{ view: RunView; settled: work.TaskRecord }> {
  for (;;) {
    const { view, live } = unwrap(await site.read());
    const task = find(view.tasks);
    if (!live || isSettled(task)) return { view, settled: task };
    await sleep(POLL_MS);
  }
}

function isSettled(task: work.TaskRecord): boolean {
  return needsPerson(task) || isOver(task.state);
}

function needsPerson({ state }: work.TaskRecord): boolean {
  return state === 'held' || state === 'needs-input';
}

function unfinishedTaskError(
  record: work.RunRecord,
  { spec, state, detail }: work.TaskRecord,
): Error {
  const { reason, detail: why } = record;
  const { run } = record.spec;
  const name = `task ${spec.id}`;
  const task = `${run} ${shellWord(spec.id)}`;
  const reply = {
    next: `skein reply ${task} -m TEXT`,
    step: { action: 'reply', run, task: spec.id },
  } as const;
  if (state === 'held') {
    const step = { action: 'review', run, task: spec.id } as const;
    return new ProblemError({
      kind: 'refused',
      what: `${name} needs review: ${detail}`,
      next: `skein review ${task}`,
      step,
    });
  }
  if (state === 'needs-input') {
    return new ProblemError({ kind: 'refused', what: `${name} needs input: ${detail}`, ...reply });
  }
  if (isOver(state)) {
    return new ProblemError({ kind: 'refused', what: `${name} is not done: ${detail}`, ...reply });
  }
  if (reason === 'budget') {
    const { names, flags } = reachedCostLimits(record.spec, record.spent);
    return new ProblemError({
      kind: 'policy',
      what: `${name} was stopped by ${names}: ${why}`,
      next: `skein resume ${run} ${flags} --yes`,
      step: { action: 'resume-run', run },
    });
  }
  const isLimit = reason === 'time' || reason === 'limit' || reason === 'quota';
  return new ProblemError({
    kind: isLimit ? 'policy' : 'refused',
    what: `${name} has not finished${why === '' ? '' : `: ${why}`}`,
    ...nextStep('resume-run', run),
  });
}
