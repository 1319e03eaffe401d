/**
 * What `skein check` costs on real commits, beside one plain run of the same checks. It uses the
 * `skein` on PATH and the repositories that the file in SKEIN_CHECK_SET describes (see
 * check/repository-set.ts). If SKEIN_CHECK_RESULTS names a folder, each commit's result is kept
 * there and not measured again.
 */
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { availableParallelism, tmpdir } from 'node:os';
import { delimiter, join, resolve } from 'node:path';
import type { Measurement } from '../tools/bench/measurement.ts';
import {
  type CommitResult,
  measureCommit,
  measureWithCachedBase,
  type Repeat,
  repeatCheck,
  type WithCachedBase,
} from './check/measure-commit.ts';
import { readRepositorySet, type Repository } from './check/repository-set.ts';

type Row = CommitResult & {
  readonly repository: Repository;
  readonly commit: string;
  readonly baseCached?: WithCachedBase;
};

/** What the targets allow for Skein's own processes. */
const FIXED_SECONDS = 3;

export default async function checkBench(): Promise<readonly Measurement[]> {
  const { SKEIN_CHECK_SET: file, SKEIN_CHECK_RESULTS: kept } = process.env;
  if (file === undefined) {
    throw new Error(
      'set SKEIN_CHECK_SET to a list of repositories: see bench/check/repository-set.ts',
    );
  }
  const { path, repositories } = readRepositorySet(resolve(file));
  const env = { ...process.env, PATH: [...path, process.env.PATH].join(delimiter) };
  const scratch = mkdtempSync(join(tmpdir(), 'skein-bench-'));
  const results = resolve(kept ?? scratch);
  mkdirSync(results, { recursive: true });
  const saved = async <T>(name: string, measure: () => Promise<T>): Promise<T> => {
    const place = join(results, name);
    if (!existsSync(place)) writeFileSync(place, JSON.stringify(await measure()));
    return JSON.parse(readFileSync(place, 'utf8')) as T;
  };
  const commits = repositories.flatMap((repository) =>
    repository.commits.map((commit, index) => ({ repository, commit, index })),
  );
  try {
    const measured = await onEachCore(
      commits.toSorted((a, b) => a.index - b.index),
      async ({ repository, commit }) => {
        const result = await saved(`${commit}.json`, () =>
          measureCommit(repository, commit, scratch, env),
        );
        console.error(`${repository.name} ${commit.slice(0, 9)}: ${describe(result)}`);
        return { ...result, repository, commit };
      },
    );
    // Elapsed time needs an idle machine.
    const repeats: Repeat[] = [];
    for (const { repository, commit, cpu } of measured) {
      if (cpu !== undefined) {
        repeats.push(await saved(`${commit}.repeat`, () => repeatCheck(repository, commit, env)));
      }
    }
    const rows = await onEachCore(measured, async (row): Promise<Row> => {
      const { repository, commit, cpu } = row;
      if (cpu === undefined) return row;
      const baseCached = await saved(`${commit}.warm`, () =>
        measureWithCachedBase(repository, commit, scratch, env),
      );
      console.error(
        `${repository.name} ${commit.slice(0, 9)} with the base cached: ${JSON.stringify(baseCached)}`,
      );
      return { ...row, baseCached };
    });
    return figures(repositories, rows, repeats);
  } finally {
    rmSync(scratch, { recursive: true, force: true });
  }
}

/**
 * CPU time does not count waiting, so each core takes a commit, but never two of one repository.
 */
async function onEachCore<Item extends { readonly repository: Repository }, Result>(
  items: readonly Item[],
  job: (item: Item) => Promise<Result>,
): Promise<Result[]> {
  const waiting = new Set(items);
  const busy = new Set<Repository>();
  const results: Result[] = [];
  const worker = async (): Promise<void> => {
    for (;;) {
      const item = [...waiting].find(({ repository }) => !busy.has(repository));
      if (item === undefined) return;
      waiting.delete(item);
      busy.add(item.repository);
      results.push(await job(item));
      busy.delete(item.repository);
    }
  };
  await Promise.all(Array.from({ length: availableParallelism() }, worker));
  return results;
}

function describe({ document, cpu, comparison }: CommitResult): string {
  if (cpu === undefined) return `not checked: ${JSON.stringify(document)}`;
  const seconds = `${cpu.uncached.toFixed(1)} s of CPU time, and ${cpu.plain.toFixed(1)} s for a plain run`;
  return [document.verdict, seconds, ...(comparison?.disagreements ?? [])].join('; ');
}

function costWithCachedBase(rows: readonly Row[], changesTests: boolean): Measurement[] {
  const found = rows.flatMap(({ cpu, baseCached }) =>
    baseCached?.changesTests === changesTests ? { ...baseCached, ...cpu! } : [],
  );
  if (found.length === 0) return [];
  const kind = changesTests ? 'that change tests' : 'of source only';
  return [
    {
      name: `CPU time beyond ${FIXED_SECONDS} s with the base cached, for ${found.length} commits ${kind}`,
      unit: 'plain runs',
      samples: found.map(
        ({ cpuSeconds, plain }) => Math.max(0, cpuSeconds - FIXED_SECONDS) / plain,
      ),
      target: { value: changesTests ? 2.3 : 1.3 },
    },
    { name: 'Their whole CPU time', unit: 's', samples: found.map(({ cpuSeconds }) => cpuSeconds) },
    { name: 'Their program starts', unit: '', samples: found.map(({ starts }) => starts) },
    { name: 'Of those, starts of git', unit: '', samples: found.map(({ gitStarts }) => gitStarts) },
  ];
}

function figures(
  repositories: readonly Repository[],
  rows: readonly Row[],
  repeats: readonly Repeat[],
): Measurement[] {
  const isJudged = ({ cpu, document }: Row): boolean =>
    cpu !== undefined && document.unusable === undefined;
  const working = repositories.filter(
    (each) =>
      each.flags === undefined && rows.every((row) => row.repository !== each || isJudged(row)),
  );
  const uncached = rows.flatMap(({ cpu }) => (cpu === undefined ? [] : cpu.uncached / cpu.plain));
  const cached = rows.flatMap(({ cpu, baseCached }) =>
    cpu && baseCached ? baseCached.cpuSeconds / cpu.plain : [],
  );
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
    ...costWithCachedBase(rows, false),
    ...costWithCachedBase(rows, true),
    {
      name: 'The worst CPU time with the base cached',
      unit: 'plain runs',
      samples: [Math.max(...cached)],
      target: { value: 3 },
    },
    {
      name: 'CPU time of a check, with nothing cached',
      unit: 'plain runs',
      samples: uncached,
      target: { value: 2.5 },
    },
    {
      name: 'The worst of those',
      unit: 'plain runs',
      samples: [Math.max(...uncached)],
      target: { value: 4 },
    },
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
