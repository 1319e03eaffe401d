/** Finds the ready tasks that a person has dismissed or sent back, and those that need them. */
import { existsSync } from 'node:fs';
import type { work } from '../contracts/index.ts';
import { READY } from '../contracts/stored-names.ts';
import { DISMISSED } from '../../../core/structures/plain-names.ts';
import { direct } from '../../../runtime/embedded/exec.ts';
import { repositoryPlaces } from '../../../runtime/embedded/places.ts';
import { readStore } from '../../../runtime/embedded/store/reading.ts';
import { resolveCommit } from '../workspace/io/repository/open.ts';
import { viewFromRecords } from '../projection.ts';
import { groupRounds, roundsOf } from '../task-rounds.ts';
import type { LeftOutTask, RunView } from '../types.ts';
import { dismissedTasks } from './dismissals.ts';
import type { TaskGraph } from './task-graph.ts';
import { findTasksOn } from './task-places.ts';

export interface WithheldTasks {
  /** By original task. */
  readonly objections: ReadonlyMap<string, Objection>;
  /** Whether the destination lacks a commit of one of them. */
  readonly hasUndelivered: boolean;
  /** The tasks of `asIs` that would otherwise be withheld. */
  readonly takenAsIs: readonly string[];
}

/** Why a task is withheld. `cause` completes the sentence "it needs TASK, which ...". */
interface Objection extends Pick<LeftOutTask, 'reason' | 'detail'> {
  readonly cause: string;
}

type Rounds = readonly work.TaskRecord[];

const io = { exec: direct };
const SENT_BACK = 'was sent back for a correction';
const TAKE_AS_IS = 'to take its earlier version, select this task itself';

/**
 * `asIs` has the original tasks that are wanted although their correction has ended without a
 * change.
 */
export async function findWithheldTasks(
  repository: string,
  view: RunView,
  graph: TaskGraph,
  {
    asIs,
    destination,
  }: { readonly asIs: ReadonlySet<string>; readonly destination: string | undefined },
): Promise<WithheldTasks> {
  const objections = new Map<string, Objection>();
  const takenAsIs: string[] = [];
  const dismissed = await dismissedTasks(repository, view);
  const conversations = groupRounds(view.tasks);
  for (const [id, rounds] of conversations) {
    if (rounds[0]?.state !== READY) continue;
    const objection = objectionTo(rounds, dismissed.has(id));
    if (objection?.reason === 'not-corrected' && asIs.has(id)) takenAsIs.push(id);
    else if (objection !== null) objections.set(id, objection);
  }
  for (const skipped of view.run.spec.skipped ?? []) {
    const objection = await objectionToCarried(repository, skipped, destination);
    if (objection !== null) objections.set(skipped.id, objection);
  }
  if (objections.size === 0) return { objections, hasUndelivered: false, takenAsIs };

  const delivered = await findDelivered(repository, view, destination);
  const isDelivered = (id: string): boolean => {
    const rounds = conversations.get(id);
    return rounds !== undefined && ownCommits(rounds).every((round) => delivered.has(round));
  };

  // By task that the destination must not get, the decision that this goes back to.
  const blockers = new Map<string, string>();
  for (const [id, { reason, cause }] of objections) {
    if (!isDelivered(id)) blockers.set(id, `${id}, which ${cause}`);
    else if (reason === 'dismissed') objections.delete(id);
  }

  // A map's iterator also visits the entries that are added during the loop, so this reaches
  // indirect dependents too.
  for (const [blocker, cause] of blockers) {
    for (const id of graph.dependents(blocker)) {
      if (blockers.has(id) || isDelivered(id)) continue;
      blockers.set(id, cause);
      objections.set(id, { reason: 'needs-left-out', detail: `it needs ${cause}`, cause });
    }
  }
  return { objections, hasUndelivered: blockers.size > 0, takenAsIs };
}

/**
 * The ids of the run's tasks and follow-ups whose commits `revision` has, also after a rebase or
 * squash.
 */
