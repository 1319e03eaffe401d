/**
 * Fetches from and pushes to the git remote of a coding agent. A fetch writes objects but no ref, so concurrent tasks do not
 * compete for ref locks.
 */
import { NonRetryableError } from '../../features/flow/index.ts';
import { direct } from '../../runtime/embedded/index.ts';
import type { CodingAgentOptions } from './options.ts';

const TIMEOUT_MS = 30 * 60_000; // a push runs the pre-push hook and uploads Git LFS objects
const OUTPUT_BYTES_MAX = 256 * 1024 * 1024;
const FETCH = ['fetch', '--quiet', '--no-tags', '--no-write-fetch-head', '--no-auto-gc', '--no-recurse-submodules', '--refmap='];
const PUSH = ['push', '--porcelain', '--no-follow-tags', '--recurse-submodules=no'];
/** Matches a push that the server's rules reject, so that a retry would not help. */
const FORBIDDEN = /\[remote rejected\].*(?:declined|protected|prohibited|refusing|denied)/;

const PLAIN_BRANCH = /^\w[\w-]*(?:\/\w[\w-]*)*$/;

export interface Tip {
  readonly commit: string;
  readonly branch: string;
}

interface GitResult {
  readonly ok: boolean;
  readonly out: string;
  readonly errors: string;
}

export class Remote {
  readonly #repository: string;
  readonly #options: CodingAgentOptions;
  readonly #name: string;
  #isRemoteFound = false;

  constructor(repository: string, options: CodingAgentOptions) {
    [this.#repository, this.#options, this.#name] = [repository, options, options.remote ?? 'origin'];
  }

  /** Fetches the base branch and returns its newest commit. */
  async base(signal: AbortSignal): Promise<Tip> {
    const { base, remote } = this.#options;
    // If no remote is configured and there is no `origin`, use the local repository, which git calls `.`.
    const isLocal = remote === undefined && !this.#isRemoteFound && !(await this.#exists());
    const ref = base === undefined ? 'HEAD' : `refs/heads/${base}`;
    if (!isLocal) await this.#check(base);
    const tip = await this.#fetchTip(isLocal ? '.' : this.#name, ref, signal);
    if (tip !== null) return tip;
    const where = isLocal ? this.#repository : `the remote ${this.#name} of ${this.#repository}`;
    throw new NonRetryableError(
      `${where} has no ${base === undefined ? 'default branch' : `branch ${base}`}: set "base" to one that it has`,
    );
  }

  /** Fetches a branch of the remote and returns its newest commit, or null if there is no such branch. */
  async pushed(branch: string, signal: AbortSignal): Promise<string | null> {
    await this.#check(branch);
    return (await this.#fetchTip(this.#name, `refs/heads/${branch}`, signal))?.commit ?? null;
  }

  async push(commit: string, branch: string, signal: AbortSignal): Promise<void> {
    await this.#runRemoteCommand([...PUSH, this.#name, `${commit}:refs/heads/${branch}`], signal);
  }

  /** Deletes a branch of the remote, but only if it is still at `commit`. */
  async delete(branch: string, commit: string, signal: AbortSignal): Promise<void> {
    await this.#runRemoteCommand(
      [...PUSH, `--force-with-lease=refs/heads/${branch}:${commit}`, this.#name, `:refs/heads/${branch}`],
      signal,
    );
  }

  /** Removes the remote-tracking ref that a push has left. */
  async untrack(branch: string): Promise<void> {
    if (this.#name === '.') return;
    const { ok, errors } = await this.#git(['update-ref', '-d', `refs/remotes/${this.#name}/${branch}`]);
    if (!ok) throw new Error(`git update-ref failed in ${this.#repository}: ${errors}`);
  }

  async contains(commit: string, ancestor: string): Promise<boolean> {
    return commit === ancestor || (await this.#git(['merge-base', '--is-ancestor', ancestor, commit])).ok;
  }

  async #exists(): Promise<boolean> {
    return this.#name === '.' || (await this.#git(['remote', 'get-url', this.#name])).ok;
  }

  /**
   * Checks that the remote exists and the branch name is valid. Starting git is slow in a large process, so this is skipped if
   * the remote was found before and the name is obviously valid.
   */
  async #check(branch: string | undefined): Promise<void> {
    if (this.#isRemoteFound && (branch === undefined || PLAIN_BRANCH.test(branch))) return;
    if (!(await this.#exists()))
      throw new NonRetryableError(`${this.#repository} has no remote ${this.#name}: add it with git remote add`);
    this.#isRemoteFound = true;
    if (branch !== undefined && (branch.includes('\0') || !(await this.#git(['check-ref-format', `refs/heads/${branch}`])).ok))
      throw new NonRetryableError(`${JSON.stringify(branch)} is not a valid name for a branch`);
  }

  /** Looks up `ref` on the remote, and fetches its commit unless that is already here. Returns null if there is no such ref. */
  async #fetchTip(remote: string, ref: string, signal: AbortSignal): Promise<Tip | null> {
    const lines = (await this.#runRemoteCommand(['ls-remote', '--symref', remote, ref], signal)).split('\n');
    const values = lines.filter((line) => line.endsWith(`\t${ref}`)).map((line) => line.slice(0, line.indexOf('\t')));
    const commit = values.at(-1);
    if (commit === undefined) return null;
    // Check all objects, because an interrupted fetch can leave a commit without its trees.
    const isComplete = async (): Promise<boolean> =>
      (await this.#git(['rev-list', '--quiet', '--objects', commit, '--not', '--all'])).ok;
    if (!(await isComplete())) {
      await this.#runRemoteCommand([...FETCH, remote, ref], signal);
      if (!(await isComplete())) throw new Error(`${ref} of ${remote} was rewritten while it was fetched`);
    }
    // For a symbolic ref such as HEAD, the first value names the branch that it points to.
    return { commit, branch: (values.length > 1 ? values[0]! : ref).replace(/^(?:ref: )?refs\/heads\//, '') };
  }

  /** Runs a git command that contacts the remote, and returns its output. Credentials in URLs are removed from an error. */
  async #runRemoteCommand(args: readonly string[], signal: AbortSignal): Promise<string> {
    const { ok, out, errors } = await this.#git(args, await this.#options.gitEnvironment?.(), signal);
    if (ok) return out;
    const output = `${out}\n${errors}`.replaceAll(/\/\/[^/\s]*@/g, '//').trim();
    const message = `git ${args[0]} failed in ${this.#repository}: ${output}`;
    throw FORBIDDEN.test(out) ? new NonRetryableError(message) : new Error(message);
  }

  async #git(args: readonly string[], extraEnv: Readonly<Record<string, string>> = {}, signal?: AbortSignal): Promise<GitResult> {
    signal?.throwIfAborted();
    const env = { ...(process.env as Record<string, string>), GIT_TERMINAL_PROMPT: '0', ...extraEnv };
    const limits = { timeoutMs: TIMEOUT_MS, keepBytes: 65_536, outputBytesMax: OUTPUT_BYTES_MAX, ...(signal && { signal }) };
    const { exitCode, ended, stdout, stderr } = await direct(['git', ...args], { cwd: this.#repository, env, ...limits });
    return { ok: exitCode === 0, out: stdout.toString(), errors: stderr.toString().trim() || ended };
  }
}
