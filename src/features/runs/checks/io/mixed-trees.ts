/**
 * Builds git trees that contain only some of a change's files, so that verification can run checks
 * on them. The trees are written to the object store, but no ref points to them.
 */
import { randomUUID } from 'node:crypto';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { Places } from '../../../../runtime/embedded/places.ts';
import { readCommit } from '../../workspace/io/repository/commits.ts';
import {
  type GitIo,
  gitOk,
  type GitOptions,
  repositoryAt,
  runtimeDirectory,
} from '../../workspace/io/repository/git.ts';
import { runtimeGitPath } from '../../workspace/io/repository/names.ts';
import { readBlobTexts } from '../../workspace/io/repository/objects.ts';
import { cachedDiffListing } from '../../workspace/io/repository/take.ts';

export interface FileVersion {
  readonly mode: string;
  readonly sha: string;
}

/** A version is null where the file does not exist. */
export interface ChangedFile {
  readonly path: string;
  readonly before: FileVersion | null;
  readonly after: FileVersion | null;
  /** For an added file that git detects as a rename, the version of the original file. */
  readonly renamedFrom?: FileVersion;
}

/**
 * A larger file is not read as text, and can only be included or left out as a whole. Hand-written
 * files are far smaller.
 */
const TEXT_BYTES_MAX = 4 * 1024 * 1024;

/** Reads and builds git trees with plumbing commands, without a working tree. */
export class TreeEditor {
  readonly #io: GitIo;
  readonly #git: GitOptions;
  readonly #texts = new Map<string, string | null>();

  constructor(io: GitIo, options: GitOptions) {
    this.#io = io;
    this.#git = options;
  }

  static async open(
    io: GitIo,
    places: Places,
    of: { readonly run: string; readonly repository: string },
  ): Promise<TreeEditor> {
    const repository = await repositoryAt(io, of.repository);
    const runtime = runtimeDirectory(runtimeGitPath(places, of.run), repository);
    return new TreeEditor(io, {
      cwd: runtime,
      gitDir: runtime,
      objects: repository.objects,
      config: ['core.fsync=none'],
    });
  }

  async readTreeId(commit: string): Promise<string> {
    return (await readCommit(this.#io, commit, this.#git)).tree;
  }

  /** Lists the changed files. A renamed file appears twice, as removed and as added. */
  async changes(from: string, to: string): Promise<ChangedFile[]> {
    const args = ['diff-tree', '-r', '-z', '--raw', '-M', from, to];
    const fields = (
      cachedDiffListing(this.#git, from, to) ?? (await gitOk(this.#io, args, this.#git))
    ).split('\0');
    const changes: ChangedFile[] = [];
    for (let at = 0; fields[at]?.startsWith(':') === true; at += 2) {
      const [oldMode = '', newMode = '', oldSha = '', newSha = '', status = ''] =
        fields[at]!.slice(1).split(' ');
      const before = status === 'A' ? null : { mode: oldMode, sha: oldSha };
      const after = status === 'D' ? null : { mode: newMode, sha: newSha };
      const isRename = status.startsWith('R');
      changes.push({ path: fields[at + 1]!, before, after: isRename ? null : after });
      if (isRename) {
        changes.push({ path: fields[(at += 1) + 1]!, before: null, after, renamedFrom: before! });
      }
    }
    return changes;
  }

  /** Loads many files with one git process, so that `text` can return them. */
  async load(versions: readonly (FileVersion | null | undefined)[]): Promise<void> {
    // Git modes that start with 100 are regular files, as opposed to links and submodules.
    const regular = versions.flatMap((version) =>
      version?.mode.startsWith('100') === true ? [version.sha] : [],
    );
    const wanted = regular.filter((sha) => !this.#texts.has(sha));
    const texts = await readBlobTexts(this.#io, this.#git, wanted, TEXT_BYTES_MAX);
    for (const sha of wanted) this.#texts.set(sha, texts.get(sha) ?? null);
  }

  /**
   * Returns null unless the version is a regular file of at most 4 MiB that was passed to `load`.
   */
  text(version: FileVersion | null | undefined): string | null {
    return this.#texts.get(version?.sha ?? '') ?? null;
  }

  /** Returns the mode of a file in a tree, or that of a plain file if the tree lacks it. */
  async mode(tree: string, path: string): Promise<string> {
    return (
      (await gitOk(this.#io, ['ls-tree', tree, '--', path], this.#git)).slice(0, 6) || '100644'
    );
  }

  async store(text: string, mode: string): Promise<FileVersion> {
    return {
      mode,
      sha: await gitOk(this.#io, ['hash-object', '-w', '--no-filters', '--stdin'], {
        ...this.#git,
        stdin: text,
      }),
    };
  }

  /** Returns `tree` with the given files replaced or added, or removed where the value is null. */
  async edited(tree: string, files: ReadonlyMap<string, FileVersion | null>): Promise<string> {
    if (files.size === 0) return tree;
    const options = { ...this.#git, index: join(this.#git.cwd, `mixed-${randomUUID()}.index`) };
    const lines = [...files].map(
      ([path, file]) => `${file?.mode ?? '0'} ${file?.sha ?? '0'.repeat(tree.length)}\t${path}\0`,
    );
    try {
      await gitOk(this.#io, ['read-tree', tree], options);
      await gitOk(this.#io, ['update-index', '--replace', '-z', '--index-info'], {
        ...options,
        stdin: lines.join(''),
      });
      return await gitOk(this.#io, ['write-tree', '--missing-ok'], options);
    } finally {
      await rm(options.index, { force: true });
    }
  }
}
