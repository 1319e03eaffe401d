/**
 * Reads and writes notes, GitLab's name for comments and for the entries of an item's history
 * (system notes). They are read through GraphQL, because REST shows neither who edited a note nor
 * the kind of a system note.
 */
import { type GitLabApi, unlessMissing, type User, userAccount } from './gitlab-api.ts';
import { collectNodes, type Page, select } from './graphql.ts';
import { commentKey, isMarked, markComment, normalize, unmarkComment } from './markers.ts';
import type { Comment } from './types.ts';

const NOTE = `id body system internal imported createdAt author { id username } lastEditedBy { username } systemNoteMetadata { action }
  resolvable discussion { id } position { oldPath newPath oldLine newLine diffRefs { baseSha headSha } }`;

export type ItemKind = 'issue' | 'mergeRequest';

export interface Position {
  readonly oldPath: string | null;
  readonly newPath: string | null;
  readonly oldLine: number | null;
  readonly newLine: number | null;
  readonly diffRefs: { readonly baseSha: string | null; readonly headSha: string };
}

export interface Note {
  readonly id: string;
  readonly body: string;
  readonly system: boolean;
  readonly internal: boolean | null;
  readonly imported: boolean | null;
  readonly createdAt: string;
  readonly author: (User & { readonly id: string }) | null;
  readonly lastEditedBy: User;
  readonly systemNoteMetadata: { readonly action: string | null } | null;
  /** On a merge request: whether it is in a thread. */
  readonly resolvable: boolean;
  readonly discussion: { readonly id: string } | null;
  readonly position: Position | null;
}

/** The notes of an item, oldest first, with the further `fields` of that item. */
export async function readNotes(
  api: GitLabApi,
  kind: ItemKind,
  iid: number,
  fields = '',
): Promise<{ readonly notes: Note[]; readonly item: unknown }> {
  const query = `query($path: ID!, $iid: String!, $after: String) {
    project(fullPath: $path) { item: ${kind}(iid: $iid) { ${fields} ${select(['notes', 'first: 100', NOTE], true)} } } }`;
  let item: unknown;
  const notes = await collectNodes(async (after) => {
    type Found = { project: { item: { notes: Page<Note> } | null } | null };
    const found = (await api.query<Found>(query, { path: api.path, iid: String(iid), after }))
      .project?.item;
    if (!found) {
      throw api.connection.error(
        'refused',
        `has no ${kind === 'issue' ? 'issue' : 'merge request'} ${iid} in ${api.path}`,
      );
    }
    item ??= found;
    return found.notes;
  });
  return { notes, item };
}

/** The text of Skein's comment on an issue with this key, or null. */
export async function readOwnNote(
  api: GitLabApi,
  iid: number,
  key: string,
): Promise<string | null> {
  const account = await api.account();
  const own = (await readNotes(api, 'issue', iid)).notes.find(
    (note) => ownKey(note, account) === key,
  );
  return own === undefined ? null : unmarkComment(own.body);
}

/**
 * Creates Skein's comment with this key, or updates it. A new one goes into `thread`, if that still
 * exists.
 */
export async function writeNote(
  api: GitLabApi,
  kind: ItemKind,
  iid: number,
  key: string,
  markdown: string,
  thread?: string,
): Promise<void> {
  const body = withoutQuickActions(markComment(key, markdown));
  const account = await api.account();
  const existing = (await readNotes(api, kind, iid)).notes.find(
    (note) => ownKey(note, account) === key,
  );
  const notes = kind === 'issue' ? api.rest.IssueNotes : api.rest.MergeRequestNotes;
  if (existing !== undefined) {
    if (normalize(existing.body) !== normalize(body)) {
      await notes.edit(api.path, iid, restId(existing.id), { body });
    }
  } else if (
    thread === undefined ||
    !(await unlessMissing(api.rest.MergeRequestDiscussions.addNote(api.path, iid, thread, body)))
  ) {
    await notes.create(api.path, iid, body);
  }
}

/**
 * Whether a note is a comment that someone else wrote for all readers. An internal note is left
 * out, because the agent could repeat it in the merge request.
 */
export function isOthersComment(note: Note): boolean {
  return !note.system && note.internal !== true && !isMarked(note);
}

/** Who wrote a note. An importer chooses the authors of what it imports, so those are unknown. */
export function noteAuthor(note: Note): string {
  return note.imported === true ? '' : userAccount(note.author);
}

export function toComment(note: Note): Comment {
  // GitLab keeps only the last editor. Any maintainer may have made an earlier edit.
  const editors = note.lastEditedBy === null ? [] : [userAccount(note.lastEditedBy), ''];
  return {
    id: restId(note.id),
    text: note.body,
    authors: [...new Set([noteAuthor(note), ...editors])],
    at: Date.parse(note.createdAt),
  };
}

/** The REST id within a GraphQL id such as `gid://gitlab/Note/12`. */
export function restId(globalId: string): string {
  return globalId.slice(globalId.lastIndexOf('/') + 1);
}

/**
 * Indents each line that could be a quick action, such as `/merge`, by a space. GitLab runs those
 * in comments and descriptions with the rights of the token, but only from the first column, after
 * it has removed all carriage returns. Markdown does not show the space, except in a code block.
 */
export function withoutQuickActions(markdown: string): string {
  return markdown.replace(/\r\n?/g, '\n').replace(/^\/(?=[^\s/]+(?:\s|$))/gm, ' /');
}

function ownKey(note: Note, account: string): string | undefined {
  return !note.system && noteAuthor(note) === account ? commentKey(note.body) : undefined;
}
