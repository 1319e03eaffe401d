/** Lists the files of a repository that a person could choose as a task file. */
import { dirname, join } from 'node:path';
import { direct } from '../../../runtime/embedded/exec.ts';
import { repositoryPlaces } from '../../../runtime/embedded/places.ts';
import { splitNul } from '../workspace/io/repository/base.ts';
import { gitOk } from '../workspace/io/repository/git.ts';

const FORMAT = /\.(?:md|markdown|txt|ya?ml|json|jsonl|ndjson|csv|tsv)$/i;
const LIKELY_NAME = /task|todo|plan|backlog|prd|issue|stor(?:y|ies)/i;

/**
 * Returns the tracked and untracked files in a readable format, those with a likely name first.
 * Ignored files, Skein's state and the clones of agents are left out, because others than the user
 * write them.
 */
export async function listTaskFiles(repository: string): Promise<string[]> {
  const args = ['ls-files', '-z', '--cached', '--others', '--exclude-standard', '--deduplicate'];
  const listed = splitNul(await gitOk({ exec: direct }, args, { cwd: repository, asUser: true }));
  // `SKEIN_CACHE` may be inside the repository.
  const clones = `${dirname(repositoryPlaces(repository).trash)}/`;
  const isOwn = (path: string): boolean =>
    /(?:^|\/)\.skein\//.test(path) || join(repository, path).startsWith(clones);
  const files = listed.filter((path) => FORMAT.test(path) && path !== 'skein.yaml' && !isOwn(path));
  const rank = (path: string): number =>
    (LIKELY_NAME.test(path) ? 0 : 1000) + path.split('/').length;
  return files.toSorted((a, b) => rank(a) - rank(b) || (a < b ? -1 : 1));
}
