/**
 * Finds the ready changes that were later reverted, from the commit messages that `git revert`
 * writes. A change is recognised by its commit id or by its `Skein-*` trailers, which survive a
 * rebase, a cherry-pick and a squash.
 */
import {
  type GitIo,
  git,
  type GitResult,
  gitOk,
  repositoryAt,
} from '../../workspace/io/repository/git.ts';
import {
  parseLandingKeys,
  type LoggedCommit,
  readLog,
} from '../../workspace/io/repository/landing.ts';
import type { Landing } from './history.ts';

export interface ReadyChange extends Landing {
  /** The id of its attempt. */
  readonly id: string;
  readonly at: number;
}

export interface Revert {
  readonly commit: string;
  readonly at: number;
}

/**
 * The effects of a commit by change id: true if it applies the change, and false if it reverts it.
 */
type Effects = Map<string, boolean>;
type RunGit = (args: readonly string[]) => Promise<GitResult>;

const REVERTS =
  /^[ *]*This reverts commit ([0-9a-f]{7,64})\b(?:[^\n]*, reversing\s+changes made to ([0-9a-f]{7,64})\b)?/gm;
const REVERT_SUBJECT = /^Revert "(.+?)(?: \(#\d+\))?"$/;
/** Git's dates are in whole seconds. */
const ROUNDING_MS = 1000;
const CLOCK_SKEW_MS = 86_400_000;

/**
 * Returns the changes that are currently reverted on HEAD or on one of `branches`, locally or on a
 * remote. Throws `ActivityError` if git fails.
 */
export async function findReverts(
  io: GitIo,
  top: string,
  changes: readonly ReadyChange[],
  branches: readonly string[],
): Promise<ReadonlyMap<string, Revert>> {
  const reverts = new Map<string, Revert>();
  if (changes.length === 0) return reverts;
  const patterns = branches.flatMap((branch) => [
    `refs/heads/${branch}`,
    `refs/remotes/*/${branch}`,
  ]);
  const [repository, head, refs] = await Promise.all([
    repositoryAt(io, top),
    git(io, ['rev-parse', '--verify', '--quiet', 'HEAD'], { cwd: top, asUser: true }),
    patterns.length === 0
      ? ''
      : gitOk(io, ['for-each-ref', '--format=%(objectname)', ...patterns], {
          cwd: top,
          asUser: true,
        }),
  ]);
  const tips = [...new Set(`${head.out}\n${refs}`.split('\n'))].filter((tip) => tip !== '');
  if (tips.length === 0) return reverts;
  const since =
    changes.reduce((oldest, change) => Math.min(oldest, change.since), Infinity) - CLOCK_SKEW_MS;
  const greps = ['Skein-Task: ', 'This reverts commit ', '^Revert "'].map(
    (pattern) => `--grep=${pattern}`,
  );
  const commits = await readLog(io, repository, [
    '--date-order',
    `--max-age=${Math.floor(since / 1000)}`,
    ...greps,
    ...tips,
  ]);
  const history = new ChangeHistory(changes, (args) => git(io, args, { cwd: top, asUser: true }));
  for (const commit of commits) {
    for (const [id, isApplied] of await history.add(commit)) {
      if (isApplied) {
        reverts.delete(id);
      } else if (!reverts.has(id)) {
        reverts.set(id, { commit: commit.commit, at: Number(commit.authored) * 1000 });
      }
    }
  }
  return reverts;
}

/**
 * Tracks which ready changes each commit applies or reverts. Reverting a revert applies the change
 * again.
 */
export class ChangeHistory {
  readonly #byKey: ReadonlyMap<string, readonly ReadyChange[]>;
  readonly #byCommit = new Map<string, Effects>();
  readonly #bySubject = new Map<string, Effects>();
  readonly #git: RunGit;

