/** Reads the files of a commit from git's objects, independently of the working tree. */
import type { decodeText } from '../../../../../core/kernel/decode-text.ts';
import { cachedCommit, readCommit } from './commits.ts';
import { git, type GitIo, type GitOptions, repositoryAt } from './git.ts';
import { FULL_ID } from './objects.ts';
import { listTreeEntries, listTreeFiles } from './trees.ts';

const TEXT_BYTES_MAX = 4 * 1024 * 1024; // ample for the manifests and scripts that callers parse

export interface ReadTree {
  /** Paths relative to the repository root, separated by `/`. */
  readonly treeFiles: readonly string[];
  /**
   * Returns a file's text, or null if it does not exist or is larger than 4 MiB. Pass `decodeText`
   * for a configuration file. Without `decode`, invalid bytes become U+FFFD.
   */
  readFile(path: string, decode?: typeof decodeText): Promise<string | null>;
}

/**
 * Maps each path in the commit to its object id. For a run's commits, caching usually avoids
 * starting git.
 */
export async function listBlobIds(
  io: GitIo,
  options: GitOptions,
  commit: string,
): Promise<Map<string, string>> {
  return listTreeFiles(io, options, (await readCommit(io, commit, options)).tree);
}

/** `commit` may also be the id of a tree. Throws `ActivityError` if git cannot list it. */
export async function readTree(io: GitIo, top: string, commit: string): Promise<ReadTree> {
  const repository = await repositoryAt(io, top);
  const inside = { cwd: repository.commonDir, gitDir: repository.commonDir };
  const known = FULL_ID.test(commit) ? cachedCommit(commit) : await readCommit(io, commit, inside);
  const paths = await listTreeEntries(io, inside, known?.tree ?? commit);
  return {
    treeFiles: [...paths.keys()],
    async readFile(path, decode) {
      if (!paths.has(path)) return null;
      const shown = await git(io, ['cat-file', 'blob', `${commit}:${path}`], {
        ...inside,
        outputBytesMax: TEXT_BYTES_MAX,
      });
      if (shown.code !== 0 || shown.outputLimit) return null;
      return decode === undefined ? shown.out : decode(shown.bytes, path);
    },
  };
}
