/** Reads the landing queue: which verdicts can be used, what may land now, and what a check or a landing is asked to do. */
import type { work } from '../../../../core/contracts/index.ts';
import type { Link } from './batches.ts';
import { commitMessage } from './commit-message.ts';
import { completionOf } from './completion.ts';
import { clip } from '../record-size.ts';
import { attemptOf } from '../records.ts';
import { mayInstallOnline, pendingReasons, reasonsOf } from './review.ts';
import { checksToMend, tipBaselineOf } from './tip-baseline.ts';

/** Of a task's text, this much is searched for the names of failing tests; a payload is stored as a record. */
const ASKED_CHARS_MAX = 16 * 1024;

/** Tasks that have a landing entry, by position. */
type Queue = readonly work.TaskRecord[];

/**
 * Whether a change must be compared with exactly the tree before it. In a batch, one change could undo what another one repaired or
 * added, and nobody could say which of them a test verifies or a review is about.
 */
export function isAlone(run: work.RunRecord, task: work.TaskRecord): boolean {
  const { review = [], approval } = attemptOf(task, task.landing!);
  if (altersChecks(task) || review.length > 0 || approval !== undefined || task.merge !== undefined) return true;
  const { regeneration } = task.landing!;
  if (regeneration?.failed !== undefined || regeneration?.review !== undefined) return true;
  return task.spec.checks.length > 0 || task.spec.mends !== null || tipBaselineOf(run).failing.length > 0;
}

/** By the agent's diff or by the files that were regenerated with it. */
export function altersChecks(task: work.TaskRecord): boolean {
  return attemptOf(task, task.landing!).altersChecks === true || task.landing!.regeneration?.altersChecks === true;
}

export function pendingOf(run: work.RunRecord, task: work.TaskRecord): readonly work.ReviewReason[] {
  return pendingReasons(run, task.spec, attemptOf(task, task.landing!), task.landing!.found);
}

export function acceptedOf(task: work.TaskRecord): readonly work.ReviewReason[] {
  return reasonsOf(attemptOf(task, task.landing!), task.landing!.found);
}

/** It was checked and cannot land as it is. */
export function isRed(run: work.RunRecord, task: work.TaskRecord): boolean {
  const { stage, violations } = task.landing!;
  return stage === 'checked' && (violations.length > 0 || pendingOf(run, task).length > 0);
}

/** Its check compared it with verdicts that are no longer those of the tip, or had to wait for the changes that have landed since. */
export function isStale(run: work.RunRecord, { against, early, found, onto }: work.LandingEntry): boolean {
  return against !== tipBaselineOf(run).blob.sha256 || (early === true && found?.untested !== undefined && onto === run.tip);
}

/** Whether a change before it in the queue may ask for dependencies, which only the check of that change can fetch. */
export function waitsForInstall(queue: Queue, task: work.TaskRecord): boolean {
  return queue.slice(0, queue.indexOf(task)).some(altersChecks);
}

export function linkOf(run: work.RunRecord, task: work.TaskRecord, risk: (agent: string) => number): Link {
  const entry = task.landing!;
  return { stage: entry.stage, red: isRed(run, task), risk: risk(attemptOf(task, entry).agent), alone: isAlone(run, task) };
}

/** Everything up to this task may land: its tree passed and it stands, over those before it, on the tip. */
export function lastGreen(run: work.RunRecord, queue: Queue): work.TaskRecord | null {
  let green: work.TaskRecord | null = null;
  let onto = run.tip;
  for (const [at, task] of queue.entries()) {
    const { stage, onto: stands, commit } = task.landing!;
    const alone = isAlone(run, task);
    if (commit === '' || stands !== onto || stage === 'landing' || (alone && at > 0)) break;
    if (stage === 'checked' && !isRed(run, task)) green = task;
    if (alone) break;
    onto = commit;
  }
  return green;
}

