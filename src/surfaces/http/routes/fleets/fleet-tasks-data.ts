/**
 * Combines the tasks of fleets' coding agents with the runs of the repository. A fleet carries out
 * each coding task in a run. If that run is in this repository, the same work appears in both
 * sources, and this file lists it only once. Task and run are matched by `runId`, which, unlike a
 * run's number, is unique across machines.
 */
import type { Static } from 'typebox';
import { storeVersion } from '../../../../features/runs/history/reputation/archive.ts';
import { type FleetTask, FleetTaskReader } from '../../../../operations/index.ts';
import type { ApiContext } from '../../context.ts';
import { CachedSource } from '../inbox/inbox-sources.ts';
import { allDigests, type RunDigest, runReader } from '../runs/runs-data.ts';
import type { FleetTaskName } from '../runs/runs-schemas.ts';

/**
 * The cached list of the coding tasks of all fleets, embedded or in the cluster. In each, `work` is
 * the task's summary.
 */
export const FLEET_TASKS = new CachedSource<FleetTask>(
  'the tasks of coding agents',
  1000,
  (context, reading) =>
    reading.addFleets(context, async (name, stored) =>
      (await fleetTaskReader(context, name)).list(name, stored),
    ),
);

export function fleetTaskReader(context: ApiContext, fleet: string): Promise<FleetTaskReader> {
  return context.shared(`tasks of ${fleet}`, () => new FleetTaskReader());
}

export interface AllTasks {
  /** The summaries of the runs, except those that are already listed as a task in `ofFleets`. */
  readonly runs: readonly RunDigest[];
  /** The tasks of the fleets' coding agents. */
  readonly ofFleets: readonly FleetTask[];
  /** A sentence for each run or fleet that could not be read. */
  readonly unreadable: readonly string[];
}

/**
 * Reads all runs and fleet tasks. Normally a fleet's task is listed in place of its run. But if the
 * run has continued since the fleet recorded its result, for example after `skein reply`, the run
 * is listed instead.
 */
export async function readAllTasks(context: ApiContext): Promise<AllTasks> {
  const [runs, { items, unreadable }, reader] = await Promise.all([
    allDigests(context),
    FLEET_TASKS.read(context),
    runReader(context),
  ]);
  const localRuns = new Map(runs.map(({ runId, row }) => [runId, row.run]));
  // `work.version` is the version of the run's store when the fleet recorded the task's result. A
  // fleet's task is kept if:
  // - its run is not in this repository,
  // - it has no result yet, or
  // - the run has not changed since that result.
  const ofFleets = items.filter(({ work }) => {
    const run = localRuns.get(work?.runId ?? '');
    return (
      run === undefined ||
      work!.version === null ||
      work!.version === storeVersion(reader!.places.store(run))
    );
  });
  const replacedRunIds = new Set(ofFleets.map(({ work }) => work?.runId ?? ''));
  const unreadableRuns = runs.flatMap(({ row }) =>
    row.phase === 'unreadable' ? `run ${row.run} could not be read: ${row.reason}` : [],
  );
  return {
    runs: runs.filter(({ runId }) => runId === undefined || !replacedRunIds.has(runId)),
    ofFleets,
    unreadable: [...unreadable, ...unreadableRuns],
  };
}

/**
 * Returns the fleet's task for which this run was started. Null if no fleet known to this server
 * has such a task.
 */
export async function findOwningFleetTask(
  context: ApiContext,
  run: string,
): Promise<Static<typeof FleetTaskName> | null> {
  const runId = (await (await runReader(context))?.digests([run]))?.[0]?.runId;
  const owner =
    runId === undefined
      ? undefined
      : (await FLEET_TASKS.read(context)).items.find(({ work }) => work?.runId === runId);
  return owner === undefined
    ? null
    : { fleet: owner.fleet, agent: owner.agent, task: owner.work!.task };
}
