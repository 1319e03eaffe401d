/** Checks one commit as its author would have: as uncommitted work on its parent. */
import { execFileSync, spawn } from 'node:child_process';
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import type { Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { detectChecks } from '../../src/features/runs/checks/io/index.ts';
import { isCode, isTestFile } from '../../src/features/runs/verdict/core/screening/file-roles.ts';
import { withRustTests } from '../../src/features/runs/verdict/core/screening/rust-tests.ts';
import { readTree } from '../../src/features/runs/workspace/io/index.ts';
import { direct } from '../../src/runtime/embedded/index.ts';
import type { CheckDocument } from '../../src/surfaces/shared/schema.ts';
import { cpuSecondsIn } from '../../tools/bench/command.ts';
import { type Comparison, compareWithDiffCover } from './diff-cover.ts';
import type { Repository } from './repository-set.ts';

/** Changes the tree but no result, so that only the base is cached. */
const EXTRA_DOCUMENT = 'BENCHMARK-NOTE.md';

interface CommandResult {
  readonly stdout: string;
  readonly cpuSeconds: number;
  readonly wallMs: number;
}

export interface CommitResult {
  /** The JSON of `skein check`, which is a problem if it could not check the commit. */
  readonly document: Partial<CheckDocument>;
  /** CPU seconds. Absent if the commit could not be checked. */
  readonly cpu?: { readonly plain: number; readonly uncached: number };
  readonly comparison?: Comparison;
}

export interface Repeat {
  readonly wallMs: number;
  readonly ranChecks: boolean;
}

export function measureCommit(
  repository: Repository,
  commit: string,
  scratch: string,
  env: NodeJS.ProcessEnv,
): Promise<CommitResult> {
  const { directory, coverage } = repository;
  return asUncommitted(directory, commit, async () => {
    const uncached = await runSkein(repository, env, '--rerun');
    const { document } = uncached;
    if (document.verdict === undefined) return { document };
    const cpu = {
      plain: await runPlainly(repository, commit, document, env),
      uncached: uncached.cpuSeconds,
    };
    const lines = document.evidence?.lines;
    if (coverage === undefined || lines === undefined || lines.total === 0) {
      return { document, cpu };
    }
    const report = join(directory, coverage.report);
    rmSync(report, { force: true });
    await run(['sh', '-c', coverage.command], directory, projectEnv(directory, '', env));
    if (!existsSync(report)) {
      throw new Error(`${repository.name}: ${coverage.command} wrote no report`);
    }
    const comparison = compareWithDiffCover(
      directory,
      report,
      lines,
      join(scratch, `${commit}.diff-cover`),
      env,
    );
    rmSync(report);
    return { document, cpu, comparison };
  });
}

export interface WithCachedBase {
  readonly changesTests: boolean;
  readonly cpuSeconds: number;
  /** The programs that Skein and the checks executed. */
  readonly starts: number;
  readonly gitStarts: number;
}

/**
 * Checks a commit whose base `measureCommit` has cached. `strace` stops only at `execve`, and its
 * own CPU time is included.
 */
export function measureWithCachedBase(
  { directory, flags = [] }: Repository,
  commit: string,
  scratch: string,
  env: NodeJS.ProcessEnv,
): Promise<WithCachedBase> {
  return asUncommitted(directory, commit, async () => {
    const mark = String(Date.now());
    const changesTests = markChangedTests(directory, mark);
    const extra = join(directory, EXTRA_DOCUMENT);
    writeFileSync(extra, `${mark}\n`);

    const log = join(scratch, `${commit}.strace`);
    const trace = [
      'strace',
      '-f',
      '-qq',
      '-z',
      '--seccomp-bpf',
      '-e',
      'trace=execve',
      '-e',
      'signal=none',
      '-o',
      log,
    ];
    const ran = await run([...trace, 'skein', 'check', '--json', ...flags], directory, env).finally(
      () => rmSync(extra),
    );
    if (!ran.stdout.includes('"verdict"')) {
      throw new Error(`${commit} got no verdict; is strace installed? ${ran.stdout}`);
    }
    const programs = readFileSync(log, 'utf8').match(/(?<=execve\(")[^"]+/g) ?? [];
    const gitStarts = programs.filter((path) => path.endsWith('/git')).length;
    return { changesTests, cpuSeconds: ran.cpuSeconds, starts: programs.length, gitStarts };
  });
}

/**
 * Adds a comment to the changed tests, whose result on the old code would otherwise be cached too.
 * Returns whether there are any.
 */
function markChangedTests(directory: string, mark: string): boolean {
  const git = (...args: string[]): string =>
    execFileSync('git', args, { cwd: directory, encoding: 'utf8' });
  const changed = (filter: string): string[] =>
    git('diff', '--name-only', '-z', `--diff-filter=${filter}`, 'HEAD').split('\0');
  const read = (path: string): string => readFileSync(join(directory, path), 'utf8');
  const inline = changed('M').filter(
    (path) =>
      path.endsWith('.rs') && withRustTests(read(path), git('show', `HEAD:${path}`)) !== read(path),
  );
  for (const path of inline) {
    writeFileSync(join(directory, path), read(path).replace('#[test]', `#[test] // ${mark}`));
  }
  for (const path of changed('d').filter((each) => isTestFile(each) && isCode(each))) {
    writeFileSync(
      join(directory, path),
      `${read(path)}\n${/\.(?:py|rb|sh)$/.test(path) ? '\n#' : '//'} ${mark}\n`,
    );
  }
  return inline.length > 0 || changed('ADMR').some(isTestFile);
}

/** Checks a commit that has been checked before. */
export function repeatCheck(
  repository: Repository,
  commit: string,
  env: NodeJS.ProcessEnv,
): Promise<Repeat> {
  return asUncommitted(repository.directory, commit, async () => {
    const { wallMs, document } = await runSkein(repository, env);
    return { wallMs, ranChecks: document.verdicts?.some(({ cached }) => !cached) ?? true };
  });
}

async function asUncommitted<T>(
  directory: string,
  commit: string,
  job: () => Promise<T>,
): Promise<T> {
  const git = (...args: string[]): void =>
    void execFileSync('git', args, { cwd: directory, stdio: 'ignore' });
  rmSync(join(directory, EXTRA_DOCUMENT), { force: true });
  git('checkout', '--quiet', '--force', '--detach', commit);
  git('reset', '--soft', 'HEAD^');
  try {
    return await job();
  } finally {
    git('reset', '--quiet', '--hard', commit);
  }
}

async function runSkein(
  { directory, flags = [] }: Repository,
  env: NodeJS.ProcessEnv,
  ...more: string[]
): Promise<CommandResult & Pick<CommitResult, 'document'>> {
  const ran = await run(['skein', 'check', '--json', ...flags, ...more], directory, env);
  return { ...ran, document: JSON.parse(ran.stdout) as CommitResult['document'] };
}

/**
 * Runs the same checks in the working tree, with the caches that the previous commit left, and
 * returns their CPU seconds.
 */
async function runPlainly(
  { directory, flags = [] }: Repository,
  commit: string,
  { verdicts = [] }: CommitResult['document'],
  env: NodeJS.ProcessEnv,
): Promise<number> {
  const named = flags.flatMap((flag) =>
    flag.startsWith('--check=') ? flag.slice('--check='.length) : [],
  );
  const tree = await readTree({ exec: direct }, directory, commit);
  const { checks } = await detectChecks(
    directory,
    tree,
    named.length === 0 ? {} : { checks: named },
    env.PATH,
    env,
  );
  let seconds = 0;
  // A check that cannot run in the sandbox is left out. It may be one that installs packages.
  for (const check of checks.filter(
    ({ name }) => !verdicts.some((each) => each.check === name && each.status === 'unavailable'),
  )) {
    seconds += (
      await run(
        ['sh', '-c', check.command],
        join(directory, check.directory),
        projectEnv(directory, check.directory, env),
      )
    ).cpuSeconds;
  }
  return seconds;
}

/** The shell's `times` reports the CPU time of everything that ran below it. */
function run(argv: readonly string[], cwd: string, env: NodeJS.ProcessEnv): Promise<CommandResult> {
  const startedAt = performance.now();
  const child = spawn('/bin/sh', ['-c', '"$@" 3>&-; times >&3', 'sh', ...argv], {
    cwd,
    env,
    stdio: ['ignore', 'pipe', 'ignore', 'pipe'],
  });
  const texts = [text(child.stdout!), text(child.stdio[3] as Readable)] as const;
  return Promise.all(texts).then(([stdout, times]) => ({
    stdout,
    cpuSeconds: cpuSecondsIn(times),
    wallMs: performance.now() - startedAt,
  }));
}

/** `-count=1` keeps Go from reporting cached results instead of running the tests. */
function projectEnv(top: string, directory: string, env: NodeJS.ProcessEnv): NodeJS.ProcessEnv {
  const bins = ['node_modules/.bin', '.venv/bin'].flatMap((bin) => [
    join(top, directory, bin),
    join(top, bin),
  ]);
  return { ...env, CI: '1', GOFLAGS: '-count=1', PATH: [...bins, env.PATH].join(delimiter) };
}