export async function findDelivered(
  repository: string,
  { run, tasks }: RunView,
  revision?: string,
): Promise<Set<string>> {
  const tip = revision === undefined ? null : await resolveCommit(io, repository, revision);
  if (tip === null) return new Set();

  const commits = new Map<string, string>();
  for (const { spec, commit, merge } of tasks) {
    if (commit !== null && !merge) commits.set(spec.id, commit);
  }
  const { run: runId, base } = run.spec;
  const found = await findTasksOn(io, repository, runId, { base, tasks: commits }, tip);
  return new Set([...found].flatMap(([task, presence]) => (presence === 'reverted' ? [] : task)));
}

function objectionTo(rounds: Rounds, isDismissed: boolean): Objection | null {
  if (isDismissed) return { reason: 'dismissed', detail: DISMISSED, cause: 'was dismissed' };
  const newest = rounds.at(-1)!;
  const { state, merge, cancelledBy, hasNewReply = false } = newest;
  if (cancelledBy !== undefined || (state === READY && !hasNewReply)) return null;

  // A merge corrects nothing, unless a person has replied to it.
  const before = rounds.at(-2) ?? newest;
  const hasPersonActed = newest.edit != null || countReplies(newest) !== countReplies(before);
  if (merge !== undefined && !hasPersonActed) return null;

  const sentBack = (reason: Objection['reason'], detail: string): Objection => ({
    reason,
    detail,
    cause: SENT_BACK,
  });
  if (hasNewReply) return sentBack('correction-pending', 'its correction has not finished');
  if (state === 'held') return sentBack('correction-pending', 'its correction needs review');
  if (state === 'needs-input') {
    return sentBack('not-corrected', `its agent has answered without a change; ${TAKE_AS_IS}`);
  }
  if (state === 'open' || state === 'failed') {
    return sentBack('not-corrected', `its correction is not done; ${TAKE_AS_IS}`);
  }
  return sentBack('correction-pending', 'its correction has not finished');
}

/**
 * A run that starts from a ready task of an earlier run has a copy of its commits. People decide on
 * it in that earlier run.
 */
async function objectionToCarried(
  repository: string,
  { carried, branch = '' }: work.SkippedTask,
  destination: string | undefined,
): Promise<Objection | null> {
  if (carried === undefined) return null;
  const run = branch.replace('skein/', '');
  const earlier = readRun(repository, run);
  const first = earlier?.tasks.find(({ spec }) => spec.id === carried.tasks[0]);
  if (earlier === null || first === undefined) return null;

  const rounds = roundsOf(earlier.tasks, first);
  const own = ownCommits(rounds);
  const isOutdated = !carried.tasks.includes(own.at(-1)!);
  const outdated: Objection = {
    reason: 'not-corrected',
    detail: 'it has a corrected version, which must land first',
    cause: 'has been corrected since',
  };
  const isDismissed = (await dismissedTasks(repository, earlier)).has(first.spec.id);
  const objection = objectionTo(rounds, isDismissed) ?? (isOutdated ? outdated : null);
  if (objection === null) return null;

  const delivered = await findDelivered(repository, earlier, destination);
  if (carried.tasks.every((id) => delivered.has(id))) return null;
  return {
    ...objection,
    detail: `in run ${run}, ${objection.detail}`,
    cause: `${objection.cause} in run ${run}`,
  };
}

/** The ids of the finished rounds with work of the task's own, which a merge does not have. */
function ownCommits(rounds: Rounds): string[] {
  return rounds
    .filter(({ state, merge }) => state === READY && merge === undefined)
    .map(({ spec }) => spec.id);
}

/** A follow-up inherits the messages of the earlier rounds. */
export function countReplies({ messages = [] }: work.TaskRecord): number {
  return messages.filter(({ from }) => from === 'person').length;
}

/** Returns null if the run was dropped. */
export function readRun(repository: string, run: string): RunView | null {
  const path = repositoryPlaces(repository).store(run);
  return existsSync(path) ? viewFromRecords(readStore(path).records) : null;
}
