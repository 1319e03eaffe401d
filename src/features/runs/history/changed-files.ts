/**
 * Reads the files that a commit changed and the patch of each, so that a change of any size can be
 * shown in parts.
 */
import { refuse } from '../../../platform/problem.ts';
import type { Outcome } from '../../../platform/types.ts';
import { direct } from '../../../runtime/embedded/exec.ts';
import { git, type GitResult, repositoryAt } from '../workspace/io/repository/git.ts';

const OUTPUT_BYTES_MAX = 8 * 1024 * 1024;
const STATUSES = { A: 'added', M: 'modified', D: 'deleted', R: 'renamed', T: 'retyped' } as const;

/** The path of a repository, or that path with a directory of further objects. */
type ObjectSource = string | { readonly repository: string; readonly objects: string };

export interface ChangedFile {
  readonly path: string;
  /** Its path before a rename. */
  readonly from: string | null;
  readonly status: (typeof STATUSES)[keyof typeof STATUSES];
  /** Git's modes before and after; `000000` where there is no file. */
  readonly modes: readonly string[];
  readonly binary: boolean;
  readonly added: number;
  readonly removed: number;
}

export async function changedFiles(
  repository: ObjectSource,
  commit: string,
): Promise<Outcome<ChangedFile[]>> {
  const { code, out, outputLimit } = await diffTree(repository, [
    '-z',
    '--raw',
    '--numstat',
    commit,
  ]);
  if (outputLimit || code !== 0) {
    const why = outputLimit ? 'has too many files to list' : 'is no longer in the repository';
    return refuse({
      kind: 'missing',
      what: `the change ${commit.slice(0, 12)} ${why}`,
      next: `git show --stat ${commit}`,
    });
  }
  // The output has two parts, with NUL between fields. The first has `:modes ids status` and one or
  // two paths for each file. The second has `added removed path` for each file, with two more
  // fields for a rename.
  const fields = out.split('\0');
  const heads: Pick<ChangedFile, 'path' | 'from' | 'status' | 'modes'>[] = [];
  let at = 0;
  while (fields[at]?.startsWith(':') === true) {
    const words = fields[at++]!.slice(1).split(' ');
    const status = STATUSES[words[4]![0] as keyof typeof STATUSES];
    const from = status === 'renamed' ? fields[at++]! : null;
    heads.push({ path: fields[at++]!, from, status, modes: words.slice(0, 2) });
  }
  const value = heads.map((head) => {
    const [added, removed] = fields[at]!.split('\t', 2);
    at += head.from === null ? 1 : 3;
    return {
      ...head,
      binary: added === '-',
      added: Number(added) || 0,
      removed: Number(removed) || 0,
    };
  });
  return { ok: true, value };
}

/** A unified diff, or the reason why it is omitted. */
export type FilePatch = { readonly patch: string } | { readonly omitted: string };

/** Returns the patch of one file. With `isWhole`, it includes every unchanged line as context. */
export async function filePatch(
  repository: ObjectSource,
  commit: string,
  { path, from, status }: ChangedFile,
  isWhole = false,
): Promise<FilePatch> {
  // If a directory replaced the file, its path matches the files in that directory too. Filtering
  // by status excludes them.
  const [letter] = Object.entries(STATUSES).find(([, name]) => name === status)!;
  const paths = from === null ? [path] : [from, path];
  const { code, out, outputLimit } = await diffTree(repository, [
    isWhole ? `-U${OUTPUT_BYTES_MAX}` : '-p',
    `--diff-filter=${letter}`,
    commit,
    '--',
    ...paths,
  ]);
  if (outputLimit) {
    return { omitted: `the diff of this file is larger than ${OUTPUT_BYTES_MAX / 2 ** 20} MiB` };
  }
  return code === 0 && out !== '' ? { patch: out } : { omitted: 'git gave no diff for this path' };
}

/**
 * Returns the patches of all `changedFiles` in order, from a single git call. Returns null if they
 * are too large together or cannot be read.
 */
export async function allPatches(
  repository: ObjectSource,
  commit: string,
  files: readonly ChangedFile[],
): Promise<string[] | null> {
  const { code, out, outputLimit } = await diffTree(repository, ['-p', commit]);
  if (outputLimit || code !== 0) return null;
  const sections = out.split(/(?<=\n)(?=diff --git )/);
  let at = 0;
  // Git prints a change of type, such as from file to link, as a deletion and an addition.
  const patches = files.map(({ status }) =>
    sections.slice(at, (at += status === 'retyped' ? 2 : 1)).join(''),
  );
  return at === sections.length ? patches : null;
}

async function diffTree(source: ObjectSource, args: readonly string[]): Promise<GitResult> {
  const io = { exec: direct };
  const { repository, ...further } = typeof source === 'string' ? { repository: source } : source;
  const { commonDir } = await repositoryAt(io, repository);
  const flags = [
    '-r',
    '-M',
    '--root',
    '--no-commit-id',
    '--no-ext-diff',
    '--no-textconv',
    '--no-color',
  ];
  return git(io, ['diff-tree', ...flags, ...args], {
    ...further,
    cwd: commonDir,
    gitDir: commonDir,
    outputBytesMax: OUTPUT_BYTES_MAX,
  });
}
