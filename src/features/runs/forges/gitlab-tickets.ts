/**
 * Implements `Tracker` for GitLab: the issues of a project that have a given label are its tickets.
 */
import { GitLabActivity, type WithActivity } from './gitlab-activity.ts';
import {
  ALL_PAGES,
  type GitLabApi,
  lastEvent,
  type ResourceEvent,
  unlessMissing,
  type User,
  userAccount,
} from './gitlab-api.ts';
import {
  isOthersComment,
  noteAuthor,
  readNotes,
  readOwnNote,
  toComment,
  writeNote,
} from './gitlab-notes.ts';
import type { Ticket, Tracker } from './types.ts';
import { VersionCache } from './version-cache.ts';

/**
 * The system notes for a change of the text. An edit that also ticks a checkbox is recorded only as
 * `task`.
 */
const EDIT_ACTIONS = ['title', 'description', 'task'];

interface Issue {
  readonly iid: number;
  readonly project_id: number;
  readonly title: string;
  readonly description: string | null;
  readonly web_url: string;
  readonly state: string;
  readonly author: User;
  readonly labels: readonly string[];
  readonly confidential: boolean;
  readonly imported: boolean;
  readonly user_notes_count: number;
  readonly updated_at: string;
}

type LinkedIssue = Issue & {
  readonly link_type: string;
  readonly references: { readonly full: string };
};

export function gitlabTickets(api: GitLabApi, label: string): Tracker {
  const { rest, path } = api;
  const isId = (id: string): boolean => /^[1-9]\d{0,8}$/.test(id);
  const findIssue = async (id: string): Promise<Issue | null> =>
    isId(id) ? unlessMissing(rest.Issues.show<Issue>(id, { projectId: path })) : null;

  /**
   * A confidential issue counts only in a private project. Elsewhere its merge request would
   * publish it.
   */
  async function activeIssues(issues: readonly Issue[]): Promise<Issue[]> {
    const labelled = issues.filter(
      ({ state, labels }) => state === 'opened' && labels.includes(label),
    );
    const isPrivate =
      labelled.some(({ confidential }) => confidential) &&
      (await api.project()).visibility === 'private';
    return labelled.filter(({ confidential }) => isPrivate || !confidential);
  }

  async function toTicket(issue: Issue): Promise<Ticket> {
    const { iid } = issue;
    const links = await rest.IssueLinks.all<LinkedIssue[]>(path, iid);
    const labelEvents = await rest.IssueLabelEvents.all<ResourceEvent[]>(path, iid, ALL_PAGES);
    const stateEvents = await rest.IssueStateEvents.all<ResourceEvent[]>(path, iid, ALL_PAGES);
    // GitLab writes the history just after the change, so it is read last, and covers at least the
    // text above.
    const { notes } = await readNotes(api, 'issue', iid);
    const edits = notes.filter(
      ({ system, systemNoteMetadata }) =>
        system && EDIT_ACTIONS.includes(systemNoteMetadata?.action ?? ''),
    );
    const labelEvent = lastEvent(labelEvents, (event) => event.label?.name === label);
    const labelled = labelEvent?.action === 'add' ? labelEvent : undefined;
    const reopened = lastEvent(stateEvents, ({ state }) => state === 'reopened');
    const isLabelNewer =
      Date.parse(labelled?.created_at ?? '') > Date.parse(reopened?.created_at ?? '');
    const closedBlockers = links
      .filter(
        ({ link_type, state, project_id }) =>
          link_type === 'is_blocked_by' && state === 'closed' && project_id === issue.project_id,
      )
      .map((blocker) => String(blocker.iid));
    return {
      id: String(iid),
      title: issue.title,
      text: issue.description ?? '',
      url: issue.web_url,
      authors: [
        ...new Set([issue.imported ? '' : userAccount(issue.author), ...edits.map(noteAuthor)]),
      ],
      isActive: (await activeIssues([issue])).length > 0,
      labelledBy: userAccount(labelled?.user ?? null),
      ...(reopened === undefined || isLabelNewer ? {} : { reopenedBy: userAccount(reopened.user) }),
      blockers: links
        .filter(({ link_type, state }) => link_type === 'is_blocked_by' && state !== 'closed')
        .map((blocker) =>
          blocker.project_id === issue.project_id ? String(blocker.iid) : blocker.references.full,
        ),
      ...(closedBlockers.length > 0 && { closedBlockers }),
      comments: notes.filter(isOthersComment).map(toComment),
      reference: `Closes #${iid}`,
    };
  }

  /** Returns null if the issue is deleted while it is being read. */
  const readTicket = (issue: Issue): Promise<Ticket | null> =>
    toTicket(issue).catch(async (error: unknown) => {
      if (
        (error as { code?: string }).code === 'refused' &&
        (await findIssue(String(issue.iid))) === null
      ) {
        return null;
      }
      throw error;
    });

  // The list shows no blockers, and a note changes `updated_at` at most once a minute. The rotation
  // finds edits of old notes.
  const activities = new GitLabActivity(api, 'issues');
  const cache = new VersionCache<WithActivity<Issue>>(
    ({ title, description, user_notes_count, activity }) => [
      title,
      description,
      user_notes_count,
      activity,
    ],
    async (issue) => {
      const ticket = await readTicket(issue);
      const blockers = ticket?.blockers ?? [];
      return { content: ticket, isWaiting: false, dependsOn: blockers.map(Number) };
    },
    { othersPerPoll: 1 },
  );

  return {
    versions: () =>
      api.measurePoll(`label ${label}`, async () => {
        // As filters, `None` and `Any` have a meaning of their own.
        const filter = /^(none|any)$/i.test(label) ? {} : { labels: label };
        const issues = await rest.Issues.all<Issue[]>({
          projectId: path,
          state: 'opened',
          sort: 'asc',
          ...filter,
          ...ALL_PAGES,
        });
        const listedAtMs = api.connection.serverTimeMs;
        const items = await activities.attach(await activeIssues(issues));
        return new Map(
          (await cache.poll(items, listedAtMs)).map(([{ iid }, version]) => [String(iid), version]),
        );
      }),
    async read(id) {
      const issue = await findIssue(id);
      return issue && readTicket(issue);
    },
    async comment(id, key, markdown) {
      if (!isId(id)) throw api.connection.error('refused', `has no issue ${id} in ${path}`);
      await writeNote(api, 'issue', Number(id), key, markdown);
    },
    readComment: async (id, key) =>
      (await findIssue(id)) === null ? null : readOwnNote(api, Number(id), key),
    async complete(id) {
      if ((await findIssue(id))?.state === 'opened') {
        await rest.Issues.edit(path, id, { stateEvent: 'close' });
      }
    },
    download: (_id, url, bytesMax) => api.download(url, bytesMax),
  };
}
