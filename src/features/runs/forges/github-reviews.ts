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
  readonly comments: Page<LineComment>;
}

interface LineComment extends GitHubText {
  readonly path: string;
  readonly line: number | null;
  readonly originalLine: number | null;
  readonly diffHunk: string;
}

/** A text, with the fields of its `Comment` that `toComment` does not give. */
type Entry = [text: GitHubText, fields: Partial<Comment>];

/** Everything except Skein's own comments, oldest first. */
export async function readComments(api: GitHubApi, pull: Discussion): Promise<Comment[]> {
  const threadByComment = await readThreadIds(api, pull);
  const conversation = await api.all(pull.id, 'PullRequest', COMMENTS, pull.comments);
  const entries = conversation.filter(isListed).map((comment): Entry => [comment, {}]);

  const reviews = await api.all(pull.id, 'PullRequest', REVIEWS, pull.reviews);
  const submitted = reviews
    .filter(({ state }) => state !== 'PENDING')
    .toSorted((a, b) => submittedAtMs(a) - submittedAtMs(b));
  const lastDismissals = new Map<string, number>();
  for (const [index, { state, author }] of submitted.entries()) {
    if (state === 'DISMISSED') lastDismissals.set(actorAccount(author), index);
  }

  for (const [index, review] of submitted.entries()) {
    const at = submittedAtMs(review);
    const written = await api.all(review.id, 'PullRequestReview', LINE_COMMENTS, review.comments);
    const lineComments = written.filter(isListed);
    for (const comment of lineComments) {
      entries.push([comment, { at, ...locate(comment, threadByComment.get(comment.id)) }]);
    }

    // GitHub wraps each reply in a review without text.
    if (review.state === 'COMMENTED' && review.body === '' && lineComments.length === 0) continue;
    // GitHub leaves the state of the reviews that a dismissed one had replaced.
    const isReplaced = index < (lastDismissals.get(actorAccount(review.author)) ?? -1);
    if (isReplaced) entries.push([review, { at, review: 'commented' }]);
    else entries.push([review, { at, ...(await readVerdict(api, review, at)) }]);
  }

  const authors = await api.authors(entries.map(([text]) => text));
  return entries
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
  const body = markComment(key, markdown);

  if (thread !== undefined) {
    const threads = await api.all(id, 'PullRequest', THREAD_IDS, reviewThreads);
    let replies: GitHubComment[] = [];
    if (threads.some((known) => known.id === thread)) {
      replies = await api.all<GitHubComment>(thread, 'PullRequestReviewThread', COMMENTS);
    }
    // A reply must name the first comment of its thread.
    const [first] = replies;
    if (first !== undefined) {
      const path = `/pulls/${number}/comments/${first.fullDatabaseId}/replies`;
      await api.writeComment(replies, body, path, '/pulls/comments');
      return;
    }
  }

  const conversation = await api.all(id, 'PullRequest', COMMENTS, comments);
  await api.writeComment(conversation, body, `/issues/${number}/comments`);
}

function isListed(text: GitHubText): boolean {
  return !isMarked(text);
}

/** The id of each line comment's thread, by the comment's id. */
async function readThreadIds(api: GitHubApi, pull: Discussion): Promise<Map<string, string>> {
  const threadByComment = new Map<string, string>();
  const threads = await api.all(pull.id, 'PullRequest', THREADS, pull.reviewThreads);
  for (const { id, comments } of threads) {
    const members = await api.all(id, 'PullRequestReviewThread', THREAD_MEMBERS, comments);
    for (const member of members) threadByComment.set(member.id, id);
  }
  return threadByComment;
}

/** Omits what is unknown, because a durable step would store an `undefined` too. */
function locate(comment: LineComment, thread: string | undefined): Partial<Comment> {
  const place: { path: string; line?: number; hunk?: string; thread?: string } = {
    path: comment.path,
  };
  const line = comment.line ?? comment.originalLine;
  if (line !== null) place.line = line;
  if (comment.diffHunk !== '') place.hunk = comment.diffHunk;
  if (thread !== undefined) place.thread = thread;
  return place;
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
    const [firstParent = null, ...otherParents] = found?.parents.nodes ?? [];
    const isMerge = otherParents.length === 1;
    commit = isMerge ? firstParent : null;
  }
  return '';
}
