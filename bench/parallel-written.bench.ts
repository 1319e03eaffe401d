/**
 * Whether two agents under Skein do as well as one, when a model writes the features of
 * CooperBench's pairs. The variables are those of parallel.bench.ts, but SKEIN_PARALLEL_ONLY is the
 * start of a pair's name, such as `written-task43`. With SKEIN_PARALLEL_COLLECT=1, the benchmark
 * stops after the first attempts and the single agent's.
 */
import { compiled } from '../tools/bench/command.ts';
import type { Measurement } from '../tools/bench/measurement.ts';
import type { FeatureList } from './parallel/feature-lists.ts';
import { type Branch, integrate, type Integration, isFinished } from './parallel/integrate.ts';
import { allFinished, forEachList } from './parallel/results.ts';
import {
  drawPairs,
  failingAlone,
  failingWithOneAgent,
  firstAttempt,
} from './parallel/written-pairs.ts';

export default async function parallelWrittenBench(): Promise<readonly Measurement[]> {
  const { SKEIN_PARALLEL_ONLY: only = '', SKEIN_PARALLEL_COLLECT: collectsOnly } = process.env;
  const { pairs: drawn, invalid } = await drawPairs();
  console.log(
    `Drawn: ${drawn.map(({ name }) => name).join(', ')}\nLeft out: ${invalid.join(', ') || 'none'}`,
  );
  const selected = drawn.filter(({ name }) => name.startsWith(only));
  if (selected.length === 0) {
    throw new Error(`SKEIN_PARALLEL_ONLY=${only} selects none of the drawn pairs`);
  }

  // One pair of each repository at a time, because a pair mostly waits for the model.
  const groups = [...Map.groupBy(selected, ({ repository }) => repository).values()];
  const forEachPair = async <T>(work: (pair: FeatureList) => Promise<T>): Promise<T[]> =>
    (await allFinished(groups.map((pairs) => forEachList(pairs, 1, work)))).flat();
  const program = compiled();
  const [alone = [], single = []] = await allFinished(
    [failingAlone, failingWithOneAgent].map((judge) => forEachPair((pair) => judge(program, pair))),
  );

  const passing = (failures: readonly string[][]): number =>
    failures.filter(({ length }) => length === 0).length;
  const firstAttempts = [
    count('Features left out, because their published tests cannot judge them', invalid.length),
    count(
      `Pairs in which both features pass, of ${selected.length}: each first attempt alone`,
      passing(alone),
    ),
    count('Both pass: one agent that does both', passing(single)),
  ];
  if (collectsOnly === '1') return firstAttempts;

  const results = await forEachPair((list) =>
    integrate({
      program,
      list,
      hasModel: true,
      firstAttempt: (feature) => firstAttempt(list, feature),
    }),
  );
  return [...firstAttempts, ...measureMerges(results, alone, passing(single))];
}

/** `alone` has the features of each pair whose first attempt fails. */
function measureMerges(
  results: readonly Integration[],
  alone: readonly string[][],
  singlePasses: number,
): Measurement[] {
  type Arm = 'git' | 'unattended' | 'approved';
  const finished = (arm: Arm): number => results.filter((result) => isFinished(result[arm])).length;
  const isWrong = ({ ready, failing }: Branch, index: number): boolean =>
    ready.length === 2 && failing.some((feature) => !alone[index]?.includes(feature));
  const wrong = (arm: Arm): number => results.map((result) => result[arm]).filter(isWrong).length;
  const attempts = (arm: Exclude<Arm, 'git'>): number =>
    2 * results.length + results.flatMap((result) => result[arm].furtherCalls).length;

  const oneAgent = (value: number): Pick<Measurement, 'baseline'> => ({
    baseline: { name: 'one agent', samples: [value] },
  });
  const gitMerge = { baseline: { name: 'git merge', samples: [wrong('git')] } };
  return [
    count('Both pass: two agents and git merge', finished('git'), oneAgent(singlePasses)),
    count('Both pass: Skein with no person', finished('unattended'), {
      ...oneAgent(singlePasses),
      better: 'higher',
      target: { ratio: 1 },
    }),
    count('Both pass: Skein after approvals', finished('approved'), oneAgent(singlePasses)),
    count('Wrong merges with no person', wrong('unattended'), gitMerge),
    count('Wrong merges after approvals', wrong('approved'), gitMerge),
    count('Approvals', results.flatMap(({ approvals }) => approvals).length),
    count('Attempts with no person', attempts('unattended'), oneAgent(results.length)),
    count('Attempts after approvals', attempts('approved'), oneAgent(results.length)),
  ];
}

function count(name: string, value: number, rest: Partial<Measurement> = {}): Measurement {
  return { name, unit: '', samples: [value], ...rest };
}
