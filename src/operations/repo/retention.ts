/**
 * Frees the space of runs. Only a person's request removes a run with its ledger, records and
 * diffs. By itself, Skein only *trims* a run, which removes its workspaces and transcripts.
 */
import { existsSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { removeTree } from '../../features/runs/workspace/io/repository/remove-tree.ts';
import { proposalsDirectory } from '../../features/memory/location.ts';
import { ActivityError } from '../../runtime/embedded/activity.ts';
import { callHost } from '../../runtime/embedded/control/host-file.ts';
import { PolicyFiles } from '../../runtime/embedded/policy/files.ts';
import {
  emptyRunClaimTime,
  writeTombstone,
} from '../../features/runs/workspace/io/repository/run-claims.ts';
import { unlandedCommits } from '../../features/runs/workspace/io/repository/landed.ts';
import {
  hideRunBranch,
  removeRun,
} from '../../features/runs/workspace/io/repository/remove-run.ts';
import { transcriptDirectory } from '../../features/runs/agents/io/transcript/events.ts';
import { readCaller, type RunCaller, updateCaller } from '../../features/runs/caller.ts';
import { rememberSpent } from '../../features/runs/plan/daily-budget.ts';
import { keepDecisions } from '../../features/runs/history/earlier-work/decisions.ts';
import { keepHistory } from '../../features/runs/history/reputation/reputation.ts';
import { keepLessons } from '../../features/runs/history/skills/lessons.ts';
import { dismissedTasks } from '../../features/runs/delivery/dismissals.ts';
import { editedCheckouts, removeCheckouts } from '../../features/runs/delivery/task-checkout.ts';
import { refuse } from '../../platform/problem.ts';
import type { Outcome } from '../../platform/types.ts';
import type { RunRow } from '../../features/runs/types.ts';
import { forgetLedger } from '../../platform/witness.ts';
import { pictureCacheDirectory } from '../../runtime/embedded/places.ts';
import {
  type Site,
  storedRun,
  isKnownRun,
  diskUsage,
  listRuns,
  unknownRun,
  alreadyRunningProblem,
  HOST_TIMEOUT_MS,
} from './run-records.ts';

// How long a run may lack its first record before it counts as killed; a start takes about a
// second.
const START_MS_MAX = 10 * 60_000;
const TRIMMED_AFTER: AgeLimits = { keep: 20, days: 7 };

/** A run is old if it is not among the newest `keep`, and started more than `days` ago. */
interface AgeLimits {
  readonly keep: number;
  readonly days: number;
}

/**
 * Removes a run with its branch, workspaces and records. What outlives the run is saved first: its
 * agents' results, its lessons for the repository's memory and its spending. Its number stays
 * taken, unless it `isUnused`: the start was refused, so nothing refers to it.
 */
export async function dropRun(
  site: Site,
  run: string,
  options: { readonly force: boolean; readonly isUnused?: boolean },
): Promise<Outcome<{ readonly freedBytes: number | null }>> {
  const droppable = await checkDroppable(site, run, options.force);
  if (!droppable.ok) return droppable;
  const stored = await storedRun(site, run);
  const used = await diskUsage(site, run);
  try {
    if (stored.ok) {
      const { view } = stored.value;
      const { keepSpending } = await import('../../features/runs/history/spending.ts');
      await Promise.all([
        keepSpending(site.places, view),
        keepHistory(site.places, view),
        keepLessons(site, view),
        keepDecisions(site.places, view),
      ]);
    }
  } catch (error) {
    const what = `what run ${run} showed about its agents could not be saved: ${(error as Error).message}`;
    if (!options.force) {
      return refuse({
        kind: 'refused',
        what,
        next: `fix the cause, or give it up: skein runs drop ${run} --force`,
      });
    }
  }
  if (options.isUnused !== true) {
    writeTombstone(site.places.home, run, readCaller(site.places, run)?.calls?.[0]?.message ?? '');
  }
  try {
    await removeRun(site.io, site.repository, run);
  } catch (error) {
    if (!(error instanceof ActivityError)) throw error;
    return refuse({
      kind: 'refused',
      what: error.message,
      next: `fix the cause, then repeat skein runs drop ${run}`,
    });
  }
  await removeCheckouts(site, run);
  new PolicyFiles(site.places.home).forgetDecisions(run);
  // The run's spending still counts towards the daily budget, whose database is `places.money`.
  if (stored.ok) await rememberSpent(site.places.money, run, stored.value.view);
  await removeTree(site.places.workspaces(run));
  // The cache does not say which run took a picture, and an erased task's pictures must not stay.
  // Checks take them again.
  await removeTree(pictureCacheDirectory(site.places));
  await rm(join(proposalsDirectory(site.places.home), run), { recursive: true, force: true });
  await rm(site.places.runDirectory(run), { recursive: true, force: true });
  // Tell the witness that this ledger was deleted on purpose.
  forgetLedger(site.places.witness, `run/${run}`);
  return { ok: true, value: { freedBytes: used.usedBytes } };
}

/** Fails for a live run and, without `force`, for one whose work would be lost. */
async function checkDroppable(site: Site, run: string, force: boolean): Promise<Outcome<null>> {
  const reply = await callHost(site.places.hostFile(run), { verb: 'ping' }, HOST_TIMEOUT_MS);
  if (reply.kind === 'answer' || reply.kind === 'no-answer') {
    return alreadyRunningProblem(run, reply.kind === 'no-answer' ? reply.pid : null);
  }
  if (!(await isKnownRun(site, run))) return unknownRun(site, run);
  const stored = await storedRun(site, run);
  if (stored.ok && stored.value.reading.owner !== null) {
    return alreadyRunningProblem(run, stored.value.reading.owner);
  }
  const dismissed = stored.ok
    ? await dismissedTasks(site.repository, stored.value.view)
    : new Set<string>();
  const tasks = stored.ok
    ? stored.value.view.tasks.filter(({ spec }) => !dismissed.has(spec.id))
    : [];
  const held = tasks.filter(({ state }) => state === 'held').length;
  if (held > 0 && !force) {
    const what = `run ${run} has ${held} ${held === 1 ? 'change that needs' : 'changes that need'} review`;
    return refuse({
      kind: 'refused',
      what,
      next: `skein review ${run}, or skein runs drop ${run} --force`,
    });
  }
  const taskNeedingInput = tasks.find(({ state }) => state === 'needs-input');
  if (taskNeedingInput !== undefined && !force) {
    return refuse({
      kind: 'refused',
      what: `task ${taskNeedingInput.spec.id} of run ${run} needs input`,

      next: `skein reply ${run} ${taskNeedingInput.spec.id} -m TEXT, or skein runs drop ${run} --force`,
    });
  }
  const edited = force ? [] : await editedCheckouts(site, run);
  if (edited.length > 0) {
    return refuse({
      kind: 'refused',
      what: `a checkout of run ${run} has edits that were not handed in`,
      details: edited,
      next: `skein reply ${run} TASK, or skein runs drop ${run} --force`,
    });
  }
  const unmerged = await unlandedCommits(site.io, site.repository, run, dismissed);
  if (unmerged > 0 && !force) {
    return refuse({
      kind: 'refused',
      what: `run ${run} has ${unmerged} ready ${unmerged === 1 ? 'commit' : 'commits'} not merged into any other branch`,

      next: `skein land ${run}, or skein runs drop ${run} --force`,
    });
  }
  return { ok: true, value: null };
}

/**
 * Removes the old runs that have no unfinished work, and those that never started. Returns their
 * numbers.
 */
export async function pruneRuns(
  site: Site,
  options: AgeLimits & { readonly dryRun: boolean },
): Promise<readonly string[]> {
  const pruned: string[] = [];
  for (const { run, isReleased } of await findOldRuns(
    site,
    options,
    (caller) => caller?.calls === undefined || caller.isReleased === true,
  )) {
    // A fleet has delivered or given up the work of a run that it released.
    const result = await (options.dryRun
      ? checkDroppable(site, run, isReleased)
      : dropRun(site, run, { force: isReleased }));
    if (result.ok) pruned.push(run);
  }
  return pruned;
}

/**
 * Trims the old runs that have no unfinished work, and removes those that never started, which have
 * nothing to prove.
 */
export async function trimOldRuns(site: Site): Promise<void> {
  for (const { run, hasStarted } of await findOldRuns(
    site,
    TRIMMED_AFTER,
    (caller) => caller?.calls === undefined,
  )) {
    if (!hasStarted) {
      await dropRun(site, run, { force: false });
      continue;
    }
    const isTrimmed = !bulkyDirectories(site, run).some((directory) => existsSync(directory));
    if (!isTrimmed && (await checkDroppable(site, run, false)).ok) await trimRun(site, run);
  }
}

/**
 * Trims a run that its fleet no longer needs, takes its branch out of `git branch`, and leaves the
 * rest for a person to prune.
 */
export async function releaseRun(site: Site, run: string): Promise<Outcome<null>> {
  const releasable = await checkDroppable(site, run, true);
  if (!releasable.ok) return releasable;
  await trimRun(site, run);
  await hideRunBranch(site.io, site.repository, run);
  updateCaller(site.places, run, { isReleased: true });
  return { ok: true, value: null };
}

async function trimRun(site: Site, run: string): Promise<void> {
  await removeCheckouts(site, run);
  for (const directory of bulkyDirectories(site, run)) await removeTree(directory);
}

/** The workspaces, and the transcripts in Skein's format and in those of the agents. */
function bulkyDirectories({ places }: Site, run: string): string[] {
  const sessions = ['sessions', 'model-sessions'].map((name) =>
    join(places.runDirectory(run), name),
  );
  return [places.workspaces(run), transcriptDirectory(places, run), ...sessions];
}

/**
 * The ended runs that exceed both limits, and the runs that never started. A run that a fleet still
 * uses is never old. It reads only the runs that `isRead` selects, because a fleet may have
 * hundreds.
 */
async function findOldRuns(
  site: Site,
  { keep, days }: AgeLimits,
  isRead: (caller: RunCaller | null) => boolean,
): Promise<{ readonly run: string; readonly hasStarted: boolean; readonly isReleased: boolean }[]> {
  const oldest = Date.now() - days * 24 * 60 * 60 * 1000;
  const rows = await listRuns(site, (run) => isRead(readCaller(site.places, run)));
  const old = [];
  for (const [index, row] of rows.entries()) {
    const caller = readCaller(site.places, row.run);
    const isReleased = caller?.isReleased === true;
    const hasEnded =
      isReleased || (caller === null && (row.phase === 'finished' || row.phase === 'stopped'));
    const isOld = hasEnded
      ? index >= keep && row.startedAt <= oldest
      : await neverStarted(site, row);
    if (isOld) old.push({ run: row.run, hasStarted: hasEnded, isReleased });
  }
  return old;
}

/**
 * Whether the run was killed between getting its number and writing its first record, so that there
 * is nothing to keep.
 */
async function neverStarted(site: Site, { run, phase }: RunRow): Promise<boolean> {
  if (phase !== 'unreadable') return false;
  const stored = await storedRun(site, run);
  // `missing` here means records that exist but cannot be read; they are kept.
  if (stored.ok || stored.problem.kind === 'missing') return false;
  const claimedAt = await emptyRunClaimTime(site.io, site.repository, run);
  return claimedAt !== null && claimedAt < Date.now() - START_MS_MAX;
}
