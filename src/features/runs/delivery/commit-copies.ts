/**
 * Gives the commits that `skein pr` pushes the user's identity and signature. The run's branch
 * keeps the originals, so the remote branch has copies, with the same trees, trailers and author
 * dates.
 */
import { unwrap } from '../../../platform/problem.ts';
import { buildCommit, readCommit, writeCommit } from '../workspace/io/repository/commits.ts';
import { GIT_EMAIL } from '../workspace/io/repository/git.ts';
import { type LoggedCommit, parseLandingKeys } from '../workspace/io/repository/landing.ts';
import { objectStoreOptions } from '../workspace/io/repository/merge-commits.ts';
import { commitAsUser, type UserIdentity } from '../workspace/io/repository/user-commits.ts';
import type { LandSite } from './land-site.ts';

const BRIDGE_MESSAGE = "Join the published commits with the run's originals\n";

/**
 * A commit of the run, and the commit that stands for it on the remote. The two may be the same.
 */
export interface SharedCommit {
  readonly original: string;
  readonly copy: string;
}

/**
 * Finds the newest commit of `chain` that is among `published`, as it is or as a copy. Both lists
 * are oldest first.
 */
export async function lastShared(
  { io, repository }: LandSite,
  chain: readonly LoggedCommit[],
  published: readonly LoggedCommit[],
): Promise<SharedCommit | null> {
  const objects = await objectStoreOptions(io, repository);
  const key = ({ authored, message }: LoggedCommit): string =>
    `${authored} ${parseLandingKeys(message).at(-1) ?? message}`;
  const ids = new Set(published.map(({ commit }) => commit));
  const copies = new Map(published.map((one) => [key(one), one.commit]));
  for (const one of chain.toReversed()) {
    const copy = ids.has(one.commit) ? one.commit : copies.get(key(one));
    if (
      copy !== undefined &&
      (await readCommit(io, copy, objects)).tree ===
        (await readCommit(io, one.commit, objects)).tree
    ) {
      return { original: one.commit, copy };
    }
  }
  return null;
}

/**
 * Returns the commit to push for `head`. `chain` is its first-parent history, oldest first, of
 * which the part up to `shared` is already published. A commit is copied only if its parent or its
 * identity has to change.
 */
export async function copyForPush(
  { io, repository }: LandSite,
  identity: UserIdentity | null,
  {
    head,
    chain,
    shared,
  }: {
    readonly head: string;
    readonly chain: readonly LoggedCommit[];
    readonly shared: SharedCommit | null;
  },
): Promise<string> {
  if (identity === null && shared?.copy === shared?.original) return head;
  const objects = await objectStoreOptions(io, repository);
  let last = shared?.copy;
  for (const { commit } of chain.slice(
    chain.findIndex((one) => one.commit === shared?.original) + 1,
  )) {
    const original = await readCommit(io, commit, objects);
    const parents = last === undefined ? [...original.parents] : original.parents.with(0, last);
    let { message } = original;
    const merged = parents[1] === undefined ? null : await readCommit(io, parents[1], objects);
    if (merged?.message === BRIDGE_MESSAGE) {
      const bridge = parents[1]!;
      const pushed = merged.parents[0]!;
      message = message.replaceAll(/\b[0-9a-f]{7,}\b/g, (id) =>
        bridge.startsWith(id) ? pushed.slice(0, id.length) : id,
      );
      parents[1] = pushed;
    }
    const lacksIdentity =
      original.committerLine.includes(`<${GIT_EMAIL}>`) ||
      (identity?.signs === true && !original.isSigned);
    const copy = { ...original, parents, message };
    if (parents.join() === original.parents.join() && (identity === null || !lacksIdentity)) {
      last = commit;
    } else if (identity === null) {
      last = await writeCommit(objects.objects, copy);
    } else {
      last = unwrap(await commitAsUser(io, repository, copy, identity));
    }
  }
  return last ?? head;
}

/**
 * Returns the commit that the run must merge to get what people have pushed. If they built on
 * copies, git would see the run's changes on both sides and report conflicts. The result is then a
 * bridge: a commit with their tree and both histories, which `copyForPush` leaves out again.
 */
export async function commitToMerge(
  { io, repository }: LandSite,
  pushed: string,
  shared: SharedCommit | null,
): Promise<string> {
  if (shared === null || shared.copy === shared.original) return pushed;
  const objects = await objectStoreOptions(io, repository);
  const { tree, time } = await readCommit(io, pushed, objects);
  const parts = {
    tree,
    parent: pushed,
    merged: shared.original,
    message: BRIDGE_MESSAGE,
    author: 'Skein',
    time,
  };
  return writeCommit(objects.objects, buildCommit(parts));
}
