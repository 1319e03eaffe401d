/**
 * Turns the notes of a merge request into comments and reviews. GitLab has no review object: an
 * approval or a request for changes is a system note, and the summary that was submitted with it is
 * an ordinary comment.
 */
import {
  ALL_PAGES,
  DEVELOPER,
  type GitLabApi,
  isUnknownField,
  unlessMissing,
  type User,
  userAccount,
} from './gitlab-api.ts';
import {
  isOthersComment,
  type Note,
  noteAuthor,
  type Position,
  restId,
  toComment,
} from './gitlab-notes.ts';
import { collectNodes, type Page, select } from './graphql.ts';
import { digest } from './markers.ts';
import type { Comment } from './types.ts';

/**
 * The summary of a review and its system note are written by one request, so they are at most this
 * far apart.
 */
const SUMMARY_DISTANCE_MS = 10_000;
/** A background job writes the note for an approval, normally within this time. */
const APPROVAL_NOTE_DELAY_MS = 60_000;
const CACHED_HUNKS_MAX = 2000;

interface Approval {
  readonly user: User;
  /** Absent before GitLab 18.4. */
  readonly approved_at?: string;
}

/** A state of the merge request's diff. Each push adds one. */
interface DiffVersion {
  readonly head_commit_sha: string;
  readonly created_at: string;
}

type FileDiff = Readonly<Record<'old_path' | 'new_path' | 'diff', string>>;

export class GitLabReviews {
  readonly #api: GitLabApi;
  /** By the hash of a position, whose commits make it immutable. */
  readonly #hunks = new Map<string, string | undefined>();

  constructor(api: GitLabApi) {
    this.#api = api;
  }

