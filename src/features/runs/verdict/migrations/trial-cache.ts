/**
 * Caches what the trials of migrations have found, above all the base's database, which every
 * change on that base needs.
 */
import { userPath } from '../../workspace/io/environment/env.ts';
import { findServer, textCache, verdictKey } from '../../checks/io/index.ts';
import type { TrialRuns } from '../trial-runs.ts';
import type { DatabaseJob } from './database-jobs.ts';

/** The copy of a database takes a few megabytes. */
const ENTRIES_MAX = 60;

/**
 * Identifies a run of these jobs on a tree. A copy of a database also depends on the version of its
 * server.
 */
export async function trialKey(
  runs: TrialRuns,
  tree: string,
  jobs: readonly DatabaseJob[],
): Promise<string> {
  const { checks, accepted, io } = runs;
  const steps = jobs.flatMap((each) => each.steps);
  const parts = [
    ...(await checks.keys({ ...accepted.payload, tree }, steps, io)),
    tree,
    JSON.stringify(jobs),
  ];
  for (const { kind, image = '' } of jobs.flatMap(({ job }) => job.services)) {
    if (kind !== 'command') {
      parts.push(JSON.stringify(await findServer(kind, image, userPath(checks.env))));
    }
  }
  return verdictKey(parts);
}

/**
 * A result that is not `isLasting` may have had a transient cause, and is computed again the next
 * time.
 */
export async function cached<T>(
  { checks }: TrialRuns,
  key: readonly string[],
  compute: () => Promise<T>,
  isLasting: (result: T) => boolean,
): Promise<T> {
  const cache = textCache(`${checks.options.places.verdicts}-migrations`, ENTRIES_MAX);
  const stored = checks.readsCache ? await cache.get(verdictKey(key)) : null;
  if (stored !== null) return JSON.parse(stored) as T;

  const result = await compute();
  if (isLasting(result) && (await cache.put(verdictKey(key), JSON.stringify(result)))) {
    await cache.prune();
  }
  return result;
}
