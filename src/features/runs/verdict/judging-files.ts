/**
 * Finds changed files that are classified as code but may determine a check's verdict, such as
 * expected values that only tests read.
 */
import type { work } from '../contracts/index.ts';
import { git, type GitIo, repositoryAt } from '../workspace/io/repository/git.ts';
import type { CheckUse } from './core/screening/check-scripts.ts';
import { isReadByTests, mayAffectChecks, referencesTo } from './core/screening/ambiguous-files.ts';

/**
 * Limits on the number of search strings and on the size of the matches. If either is exceeded,
 * every edited data file is assumed to contain expected values.
 */
const REFERENCES_MAX = 1_000;
const MATCH_BYTES_MAX = 16 * 1024 * 1024;

/**
 * Returns the paths of those files. `base` is the commit or tree that the change is based on, and
 * `use` describes the scripts and tools of the checks.
 */
export async function judgingFiles(
  io: GitIo,
  { repository, base }: { readonly repository: string; readonly base: string },
  files: readonly Pick<work.FileChange, 'path' | 'status'>[],
  use: CheckUse,
): Promise<string[]> {
  const found = files.flatMap(({ path }) => (mayAffectChecks(path, use) ? [path] : []));
  // Editing expected values can hide a regression only if another file changes too.
  const edited =
    files.length < 2
      ? []
      : files.filter(({ path, status }) => status !== 'added' && !found.includes(path));
  // `referencesTo` returns the strings, such as a file's name, that a test would contain if it read
  // the file. Search the base for them.
  const data = edited.map(({ path }) => path).filter((path) => referencesTo(path).length > 0);
  const references = [...new Set(data.flatMap(referencesTo))];
  if (references.length === 0) return found;
  if (references.length > REFERENCES_MAX) return [...found, ...data];

  const { commonDir } = await repositoryAt(io, repository);
  const search = [
    'grep',
    '-I',
    '-F',
    '-o',
    '-z',
    ...references.flatMap((reference) => ['-e', reference]),
    base,
    '--',
  ];
  const matches = await git(io, search, {
    cwd: commonDir,
    gitDir: commonDir,
    outputBytesMax: MATCH_BYTES_MAX,
  });
  if (matches.outputLimit || matches.code > 1) return [...found, ...data];

  const referrers = new Map<string, Set<string>>();
  for (const line of matches.out.split('\n')) {
    const [file = '', reference = ''] = line.slice(base.length + 1).split('\0');
    referrers.set(reference, (referrers.get(reference) ?? new Set<string>()).add(file));
  }
  return [...found, ...data.filter((path) => isReadByTests(path, referrers, use))];
}
