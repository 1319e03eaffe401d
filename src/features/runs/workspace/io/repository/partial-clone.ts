/**
 * Finds the objects that a partial clone lacks for a checkout. Skein does not fetch them, because
 * it never uses the network unasked, so it gives the user a command that does.
 */
import { readCheckoutSettings } from './filters.ts';
import { git, type GitIo, type Repository } from './git.ts';
import { looseObject } from './loose-object.ts';

/** `settings` are those of `readCheckoutSettings`. */
export function isPartialClone(settings: ReadonlyMap<string, string>): boolean {
  return [...settings.keys()].some((key) => /\.(partialclone|promisor)$/.test(key));
}

/**
 * Returns what to tell the user if this is a partial clone that cannot check out all of `commits`,
 * and otherwise null.
 */
export async function unfetchedFilesProblem(
  io: GitIo,
  repository: Repository,
  commits: readonly string[],
): Promise<{ readonly message: string; readonly todo: string } | null> {
  const incomplete: string[] = [];
  for (const commit of new Set(commits)) {
    const args = ['rev-list', '--objects', '--no-walk', '--quiet', '--missing=print', commit];
    const { code, out } = await git(io, args, { cwd: repository.top, gitDir: repository.gitDir });
    if (code !== 0 || out.startsWith('?')) incomplete.push(commit);
  }
  if (incomplete.length === 0) return null;

  const names = incomplete.map((commit) => commit.slice(0, 9)).join(' and ');
  return {
    message: `this partial clone has not fetched all files of ${names}, and Skein's checkouts hold the full tree`,
    todo: `fetch them, which leaves your working tree as it is: \`${incomplete.map(fetchFilesCommand).join(' && ')}\``,
  };
}

/** Like `unfetchedFilesProblem`, for a caller that has not read the repository's settings. */
export async function checkPartialClone(
  io: GitIo,
  repository: Repository,
  commits: readonly string[],
): ReturnType<typeof unfetchedFilesProblem> {
  return isPartialClone(await readCheckoutSettings(io, repository))
    ? unfetchedFilesProblem(io, repository, commits)
    : null;
}

/**
 * Returns a command that fetches every file of a commit or tree. To count the lines that differ
 * from the empty tree, git requests all missing blobs at once. `git fetch --refetch` would apply
 * the clone's filter again.
 */
export function fetchFilesCommand(id: string): string {
  return `git diff --shortstat --no-relative ${looseObject('tree', Buffer.alloc(0), id).sha} ${id}`;
}
