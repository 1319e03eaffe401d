/**
 * Reads the conversation, the reviews and the review threads of a pull request on GitHub, and
 * writes Skein's comments there.
 */
import {
  actorAccount,
  COMMENTS,
  type GitHubApi,
  type GitHubComment,
  type GitHubText,
  TEXT,
  toComment,
} from './github-api.ts';
import { type List, type Page, select } from './graphql.ts';
import { isMarked, markComment } from './markers.ts';
import type { Comment } from './types.ts';

const COMMIT = 'oid committedDate';
const LINE_COMMENTS: List = ['comments', 'first: 100', `${TEXT} path line originalLine diffHunk`];
const REVIEWS: List = [
  'reviews',
  'first: 50',
  `${TEXT} state submittedAt authorCanPushToRepository commit { ${COMMIT} } ${select(LINE_COMMENTS)}`,
];
const THREAD_MEMBERS: List = ['comments', 'first: 100', 'id'];
const THREADS: List = ['reviewThreads', 'first: 50', `id ${select(THREAD_MEMBERS)}`];
const THREAD_IDS: List = ['reviewThreads', 'first: 100', 'id'];
const BASE_MERGES_MAX = 50;

/** What `readComments` needs of a pull request. */
export const DISCUSSION: string = `id ${select(COMMENTS)} ${select(REVIEWS)} ${select(THREADS)}`;

export interface Discussion {
  readonly id: string;
  readonly comments: Page<GitHubComment>;
  readonly reviews: Page<Review> | null;
  readonly reviewThreads: Page<{ id: string; comments: Page<{ id: string }> }>;
}

interface Commit {
  readonly oid: string;
  readonly committedDate: string;
}

interface Review extends GitHubText {
  readonly state: string;
  readonly submittedAt: string | null;
  readonly authorCanPushToRepository: boolean;
  readonly commit: Commit | null;
  readonly comments: Page<
    GitHubText & {
      path: string;
      line: number | null;
      originalLine: number | null;
      diffHunk: string;
    }
  >;
}

/** Everything except Skein's own comments, oldest first. */
export async function readComments(
  api: GitHubApi,
  { id, comments, reviews, reviewThreads }: Discussion,
): Promise<Comment[]> {
  const isListed = (text: GitHubText): boolean => !isMarked(text);
  const threadByComment = new Map<string, string>();
  for (const thread of await api.all(id, 'PullRequest', THREADS, reviewThreads)) {
    for (const each of await api.all(
      thread.id,
      'PullRequestReviewThread',
      THREAD_MEMBERS,
      thread.comments,
    )) {
      threadByComment.set(each.id, thread.id);
    }
  }
  const conversation = await api.all(id, 'PullRequest', COMMENTS, comments);
  const texts = conversation
    .filter(isListed)
    .map((each): [GitHubText, Partial<Comment>] => [each, {}]);
  const submitted = (await api.all(id, 'PullRequest', REVIEWS, reviews))
    .filter(({ state }) => state !== 'PENDING')
    .toSorted((a, b) => submittedAtMs(a) - submittedAtMs(b));
  const lastDismissals = new Map(
    submitted.flatMap(({ state, author }, index) =>
      state === 'DISMISSED' ? [[actorAccount(author), index] as const] : [],
    ),
  );
  for (const [index, review] of submitted.entries()) {
    const at = submittedAtMs(review);
    const lineComments = (
      await api.all(review.id, 'PullRequestReview', LINE_COMMENTS, review.comments)
    ).filter(isListed);
    for (const each of lineComments) {
      const line = each.line ?? each.originalLine;
      const thread = threadByComment.get(each.id);
      const position = {
        ...(line === null ? {} : { line }),
        ...(each.diffHunk === '' ? {} : { hunk: each.diffHunk }),
      };
      texts.push([
        each,
        { at, path: each.path, ...position, ...(thread === undefined ? {} : { thread }) },
      ]);
    }
    // GitHub wraps each reply in a review without text.
    if (review.state === 'COMMENTED' && review.body === '' && lineComments.length === 0) continue;
    // GitHub leaves the state of the reviews that a dismissed one had replaced.
    const isReplaced = index < (lastDismissals.get(actorAccount(review.author)) ?? -1);
    texts.push([
      review,
      { at, ...(isReplaced ? { review: 'commented' } : await readVerdict(api, review, at)) },
    ]);
  }
  const authors = await api.authors(texts.map(([text]) => text));
  return texts
    .map(([text, fields]) => ({ ...toComment(text, authors(text)), ...fields }))
    .toSorted((a, b) => a.at - b.at);
}

/** Implements `Forge.comment`. */
export async function writeComment(
  api: GitHubApi,
  number: number,
  key: string,
  markdown: string,
  thread?: string,
): Promise<void> {
  type Pull = Pick<Discussion, 'id' | 'comments' | 'reviewThreads'>;
  const { id, comments, reviewThreads } = await api.pull<Pull>(
    number,
    `id ${select(COMMENTS)} ${select(THREAD_IDS)}`,
  );
  const threads =
    thread === undefined ? [] : await api.all(id, 'PullRequest', THREAD_IDS, reviewThreads);
  const replies = threads.some((each) => each.id === thread)
    ? await api.all<GitHubComment>(thread!, 'PullRequestReviewThread', COMMENTS)
    : [];
  const body = markComment(key, markdown);
  // A reply must name the first comment of its thread.
  if (replies[0] !== undefined) {
    await api.writeComment(
      replies,
      body,
      `/pulls/${number}/comments/${replies[0].fullDatabaseId}/replies`,
      '/pulls/comments',
    );
  } else {
    await api.writeComment(
      await api.all(id, 'PullRequest', COMMENTS, comments),
      body,
      `/issues/${number}/comments`,
    );
  }
}

function submittedAtMs({ submittedAt, createdAt }: Review): number {
  return Date.parse(submittedAt ?? createdAt);
}

async function readVerdict(
  api: GitHubApi,
  review: Review,
  atMs: number,
): Promise<Partial<Comment>> {
  if (review.state === 'APPROVED') {
    return { review: 'approved', commit: await approvedCommit(api, review.commit, atMs) };
  }
  if (review.state === 'CHANGES_REQUESTED') {
    return { review: 'changes-requested', isFromWriter: review.authorCanPushToRepository };
  }
  return { review: 'commented' };
}

/**
 * The commit that the reviewer saw, or the empty string if it is unknown. After an update from the
 * base, GitHub may move an approval to the new head. A commit that is newer than the review reveals
 * that, and a merge's first parent is the previous head.
 */
async function approvedCommit(
  api: GitHubApi,
  reported: Commit | null,
  atMs: number,
): Promise<string> {
  let commit = reported;
  for (let merges = 0; commit !== null && merges < BASE_MERGES_MAX; merges++) {
    if (Date.parse(commit.committedDate) <= atMs) return commit.oid;
    const found = await api.commit<{ parents: { nodes: (Commit | null)[] } }>(
      commit.oid,
      `parents(first: 2) { nodes { ${COMMIT} } }`,
    );
    commit = found?.parents.nodes.length === 2 ? found.parents.nodes[0]! : null;
  }
  return '';
}
