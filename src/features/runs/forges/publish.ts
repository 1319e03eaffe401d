/**
 * Finds Skein's pull request for a branch, and opens or updates it. The logic is the same for
 * GitHub and Gitea, which each supply a `PullRequestWriter`.
 */
import { ForgeError } from '../../../core/ports/forge-error.ts';
import { type Description, mergeDescription, normalize } from './markers.ts';
import type { Forge, PullRequestDraft } from './types.ts';

export interface OpenPullRequest extends Description {
  readonly number: number;
  readonly url: string;
  readonly base: string;
  /** The owner of the repository that has its branch, if that is a fork. */
  readonly fork: string | null;
  /** Whether the token's account opened it. */
  readonly isOwn: boolean;
}

export interface PullRequestWriter {
  /** The repository's owner. */
  readonly owner: string;
  /** The open pull requests from branches of this name, in any fork. */
  find(branch: string): Promise<readonly OpenPullRequest[]>;
  /** A recently closed or merged pull request of the token's account with this commit. */
  findEnded(branch: string, head: string): Promise<{ number: number; url: string } | undefined>;
  create(
    fields: Description & { head: string; base: string },
  ): Promise<{ number: number; html_url: string }>;
  update(number: number, fields: Partial<Description> & { base?: string }): Promise<unknown>;
}

export async function publish(
  writer: PullRequestWriter,
  draft: PullRequestDraft,
): ReturnType<Forge['publish']> {
  const { branch, base } = draft;
  const fork =
    draft.fork === undefined || draft.fork.toLowerCase() === writer.owner.toLowerCase()
      ? null
      : draft.fork;
  const find = async (): Promise<OpenPullRequest | undefined> => {
    const open = (await writer.find(branch)).filter(
      (each) => each.fork?.toLowerCase() === fork?.toLowerCase(),
    );
    // Someone else may propose the same branch for another base, so a pull request with another
    // base counts only if it is Skein's.
    return open.find((each) => each.base === base) ?? open.find((each) => each.isOwn);
  };
  let existing = await find();
  if (existing === undefined) {
    const ended = draft.head === undefined ? undefined : await writer.findEnded(branch, draft.head);
    if (ended !== undefined) return { number: ended.number, url: ended.url, isNew: false };
    try {
      const head = fork === null ? branch : `${fork}:${branch}`;
      const created = await writer.create({ ...mergeDescription(null, draft), head, base });
      return { number: created.number, url: created.html_url, isNew: true };
    } catch (error) {
      // An earlier request to create the pull request, whose response was lost, may have succeeded
      // meanwhile.
      if (error instanceof ForgeError && error.code === 'refused') existing = await find();
      if (existing === undefined) throw error;
    }
  }
  const { title, body } = mergeDescription(existing, draft);
  const changes = {
    ...(title === existing.title ? {} : { title }),
    ...(normalize(body) === normalize(existing.body) ? {} : { body }),
    ...(base === existing.base || draft.keepsBase === true ? {} : { base }),
  };
  if (Object.keys(changes).length > 0) await writer.update(existing.number, changes);
  return { number: existing.number, url: existing.url, isNew: false };
}

/** Combines the versions (change tokens) of pull requests into one for each branch. */
export function versionsByBranch(
  pullRequests: readonly (readonly [branch: string, version: string])[],
): Map<string, string> {
  const versions = new Map<string, string>();
  for (const [branch, version] of pullRequests) {
    versions.set(branch, (versions.get(branch) ?? '') + version);
  }
  return versions;
}
