/**
 * Reads committed files from git's objects, so that no ignored, untracked or linked file can reach
 * a prompt.
 */
import {
  git,
  type GitIo,
  type GitOptions,
  gitOk,
  repositoryAt,
} from '../../workspace/io/repository/git.ts';
import { readObjects } from '../../workspace/io/repository/objects.ts';

export interface TreeFile {
  readonly path: string;
  /** The blob id, or null for a symbolic link or a submodule, which are never followed. */
  readonly blob: string | null;
}

export interface FileVersions {
  readonly path: string;
  readonly status: 'added' | 'modified' | 'deleted';
  readonly before: string | null;
  readonly after: string | null;
}

const FILE_BYTES_MAX = 512 * 1024; // larger files are data or generated
const READ_BYTES_MAX = 16 * 1024 * 1024;
const CREDENTIALS =
  /(?:^|\/)(?:\.env(?:\.(?!example$|sample$|template$)[^/]*)?|\.(?:npmrc|netrc|pypirc|htpasswd|git-credentials)|id_(?:rsa|dsa|ecdsa|ed25519)|(?:secrets?|credentials?)(?:\.(?:json|ya?ml|toml|txt|ini))?|[^/]*\.(?:pem|key|p12|pfx|jks|keystore|tfvars))$|(?:^|\/)\.(?:ssh|aws|gnupg)\//i;

export class GitObjects {
  readonly #io: GitIo;
  readonly #options: GitOptions;

  private constructor(io: GitIo, options: GitOptions) {
    this.#io = io;
    this.#options = options;
  }

  static async open(io: GitIo, top: string): Promise<GitObjects> {
    const { commonDir } = await repositoryAt(io, top);
    return new GitObjects(io, { cwd: commonDir, gitDir: commonDir });
  }

  async hasCommit(commit: string): Promise<boolean> {
    return (
      (await git(this.#io, ['cat-file', '-e', `${commit}^{commit}`], this.#options)).code === 0
    );
  }

  /**
   * Lists a commit's files in git's order, except for `node_modules` and files that are named like
   * credentials.
   */
  async files(commit: string): Promise<TreeFile[]> {
    const listed = await gitOk(this.#io, ['ls-tree', '-r', '-z', commit], this.#options);
    return listed.split('\0').flatMap((entry) => {
      const [, mode, id, path] = /^(\d+) \w+ (\w+)\t([^]+)$/.exec(entry) ?? [];
      if (path === undefined || CREDENTIALS.test(path) || /(?:^|\/)node_modules\//.test(path)) {
        return [];
      }
      return [{ path, blob: regularFileBlob(mode!, id!) }];
    });
  }

  /** Returns the changed files of each commit, relative to `since` or by default to its parent. */
  async changes(commits: readonly string[], since?: string): Promise<FileVersions[][]> {
    const stdin = commits
      .map((commit) => (since === undefined ? `${commit}\n` : `${commit} ${since}\n`))
      .join('');
    const flags = [
      '--stdin',
      '--always',
      '--root',
      '-r',
      '-z',
      '--raw',
      '--no-renames',
      '--no-abbrev',
    ];
    const fields = (
      await gitOk(this.#io, ['diff-tree', ...flags], { ...this.#options, stdin })
    ).split('\0');
    const all: FileVersions[][] = [];
    for (let i = 0; i < fields.length - 1; i++) {
      const [, oldMode, newMode, oldId, newId, letter] =
        /^:(\d+) (\d+) (\w+) (\w+) (\w)/.exec(fields[i]!) ?? [];
      // The output has a commit id to start each commit, followed by two fields for each file: its
      // modes and ids, then its path.
      if (letter === undefined) {
        all.push([]);
      } else {
        const status = letter === 'A' ? 'added' : letter === 'D' ? 'deleted' : 'modified';
        all.at(-1)!.push({
          path: fields[++i]!,
          status,
          before: regularFileBlob(oldMode!, oldId!),
          after: regularFileBlob(newMode!, newId!),
        });
      }
    }
    return all;
  }

  /**
   * Reads blobs by id, until the total size limit is reached. A blob that is binary, too large or
   * absent from a partial clone is left out.
   */
  async texts(blobs: readonly string[]): Promise<Map<string, string>> {
    const texts = new Map<string, string>();
    if (blobs.length === 0) return texts;
    const sizes = await git(this.#io, ['cat-file', '--batch-check'], {
      ...this.#options,
      stdin: `${[...new Set(blobs)].join('\n')}\n`,
    });
    let total = 0;
    const wanted = [...sizes.out.matchAll(/^(\w+) blob (\d+)$/gm)].filter(
      ([, , size]) => Number(size) <= FILE_BYTES_MAX && (total += Number(size)) <= READ_BYTES_MAX,
    );
    const ids = wanted.map(([, id]) => id!);
    const objects = await readObjects(this.#io, this.#options, ids);
    for (const id of ids) {
      const content = objects.get(id)?.content;
      if (content === undefined) throw new Error(`git cat-file did not return the object ${id}`);
      if (!content.includes(0)) texts.set(id, content.toString('utf8'));
    }
    return texts;
  }
}

export function isCredentialFile(path: string): boolean {
  return CREDENTIALS.test(path);
}

/**
 * Returns the blob id of a regular file, whose git mode is 100644 or 100755. Returns null for
 * anything else.
 */
function regularFileBlob(mode: string, id: string): string | null {
  return mode.startsWith('100') ? id : null;
}
