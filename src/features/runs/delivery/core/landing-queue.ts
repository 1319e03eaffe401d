/**
 * Queries over the landing queue, in which each change is applied on top of the one before it and
 * checked before it lands. These functions determine which check results are still valid and what
 * may land now, and build the payloads of checks and landings.
 *
 * The "tip" is the head of the run's branch. A batch is a prefix of the queue that is covered by
 * one check of its last commit. In a task's queue entry (`task.landing`), `onto` is the commit that
 * the change is applied on, `commit` is the result ('' until then), and `found` holds what its
 * check reported besides violations. A task's `mends` names a failing check that it must improve.
 */
import type { work } from '../../contracts/index.ts';
import { READY } from '../../contracts/stored-names.ts';
import { truncate } from '../../../../core/kernel/truncate.ts';
import type { BatchEntry } from './batches.ts';
import { supersedesField } from '../../agents/core/revisions.ts';
import { asCommitted } from '../../verdict/core/reproduction-rules.ts';
import { isAssessed, isOutdated, usableReproduction } from '../../agents/core/turns.ts';
import { sidesToCheck } from './conflicts.ts';
import { isPick } from './merges.ts';
import { commitMessage, type CommitVerdict } from './commit-message.ts';
import { completionEvidence, taskEvidence } from '../../verdict/core/completion.ts';
import { hasCommit, queuedAttempt } from '../../core/records.ts';
import type { QueuedTask } from '../../core/task-states.ts';
import {
  allowedKinds,
  mayInstallOnline,
  pendingReasons,
  allReviewReasons,
} from '../../verdict/core/review.ts';
import { isMigration } from '../../verdict/core/screening/file-roles.ts';
import { checksToImprove, currentTipBaseline } from '../../verdict/core/tip-baseline.ts';

/**
 * How much of a task's text is searched for the names of tests and items. It is bounded because
 * payloads are stored as records.
 */
const TASK_TEXT_CHARS_MAX = 16 * 1024;

/** The tasks that have a landing entry, in queue order. */
type Queue = readonly QueuedTask[];
type CheckPayloadDraft = { -readonly [K in keyof work.CheckPayload]: work.CheckPayload[K] };

/**
 * Whether a change must be checked on its own instead of in a batch. In a batch, one change could
 * undo what another repaired, and a newly passing test or a review reason could not be attributed
 * to one change. So a change is checked alone if:
 * - the run assesses it or it is a follow-up, so that its label counts, or a reviewer wrote tests
 *   for it;
 * - it alters checks, has review reasons or an approval, or is a merge;
 * - it combines code with another change's, resolves a conflict, or may have a migration;
 * - regenerating its derived files failed or needs review;
 * - it may have made a test flaky;
 * - its task has checks of its own, or it may repair a failing or unusable check.
 */
export function mustCheckAlone(run: work.RunRecord, task: QueuedTask): boolean {
  const { review = [], approval, files, filesTotal, reviewWithTests } = queuedAttempt(task);
  if (isAssessed(run, task) || task.spec.continues !== undefined) return true;
  if (reviewWithTests !== undefined) return true;
  if (altersChecks(task) || review.length > 0) return true;
  if (approval !== undefined || task.merge !== undefined) return true;

  if (sidesToCheck(run, task) !== undefined) return true;
  if (files.some(({ path }) => isMigration(path))) return true;
  // The record does not list all files of a large change.
  if (filesTotal > files.length) return true;
  // Only its own check shows what a change does to the pictures.
  if (task.spec.given && run.baseline?.verdicts.some(({ takesPictures }) => takesPictures)) {
    return true;
  }

  const { regeneration } = task.landing;
  if (regeneration?.failed !== undefined || regeneration?.review !== undefined) return true;
  if (task.suspects !== undefined || checksToImprove(run, task.spec).length > 0) return true;
  return (
    task.spec.checks.length > 0 ||
    task.spec.mends !== null ||
    currentTipBaseline(run).failing.length > 0
  );
}

/**
 * Whether the agent's diff, or the files added to it when it was composed, change a test, a check's
 * script or configuration, or dependencies.
 */
export function altersChecks(task: QueuedTask): boolean {
  const entry = task.landing;
  return (
    queuedAttempt(task).altersChecks === true ||
    entry.regeneration?.altersChecks === true ||
    (entry.addedTests ?? entry.addedReviewerTests) !== undefined
  );
}

/** Returns the review reasons of a queued change that neither `allow:` nor an approval covers. */
export function pendingReviewReasons(
  run: work.RunRecord,
  task: QueuedTask,
): readonly work.ReviewReason[] {
  // A merge is compared with the incoming commit, so it does not share the task's allowance for a
  // check that was unusable.
  let { spec } = task;
  if (task.merge !== undefined && spec.allow !== undefined) {
    spec = { ...spec, allow: spec.allow.filter((kind) => kind !== 'unusable-check') };
  }
  return pendingReasons(run, spec, queuedAttempt(task), task.landing.found);
}

