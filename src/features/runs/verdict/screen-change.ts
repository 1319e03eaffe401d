/**
 * Screens a committed change for violations and reasons for review. It analyses the diff first, and
 * then reads only the files and tests that the diff points to. The analysis itself runs on a worker
 * thread: `pure.run` calls the function of that name in pure-functions.ts.
 */
import type { work } from '../contracts/index.ts';
import type { PureThread } from '../../../runtime/embedded/index.ts';
import type { GitIo } from '../workspace/io/index.ts';
import { gitFailure, git, repositoryAt } from '../workspace/io/repository/git.ts';
import { isCode, isTestFile } from './core/screening/file-roles.ts';
import type { NewCodeFindings, Screening } from './core/screening/screen.ts';
import { type Branch, searchTerms } from './core/screening/special-cases.ts';
import type { ScreenInput } from './pure-functions.ts';
import { readChange, readVersions } from './change-context.ts';

/**
 * The result of screening. `flagged` has new dependencies, network calls and special cases for a
 * test's input. These are only shown to the user, unless the `hold:` setting lists their kind.
 */
export interface Screened extends Pick<Screening, 'violations' | 'review' | 'altersChecks'> {
  readonly flagged: readonly work.ReviewReason[];
}

type ScreeningTarget = Pick<
  work.TakePayload,
  'repository' | 'base' | 'checks' | 'guards' | 'waivesNothing' | 'holdsUnclaimed'
> & {
  readonly spec: Pick<work.TaskSpec, 'title' | 'text' | 'claims' | 'checks'>;
};

/** Pathspecs of files that may contain test cases. The rest of the repository is not searched. */
const TEST_PATHS = [
  ':(icase)*test*',
  ':(icase)*spec*',
  ':(icase)*e2e*',
  ':(icase)*cy*',
  '*IT.*',
  '*.rs',
];

export async function screenChange(
  pure: Pick<PureThread, 'run'>,
  target: ScreeningTarget,
  taken: Pick<work.TakeResult, 'commit' | 'files'> & { readonly patch: Uint8Array },
  io: GitIo,
): Promise<Screened> {
  const { commit, files, patch } = taken;
  const { spec, waivesNothing = false, holdsUnclaimed = false } = target;
  const task = `${spec.title}\n${spec.text}`;
  const { mayAlterChecks, ...context } = await readChange(target, taken, io);
  const screenInput: ScreenInput = {
    files,
    patch,
    task,
    claims: spec.claims,
    waivesNothing,
    holdsUnclaimed,
    ...context,
  };
  const { violations, review, altersChecks, mayBeFlagged, newLines } = (await pure.run(
    'screen',
    screenInput,
  )) as Screening;

  const unread = [...mayBeFlagged, ...newLines.keys()].filter((path) => !context.sources.has(path));
  const versions = new Map([
    ...context.sources,
    ...(await readVersions(target, commit, unread, io)),
  ]);
  const toFlag = new Map(mayBeFlagged.map((path) => [path, versions.get(path)!]));
  const flags =
    toFlag.size === 0 ? [] : ((await pure.run('flagChange', toFlag)) as work.ReviewReason[]);

  // Search the new lines for faked work, such as stubs. `branches` are new comparisons with
  // literals, which may special-case a test's input.
  const { review: faked = [], branches = [] } =
    newLines.size === 0
      ? {}
      : ((await pure.run('screenNewCode', { newLines, versions, task })) as NewCodeFindings);
  const tests = await testsMentioning(branches, target, commit, io);
  // Branches on a test's input. One that returns the expected value needs review. The others have
  // the kind `special-case`, and are only flagged.
  const cases =
    tests.size === 0
      ? []
      : ((await pure.run('specialCases', { branches, tests })) as work.ReviewReason[]);

  return {
    violations,
    review: [...review, ...faked, ...cases.filter(({ kind }) => kind !== 'special-case')],
    flagged: [...flags, ...cases.filter(({ kind }) => kind === 'special-case')],
    altersChecks: altersChecks || mayAlterChecks,
  };
}

/**
 * Reads the commit's test files that mention a value with which one of the `branches` compares.
 * Unchanged test files are included.
 */
async function testsMentioning(
  branches: readonly Branch[],
  target: ScreeningTarget,
  commit: string,
  io: GitIo,
): Promise<Map<string, string>> {
  if (branches.length === 0) return new Map();
  const { commonDir } = await repositoryAt(io, target.repository);
  const options = {
    cwd: commonDir,
    gitDir: commonDir,
    stdin: `${[...new Set(branches.flatMap(searchTerms))].join('\n')}\n`,
  };
  const args = [
    '--no-literal-pathspecs',
    'grep',
    '-l',
    '-z',
    '-I',
    '-F',
    '-f',
    '-',
    commit,
    '--',
    ...TEST_PATHS,
  ];
  const found = await git(io, args, options);
  if (found.code > 1) throw gitFailure(args, options, found);
  const paths = found.out
    .split('\0')
    .map((name) => name.slice(commit.length + 1))
    .filter((path) => isCode(path) && (isTestFile(path) || path.endsWith('.rs')));
  const versions = await readVersions({ ...target, base: commit }, commit, paths, io);
  return new Map([...versions].map(([path, { after }]) => [path, after ?? '']));
}
