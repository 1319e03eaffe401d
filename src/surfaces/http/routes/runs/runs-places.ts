/**
 * Says where the change of a ready task is now: on its run's branch, or on the branch that the
 * user has checked out.
 */
import type { Static } from 'typebox';
import { readDismissed } from '../../../../features/runs/delivery/dismissals.ts';
import type { Delivered } from '../../../../features/runs/index.ts';
import type { FleetTask } from '../../../../operations/index.ts';
import type { ApiContext } from '../../context.ts';
import { allDigests, deliveryReader, type RunDigest, runReader } from './runs-data.ts';
import type { Place, RunRow } from './runs-schemas.ts';
import { READY } from '../../../../features/runs/contracts/stored-names.ts';

export interface RunPlaces extends Delivered {
  /** Null for a task that is not finished, and if git could not be read. */
  placeOf(task: string): Static<typeof Place> | null;
  /** The id of the last round of this original task that has a commit of its own work. */
  lastCommitted(task: string): string;
  /** The ids of the dismissed tasks and their follow-ups. */
  readonly dismissed: ReadonlySet<string>;
  readonly counts: Pick<Static<typeof RunRow>, 'landedOn' | 'onlyOnRunBranch' | 'grouped'>;
}

/** `run` is the number of a run that exists, or its digest. */
export async function readPlaces(context: ApiContext, run: string | RunDigest): Promise<RunPlaces> {
  const { row, commits, tasks, progress } =
    typeof run === 'string' ? (await (await runReader(context))!.digests([run]))[0]! : run;
  const delivered = await (await deliveryReader(context)).read({ ...row, commits });
  const { places, landing } = delivered;
  // A follow-up edits the work of the earlier tasks of its conversation, after their evidence was
  // gathered.
  const finished = tasks.filter(({ state, isMerge }) => state === READY && !isMerge);
  const latest = new Map(finished.map(({ id, follows }) => [follows ?? id, id]));
  const followedUp = new Set(
    finished.flatMap(({ id, follows }) => (latest.get(follows ?? id) === id ? [] : id)),
  );
  const current = tasks.filter(({ isCurrent }) => isCurrent);
  const { repository } = (await context.repository())!;
  const dismissed =
    progress === undefined ? new Set<string>() : await readDismissed(repository, progress);
  const isReady = (id: string): boolean =>
    places.get(id)?.kind === 'run-branch' && !dismissed.has(id);
  return {
    ...delivered,
    dismissed,
    lastCommitted: (task) => latest.get(task) ?? task,
    placeOf(task) {
      const place = places.get(task);
      return place === undefined
        ? null
        : { ...place, isChanged: place.isChanged || followedUp.has(task) };
    },
    counts: {
      grouped: {
        tasks: current.length,
        landed: current.filter(({ state }) => state === READY).length,
        onRunBranch: [...latest.values()].filter(isReady).length,
        onUserBranch: [...latest.values()].filter((id) => places.get(id)?.kind === 'user-branch')
          .length,
      },
      landedOn: landing && { branch: landing.branch, tasks: landing.tasks.size },
      onlyOnRunBranch: [...places.keys()].filter(isReady).length,
    },
  };
}

/**
 * Git is read only if the task's run is in this repository. Otherwise the place is the one that the
 * fleet has recorded.
 */
export async function fleetTaskPlace(
  context: ApiContext,
  work: FleetTask['work'],
): Promise<Static<typeof Place> | null> {
  if (work?.state !== 'landed') return null;
  const local = (await allDigests(context)).find(({ runId }) => runId === work.runId);
  const task = local?.tasks.findLast(({ state, isMerge }) => state === READY && !isMerge);
  const found = task === undefined ? null : (await readPlaces(context, local!)).placeOf(task.id);
  const isPushedOnly =
    work.branch !== null && (found?.kind === 'run-branch' || found?.kind === 'missing');
  if (found !== null && !isPushedOnly) {
    return { ...found, isChanged: found.isChanged || work.hasPushes };
  }
  return {
    kind: 'run-branch',
    branch: work.branch ?? `skein/${work.run}`,
    isChanged: work.hasPushes,
  };
}