/**
 * Returns all review reasons of a queued change. Once the change may land, all of them have been
 * accepted.
 */
export function acceptedReviewReasons(task: QueuedTask): readonly work.ReviewReason[] {
  return allReviewReasons(queuedAttempt(task), task.landing.found);
}

/** Whether the change was checked and cannot land, because it broke a rule or needs review. */
export function isBlockedByCheck(run: work.RunRecord, task: QueuedTask): boolean {
  const { stage, violations } = task.landing;
  return (
    stage === 'checked' && (violations.length > 0 || pendingReviewReasons(run, task).length > 0)
  );
}

/**
 * Whether a check result is out of date, which happens in two ways:
 * - The baseline that it was compared with (`against`) is no longer the tip's.
 * - It ran before the changes ahead of it could download their dependencies (`early`), which left
 *   the change `untested`, and those changes are now ready.
 */
export function isStale(
  run: work.RunRecord,
  { against, early, found, onto }: work.LandingEntry,
): boolean {
  return (
    against !== currentTipBaseline(run).blob.sha256 ||
    (early === true && found?.untested !== undefined && onto === run.tip)
  );
}

/**
 * Whether a change before `task` in the queue may add dependencies. Only that change's own check
 * may download them.
 */
export function waitsForInstall(queue: Queue, task: QueuedTask): boolean {
  return queue.slice(0, queue.indexOf(task)).some(altersChecks);
}

export function toBatchEntry(
  run: work.RunRecord,
  task: QueuedTask,
  risk: (agent: string) => number,
): BatchEntry {
  const entry = task.landing;
  return {
    stage: entry.stage,
    red: isBlockedByCheck(run, task),
    risk: risk(queuedAttempt(task).agent),
    alone: mustCheckAlone(run, task),
  };
}

/**
 * Returns the last task of the longest prefix of the queue that may land now, or null. The task's
 * check has passed, and the commits up to it form an unbroken chain from the tip.
 */
export function lastLandable(run: work.RunRecord, queue: Queue): QueuedTask | null {
  let landable: QueuedTask | null = null;
  let onto = run.tip;
  for (const [at, task] of queue.entries()) {
    const { stage, onto: parentCommit, commit } = task.landing;
    const alone = mustCheckAlone(run, task);
    const continuesChain = hasCommit(task.landing) && parentCommit === onto;
    if (!continuesChain || stage === 'landing' || (alone && at > 0)) break;

    if (stage === 'checked' && !isBlockedByCheck(run, task)) landable = task;
    if (alone) break;
    onto = commit;
  }
  return landable;
}

/**
 * Builds the payload that checks `task`. The checked tree includes the ready tasks and all changes
 * before it in the queue. A merge is compared with the results of the incoming commit instead of
 * the tip's. `single` is set if the change is checked alone.
 */
export function checkPayload(
  run: work.RunRecord,
  tasks: readonly work.TaskRecord[],
  queue: Queue,
  task: QueuedTask,
): work.CheckPayload {
  const { spec, baseline } = run;
  const entry = task.landing;
  const merged = task.merge?.prepared;
  const { blob, unusable, failing } = merged?.baseline ?? currentTipBaseline(run);

  const earlier = [
    ...tasks.filter(({ state }) => state === READY),
    ...queue.slice(0, queue.indexOf(task)),
  ];
  const guards = guardChecks(isPick(task) ? [] : earlier).filter(
    ({ command }) => !task.spec.checks.includes(command),
  );

  const payload: CheckPayloadDraft = {
    run: spec.run,
    repository: spec.repository,
    task: task.spec.id,
    fence: entry.fence,
    commit: entry.commit,
    tree: entry.tree,
    checks: spec.checks,
    taskChecks: [...new Set(task.spec.checks)],
    mends: merged === undefined ? checksToImprove(run, task.spec) : [],
    setup: spec.setup,
    baseline: blob,
    unstable: [...baseline!.unstable, ...(merged?.unstable ?? [])],
    serial: baseline!.serial,
    sandbox: spec.sandbox,
    guards,
  };
  const sides = sidesToCheck(run, task);
  if (sides !== undefined) payload.sides = sides;
  // An unusable check is one that gave no comparable result in the baseline. It holds changes for
  // review only in a run with user-written (`given`) tasks, because other runs are unattended.
  if (tasks.some((other) => other.spec.given)) {
    payload.unusable = unusable.map(({ check }) => check);
  }
  payload.installOnline = installsOnline(run, tasks, queue, task);

  const parent = merged?.base ?? entry.onto;
  const isFirst = queue.find(({ landing }) => landing.stage !== 'landing') === task;
  if (mustCheckAlone(run, task)) payload.single = singleCheck(task, parent, failing.length > 0);
  else if (isFirst) payload.parent = entry.onto;
  if (task.suspects) payload.suspects = task.suspects;

  const attempt = queuedAttempt(task);
  const measured = attempt.assessment?.measured;
  const addsTests = entry.addedTests !== undefined && usableReproduction(task)!.command !== null;
  if (addsTests && measured?.reproduction !== undefined) {
    payload.addedTests = asCommitted(measured.reproduction, entry.addedTests?.renamed);
  }
  Object.assign(payload, supersedesField(task));

  // An assessment still holds if the change is applied on the commit at which it was made.
  const isMeasured =
    measured !== undefined && entry.onto === entry.base && !isOutdated(task, attempt);
  const isPlainMerge =
    task.merge !== undefined &&
    (attempt.automatic === true || task.spec.continues === undefined || isPick(task));
  if (!isPlainMerge && !isMeasured) payload.evidence = evidenceRequest(run, task, parent);
  return payload;
}

