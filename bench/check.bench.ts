/**
 * What `skein check` costs on real commits, beside one plain run of the same checks. It uses the `skein` on PATH and the
 * repositories that the file in SKEIN_CHECK_SET describes (see check/repository-set.ts). If SKEIN_CHECK_RESULTS names a folder,
 * each commit's result is kept there and not measured again.
 */
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { availableParallelism, tmpdir } from 'node:os';
import { delimiter, join, resolve } from 'node:path';
import type { Measurement } from '../tools/bench/measurement.ts';
import { type CommitResult, measureCommit, type Repeat, repeatCheck } from './check/measure-commit.ts';
import { readRepositorySet, type Repository } from './check/repository-set.ts';

type Row = CommitResult & { readonly repository: Repository; readonly commit: string };

export default async function checkBench(): Promise<readonly Measurement[]> {
  const { SKEIN_CHECK_SET: file, SKEIN_CHECK_RESULTS: kept } = process.env;
  if (file === undefined) throw new Error('set SKEIN_CHECK_SET to a list of repositories: see bench/check/repository-set.ts');
  const { path, repositories } = readRepositorySet(resolve(file));
  const env = { ...process.env, PATH: [...path, process.env.PATH].join(delimiter) };
  const scratch = mkdtempSync(join(tmpdir(), 'skein-bench-'));
  const results = resolve(kept ?? scratch);
  mkdirSync(results, { recursive: true });
  const rows: Row[] = [];
  const waiting = repositories.values();
  // CPU time does not count waiting, so each core takes a repository. Elapsed times are taken afterwards, one at a time.
  const worker = async (): Promise<void> => {
    for (const repository of waiting)
      for (const commit of repository.commits) {
        const saved = join(results, `${commit}.json`);
        if (!existsSync(saved)) writeFileSync(saved, JSON.stringify(await measureCommit(repository, commit, scratch, env)));
        rows.push({ ...(JSON.parse(readFileSync(saved, 'utf8')) as CommitResult), repository, commit });
        console.error(`${repository.name} ${commit.slice(0, 9)}: ${describe(rows.at(-1)!)}`);
      }
  };
  try {
    await Promise.all(Array.from({ length: availableParallelism() }, worker));
  } finally {
    rmSync(scratch, { recursive: true, force: true });
  }
  const repeats: Repeat[] = [];
  for (const { repository, commit, cpu } of rows) if (cpu !== undefined) repeats.push(await repeatCheck(repository, commit, env));
  return figures(repositories, rows, repeats);
}

function describe({ document, cpu, comparison }: Row): string {
  if (cpu === undefined) return `not checked: ${JSON.stringify(document)}`;
  const seconds = `${cpu.uncached.toFixed(1)} s uncached, ${cpu.baseCached.toFixed(1)} s with the base cached, ${cpu.plain.toFixed(1)} s plain`;
  return [document.verdict, seconds, ...(comparison?.disagreements ?? [])].join('; ');
}

function figures(repositories: readonly Repository[], rows: readonly Row[], repeats: readonly Repeat[]): Measurement[] {
  const isJudged = ({ cpu, document }: Row): boolean => cpu !== undefined && document.unusable === undefined;
  const working = repositories.filter(
    (each) => each.flags === undefined && rows.every((row) => row.repository !== each || isJudged(row)),
  );
  const cost = (name: string, state: 'baseCached' | 'uncached', median: number, worst: number): Measurement[] => {
    const samples = rows.flatMap(({ cpu }) => (cpu === undefined ? [] : cpu[state] / cpu.plain));
    return [
      { name: `CPU time of a check, ${name}`, unit: 'plain runs', samples, target: { value: median } },
      { name: `The worst of those`, unit: 'plain runs', samples: [Math.max(...samples)], target: { value: worst } },
    ];
  };
  const count = (name: string, found: readonly unknown[]): Measurement => ({
    name,
    unit: '',
    samples: [found.length],
    target: { value: 0 },
  });
  const withCoverage = rows.filter(({ repository }) => repository.coverage !== undefined);
  const compared = rows.reduce((sum, { comparison }) => sum + (comparison?.lines ?? 0), 0);
  return [
    {
      name: `Repositories that need no configuration, of ${repositories.length}`,
      unit: '',
      better: 'higher',
      samples: [working.length],
      target: { value: Math.ceil(0.9 * repositories.length) },
    },
    count(
      `Commits that are rejected, of ${rows.length}`,
      rows.filter(({ document }) => document.verdict === 'rejected'),
    ),
    ...cost('with the base cached', 'baseCached', 1.5, 3),
    ...cost('with nothing cached', 'uncached', 2.5, 4),
    {
      name: 'Time for an unchanged tree',
      unit: 'ms',
      samples: repeats.map(({ wallMs }) => wallMs),
      target: { value: 1000 },
    },
    count(
      'Unchanged trees that ran a check',
      repeats.filter(({ ranChecks }) => ranChecks),
    ),
    count(
      `Commits without measured lines, of ${withCoverage.length} whose runner has coverage`,
      withCoverage.filter(({ document }) => document.evidence?.lines === undefined),
    ),
    count(
      `Lines on which diff-cover disagrees, of ${compared}`,
      rows.flatMap(({ comparison }) => comparison?.disagreements ?? []),
    ),
  ];
}
