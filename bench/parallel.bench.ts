/**
 * How many published features that touch the same files Skein gets onto one branch with its default
 * options, beside plain `git merge`.
 *
 * - SKEIN_PARALLEL_SET: the folder with CooperBench's lists (see parallel/feature-lists.ts). The
 *   sandbox must see the programs that their checks start, so those cannot be below /tmp.
 * - SKEIN_PARALLEL_RESOLVER: the model, as a shell line. It starts in the checkout, outside Skein's
 *   sandbox, with Skein's prompt on stdin, and prints its last message. Its variables are PATH,
 *   HOME, REPOSITORY, LIST, TASK and CHECK. The pairs and recorded calls do not need it.
 * - SKEIN_PARALLEL_ONLY: `pairs`, `lists`, or the start of a result's name, such as
 *   `lists-task2956`.
 * - SKEIN_PARALLEL_RECORDINGS: where the model's calls are kept, by default the folder's
 *   `recordings`.
 * - SKEIN_PARALLEL_RESULTS: where results are kept, by default the folder's `results`. They are not
 *   computed again, so remove them after changing Skein.
 */
import { availableParallelism } from 'node:os';
import { compiled } from '../tools/bench/command.ts';
import type { Measurement } from '../tools/bench/measurement.ts';
import {
  type FeatureList,
  publishedPatches,
  readFeatureLists,
  shuffled,
} from './parallel/feature-lists.ts';
import { integrate, type Integration, isFinished, type SkeinBranch } from './parallel/integrate.ts';
import { forEachList, readFolders } from './parallel/results.ts';

const PAIRS = 60;
/** Some lists' tests mostly sleep. */
const PAIRS_PER_CORE = 3;
/** A third list is drawn. */
const FIXED_LISTS = new Set(['task2956', 'task1465']);

export default async function parallelBench(): Promise<readonly Measurement[]> {
  const { SKEIN_PARALLEL_ONLY: only = '' } = process.env;
  const all = readFeatureLists(readFolders().set, ['click', 'jinja']);
  const isSelected = ({ name }: FeatureList): boolean => name.startsWith(only);
  const pairs = shuffled(all.flatMap(allPairs)).slice(0, PAIRS).filter(isSelected);
  const isFixed = ({ name }: FeatureList): boolean => FIXED_LISTS.has(name);
  const others = all.filter((list) => !isFixed(list));
  const lists = [...all.filter(isFixed), ...shuffled(others).slice(0, 1)]
    .map((list) => ({ ...list, name: `lists-${list.name}` }))
    .filter(isSelected);
  if (pairs.length + lists.length === 0) {
    throw new Error(`SKEIN_PARALLEL_ONLY=${only} selects nothing: use pairs or lists`);
  }

  const program = compiled();
  const integrateAll = (
    work: readonly FeatureList[],
    hasModel: boolean,
    concurrency: number,
  ): Promise<Integration[]> =>
    forEachList(work, concurrency, (list) =>
      integrate({
        program,
        list,
        hasModel,
        firstAttempt: (id) => ({ patches: publishedPatches(list, id), message: '' }),
      }),
    );
  return [
    ...(pairs.length === 0
      ? []
      : measurePairs(await integrateAll(pairs, false, PAIRS_PER_CORE * availableParallelism()))),
    // A list mostly waits for the model, so all run at once.
    ...(lists.length === 0 ? [] : measureLists(await integrateAll(lists, true, lists.length))),
  ];
}

function allPairs(list: FeatureList): FeatureList[] {
  return list.features.flatMap((first, index) =>
    list.features.slice(index + 1).map((second) => ({
      ...list,
      name: `pairs-${list.name}-${first}-${second}`,
      features: [first, second],
    })),
  );
}

function measurePairs(results: readonly Integration[]): Measurement[] {
  const needsNoModel = (branch: SkeinBranch): boolean =>
    isFinished(branch) && branch.furtherCalls.length === 0;
  const percent = (counts: (result: Integration) => boolean): number =>
    (100 * results.filter(counts).length) / results.length;
  const baseline = { name: 'git merge', samples: [percent(({ git }) => isFinished(git))] };
  return [
    {
      name: `Pairs that finish with no model and no person, of ${results.length}`,
      unit: '%',
      better: 'higher',
      samples: [percent(({ unattended }) => needsNoModel(unattended))],
      baseline,
      target: { value: 40 },
    },
    {
      name: 'Pairs that finish with no model, after approvals',
      unit: '%',
      better: 'higher',
      samples: [percent(({ approved }) => needsNoModel(approved))],
      baseline,
    },
    measureFailing('Pairs', results),
  ];
}

function measureLists(results: readonly Integration[]): Measurement[] {
  const tasks = results.flatMap(({ unattended }) => unattended.tasks);
  const percentReady = (branch: 'unattended' | 'approved' | 'git'): number =>
    (100 * results.flatMap((result) => result[branch].ready).length) / tasks.length;
  const baseline = { name: 'git merge', samples: [percentReady('git')] };
  const count = (
    name: string,
    items: (result: Integration) => readonly unknown[],
  ): Measurement => ({
    name: `Lists: ${name}`,
    unit: '',
    samples: [results.flatMap(items).length],
  });

  const resolutions = tasks.map(
    ({ attempts }) => attempts.filter((attempt) => 'resolves' in attempt).length,
  );
  const restarts = results
    .flatMap(({ approved }) => approved.tasks)
    .flatMap(({ attempts }) => attempts.slice(1).filter((attempt) => !('resolves' in attempt)));
  return [
    {
      name: `Lists: features ready with no person, of ${tasks.length}`,
      unit: '%',
      better: 'higher',
      samples: [percentReady('unattended')],
      baseline,
      target: { value: 90 },
    },
    count('features held for review', ({ unattended }) =>
      unattended.tasks.filter(({ state }) => state === 'held'),
    ),
    count('approvals', ({ approvals }) => approvals),
    {
      name: 'Lists: features ready after approvals',
      unit: '%',
      better: 'higher',
      samples: [percentReady('approved')],
      baseline,
    },
    measureFailing('Lists', results),
    count('calls of the model before approvals', ({ unattended }) => unattended.furtherCalls),
    count('calls of the model in all', ({ approved }) => approved.furtherCalls),
    {
      name: 'Lists: most resolutions of one feature before approvals',
      unit: '',
      samples: [Math.max(...resolutions)],
      target: { value: 1 },
    },
    { name: 'Lists: restarts', unit: '', samples: [restarts.length], target: { value: 0 } },
  ];
}

function measureFailing(part: string, results: readonly Integration[]): Measurement {
  const failing = results.flatMap(({ unattended, approved }) => [
    ...new Set([...unattended.failing, ...approved.failing]),
  ]);
  return {
    name: `${part}: ready features that fail their published tests, before or after approvals`,
    unit: '',
    samples: [failing.length],
    baseline: { name: 'git merge', samples: [results.flatMap(({ git }) => git.failing).length] },
    target: { value: 0 },
  };
}
