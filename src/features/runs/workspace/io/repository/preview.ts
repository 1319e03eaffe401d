/**
 * Reads what an agent has changed so far, while it is still writing. As in `take.ts`, git runs with
 * Skein's own directory and index, so nothing that the agent configured has any effect. Unlike
 * there, a path may turn into a link at any moment. Git therefore only lists names in the
 * workspace, and each file is read through a descriptor that is proven to be inside it.
 */
import { constants, existsSync } from 'node:fs';
import {
  copyFile,
  mkdtemp,
  open,
  readFile,
  readlink,
  realpath,
  rm,
  stat,
  utimes,
  writeFile,
} from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { savedExcludeRules } from './ignore-rules.ts';
import { readBaseSnapshot, splitNul } from './base.ts';
import { isAmong } from './classify-changes.ts';
import { filtersByPath, readConversions } from './filters.ts';
import {
  git,
  gitFailure,
  type GitIo,
  gitOk,
  type GitOptions,
  makeGitDirectory,
  type Repository,
  repositoryAt,
} from './git.ts';
import { parseIndex } from './index-file.ts';
import { baseIndexPath } from './workspace.ts';

const FILES_MAX = 50;
const FILE_BYTES_MAX = 512 * 1024;
const PATCH_BYTES_MAX = 128 * 1024;
const TOTAL_BYTES_MAX = 512 * 1024;
/** On macOS, makes `open` fail if any component of the path is a symbolic link. */
const O_NOFOLLOW_ANY = 0x2000_0000;

export interface PreviewRequest {
  readonly repository: string;
  readonly workspace: string;
  /** The commit that the workspace started from. */
  readonly base: string;
  /**
   * The paths of the user's git-ignored files that the agent was given. They and their copies are
   * not shown.
   */
  readonly granted: readonly string[];
  readonly mask: (text: string) => string;
}

export interface PreviewFile {
  readonly path: string;
  readonly status: 'added' | 'modified' | 'deleted';
  /** A unified diff. Empty if `omitted` gives a reason. */
  readonly patch: string;
  readonly omitted: string | null;
}

export interface Preview {
  readonly files: readonly PreviewFile[];
  /** The number of further changed files. */
  readonly more: number;
}

type Change = Pick<PreviewFile, 'path' | 'status'>;

/**
 * Returns the masked diffs of the first changed files. It changes neither the workspace nor the
 * user's repository.
 */
export async function previewChange(io: GitIo, request: PreviewRequest): Promise<Preview> {
  const { workspace, mask } = request;
  const repository = await repositoryAt(io, request.repository);
  // The agent can write only to the workspace, and not to its parent.
  const scratch = await mkdtemp(join(dirname(workspace), 'preview-'));
  try {
    const options = { cwd: scratch, gitDir: join(scratch, 'git'), index: join(scratch, 'index') };
    makeGitDirectory(options.gitDir, repository, { head: request.base, bare: false });
    await writeFile(
      join(options.gitDir, 'info', 'attributes'),
      (await readConversions(io, repository)).attributes,
    );
    const { changes, blobs } = await listChanges(io, repository, options, request);
    const shown = changes.slice(0, FILES_MAX);
    const paths = shown.map(({ path }) => path);
    const filters = await filtersByPath(io, options, paths);
    const secrets = await grantedTexts(request);
    const tree = join(await realpath(dirname(workspace)), basename(workspace));

    const diffFile = async ({
      path,
      status,
    }: Change): Promise<Pick<PreviewFile, 'patch' | 'omitted'>> => {
      const omit = (omitted: string) => ({ patch: '', omitted });
      // The workspace has the plaintext of a file that git-crypt would encrypt.
      if (filters.has(path)) {
        return omit(`git stores this file through the filter ${filters.get(path)}`);
      }
      const after = status === 'deleted' ? Buffer.alloc(0) : await readInside(join(tree, path));
      if (typeof after === 'string') return omit(after);
      if (request.granted.includes(path) || secrets.has(after.toString('latin1').trim())) {
        return omit('this is an ignored file from sandbox.files, or a copy of one');
      }
      const blob = blobs.get(path);
      const stored =
        blob === undefined
          ? null
          : await git(io, ['cat-file', 'blob', blob], {
              ...options,
              outputBytesMax: FILE_BYTES_MAX,
            });
      if (stored !== null && (stored.outputLimit || stored.code !== 0)) {
        return omit('its earlier version is too large, or is not a file');
      }
      const before = stored?.bytes ?? Buffer.alloc(0);
      if (before.includes(0) || after.includes(0)) return omit('this is a binary file');
      await writeFile(join(scratch, 'before'), mask(before.toString()));
      await writeFile(join(scratch, 'after'), mask(after.toString()));
      const args = [
        'diff',
        '--no-index',
        '--text',
        '--no-ext-diff',
        '--no-textconv',
        '--ignore-cr-at-eol',
        'before',
        'after',
      ];
      const done = await git(io, args, { ...options, outputBytesMax: PATCH_BYTES_MAX });
      if (done.outputLimit) return omit(`its diff is larger than ${PATCH_BYTES_MAX / 1024} KiB`);
      if (done.code > 1) throw gitFailure(args, options, done);
      return { patch: done.out, omitted: null };
    };

    const files: PreviewFile[] = [];
    let bytes = 0;
    for (const change of shown) {
      if (bytes >= TOTAL_BYTES_MAX) break;
      const diff = await diffFile(change);
      files.push({ ...change, path: mask(change.path), ...diff });
      bytes += Buffer.byteLength(diff.patch);
    }
    return { files, more: changes.length - files.length };
  } finally {
    await rm(scratch, { recursive: true, force: true });
  }
}

