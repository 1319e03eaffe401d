/** Searches the files of a git tree. */
import { git, type GitIo, repositoryAt } from '../../workspace/io/repository/git.ts';

export type RepositoryTree = Readonly<Record<'repository' | 'tree', string>>;

const OUTPUT_BYTES_MAX = 16 * 1024 * 1024;

/**
 * Runs `git grep` with these options on the text files that match the globs. Returns the matching
 * lines, or with `-l` the paths. Returns null if the search fails or finds too much.
 */
export async function grepTree(
  io: GitIo,
  { repository, tree }: RepositoryTree,
  options: readonly string[],
  globs: readonly string[],
): Promise<string[] | null> {
  const { commonDir } = await repositoryAt(io, repository);
  const listsPaths = options.includes('-l');
  const args = [
    '--no-literal-pathspecs',
    'grep',
    '-I',
    listsPaths ? '-z' : '-h',
    ...options,
    tree,
    '--',
    ...globs,
  ];
  const found = await git(io, args, {
    cwd: commonDir,
    gitDir: commonDir,
    outputBytesMax: OUTPUT_BYTES_MAX,
  });
  if (found.outputLimit || found.code > 1) return null;
  const entries = found.out.split(listsPaths ? '\0' : '\n').filter((entry) => entry !== '');
  return listsPaths ? entries.map((entry) => entry.slice(tree.length + 1)) : entries;
}
