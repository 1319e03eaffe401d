/**
 * Reads the diffs of commits for display, from git's objects only. Commits that no longer exist are
 * omitted from the result.
 */
import { git, type GitIo, repositoryAt } from './git.ts';

// Far more than a page shows; diffs beyond it are omitted.
const OUTPUT_BYTES_MAX = 16 * 1024 * 1024;
const COMMIT = /^([0-9a-f]{40}|[0-9a-f]{64})\n/gm;

/** Returns each commit's unified diff against its first parent, using a single git process. */
export async function readDiffs(
  io: GitIo,
  top: string,
  commits: readonly string[],
): Promise<ReadonlyMap<string, string>> {
  const diffs = new Map<string, string>();
  if (commits.length === 0) return diffs;
  const repository = await repositoryAt(io, top);
  const flags = [
    '--stdin',
    '-p',
    '-r',
    '-M',
    '--root',
    '--no-ext-diff',
    '--no-textconv',
    '--no-color',
  ];
  const done = await git(io, ['diff-tree', ...flags], {
    cwd: repository.commonDir,
    gitDir: repository.commonDir,
    stdin: `${commits.join('\n')}\n`,
    outputBytesMax: OUTPUT_BYTES_MAX,
  });
  // Every diff line starts with a marker, so a line with only a commit id is a header.
  const heads = [...done.out.matchAll(COMMIT)];
  for (const [i, head] of heads.entries()) {
    const last = i === heads.length - 1;
    if (last && done.outputLimit) break; // the last diff is truncated
    diffs.set(head[1]!, done.out.slice(head.index + head[0].length, heads[i + 1]?.index));
  }
  return diffs;
}