  async comments(iid: number, notes: readonly Note[]): Promise<Comment[]> {
    const written = notes.filter(isOthersComment);
    const hasRequests = notes.some(isChangeRequest);
    const requesters = hasRequests ? await this.#requesters(iid) : null;
    const comments = await this.#approvals(iid, notes);

    const summaries = new Set<Note>();
    for (const [index, note] of notes.entries()) {
      if (!isChangeRequest(note)) continue;
      let request: Comment = { ...toComment(note), text: '', authors: [noteAuthor(note)] };
      const summary = written.findLast(
        (comment) => !summaries.has(comment) && isSummary(comment, note, notes),
      );
      if (summary !== undefined) {
        summaries.add(summary);
        const { text, authors } = toComment(summary);
        request = { ...request, text, authors };
      }

      const isRemoved = requesters !== null && !requesters.includes(userAccount(note.author));
      if (isRemoved || isWithdrawn(note, notes.slice(index + 1))) {
        comments.set(note, { ...request, review: 'commented' });
      } else {
        const isFromWriter =
          note.author !== null &&
          (await this.#api.accessLevel(Number(restId(note.author.id)))) >= DEVELOPER;
        comments.set(note, { ...request, review: 'changes-requested', isFromWriter });
      }
    }

    const diffs = new Map<string, readonly FileDiff[]>();
    for (const note of written) {
      if (summaries.has(note)) continue;
      const location = note.position && (await this.#locate(note.position, diffs));
      comments.set(note, { ...toComment(note), ...replyThread(note), ...location });
    }
    return notes.flatMap((note) => comments.get(note) ?? []);
  }

  /**
   * The accounts whose request for changes stands. Removing a request writes no note. Null in the
   * Free tier, which has no such list, and in the Community Edition, which does not know the field.
   */
  async #requesters(iid: number): Promise<string[] | null> {
    const query = `query($path: ID!, $iid: String!, $after: String) { project(fullPath: $path) {
      mergeRequest(iid: $iid) { ${select(['changeRequesters', 'first: 100', 'username'], true)} } } }`;
    type Found = {
      project: { mergeRequest: { changeRequesters: Page<User> | null } | null } | null;
    };

    let isListed = true;
    const users = await collectNodes<User>(async (after) => {
      const found = await this.#api
        .query<Found>(query, { path: this.#api.path, iid: String(iid), after })
        .catch(nullIfUnknown);
      const page = found?.project?.mergeRequest?.changeRequesters;
      isListed &&= page != null;
      return page ?? { nodes: [], pageInfo: { hasNextPage: false, endCursor: null } };
    });
    return isListed ? users.map(userAccount) : null;
  }

  /**
   * A push can remove approvals without a note for each, so the list of current approvals decides
   * which ones stand.
   */
  async #approvals(iid: number, notes: readonly Note[]): Promise<Map<Note, Comment>> {
    const { rest, path } = this.#api;
    const approvals = notes.filter((note) => systemAction(note) === 'approved');
    if (approvals.length === 0) return new Map();

    type State = { approved_by: Approval[] };
    const { approved_by: current } = await rest.MergeRequestApprovals.showConfiguration<State>(
      path,
      { mergerequestIId: iid },
    );
    let versions: DiffVersion[] = [];
    if (current.length > 0) {
      versions = await rest.MergeRequests.allDiffVersions<DiffVersion[]>(path, iid, ALL_PAGES);
    }

    const comments = new Map<Note, Comment>();
    for (const note of approvals) {
      const author = noteAuthor(note);
      const isLatest = note === approvals.findLast((other) => noteAuthor(other) === author);
      const approval = current.find(({ user }) => userAccount(user) === author);
      comments.set(note, approvalComment(note, isLatest ? approval : undefined, versions));
    }
    return comments;
  }

  /** `diffs` keeps the comparisons that one read has already fetched. */
  async #locate(
    position: Position,
    diffs: Map<string, readonly FileDiff[]>,
  ): Promise<Pick<Comment, 'path' | 'line' | 'hunk'>> {
    const path = position.newPath ?? position.oldPath ?? '';
    const line = position.newLine ?? position.oldLine;
    const { baseSha, headSha } = position.diffRefs;
    if (line === null) return { path };

    const key = digest(position);
    if (!this.#hunks.has(key) && baseSha !== null) {
      const files = diffs.get(baseSha + headSha) ?? (await this.#compare(baseSha, headSha));
      diffs.set(baseSha + headSha, files);
      const file = files.find(({ new_path }) => new_path === path);
      if (this.#hunks.size >= CACHED_HUNKS_MAX) {
        const oldest = this.#hunks.keys().next().value!;
        this.#hunks.delete(oldest);
      }
      this.#hunks.set(key, hunkUpTo(file?.diff ?? '', position));
    }
    const hunk = this.#hunks.get(key);
    return hunk === undefined ? { path, line } : { path, line, hunk };
  }

  async #compare(baseSha: string, headSha: string): Promise<FileDiff[]> {
    const { rest, path } = this.#api;
    const comparison = rest.Repositories.compare<{ diffs: FileDiff[] }>(path, baseSha, headSha);
    return (await unlessMissing(comparison))?.diffs ?? [];
  }
}

/** Converts the note of an approval. It is a plain comment unless `approval` still stands for it. */
function approvalComment(
  note: Note,
  approval: Approval | undefined,
  versions: readonly DiffVersion[],
): Comment {
  const comment = { ...toComment(note), text: '' };
  if (approval === undefined) return { ...comment, review: 'commented' };

  // A note's time has whole seconds.
  const noteEndMs = comment.at + 1000;
  const approvedMs = Date.parse(approval.approved_at ?? '');
  if (Number.isNaN(approvedMs)) {
    const commit = headDuring(versions, comment.at - APPROVAL_NOTE_DELAY_MS, noteEndMs);
    return { ...comment, review: 'approved', commit };
  }
  // A note that is older than the approval belongs to an earlier one.
  if (approvedMs > noteEndMs) return { ...comment, review: 'commented' };
  return { ...comment, review: 'approved', commit: headDuring(versions, approvedMs, approvedMs) };
}

/**
 * The thread in which to reply to a note. A plain comment has none: a reply would turn it into an
 * unresolved thread, which can block the merge.
 */
function replyThread({ resolvable, discussion }: Note): Pick<Comment, 'thread'> {
  return resolvable && discussion !== null ? { thread: restId(discussion.id) } : {};
}

function nullIfUnknown(error: unknown): null {
  if (isUnknownField(error, 'changeRequesters')) return null;
  throw error;
}

function systemAction({ system, systemNoteMetadata }: Note): string | undefined {
  return (system && systemNoteMetadata?.action) || undefined;
}

function isChangeRequest(note: Note): boolean {
  return systemAction(note) === 'requested_changes';
}

/**
 * Whether `comment` was submitted with the request for changes. A command to Skein and a reply stay
 * comments of their own.
 */
function isSummary(comment: Note, request: Note, notes: readonly Note[]): boolean {
  const distanceMs = Math.abs(Date.parse(comment.createdAt) - Date.parse(request.createdAt));
  const isInSameDiscussion = ({ discussion }: Note) => discussion?.id === comment.discussion?.id;
  return (
    noteAuthor(comment) === noteAuthor(request) &&
    comment.position === null &&
    distanceMs <= SUMMARY_DISTANCE_MS &&
    notes.indexOf(comment) < notes.indexOf(request) &&
    notes.find(isInSameDiscussion) === comment &&
    !comment.body.trimStart().startsWith('/skein')
  );
}

/**
 * A request for changes ends when its author approves, and while someone who can merge has bypassed
 * the reviews.
 */
function isWithdrawn(request: Note, later: readonly Note[]): boolean {
  const hasApproved = later.some(
    (note) => systemAction(note) === 'approved' && noteAuthor(note) === noteAuthor(request),
  );
  const lastOverride = later.findLast((note) => systemAction(note) === 'override');
  return hasApproved || lastOverride?.body.startsWith('bypassed') === true;
}

/**
 * The commit that the merge request had during this whole time, or the empty string if it changed.
 */
function headDuring(versions: readonly DiffVersion[], fromMs: number, toMs: number): string {
  const until = versions
    .map(({ head_commit_sha: commit, created_at }) => ({ commit, atMs: Date.parse(created_at) }))
    .filter(({ atMs }) => atMs <= toMs)
    .toSorted((a, b) => a.atMs - b.atMs);
  const first = until.findLastIndex(({ atMs }) => atMs < fromMs);
  const [head = '', ...later] = until.slice(Math.max(0, first)).map(({ commit }) => commit);
  return later.every((commit) => commit === head) ? head : '';
}

/**
 * The hunk that has the position, up to its line. Undefined for a line outside the hunks, which a
 * reviewer has unfolded.
 */
function hunkUpTo(diff: string, position: Position): string | undefined {
  let hunk: string[] = [];
  let oldLine: number = NaN;
  let newLine: number = NaN;
  for (const text of diff.replace(/\n$/, '').split('\n')) {
    const header = /^@@ -(\d+)(?:,\d+)? \+(\d+)/.exec(text);
    if (header !== null) {
      hunk = [];
      oldLine = Number(header[1]);
      newLine = Number(header[2]);
    }
    hunk.push(text);
    if (header !== null || text.startsWith('\\')) continue;

    const inOld = text.startsWith('+') ? null : oldLine++;
    const inNew = text.startsWith('-') ? null : newLine++;
    const isAtPosition =
      position.newLine === null ? inOld === position.oldLine : inNew === position.newLine;
    if (isAtPosition) return hunk.join('\n');
  }
  return undefined;
}
