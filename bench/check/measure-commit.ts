/** Checks one commit as its author would have: as uncommitted work on its parent. */
import { execFileSync } from 'node:child_process';
import { existsSync, rmSync, writeFileSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { detectChecks } from '../../src/features/run/checks/io/index.ts';
import { readTree } from '../../src/features/run/workspace/io/index.ts';
import { direct } from '../../src/runtime/embedded/index.ts';
import type { CheckDocument } from '../../src/surfaces/shared/schema.ts';
import { type Ran, run } from '../../tools/bench/command.ts';
import { type Comparison, compareWithDiffCover } from './diff-cover.ts';
import type { Repository } from './repository-set.ts';

/** Changes the tree but no result, so that only the base is cached. */
const EXTRA_DOCUMENT = 'BENCHMARK-NOTE.md';

export interface CommitResult {
  /** The JSON of `skein check`, which is a problem if it could not check the commit. */
  readonly document: Partial<CheckDocument>;
  /** CPU seconds. Absent if the commit could not be checked. */
  readonly cpu?: { readonly plain: number; readonly uncached: number; readonly baseCached: number };
  readonly unchanged?: { readonly wallMs: number; readonly ranChecks: boolean };
  readonly comparison?: Comparison;
}

export async function measureCommit(
  repository: Repository,
  commit: string,
  scratch: string,
  env: NodeJS.ProcessEnv,
): Promise<CommitResult> {
  const { directory, flags = [], coverage } = repository;
  const git = (...args: string[]): void => void execFileSync('git', args, { cwd: directory, stdio: 'ignore' });
  const check = async (...more: string[]): Promise<Ran & { document: Partial<CheckDocument> }> => {
    const ran = await run(['skein', 'check', '--json', ...flags, ...more], directory, env);
    return { ...ran, document: JSON.parse(ran.stdout) as Partial<CheckDocument> };
  };
  git('checkout', '--quiet', '--force', '--detach', commit);
  git('reset', '--soft', 'HEAD^');
  try {
    const uncached = await check('--rerun');
    const { document } = uncached;
    if (document.verdict === undefined) return { document };
    const again = await check();
    const unchanged = { wallMs: again.wallMs, ranChecks: again.document.verdicts?.some(({ cached }) => !cached) ?? true };
    writeFileSync(join(directory, EXTRA_DOCUMENT), `${commit} ${Date.now()}\n`);
    const baseCached = document.ranBase === true ? await check() : uncached;
    rmSync(join(directory, EXTRA_DOCUMENT));
    const cpu = {
      plain: await runPlainly(repository, commit, env),
      uncached: uncached.cpuSeconds,
      baseCached: baseCached.cpuSeconds,
    };
    const lines = document.evidence?.lines;
    if (coverage === undefined || lines === undefined || lines.total === 0) return { document, cpu, unchanged };
    rmSync(join(directory, coverage.report), { force: true });
    await run(['sh', '-c', coverage.command], directory, projectEnv(directory, '', env));
    if (!existsSync(join(directory, coverage.report))) throw new Error(`${repository.name}: ${coverage.command} wrote no report`);
    return { document, cpu, unchanged, comparison: compareWithDiffCover(directory, coverage.report, lines.notRun, scratch, env) };
  } finally {
    rmSync(join(directory, EXTRA_DOCUMENT), { force: true });
    git('reset', '--quiet', '--hard', commit);
  }
}

/** Runs the same checks in the working tree, with the caches that the previous commit left, and returns their CPU seconds. */
async function runPlainly({ directory, flags = [] }: Repository, commit: string, env: NodeJS.ProcessEnv): Promise<number> {
  const named = flags.flatMap((flag) => (flag.startsWith('--check=') ? flag.slice('--check='.length) : []));
  const tree = await readTree({ exec: direct }, directory, commit);
  const { checks } = await detectChecks(directory, tree, named.length === 0 ? {} : { checks: named }, env.PATH, env);
  let seconds = 0;
  for (const check of checks)
    seconds += (
      await run(['sh', '-c', check.command], join(directory, check.directory), projectEnv(directory, check.directory, env))
    ).cpuSeconds;
  return seconds;
}

/** `-count=1` keeps Go from reporting cached results instead of running the tests. */
function projectEnv(top: string, directory: string, env: NodeJS.ProcessEnv): NodeJS.ProcessEnv {
  const bins = ['node_modules/.bin', '.venv/bin'].flatMap((bin) => [join(top, directory, bin), join(top, bin)]);
  return { ...env, CI: '1', GOFLAGS: '-count=1', PATH: [...bins, env.PATH].join(delimiter) };
}
