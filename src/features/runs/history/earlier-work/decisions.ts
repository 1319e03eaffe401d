/**
 * Passes the decision records of ready tasks from one run to later ones. They are read from the
 * stores of the repository's runs, and from the extracts of dropped runs. A record is passed on
 * only while its change is in the base of the new run.
 */
import { join } from 'node:path';
import type { work } from '../../contracts/index.ts';
import { READY } from '../../contracts/stored-names.ts';
import { isPlainObject } from '../../../../core/kernel/index.ts';
import type { Places } from '../../../../runtime/embedded/places.ts';
import { readCaller } from '../../caller.ts';
import { readyTaskResult, withoutFiles } from '../../core/results.ts';
import type { RunView } from '../../types.ts';
import { type GitIo, repositoryAt } from '../../workspace/io/repository/git.ts';
import { parseLandingKeys } from '../../workspace/io/repository/landing.ts';
import { extractFromStores, readExtracts, writeExtract } from '../reputation/archive.ts';
import { type Commit, CommitLog } from './commit-log.ts';
import { findLandedTasks } from './landed-tasks.ts';
import type { RunBranch } from './run-branches.ts';

/** What one task inherits is stored in its record, whose size is limited. */
const INHERITED_CHARS_MAX = 24 * 1024;
/** Git's dates are in whole seconds. */
const ROUNDING_MS = 1000;

/** A ready task whose agent stated decisions. */
export interface ReadyDecisions {
  readonly run: string;
  /** The newest commit of that run. */
  readonly tip: string;
  /** The number, agent and start time of the attempt that became ready. */
  readonly attempt: number;
  readonly agent: string;
  readonly since: number;
  /** `TaskSpec.identity` of the task, or of the task that it follows up. */
  readonly identity?: string;
  /** The coding agent and the key of its task, if that agent started the run. */
  readonly caller?: { readonly agent: string; readonly task: string };
  readonly result: work.TaskResult;
}

export function readyDecisions({ run, tasks }: RunView): ReadyDecisions[] {
  const identities = new Map(tasks.map(({ spec }) => [spec.id, spec.identity]));
  return tasks.flatMap((task) => {
    const result = task.merge === undefined ? readyTaskResult(task) : null;
    if (result?.decisionRecord?.status !== 'stated') return [];
    const {
      fence: attemptNumber,
      agent,
      startedAt,
    } = task.attempts.find(({ outcome }) => outcome === READY)!;
    const identity = identities.get(task.follows ?? task.spec.id);
    const origin = {
      run: run.spec.run,
      tip: run.tip,
      attempt: attemptNumber,
      agent,
      since: startedAt,
    };
    return [
      { ...origin, ...(identity !== undefined && { identity }), result: withoutFiles(result) },
    ];
  });
}

/**
 * Saves a run's ready decisions. Call it before the run's records are removed. Rejects if the file
 * cannot be written.
 */
export async function keepDecisions(places: Places, view: RunView): Promise<void> {
  const caller = readCaller(places, view.run.spec.run);
  // A coding agent's `forget` leaves nothing of its task.
  if (caller !== null && caller.keepsDecisions !== true) return;
  const ready = withCallers(places, readyDecisions(view));
  const last = ready.reduce((latest, { since }) => Math.max(latest, since), 0);
  if (ready.length > 0) {
    await writeExtract(directory(places), view.run.spec.run, last, { landed: ready });
  }
}

/**
 * Returns the ready decisions of all runs of the repository, oldest first. A run that cannot be
 * read has none.
 */
export async function readReadyDecisions(places: Places): Promise<ReadyDecisions[]> {
  const stored = withCallers(
    places,
    (await extractFromStores(places, readyDecisions)).items.flat(),
  );
  const kept = (await readExtracts(directory(places), isExtract)).items.flatMap(
    ({ landed: ready }) => ready,
  );
  const distinct = new Map([...kept, ...stored].map((one) => [one.result.commit, one]));
  return [...distinct.values()].toSorted((a, b) => a.since - b.since);
}

/**
 * Returns those of `all` whose change is in `base` and not reverted there, also after a rebase or a
 * squash. Throws `ActivityError` if git fails.
 */
export async function findInBase(
  io: GitIo,
  top: string,
  base: string,
  all: readonly ReadyDecisions[],
): Promise<ReadyDecisions[]> {
  if (all.length === 0) return [];
  const log = new CommitLog(io, await repositoryAt(io, top));
  const byKey = Map.groupBy(all, ({ run, attempt, result }) => `${run} ${result.task} ${attempt}`);
  // Run numbers repeat between clones, so a commit carries the newest task with its trailers that
  // began before it was authored.
  const carriedBy = ({ message, authored }: Commit): string[] =>
    parseLandingKeys(message).flatMap(
      (key) =>
        byKey.get(key)?.findLast(({ since }) => since < Number(authored) * 1000 + ROUNDING_MS)
          ?.result.commit ?? [],
    );
  const byTip = Map.groupBy(all, ({ tip }) => tip);
  const unmerged = new Map(
    (await log.read([...byTip.keys(), `^${base}`])).map((commit) => [commit.commit, commit]),
  );
  const branches = [...byTip].flatMap(([tip, own]): RunBranch[] => {
    const commits: Commit[] = [];
    for (let at = unmerged.get(tip); at !== undefined; at = unmerged.get(at.parents[0] ?? '')) {
      commits.unshift(at);
    }
    const tasks = new Map(
      commits
        .filter(({ commit }) => own.some(({ result }) => result.commit === commit))
        .map((one) => [one.commit, one]),
    );
    const { run } = own[0]!;
    return tasks.size === 0
      ? []
      : [
          {
            name: `skein/${run}`,
            commit: tip,
            kind: 'local',
            run,
            commits,
            fork: commits[0]!.parents[0],
            tasks,
          },
        ];
  });
  const { landed } = await findLandedTasks(
    log,
    base,
    (commit) => ({ same: carriedBy(commit), edited: [], moved: [] }),
    branches,
    true,
  );
  return all.filter(({ result }) => landed.has(result.commit));
}

/**
 * Returns the results that fit into a task's record, and counts the others. The newest take
 * priority.
 */
export function inheritedResults(all: readonly ReadyDecisions[], omitted = 0): work.Dependencies {
  let chars = 0;
  const newest = all
    .toReversed()
    .filter(({ result }) => (chars += JSON.stringify(result).length) <= INHERITED_CHARS_MAX);
  return {
    results: newest.toReversed().map(({ result }) => result),
    resultsOmitted: omitted + all.length - newest.length,
  };
}

function withCallers(places: Places, all: readonly ReadyDecisions[]): ReadyDecisions[] {
  return [...Map.groupBy(all, ({ run }) => run)].flatMap(([run, own]) => {
    const caller = readCaller(places, run);
    return caller === null
      ? own
      : own.map((one) => ({ ...one, caller: { agent: caller.agent, task: caller.task } }));
  });
}

function directory({ home }: Places): string {
  return join(home, 'decisions', 'runs');
}

function isExtract(value: unknown): value is { readonly landed: readonly ReadyDecisions[] } {
  const ready = isPlainObject(value) ? value['landed'] : null;
  return (
    Array.isArray(ready) &&
    ready.every((one: unknown) => isPlainObject(one) && isPlainObject(one['result']))
  );
}
