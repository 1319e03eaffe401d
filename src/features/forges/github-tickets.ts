/**
 * Implements `Tracker` for GitHub: the issues of a repository that have a given label are its tickets. `versions` returns a hash
 * for each ticket, which tells a poller when to read it again. Skein's own comments have a hidden key (`ownKey`), by which they
 * are updated instead of repeated. A `List` describes a paged GraphQL field, and `api.all` fetches its remaining pages.
 */
import {
  actorAccount,
  ACTOR,
  type Actor,
  COMMENTS,
  type GitHubApi,
  type GitHubText,
  ownKey,
  TEXT,
  toComment,
} from './github-api.ts';
import { type List, type Page, select } from './graphql.ts';
import { markComment, normalize } from './markers.ts';
import type { Tracker } from './types.ts';

const LABELS: List = ['labels', 'first: 100', 'name'];
const BLOCKERS: List = ['blockedBy', 'first: 100', 'number state repository { nameWithOwner }'];
const EVENTS: List = [
  'timelineItems',
  'first: 100, itemTypes: [LABELED_EVENT, RENAMED_TITLE_EVENT]',
  `... on LabeledEvent { actor ${ACTOR} label { name } } ... on RenamedTitleEvent { actor ${ACTOR} }`,
];

const RECENT_EVENTS = `timelineItems(last: 20, itemTypes: [ISSUE_COMMENT, LABELED_EVENT, RENAMED_TITLE_EVENT]) { pageInfo { hasPreviousPage }
  nodes { ... on Node { id } ... on IssueComment { updatedAt viewerDidAuthor body } } }`;

interface PolledIssue {
  readonly number: number;
  readonly updatedAt: string;
  readonly lastEditedAt: string | null;
  readonly timelineItems: {
    readonly pageInfo: { readonly hasPreviousPage: boolean };
    readonly nodes: readonly ({ updatedAt?: string; viewerDidAuthor?: boolean; body?: string } | null)[];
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
  readonly timelineItems: Page<{ actor: Actor; label?: { name: string } }>;
  readonly comments: Page<GitHubText>;
}

export function githubTickets(api: GitHubApi, label: string): Tracker {
  const isLabel = (each?: { name: string }): boolean => each?.name.toLowerCase() === label.toLowerCase();
  let issueFields: readonly { name: string }[] | undefined;

  /**
   * Returns `selection` only if the server supports dependencies between issues, which older versions of GitHub Enterprise Server
   * do not.
   */
  async function ifDependencies(selection: string): Promise<string> {
    type Answer = { __type: { fields: { name: string }[] } };
    issueFields ??= (await api.query<Answer>('{ __type(name: "Issue") { fields { name } } }')).__type.fields;
    return issueFields.some(({ name }) => name === 'blockedBy') ? selection : '';
  }

  return {
    async versions() {
      const blockers = await ifDependencies('issueDependenciesSummary { blockedBy totalBlockedBy }');
      const selection = `number title lastEditedAt ${RECENT_EVENTS} ${blockers}`;
      const issues = await api.poll<PolledIssue>(
        `label ${label}`,
        ['issues', `labels: [${JSON.stringify(label)}]`, selection],
        withoutOwnComments,
      );
      return new Map(issues.map(([{ number }, version]) => [String(number), version]));
    },
    async read(id) {
      const lists = `${select(LABELS)} ${select(EVENTS)} ${select(COMMENTS)} ${await ifDependencies(select(BLOCKERS))}`;
      const issue = await api.find<Issue>('issue', id, `${TEXT} title url state repository { nameWithOwner } ${lists}`);
      if (issue === null) return null;
      const events = await api.all(issue.id, 'Issue', EVENTS, issue.timelineItems);
      const comments = (await api.all(issue.id, 'Issue', COMMENTS, issue.comments)).filter((each) => ownKey(each) === undefined);
      const authors = await api.authors([issue, ...comments]);
      // An event without a label is a change of the title.
      const renamers = events.filter((event) => event.label === undefined).map(({ actor }) => actorAccount(actor));
      return {
        id,
        title: issue.title,
        text: issue.body,
        url: issue.url,
        authors: [...new Set([...authors(issue), ...renamers])],
        isActive: issue.state === 'OPEN' && (await api.all(issue.id, 'Issue', LABELS, issue.labels)).some(isLabel),
        labelledBy: actorAccount(events.findLast((event) => isLabel(event.label))?.actor ?? null),
        blockers: (await api.all(issue.id, 'Issue', BLOCKERS, issue.blockedBy ?? null))
          .filter(({ state }) => state === 'OPEN')
          .map(({ number, repository: { nameWithOwner } }) =>
            nameWithOwner === issue.repository.nameWithOwner ? String(number) : `${nameWithOwner}#${number}`,
          ),
        comments: comments.map((each) => toComment(each, authors(each))),
        reference: `Closes #${id}`,
      };
    },
    async comment(id, key, markdown) {
      const body = markComment(key, markdown);
      type Target = { __typename: string; id: string; comments: Page<GitHubText & { fullDatabaseId: string }> };
      const selection = ['Issue', 'PullRequest'].map((type) => `... on ${type} { id ${select(COMMENTS)} }`).join(' ');
      const target = await api.find<Target>('issueOrPullRequest', id, `__typename ${selection}`);
      if (target === null) throw api.connection.error('refused', `has no issue ${id} in ${api.owner}/${api.name}`);
      const existingComment = (await api.all(target.id, target.__typename, COMMENTS, target.comments)).find(
        (each) => ownKey(each) === key,
      );
      if (existingComment === undefined) await api.request('POST', `/issues/${id}/comments`, { body });
      else if (normalize(existingComment.body) !== normalize(body))
        await api.request('PATCH', `/issues/comments/${existingComment.fullDatabaseId}`, { body });
    },
    async complete(id) {
      if ((await api.find<IssueSummary>('issue', id, 'state'))?.state === 'OPEN')
        await api.request('PATCH', `/issues/${id}`, { state: 'closed', state_reason: 'completed' });
    },
  };
}

/**
 * Removes Skein's own comments from a polled issue, so that they do not change its version. Those comments also change
 * `updatedAt`, so it is recomputed from the other changes. An issue whose timeline was not fetched completely is returned
 * unchanged.
 */
function withoutOwnComments(issue: PolledIssue): PolledIssue {
  const { nodes, pageInfo } = issue.timelineItems;
  if (pageInfo.hasPreviousPage) return issue;
  const others = nodes.filter((each) => ownKey({ viewerDidAuthor: false, body: '', ...each }) === undefined);
  const times = [issue.lastEditedAt ?? '', ...others.map((each) => each?.updatedAt ?? '')];
  return { ...issue, updatedAt: times.toSorted().at(-1)!, timelineItems: { pageInfo, nodes: others } };
}
