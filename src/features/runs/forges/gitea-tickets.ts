/**
 * Implements `Tracker` for Gitea: the issues of a repository that have a given label are its
 * tickets. `versions` returns a hash for each ticket, which tells a poller when to read it again.
 * Skein's own comments have a hidden `key`, by which they are updated instead of repeated.
 */
import {
  authorAccount,
  type GiteaApi,
  type GiteaText,
  lastReopening,
  toComment,
} from './gitea-api.ts';
import { downloadUpload } from './gitea-uploads.ts';
import { markComment, unmarkComment } from './markers.ts';
import type { Ticket, Tracker } from './types.ts';
import { VersionCache } from './version-cache.ts';

interface Issue extends GiteaText {
  readonly number: number;
  readonly title: string;
  readonly html_url: string;
  readonly state: string;
  readonly comments: number;
  readonly labels: readonly { readonly name: string }[] | null;
  readonly pull_request?: object | null;
  readonly repository: { readonly id: number; readonly full_name: string } | null;
}

export function giteaTickets(api: GiteaApi, label: string): Tracker {
  const isLabel = (each: { name: string } | null): boolean =>
    each?.name.toLowerCase() === label.toLowerCase();
  const isActive = (issue: Issue): boolean =>
    issue.state === 'open' && (issue.labels ?? []).some(isLabel);
  const findIssue = async (id: string): Promise<Issue | null> =>
    /^[1-9]\d*$/.test(id) ? api.find<Issue>(`/issues/${id}`) : null;

  async function toTicket(issue: Issue): Promise<Ticket> {
    const path = `/issues/${issue.number}`;
    const events = await api.timeline(issue.number);
    // The list is missing in a repository that has dependencies switched off.
    const dependencies = await api.list<Issue>(`${path}/dependencies`, { isOptional: true });
    // A label event has the body `1` if the label was added.
    const labelled = events.findLast(
      (event) => event.type === 'label' && event.body === '1' && isLabel(event.label),
    );
    const comments = issue.comments === 0 ? [] : await api.othersComments(issue.number);
    const edits = await api.edits(issue.number);
    const writers = [issue, ...events.filter(({ type }) => type === 'change_title')].map(
      authorAccount,
    );
    const closedBlockers = dependencies
      .filter(
        ({ state, repository }) => state === 'closed' && repository?.id === issue.repository?.id,
      )
      .map(({ number }) => String(number));
    return {
      id: String(issue.number),
      title: issue.title,
      text: issue.body,
      url: issue.html_url,
      authors: [...new Set([...writers, ...(await api.descriptionEditors(edits))])],
      isActive: isActive(issue),
      labelledBy: labelled === undefined ? '' : authorAccount(labelled),
      ...lastReopening(labelled === undefined ? events : events.slice(events.indexOf(labelled))),
      blockers: dependencies
        .filter(({ state }) => state !== 'closed')
        .map(({ repository, number }) =>
          repository?.id === issue.repository?.id
            ? String(number)
            : `${repository?.full_name ?? 'hidden'}#${number}`,
        ),
      ...(closedBlockers.length > 0 && { closedBlockers }),
      comments: comments.map((each) => toComment(each, edits)),
      reference: `Closes #${issue.number}`,
    };
  }

  // Gitea's list does not show every change, so the cache rereads tickets. Blocked tickets
  // (`isWaiting`) are reread more often.
  const cache = new VersionCache<Issue>(
    ({ title, body, comments }) => [title, body, comments],
    async (issue) => {
      const ticket = await toTicket(issue).catch(async (error: unknown) => {
        // Gitea answers 500 for the timeline of an issue that has just been deleted.
        if ((await findIssue(String(issue.number))) !== null) throw error;
        return null;
      });
      const blockers = ticket?.blockers ?? [];
      return { content: ticket, isWaiting: blockers.length > 0, dependsOn: blockers.map(Number) };
    },
  );

  return {
    async versions() {
      // The label filter is only an optimization, and `isActive` checks again. Gitea splits the
      // filter at commas, and ignores it if the label is unknown or belongs to an organisation.
      const filter = label.includes(',') ? '' : `&labels=${encodeURIComponent(label)}`;
      const issues = await api.list<Issue>(`/issues?state=open&type=issues${filter}`);
      const versions = await cache.poll(issues.filter(isActive), api.connection.serverTimeMs);
      return new Map(versions.map(([issue, version]) => [String(issue.number), version]));
    },
    async read(id) {
      const issue = await findIssue(id);
      return issue === null || (issue.pull_request ?? null) !== null ? null : toTicket(issue);
    },
    async comment(id, key, markdown) {
      const body = markComment(key, markdown);
      if ((await findIssue(id)) === null) {
        throw api.connection.error('refused', `has no issue ${id} in ${api.repository}`);
      }
      const existing = (await api.comments(id)).find((each) => each.key === key);
      await api.writeComment(id, existing, body);
    },
    async readComment(id, key) {
      const comments = (await findIssue(id)) === null ? [] : await api.comments(id);
      const own = comments.find((each) => each.key === key);
      return own === undefined ? null : unmarkComment(own.body);
    },
    download: (id, url, bytesMax) => downloadUpload(api, id, url, bytesMax),
    async complete(id) {
      if ((await findIssue(id))?.state === 'open') {
        await api.request('PATCH', `/issues/${id}`, { state: 'closed' });
      }
    },
  };
}