/** The check of `task`, whose tree holds the landed tasks among `tasks` and everything before it in the queue. */
export function checkPayload(
  run: work.RunRecord,
  tasks: readonly work.TaskRecord[],
  queue: Queue,
  task: work.TaskRecord,
): work.CheckPayload {
  const { spec, baseline } = run;
  const entry = task.landing!;
  const merged = task.merge?.prepared;
  const { blob, unusable, failing } = merged?.baseline ?? tipBaselineOf(run);
  const { given, title, text } = task.spec;
  const asked = given && failing.length > 0 ? { asked: { title, text: clip(text, ASKED_CHARS_MAX) } } : {};
  const earlier = [...tasks.filter(({ state }) => state === 'landed'), ...queue.slice(0, queue.indexOf(task))];
  const claims = task.addedBy === undefined ? task.spec.claims : []; // a check uses claims only to waive a review
  const guards = guardsOf(earlier).filter(({ command }) => !task.spec.checks.includes(command));
  return {
    run: spec.run,
    repository: spec.repository,
    task: task.spec.id,
    fence: entry.fence,
    commit: entry.commit,
    tree: entry.tree,
    checks: spec.checks,
    taskChecks: [...new Set(task.spec.checks)],
    mends: merged === undefined ? checksToMend(run, task.spec) : [],
    setup: spec.setup,
    baseline: blob,
    unstable: [...baseline!.unstable, ...(merged?.unstable ?? [])],
    serial: baseline!.serial,
    sandbox: spec.sandbox,
    guards,
    // A run that only looks for work has no agent to pay and nobody to ask.
    ...(tasks.some((each) => each.spec.given) ? { unusable: unusable.map(({ check }) => check) } : {}),
    installOnline: installsOnline(run, tasks, queue, task),
    ...(isAlone(run, task)
      ? { single: { parent: merged?.base ?? entry.onto, claims, altersChecks: altersChecks(task), ...asked } }
      : {}),
  };
}

/** Whether the dependencies of the composed tree of `task` may be fetched from the network. */
export function installsOnline(
  run: work.RunRecord,
  tasks: readonly work.TaskRecord[],
  queue: Queue,
  task: work.TaskRecord,
): boolean {
  const attempt = attemptOf(task, task.landing!);
  // Permission that an earlier task had covers the dependencies of that task, not new ones.
  const permitted = mayInstallOnline(run, task.spec, attempt) || (!altersChecks(task) && tipInstallsOnline(tasks));
  return mayInstallOnline(run, null) || (permitted && !waitsForInstall(queue, task));
}

/** The own checks of these tasks, each command once. */
export function guardsOf(tasks: readonly work.TaskRecord[]): NonNullable<work.CheckPayload['guards']> {
  const owners = new Map(tasks.flatMap(({ spec }) => spec.checks.map((command) => [command, spec.id] as const)));
  return [...owners].map(([command, task]) => ({ task, command }));
}

export function tipInstallsOnline(tasks: readonly work.TaskRecord[]): boolean {
  return tasks.some(({ installOnline }) => installOnline === true);
}

/** The commits of a batch with their final messages. The verdicts are those of its last tree. */
export function chainOf(run: work.RunRecord, batch: Queue): work.LandPayload['chain'] {
  const { verdicts } = batch.at(-1)!;
  return batch.map((task, at) => {
    const entry = task.landing!;
    const later = batch.length - 1 - at;
    const own = later === 0 ? { ...completionOf(attemptOf(task, entry), entry.found), accepted: acceptedOf(task) } : NOTHING_OWN;
    const message = commitMessage(
      { run: run.spec, task: task.spec, attempt: attemptOf(task, entry), merge: task.merge },
      { verdicts, later, ...own },
    );
    return { task: task.spec.id, fence: entry.fence, commit: entry.commit, message };
  });
}

const NOTHING_OWN = { verifiedBy: [], accepted: [] } as const;
