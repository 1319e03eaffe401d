/**
 * Reads and writes the comments of a Gitea pull request: its conversation, its reviews and their
 * line comments. A thread is all comments on one line of one file, as on Gitea's page of changed
 * files. The API cannot add to a review, so each of Skein's replies is a review of its own, with no
 * text and one line comment.
 */
import { authorAccount, type GiteaApi, type GiteaText, toComment } from './gitea-api.ts';
import { isMarked, markComment } from './markers.ts';
import type { Comment } from './types.ts';

const REVIEW_STATES: Readonly<Record<string, Comment['review']>> = {
  APPROVED: 'approved',
  REQUEST_CHANGES: 'changes-requested',
  COMMENT: 'commented',
};

interface Review extends GiteaText {
  readonly state: string;
  readonly dismissed: boolean;
  /** Whether it counts for the base's protection rules. */
  readonly official: boolean;
  /** The commit that the reviewer saw. Through the API, a reviewer can put any text here. */
  readonly commit_id: string;
  readonly comments_count: number;
  readonly submitted_at: string;
}

interface LineComment extends GiteaText {
  readonly path: string;
  readonly diff_hunk: string;
  /** The line in the new file, or 0. */
  readonly position: number;
  /** The line in the old file, or 0. */
  readonly original_position: number;
}

type ReviewWithLines = Review & {
  readonly lines: readonly (LineComment & { readonly key: string | undefined })[];
};

export async function readPullComments(api: GiteaApi, number: number): Promise<Comment[]> {
  const texts = (await api.othersComments(number)).map((each): [GiteaText, Partial<Comment>] => [
    each,
    {},
  ]);
  let writers: readonly string[] | undefined;
  for (const each of await readReviews(api, number)) {
    const state = REVIEW_STATES[each.state];
    if (state === undefined) continue;
    // Despite its name, `submitted_at` is when the review was started. `updated_at` is when it was
    // submitted, unless the review was dismissed later.
    const at = Date.parse(each.dismissed ? each.submitted_at : each.updated_at);
    const lines = each.lines.filter((line) => !isMarked(line));
    for (const line of lines) {
      const location = {
        path: line.path,
        line: line.position || line.original_position,
        thread: threadId(line),
      };
      const hunk = line.diff_hunk === '' ? {} : { hunk: line.diff_hunk };
      texts.push([line, { ...location, ...hunk, at: Math.max(at, Date.parse(line.created_at)) }]);
    }
    const author = authorAccount(each);
    if (
      state === 'commented' &&
      each.body === '' &&
      (lines.length === 0 || author === (await api.account()))
    ) {
      continue;
    }
    const review = each.dismissed ? 'commented' : state;
    const commit = /^[\da-f]{40,64}$/.test(each.commit_id) ? each.commit_id : '';
    // Only an administrator may ask for someone's permission. `official` alone misses the writers
    // whom a protected base does not list as approvers.
    const details =
      review === 'changes-requested'
        ? { isFromWriter: each.official || (writers ??= await api.writers()).includes(author) }
        : review === 'approved' && { commit };
    // Editing a review changes only its copy in the timeline. This API returns the text as
    // it was submitted, so no editor is listed.
    texts.push([each, { id: `review-${each.id}`, authors: [author], at, review, ...details }]);
  }
  const edits = texts.length === 0 ? null : await api.edits(number);
  return texts
    .map(([text, fields]) => ({ ...toComment(text, edits), ...fields }))
    .toSorted((a, b) => a.at - b.at);
}

export async function writePullComment(
  api: GiteaApi,
  number: number,
  key: string,
  markdown: string,
  thread?: string,
): Promise<void> {
  const body = markComment(key, markdown);
  const reviews = await readReviews(api, number);
  const lines = reviews.flatMap((review) => (review.state === 'PENDING' ? [] : review.lines));
  const existing = [...(await api.comments(number)), ...lines].find((each) => each.key === key);
  const target = lines.find((line) => threadId(line) === thread);
  const account = await api.account();
  // A new review would also submit the account's unsent one. That is either left by a reply that
  // failed halfway, or belongs to a person who shares the account, in which case the reply goes to
  // the conversation.
  const unsent = reviews.find(
    (review) => review.state === 'PENDING' && authorAccount(review) === account,
  );
  const isPersonReviewing =
    unsent !== undefined &&
    (unsent.lines.length === 0
      ? unsent.body !== ''
      : unsent.lines.some((line) => line.key === undefined));
  if (existing !== undefined || target === undefined || isPersonReviewing) {
    return api.writeComment(number, existing, body);
  }
  if (unsent !== undefined) await api.request('DELETE', `/pulls/${number}/reviews/${unsent.id}`);
  const reply = {
    path: target.path,
    new_position: target.position,
    old_position: target.original_position,
    body,
  };
  await api.post(`/pulls/${number}/reviews`, { event: 'COMMENT', body: '', comments: [reply] });
}

async function readReviews(api: GiteaApi, number: number): Promise<ReviewWithLines[]> {
  const reviews: ReviewWithLines[] = [];
  for (const review of await api.list<Review>(`/pulls/${number}/reviews`)) {
    const path = `/pulls/${number}/reviews/${review.id}/comments`;
    const lines =
      review.comments_count === 0 ? [] : await api.withKeys(await api.get<LineComment[]>(path));
    reviews.push({ ...review, lines: lines.toSorted((a, b) => a.id - b.id) });
  }
  return reviews;
}

function threadId({ path, position, original_position }: LineComment): string {
  return `${position || -original_position}:${path}`;
}
