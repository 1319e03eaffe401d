/**
 * Fetches from and pushes to the git remote of a coding agent. A fetch writes objects but no ref,
 * so concurrent tasks do not compete for ref locks.
 */
import { NonRetryableError } from '../../features/fleet/engine/index.ts';
import { direct } from '../../runtime/embedded/index.ts';
import type { CodingAgentOptions } from './options.ts';

const TIMEOUT_MS = 30 * 60_000; // a push runs the pre-push hook and uploads Git LFS objects
const OUTPUT_BYTES_MAX = 256 * 1024 * 1024;
const FETCH = [
  'fetch',
  '--quiet',
  '--no-tags',
  '--no-write-fetch-head',
  '--no-auto-gc',
  '--no-recurse-submodules',
  '--refmap=',
];
const PUSH = ['push', '--porcelain', '--no-follow-tags', '--recurse-submodules=no'];
/** Matches a push that the server's rules reject, so that a retry would not help. */
const FORBIDDEN =
  /\[remote rejected\].*(?:declined|protected|prohibited|refusing|denied|non-fast-forward)/;
const REJECTED = /^!\t.*\t\[(?:remote )?rejected\]/m;

const PLAIN_BRANCH = /^\w[\w-]*(?:\/\w[\w-]*)*$/;

export interface Tip {
  readonly commit: string;
  readonly branch: string;
}

export interface LoggedCommit {
  readonly id: string;
  readonly parents: readonly string[];
  /** The author's email address, and the author's time in milliseconds since the epoch. */
  readonly author: string;
  readonly at: number;
  readonly subject: string;
  readonly message: string;
  /** The task id in its `Skein-Task` trailer, or the empty string. */
  readonly task: string;
}

type RemoteOptions = Pick<CodingAgentOptions, 'remote' | 'base' | 'gitEnvironment'>;

interface GitResult {
  readonly ok: boolean;
  /** Null if git was killed or did not start. */
  readonly exitCode: number | null;
  readonly out: string;
  readonly errors: string;
}

/** A push that certainly changed nothing, and that may succeed later. */
export class PushRejectedError extends Error {}

export class Remote {
  readonly #repository: string;
  readonly #options: RemoteOptions;
  readonly #name: string;
  #isRemoteFound = false;

  constructor(repository: string, options: RemoteOptions) {
    this.#repository = repository;
    this.#options = options;
    this.#name = options.remote ?? 'origin';
  }

  /**
   * Whether the branches are those of the repository itself, so that a push sends nothing anywhere.
   */
  get isLocal(): boolean {
    return this.#name === '.';
  }

  /** Fetches the base branch and returns its newest commit. */
  async base(signal: AbortSignal, base: string | undefined = this.#options.base): Promise<Tip> {
    const { remote } = this.#options;
    // If no remote is configured and there is no `origin`, use the local repository, which git
    // calls `.`.
    const isLocal = remote === undefined && !this.#isRemoteFound && !(await this.#exists());
    const ref = base === undefined ? 'HEAD' : `refs/heads/${base}`;
    if (isLocal) await this.#checkName(base);
    else await this.#check(base);
    const tip = await this.#fetchTip(isLocal ? '.' : this.#name, ref, signal);
    if (tip !== null) return tip;
    const where = isLocal ? this.#repository : `the remote ${this.#name} of ${this.#repository}`;
    throw new NonRetryableError(
      `${where} has no ${base === undefined ? 'default branch' : `branch ${base}`}: set "base" to one that it has`,
    );
  }