  constructor(changes: readonly ReadyChange[], runGit: RunGit) {
    this.#byKey = Map.groupBy(changes, ({ key }) => key);
    this.#git = runGit;
    for (const { id, commit } of changes) this.#byCommit.set(commit, new Map([[id, true]]));
  }

  /**
   * Adds a commit and returns its effects, including those that the caller has found (`known`).
   * Commits must be added oldest first.
   */
  async add(
    commit: LoggedCommit,
    known: ReadonlyMap<string, boolean> = new Map(),
  ): Promise<Effects> {
    const effects: Effects = new Map([...(this.#byCommit.get(commit.commit) ?? []), ...known]);
    for (const key of parseLandingKeys(commit.message)) {
      const change = this.#findChange(key, commit);
      if (change !== undefined) effects.set(change.id, true);
    }
    for (const [id, wasApplied] of await this.#revertedEffects(commit)) {
      effects.set(id, !wasApplied);
    }
    if (effects.size === 0) return effects;
    this.#byCommit.set(commit.commit, effects);
    this.#bySubject.set(commitSubject(commit), effects);
    return effects;
  }

  /**
   * Finds the ready change that a commit carries. `key` is the run number and task id from the
   * commit's trailers. Run numbers can be reused, so the key is not enough. The commit must be
   * authored after the attempt began (`since`). It must also be authored before the attempt ended
   * (`at`), or else contain the change's subject.
   */
  #findChange(key: string, { authored, message }: LoggedCommit): ReadyChange | undefined {
    const at = Number(authored) * 1000;
    const earlier = (this.#byKey.get(key) ?? []).filter(({ since }) => since < at + ROUNDING_MS);
    const latest = earlier.toSorted((a, b) => a.since - b.since);
    return latest.findLast((change) => at <= change.at || message.includes(change.subject));
  }

  /** Returns the combined effects of the commits that this one reverts. */
  async #revertedEffects(commit: LoggedCommit): Promise<Effects> {
    const named = [...commit.message.matchAll(REVERTS)];
    // Reverting a merge names its `mainline` parent too, and undoes every commit that the merge
    // brought in.
    const ranges = await Promise.all(
      named.map(async ([, target, mainline]) =>
        mainline === undefined ? [target!] : this.#commitsIn(`${mainline}..${target}`),
      ),
    );
    const known = ranges.flat().flatMap((target) => this.#lookUpEffects(target) ?? []);
    if (known.length > 0) return new Map(known.flatMap((effects) => [...effects]));
    // No known commit is named, so match by subject. A rebase leaves an outdated id in the message,
    // and a hosting service may name the pull request instead of a commit.
    const [, subject = ''] = REVERT_SUBJECT.exec(commitSubject(commit)) ?? [];
    const effects = this.#bySubject.get(subject);
    if (effects === undefined) return new Map();
    // If the named commit is an ancestor of the revert, its id is not outdated. It is then an
    // unrelated commit that merely has the same subject.
    const target = named[0]?.[1];
    const isUnrelated =
      target !== undefined &&
      (await this.#git(['merge-base', '--is-ancestor', target, commit.commit])).code === 0;
    return isUnrelated ? new Map() : effects;
  }

  /** Returns the commits of a range, oldest first, or none if the range no longer exists. */
  async #commitsIn(range: string): Promise<readonly string[]> {
    const { code, out } = await this.#git(['rev-list', '--date-order', '--reverse', range, '--']);
    return code === 0 ? out.split('\n').filter((commit) => commit !== '') : [];
  }

  #lookUpEffects(commit: string): Effects | undefined {
    if (commit.length >= 40) return this.#byCommit.get(commit);
    for (const [full, effects] of this.#byCommit) if (full.startsWith(commit)) return effects;
    return undefined;
  }
}

/**
 * Returns a commit's subject, without the pull request number that a hosting service appends to a
 * squash.
 */
function commitSubject({ message }: LoggedCommit): string {
  return message.split('\n', 1)[0]!.replace(/ \(#\d+\)$/, '');
}
