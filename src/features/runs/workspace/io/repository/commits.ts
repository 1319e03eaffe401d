/**
 * Reads and writes git commit objects. Each task needs about ten commits, and commits are
 * immutable, so the recently used ones are cached in memory.
 */
import { gitFailure, git, GIT_EMAIL, GIT_NAME, type GitIo, type GitOptions } from './git.ts';
import { type LooseObject, looseObject, writeObject } from './loose-object.ts';
import { FULL_ID, readObjects } from './objects.ts';

export interface Commit {
  readonly tree: string;
  readonly parents: readonly string[];
  /** The committer's date, in seconds since the epoch. */
  readonly time: number;
  /** The author's name. */
  readonly author: string;
  /** The whole `author` and `committer` header values: name, address, date and zone. */
  readonly authorLine: string;
  readonly committerLine: string;
  readonly message: string;
  readonly isSigned: boolean;
}

export type CommitText = Pick<
  Commit,
  'tree' | 'parents' | 'authorLine' | 'committerLine' | 'message'
>;

export interface CommitParts {
  readonly tree: string;
  readonly parent: string | null;
  /** The second parent, for a merge commit. */
  readonly merged?: string | undefined;
  readonly message: string;
  readonly author: string;
  readonly time: number;
}

// Several times the number of commits that a full landing queue refers to.
const CACHED_COMMITS_MAX = 512;
const commitCache = new Map<string, Commit>();

export async function readCommit(io: GitIo, sha: string, options: GitOptions): Promise<Commit> {
  const before = commitCache.get(sha);
  if (before !== undefined) return cacheCommit(sha, before);
  const args = ['cat-file', 'commit', sha];
  const done = await git(io, args, options);
  if (done.code !== 0) throw gitFailure(args, options, done);
  const commit = parse(done.out);
  return FULL_ID.test(sha) ? cacheCommit(sha, commit) : commit;
}

/**
 * Resolves revisions such as `origin/main` to commit ids, or null. The same git process reads the
 * commits into the cache.
 */
export async function resolveCommits(
  io: GitIo,
  top: string,
  revisions: readonly string[],
): Promise<(string | null)[]> {
  const names = revisions.map((revision) => `${revision}^{commit}`);
  const objects = await readObjects(io, { cwd: top, asUser: true }, names);
  for (const { id, content } of objects.values()) cacheCommit(id, parse(content.toString('utf8')));
  return names.map((name) => objects.get(name)?.id ?? null);
}

export const cachedCommit = (sha: string): Commit | undefined => commitCache.get(sha);

/**
 * Builds a commit with the agent as its author and Skein as its committer. The same parts always
 * give the same commit.
 */
export function buildCommit(parts: CommitParts): CommitText {
  const author = parts.author.replaceAll(/[<>\p{Cc}]/gu, '').trim() || 'agent';
  return {
    tree: parts.tree,
    parents: [parts.parent, parts.merged].filter((parent) => parent != null),
    authorLine: `${author} <${GIT_EMAIL}> ${parts.time} +0000`,
    committerLine: `${GIT_NAME} <${GIT_EMAIL}> ${parts.time} +0000`,
    message: parts.message,
  };
}

/**
 * Wraps a tree in a commit, for git operations that need one. The same arguments always give the
 * same id.
 */
export function writeTemporaryCommit(
  objects: string,
  tree: string,
  parent: string | null = null,
): Promise<string> {
  return writeCommit(
    objects,
    buildCommit({ tree, parent, message: 'stand-in\n', author: 'agent', time: 0 }),
  );
}

/** Computes the commit's id without writing it. */
export function commitId(commit: CommitText): string {
  return encode(commit).object.sha;
}

/**
 * Writes the commit into an object directory. With `durable` it is on disk when the promise
 * resolves.
 */
export async function writeCommit(
  objects: string,
  commit: CommitText,
  durable = true,
): Promise<string> {
  const { text, object } = encode(commit);
  await writeObject(objects, object, durable);
  cacheCommit(object.sha, parse(text));
  return object.sha;
}

/**
 * Returns the values of one of Skein's trailers, in order. A trailer is a line such as
 * `Skein-Task: parser` at the end of a commit message. Trailers are found even if a `commit-msg`
 * hook appended a paragraph after them.
 */
export function trailers(message: string, key: string): readonly string[] {
  const prefix = `${key}: `;
  const lines = unfoldTaskTrailers(message)
    .split(/\n\s*\n/)
    .map((paragraph) => paragraph.split('\n').filter((line) => line.startsWith(prefix)))
    .findLast((found) => found.length > 0);
  return (lines ?? []).map((line) => line.slice(prefix.length).trim());
}

/**
 * Joins the lines of a `Skein-Task` trailer whose id was too long for one. Each but the last ends
 * with a backslash.
 */
export function unfoldTaskTrailers(message: string): string {
  return message.replaceAll(/^(?: {4})?Skein-Task: (?:.*\\\n)+ +/gm, (folded) =>
    folded.replaceAll(/\\\n +/g, ''),
  );
}

function encode(commit: CommitText): { readonly text: string; readonly object: LooseObject } {
  const header = [
    `tree ${commit.tree}`,
    ...commit.parents.map((parent) => `parent ${parent}`),
    `author ${commit.authorLine}`,
    `committer ${commit.committerLine}`,
  ];
  const text = `${header.join('\n')}\n\n${commit.message.replaceAll('\0', '')}`;
  // The tree id is passed only because its length tells whether the repository uses SHA-1 or
  // SHA-256.
  return { text, object: looseObject('commit', Buffer.from(text), commit.tree) };
}

function parse(text: string): Commit {
  const end = text.indexOf('\n\n');
  const header = (end < 0 ? text : text.slice(0, end)).split('\n');
  const field = (name: string): string =>
    header.find((line) => line.startsWith(`${name} `))?.slice(name.length + 1) ?? '';
  return {
    tree: field('tree'),
    parents: header.filter((line) => line.startsWith('parent ')).map((line) => line.slice(7)),
    time: Number(/ (\d+) [+-]\d{4}$/.exec(field('committer'))?.[1] ?? 0),
    author: /^(.*) <[^<]*$/.exec(field('author'))?.[1] ?? '',
    authorLine: field('author'),
    committerLine: field('committer'),
    message: end < 0 ? '' : text.slice(end + 2),
    isSigned: header.some((line) => line.startsWith('gpgsig')),
  };
}

function cacheCommit(sha: string, commit: Commit): Commit {
  commitCache.delete(sha);
  commitCache.set(sha, commit);
  if (commitCache.size > CACHED_COMMITS_MAX) commitCache.delete(commitCache.keys().next().value!);
  return commit;
}