  /**
   * Fetches a branch of the remote and returns its newest commit, or null if there is no such
   * branch. `known` needs no fetch.
   */
  async pushed(branch: string, signal: AbortSignal, known?: string): Promise<string | null> {
    await this.#check(branch);
    return (
      (await this.#fetchTip(this.#name, `refs/heads/${branch}`, signal, known))?.commit ?? null
    );
  }

  /**
   * Pushes `commit` only if the branch is still at `from`. A plain push would also succeed after a
   * person has moved the branch back or deleted it, and would undo that. Throws `PushRejectedError`
   * if the branch has moved.
   */
  async push(
    commit: string,
    branch: string,
    from: string | null,
    signal: AbortSignal,
  ): Promise<void> {
    const ref = `refs/heads/${branch}`;
    await this.#runRemoteCommand(
      [...PUSH, `--force-with-lease=${ref}:${from ?? ''}`, this.#name, `${commit}:${ref}`],
      signal,
    );
  }

  /** The commit that git recorded for the branch at the last push from this repository, or null. */
  async tracked(branch: string): Promise<string | null> {
    return this.#query([
      'rev-parse',
      '--quiet',
      '--verify',
      `refs/remotes/${this.#name}/${branch}`,
    ]);
  }

  /** Deletes a branch of the remote, but only if it is still at `commit`. */
  async delete(branch: string, commit: string, signal: AbortSignal): Promise<void> {
    await this.#runRemoteCommand(
      [
        ...PUSH,
        `--force-with-lease=refs/heads/${branch}:${commit}`,
        this.#name,
        `:refs/heads/${branch}`,
      ],
      signal,
    );
  }

  /** Removes the remote-tracking ref that a push has left. */
  async untrack(branch: string): Promise<void> {
    if (this.#name === '.') return;
    const { ok, errors } = await this.#git([
      'update-ref',
      '-d',
      `refs/remotes/${this.#name}/${branch}`,
    ]);
    if (!ok) throw new Error(`git update-ref failed in ${this.#repository}: ${errors}`);
  }

  async contains(commit: string, ancestor: string): Promise<boolean> {
    return (
      commit === ancestor ||
      (await this.#query(['merge-base', '--is-ancestor', ancestor, commit])) !== null
    );
  }

  /** Null if the commits are unrelated, or if one of them is not in this repository. */
  mergeBase(one: string, other: string): Promise<string | null> {
    return this.#query(['merge-base', one, other]);
  }

  async tree(commit: string): Promise<string> {
    return this.#read(['rev-parse', `${commit}^{tree}`]);
  }

  /** The tree that git produces when it merges the commits, or null if they conflict. */
  mergedTree(one: string, other: string): Promise<string | null> {
    return this.#query(['merge-tree', '--write-tree', '--no-messages', one, other]);
  }

  /** The number of commits, other than merges, that `head` has and `other` lacks. */
  async countCommits(head: string, other: string): Promise<number> {
    return Number(await this.#read(['rev-list', '--count', '--no-merges', head, `^${other}`]));
  }

  /**
   * The commits that `head` has and `excluded` lack, parents first. Commits that are not in this
   * repository are ignored.
   */
  async log(head: string, excluded: readonly string[]): Promise<LoggedCommit[]> {
    const options = [
      '--no-commit-header',
      '--ignore-missing',
      '--topo-order',
      '--reverse',
      '--format=%H%n%P%n%ae%n%at%n%B%x00',
    ];
    const entries = (await this.#read(['rev-list', ...options, head, '--not', ...excluded, '--']))
      .split('\0')
      .slice(0, -1);
    return entries.map((entry) => {
      const [id = '', parents = '', author = '', seconds, ...lines] = entry.trimStart().split('\n');
      const text = { subject: lines[0] ?? '', message: lines.join('\n') };
      const task = /^Skein-Task: (\S+)/m.exec(entry)?.[1] ?? '';
      return {
        id,
        parents: parents.match(/\w+/g) ?? [],
        author,
        at: Number(seconds) * 1000,
        ...text,
        task,
      };
    });
  }

  /** Whether `head` has merge commits that `other` lacks. */
  async hasMerges(head: string, other: string): Promise<boolean> {
    return (await this.#read(['rev-list', '--merges', '--max-count=1', head, `^${other}`])) !== '';
  }

  /**
   * Writes a commit with the author, committer and times of `original`. It is signed if
   * `commit.gpgSign` is set.
   */
  async copyCommit(
    original: string,
    { tree, parent, message }: Record<'tree' | 'parent' | 'message', string>,
  ): Promise<string> {
    const raw = await this.#read(['cat-file', 'commit', original]);
    const env: Record<string, string> = {};
    for (const role of ['AUTHOR', 'COMMITTER']) {
      const [, name = '', email = '', date] =
        new RegExp(`^${role} (.*) <(.*)> (.*)$`, 'im').exec(raw) ?? [];
      Object.assign(env, {
        [`GIT_${role}_NAME`]: name,
        [`GIT_${role}_EMAIL`]: email,
        [`GIT_${role}_DATE`]: `@${date}`,
      });
    }
    const signs = (await this.#query(['config', '--type=bool', 'commit.gpgSign'])) === 'true';
    const args = ['commit-tree', signs ? '-S' : '--no-gpg-sign', tree, '-p', parent, '-F', '-'];
    const { ok, out, errors } = await this.#git(args, env, undefined, message);
    if (!ok) {
      throw new NonRetryableError(`git commit-tree failed in ${this.#repository}: ${errors}`);
    }
    return out.trim();
  }

  /** Tries to fetch a commit that no branch may have any more, unless it is here. */
  async fetchCommit(commit: string, signal: AbortSignal): Promise<void> {
    if ((await this.#query(['cat-file', '-e', commit])) === null) {
      await this.#git(
        [...FETCH, this.#name, commit],
        await this.#options.gitEnvironment?.(),
        signal,
      );
    }
  }

  /** The files of `before` that `after` lacks. Empty if `before` is not in this repository. */
  async deletedPaths(before: string, after: string): Promise<string[]> {
    const listed = await this.#query([
      'diff-tree',
      '-r',
      '-z',
      '--name-only',
      '--no-renames',
      '--diff-filter=D',
      before,
      after,
    ]);
    return (listed ?? '').split('\0').filter((path) => path !== '');
  }

  /**
   * Runs a local command. Returns null if git answers no or lacks an object, and throws if it gives
   * no answer.
   */
  async #query(args: readonly string[]): Promise<string | null> {
    const { ok, exitCode, out, errors } = await this.#git(args);
    if (exitCode === null) {
      throw new Error(`git ${args[0]} failed in ${this.#repository}: ${errors}`);
    }
    return ok ? out.trim() : null;
  }

  async #read(args: readonly string[]): Promise<string> {
    const { ok, out, errors } = await this.#git(args);
    if (!ok) throw new Error(`git ${args[0]} failed in ${this.#repository}: ${errors}`);
    return out.trim();
  }

  async #exists(): Promise<boolean> {
    return this.#name === '.' || (await this.#git(['remote', 'get-url', this.#name])).ok;
  }

  /**
   * Checks that the remote exists and the branch name is valid. Starting git is slow in a large
   * process, so this is skipped if the remote was found before and the name is obviously valid.
   */
  async #check(branch: string | undefined): Promise<void> {
    if (this.#isRemoteFound && (branch === undefined || PLAIN_BRANCH.test(branch))) return;
    if (!(await this.#exists())) {
      throw new NonRetryableError(
        `${this.#repository} has no remote ${this.#name}: add it with git remote add, or set remote: '.' to use this repository`,
      );
    }
    this.#isRemoteFound = true;
    await this.#checkName(branch);
  }

  async #checkName(branch: string | undefined): Promise<void> {
    if (
      branch !== undefined &&
      (branch.includes('\0') || !(await this.#git(['check-ref-format', `refs/heads/${branch}`])).ok)
    ) {
      throw new NonRetryableError(`${JSON.stringify(branch)} is not a valid name for a branch`);
    }
  }

  /**
   * Looks up `ref` on the remote, and fetches its commit unless that is already here. Returns null
   * if there is no such ref.
   */
  async #fetchTip(
    remote: string,
    ref: string,
    signal: AbortSignal,
    known?: string,
  ): Promise<Tip | null> {
    const lines = (
      await this.#runRemoteCommand(['ls-remote', '--symref', remote, ref], signal)
    ).split('\n');
    const values = lines
      .filter((line) => line.endsWith(`\t${ref}`))
      .map((line) => line.slice(0, line.indexOf('\t')));
    const commit = values.at(-1);
    if (commit === undefined) return null;

    // Check all objects, because an interrupted fetch can leave a commit without its trees.
    const isComplete = async (): Promise<boolean> =>
      (await this.#git(['rev-list', '--quiet', '--objects', commit, '--not', '--all'])).ok;
    if (commit !== known && !(await isComplete())) {
      await this.#runRemoteCommand([...FETCH, remote, ref], signal);
      if (!(await isComplete())) {
        throw new Error(`${ref} of ${remote} was rewritten while it was fetched`);
      }
    }

    // For a symbolic ref such as HEAD, the first value names the branch that it points to.
    return {
      commit,
      branch: (values.length > 1 ? values[0]! : ref).replace(/^(?:ref: )?refs\/heads\//, ''),
    };
  }

  /**
   * Runs a git command that contacts the remote, and returns its output. Credentials in URLs are
   * removed from an error.
   */
  async #runRemoteCommand(args: readonly string[], signal: AbortSignal): Promise<string> {
    const { ok, out, errors } = await this.#git(
      args,
      await this.#options.gitEnvironment?.(),
      signal,
    );
    if (ok) return out;
    const output = `${out}\n${errors}`.replaceAll(/\/\/[^/\s]*@/g, '//').trim();
    const message = `git ${args[0]} failed in ${this.#repository}: ${output}`;
    if (FORBIDDEN.test(out)) throw new NonRetryableError(message);
    throw REJECTED.test(out) ? new PushRejectedError(message) : new Error(message);
  }

  async #git(
    args: readonly string[],
    extraEnv: Readonly<Record<string, string>> = {},
    signal?: AbortSignal,
    stdin?: string,
  ): Promise<GitResult> {
    signal?.throwIfAborted();
    const env = {
      ...(process.env as Record<string, string>),
      GIT_TERMINAL_PROMPT: '0',
      ...extraEnv,
    };
    const limits = {
      timeoutMs: TIMEOUT_MS,
      keepBytes: 65_536,
      outputBytesMax: OUTPUT_BYTES_MAX,
      ...(signal && { signal }),
    };
    const options = {
      cwd: this.#repository,
      env,
      ...limits,
      ...(stdin !== undefined && { stdin }),
    };
    const { exitCode, ended, stdout, stderr } = await direct(['git', ...args], options);
    return {
      ok: exitCode === 0,
      exitCode,
      out: stdout.toString(),
      errors: stderr.toString().trim() || ended,
    };
  }
}
