/**
 * Implements `Tracker` for GitHub: the issues of a repository that have a given label are its
 * tickets. `versions` returns a hash for each ticket, which tells a poller when to read it again.
 * Skein's own comments have a hidden key (`commentKey`), by which they are updated instead of
 * repeated. A `List` describes a paged GraphQL field, and `api.all` fetches its remaining pages.
 */
import {
  actorAccount,
  ACTOR,
  type Actor,
  COMMENTS,
  type GitHubApi,
  type GitHubComment,
  type GitHubText,
  TEXT,
  toComment,
} from './github-api.ts';
import { download } from './github-uploads.ts';
import { type List, type Page, select } from './graphql.ts';
import { commentKey, isMarked, markComment, unmarkComment } from './markers.ts';
import type { Ticket, Tracker } from './types.ts';

const LABELS: List = ['labels', 'first: 100', 'name'];
const BLOCKERS: List = ['blockedBy', 'first: 100', 'number state repository { nameWithOwner }'];
const EVENT_TYPES = 'LABELED_EVENT, RENAMED_TITLE_EVENT, REOPENED_EVENT';
const EVENTS: List = [
  'timelineItems',
  `first: 100, itemTypes: [${EVENT_TYPES}]`,
  `__typename ... on LabeledEvent { actor ${ACTOR} label { name } } ... on RenamedTitleEvent { actor ${ACTOR} }
   ... on ReopenedEvent { actor ${ACTOR} }`,
];

const RECENT_EVENTS = `timelineItems(last: 20, itemTypes: [ISSUE_COMMENT, ${EVENT_TYPES}]) { pageInfo { hasPreviousPage }
  nodes { ... on Node { id } ... on IssueComment { updatedAt body } } }`;
const UNREADABLE_BLOCKER = 'an issue that the token cannot read';

interface PolledIssue {
  readonly number: number;
  readonly updatedAt: string;
  readonly lastEditedAt: string | null;
  readonly timelineItems: {
    readonly pageInfo: { readonly hasPreviousPage: boolean };
    readonly nodes: readonly (Partial<GitHubText & { updatedAt: string }> | null)[];
  };
}

interface IssueSummary {
  readonly number: number;
  readonly state: string;
  readonly repository: { readonly nameWithOwner: string };
}

interface Issue extends GitHubText, IssueSummary {
  readonly title: string;
  readonly url: string;
  readonly labels: Page<{ name: string }> | null;
  readonly blockedBy?: Page<IssueSummary>;
  readonly issueDependenciesSummary?: { readonly blockedBy: number };
  readonly timelineItems: Page<{ __typename: string; actor: Actor; label?: { name: string } }>;
  readonly comments: Page<GitHubText>;
}