/**
 * Lists the changed paths in order, under the ignore rules of the base. `blobs` has the id of each
 * file of the base.
 */
async function listChanges(
  io: GitIo,
  repository: Repository,
  options: GitOptions & { readonly index: string },
  { workspace, base }: PreviewRequest,
): Promise<{ readonly changes: readonly Change[]; readonly blobs: ReadonlyMap<string, string> }> {
  const attemptDir = dirname(workspace);
  const saved = baseIndexPath(attemptDir, base);
  await copyFile(saved, options.index);
  // Git compares the content of files that are as new as the index, so the copy must keep its time.
  const written = Math.floor((await stat(saved)).mtimeMs / 1000);
  await utimes(options.index, written, written);
  const entries = parseIndex(await readFile(options.index), repository.objectFormat) ?? [];
  const rules = join(options.cwd, 'rules');
  const excludes = await savedExcludeRules(io, repository, attemptDir);
  await writeFile(
    rules,
    [excludes, ...(await readBaseSnapshot(io, options, entries)).rules].join('\n'),
  );
  const onDisk = { ...options, cwd: workspace, workTree: workspace };
  const listing = splitNul(
    await gitOk(io, ['ls-files', '-z', '-t', '-o', '-m', '-d', '-X', rules], onDisk),
  );
  // What installing the dependencies created. Folders end in `/`.
  const preparedList = join(attemptDir, 'prepared');
  const prepared = existsSync(preparedList) ? splitNul(await readFile(preparedList, 'utf8')) : [];
  const isPrepared = isAmong(prepared);
  const statuses = new Map<string, Change['status']>();
  for (const line of listing) {
    const path = line.slice(2);
    // A removed file is listed twice: as removed (`R`) and as changed (`C`).
    if (line.startsWith('R')) statuses.set(path, 'deleted');
    else if (line.startsWith('C')) statuses.set(path, statuses.get(path) ?? 'modified');
    else if (!isPrepared(path)) statuses.set(path, 'added');
  }
  return {
    changes: [...statuses.keys()].toSorted().map((path) => ({ path, status: statuses.get(path)! })),
    blobs: new Map(entries.map(({ path, sha }) => [path, sha])),
  };
}

/**
 * Reads a regular file whose path has no symbolic link in it. Otherwise returns why the file is not
 * shown.
 */
async function readInside(path: string): Promise<Buffer | string> {
  const notPlain = 'this is not a regular file, or it cannot be read';
  const isMac = process.platform === 'darwin';
  // Without `O_NONBLOCK`, opening a named pipe would wait for a writer.
  const flags =
    constants.O_RDONLY | constants.O_NONBLOCK | (isMac ? O_NOFOLLOW_ANY : constants.O_NOFOLLOW);
  const file = await open(path, flags).catch(() => null);
  if (file === null) return notPlain;
  try {
    const found = await file.stat();
    if (!found.isFile() || (!isMac && (await readlink(`/proc/self/fd/${file.fd}`)) !== path)) {
      return notPlain;
    }
    if (found.size > FILE_BYTES_MAX) return `this file is larger than ${FILE_BYTES_MAX / 1024} KiB`;
    const { buffer, bytesRead } = await file.read(Buffer.alloc(found.size), 0, found.size, 0);
    return buffer.subarray(0, bytesRead);
  } finally {
    await file.close();
  }
}

async function grantedTexts({ repository, granted }: PreviewRequest): Promise<ReadonlySet<string>> {
  const texts = new Set<string>();
  for (const path of granted) {
    const file = await stat(join(repository, path)).catch(() => null);
    if (file?.isFile() === true && file.size <= FILE_BYTES_MAX) {
      texts.add((await readFile(join(repository, path), 'latin1')).trim());
    }
  }
  texts.delete('');
  return texts;
}
