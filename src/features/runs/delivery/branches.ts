/** Reads the repository's local branches, and which of them is checked out. */
import { type GitIo, gitOk } from '../workspace/io/repository/git.ts';

export interface Branches {
  /** Null for a detached HEAD or one of Skein's own branches, neither of which is a delivery. */
  readonly checkedOut: { readonly branch: string; readonly commit: string } | null;
  /** By ref. */
  readonly commits: ReadonlyMap<string, string>;
}

export async function readBranches(io: GitIo, top: string): Promise<Branches> {
  const listing = await gitOk(
    io,
    ['for-each-ref', '--format=%(objectname) %(HEAD) %(refname)', 'refs/heads/'],
    { cwd: top },
  );
  const [, commit = '', branch] = /^(\w+) \* refs\/heads\/(?!skein\/)(.+)$/m.exec(listing) ?? [];
  return {
    checkedOut: branch === undefined ? null : { branch, commit },
    commits: new Map(
      [...listing.matchAll(/^(\w+) [* ] (.+)$/gm)].map(([, tip, ref]) => [ref!, tip!]),
    ),
  };
}
