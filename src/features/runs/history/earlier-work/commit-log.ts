/**
 * Reads commits with their parents and messages. Every method throws `ActivityError` if git fails.
 */
import {
  git,
  type GitIo,
  gitOk,
  type GitResult,
  type Repository,
} from '../../workspace/io/repository/git.ts';
import type { LoggedCommit } from '../../workspace/io/repository/landing.ts';

export interface Commit extends LoggedCommit {
  readonly parents: readonly string[];
}

export class CommitLog {
  readonly #io: GitIo;
  readonly #options: { readonly cwd: string; readonly gitDir: string };

  constructor(io: GitIo, { commonDir }: Repository) {
    this.#io = io;
    this.#options = { cwd: commonDir, gitDir: commonDir };
  }

  /**
   * Returns the commits of `revisions`, with parents before their children. A revision that no
   * longer exists is ignored.
   */
  async read(revisions: readonly string[], options: readonly string[] = []): Promise<Commit[]> {
    const format = [
      '-z',
      '--format=%H %at %P%n%B',
      '--encoding=UTF-8',
      '--no-show-signature',
      '--date-order',
      '--reverse',
    ];
    const entries = (await this.text([...format, ...options], revisions))
      .split('\0')
      .filter((entry) => entry !== '');
    return entries.map((entry) => {
      const [commit = '', authored = '', ...parents] = entry
        .slice(0, entry.indexOf('\n'))
        .trim()
        .split(' ');
      return { commit, authored, parents, message: entry.slice(entry.indexOf('\n') + 1) };
    });
  }

  /**
   * Runs `git log`. Revisions and paths go to its standard input, because there may be more than a
   * command line holds.
   */
  text(
    options: readonly string[],
    revisions: readonly string[],
    paths: readonly string[] = [],
  ): Promise<string> {
    const stdin = [...revisions, ...(paths.length === 0 ? [] : ['--', ...paths]), ''].join('\n');
    return gitOk(this.#io, ['log', '--ignore-missing', '--no-follow', ...options, '--stdin'], {
      ...this.#options,
      stdin,
    });
  }

  /** Runs another git command, and returns its result regardless of the exit code. */
  run(args: readonly string[]): Promise<GitResult> {
    return git(this.#io, args, this.#options);
  }
}