/** What the check of a single change needs to know about its task. */
function singleCheck(
  task: QueuedTask,
  parent: string,
  hasFailingChecks: boolean,
): NonNullable<work.CheckPayload['single']> {
  // The check uses claims only to exempt claimed files from review. A task that a person added to a
  // live run (`addedBy`) gets no such exemption.
  const claims = task.addedBy === undefined ? task.spec.claims : [];
  const single = { parent, claims, altersChecks: altersChecks(task) };

  // The text of a user-written (`given`) task may name failing tests to fix, or an item that an
  // edited test now expects.
  const { given, title, text } = task.spec;
  const isTextNeeded = given && (hasFailingChecks || single.altersChecks);
  if (!isTextNeeded) return single;
  return { ...single, asked: { title, text: truncate(text, TASK_TEXT_CHARS_MAX, '') } };
}

/** `parent` is the commit that the task's change is applied on. */
export function evidenceRequest(
  run: work.RunRecord,
  task: work.TaskRecord,
  parent: string,
): work.EvidenceRequest {
  // A resolved merge is measured as thoroughly as the work whose evidence it replaces.
  const { merge: _merge, ...asChange } = task;
  const earlier = task.spec.continues;
  const depth = run.spec.evidence?.depth ?? (isAssessed(run, asChange) ? 'full' : 'quick');
  const reproduction = usableReproduction(task);
  return { parent, depth, ...(reproduction && { reproduction }), ...(earlier && { earlier }) };
}

/** Whether the dependencies of the tree that includes `task` may be fetched from the network. */
export function installsOnline(
  run: work.RunRecord,
  tasks: readonly work.TaskRecord[],
  queue: Queue,
  task: QueuedTask,
): boolean {
  const attempt = queuedAttempt(task);
  // If a ready task was permitted to download its dependencies, later changes need that permission
  // too. They inherit it unless they might add dependencies of their own.
  const permitted =
    mayInstallOnline(run, task.spec, attempt) || (!altersChecks(task) && tipInstallsOnline(tasks));
  return mayInstallOnline(run, null) || (permitted && !waitsForInstall(queue, task));
}

/**
 * Returns the task-specific checks of these tasks, without duplicates. As "guards" they must keep
 * passing for later changes.
 */
export function guardChecks(
  tasks: readonly work.TaskRecord[],
): NonNullable<work.CheckPayload['guards']> {
  const owners = new Map(
    tasks.flatMap(({ spec }) => spec.checks.map((command) => [command, spec.id] as const)),
  );
  return [...owners].map(([command, task]) => ({ task, command }));
}

/** Whether a ready task was permitted to install its dependencies from the network. */
export function tipInstallsOnline(tasks: readonly work.TaskRecord[]): boolean {
  return tasks.some(({ installOnline }) => installOnline === true);
}

/**
 * Returns the commits of a batch with their final messages. All of them carry the check results of
 * the batch's last commit.
 */
export function batchCommits(run: work.RunRecord, batch: Queue): work.LandPayload['chain'] {
  const { verdicts } = batch.at(-1)!;
  return batch.map((task, at) => {
    const entry = task.landing;
    const later = batch.length - 1 - at;
    const evidence = later === 0 ? checkedEvidence(run, task) : NO_EVIDENCE;
    const message = commitMessage(
      { run: run.spec, task: task.spec, attempt: queuedAttempt(task), merge: task.merge },
      { verdicts, later, ...evidence },
    );
    return { task: task.spec.id, fence: entry.fence, commit: entry.commit, message };
  });
}

function checkedEvidence(
  run: work.RunRecord,
  task: QueuedTask,
): Omit<CommitVerdict, 'verdicts' | 'later'> {
  const allowed = allowedKinds(run, task.spec);
  const completion = completionEvidence(queuedAttempt(task), task.landing.found, allowed);
  return { ...taskEvidence(task, completion), accepted: acceptedReviewReasons(task) };
}

/** A commit that was checked only as part of a batch has no evidence that its task is done. */
const NO_EVIDENCE = { verifiedBy: [], accepted: [] } as const;