export function githubTickets(api: GitHubApi, label: string): Tracker {
  const isLabel = (each?: { name: string }): boolean =>
    each?.name.toLowerCase() === label.toLowerCase();
  let issueFields: readonly { name: string }[] | undefined;

  /**
   * Returns `selection` only if the server supports dependencies between issues, which older
   * versions of GitHub Enterprise Server do not.
   */
  async function ifDependencies(selection: string): Promise<string> {
    type Answer = { __type: { fields: { name: string }[] } };
    issueFields ??= (await api.query<Answer>('{ __type(name: "Issue") { fields { name } } }'))
      .__type.fields;
    return issueFields.some(({ name }) => name === 'blockedBy') ? selection : '';
  }

  async function readBlockers(issue: Issue): Promise<Pick<Ticket, 'blockers' | 'closedBlockers'>> {
    const all = await api.all(issue.id, 'Issue', BLOCKERS, issue.blockedBy ?? null);
    const closedBlockers = all
      .filter(
        ({ state, repository }) =>
          state !== 'OPEN' && repository.nameWithOwner === issue.repository.nameWithOwner,
      )
      .map(({ number }) => String(number));
    const blockers = all
      .filter(({ state }) => state === 'OPEN')
      .map(({ number, repository: { nameWithOwner } }) =>
        nameWithOwner === issue.repository.nameWithOwner
          ? String(number)
          : `${nameWithOwner}#${number}`,
      );
    // A token that is limited to this repository cannot read a blocker in another one.
    if (blockers.length < (issue.issueDependenciesSummary?.blockedBy ?? 0)) {
      blockers.push(UNREADABLE_BLOCKER);
    }
    return { blockers, ...(closedBlockers.length > 0 && { closedBlockers }) };
  }

  return {
    async versions() {
      const blockers = await ifDependencies(
        'issueDependenciesSummary { blockedBy totalBlockedBy }',
      );
      const selection = `number title lastEditedAt ${RECENT_EVENTS} ${blockers}`;
      const issues = await api.poll<PolledIssue>(
        `label ${label}`,
        ['issues', `labels: [${JSON.stringify(label)}]`, selection],
        withoutOwnComments,
      );
      return new Map(issues.map(([{ number }, version]) => [String(number), version]));
    },
    async read(id) {
      const dependencies = await ifDependencies(
        `${select(BLOCKERS)} issueDependenciesSummary { blockedBy }`,
      );
      const lists = `${select(LABELS)} ${select(EVENTS)} ${select(COMMENTS)} ${dependencies}`;
      const issue = await api.find<Issue>(
        'issue',
        id,
        `${TEXT} title url state repository { nameWithOwner } ${lists}`,
      );
      if (issue === null) return null;
      const events = await api.all(issue.id, 'Issue', EVENTS, issue.timelineItems);
      const comments = (await api.all(issue.id, 'Issue', COMMENTS, issue.comments)).filter(
        (each) => !isMarked(each),
      );
      const authors = await api.authors([issue, ...comments]);
      const renamers = events
        .filter((event) => event.__typename === 'RenamedTitleEvent')
        .map(({ actor }) => actorAccount(actor));
      const labelling = events.findLastIndex((event) => isLabel(event.label));
      const reopening = events
        .slice(labelling + 1)
        .findLast((event) => event.__typename === 'ReopenedEvent');
      return {
        id,
        title: issue.title,
        text: issue.body,
        url: issue.url,
        authors: [...new Set([...authors(issue), ...renamers])],
        isActive:
          issue.state === 'OPEN' &&
          (await api.all(issue.id, 'Issue', LABELS, issue.labels)).some(isLabel),
        labelledBy: actorAccount(events[labelling]?.actor ?? null),
        ...(reopening === undefined ? {} : { reopenedBy: actorAccount(reopening.actor) }),
        ...(await readBlockers(issue)),
        comments: comments.map((each) => toComment(each, authors(each))),
        reference: `Closes #${id}`,
      };
    },
    async comment(id, key, markdown) {
      const body = markComment(key, markdown);
      type Target = { __typename: string; id: string; comments: Page<GitHubComment> };
      const selection = ['Issue', 'PullRequest']
        .map((type) => `... on ${type} { id ${select(COMMENTS)} }`)
        .join(' ');
      const target = await api.find<Target>('issueOrPullRequest', id, `__typename ${selection}`);
      if (target === null) {
        throw api.connection.error('refused', `has no issue ${id} in ${api.owner}/${api.name}`);
      }
      await api.writeComment(
        await api.all(target.id, target.__typename, COMMENTS, target.comments),
        body,
        `/issues/${id}/comments`,
      );
    },
    async readComment(id, key) {
      const issue = await api.find<Pick<Issue, 'id' | 'comments'>>(
        'issue',
        id,
        `id ${select(COMMENTS)}`,
      );
      const comments =
        issue === null ? [] : await api.all(issue.id, 'Issue', COMMENTS, issue.comments);
      const own = comments.find((each) => api.isOwn(each) && commentKey(each.body) === key);
      return own === undefined ? null : unmarkComment(own.body);
    },
    download: (id, url, bytesMax) => download(api, 'issue', id, url, bytesMax),
    async complete(id) {
      if ((await api.find<IssueSummary>('issue', id, 'state'))?.state === 'OPEN') {
        await api.request('PATCH', `/issues/${id}`, { state: 'closed', state_reason: 'completed' });
      }
    },
  };
}

/**
 * Removes Skein's own comments from a polled issue, so that they do not change its version. Those
 * comments also change `updatedAt`, so it is recomputed from the other changes. An issue whose
 * timeline was not fetched completely is returned unchanged.
 */
function withoutOwnComments(issue: PolledIssue): PolledIssue {
  const { nodes, pageInfo } = issue.timelineItems;
  if (pageInfo.hasPreviousPage) return issue;
  const others = nodes.filter((each) => !isMarked({ body: '', ...each }));
  const times = [issue.lastEditedAt ?? '', ...others.map((each) => each?.updatedAt ?? '')];
  return {
    ...issue,
    updatedAt: times.toSorted().at(-1)!,
    timelineItems: { pageInfo, nodes: others },
  };
}
